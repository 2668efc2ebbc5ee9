//! Running servers: finds the members of their cluster, scrapes all for a while, and runs the system's own checks.

mod api;
pub mod checks;
pub mod client;
pub mod credentials;
mod endpoint;
mod expiry;
mod hashes;
mod roster;

use std::collections::BTreeSet;
use std::net::ToSocketAddrs;
use std::thread;

use raftlab_observe::{Sample, System};
use raftlab_units::{Failure, exit};

use self::api::ListedMember;
use self::checks::Checks;
use self::client::{Problem, authority};
use self::credentials::{Credentials, Options};
use self::endpoint::{Clock, Endpoint};
use super::{Input, prometheus};
use crate::facts::listed;
use crate::systems::api;

/// Maximum number of members that are looked for.
const MEMBERS_MAX: usize = 15;

/// The warning before the hashes. It comes before the scrapes, which leaves time to interrupt.
const READS_DATABASE: &str =
    "to compare their data, each member will read its whole database; --no-hashes skips that";

const PEER_TLS: &str =
    "the expiry of certificates between the servers: they could not be read from here";

impl Input {
    /// Adds running Raft servers, with the other members of their cluster, and Prometheus servers.
    pub(super) fn watch(
        &mut self,
        urls: &[String],
        options: &Options,
        progress: impl Fn(&str),
    ) -> Result<(), Failure> {
        let (mut queries, addresses): (Vec<_>, Vec<_>) =
            urls.iter().cloned().partition(|url| url.contains("/api/"));

        // Only its answers show whether an address is that of a Raft server or of Prometheus.
        let mut servers = Vec::new();
        for endpoint in in_parallel(&addresses, |address| Endpoint::find(address, options)) {
            let endpoint = endpoint?;
            if endpoint.system == Ok(None) {
                queries.push(endpoint.url() + prometheus::PATH);
            } else {
                servers.push(endpoint);
            }
        }

        // If the user named Raft servers as well as Prometheus, the token is meant for the Raft servers, so it is not
        // sent to Prometheus.
        let mut credentials = options.credentials.clone();
        if !servers.is_empty() {
            credentials.token = None;
        }
        for url in &queries {
            self.query(url, &credentials)?;
        }
        if servers.is_empty() {
            return Ok(());
        }

        let mut systems = servers
            .iter()
            .filter_map(|server| server.system.clone().ok()?);
        let Some(system) = systems.next() else {
            // No server has shown which system it runs.
            return self.add_refusal(servers, None, Problem::Expired);
        };
        if systems.any(|other| other != system) {
            return Err(Failure::usage(
                "these servers run different systems: pass one cluster",
            ));
        }
        self.watch_cluster(servers, system, options, progress)
    }

    /// Scrapes these servers and the other members of their cluster for a while, and then checks them.
    fn watch_cluster(
        &mut self,
        mut servers: Vec<Endpoint>,
        system: System,
        options: &Options,
        progress: impl Fn(&str),
    ) -> Result<(), Failure> {
        self.system = Some(system);
        in_parallel(&mut servers, |server| server.enter(system, options));

        // Two addresses may lead to the same server.
        let mut ids = BTreeSet::new();
        servers.retain(|server| server.seen.id.clone().is_none_or(|id| ids.insert(id)));
        let members_before = members(&servers, system).unwrap_or_default();
        discover(&mut servers, &members_before, system, options);

        let addresses = listed(servers.iter().map(|server| &server.client.address));
        progress(&format!("scraping {addresses} for {:?}", options.watch));
        if api(system).has_hashes && !options.skips_hashes && members_before.len() > 1 {
            progress(READS_DATABASE);
        }
        let clock = Clock::start();
        in_parallel(&mut servers, |server| server.follow(system, options, clock));

        // The members may have changed meanwhile.
        let members = match members(&servers, system) {
            Ok(members) => members,
            Err(problem) if members_before.is_empty() => {
                return self.add_refusal(servers, Some(system), problem);
            }
            // Without a leader, some systems do not list their members. The earlier list still has their names.
            Err(_) => members_before
                .iter()
                .map(|member| ListedMember {
                    is_reached: None,
                    ..member.clone()
                })
                .collect(),
        };
        self.removed = members_before
            .into_iter()
            .filter(|earlier| members.iter().all(|member| member.id != earlier.id))
            .map(|earlier| earlier.name)
            .collect();

        self.cluster = roster::cluster(&servers, &members, Some(system));
        self.read_expiries(&servers);
        if api(system).has_hashes {
            self.compare_data(&servers, options.skips_hashes);
        }
        self.add_checks(servers, Ok(members));
        Ok(())
    }

    /// Warns of the certificates that expire soon.
    fn read_expiries(&mut self, servers: &[Endpoint]) {
        let reports = in_parallel(servers, |server| {
            let member = self
                .cluster
                .listed()
                .find(|member| member.url == Some(server.url()));
            expiry::check(server, member)
        });

        if reports.iter().any(|report| report.lacks_peer_certificate) {
            self.missing.push(PEER_TLS.into());
        }
        for report in reports {
            self.warnings.extend(report.warnings);
        }
    }

