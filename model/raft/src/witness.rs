//! Witnesses: situations that a search must reach before its result means anything.
//!
//! Each check lists its witnesses. If the bounds are so small that, say, no entry is ever truncated, then "no
//! violation" shows nothing about truncation. The check is then reported as vacuous.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftlab_core::{Entry, Index, LeaseState, Membership, Payload, Role, Span, Standing, Term};

use crate::property::unanswered;
use crate::server::Server;
use crate::state_machine;

/// A situation that a search must reach.
#[derive(Debug)]
pub struct Witness {
    /// Name, which states what happened.
    pub name: &'static str,
    /// Function that recognises the situation.
    pub seen: Seen,
}

/// The function that recognises a situation that a search must reach. The variants differ in the function's input.
#[derive(Clone, Copy, Debug)]
pub enum Seen {
    /// Reads one server after the step.
    One(fn(&Server) -> bool),
    /// Reads the server that took the step, before and after.
    Step(fn(&Server, &Server) -> bool),
    /// Reads all servers after the step.
    All(fn(&[&Server]) -> bool),
}

/// All witnesses: situations that a search must reach to be meaningful. Each check selects its own.
pub const WITNESSES: &[Witness] = &[
    Witness { name: "a leader was elected", seen: Seen::One(|server| server.raft.is_leader()) },
    Witness { name: "two servers campaigned in the same term", seen: Seen::All(split) },
    Witness {
        name: "two servers led, in different terms",
        seen: Seen::All(|servers| {
            servers.iter().filter(|server| !server.ghosts.led_terms.is_empty()).count() > 1
        }),
    },
    Witness {
        name: "two leaders at once, of different terms",
        seen: Seen::All(|servers| servers.iter().filter(|server| server.raft.is_leader()).count() > 1),
    },
    Witness {
        name: "a leader stepped down",
        seen: Seen::Step(|was, is| was.raft.is_leader() && !is.raft.is_leader()),
    },
    Witness { name: "a vote was cast for another server", seen: Seen::One(voted_for_another) },
    Witness { name: "a no-op was committed", seen: Seen::One(|server| server.raft.commit() > Index(0)) },
    Witness { name: "a command was committed", seen: Seen::One(|server| commands(server) > 0) },
    Witness { name: "two commands were committed", seen: Seen::One(|server| commands(server) > 1) },
    Witness { name: "a follower learned of a commit", seen: Seen::Step(learned_a_commit) },
    Witness { name: "an entry was truncated", seen: Seen::Step(truncated) },
    Witness { name: "a leader decremented nextIndex", seen: Seen::Step(backed_off) },
    Witness {
        name: "an entry from an earlier term was committed",
        seen: Seen::Step(committed_an_older_term),
    },
    Witness {
        name: "an entry from an earlier term was on a majority, but not committed",
        seen: Seen::All(older_term_waits),
    },
    Witness { name: "a follower lacked two entries", seen: Seen::One(follower_lacks_two) },
    Witness {
        name: "a leader crashed",
        seen: Seen::Step(|was, is| was.raft.is_leader() && restarted(was, is)),
    },
    Witness { name: "a server led in two terms", seen: Seen::One(led_twice) },
    Witness { name: "a crash lost unsynced writes", seen: Seen::Step(lost_writes) },
    Witness { name: "a committed entry survived a crash", seen: Seen::Step(survived) },
    Witness {
        name: "a pre-candidate became a candidate",
        seen: Seen::Step(|was, is| is_pre_candidate(was) && matches!(is.raft.role(), Role::Candidate { .. })),
    },
    Witness {
        name: "a pre-candidate gave up and followed a leader",
        seen: Seen::Step(|was, is| is_pre_candidate(was) && is.raft.leader().is_some()),
    },
    Witness {
        name: "a follower lost its leader",
        seen: Seen::Step(|was, is| in_contact(was) && !in_contact(is) && is.raft.leader().is_some()),
    },
    Witness {
        // With pre-vote, only a leadership transfer makes a follower campaign without asking first (TimeoutNow).
        name: "a follower campaigned without a pre-vote",
        seen: Seen::Step(|was, is| {
            matches!(was.raft.role(), Role::Follower { .. })
                && matches!(is.raft.role(), Role::Candidate { .. })
                && was.raft.config().features().pre_vote
        }),
    },
    Witness {
        name: "a learner joined",
        seen: Seen::Step(|was, is| {
            changed(was, is, |was, is| is.learners().count() > was.learners().count())
        }),
    },
    Witness {
        name: "a learner became a voter",
        seen: Seen::Step(|was, is| changed(was, is, |was, is| is.voters().len() > was.voters().len())),
    },
    Witness {
        name: "a voter left",
        seen: Seen::Step(|was, is| changed(was, is, |was, is| is.voters().len() < was.voters().len())),
    },
    Witness { name: "a log was compacted", seen: Seen::Step(compacted) },
    Witness {
        name: "a follower received part of a snapshot",
        seen: Seen::Step(|was, is| was.raft.incoming() != is.raft.incoming() && is.raft.incoming().is_some()),
    },
    Witness { name: "a snapshot was installed", seen: Seen::Step(installed) },
    Witness {
        name: "a snapshot replaced a conflicting log",
        seen: Seen::Step(|was, is| {
            installed(was, is) && !is.observed().entries().starts_with(&was.observed().entries())
        }),
    },
    Witness {
        name: "a server restarted from a snapshot",
        seen: Seen::Step(|was, is| restarted(was, is) && is.raft.snapshot().is_some()),
    },
    Witness {
        name: "a server with a compacted log was elected",
        seen: Seen::Step(|was, is| {
            !was.raft.is_leader() && is.raft.is_leader() && was.raft.snapshot().is_some()
        }),
    },
    Witness {
        name: "a follower with a snapshot learned of a commit",
        seen: Seen::Step(|was, is| {
            let has_one = was.raft.snapshot().is_some() && is.raft.snapshot() == was.raft.snapshot();
            has_one && learned_a_commit(was, is)
        }),
    },
    Witness {
        name: "a configuration change was compacted",
        seen: Seen::Step(|was, is| {
            compacted(was, is) && was.raft.log().changes().count() > is.raft.log().changes().count()
        }),
    },
    Witness {
        name: "a snapshot brought a new configuration",
        seen: Seen::Step(|was, is| installed(was, is) && was.raft.membership() != is.raft.membership()),
    },
    Witness {
        name: "a cluster grew from three voters to five and shrank again, under two leaders",
        seen: Seen::Step(grew_and_shrank),
    },
    Witness {
        name: "a configuration change was committed",
        seen: Seen::One(|server| committed_changes(server) > 0),
    },
    Witness {
        name: "two configuration changes were committed",
        seen: Seen::One(|server| committed_changes(server) > 1),
    },
    Witness {
        name: "a configuration change was rolled back",
        seen: Seen::Step(|was, is| {
            let last = was.raft.log().changes().last().and_then(|(at, _)| was.raft.log().get(at));
            !restarted(was, is) && last.is_some_and(|change| !is.observed().entries().contains(change))
        }),
    },
    Witness {
        name: "a leader committed its own removal",
        seen: Seen::Step(|was, is| {
            let stepped_down =
                was.raft.is_leader() && !is.raft.is_leader() && is.raft.commit() > was.raft.commit();
            stepped_down && is.raft.membership().standing(is.raft.id()) != Standing::Voter
        }),
    },
    Witness {
        name: "a server that joined later became leader",
        seen: Seen::One(|server| {
            let initial_voters = server.raft.config().initial_membership().voters();
            server.raft.is_leader() && !initial_voters.contains(server.raft.id())
        }),
    },
    Witness {
        name: "a leadership transfer was abandoned",
        seen: Seen::Step(|was, is| {
            is_transferring(was) && !is_transferring(is) && is.raft.term() == was.raft.term()
        }),
    },
    Witness {
        name: "a read was answered after a heartbeat round",
        seen: Seen::Step(|was, is| {
            answered(was, is) && was.raft.reads().is_some_and(|reads| reads.open.is_some())
        }),
    },
    Witness {
        name: "two reads waited at once",
        seen: Seen::One(|server| unanswered(&server.raft).len() > 1),
    },
    Witness {
        name: "a read waited for the no-op",
        seen: Seen::One(|server| {
            let (raft, commit) = (&server.raft, server.raft.commit());
            !unanswered(raft).is_empty() && raft.log().term_at(commit) != Some(raft.term())
        }),
    },
    Witness {
        name: "a read was answered through the log",
        seen: Seen::Step(|was, is| {
            answered(was, is) && was.raft.reads().is_some_and(|reads| !reads.logged.is_empty())
        }),
    },
    Witness {
        name: "a replaced leader received a read",
        seen: Seen::All(|servers| {
            let asked = |server: &&&Server| {
                server.raft.reads().is_some_and(|reads| reads.open.is_some() || !reads.waiting.is_empty())
            };
            let newest = servers
                .iter()
                .filter(|server| server.raft.is_leader())
                .map(|server| server.raft.term())
                .max();
            servers
                .iter()
                .filter(asked)
                .any(|server| newest.is_some_and(|newest| server.raft.term() < newest))
        }),
    },
    Witness {
        name: "a read was answered without a heartbeat round",
        seen: Seen::Step(|was, is| {
            answered(was, is) && was.raft.reads().is_some_and(|reads| reads.open.is_none())
        }),
    },
    Witness {
        name: "a lease expired",
        seen: Seen::Step(|was, is| {
            holds_lease(was) && !holds_lease(is) && is.raft.is_leader() && is.clock.now > was.clock.now
        }),
    },
    Witness {
        name: "a leader gave up its lease early",
        seen: Seen::Step(|was, is| {
            holds_lease(was) && !holds_lease(is) && is.raft.term() == was.raft.term() && is.clock == was.clock
        }),
    },
    Witness {
        name: "a restarted server kept its lease promise",
        seen: Seen::One(|server| {
            matches!(server.raft.role(), Role::Follower { leader: None, in_contact: true })
                && server.raft.commit() == Index(0)
        }),
    },
    Witness {
        name: "a server restarted with other settings and kept its longer lease promise",
        seen: Seen::One(|server| {
            let promise = server.raft.config().lease().map_or(Span(0), |lease| lease.promise);
            in_contact(server) && server.raft.promise() > promise
        }),
    },
    Witness {
        name: "a lease promise from before a restart expired",
        seen: Seen::Step(|was, is| is.raft.promise() < was.raft.promise()),
    },
    Witness {
        name: "a command was committed twice and executed once",
        seen: Seen::One(|server| {
            server.machine.as_ref().is_some_and(|machine| {
                let was_executed = |at| machine.executed.iter().any(|(_, index)| *index == at);
                let mut answered = machine.answered.iter();
                answered.any(|(at, first)| at != first && was_executed(*first) && !was_executed(*at))
            })
        }),
    },
    Witness {
        name: "the session table answered a retry",
        seen: Seen::Step(|was, is| is.raft.is_leader() && !retries_answered(was, is).is_empty()),
    },
    Witness { name: "a client retried at another leader", seen: Seen::Step(appended_retry_from_another) },
    Witness {
        name: "a session table rebuilt after a crash answered a retry",
        seen: Seen::Step(|was, is| {
            let executed_before = |at: &Index| at.0 <= was.ghosts.applied.len() as u64;
            retries_answered(was, is).iter().any(|first| *first > was.applied && executed_before(first))
        }),
    },
    Witness {
        name: "a leader stepped down without a new term",
        seen: Seen::Step(|was, is| {
            was.raft.is_leader() && is.raft.term() == was.raft.term() && !is.raft.is_leader()
        }),
    },
];

