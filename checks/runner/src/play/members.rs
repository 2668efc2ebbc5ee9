//! Membership changes while the cluster is working.
//!
//! A change is requested again and again until the leader's configuration shows it, because a response can be lost.

use std::time::Duration;

use raftlab_core::NodeId;
use raftlab_node::api::{Standing, StatusDocument};
use raftlab_scenario::{Member, Proposal};
use raftlab_units::{Failure, exit};

use crate::backend::Request;
use crate::cluster::faults::{LEADS_WITHIN, resolve};
use crate::cluster::{Cluster, LOOKS_EVERY};
use crate::record::ChangeKind;

/// Timeout of a change. A new server may have to receive a snapshot first.
const CHANGES_WITHIN: Duration = Duration::from_secs(30);

/// Maximum number of entries that a learner may lack when another system makes it a voter. Our own leader decides by time.
const LAG_MAX: u64 = 1000;

/// Changes the membership, and waits until the change is complete.
///
/// # Errors
///
/// If the change is not possible, or takes too long.
pub async fn change(cluster: &Cluster, member: &Member) -> Result<(), Failure> {
    match member {
        Member::Add(server) => add(cluster, *server).await,
        Member::Promote(server) => promote(cluster, cluster.run.server(*server)?).await,
        Member::Demote(target) => {
            demote(cluster, resolve(cluster, *target, LEADS_WITHIN).await?).await
        }
        Member::Remove(target) => {
            remove(cluster, resolve(cluster, *target, LEADS_WITHIN).await?).await
        }
        Member::Grow(voters) => grow(cluster, *voters).await,
        Member::ProposeAdd { server, name } => {
            // A removed server can be proposed, to show that the leader refuses it.
            if !cluster.is_known(*server) || cluster.run.server(*server).is_ok() {
                cluster.add(*server)?;
            }
            cluster
                .backend
                .submit(name, Request::Change(Proposal::Add(*server)))
        }
        Member::MoveLeader(target) => {
            move_leader(cluster, resolve(cluster, *target, LEADS_WITHIN).await?).await
        }
    }
}

async fn add(cluster: &Cluster, server: NodeId) -> Result<(), Failure> {
    cluster.add(server)?;
    let name = server.to_string();
    let is_added_first = cluster.backend.adds_before_start();
    if !is_added_first {
        cluster.start(server, ChangeKind::Joining).await?;
    }
    until(
        cluster,
        &format!("adding {server}"),
        |leader| match standing(leader, &name) {
            None => Next::Request(Proposal::Add(server)),
            Some(_) => Next::Done,
        },
    )
    .await?;
    cluster
        .run
        .add_change(cluster.run.now(), server, ChangeKind::Learner);
    if is_added_first {
        // A new etcd server exits if the member that it asks does not know it yet.
        let began = cluster.run.now();
        while cluster.run.since(began) < LEADS_WITHIN
            && cluster
                .look()
                .await
                .statuses()
                .any(|status| standing(status, &name).is_none())
        {
            cluster.backend.sleep(LOOKS_EVERY).await;
        }
        cluster
            .start(server, ChangeKind::Started(Vec::new()))
            .await?;
    }
    promote(cluster, server).await
}

async fn promote(cluster: &Cluster, server: NodeId) -> Result<(), Failure> {
    let name = server.to_string();
    let lag_max = if cluster.run.setup.system.is_some() {
        LAG_MAX
    } else {
        u64::MAX
    };
    until(
        cluster,
        &format!("promoting {server}"),
        |leader| match standing(leader, &name) {
            Some(Standing::Voter) => Next::Done,
            _ if lag(leader, &name).is_some_and(|lag| lag <= lag_max) => {
                Next::Request(Proposal::Promote(server))
            }
            _ => Next::Wait,
        },
    )
    .await?;
    cluster
        .run
        .add_change(cluster.run.now(), server, ChangeKind::Voter);
    Ok(())
}

async fn demote(cluster: &Cluster, server: NodeId) -> Result<(), Failure> {
    let name = server.to_string();
    until(
        cluster,
        &format!("demoting {server}"),
        |leader| match standing(leader, &name) {
            Some(Standing::Learner) => Next::Commit,
            _ => Next::Request(Proposal::Demote(server)),
        },
    )
    .await?;
    cluster
        .run
        .add_change(cluster.run.now(), server, ChangeKind::Learner);
    Ok(())
}

