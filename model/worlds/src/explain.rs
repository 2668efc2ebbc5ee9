//! Steps of a server in plain words: what happens ([`describe`]), and why ([`explain`]).
//!
//! One step can do several things, such as stepping down, deleting an entry and committing another, and each of them has
//! its own cause. So a [`Reason`] is a whole sentence, which names both: "n1 steps down, because n3 is in the newer term
//! 2". Renderers print these sentences as they are, and never join a cause to other text.
//!
//! The server can be one of the model, or a real one that runs the same core. A real server links no checker, so its own
//! log has only a short reason for each change of its role, the `RoleReason` of `raftlab-replica`.

use std::fmt::Display;

use raftlab_core::{Answer, Change, Index, Raft, Role, ServerId};
use raftlab_model::{Event, Fault, Server, StepOutput, Tick};
use raftlab_viewer::stream::Kind;

/// Creates a reason that follows a section. The clause and its cause are format strings.
macro_rules! cite {
    // Neither the paper nor the dissertation has this rule.
    ($clause:literal, because = $cause:literal) => {
        Reason::plain(format_args!($clause), format_args!($cause))
    };
    ($section:expr, $clause:literal, because = $cause:literal) => {
        Reason::citing($section, format_args!($clause), format_args!($cause))
    };
}

/// Creates a reason that contradicts a section, because a rule is disabled.
macro_rules! against {
    ($section:expr, $clause:literal, because = $cause:literal) => {
        Reason::against($section, format_args!($clause), format_args!($cause))
    };
}

mod deliveries;
mod ticks;

/// One thing that a server did, together with its cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// A whole sentence without a full stop, with the section of the paper.
    pub text: String,
    /// Section that the reason is about, if any: `§5.2` of the paper, or `D 9.6` of the dissertation.
    pub section: Option<&'static str>,
    /// True if the server had a choice, such as whether to grant a vote. Traces and pictures show only these reasons.
    pub is_decision: bool,
    /// True if the server has acted against that section, because a rule is disabled.
    pub is_against: bool,
}

/// Returns the reasons for what a server did in one step, in the order in which it did these things. There is at least
/// one.
///
/// If a rule is disabled, the reason names what the server ignored.
pub fn explain(before: &Server, input: &Event, after: &Server, output: &StepOutput) -> Vec<Reason> {
    // Here and in the submodules, `was` is the server's core before the step, and `is` is its core after the step.
    let was = before.raft();
    let is = after.raft();
    let (sender, mut reasons) = match input {
        Event::Deliver { from, message } => {
            (*from, deliveries::explain(was, *from, message, is, output))
        }
        Event::Tick(tick) => (
            was.id(),
            Vec::from_iter(ticks::explain(was, *tick, is, output)),
        ),
        Event::Fault(fault) => return vec![of_fault(*fault)],
    };

    // Many kinds of input can complete a majority, so its consequences are explained here for all of them.
    if has_won(was, is) {
        reasons.push(of_victory(was, sender, is));
    }
    if has_committed_as_leader(was, is) {
        reasons.extend(of_commit(after));
    }
    reasons
}

/// Returns the kind and the description of an event at server `id`.
pub fn describe(id: ServerId, input: &Event) -> (Kind, String) {
    match input {
        Event::Deliver { from, message } => (
            Kind::Deliver,
            format!("{id} receives {} from {from}", message.body.name()),
        ),
        Event::Tick(tick) => describe_tick(id, *tick),
        Event::Fault(fault) => {
            let kind = if fault.is_restart() {
                Kind::Crash
            } else {
                Kind::Fault
            };
            (kind, describe_fault(id, *fault))
        }
    }
}

/// Returns kind, description and reason of an operator's request to change the configuration at a real server.
pub fn change(id: ServerId, change: &Change, answer: Option<Answer>) -> (Kind, String, Reason) {
    request(id, &change.to_string(), "D 4.1", answer)
}

/// Returns kind, description and reason of an operator's request to transfer leadership at a real server.
pub fn transfer(id: ServerId, to: ServerId, answer: Option<Answer>) -> (Kind, String, Reason) {
    request(
        id,
        &format!("transfer leadership to {to}"),
        "D 3.10",
        answer,
    )
}

/// Returns kind, description and reason of an operator's request. `request` continues the words "n1 is asked to".
fn request(
    id: ServerId,
    request: &str,
    section: &'static str,
    answer: Option<Answer>,
) -> (Kind, String, Reason) {
    let reason = match answer {
        Some(Answer::Refused(refusal)) => cite!(section, "{id} refuses", because = "{refusal}"),
        Some(Answer::NotLeader { .. }) => {
            cite!(section, "{id} refuses", because = "it is not the leader")
        }
        Some(Answer::NotAVoter(server)) => {
            cite!(section, "{id} refuses", because = "{server} is not a voter")
        }
        Some(Answer::Transferring { to }) => {
            cite!(
                "D 3.10",
                "{id} appends nothing more",
                because = "it is handing over to {to}"
            )
        }
        Some(Answer::Proposed(_)) => cite!(
            section,
            "{id} accepts the change",
            because = "it is the leader, and no other change is under way"
        ),
        _ => cite!(
            section,
            "{id} stays the leader",
            because = "an operator asked for it"
        ),
    };

    if matches!(answer, Some(Answer::Refused(_))) {
        (Kind::Refusal, format!("{id} refuses to {request}"), reason)
    } else {
        (Kind::Client, format!("{id} is asked to {request}"), reason)
    }
}