impl Witness {
    /// Returns the witness with this name.
    pub fn named(name: &str) -> Option<&'static Witness> {
        WITNESSES.iter().find(|witness| witness.name == name)
    }

    /// Returns whether the witness is seen in a step from `before` to `after`. A server that did not act must be the
    /// same `Arc` in both.
    pub fn is_seen_in(&self, before: &[Arc<Server>], after: &[Arc<Server>]) -> bool {
        match self.seen {
            Seen::One(seen) => after.iter().any(|server| seen(server)),
            Seen::Step(seen) => {
                before.iter().zip(after).any(|(was, is)| !Arc::ptr_eq(was, is) && seen(was, is))
            }
            Seen::All(seen) => seen(&after.iter().map(|server| &**server).collect::<Vec<_>>()),
        }
    }
}

/// Returns whether a leader changed its configuration in this step, and `how` holds for the old configuration and the
/// new one.
fn changed(was: &Server, is: &Server, how: fn(&Membership, &Membership) -> bool) -> bool {
    is.raft.is_leader()
        && is.raft.term() == was.raft.term()
        && how(was.raft.membership(), is.raft.membership())
}

/// Returns whether the state machine has now applied changes from three voters to five and back to three, and these
/// changes were proposed in more than one term.
fn grew_and_shrank(was: &Server, is: &Server) -> bool {
    if is.ghosts.applied.len() == was.ghosts.applied.len() {
        return false;
    }
    let changes = is.ghosts.applied.iter().filter_map(|entry| match &entry.payload {
        Payload::Membership(members) => Some((members.voters().len(), entry.id.term)),
        Payload::Noop | Payload::Command(_) => None,
    });
    let (sizes, terms): (Vec<usize>, BTreeSet<Term>) = changes.unzip();
    let initial_voters = is.raft.config().initial_membership().voters().len();
    initial_voters <= 3 && sizes.contains(&5) && sizes.last() == Some(&3) && terms.len() > 1
}