async fn remove(cluster: &Cluster, server: NodeId) -> Result<(), Failure> {
    let name = server.to_string();
    until(
        cluster,
        &format!("removing {server}"),
        |leader| match standing(leader, &name) {
            Some(_) => Next::Request(Proposal::Remove(server)),
            // Until then, the cluster may still need the server.
            None => Next::Commit,
        },
    )
    .await?;
    cluster
        .run
        .add_change(cluster.run.now(), server, ChangeKind::Removed);
    if cluster.backend.is_up(server) {
        cluster.stop(server).await?;
    }
    cluster.run.remove_server(server);
    Ok(())
}

async fn grow(cluster: &Cluster, voters: u64) -> Result<(), Failure> {
    loop {
        // An election may be in progress.
        cluster.await_leader(CHANGES_WITHIN).await?;
        match cluster.look().await.of_leader().map(voters_of) {
            Some(now) if now >= voters => return Ok(()),
            Some(_) => add(cluster, cluster.run.next_name()).await?,
            None => {}
        }
    }
}

async fn move_leader(cluster: &Cluster, server: NodeId) -> Result<(), Failure> {
    let name = server.to_string();
    let began = cluster.run.now();
    until(
        cluster,
        &format!("moving leadership to {server}"),
        |leader| {
            if leader.server == name {
                Next::Done
            } else {
                Next::Request(Proposal::MoveLeader(server))
            }
        },
    )
    .await?;
    cluster
        .run
        .add_change(began, server, ChangeKind::Transferred);
    Ok(())
}

/// The next step of a change.
enum Next {
    Request(Proposal),
    Wait,
    /// The leader shows the change, which is done once it is committed.
    Commit,
    Done,
}

/// Repeats the next step until the leader's status shows that the change is complete.
async fn until(
    cluster: &Cluster,
    what: &str,
    next: impl Fn(&StatusDocument) -> Next,
) -> Result<(), Failure> {
    let began = cluster.run.now();
    let mut why = "there is no leader".to_string();
    // Whether a request has succeeded, and the term and last index of the leader when it first showed the change.
    let (mut is_confirmed, mut shown) = (false, None);
    loop {
        if let Some(leader) = cluster.look().await.of_leader() {
            match next(leader) {
                Next::Done => return Ok(()),
                Next::Commit => {
                    shown = shown
                        .filter(|(term, _)| *term == leader.term)
                        .or(Some((leader.term, leader.last)));
                    if is_confirmed || shown.is_some_and(|(_, last)| leader.commit >= last) {
                        return Ok(());
                    }
                    why = "the change is not committed".into();
                }
                Next::Wait => why = "the server has not caught up".into(),
                Next::Request(proposal) => {
                    let changed = cluster.backend.change(proposal).await;
                    is_confirmed |= changed.is_ok();
                    why = changed
                        .err()
                        .unwrap_or_else(|| "the leader does not show the change yet".into());
                }
            }
        }
        if cluster.run.since(began) >= CHANGES_WITHIN {
            let message = format!(
                "{what} took more than {} s: {why}",
                CHANGES_WITHIN.as_secs()
            );
            return Err(Failure {
                exit: exit::UNREACHABLE,
                message,
            });
        }
        cluster.backend.sleep(LOOKS_EVERY).await;
    }
}

/// Returns the standing of a server in the leader's configuration, if it is a member.
pub(super) fn standing(leader: &StatusDocument, server: &str) -> Option<Standing> {
    let member = leader
        .members
        .members
        .iter()
        .find(|member| member.server == server)?;
    Some(member.standing)
}

fn lag(leader: &StatusDocument, server: &str) -> Option<u64> {
    leader
        .peers
        .iter()
        .find(|peer| peer.server == server && peer.matched > 0)
        .map(|peer| peer.lag)
}

/// Returns the number of voters in a server's configuration.
pub fn voters_of(status: &StatusDocument) -> u64 {
    status
        .members
        .members
        .iter()
        .filter(|member| member.standing == Standing::Voter)
        .count() as u64
}
