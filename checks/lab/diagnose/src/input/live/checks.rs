//! The positive evidence without which no cluster is called healthy: every server that answers passes its own health
//! check, and every member is accounted for.
//!
//! A server that does not answer here may only be out of this machine's reach. The cluster's own view decides.

use raftlab_monitoring::{PeerSample, Role, Sample, System};

use super::api::ListedMember;
use super::client::Problem;
use super::endpoint::Endpoint;
use crate::evidence::{DECISIVE, decisive_if};
use crate::facts::listed;
use crate::input::{Finding, Input};
use crate::table::CauseName;

/// Time since the last message, in milliseconds, up to which a server has contact with another.
const CONTACT_MS: u64 = 3000;

/// The results of the checks of running servers.
#[derive(Clone, Debug, Default)]
pub struct Checks {
    /// True if a server listed the members.
    pub has_members: bool,
    pub passed: Vec<String>,
    pub failed: Vec<String>,
    /// Checks that could not be made, and what to change.
    pub open: Vec<String>,
    /// Addresses that the user named, which do not answer and belong to no member.
    pub strangers: Vec<String>,
}

impl Input {
    /// Adds the samples of the watched servers, and what their checks and the list of members show.
    pub(super) fn add_checks(
        &mut self,
        servers: Vec<Endpoint>,
        members: Result<Vec<ListedMember>, Problem>,
    ) {
        let mut checks = Checks {
            has_members: members.is_ok(),
            ..Checks::default()
        };
        if let Err(why) = &members {
            let advice = advice(&servers[0], self.system, why);
            checks
                .open
                .push(format!("no list of members: {why}{advice}"));
        }

        // Account for every member, by the cluster's own view of it.
        let members = members.unwrap_or_default();
        for member in &members {
            let server = servers.iter().find(|server| server.is(member));
            self.add_member(
                member,
                server,
                contact(member, &servers, &members),
                &mut checks,
            );
        }
        let is_complete = checks.open.is_empty() && checks.failed.is_empty();
        if is_complete {
            checks
                .passed
                .push(format!("every member is accounted for ({})", members.len()));
        }

        let healthy = servers.iter().filter(|server| server.is_healthy());
        let healthy = listed(healthy.map(Endpoint::name));
        if !healthy.is_empty() {
            checks
                .passed
                .push(format!("{healthy}: own health check passed"));
        }
        self.add_leader(&servers, members.len(), &mut checks);

        let contact_with = |server: &Endpoint| {
            let member = members.iter().find(|member| server.is(member))?;
            Some(contact(member, &servers, &members) == Some(true))
        };
        let contacts: Vec<_> = servers.iter().map(contact_with).collect();
        for (mut server, is_reached) in servers.into_iter().zip(contacts) {
            self.add_health(&server, &mut checks);
            drop_harmless_silence(&mut server, is_reached, is_complete, &mut checks);
            self.add_samples(server, &members);
        }
        self.checks = Some(checks);
    }

    fn add_finding(&mut self, cause: CauseName, weight: i32, server: &str, text: &str) {
        self.findings.push(Finding {
            cause,
            server: server.to_string(),
            weight,
            text: text.to_string(),
            is_cumulative: false,
        });
    }

    /// Adds the result of a server's own health check, or the reason why there is none.
    fn add_health(&mut self, server: &Endpoint, checks: &mut Checks) {
        let name = server.name();
        let has_timed_out = server.seen.refusals.iter().any(Problem::is_silence);

        if let Some(problem) = server.seen.refusals.first() {
            let text = format!("{name}: {problem}{}", advice(server, self.system, problem));
            // A member that the user did not name may have got no credentials, so its refusal is only missing data. A
            // timeout, or a refusal by a named server, leaves the check open.
            if server.is_named || has_timed_out {
                checks.open.push(text);
            } else {
                self.missing.push(text);
            }
        }

        if !server.seen.has_fault {
            // Its check reports no fault, but the server may have failed in other ways.
            if let Some(error) = server.client.server_errors().values().next() {
                checks.failed.push(format!("{name} answers with {error}"));
            }
            if has_timed_out {
                checks
                    .failed
                    .push(format!("{name} does not answer its own health check"));
            }
            return;
        }

        checks
            .failed
            .push(format!("{name} fails its own health check"));

        // Every member reports the alarms of the whole cluster.
        for alarm in &server.seen.alarms {
            if !self.findings.iter().any(|known| known.text == alarm.text) {
                self.findings.push(alarm.clone());
            }
        }
    }

    /// Notes the name of a member, and what is wrong with it unless it `is_reached` by its cluster.
    fn add_member(
        &mut self,
        member: &ListedMember,
        server: Option<&Endpoint>,
        is_reached: Option<bool>,
        checks: &mut Checks,
    ) {
        let name = server.map_or(member.name_or_id(), Endpoint::name);
        self.names.insert(member.id.clone(), name.clone());

        let hangs = server.is_some_and(|server| server.seen.silence == Some(Problem::Hangs));
        let answers = server.is_some_and(Endpoint::answers);
        let (cause, evidence) = match is_reached {
            _ if member.name.is_none() => (
                CauseName::ServerDown,
                "it was added as a voter, but has never started",
            ),
            Some(true) => return,
            Some(false) if hangs => (
                CauseName::ServerPaused,
                "it accepts connections, but answers nothing",
            ),
            Some(false) if !answers => (
                CauseName::ServerDown,
                "the other members have no contact with it",
            ),
            // The member answers, so no cause is recorded here. It may be catching up, or its own health check says
            // what is wrong.
            Some(false) => {
                let text = format!("the member {name} answers, but its cluster misses it");
                return checks.failed.push(text);
            }
            None => {
                let text = format!("no leader counts the member {name} as healthy");
                return checks.open.push(text);
            }
        };

        checks.failed.push(format!("the member {name} is missing"));
        self.add_finding(cause, DECISIVE, &name, evidence);
    }

