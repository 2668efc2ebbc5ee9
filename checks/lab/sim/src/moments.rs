//! The rare moments at which something else happens while a snapshot is under way. Real bugs live there.

use std::fmt;

use raftlab_api::event::EventKind;
use raftlab_core::{Body, Flow, Message, Payload, Raft, Time};
use raftlab_replica::replica::Replica;

/// Something that has happened to a server during its work on a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// What the server was doing with a snapshot: `writing`, `sending` or `receiving`.
    pub work: &'static str,
    /// What happened meanwhile, such as `truncation`.
    pub event: &'static str,
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} while {}", self.event, self.work)
    }
}

/// The [`event`](Moment::event) at the end of a process.
pub const CRASH: &str = "crash";

/// Returns what a server is doing with snapshots, at the time `now` on its clock. `is_writing` says whether it is taking one.
pub fn work(replica: &Replica, now: Time, is_writing: bool) -> Vec<&'static str> {
    let raft = replica.raft();
    let answers = |peer| {
        let heard = replica.driver().last_heard(peer);
        heard.is_some_and(|heard| now < heard.after(replica.timing().heartbeat()))
    };
    let mut followers = raft.all_progress();
    let is_sending = followers
        .any(|(peer, progress)| matches!(progress.flow, Flow::Snapshot { .. }) && answers(peer));
    let is_receiving = raft
        .incoming()
        .is_some_and(|incoming| incoming.last.index > raft.commit());

    let all = [
        ("writing", is_writing),
        ("sending", is_sending),
        ("receiving", is_receiving),
    ];
    all.into_iter()
        .filter_map(|(work, is_on)| is_on.then_some(work))
        .collect()
}

/// Returns the moments that a turn with these events has reached, given the [`work`] before and after it.
pub fn reached(
    events: &[EventKind],
    before: &[&'static str],
    after: &[&'static str],
) -> Vec<Moment> {
    let mut moments = Vec::new();
    for event in events {
        // A new role ends a transfer. But new members at the end of a transfer are just its result.
        let (event, work) = match event {
            EventKind::Role { .. } => ("new role or term", [before, after].concat()),
            EventKind::Truncated { .. } => ("truncation", after.to_vec()),
            EventKind::Members { .. } => ("new members", after.to_vec()),
            _ => continue,
        };
        moments.extend(work.into_iter().map(|work| Moment { work, event }));
    }
    moments
}

/// Returns whether a message will change a server in a way that could disturb a snapshot which it is writing.
pub fn is_disturbing(raft: &Raft, message: &Message) -> bool {
    let changes_log = match &message.body {
        Body::AppendEntries { entries, .. } => entries.iter().any(|entry| {
            let own_term = raft.log().term_at(entry.id.index);
            own_term.is_some_and(|term| term != entry.id.term)
                || matches!(entry.payload, Payload::Membership(_))
        }),
        Body::InstallSnapshot(chunk) => chunk.is_last(),
        _ => false,
    };
    changes_log || message.term > raft.term()
}
