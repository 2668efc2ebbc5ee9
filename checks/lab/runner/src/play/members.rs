//! Membership changes while the cluster is working.
//!
//! A change is requested again and again until the leader's configuration shows it, because a response can be lost.

use std::time::Duration;

use raftlab_api::{Standing, StatusDocument};
use raftlab_common::{Failure, exit};
use raftlab_core::ServerId;
use raftlab_scenario::{Member, Proposal, Target};

use crate::backend::{Request, StopMode};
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
    let server_of = |target: &Target| resolve(cluster, *target, LEADS_WITHIN);
    match member {
        Member::Add(server) => add(cluster, *server).await,
        Member::Promote(server) => promote(cluster, cluster.run.server(*server)?).await,
        Member::Demote(target) => demote(cluster, server_of(target).await?).await,
        Member::Remove(target) => remove(cluster, server_of(target).await?).await,
        Member::Grow(voters) => grow(cluster, *voters).await,
        Member::ProposeAdd { server, name } => propose_add(cluster, *server, name),
        Member::MoveLeader(target) => move_leader(cluster, server_of(target).await?).await,
    }
}

/// Proposes to add a server, without waiting. The outcome is recorded under `name`.
fn propose_add(cluster: &Cluster, server: ServerId, name: &str) -> Result<(), Failure> {
    // A removed server can be proposed, to show that the leader refuses it.
    let was_removed = cluster.is_known(server) && cluster.run.server(server).is_err();
    if !was_removed {
        cluster.add(server)?;
    }
    let request = Request::Change(Proposal::Add(server));
    cluster.backend.submit(name, request)
}

/// Starts a new server, adds it as a learner, and promotes it.
async fn add(cluster: &Cluster, server: ServerId) -> Result<(), Failure> {
    cluster.add(server)?;
    let is_added_first = cluster.backend.adds_before_start();
    if !is_added_first {
        let _turn = cluster.backend.take_turn().await;
        cluster.start(server, ChangeKind::Joining).await?;
    }

    let name = server.to_string();
    let next = |leader: &StatusDocument| match standing(leader, &name) {
        None => Next::Request(Proposal::Add(server)),
        Some(_) => Next::Done,
    };
    repeat_until_done(cluster, &format!("adding {server}"), next).await?;
    record(cluster, server, ChangeKind::Learner);

    if is_added_first {
        // A new etcd server exits if the member that it asks does not know it yet.
        await_known_by_all(cluster, &name).await;
        let _turn = cluster.backend.take_turn().await;
        cluster
            .start(server, ChangeKind::Started(Vec::new()))
            .await?;
    }
    promote(cluster, server).await
}

/// Waits until a server is in the configuration of all servers that answer, but not for longer than [`LEADS_WITHIN`].
async fn await_known_by_all(cluster: &Cluster, name: &str) {
    let began = cluster.run.now();
    while cluster.run.since(began) < LEADS_WITHIN {
        let view = cluster.look().await;
        if view
            .statuses()
            .all(|status| standing(status, name).is_some())
        {
            return;
        }
        cluster.backend.sleep(LOOKS_EVERY).await;
    }
}

async fn promote(cluster: &Cluster, server: ServerId) -> Result<(), Failure> {
    let name = server.to_string();
    let is_foreign = cluster.run.setup.system.is_some();
    let lag_max = if is_foreign { LAG_MAX } else { u64::MAX };

    let next = |leader: &StatusDocument| {
        if standing(leader, &name) == Some(Standing::Voter) {
            Next::Done
        } else if lag(leader, &name).is_some_and(|lag| lag <= lag_max) {
            Next::Request(Proposal::Promote(server))
        } else {
            Next::AwaitCatchUp
        }
    };
    repeat_until_done(cluster, &format!("promoting {server}"), next).await?;
    record(cluster, server, ChangeKind::Voter);
    Ok(())
}

async fn demote(cluster: &Cluster, server: ServerId) -> Result<(), Failure> {
    let name = server.to_string();
    let next = |leader: &StatusDocument| match standing(leader, &name) {
        Some(Standing::Learner) => Next::AwaitCommit,
        _ => Next::Request(Proposal::Demote(server)),
    };
    repeat_until_done(cluster, &format!("demoting {server}"), next).await?;
    record(cluster, server, ChangeKind::Learner);
    Ok(())
}

