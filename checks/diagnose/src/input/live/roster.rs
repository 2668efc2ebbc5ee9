//! Describes each member of a running cluster, for the table of members and for the commands of a repair.

use std::net::UdpSocket;

use raftlab_observe::{Role, System};

use super::api;
use super::checks::contact;
use super::client::authority;
use super::endpoint::Endpoint;
use super::split;
use crate::cluster::{Cluster, Member, MemberState};
use crate::setup::{Setup, Supervisor};

/// Returns the listed members, and the other servers that the user named.
pub fn cluster(
    servers: &[Endpoint],
    listed: &[api::ListedMember],
    system: Option<System>,
) -> Cluster {
    let mut members = Vec::new();
    for entry in listed {
        let server = servers.iter().find(|server| server.is(entry));
        let described = server
            .map(|server| describe(server, system))
            .unwrap_or_default();
        members.push(Member {
            name: entry.name.clone(),
            id: Some(entry.id.clone()),
            alias: server.map_or(entry.name.clone(), Endpoint::name),
            state: state(server, contact(entry, servers, listed)),
            is_learner: entry.is_learner,
            peer_urls: entry.peer_urls.clone(),
            ..described
        });
    }
    members.sort_by_key(|member| (member.name.len(), member.name.clone()));

    let is_unlisted =
        |server: &&Endpoint| server.is_named && !listed.iter().any(|entry| server.is(entry));
    members.extend(
        servers
            .iter()
            .filter(is_unlisted)
            .map(|server| describe(server, system)),
    );
    Cluster {
        members,
        is_listed: !listed.is_empty(),
        ..Cluster::default()
    }
}

/// Returns what a server says of itself.
fn describe(server: &Endpoint, system: Option<System>) -> Member {
    Member {
        name: server.name(),
        alias: server.name(),
        url: Some(server.url()),
        role: server.last().and_then(|sample| sample.role),
        state: state(Some(server), None),
        tls: server.tls.clone(),
        setup: system
            .filter(|_| server.answers())
            .map(|system| setup(server, system))
            .unwrap_or_default(),
        ..Member::default()
    }
}

/// Returns the state of a server. `is_reached` is the cluster's view of it.
fn state(server: Option<&Endpoint>, is_reached: Option<bool>) -> MemberState {
    let Some(server) = server.filter(|server| server.answers()) else {
        // If the server answered earlier and is silent now, do not trust the cluster's view, because the cluster
        // notices a death later than a scrape does.
        let has_answered =
            server.is_some_and(|server| server.seen.samples.iter().any(|sample| sample.reachable));
        return if is_reached == Some(true) && !has_answered {
            MemberState::Vouched
        } else {
            MemberState::Silent
        };
    };

    let role = server.last().and_then(|sample| sample.role);
    let has_leader = matches!(role, Some(Role::Leader | Role::Follower));
    match (is_reached, server.seen.fault) {
        (Some(false), _) => MemberState::Apart,
        (_, None) if has_leader => MemberState::Up,
        (_, Some(_)) if has_leader => MemberState::Unhealthy,
        // The cluster has contact with the server, which refuses to tell us its role without credentials.
        (Some(true), None) if role.is_none() => MemberState::Vouched,
        _ => MemberState::Apart,
    }
}

/// Finds out how a running server was started.
fn setup(server: &Endpoint, system: System) -> Setup {
    let command_line = api(system)
        .command_line
        .as_ref()
        .and_then(|(path, pointer)| {
            let answer = api::ask(&server.client, path).ok()?;
            serde_json::from_value(answer.pointer(pointer)?.clone()).ok()
        });
    let mut setup = Setup::of_arguments(command_line.unwrap_or_default());

    // k3s keeps the certificates for etcd's clients among its own files, so the path of the authority reveals it.
    let authority_file = server
        .tls
        .cacert
        .as_ref()
        .map(|path| path.display().to_string());
    if Supervisor::of_text(&authority_file.unwrap_or_default()) == Supervisor::K3s {
        setup.supervisor = Supervisor::K3s;
    }

    // The server runs on this machine if we can bind a socket to its host.
    let is_local = || {
        let url = server.url();
        let (host, _) = split(authority(&url));
        UdpSocket::bind(format!("{host}:0")).is_ok()
    };
    if setup.supervisor == Supervisor::Unknown && is_local() {
        let program = api(system).words.get("program");
        setup.supervisor = program
            .and_then(|name| Supervisor::of_local_process(name))
            .unwrap_or_default();
    }
    if !setup.arguments.is_empty()
        && is_local()
        && let Some(working_dir) = setup.local_working_dir()
    {
        setup.resolve_paths(&working_dir);
    }
    setup
}
