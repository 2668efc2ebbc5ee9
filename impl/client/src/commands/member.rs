//! `member` and `move-leader`: membership and leadership.

use std::time::{Duration, Instant};

use raftlab_node::api::{Member, MemberRequest, Members, Standing};
use raftlab_node::peers::HostPort;
use raftlab_node::wire::cluster_id;
use raftlab_units::Failure;
use raftlab_units::shell::ShellCommand;
use serde_json::json;

use super::args::{AddArgs, MemberCommand};
use super::{Context, try_again};
use crate::client::{Client, RequestError};

/// Time between two checks whether a learner has caught up, or leadership has moved.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Context<'_> {
    /// Lists or changes the members.
    pub async fn member(&mut self, command: MemberCommand) -> Result<(), Failure> {
        self.check_token().await?;
        let mut client = self.client()?;
        let members = match command {
            MemberCommand::List => self.members().await?,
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
        let address = |address: &Option<HostPort>| {
            address
                .as_ref()
                .map_or("unknown".into(), HostPort::to_string)
        };
        let row = |Member {
                       server,
                       standing,
                       peer,
                       http,
                   }: &Member| {
            vec![
                server.clone(),
                standing.to_string(),
                address(peer),
                address(http),
            ]
        };
        let rows: Vec<_> = members.members.iter().map(row).collect();
        self.print_rows(
            &members,
            "server, standing, peer address, client address",
            &rows,
        )?;
        self.note(&format!(
            "quorum: {}; tolerated failures: {}",
            members.quorum, members.tolerates
        ));
        Ok(())
    }

    /// Checks `--expect-token`. A restored cluster has the names and addresses of the old one, whose commands may still be
    /// around.
    async fn check_token(&self) -> Result<(), Failure> {
        let Some(token) = &self.flags.expect_token else {
            return Ok(());
        };
        let expected = format!("{:032x}", cluster_id(token));
        for endpoint in &self.endpoints {
            let status = self.server(*endpoint).status().await;
            if status.is_ok_and(|status| status.cluster != expected) {
                return Err(Failure::data(format!(
                    "{endpoint} belongs to a cluster whose token is not `{token}`, so nothing was changed. If the \
                     cluster was restored, start the server with the command that its restore has printed"
                )));
            }
        }
        Ok(())
    }

    /// Adds a server as a learner, and promotes it when it has caught up.
    async fn add(&mut self, client: &mut Client, args: &AddArgs) -> Result<Members, Failure> {
        let AddArgs {
            ref server,
            ref peer,
            ref http,
            learner,
            wait,
        } = *args;
        let request = MemberRequest::AddLearner {
            server: server.clone(),
            peer: peer.clone(),
            http: http.clone(),
        };
        let members = match client.change(&request).await {
            Ok(members) => members,
            // The request had no effect, and no promotion follows.
            Err(failure @ RequestError::NotDone(_)) if learner => return Err(failure.into()),
            // The server may be a learner despite the error: this request may have taken effect, or an earlier
            // `member add` ended before the promotion. Then continue with the promotion.
            Err(failure) => {
                let is_added = |member: &Member| {
                    (&member.server, member.standing, member.peer.as_ref())
                        == (server, Standing::Learner, Some(peer))
                };
                let members = self.server(client.server()).members().await.ok();
                let members = members
                    .filter(|members| members.members.iter().any(is_added))
                    .ok_or(failure)?;
                self.note(&format!("{server} is already a learner"));
                members
            }
        };
        if learner {
            return Ok(members);
        }
        self.note(&format!(
            "{server} is a learner; promoting it to a voter once it has caught up"
        ));
        self.promote(client, server, wait).await
    }

    /// Promotes a learner, and retries until `wait` has passed. The leader may refuse for now, because the learner lacks
    /// entries, another change is not committed yet, or the leader has not committed an entry of its own term.
    async fn promote(
        &self,
        client: &mut Client,
        server: &str,
        wait: Duration,
    ) -> Result<Members, Failure> {
        let deadline = Instant::now() + wait;
        let problem = loop {
            let reason = match client
                .change(&MemberRequest::Promote {
                    server: server.into(),
                })
                .await
            {
                Ok(members) => return Ok(members),
                Err(failure) => failure.into_reason(),
            };
            let members = self.server(client.server()).members().await.ok();
            match members.and_then(|members| Some((members.standing(server)?, members))) {
                Some((Standing::Voter, members)) => return Ok(members),
                Some(_) if Instant::now() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
                Some(_) => {
                    break format!(
                        "is still a learner after {} s ({reason})",
                        wait.as_secs_f64()
                    );
                }
                // The promotion may have had no effect, but the command as a whole has had one.
                None => {
                    break format!("was added as a learner, but its promotion failed ({reason})");
                }
            }
        };
        let endpoints: Vec<String> = self.endpoints.iter().map(ToString::to_string).collect();
        let mut retry = ShellCommand::new("raftlab client member promote")
            .word(server)
            .flag("--endpoints", endpoints.join(","));
        if self.flags.no_redirect {
            retry = retry.word("--no-redirect");
        }
        Err(try_again(format!(
            "{server} {problem}. Try again with `{retry}`"
        )))
    }

    /// Transfers leadership, and waits until it has moved. This replaces a transfer in progress, or cancels it if `to`
    /// is the leader.
    pub async fn move_leader(&mut self, to: String) -> Result<(), Failure> {
        let (mut client, timeout) = (self.client()?, self.flags.timeout);
        let members = client
            .change(&MemberRequest::MoveLeader { to: to.clone() })
            .await?
            .members;
        let asked = self.server(client.server()).status().await;
        if asked.is_ok_and(|status| status.server == to) {
            self.note(&format!(
                "{to} is the leader already; if it was transferring leadership, that is cancelled"
            ));
        }
        // The new leader is the first to know that it leads.
        let new_leader = match members.iter().find(|member| member.server == to) {
            Some(member) => self.client_address(member).await,
            None => None,
        };
        let (mut server, deadline) = (
            self.server(new_leader.unwrap_or(client.server())),
            Instant::now() + timeout,
        );
        loop {
            match server.status().await {
                Ok(status) if status.leader.as_ref() == Some(&to) => {
                    let term = status.term;
                    return self.print(
                        json!({ "leader": to, "term": term }),
                        &format!("{to} leads in term {term}"),
                    );
                }
                _ if Instant::now() < deadline => {
                    tokio::time::sleep(POLL_INTERVAL.min(timeout)).await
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
