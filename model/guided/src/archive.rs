//! The positions from which a visit goes on: those that have shown something new.
//!
//! A position is kept if its *summary* is new, which describes the whole cluster. But the summaries of five servers are
//! too many to try them all. So most tries go to the *novel* positions, which are new for one server alone: for its own
//! state, or for a message on its way to it (novelty search: Lipovetzky and Geffner, 2012). Their number hardly grows with
//! the cluster.

use std::collections::HashSet;

use foldhash::fast::FixedState;
use raftlab_actors::Kind;
use raftlab_common::random::Rng;

use crate::cluster::{Cluster, Few, Map, Position};
use crate::judge::{Clue, hash};
use crate::question::late_stage;
use crate::traits::{ASPECTS, Overview};

/// Number of steps for which a mistake counts as recent.
const RECENT_STEPS: usize = 6;

/// Number of tries for each new summary above which the summaries are refined.
const TRIES_PER_DISCOVERY_MAX: usize = 16;

/// Share of the tries that go to promising positions as long as none has a clue.
const CLOSE_CALL_PERCENT: usize = 30;

/// Share of the other tries that go to novel positions.
const NOVEL_PERCENT: usize = 70;

/// Number of random positions of which the least worn is chosen.
const CANDIDATES: usize = 6;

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
    close_calls: [bool; 5],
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
    /// True if a message is new again when its sender has moved on. Delayed messages then get more tries.
    notes_senders: bool,
    /// Number of tries since the summaries were last refined, and of the new entries that they have found.
    tries: usize,
    discoveries: usize,
    entries: Vec<Entry>,
    entry_of_summary: Map<u64, usize>,
    /// Hashes of all that was seen of single servers, each together with the promise of its position.
    seen: HashSet<u64, FixedState>,
    /// The entries that have added to these.
    novel: Vec<usize>,
    /// The entries that are more promising than most, grouped by the reason.
    groups: Vec<(Promise, Vec<usize>)>,
    group_of_promise: Map<Promise, usize>,
    /// The positions in `groups`, by the stage of a sequence. Any other search has only one stage.
    groups_of_stage: raftlab_core::Map<usize, Vec<usize>>,
    /// Strength of the strongest clue of any entry, or 0.
    pub strongest_clue: u32,
}

impl Archive {
    /// Creates an archive whose summaries have a random subset of the aspects.
    pub fn new(rng: &mut Rng) -> Archive {
        let mut has_aspect = [(); ASPECTS].map(|()| rng.one_in(4));
        // Most of Raft's safety is about the logs.
        has_aspect[0] = !rng.one_in(4);

        let promising_percent = rng.one_of(&[30, 80, 90, 95]);
        let noted_kinds = Kind::ALL.into_iter().filter(|_| rng.below(5) < 3);
        Archive {
            has_aspect,
            promising_percent,
            noted_kinds: noted_kinds.map(|kind| 1 << kind as u32).sum(),
            notes_senders: rng.one_in(2),
            tries: 0,
            discoveries: 0,
            entries: Vec::new(),
            entry_of_summary: Map::default(),
            seen: HashSet::default(),
            novel: Vec::new(),
            groups: Vec::new(),
            group_of_promise: Map::default(),
            groups_of_stage: raftlab_core::Map::new(),
            strongest_clue: 0,
        }
    }

    /// Keeps `position` if it is novel, or if its summary is new. Sometimes it replaces another one with that summary,
    /// whose messages and budgets may lead nowhere.
    pub fn offer(&mut self, position: &Position, cluster: &Cluster, rng: &mut Rng) {
        let overview = cluster.overview(position);
        let promise = Promise {
            clue: position.clue,
            is_mistake_recent: position
                .last_mistake
                .is_some_and(|step| position.path.len() < step + RECENT_STEPS),
            close_calls: overview.close_calls(),
        };
        let latest_clock = overview.servers.iter().map(|server| server.clock).max();
        let promise_key = hash(promise);
        let summary = hash((
            promise_key,
            overview.summary(self.has_aspect),
            latest_clock,
            position.kinds & self.noted_kinds,
        ));

        let is_novel = self.note(promise_key, position, &overview, cluster);
        let index = self.entries.len();
        let known = *self.entry_of_summary.entry(summary).or_insert(index);
        if known < index && !is_novel {
            let known = &mut self.entries[known].position;
            let slack = rng.one_of(&[0, 0, 0, 0, 1, 2]);
            if position.path.len() <= known.path.len() + slack && rng.one_in(3) {
                known.clone_from(position);
            }
            return;
        }

        self.discoveries += 1;
        self.strongest_clue = self.strongest_clue.max(promise.clue.strength());
        self.entries.push(Entry {
            position: position.clone(),
            tries: 0,
        });
        if is_novel {
            self.novel.push(index);
        }
        if promise.strength() > 0 {
            let group = *self.group_of_promise.entry(promise).or_insert_with(|| {
                let of_stage = self
                    .groups_of_stage
                    .get_or_insert(promise.clue.stage(), Vec::new());
                of_stage.push(self.groups.len());
                self.groups.push((promise, Vec::new()));
                self.groups.len() - 1
            });
            self.groups[group].1.push(index);
        }
    }

    /// Notes each server of a `position`, and each message that has yet to arrive together with its receiver. Returns
    /// whether one of them is new for this hash of a `promise`.
    fn note(
        &mut self,
        promise: u64,
        position: &Position,
        overview: &Overview,
        cluster: &Cluster,
    ) -> bool {
        let count = self.seen.len();
        for server in &overview.servers {
            self.seen.insert(hash((promise, server.outline)));
        }
        for id in position.undelivered() {
            let message = cluster.event(id);
            let receiver = overview.servers[message.at].history;
            let sender = overview.servers[message.from].outline * u64::from(self.notes_senders);
            self.seen
                .insert(hash((promise, receiver, message.shape.fine, sender)));
        }
        self.seen.len() > count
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

    /// Chooses the position to continue from. It prefers promising ones, novel ones, rarely tried ones, and
    /// short paths, which have most of their bounds left.
    pub fn choose(&mut self, rng: &mut Rng) -> Position {
        let percent = match self.strongest_clue {
            0 => CLOSE_CALL_PERCENT,
            _ => self.promising_percent,
        };
        let preferred = if !self.groups.is_empty() && rng.below(100) < percent {
            Some(self.promising_group(rng))
        } else {
            (rng.below(100) < NOVEL_PERCENT).then_some(&self.novel[..])
        };

        let candidates = (0..CANDIDATES).map(|_| match preferred {
            Some(indexes) => rng.one_of(indexes),
            None => rng.below(self.entries.len()),
        });
        let wear = |index: &usize| {
            let Entry { position, tries } = &self.entries[*index];
            8 * tries + position.path.len()
        };
        let chosen = candidates.min_by_key(wear).unwrap_or(0);

        self.entries[chosen].tries += 1;
        self.entries[chosen].position.to_continue()
    }

    /// Draws a group of entries, and prefers those with a strong promise. There must be one.
    fn promising_group(&self, rng: &mut Rng) -> &[usize] {
        let stages: Few<_> = self.groups_of_stage.values().collect();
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

    /// Returns an early position for each clue, or several.
    pub fn clues(&self) -> impl Iterator<Item = &Position> {
        let with_clue = self
            .groups
            .iter()
            .filter(|(promise, _)| promise.clue.strength() > 0);
        with_clue.map(|(_, indexes)| &self.entries[indexes[0]].position)
    }
}