impl Reason {
    /// Creates the sentence "`effect`, because `cause`", which cites a section.
    pub fn citing(section: &'static str, effect: impl Display, cause: impl Display) -> Reason {
        Reason {
            section: Some(section),
            ..Reason::remark(format!("{effect}, because {cause} ({section})"))
        }
    }

    /// Creates the sentence "`effect`, because `cause`", which cites nothing.
    pub fn plain(effect: impl Display, cause: impl Display) -> Reason {
        Reason::remark(format!("{effect}, because {cause}"))
    }

    fn against(section: &'static str, effect: impl Display, cause: impl Display) -> Reason {
        Reason {
            section: Some(section),
            is_against: true,
            ..Reason::remark(format!("{effect}, because {cause}, against {section}"))
        }
    }

    /// Creates a general statement, for an event that no server has decided, such as a crash.
    pub(crate) fn remark(text: impl Into<String>) -> Reason {
        Reason {
            text: text.into(),
            section: None,
            is_decision: false,
            is_against: false,
        }
    }

    /// Returns the reason for the state in which a server starts.
    pub fn of_start() -> Reason {
        Reason {
            section: Some("D 3.8"),
            ..Reason::remark("a server starts with the term, vote and log on its disk (D 3.8)")
        }
    }

    /// Returns the reason for a commit whose step is not known.
    pub fn of_unseen_commit(leader: impl Display) -> Reason {
        cite!(
            "§5.3",
            "{leader} commits",
            because = "a majority has the entry"
        )
    }

    /// Returns the reason for an election that a fault has started, and not the passing of time.
    pub fn of_forced_election(server: impl Display) -> Reason {
        Reason::plain(
            format_args!("{server} tries to become the leader"),
            "its election timer was made to fire early",
        )
    }

    pub(crate) fn decided(self) -> Reason {
        Reason {
            is_decision: true,
            ..self
        }
    }
}

fn has_won(was: &Raft, is: &Raft) -> bool {
    is.is_leader() && !was.is_leader()
}

/// Returns whether a server has advanced commitIndex by counting replicas. It may have stepped down right afterwards.
fn has_committed_as_leader(was: &Raft, is: &Raft) -> bool {
    let has_led = is.is_leader() || (was.is_leader() && was.term() == is.term());
    has_led && is.commit() > was.commit()
}

/// Explains why a candidate becomes the leader. The vote of `last_voter` has just been counted.
fn of_victory(was: &Raft, last_voter: ServerId, is: &Raft) -> Reason {
    let id = is.id();
    let term = is.term();
    let voters = is.membership().voters();
    let has_voted = |voter: ServerId| {
        let is_earlier = matches!(was.role(), Role::Candidate { votes } if votes.contains(&voter));
        is_earlier || voter == id || voter == last_voter
    };

    let reason = if voters.majority_satisfies(has_voted) {
        cite!(
            "§5.2",
            "{id} wins the election",
            because = "it has the votes of a majority in term {term}"
        )
    } else {
        against!(
            "§5.2",
            "{id} wins the election",
            because = "it ignores that no majority has voted for it"
        )
    };
    reason.decided()
}

/// Explains why a leader advances commitIndex, and why it steps down if it has committed its own removal.
fn of_commit(leader: &Server) -> Vec<Reason> {
    let raft = leader.raft();
    let id = raft.id();
    let commit = raft.commit();
    if !raft.is_leader() {
        return vec![
            cite!(
                "§5.3",
                "{id} commits",
                because = "a majority of the remaining voters has index {commit}"
            ),
            cite!(
                "D 4.2.2",
                "{id} steps down",
                because = "it is no longer a voter, and that change is committed"
            ),
        ];
    }

    let voters = raft.membership().voters();
    let replicas = replicas(raft, commit);
    let all = voters.len();
    let disks = format!("it counts {replicas} of {all} disks with index {commit}");

    // The first three cases happen only if a rule is disabled.
    let term = raft.term();
    let counts_itself = voters.contains(id) && is_counted(raft, id, commit);
    vec![match raft.log().get(commit) {
        Some(entry) if entry.id.term < term => {
            let old_term = entry.id.term;
            against!(
                "§5.4.2",
                "{id} commits",
                because = "{disks}, and ignores that the entry is from term {old_term} and not from its own term {term}"
            )
        }
        Some(entry) if counts_itself && !leader.observed().has_durable(entry) => against!(
            "D 10.2.1",
            "{id} commits",
            because = "{disks}, and ignores that its own disk does not have it yet"
        ),
        _ if replicas < voters.majority() => {
            against!(
                "§5.3",
                "{id} commits",
                because = "{disks}, and ignores that this is no majority"
            )
        }
        _ => cite!(
            "§5.3",
            "{id} commits",
            because = "{disks}, which is a majority"
        ),
    }]
}

