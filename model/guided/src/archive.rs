//! The positions from which a visit goes on: one for each summary.
//!
//! A *summary* describes the cluster without the names of servers and without absolute terms. Many states have
//! the same one, so the search spends its time on what it has rarely seen. A poor summary makes the search slower to find
//! a bug, but cannot make it report a false one.

use std::collections::BTreeMap;

use raftlab_actors::{Kind, Server};
use raftlab_common::random::Rng;
use raftlab_core::{LeaseState, LogId, Payload, Role};

use crate::cluster::{Cluster, Map, Position};
use crate::judge::{Clue, hash};
use crate::question::late_stage;

/// Number of aspects that a summary can have of each server.
const ASPECTS: usize = 9;

/// Number of steps for which a mistake counts as recent.
const RECENT_STEPS: usize = 6;

/// Number of tries for each new summary above which the summaries are refined.
const TRIES_PER_DISCOVERY_MAX: usize = 16;

/// The parts of one server's state from which summaries are computed.
#[derive(PartialEq, Eq)]
pub(crate) struct Traits {
    term: u64,
    /// Last term that the server has led, or 0.
    led_term: u64,
    is_leader: bool,
    has_lease: bool,
    /// Term of each entry, and whether it is a configuration.
    log: Vec<(u64, bool)>,
    commit: u64,
    is_candidate: bool,
    /// Last entry that the server has ever applied.
    last_applied: LogId,
    /// The other aspects need no comparison with other servers, so their hashes are enough.
    role: u64,
    voters: u64,
    storage: u64,
    progress: u64,
    reads: u64,
}

/// A set of terms, with one bit for each. Terms above 63 share bits.
#[derive(Clone, Copy, Default)]
struct Terms(u64);

impl Terms {
    fn insert(&mut self, term: u64) {
        self.0 |= 1 << (term % 64);
    }

    /// Returns how many of the terms are below `term`.
    fn rank(self, term: u64) -> u64 {
        (self.0 & ((1 << (term % 64)) - 1)).count_ones().into()
    }
}

/// A position, and how often the search has gone on from it.
struct Entry {
    position: Position,
    tries: usize,
}

/// The reasons to prefer an entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Promise {
    clue: Clue,
    /// True if a mistake was made in the last few steps. The effects of most mistakes soon wear off.
    is_mistake_recent: bool,
    close_calls: [bool; 4],
}

impl Promise {
    /// Returns the clue's strength, plus a little less than that of a mistake for each other reason.
    fn strength(&self) -> u32 {
        let close_calls = self.close_calls.map(u32::from).iter().sum::<u32>();
        self.clue.strength() + 20 * (close_calls + u32::from(self.is_mistake_recent))
    }
}

/// The positions of one visit.
pub(crate) struct Archive {
    /// Aspects that the summaries have so far. With all of them from the start, nearly every state would be new.
    has_aspect: [bool; ASPECTS],
    /// Kinds of cause for which the summaries say whether there has been one. A crash, for example, changes little else.
    noted_kinds: u32,
    /// Share of the tries that go to promising entries. Some damage needs a long way after the mistake, and some needs
    /// the mistake to be made in a rare state. So visits differ in this.
    promising_percent: usize,
    /// Number of tries since the summaries were last refined, and of the new summaries that they have found.
    tries: usize,
    discoveries: usize,
    entries: Vec<Entry>,
    entry_of_summary: Map<u64, usize>,
    /// The entries that are more promising than most, grouped by the reason.
    groups: Vec<(Promise, Vec<usize>)>,
    group_of_promise: Map<Promise, usize>,
    /// The positions in `groups`, by the stage of a sequence. Any other search has only one stage.
    groups_of_stage: BTreeMap<usize, Vec<usize>>,
}

impl Traits {
    pub fn of(server: &Server) -> Traits {
        let raft = server.raft();
        let id = raft.id();
        let members = raft.membership();

        let observed = server.observed();
        let is_config = |payload: &Payload| matches!(payload, Payload::Membership(_));
        let log = observed
            .entries()
            .iter()
            .map(|entry| (entry.id.term.0, is_config(&entry.payload)))
            .collect();

        // A follower may wait for its leader, and a leader for its successor.
        let (role, is_waiting) = match raft.role() {
            Role::Follower { in_contact, .. } => (0, *in_contact),
            Role::PreCandidate { .. } => (1, false),
            Role::Candidate { .. } => (2, false),
            Role::Leader { transfer, .. } => (3, transfer.is_some()),
        };
        let mut matched: Vec<_> = raft
            .all_progress()
            .map(|(_, progress)| progress.match_index)
            .collect();
        matched.sort_unstable();

        let now = u64::from(server.clock.now);
        let has_lease = raft
            .reads()
            .is_some_and(|reads| matches!(reads.lease, LeaseState::Until(end) if now < end.0));
        let reads = raft
            .reads()
            .map(|reads| (reads.open.is_some(), reads.waiting.is_empty()));

        Traits {
            term: raft.term().0,
            led_term: server.ghosts.led_terms.last().map_or(0, |term| term.0),
            is_leader: raft.is_leader(),
            has_lease,
            log,
            commit: raft.commit().0,
            is_candidate: matches!(raft.role(), Role::Candidate { .. }),
            last_applied: server
                .ghosts
                .applied
                .last()
                .map_or(LogId::ZERO, |entry| entry.id),
            role: hash((
                role,
                raft.voted_for().map(|vote| vote == id),
                raft.leader().is_some(),
            )),
            voters: hash((members.voters().len(), members.standing(id))),
            storage: hash((
                raft.log().base().index,
                raft.incoming().is_some(),
                server.is_synced(),
            )),
            progress: hash(matched),
            reads: hash((reads, is_waiting)),
        }
    }