    /// Adds servers for which there is no list of members, for the reason `why`. If none of them has shown a role, a
    /// failed health check or an expired certificate, fails with their errors.
    fn add_refusal(
        &mut self,
        servers: Vec<Endpoint>,
        system: Option<System>,
        why: Problem,
    ) -> Result<(), Failure> {
        let has_told_something = |server: &Endpoint| {
            let has_role = server
                .seen
                .samples
                .iter()
                .any(|sample| sample.role.is_some());
            has_role || server.seen.fault.is_some() || server.system == Err(Problem::Expired)
        };
        if servers.iter().any(has_told_something) {
            self.cluster = roster::cluster(&servers, &[], system);
            self.add_checks(servers, Err(why));
            return Ok(());
        }

        // The caller may go on to diagnose logs instead. Record the servers that are silent or failing, so that
        // harmless logs cannot hide them.
        let is_broken = |server: &&Endpoint| {
            let is_down = matches!(
                server.seen.silence,
                Some(Problem::Unreachable(_) | Problem::Hangs)
            );
            is_down || server.seen.refusals.iter().any(Problem::is_server_error)
        };
        let failed = servers
            .iter()
            .filter(is_broken)
            .map(|server| format!("{} does not serve", server.name()));
        self.checks = Some(Checks {
            failed: failed.collect(),
            ..Checks::default()
        });

        let describe = |server: &Endpoint| {
            let problem = server
                .seen
                .refusals
                .first()
                .or(server.seen.silence.as_ref())
                .unwrap_or(&why);
            format!(
                "{}: {problem}{}",
                server.client.address,
                checks::advice(server, system, problem)
            )
        };
        let message = servers.iter().map(describe).collect::<Vec<_>>().join("; ");
        Err(Failure {
            exit: exit::UNREACHABLE,
            message,
        })
    }
}

/// Adds an endpoint to `servers` for each member that the user did not name. A server that the user did name gets the
/// ID of its member, if it has none yet.
fn discover(
    servers: &mut Vec<Endpoint>,
    members: &[ListedMember],
    system: System,
    options: &Options,
) {
    // The other members are probably set up like a server that has answered.
    let has_answered = |server: &&Endpoint| server.system.is_ok();
    let model = servers.iter().find(has_answered).unwrap_or(&servers[0]);
    let scheme = model.client.scheme.clone();
    let port = split(&model.client.address).1.to_string();
    let tls = if model.tls.cacert.is_some() {
        model.tls.clone()
    } else {
        Credentials::default()
    };

    let mut unnamed = Vec::new();
    for member in members {
        if member.url.is_none() && member.peer.is_empty() {
            continue;
        }

        // If the member advertises no URL, guess one from its host: most clusters use the same port on every machine.
        let (host, _) = split(&member.peer);
        let url = member.url.clone().unwrap_or(format!("{host}:{port}"));
        // If several members share a host, the same guess fits all of them, so it does not identify this member.
        let members_on_host = members
            .iter()
            .filter(|other| split(&other.peer).0 == host)
            .count();
        let is_unambiguous = member.url.is_some() || members_on_host == 1;
        let id = is_unambiguous.then(|| member.id.clone());

        let named = servers
            .iter_mut()
            .find(|server| server.is(member) || is_same(&server.client.address, authority(&url)));
        if let Some(server) = named {
            server.seen.id = server.seen.id.take().or(id);
            continue;
        }

        // A URL without a scheme gets that of the model. An ambiguous guess is not contacted at all.
        let has_scheme = url.contains("://");
        if has_scheme {
            unnamed.push((url, id));
        } else if is_unambiguous {
            unnamed.push((format!("{scheme}://{url}"), id));
        }
    }

    let found = in_parallel(unnamed.into_iter().take(MEMBERS_MAX), |(url, id)| {
        let is_named = false;
        let mut server = Endpoint::new(&url, tls.clone(), is_named).ok()?;
        server.seen.id = id;
        server.enter(system, options);
        Some(server)
    });
    servers.extend(found.into_iter().flatten());
}

/// Returns the members, as the first server that answers lists them. The leader is asked first.
fn members(servers: &[Endpoint], system: System) -> Result<Vec<ListedMember>, Problem> {
    let mut candidates: Vec<_> = servers
        .iter()
        .filter(|server| server.seen.silence.is_none() && server.is_open())
        .collect();
    candidates.sort_by_key(|server| {
        let leads = server.last().is_some_and(Sample::is_leader);
        (!leads, !server.is_named)
    });

    let mut first_problem = None;
    for server in candidates {
        match api::members(&server.client, system) {
            Ok(members) if members.is_empty() => {}
            Ok(members) => return Ok(members),
            Err(problem) => first_problem = first_problem.or(Some(problem)),
        }
    }
    Err(first_problem.unwrap_or(Problem::Unreachable("no server lists any".into())))
}

/// Returns the host and the port of an address.
fn split(address: &str) -> (&str, &str) {
    address.rsplit_once(':').unwrap_or((address, ""))
}

/// Returns whether two addresses lead to the same socket.
fn is_same(first: &str, second: &str) -> bool {
    let sockets = |address: &str| {
        address
            .to_socket_addrs()
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
    };
    first == second
        || sockets(first)
            .iter()
            .any(|socket| sockets(second).contains(socket))
}

/// Calls a function for each item on a thread of its own, because the calls spend most of their time waiting.
fn in_parallel<T: Send, R: Send>(
    items: impl IntoIterator<Item = T>,
    call: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    thread::scope(|scope| {
        let threads: Vec<_> = items
            .into_iter()
            .map(|item| scope.spawn(|| call(item)))
            .collect();
        threads
            .into_iter()
            .map(|thread| thread.join().expect("no request panics"))
            .collect()
    })
}
