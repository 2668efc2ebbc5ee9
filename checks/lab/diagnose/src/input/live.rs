//! Running servers: finds the members of their cluster, scrapes all for a while, and runs the system's own checks.

mod api;
pub mod checks;
pub mod client;
pub mod credentials;
mod endpoint;
mod roster;

use std::collections::BTreeSet;
use std::net::ToSocketAddrs;
use std::thread;

use raftlab_common::{Failure, exit};
use raftlab_monitoring::{Sample, System};

use self::api::ListedMember;
use self::client::{Problem, authority};
use self::credentials::{Credentials, Options};
use self::endpoint::{Clock, Endpoint};
use super::{Input, prometheus};
use crate::facts::listed;

/// Maximum number of members that are looked for.
const MEMBERS_MAX: usize = 15;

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

        for url in &queries {
            self.query(url, &options.credentials)?;
        }
        if servers.is_empty() {
            return Ok(());
        }

        let mut systems = servers
            .iter()
            .filter_map(|server| server.system.clone().ok()?);
        let Some(system) = systems.next() else {
            // No server has shown which system it runs.
            return Err(refusal(&servers, None));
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
        let clock = Clock::start();
        in_parallel(&mut servers, |server| server.follow(system, options, clock));

        // The members may have changed meanwhile.
        let members = match members(&servers, system) {
            Err(_) if !members_before.is_empty() => Ok(members_before.clone()),
            result => result,
        };
        if members.is_err() && servers.iter().all(|server| server.role().is_none()) {
            return Err(refusal(&servers, Some(system)));
        }

        let listed = members.as_deref().unwrap_or_default();
        self.removed = members_before
            .iter()
            .filter(|earlier| listed.iter().all(|member| member.id != earlier.id))
            .map(ListedMember::name_or_id)
            .collect();
        self.members = roster::members(&servers, listed);
        self.add_checks(servers, members);
        Ok(())
    }
}

/// Returns the failure for servers of which none has told anything, with the error of each.
fn refusal(servers: &[Endpoint], system: Option<System>) -> Failure {
    let describe = |server: &Endpoint| {
        let address = &server.client.address;
        match server
            .seen
            .refusals
            .first()
            .or(server.seen.silence.as_ref())
        {
            Some(problem) => {
                let advice = checks::advice(server, system, problem);
                format!("{address}: {problem}{advice}")
            }
            None => format!("{address}: it tells neither its role nor its members"),
        }
    };

    Failure {
        exit: exit::UNREACHABLE,
        message: servers.iter().map(describe).collect::<Vec<_>>().join("; "),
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
    let tls = if model.tls.cacert.is_some() {
        model.tls.clone()
    } else {
        Credentials::default()
    };

    let mut unnamed = Vec::new();
    for member in members {
        let Some(url) = &member.url else {
            continue;
        };

        let named = servers
            .iter_mut()
            .find(|server| server.is(member) || is_same(&server.client.address, authority(url)));
        if let Some(server) = named {
            server.seen.id.get_or_insert(member.id.clone());
        } else if url.contains("://") {
            unnamed.push((url.clone(), member));
        } else {
            unnamed.push((format!("{scheme}://{url}"), member));
        }
    }

    let found = in_parallel(unnamed.into_iter().take(MEMBERS_MAX), |(url, member)| {
        let is_named = false;
        let mut server = Endpoint::new(&url, tls.clone(), is_named).ok()?;
        server.seen.id = Some(member.id.clone());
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
