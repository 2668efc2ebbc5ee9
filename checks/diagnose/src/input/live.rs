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
use std::time::{Instant, SystemTime};

use raftlab_observe::System;
use raftlab_units::{Failure, exit};

use self::api::Member;
use self::checks::Checks;
use self::client::{Problem, authority};
use self::credentials::{Credentials, Options};
use self::endpoint::Endpoint;
use super::{Input, prometheus, unix_us};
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
        note: impl Fn(&str),
    ) -> Result<(), Failure> {
        let (mut queries, others): (Vec<_>, Vec<_>) =
            urls.iter().cloned().partition(|url| url.contains("/api/"));
        let mut servers = Result::<Vec<_>, _>::from_iter(in_parallel(&others, |url| {
            Endpoint::find(url, options)
        }))?;
        let found = servers
            .extract_if(.., |one| one.system == Ok(None))
            .map(|one| one.client);
        queries.extend(
            found.map(|client| {
                format!("{}://{}{}", client.scheme, client.address, prometheus::PATH)
            }),
        );
        // With Raft servers beside Prometheus, the token is theirs.
        let token = options
            .credentials
            .token
            .clone()
            .filter(|_| servers.is_empty());
        let credentials = Credentials {
            token,
            ..options.credentials.clone()
        };
        queries
            .iter()
            .try_for_each(|url| self.query(url, &credentials))?;
        let mut systems = servers.iter().filter_map(|one| one.system.clone().ok()?);
        let system = match systems.next() {
            Some(system) if systems.all(|other| other == system) => system,
            Some(_) => {
                return Err(Failure::usage(
                    "these servers run different systems: pass one cluster",
                ));
            }
            None if servers.is_empty() => return Ok(()),
            None => return self.add_refusal(servers, None, Problem::Expired),
        };
        self.system = Some(system);
        in_parallel(&mut servers, |server| server.enter(system, options));
        // Two addresses may lead to the same server.
        let mut ids = BTreeSet::new();
        servers.retain(|one| one.seen.id.clone().is_none_or(|id| ids.insert(id)));
        let mut before = members(&servers, system).unwrap_or_default();
        discover(&mut servers, &before, system, options);
        let addresses = listed(servers.iter().map(|one| &one.client.address));
        note(&format!("scraping {addresses} for {:?}", options.watch));
        if api(system).has_hashes && !options.skips_hashes && before.len() > 1 {
            note(READS_DATABASE);
        }
        let clock = (Instant::now(), unix_us(SystemTime::now()));
        in_parallel(&mut servers, |server| server.follow(system, options, clock));
        let after = match members(&servers, system) {
            Err(problem) if before.is_empty() => {
                return self.add_refusal(servers, Some(system), problem);
            }
            // Without a leader, some systems do not list their members. The earlier list still has their names.
            Err(_) => before
                .iter()
                .map(|member| Member {
                    is_reached: None,
                    ..member.clone()
                })
                .collect(),
            Ok(after) => after,
        };
        before.retain(|member| after.iter().all(|other| other.id != member.id));
        self.removed = before.into_iter().map(|member| member.name).collect();

        self.cluster = roster::cluster(&servers, &after, Some(system));
        self.read_expiries(&servers);
        if api(system).has_hashes {
            self.compare_data(&servers, options.skips_hashes);
        }
        self.add_checks(servers, Ok(after));
        Ok(())
    }

    /// Warns of the certificates that expire soon.
    fn read_expiries(&mut self, servers: &[Endpoint]) {
        let found = in_parallel(servers, |server| {
            let member = self
                .cluster
                .listed()
                .find(|member| member.url == Some(server.url()));
            expiry::warnings(server, member)
        });
        if found
            .iter()
            .any(|(_, lacks_peer_certificate)| *lacks_peer_certificate)
        {
            self.missing.push(PEER_TLS.into());
        }
        self.warnings
            .extend(found.into_iter().flat_map(|(warnings, _)| warnings));
    }

    /// Adds servers whose members are not known. Fails with the servers' own errors if they have told nothing else.
    fn add_refusal(
        &mut self,
        servers: Vec<Endpoint>,
        system: Option<System>,
        why: Problem,
    ) -> Result<(), Failure> {
        let tells = |one: &Endpoint| {
            let has_role = one.seen.samples.iter().any(|sample| sample.role.is_some());
            has_role || one.seen.fault.is_some() || one.system == Err(Problem::Expired)
        };
        if servers.iter().any(tells) {
            self.cluster = roster::cluster(&servers, &[], system);
            self.add_checks(servers, Err(why));
            return Ok(());
        }

        // If logs are diagnosed instead, they must not hide that a server is silent or fails.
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

        let problem = |one: &Endpoint| {
            let problem = one
                .seen
                .refusals
                .first()
                .or(one.seen.silence.as_ref())
                .unwrap_or(&why);
            format!(
                "{}: {problem}{}",
                one.client.address,
                checks::advice(one, system, problem)
            )
        };
        let message = servers.iter().map(problem).collect::<Vec<_>>().join("; ");
        Err(Failure {
            exit: exit::UNREACHABLE,
            message,
        })
    }
}

