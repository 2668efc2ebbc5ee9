//! `member` and `move-leader`: membership and leadership.

use std::time::{Duration, Instant};

use raftlab_api::peers::HostPort;
use raftlab_api::{Member, MemberRequest, Members, Standing};
use raftlab_client::client::{Client, RequestError, ServerHandle};
use raftlab_common::Failure;
use raftlab_common::shell::ShellCommand;
use serde_json::json;

use super::args::{AddArgs, MemberCommand};
use super::{Context, try_again, unavailable};

/// Time between two checks whether a learner has caught up, or leadership has moved.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Context<'_> {
    /// Lists or changes the members.
    pub async fn member(&mut self, command: MemberCommand) -> Result<(), Failure> {
        let mut client = self.client()?;

        let members = match command {
            MemberCommand::List => return self.list_members().await,
            MemberCommand::Add(args) => self.add(&mut client, &args).await?,
            MemberCommand::Promote { server } => {
                client.change(&MemberRequest::Promote { server }).await?
            }
            MemberCommand::Demote { server } => {
                client.change(&MemberRequest::Demote { server }).await?
            }
            MemberCommand::Remove { server } => {
                client.change(&MemberRequest::Remove { server }).await?
            }
        };
        self.print_members(&members)
    }

    /// Prints the members. If no endpoint becomes ready in time, prints what one of them remembers, and fails.
    async fn list_members(&mut self) -> Result<(), Failure> {
        let deadline = Instant::now() + self.flags.timeout;
        let mut list = self.members().await?;
        while !list.is_current() && Instant::now() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
            list = self.members().await?;
        }

        self.print_members(&list.members)?;
        list.readiness.map_err(|reason| {
            unavailable(format!(
                "this list may be outdated, because no endpoint is ready: {reason}"
            ))
        })
    }

    fn print_members(&mut self, members: &Members) -> Result<(), Failure> {
        let rows: Vec<_> = members.members.iter().map(member_cells).collect();
        self.print_rows(
            members,
            "server, standing, peer address, client address",
            &rows,
        )?;
        self.note(&format!(
            "quorum: {}; tolerated failures: {}",
            members.quorum, members.tolerates
        ));
        if members.is_pending {
            self.note("the last change is not known to be committed, and may still be undone");
        }
        Ok(())
    }

    /// Adds a server as a learner, and promotes it when it has caught up.
    async fn add(&mut self, client: &mut Client, args: &AddArgs) -> Result<Members, Failure> {
        let server = &args.server;
        let request = MemberRequest::AddLearner {
            server: server.clone(),
            peer: args.peer.clone(),
            http: args.http.clone(),
        };

        let members = match client.change(&request).await {
            Ok(members) => members,
            // The request had no effect, and with `--learner` there is no promotion to go on with.
            Err(failure @ RequestError::NotDone(_)) if args.learner => return Err(failure.into()),
            // The server may be a learner despite the error: this request may have taken effect, or an earlier
            // `member add` ended before the promotion. Then continue with the promotion.
            Err(failure) => {
                let is_added = |member: &Member| {
                    member.server == *server
                        && member.standing == Standing::Learner
                        && member.peer.as_ref() == Some(&args.peer)
                };
                match self.server(client.server()).members().await {
                    Ok(members) if !members.is_pending && members.members.iter().any(is_added) => {
                        self.note(&format!("{server} is already a learner"));
                        members
                    }
                    _ => return Err(failure.into()),
                }
            }
        };
        if args.learner {
            return Ok(members);
        }

        self.note(&format!(
            "{server} is a learner; promoting it to a voter once it has caught up"
        ));
        self.promote(client, args).await
    }

    /// Promotes a learner, and retries until `--wait` has passed. The leader may refuse for now, because the learner lacks
    /// entries, another change is not committed yet, or the leader has not committed an entry of its own term.
    async fn promote(&self, client: &mut Client, args: &AddArgs) -> Result<Members, Failure> {
        let server = &args.server;
        let request = MemberRequest::Promote {
            server: server.clone(),
        };
        let deadline = Instant::now() + args.wait;

        // Retry until the server is a voter, or give up with a description of the problem.
        let problem = loop {
            let reason = match client.change(&request).await {
                Ok(members) => return Ok(members),
                Err(failure) => failure.into_reason(),
            };

            // The promotion may have taken effect despite the error, so look up whether the server is a learner or a
            // voter. The list also shows a change that is not committed yet, and then says `is_pending`.
            let members = self.server(client.server()).members().await.ok();
            let standing = members
                .as_ref()
                .and_then(|members| members.standing(server));
            match (standing, members) {
                (Some(Standing::Voter), Some(members)) if !members.is_pending => {
                    return Ok(members);
                }
                (Some(_), _) if Instant::now() < deadline => {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
                (Some(Standing::Voter), _) => {
                    break format!("is being promoted, but that is not committed ({reason})");
                }
                (Some(_), _) => {
                    let seconds = args.wait.as_secs_f64();
                    break format!("is still a learner after {seconds} s ({reason})");
                }
                // The server's standing is unknown. Even if the promotion had no effect, the command has added a
                // learner, and the message must say so.
                (None, _) => {
                    break format!("was added as a learner, but its promotion failed ({reason})");
                }
            }
        };

        // Tell the user what to do next. Another promotion cannot help while the leader's messages do not reach the
        // learner.
        let promote = self.member_command("promote", server);
        if self.has_acknowledged_nothing(client, server).await {
            let peer = &args.peer;
            let remove = self.member_command("remove", server);
            return Err(try_again(format!(
                "{server} is a learner, but has acknowledged nothing that the leader sent to {peer}. If that address is \
                 wrong, run `{remove}`, and add the server under a new name. Otherwise check that {server} is running, \
                 and then run `{promote}`"
            )));
        }
        Err(try_again(format!(
            "{server} {problem}. Try again with `{promote}`"
        )))
    }

    /// Returns whether the leader says that `server` has not acknowledged any entry.
    async fn has_acknowledged_nothing(&self, client: &Client, server: &str) -> bool {
        let Ok(leader) = self.server(client.server()).status().await else {
            return false;
        };
        let mut peers = leader.peers.iter();
        peers.any(|peer| peer.server == server && peer.matched == 0)
    }

    /// Returns the command line that applies `action` to a member, with the endpoints of this command.
    fn member_command(&self, action: &str, server: &str) -> ShellCommand {
        let endpoints: Vec<String> = self.endpoints.iter().map(ToString::to_string).collect();
        ShellCommand::new("raftlab client member")
            .word(action)
            .word(server)
            .flag("--endpoints", endpoints.join(","))
    }

    /// Transfers leadership, and waits until it has moved. This replaces a transfer in progress, or cancels it if `to`
    /// is the leader.
    pub async fn move_leader(&mut self, to: String) -> Result<(), Failure> {
        let mut client = self.client()?;
        let request = MemberRequest::MoveLeader { to: to.clone() };
        let members = client.change(&request).await?.members;

        let old_leader = self.server(client.server()).status().await;
        if old_leader.is_ok_and(|status| status.server == to) {
            self.note(&format!(
                "{to} is already the leader; any leadership transfer in progress is cancelled"
            ));
        }

        // The new leader is the first to know that it leads.
        let new_leader = match members.iter().find(|member| member.server == to) {
            Some(member) => self.client_address(member).await,
            None => None,
        };
        let server = self.server(new_leader.unwrap_or(client.server()));
        let term = self.await_leader(server, &to).await?;
        self.print(
            json!({ "leader": to, "term": term }),
            &format!("{to} leads in term {term}"),
        )
    }

    /// Asks `server` until it names `to` as its leader, and returns the term.
    async fn await_leader(&self, mut server: ServerHandle, to: &str) -> Result<u64, Failure> {
        let timeout = self.flags.timeout;
        let deadline = Instant::now() + timeout;
        loop {
            match server.status().await {
                Ok(status) if status.leader.as_deref() == Some(to) => return Ok(status.term),
                _ if Instant::now() < deadline => {
                    tokio::time::sleep(POLL_INTERVAL.min(timeout)).await;
                }
                Ok(_) => break,
                Err(reason) => return Err(reason.into()),
            }
        }

        let problem = format!(
            "leadership did not move to {to} within {} s",
            timeout.as_secs_f64()
        );
        Err(try_again(format!(
            "{problem}: check that {to} is healthy, and that no other `move-leader` has replaced or cancelled this one, \
             then try again"
        )))
    }
}

fn member_cells(member: &Member) -> Vec<String> {
    let address = |address: &Option<HostPort>| match address {
        Some(address) => address.to_string(),
        None => "unknown".into(),
    };
    vec![
        member.server.clone(),
        member.standing.to_string(),
        address(&member.peer),
        address(&member.http),
    ]
}