fn committed_changes(server: &Server) -> usize {
    let is_change = |entry: &&Entry| matches!(entry.payload, Payload::Membership(_));
    server.ghosts.applied.iter().filter(is_change).count()
}

fn answered(was: &Server, is: &Server) -> bool {
    is.ghosts.reads_answered > was.ghosts.reads_answered
}

/// Returns the indexes at which the retried commands of this step were first executed.
fn retries_answered(was: &Server, is: &Server) -> Vec<Index> {
    let (Some(before), Some(after)) = (&was.machine, &is.machine) else { return Vec::new() };
    let new = after.answered.get(before.answered.len()..).unwrap_or_default();
    new.iter().filter(|(at, first)| at != first).map(|(_, first)| *first).collect()
}

/// Returns whether a leader appended a copy of a command that was proposed at another server in an earlier term.
fn appended_retry_from_another(was: &Server, is: &Server) -> bool {
    let [before @ .., last] = is.raft.log().entries() else { return false };
    let Payload::Command(command) = &last.payload else { return false };
    let is_of_another =
        state_machine::proposer(command).is_some_and(|(proposer, _)| proposer != is.raft.id());
    let mut copies = before.iter().filter(|entry| entry.payload == last.payload);
    is.raft.is_leader()
        && grew(was, is) == 1
        && is_of_another
        && copies.any(|copy| copy.id.term < is.raft.term())
}