    /// Returns whether the server has another role, term, log or commitIndex than it had `before`.
    pub fn is_milestone_after(&self, before: &Traits) -> bool {
        (self.is_leader, self.term, &self.log, self.commit)
            != (before.is_leader, before.term, &before.log, before.commit)
    }
}

impl Archive {
    /// Creates an archive whose summaries have a random subset of the aspects.
    pub fn new(rng: &mut Rng) -> Archive {
        let mut has_aspect = [(); ASPECTS].map(|()| rng.one_in(4));
        // Most of Raft's safety is about the logs.
        has_aspect[0] = !rng.one_in(4);

        let promising_percent = rng.one_of(&[20, 50, 80, 90]);
        let noted_kinds = Kind::ALL.into_iter().filter(|_| rng.below(5) < 3);
        Archive {
            has_aspect,
            promising_percent,
            noted_kinds: noted_kinds.map(|kind| 1 << kind as u32).sum(),
            tries: 0,
            discoveries: 0,
            entries: Vec::new(),
            entry_of_summary: Map::default(),
            groups: Vec::new(),
            group_of_promise: Map::default(),
            groups_of_stage: BTreeMap::new(),
        }
    }

    /// Keeps `position` if its summary is new. Sometimes it replaces another one with that summary, whose messages
    /// and budgets may lead nowhere.
    pub fn offer(&mut self, position: &Position, cluster: &Cluster, rng: &mut Rng) {
        let promise = Promise {
            clue: position.clue,
            is_mistake_recent: position
                .last_mistake
                .is_some_and(|step| position.path.len() < step + RECENT_STEPS),
            close_calls: close_calls(position, cluster),
        };
        let summary = hash((promise, self.summary(position, cluster)));
        if let Some(index) = self.entry_of_summary.get(&summary) {
            let known = &mut self.entries[*index].position;
            let slack = rng.one_of(&[0, 0, 0, 0, 1, 2]);
            if position.path.len() <= known.path.len() + slack && rng.one_in(3) {
                known.clone_from(position);
            }
            return;
        }

        self.discoveries += 1;
        let index = self.entries.len();
        self.entry_of_summary.insert(summary, index);
        self.entries.push(Entry {
            position: position.clone(),
            tries: 0,
        });

        if promise.strength() > 0 {
            let group = *self.group_of_promise.entry(promise).or_insert_with(|| {
                let of_stage = self.groups_of_stage.entry(promise.clue.stage());
                of_stage.or_default().push(self.groups.len());
                self.groups.push((promise, Vec::new()));
                self.groups.len() - 1
            });
            self.groups[group].1.push(index);
        }
    }

    /// Adds an aspect to the summaries if the latest tries have found few new summaries. Returns false if there is none
    /// left to add, so that this world has little more to show.
    pub fn keep_fresh(&mut self, rng: &mut Rng) -> bool {
        // Judge only after each entry has had about two tries.
        self.tries += 1;
        if self.tries < self.entries.len().max(50) * 2 {
            return true;
        }
        let is_stale = self.discoveries * TRIES_PER_DISCOVERY_MAX < self.tries;
        self.tries = 0;
        self.discoveries = 0;
        if !is_stale {
            return true;
        }

        let missing = self.has_aspect.map(|has_aspect| usize::from(!has_aspect));
        let Some(aspect) = rng.weighted_index(missing.into_iter()) else {
            return false;
        };
        self.has_aspect[aspect] = true;
        true
    }

    /// Chooses the position to continue from. It prefers promising positions, rarely tried ones, and short paths.
    pub fn choose(&mut self, rng: &mut Rng) -> Position {
        let mut with_clue = None;
        if !self.groups.is_empty() && rng.below(100) < self.promising_percent {
            with_clue = Some(self.promising_group(rng));
        }

        let candidates = (0..3).map(|_| match with_clue {
            Some(indexes) => rng.one_of(indexes),
            None => rng.below(self.entries.len()),
        });
        let wear = |index: &usize| {
            let Entry { position, tries } = &self.entries[*index];
            8 * tries + position.path.len()
        };
        let chosen = candidates.min_by_key(wear).unwrap_or(0);

        self.entries[chosen].tries += 1;
        self.entries[chosen].position.clone()
    }