/// Adds the members that the user did not name.
fn discover(servers: &mut Vec<Endpoint>, members: &[Member], system: System, options: &Options) {
    let known = servers
        .iter()
        .find(|one| one.system.is_ok())
        .unwrap_or(&servers[0]);
    let (scheme, port) = (
        known.client.scheme.clone(),
        split(&known.client.address).1.to_string(),
    );
    let tls = Some(known.tls.clone())
        .filter(|tls| tls.cacert.is_some())
        .unwrap_or_default();
    let mut others = Vec::new();
    for member in members
        .iter()
        .filter(|member| member.url.is_some() || !member.peer.is_empty())
    {
        // Most clusters use the same port on every machine.
        let (host, _) = split(&member.peer);
        let url = member.url.clone().unwrap_or(format!("{host}:{port}"));
        // That guess fits every member on the same machine, so it identifies none.
        let is_alone = members
            .iter()
            .filter(|other| split(&other.peer).0 == host)
            .count()
            == 1;
        let id = (member.url.is_some() || is_alone).then(|| member.id.clone());
        match servers
            .iter_mut()
            .find(|one| one.is(member) || is_same(&one.client.address, authority(&url)))
        {
            Some(same) => same.seen.id = same.seen.id.take().or(id),
            None if url.contains("://") => others.push((url, id)),
            None => others.extend(id.is_some().then(|| (format!("{scheme}://{url}"), id))),
        }
    }
    let found = in_parallel(others.into_iter().take(MEMBERS_MAX), |(url, id)| {
        let mut server = Endpoint::new(&url, tls.clone(), false).ok()?;
        server.seen.id = id;
        server.enter(system, options);
        Some(server)
    });
    servers.extend(found.into_iter().flatten());
}

/// Returns the members, as the first server that answers lists them. The leader is asked first.
fn members(servers: &[Endpoint], system: System) -> Result<Vec<Member>, Problem> {
    let mut asked: Vec<_> = servers
        .iter()
        .filter(|one| one.seen.silence.is_none() && one.is_open())
        .collect();
    asked.sort_by_key(|one| {
        (
            !one.last().is_some_and(raftlab_observe::Sample::is_leader),
            !one.is_named,
        )
    });
    let mut first = None;
    for server in asked {
        match api::members(&server.client, system) {
            Ok(members) if !members.is_empty() => return Ok(members),
            other => first = first.or(other.err()),
        }
    }
    Err(first.unwrap_or(Problem::Unreachable("no server lists any".into())))
}

/// Returns the host and the port of an address.
fn split(address: &str) -> (&str, &str) {
    address.rsplit_once(':').unwrap_or((address, ""))
}

/// Returns whether two addresses lead to the same socket.
fn is_same(one: &str, other: &str) -> bool {
    let sockets = |address: &str| {
        address
            .to_socket_addrs()
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
    };
    one == other
        || sockets(one)
            .iter()
            .any(|socket| sockets(other).contains(socket))
}

/// Calls a function for all items at the same time, because most of it is waiting.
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