fn holds_lease(server: &Server) -> bool {
    let now = u64::from(server.clock.now);
    server.raft.reads().is_some_and(|reads| matches!(reads.lease, LeaseState::Until(end) if now < end.0))
}

fn is_transferring(server: &Server) -> bool {
    server.raft.timers().contains(&raftlab_core::Timer::Transfer)
}

fn is_pre_candidate(server: &Server) -> bool {
    matches!(server.raft.role(), Role::PreCandidate { .. })
}

fn in_contact(server: &Server) -> bool {
    matches!(server.raft.role(), Role::Follower { in_contact: true, .. })
}

fn split(servers: &[&Server]) -> bool {
    let candidates = servers.iter().filter(|server| matches!(server.raft.role(), Role::Candidate { .. }));
    let mut terms: Vec<Term> = candidates.map(|server| server.raft.term()).collect();
    let all = terms.len();
    terms.sort_unstable();
    terms.dedup();
    terms.len() < all
}

/// Returns whether an entry from an earlier term is on a majority but not committed, as in Figure 8 before its last
/// column.
///
/// In a weakened world, two servers may lead the same term. The one with the highest name then decides. Nothing else
/// in this crate depends on the order of names.
fn older_term_waits(servers: &[&Server]) -> bool {
    let leader =
        servers.iter().filter(|server| server.raft.is_leader()).max_by_key(|server| server.raft.term());
    leader.is_some_and(|leader| {
        let next = leader.raft.log().get(leader.raft.commit().next());
        next.filter(|entry| entry.id.term < leader.raft.term()).is_some_and(|entry| {
            2 * servers.iter().filter(|server| server.observed().has_durable(entry)).count() > servers.len()
        })
    })
}

