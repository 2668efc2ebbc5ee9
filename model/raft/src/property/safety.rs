//! The functions behind [`PROPERTIES`](crate::PROPERTIES). On a violation, each returns what it found.

use raftlab_core::{Entry, Index, Membership, Raft, Role, Voters};
use raftlab_spec::{Transition, ProofObligation};

use super::{CheckResult, CoreStep};
use crate::server::{Observed, StaleRead};

fn check(holds: bool, why: impl FnOnce() -> String) -> CheckResult {
    if holds { Ok(()) } else { Err(why()) }
}

/// Returns the position of the entry at `index` in a window that starts after `beyond`.
fn position(index: Index, beyond: Index) -> usize {
    let before = index
        .0
        .checked_sub(beyond.0)
        .and_then(|offset| offset.checked_sub(1));
    before
        .and_then(|position| position.try_into().ok())
        .unwrap_or(usize::MAX)
}

pub fn election_safety(a: Observed, b: Observed) -> CheckResult {
    let shared = a
        .ghosts
        .led_terms
        .iter()
        .find(|term| a.id() != b.id() && b.ghosts.led_terms.contains(term));
    shared.map_or(Ok(()), |term| {
        Err(format!("{} and {} both led term {term}", a.id(), b.id()))
    })
}

/// Checks a rule of `RULES.md` that needs only the states before and after a step.
pub fn obeys(rule: &ProofObligation, before: Observed, after: Observed) -> CheckResult {
    let step = Transition::between(before.raft, after.raft);
    check(step.obeys(rule), || step.describe())
}

/// Checks all rules of `RULES.md`.
pub fn obeys_all(
    &CoreStep {
        before,
        input,
        raft,
        effects,
        scan,
        ..
    }: &CoreStep,
) -> CheckResult {
    let (Some(before), Some(input)) = (before, input) else {
        return Ok(());
    };
    breaks_no_rule(&Transition::new(before, input, raft, effects).continuing(scan))
}

/// Checks all rules of `RULES.md` for a crash of `before`, which restarts as `after`.
///
/// # Errors
///
/// Returns the first rule that is broken, and what has changed.
pub fn restart_obeys_rules(before: &Raft, after: &Raft) -> CheckResult {
    breaks_no_rule(&Transition::crash(before, after))
}

fn breaks_no_rule(step: &Transition) -> CheckResult {
    step.broken().next().map_or(Ok(()), |rule| {
        Err(format!(
            "`{}` is broken: {} In this step, {}",
            rule.name,
            rule.statement,
            step.describe()
        ))
    })
}

pub fn log_matching(a: Observed, b: Observed) -> CheckResult {
    let (left, right) = (a.entries(), b.entries());
    let same = left
        .iter()
        .zip(&*right)
        .rposition(|(x, y)| x.id == y.id)
        .map_or(0, |at| at + 1);
    check(left[..same] == right[..same], || {
        format!(
            "{} and {} both have entry {}, but their logs up to it differ: {} and {}",
            a.id(),
            b.id(),
            left[same - 1].id,
            a.raft.log(),
            b.raft.log()
        )
    })
}

pub fn leader_completeness(leader: Observed, server: Observed) -> CheckResult {
    if !leader.raft.is_leader() {
        return Ok(());
    }
    // An entry may be known as committed only to the leader itself, from before a crash.
    has_committed(leader, server).and_then(|()| has_committed(leader, leader))
}

/// Checks that `leader` has the entries that `server` considered committed in earlier terms.
fn has_committed(leader: Observed, server: Observed) -> CheckResult {
    let term = leader.raft.term();
    let mut older = server
        .committed()
        .filter(|(_, committed_in)| *committed_in < term);
    let held = leader.entries();
    let has = |entry: &Entry| held.get(position(entry.id.index, leader.after)) == Some(entry);
    let missing = older.find(|(entry, _)| !has(entry));
    missing.map_or(Ok(()), |(entry, in_term)| {
        let (l, s) = (leader.raft, server.raft);
        Err(format!(
            "{} leads term {term} with log {}, but {} considered {entry} committed in term {in_term}",
            l.id(),
            l.log(),
            s.id()
        ))
    })
}

pub fn state_machine_safety(servers: &[Observed]) -> CheckResult {
    for a in servers {
        if let Some(entry) = &a.ghosts.misapplied {
            return Err(format!(
                "{} applied {entry} after {:?}",
                a.id(),
                a.ghosts.applied
            ));
        }
        for b in servers {
            let mut both = a.ghosts.applied.iter().zip(&b.ghosts.applied);
            if let Some((x, y)) = both.find(|(x, y)| x != y) {
                return Err(format!(
                    "{} applied {x} and {} applied {y} at index {}",
                    a.id(),
                    b.id(),
                    x.id.index
                ));
            }
        }
    }
    Ok(())
}

