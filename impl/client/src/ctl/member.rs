//! `ctl member` and `ctl move-leader`: membership and leadership.

use std::time::{Duration, Instant};

use raftlab_core::NodeId;
use raftlab_node::api::{MemberRequest, Members, Standing};

use super::args::{AddArgs, Common, MemberCommand};
use super::failure::Failure;
use super::output::Output;
use crate::client::{self, Client, Server, endpoints};

/// Time between two checks whether a learner has caught up, or leadership has moved.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Lists or changes the members.
pub async fn member(command: MemberCommand, common: &Common, output: &Output) -> Result<(), Failure> {
    let members = match command {
        MemberCommand::List => {
            super::endpoint::members_of(&endpoints(&common.endpoints)?, common.timeout).await?
        }
        MemberCommand::Add(args) => add(&args, common, output).await?,
        MemberCommand::Promote(args) => {
            change(common, MemberRequest::Promote { server: args.server.to_string() }).await?
        }
        MemberCommand::Demote(args) => {
            change(common, MemberRequest::Demote { server: args.server.to_string() }).await?
        }
        MemberCommand::Remove(args) => {
            change(common, MemberRequest::Remove { server: args.server.to_string() }).await?
        }
    };
    print(&members, output)
}

async fn change(common: &Common, request: MemberRequest) -> Result<Members, Failure> {
    Ok(super::client(common, false)?.change(&request).await?)
}

fn print(members: &Members, output: &Output) -> Result<(), Failure> {
    let address = |address: Option<std::net::SocketAddr>| {
        address.map_or("unknown".to_string(), |address| address.to_string())
    };
    let rows: Vec<_> = members
        .members
        .iter()
        .map(|member| {
            vec![
                member.server.clone(),
                member.standing.to_string(),
                address(member.peer),
                address(member.http),
            ]
        })
        .collect();
    output.rows(
        "raftlab-members/1",
        members,
        &["server", "standing", "peer address", "client address"],
        &rows,
    )?;
    output.note(&format!("quorum: {}; tolerated failures: {}", members.quorum, members.tolerates));
    Ok(())
}

/// Adds a server as a learner, and promotes it when it has caught up.
async fn add(args: &AddArgs, common: &Common, output: &Output) -> Result<Members, Failure> {
    let mut client = super::client(common, false)?;
    let server = args.server.to_string();
    let request = MemberRequest::AddLearner { server: server.clone(), peer: args.peer, http: args.http };
    let members = match client.change(&request).await {
        Ok(members) => members,
        // The server may be a learner despite the error: this request may have taken effect, or an earlier
        // `ctl member add` ended before the promotion. Then continue with the promotion.
        Err(failure) => match current_members(&client, common).await {
            Some(members) if is_learner_at(&members, args) && !must_report(&failure, args) => {
                output.note(&format!("{server} is already a learner"));
                members
            }
            _ => return Err(failure.into()),
        },
    };
    if args.learner {
        return Ok(members);
    }
    output.note(&format!("{server} is a learner; promoting it to a voter once it has caught up"));
    promote_when_caught_up(&mut client, &server, args.wait, common).await
}

/// Returns whether the server to add is a learner with the requested address.
fn is_learner_at(members: &Members, args: &AddArgs) -> bool {
    let member = members.members.iter().find(|member| member.server == args.server.to_string());
    member.is_some_and(|member| member.standing == Standing::Learner && member.peer == Some(args.peer))
}

/// Returns whether `ctl member add` must report `failure` although the server is already a learner. This is the case
/// if the request had no effect, and no promotion follows (`--learner`).
fn must_report(failure: &client::Failure, args: &AddArgs) -> bool {
    args.learner && matches!(failure, client::Failure::NotDone(_))
}

/// Promotes a learner, and retries until `wait` has passed. The leader may refuse for now, because the learner lacks
/// entries, another change is not committed yet, or the leader has not committed an entry of its own term.
async fn promote_when_caught_up(
    client: &mut Client,
    server: &str,
    wait: Duration,
    common: &Common,
) -> Result<Members, Failure> {
    let deadline = Instant::now() + wait;
    let request = MemberRequest::Promote { server: server.to_string() };
    loop {
        let failure = match client.change(&request).await {
            Ok(members) => return Ok(members),
            Err(failure) => failure,
        };
        let members = current_members(client, common).await;
        match members.as_ref().and_then(|members| members.standing(server)) {
            Some(Standing::Voter) => return members.ok_or_else(|| failure.into()),
            Some(_) if Instant::now() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
            Some(_) => {
                return Err(Failure::Later(format!(
                    "{server} is still a learner: it could not be promoted within {} s ({}). Try again with `ctl \
                     member promote {server}`",
                    wait.as_secs_f64(),
                    failure.reason()
                )));
            }
            // The promotion may have had no effect, but the command as a whole has had one.
            None => {
                return Err(Failure::Later(format!(
                    "{server} was added as a learner, but its promotion failed ({}). See `ctl member list`, then try \
                     `ctl member promote {server}`",
                    failure.reason()
                )));
            }
        }
    }
}

/// Returns the members, according to the server that the client takes for the leader.
async fn current_members(client: &Client, common: &Common) -> Option<Members> {
    Server::new(client.server(), common.timeout).members().await.ok()
}

/// Transfers leadership, and waits until it has moved.
pub async fn move_leader(to: NodeId, common: &Common, output: &Output) -> Result<(), Failure> {
    let mut client = super::client(common, false)?;
    let to = to.to_string();
    let members = client.change(&MemberRequest::MoveLeader { to: to.clone() }).await?;
    // The new leader is the first to know that it leads.
    let new_leader = members.members.iter().find(|member| member.server == to).and_then(|member| member.http);
    let mut server = Server::new(new_leader.unwrap_or(client.server()), common.timeout);
    let deadline = Instant::now() + common.timeout;
    loop {
        let status = server.status().await;
        if let Ok(status) = &status
            && status.leader.as_ref() == Some(&to)
        {
            let text = format!("{to} leads in term {}", status.term);
            let document = serde_json::json!({ "leader": to, "term": status.term });
            return output.text("raftlab-move-leader/1", document, &text);
        }
        if Instant::now() >= deadline {
            return Err(match status {
                Ok(_) => Failure::Later(format!(
                    "leadership did not move to {to} within {} s: check that {to} is healthy, then try again",
                    common.timeout.as_secs_f64()
                )),
                Err(reason) => reason.into(),
            });
        }
        tokio::time::sleep(POLL_INTERVAL.min(common.timeout)).await;
    }
}