    /// Adds a failed check and evidence of a lost majority if no server has a leader. The evidence is decisive unless a
    /// majority of the members has answered.
    fn add_leader(&mut self, servers: &[Endpoint], members: usize, checks: &mut Checks) {
        let roles: Vec<Role> = servers.iter().filter_map(Endpoint::role).collect();
        if roles.is_empty() || roles.contains(&Role::Leader) || roles.contains(&Role::Follower) {
            return;
        }

        checks
            .failed
            .push("no server that answers has a leader".into());
        let answered = roles.len();
        let is_majority = members > 0 && answered * 2 > members;
        let text = format!("no server has a leader; servers that answered with a role: {answered}");
        self.add_finding(
            CauseName::MajorityLost,
            decisive_if(!is_majority),
            "",
            &text,
        );
    }

    fn add_samples(&mut self, server: Endpoint, members: &[ListedMember]) {
        let name = server.name();
        let scrapes = server.seen.samples.len();
        if scrapes > 0 {
            self.read.push(format!("{name}: {scrapes} scrapes"));
        }

        // etcd keeps the metrics about members that were removed, so drop the peers that are no longer listed.
        let is_member = |peer: &PeerSample| {
            members.is_empty() || members.iter().any(|member| member.id == peer.server)
        };
        for mut sample in server.seen.samples {
            if let Some(peers) = &mut sample.peers {
                peers.retain(is_member);
            }
            sample.server.clone_from(&name);
            self.samples.push(sample);
        }
        self.add_gauges(u64::MAX, name, server.seen.gauges);
    }
}

/// Returns advice on what to change after a failed request, or an empty string. The advice starts with `. `, so that it
/// can be appended to the error.
pub fn advice(server: &Endpoint, system: Option<System>, problem: &Problem) -> String {
    if system.is_none() {
        if matches!(problem, Problem::Unreachable(_) | Problem::Status(..)) {
            return ". Pass the address for clients of etcd or raftlab, or that of Prometheus. No other system is \
                    supported"
                .into();
        }
        return String::new();
    }
    let Problem::Status(status @ 400..=404, ..) = problem else {
        return String::new();
    };

    // The server has refused access. That may be because we withheld the credentials.
    let lacks_credentials = server.client.authorization.is_none() && *status != 404;
    if lacks_credentials && !server.is_named {
        return ". It got no credentials, because you did not name it".into();
    }
    let withheld = if lacks_credentials && server.is_guessed {
        ". If your settings expect TLS, the password is sent only with http:// in the address"
    } else {
        ""
    };
    format!(
        ". Pass the address for clients, usually with port 2379, and with authentication --user or ETCDCTL_USER{withheld}"
    )
}

/// Returns whether the cluster has contact with a member. `None` if no server can tell.
pub fn contact(
    member: &ListedMember,
    servers: &[Endpoint],
    members: &[ListedMember],
) -> Option<bool> {
    let has_contact = |peer: &PeerSample| {
        let is_heard = peer.heard_ms.is_some_and(|ms| ms < CONTACT_MS);
        peer.server == member.id && peer.is_connected.unwrap_or(is_heard)
    };
    let view_of = |server: &Endpoint| {
        let peers = server.last()?.peers.as_ref()?;
        if peers.is_empty() && members.len() != 1 {
            return None;
        }
        Some(server.is(member) || peers.iter().any(has_contact))
    };

    // The leader's view decides. Without a leader, contact with any server is enough.
    let is_leader = |server: &&Endpoint| server.last().is_some_and(Sample::is_leader);
    match servers.iter().find(is_leader) {
        Some(leader) => view_of(leader),
        None => servers.iter().filter_map(view_of).max(),
    }
}

/// Drops the unanswered samples at the end of a server's samples, unless they mean that a member is missing.
/// `is_reached` says whether its cluster has contact with it, and is `None` if it is no member. `is_complete` is true if every
/// member is accounted for.
fn drop_harmless_silence(
    server: &mut Endpoint,
    is_reached: Option<bool>,
    is_complete: bool,
    checks: &mut Checks,
) {
    let Some(problem) = &server.seen.silence else {
        return;
    };
    let name = server.name();
    let last_answer = server
        .seen
        .samples
        .iter()
        .rposition(|sample| sample.reachable);

    match is_reached {
        // A member that answered earlier may have just died. Keep its silence, because the cluster notices a death
        // later than a scrape does.
        Some(_) if last_answer.is_some() => return,
        Some(true) => {
            if server.is_named {
                let text = format!("{name}: {problem}; but its cluster has contact with it");
                checks.open.push(text);
            }
        }
        // No member is missing, so this address belongs to none.
        None if is_complete => {
            if server.is_named {
                checks.strangers.push(name);
            }
        }
        _ => return,
    }

    let kept = last_answer.map_or(0, |index| index + 1);
    server.seen.samples.truncate(kept);
}