pub fn committed_on_a_quorum(servers: &[Observed]) -> CheckResult {
    let has = |id, entry: &Entry| {
        servers
            .iter()
            .any(|server| server.id() == id && server.has_durable(entry))
    };
    for server in servers {
        for (entry, _) in server.committed() {
            let mut counted = servers
                .iter()
                .flat_map(|leader| leader.counted(entry.id.index))
                .peekable();
            let initial_voters = counted.peek().is_none().then(|| initial_voters(servers));
            for voters in counted.map(Membership::voters).chain(initial_voters) {
                let held = voters.iter().filter(|voter| has(*voter, entry)).count();
                check(held >= voters.majority(), || {
                    let (id, all) = (server.id(), voters.len());
                    format!(
                        "{id} considers {entry} committed, but only {held} of {all} disks have it"
                    )
                })?;
            }
        }
    }
    Ok(())
}

/// Returns the voters of the initial cluster, as a server that started with it knows them. Servers that joined later do
/// not know them.
pub fn initial_voters<'a>(servers: &[Observed<'a>]) -> &'a Voters {
    let initial = servers
        .iter()
        .map(|server| server.raft.config().initial_membership().voters());
    initial
        .max_by_key(|voters| voters.len())
        .expect("a world has servers")
}

pub fn commit_rule(before: Observed, after: Observed) -> CheckResult {
    let (from, to) = (before.raft.commit(), after.raft.commit());
    if !before.raft.is_leader() || before.raft.term() != after.raft.term() || to <= from {
        return Ok(());
    }
    let voters = after.raft.membership().voters();
    let holds = |id| match after.raft.role() {
        Role::Leader { own_match, .. } if id == after.id() => *own_match >= to,
        Role::Leader { peers, .. } => peers
            .get(&id)
            .is_some_and(|progress| progress.match_index >= to),
        // The leader committed its own removal and dropped its matchIndex. Other properties check the disks.
        _ => true,
    };
    let is_of_its_term = after.raft.log().term_at(to) == Some(after.raft.term());
    check(is_of_its_term && voters.majority_satisfies(holds), || {
        let (leader, all) = (after.raft, voters.len());
        let holders = voters.iter().filter(|id| holds(*id)).count();
        format!(
            "{}@{} advanced commitIndex from {from} to {to}: {holders} of {all} voters match, log {}",
            leader.id(),
            leader.term(),
            leader.log()
        )
    })
}

pub fn match_is_correct(leader: Observed, follower: Observed) -> CheckResult {
    let Some(progress) = leader.raft.progress(follower.id()) else {
        return Ok(());
    };
    if leader.raft.term() != follower.raft.term() {
        return Ok(());
    }
    let entries = leader.entries();
    let expected = progress.match_index.0.saturating_sub(leader.after.0);
    let matched = &entries[..entries.len().min(expected.try_into().unwrap_or(usize::MAX))];
    let covers = matched.len() as u64 == expected;
    check(
        covers && matched.iter().all(|entry| follower.has_durable(entry)),
        || {
            let (l, f) = (leader.raft, follower.disk);
            format!(
                "{} has matchIndex {} for {}, but its log is {} and the follower's disk has {}",
                l.id(),
                progress.match_index,
                follower.id(),
                l.log(),
                f.log
            )
        },
    )
}

pub fn next_above_match(leader: Observed) -> CheckResult {
    let Role::Leader { peers, .. } = leader.raft.role() else {
        return Ok(());
    };
    let below = peers
        .iter()
        .find(|(_, progress)| progress.next_index <= progress.match_index);
    below.map_or(Ok(()), |(peer, progress)| {
        Err(format!(
            "{} has matchIndex {} and nextIndex {} for {peer}",
            leader.id(),
            progress.match_index,
            progress.next_index
        ))
    })
}

pub fn match_monotone(before: Observed, after: Observed) -> CheckResult {
    if before.raft.term() != after.raft.term() {
        return Ok(());
    }
    for peer in before.raft.peers() {
        if let (Some(was), Some(is)) = (before.raft.progress(peer), after.raft.progress(peer)) {
            check(was.match_index <= is.match_index, || {
                format!(
                    "{}'s matchIndex for {peer} decreased from {} to {}",
                    before.id(),
                    was.match_index,
                    is.match_index
                )
            })?;
        }
    }
    Ok(())
}

pub fn linearizable_reads(server: Observed) -> CheckResult {
    server.ghosts.stale.map_or(Ok(()), |StaleRead { known, shown }| {
        Err(format!(
            "{} answered a read from the log up to {shown}, but {known} had been acknowledged before the read",
            server.id()
        ))
    })
}
