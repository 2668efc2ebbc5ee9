//! Events from the log of hashicorp/raft, which are JSON.

use raftlab_core::NodeId;
use raftlab_node::api::EventDocument;
use raftlab_node::role::RoleReason;
use serde_json::Value;

use super::Hashicorp;
use crate::cluster::lock::lock;
use crate::cluster::processes::Processes;

/// Reads the log of one server, and remembers its role.
#[derive(Debug)]
pub struct LogReader {
    server: NodeId,
    term: u64,
    role: &'static str,
    /// Reason for the next change of role, as far as the log has given one.
    reason: Option<String>,
    /// True until the server takes its first role.
    is_starting: bool,
    /// True if the server wants to start an election. With pre-vote, its term may stay the same.
    is_electing: bool,
}

impl LogReader {
    /// Creates the reader of a server's log.
    pub fn new(server: NodeId) -> LogReader {
        LogReader { server, term: 0, role: "follower", reason: None, is_starting: true, is_electing: false }
    }

    /// Returns the event that a line describes, if it does.
    pub fn read(&mut self, line: &[u8], processes: &Processes<Hashicorp>) -> Option<EventDocument> {
        let line: Value = serde_json::from_slice(line).ok()?;
        let (kind, text) = self.event(&line, processes)?;
        let reported = ["truncated", "restored"].into_iter().find(|own| *own == kind);
        lock(&processes.system.reported).extend(reported.map(|kind| (self.server, kind)));
        let time: jiff::Timestamp = line["@timestamp"].as_str()?.parse().ok()?;
        let (unix_us, server) = (time.as_microsecond().try_into().ok()?, self.server.to_string());
        Some(EventDocument { unix_us, server, term: self.term, kind: kind.into(), text })
    }

    /// Returns the kind and the text of an event.
    fn event(&mut self, line: &Value, processes: &Processes<Hashicorp>) -> Option<(&'static str, String)> {
        let because = |reason: RoleReason| Some(reason.to_string());
        let text = |name: &str| line[name].as_str().unwrap_or_default();
        match text("@message") {
            "initial configuration" => {
                lock(&processes.system.reported).retain(|(server, _)| *server != self.server);
                *self = LogReader { term: self.term, ..LogReader::new(self.server) };
            }
            "new term" => {
                let term = line["term"].as_u64()?;
                let is_news = term > self.term && !self.is_starting;
                self.term = term;
                if std::mem::take(&mut self.is_electing) {
                    return self.change("candidate");
                }
                let why = "another server is in this term (§5.1)";
                if is_news && self.role == "follower" {
                    return Some(("role", format!("follower moves to term {term}: {why}")));
                }
                self.reason = is_news.then(|| why.into());
            }
            "heartbeat timeout reached, starting election"
            | "Election timeout reached, restarting election" => {
                self.reason = because(RoleReason::NoLeader);
            }
            "failed to contact quorum of nodes, stepping down" => {
                self.reason = because(RoleReason::NoMajority);
            }
            "peer has newer term, stopping replication" if self.role == "leader" => {
                self.reason = Some("a follower has a newer term (§5.1)".into());
            }
            "failed to commit logs" => self.reason = Some("its disk failed".into()),
            "removed ourself, transitioning to follower" => self.reason = because(RoleReason::Removed),
            "entering candidate state" => {
                // If no timeout was logged before, only a leadership transfer can have started this election.
                let transfer = || "the leader transfers leadership to it (dissertation 3.10)".into();
                self.reason = self.reason.take().or_else(|| Some(transfer()));
                self.is_electing = true;
            }
            "entering leader state" => {
                self.reason = because(RoleReason::Votes);
                return self.change("leader");
            }
            "entering follower state" if std::mem::take(&mut self.is_electing) && self.role == "follower" => {
                self.reason = None;
            }
            "entering follower state" => return self.change("follower"),
            "new leader" => return Some(("leader", format!("{} leads", text("leader")))),
            "new configuration" => return Some(("members", text("members").into())),
            "clearing log suffix" => {
                let from = &line["from"];
                let text =
                    format!("entries from index {from} truncated: conflict with the leader's log (§5.3)");
                return Some(("truncated", text));
            }
            "snapshot complete up to" => {
                return Some(("snapshot", format!("took a snapshot up to {}", line["index"])));
            }
            "Installed remote snapshot" => {
                return Some(("restored", "installed the leader's snapshot".into()));
            }
            _ => {}
        }
        None
    }

    /// Returns the event of a new role.
    fn change(&mut self, role: &'static str) -> Option<(&'static str, String)> {
        let reason = self.reason.take().unwrap_or_else(|| "another server leads this term (§5.2)".into());
        let (old, is_start) = (self.role, self.is_starting);
        (self.role, self.is_starting) = (role, false);
        let change = if old == role { format!("{role} moves to") } else { format!("{old} ⇨ {role} in") };
        (!is_start).then(|| ("role", format!("{change} term {}: {reason}", self.term)))
    }
}