/// Returns the number of voters of which a leader knows that they have its log up to `index` on disk.
fn replicas(leader: &Raft, index: Index) -> usize {
    let voters = leader.membership().voters().iter();
    voters
        .filter(|voter| is_counted(leader, *voter, index))
        .count()
}

fn is_counted(leader: &Raft, voter: ServerId, index: Index) -> bool {
    match leader.role() {
        Role::Leader { own_match, .. } if voter == leader.id() => *own_match >= index,
        _ => leader
            .progress(voter)
            .is_some_and(|progress| progress.match_index >= index),
    }
}

/// Returns whether a server is the leader, or assumes that a leader is alive.
fn hears_from_leader(raft: &Raft) -> bool {
    raft.is_leader()
        || matches!(
            raft.role(),
            Role::Follower {
                in_contact: true,
                ..
            }
        )
}

/// Returns the kind and the description of a tick at server `id`.
fn describe_tick(id: ServerId, tick: Tick) -> (Kind, String) {
    match tick {
        Tick::Election => (Kind::Timeout, format!("the election timer of {id} fires")),
        Tick::Heartbeat => (Kind::Timeout, format!("{id} sends heartbeats")),
        Tick::Retry => (Kind::Timeout, format!("{id} sends again")),
        Tick::RetryOne(follower) => (Kind::Timeout, format!("{id} sends again to {follower}")),
        Tick::Announce => (
            Kind::Timeout,
            format!("{id} tells its followers of a commit"),
        ),
        Tick::Store => (
            Kind::Disk,
            format!("the disk of {id} stores a chunk of a snapshot"),
        ),
        Tick::FailSnapshot => (Kind::Disk, format!("{id} fails to write a snapshot")),
        Tick::Group => (
            Kind::Other,
            format!("{id} will handle its next two inputs together"),
        ),
        Tick::Contact => (Kind::Timeout, format!("{id} loses contact with the leader")),
        Tick::Quorum => (
            Kind::Timeout,
            format!("{id} checks whether it hears from a majority"),
        ),
        Tick::Abandon => (
            Kind::Timeout,
            format!("{id} abandons the leadership transfer"),
        ),
        Tick::Transfer(to) if to == id => (
            Kind::Client,
            format!("an operator asks {id} to stay leader"),
        ),
        Tick::Transfer(to) => (
            Kind::Client,
            format!("an operator transfers leadership from {id} to {to}"),
        ),
        Tick::Change(change) => (
            Kind::Client,
            format!("an operator asks {id} to {}", change.change()),
        ),
        Tick::Propose => (Kind::Client, format!("a client sends a command to {id}")),
        Tick::Resend(index) => (
            Kind::Client,
            format!("a client sends the command at index {index} to {id} again"),
        ),
        Tick::Read(_) => (Kind::Client, format!("a client reads from {id}")),
        Tick::Compact => (Kind::Disk, format!("{id} compacts its log")),
        Tick::Sync => (Kind::Disk, format!("the disk of {id} finishes its writes")),
        Tick::Clock => (Kind::Other, format!("the clock of {id} advances")),
        Tick::Grant => (
            Kind::Other,
            format!("{id} grants a vote that it checked earlier"),
        ),
    }
}

fn describe_fault(id: ServerId, fault: Fault) -> String {
    match fault {
        Fault::Crash { keep, of } if keep < of => format!(
            "{id} crashes, loses {} of {of} unsynced writes, and restarts",
            of - keep
        ),
        Fault::Crash { .. } => format!("{id} crashes and restarts"),
        Fault::Wipe => format!("{id} crashes and restarts with an empty disk"),
        Fault::Tear => format!("{id} crashes in the middle of a disk operation, and restarts"),
        Fault::Corrupt => {
            format!("{id} crashes, its last entry on disk is damaged, and it restarts")
        }
        Fault::FailWrite => format!("a write of {id} fails"),
        Fault::FailApply => format!("the state machine of {id} fails"),
        Fault::Pause => format!("{id} is paused, and its clock stops"),
    }
}

fn of_fault(fault: Fault) -> Reason {
    Reason::remark(match fault {
        Fault::Crash { .. } | Fault::Wipe => "servers can crash at any time",
        Fault::Tear => "a crash can interrupt a disk operation",
        Fault::Corrupt | Fault::FailWrite => "disks can fail",
        Fault::FailApply => "a state machine can fail",
        Fault::Pause => "processes can be paused at any time",
    })
}
