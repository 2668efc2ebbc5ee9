//! The places from which walks start: one execution for each abstract state that a walk has reached.
//!
//! A deep bug needs several unlikely things in a row, and a walk from the start rarely has that much luck. So a walk goes
//! on from where an earlier one has seen something new (as in Go-Explore: Ecoffet et al., Nature 2021). An abstract state
//! leaves out the messages, the ids of the servers and the absolute terms, which would make nearly every state look new.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;
use raftlab_engine::raft::Role;
use raftlab_engine::walk::Rng;

use crate::execution::{Execution, Server};

/// Share of the walks that start with 0, 1, 2 and more different entries in the logs. There are far more states with many
/// entries, but most bugs need only a few.
const WEIGHTS_BY_ENTRIES: [usize; 8] = [1, 2, 6, 12, 10, 4, 2, 1];
/// Number of steps beyond which an execution is not kept.
const STEPS_MAX: usize = 150;
/// Number of terms without an entry beyond which an execution is not kept. Such terms add little, but make all later
/// steps new to the cache.
const IDLE_TERMS_MAX: u64 = 2;
/// One in this many executions replaces a shorter one with the same abstract state, because it has other messages in flight.
const REPLACE_ONE_IN: usize = 16;

/// Executions by the number of entries, then by the logs, and then by the rest of the abstract state.
#[derive(Default)]
pub struct Archive<'a> {
    by_entries: [Pool<Pool<Execution<'a>>>; WEIGHTS_BY_ENTRIES.len()],
}

/// The abstract state of a cluster.
struct Abstract {
    /// Number of different entries in the logs.
    entries: usize,
    /// Highest term of a server.
    term: u64,
    /// Number of terms up to that one of which no log has an entry.
    idle_terms: u64,
    /// Hash of the logs, of which servers have lost entries, and of how many entries are committed.
    logs: u64,
    /// Hash of the logs with the roles, terms, votes, commit indexes and the progress of the servers.
    servers: u64,
}

impl<'a> Archive<'a> {
    /// Keeps an execution if its abstract state is new, or if it is a better way there.
    pub fn offer(&mut self, execution: &Execution<'a>, rng: &mut Rng) {
        let state = Abstract::of(execution);
        let is_too_large = execution.path.len() > STEPS_MAX
            || state.entries >= WEIGHTS_BY_ENTRIES.len()
            || state.idle_terms > IDLE_TERMS_MAX;
        if is_too_large {
            return;
        }

        let with_same_logs =
            self.by_entries[state.entries].get_or_insert(state.logs, Pool::default);
        let kept = with_same_logs.get_or_insert(state.servers, || execution.clone());

        // Low terms are best, because most steps in them are known, and need not be asked of the process.
        let kept_term = highest_term(kept);
        let is_better = (state.term, execution.path.len()) < (kept_term, kept.path.len());
        if is_better || (state.term == kept_term && rng.below(REPLACE_ONE_IN) == 0) {
            kept.clone_from(execution);
        }
    }

    /// Returns an execution to go on from. The archive must not be empty.
    pub fn pick(&mut self, rng: &mut Rng) -> Execution<'a> {
        let levels = self.by_entries.iter().zip(WEIGHTS_BY_ENTRIES);
        let weights = levels.map(|(pool, weight)| if pool.items.is_empty() { 0 } else { weight });
        let level = rng.weighted_index(weights).expect("the start is kept");
        self.by_entries[level].pick(rng).pick(rng).clone()
    }
}

impl Abstract {
    fn of(execution: &Execution) -> Abstract {
        let servers = &execution.servers;
        let term = highest_term(execution);

        // The different entries, as pairs of a term and an index. An entry's position here stands for it.
        let mut entries = Vec::new();
        for raft in servers.iter().map(Server::raft) {
            let terms = raft.log.iter().map(|entry| entry.term);
            entries.extend(terms.zip(raft.snapshot + 1..));
        }
        entries.sort_unstable();
        entries.dedup();
        let rank = |term: u64| entries.partition_point(|(other, _)| *other < term);

        let entries_by_term = entries.chunk_by(|(first, _), (second, _)| first == second);
        let committed = servers
            .iter()
            .map(|server| server.record.committed().count());
        let mut state = Abstract {
            entries: entries.len(),
            term,
            idle_terms: term.saturating_sub(entries_by_term.count() as u64),
            logs: hash(committed.max()),
            servers: 0,
        };

        // The hashes of the servers are added up, so that their order does not matter.
        let states = servers.iter().map(Server::raft);
        let leaders = states.filter(|raft| raft.role == Role::Leader);
        let leader = leaders.max_by_key(|raft| raft.term);
        for (id, server) in (1..).zip(servers) {
            let raft = server.raft();
            let ranks: Vec<_> = raft.log.iter().map(|entry| rank(entry.term)).collect();
            let has_lost_entries = server.record.ever_held(raft).count() > raft.log.len();
            let log = hash((raft.snapshot, ranks, has_lost_entries));
            state.logs = state.logs.wrapping_add(log);

            let is_behind = raft.term < term;
            let progress = leader.and_then(|leader| leader.progress.get(&id));
            let rest = (
                raft.role,
                is_behind,
                raft.vote.is_some(),
                raft.commit,
                progress,
            );
            state.servers = state.servers.wrapping_add(hash((log, rest)));
        }
        state
    }
}

fn highest_term(execution: &Execution) -> u64 {
    let terms = execution.servers.iter().map(|server| server.raft().term);
    terms.max().unwrap_or(0)
}

/// Returns a hash that is the same in every run.
pub fn hash(value: impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}

/// Items by a hash, from which those that were seldom picked are picked more often.
struct Pool<T> {
    /// The items, each with the number of times that it was picked.
    items: Vec<(T, u32)>,
    positions: HashMap<u64, usize, FixedState>,
}

impl<T> Default for Pool<T> {
    fn default() -> Self {
        Pool {
            items: Vec::new(),
            positions: HashMap::default(),
        }
    }
}

impl<T> Pool<T> {
    fn get_or_insert(&mut self, key: u64, create: impl FnOnce() -> T) -> &mut T {
        let position = *self.positions.entry(key).or_insert(self.items.len());
        if position == self.items.len() {
            self.items.push((create(), 0));
        }
        &mut self.items[position].0
    }

    /// Draws two items, and returns the one that was picked less often.
    fn pick(&mut self, rng: &mut Rng) -> &mut T {
        let first = rng.below(self.items.len());
        let second = rng.below(self.items.len());
        let position = std::cmp::min_by_key(first, second, |position| self.items[*position].1);

        let (item, picks) = &mut self.items[position];
        *picks += 1;
        item
    }
}