async fn remove(cluster: &Cluster, server: ServerId) -> Result<(), Failure> {
    let name = server.to_string();
    let next = |leader: &StatusDocument| match standing(leader, &name) {
        Some(_) => Next::Request(Proposal::Remove(server)),
        // Until the removal is committed, the cluster may still need the server.
        None => Next::AwaitCommit,
    };
    repeat_until_done(cluster, &format!("removing {server}"), next).await?;
    record(cluster, server, ChangeKind::Removed);

    // No fault may end or restart the process meanwhile.
    let _turn = cluster.backend.take_turn().await;
    if cluster.backend.is_up(server) {
        cluster.stop(server, StopMode::AtOnce).await?;
    }
    cluster.run.remove_server(server);
    Ok(())
}

/// Records that a server's place in the cluster has changed just now.
fn record(cluster: &Cluster, server: ServerId, kind: ChangeKind) {
    cluster.run.add_change(cluster.run.now(), server, kind);
}

/// Adds servers until the cluster has this many voters.
async fn grow(cluster: &Cluster, voters: u64) -> Result<(), Failure> {
    loop {
        // An election may be in progress.
        cluster.await_leader(CHANGES_WITHIN).await?;
        match cluster.look().await.of_leader().map(voters_of) {
            Some(present) if present >= voters => return Ok(()),
            Some(_) => add(cluster, cluster.run.next_name()).await?,
            None => {}
        }
    }
}

async fn move_leader(cluster: &Cluster, server: ServerId) -> Result<(), Failure> {
    let name = server.to_string();
    let began = cluster.run.now();
    let next = |leader: &StatusDocument| {
        if leader.server == name {
            Next::Done
        } else {
            Next::Request(Proposal::MoveLeader(server))
        }
    };
    repeat_until_done(cluster, &format!("moving leadership to {server}"), next).await?;
    cluster
        .run
        .add_change(began, server, ChangeKind::Transferred);
    Ok(())
}

/// The next step of a change.
enum Next {
    /// The leader must be asked, perhaps once more.
    Request(Proposal),
    /// The server has yet to catch up.
    AwaitCatchUp,
    /// The leader shows the change, which is done once it is committed.
    AwaitCommit,
    Done,
}

/// Drives a membership change or a leadership transfer to its end. Polls the leader's status, asks `next` what that
/// status calls for, and does it. `what` names the change in the error message if it takes too long.
async fn repeat_until_done(
    cluster: &Cluster,
    what: &str,
    next: impl Fn(&StatusDocument) -> Next,
) -> Result<(), Failure> {
    let began = cluster.run.now();
    // The latest reason why the change is not complete, for the error message.
    let mut obstacle = "there is no leader".to_string();
    let mut has_request_failed = false;
    // A successful response proves that the change is committed. But the response may be lost, so there is a second
    // proof: when a leader first shows the change in its status, the change's entry is at or before its last index. The
    // change is committed once commitIndex reaches that index. A leader of another term needs a new index.
    let mut has_request_succeeded = false;
    let mut shown_in_term = None;
    let mut required_index = 0;

    loop {
        if let Some(leader) = cluster.look().await.of_leader() {
            match next(leader) {
                Next::Done => return Ok(()),
                Next::AwaitCommit => {
                    if shown_in_term != Some(leader.term) {
                        shown_in_term = Some(leader.term);
                        required_index = leader.last;
                    }
                    if has_request_succeeded || leader.commit >= required_index {
                        return Ok(());
                    }
                    obstacle = "the change is not committed".into();
                }
                Next::AwaitCatchUp => obstacle = "the server has not caught up".into(),
                Next::Request(proposal) => match cluster.backend.change(proposal).await {
                    Ok(()) => {
                        has_request_succeeded = true;
                        obstacle = "the leader does not show the change yet".into();
                    }
                    Err(reason) => {
                        // The request is repeated, so only the first failure is news.
                        if !has_request_failed {
                            let is_certain = false;
                            cluster
                                .run
                                .add_refusal(proposal, reason.clone(), is_certain);
                        }
                        has_request_failed = true;
                        obstacle = reason;
                    }
                },
            }
        }

        if cluster.run.since(began) >= CHANGES_WITHIN {
            let seconds = CHANGES_WITHIN.as_secs();
            return Err(Failure {
                exit: exit::UNREACHABLE,
                message: format!("{what} took more than {seconds} s: {obstacle}"),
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

/// Returns how many entries a server lacks. `None` until it has acknowledged one.
fn lag(leader: &StatusDocument, server: &str) -> Option<u64> {
    leader
        .peers
        .iter()
        .find(|peer| peer.server == server && peer.matched > 0)
        .map(|peer| peer.lag)
}

/// Returns the number of voters in a server's configuration.
pub(crate) fn voters_of(status: &StatusDocument) -> u64 {
    status.members.voters().count() as u64
}