fn voted_for_another(server: &Server) -> bool {
    server.raft.voted_for().is_some_and(|vote| vote != server.raft.id())
}

fn commands(server: &Server) -> usize {
    let is_command = |entry: &&Entry| matches!(entry.payload, Payload::Command(_));
    server.ghosts.applied.iter().filter(is_command).count()
}

/// Returns whether the server compacted its own log. Installing a snapshot would also advance commitIndex.
fn compacted(was: &Server, is: &Server) -> bool {
    is.raft.log().base().index > was.raft.log().base().index && is.raft.commit() == was.raft.commit()
}

fn installed(was: &Server, is: &Server) -> bool {
    is.raft.log().base().index > was.raft.commit()
}

fn learned_a_commit(was: &Server, is: &Server) -> bool {
    !is.raft.is_leader() && is.raft.commit() > was.raft.commit()
}

fn truncated(was: &Server, is: &Server) -> bool {
    !restarted(was, is) && !is.observed().entries().starts_with(&was.observed().entries())
}

fn grew(was: &Server, is: &Server) -> u64 {
    is.raft.log().last().index.0.saturating_sub(was.raft.log().last().index.0)
}

/// Returns whether a leader could send two entries in one message. A correct leader may also send them one by one.
fn follower_lacks_two(server: &Server) -> bool {
    let raft = &server.raft;
    let mut followers = raft.peers().filter_map(|peer| raft.progress(peer));
    followers.any(|progress| progress.match_index.next() < raft.log().last().index)
}

fn backed_off(was: &Server, is: &Server) -> bool {
    let back = |peer| {
        is.raft
            .progress(peer)
            .zip(was.raft.progress(peer))
            .is_some_and(|(new, old)| new.next_index < old.next_index)
    };
    is.raft.peers().any(back)
}

fn committed_an_older_term(was: &Server, is: &Server) -> bool {
    let newly = is.raft.log().between(was.raft.commit(), is.raft.commit());
    is.raft.is_leader() && newly.iter().any(|entry| entry.id.term < is.raft.term())
}

/// Returns whether the server restarted. Infers this from what it lost: unsynced writes, its commitIndex, its term, or
/// its leadership without a new term.
fn restarted(was: &Server, is: &Server) -> bool {
    let same_term = is.raft.term() <= was.raft.term();
    // A leader may also step down by itself: with check-quorum, or after it committed its own removal.
    let stays = !was.raft.config().features().check_quorum && is.raft.commit() <= was.raft.commit();
    let deposed = was.raft.is_leader() && same_term && !is.raft.is_leader() && stays;
    deposed
        || is.raft.commit() < was.raft.commit()
        || is.raft.term() < was.raft.term()
        || lost_writes(was, is)
}

fn lost_writes(was: &Server, is: &Server) -> bool {
    let in_memory = (was.raft.term(), was.raft.voted_for(), was.raft.log());
    let recovered = (is.raft.term(), is.raft.voted_for(), is.raft.log());
    let on_disk = (is.disk.term, is.disk.voted_for, &is.disk.log);
    !was.is_synced()
        && is.is_synced()
        && in_memory != recovered
        && recovered == on_disk
        && is.raft.commit() == is.raft.log().base().index
}

fn led_twice(server: &Server) -> bool {
    server.raft.is_leader() && server.ghosts.led_terms.len() > 1
}

fn survived(was: &Server, is: &Server) -> bool {
    let crashed = is.raft.commit() < was.raft.commit();
    crashed && is.raft.log().last().index >= was.raft.commit()
}