    /// Draws a group of entries, and prefers those with a strong promise. There must be one.
    fn promising_group(&self, rng: &mut Rng) -> &[usize] {
        let stages: Vec<_> = self.groups_of_stage.values().collect();
        let groups = late_stage(&stages, rng);
        let candidates = [(); 3].map(|()| &self.groups[rng.one_of(groups)]);

        // A state that comes close to the next expression of a sequence has often used up what the rest would need.
        let chosen = if stages.len() > 1 && !rng.one_in(3) {
            let steps = |first: usize| self.entries[first].position.path.len();
            candidates
                .into_iter()
                .min_by_key(|(_, indexes)| steps(indexes[0]))
        } else {
            candidates
                .into_iter()
                .max_by_key(|(promise, _)| promise.strength())
        };
        chosen.map_or(&[], |(_, indexes)| indexes)
    }

    /// Returns the strength of the strongest clue so far, or 0.
    pub fn strongest_clue(&self) -> u32 {
        let strengths = self
            .groups
            .iter()
            .map(|(promise, _)| promise.clue.strength());
        strengths.max().unwrap_or(0)
    }

    /// Returns an early position for each clue, or several.
    pub fn clues(&self) -> impl Iterator<Item = &Position> {
        let with_clue = self
            .groups
            .iter()
            .filter(|(promise, _)| promise.clue.strength() > 0);
        with_clue.map(|(_, indexes)| &self.entries[indexes[0]].position)
    }

    fn summary(&self, position: &Position, cluster: &Cluster) -> u64 {
        let locals = || position.servers.iter().map(|id| cluster.local(*id));
        let mut highest_term = 0;
        let mut ever_applied = 0;
        let mut latest_clock = 0;
        let mut terms_in_logs = Terms::default();
        let mut all_terms = Terms::default();
        for local in locals() {
            let traits = &local.traits;
            highest_term = highest_term.max(traits.term).max(traits.led_term);
            ever_applied = ever_applied.max(traits.last_applied.index.0);
            latest_clock = latest_clock.max(local.server.clock.now);
            for (term, _) in &traits.log {
                terms_in_logs.insert(*term);
                all_terms.insert(*term);
            }
            all_terms.insert(traits.term);
            all_terms.insert(traits.led_term);
        }

        // Raft only compares terms, so each is replaced by its rank.
        let of_server = |traits: &Traits| {
            let log = traits.log.iter().fold(0, |log, (term, is_config)| {
                hash((log, terms_in_logs.rank(*term), is_config))
            });
            let mut aspects: [u64; ASPECTS] = [
                log,
                all_terms.rank(traits.term),
                all_terms.rank(traits.led_term),
                traits.commit,
                traits.role,
                traits.voters,
                traits.storage,
                traits.progress,
                traits.reads,
            ];
            for (aspect, is_included) in aspects.iter_mut().zip(self.has_aspect) {
                *aspect *= u64::from(is_included);
            }
            let is_current_leader = traits.is_leader && traits.term == highest_term;
            hash((
                traits.is_leader,
                is_current_leader,
                traits.has_lease,
                aspects,
            ))
        };

        // A sum does not depend on the order of the servers.
        let of_cluster = hash((
            ever_applied,
            latest_clock,
            position.kinds & self.noted_kinds,
        ));
        locals().fold(of_cluster, |sum, local| {
            sum.wrapping_add(of_server(&local.traits))
        })
    }
}

/// Returns which guarantees are only a few steps from a violation, if some rule that protects them is missing. Correct
/// Raft reaches these states, too.
fn close_calls(position: &Position, cluster: &Cluster) -> [bool; 4] {
    let servers = || position.servers.iter().map(|id| &cluster.local(*id).traits);
    let committed = servers()
        .map(|server| server.last_applied)
        .max_by_key(|entry| entry.index);
    let committed = committed.unwrap_or(LogId::ZERO);
    let lacks_committed = |server: &Traits| {
        let place = usize::try_from(committed.index.0)
            .ok()
            .and_then(|index| index.checked_sub(1));
        place.is_some_and(|place| {
            server.log.get(place).map(|(term, _)| *term) != Some(committed.term.0)
        })
    };

    // Election Safety: a candidate campaigns in a term that has had a leader.
    let has_rival = servers()
        .any(|server| server.is_candidate && servers().any(|other| other.led_term == server.term));
    // Leader Completeness: a log lacks a committed entry, but ends with one of a later term.
    let has_threat = servers().any(|server| {
        lacks_committed(server)
            && server
                .log
                .last()
                .is_some_and(|(term, _)| *term > committed.term.0)
    });
    // Linearizability of reads: a leader has been replaced, and lacks a committed entry or still holds its lease.
    let has_stale_leader = servers().any(|server| server.is_leader && lacks_committed(server));
    let has_stale_lease = servers()
        .any(|server| server.has_lease && servers().any(|other| other.led_term > server.term));
    [has_rival, has_threat, has_stale_leader, has_stale_lease]
}
