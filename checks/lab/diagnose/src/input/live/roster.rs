//! Describes each member of a running cluster, for the table of members.

use raftlab_monitoring::Role;

use super::api::ListedMember;
use super::checks::contact;
use super::endpoint::Endpoint;
use crate::members::{Member, MemberState};

/// Returns the listed members, and the other servers that the user named.
pub fn members(servers: &[Endpoint], listed: &[ListedMember]) -> Vec<Member> {
    let mut members = Vec::new();
    for entry in listed {
        let server = servers.iter().find(|server| server.is(entry));
        members.push(Member {
            name: entry.name_or_id(),
            id: Some(entry.id.clone()),
            address: server.map(|server| server.client.address.clone()),
            role: server.and_then(Endpoint::role),
            state: state(server, contact(entry, servers, listed)),
            is_learner: entry.is_learner,
        });
    }
    members.sort_by_key(|member| (member.name.len(), member.name.clone()));

    for server in servers {
        if server.is_named && !listed.iter().any(|entry| server.is(entry)) {
            members.push(Member {
                name: server.name(),
                id: None,
                address: Some(server.client.address.clone()),
                role: server.role(),
                state: state(Some(server), None),
                is_learner: false,
            });
        }
    }
    members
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

    let role = server.role();
    let has_leader = matches!(role, Some(Role::Leader | Role::Follower));
    match (is_reached, server.seen.has_fault) {
        (Some(false), _) => MemberState::Apart,
        (_, false) if has_leader => MemberState::Up,
        (_, true) if has_leader => MemberState::Unhealthy,
        // The cluster has contact with the server, which refuses to tell us its role without credentials.
        (Some(true), false) if role.is_none() => MemberState::Vouched,
        _ => MemberState::Apart,
    }
}
