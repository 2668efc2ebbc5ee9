//! The places from which walks start: one execution for each abstract state that a walk has reached.
//!
//! A deep bug needs several unlikely things in a row, and a walk from the start rarely has that much luck. So a walk goes
//! on from where an earlier one has seen something new (as in Go-Explore: Ecoffet et al., Nature 2021). An abstract state
//! leaves out the messages, the ids of the servers and the absolute terms, which would make nearly every state look new.
//!
//! Executions are kept apart by the features that they have used, such as reads and transfers. Most walks go on from one
//! with few uses: a bug seldom needs more than two, and each further one multiplies the states.
//!
//! Other walks go on after a rare kind of step, such as one that moves nextIndex back. That stands in for the coverage of the
//! code, which a fuzzer would measure.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;
use raftlab_engine::walk::Rng;

use super::execution::{Execution, Server, Step};
use super::purpose::Purpose;
use super::raft::{Entry, Progress, RaftState, Role};
use super::{Event, Node, reads};

/// Share of the walks that start with 0, 1, 2 and more different entries in the logs. There are far more states with many
/// entries, but most bugs need only a few.
const WEIGHTS_BY_ENTRIES: [usize; 8] = [1, 2, 6, 12, 10, 4, 2, 1];
/// Share of the walks that start after features were used 0, 1, 2, 3 and more times.
const WEIGHTS_BY_FEATURES: [usize; 5] = [3, 6, 8, 3, 2];
/// One in this many walks starts after a rare kind of step.
const BY_STEP_ONE_IN: usize = 2;
/// Number of steps beyond which an execution is not kept.
const STEPS_MAX: usize = 150;
/// Number of terms without an entry beyond which an execution is not kept. Such terms add little, but make all later
/// steps new to the cache.
const IDLE_TERMS_MAX: u64 = 2;
/// Number of items of a [`Pool`] among which one is picked. With more, a new item catches up sooner.
const ITEMS_DRAWN: usize = 6;
/// One in this many executions replaces a shorter one with the same abstract state, because it has other messages in flight.
const REPLACE_ONE_IN: usize = 16;

/// The executions from which walks start.
pub(super) struct Archive<'a, N: Node> {
    /// Executions by the [`effect`] of their last step, and then by its [`circumstances`].
    by_step: Pool<Pool<Execution<'a, N>>>,
    /// Executions by the number of times that they have used a feature, and then by these features.
    by_features: [Pool<Shelf<'a, N>>; WEIGHTS_BY_FEATURES.len()],
}

/// Executions by the number of entries, then by the situation, then by the logs, and then by the rest of the abstract state.
/// A walk draws one level after another, so a rare situation is as likely as one that has many logs.
type Shelf<'a, N> = [Pool<Pool<Pool<Execution<'a, N>>>>; WEIGHTS_BY_ENTRIES.len()];

/// The abstract state of a cluster.
struct Abstract {
    /// Number of different entries in the logs.
    entries: usize,
    /// Highest term of a server.
    term: u64,
    /// Number of terms up to that one of which no log has an entry.
    idle_terms: u64,
    /// Hash of the roles and the [`features`] of the servers, of which of them are in an earlier term, and of which of those
    /// still lead although they have missed a committed command.
    situation: u64,
    /// Hash of the logs, of which servers have lost entries, and of how many entries are committed.
    logs: u64,
    /// Hash of the logs with the roles, terms, votes, commit indexes, progress and unfinished work of the servers.
    servers: u64,
}

impl<N: Node> Default for Archive<'_, N> {
    fn default() -> Self {
        Archive {
            by_step: Pool::default(),
            by_features: Default::default(),
        }
    }
}

impl<'a, N: Node> Archive<'a, N> {
    /// Keeps an execution if its abstract state is new, or if it is a better way there.
    pub fn offer(&mut self, execution: &Execution<'a, N>, rng: &mut Rng) {
        let state = Abstract::of(execution);
        let is_too_large = execution.path.len() > STEPS_MAX
            || state.entries >= WEIGHTS_BY_ENTRIES.len()
            || state.idle_terms > IDLE_TERMS_MAX;
        if is_too_large {
            return;
        }

        let mut features = execution.features.clone();
        features.sort_unstable();
        let same_count = &mut self.by_features[features.len().min(WEIGHTS_BY_FEATURES.len() - 1)];
        if features.len() >= WEIGHTS_BY_FEATURES.len() - 1 {
            features.dedup();
        }
        let by_entries = same_count.get_or_insert(hash(features), Shelf::default);
        let situation = by_entries[state.entries].get_or_insert(state.situation, Pool::default);
        let with_same_logs = situation.get_or_insert(state.logs, Pool::default);
        let kept = with_same_logs.get_or_insert(state.servers, || execution.clone());

        // Low terms are best, because most steps in them are known, and need not be asked of the process.
        let kept_term = highest_term(kept);
        let is_better = (state.term, execution.path.len()) < (kept_term, kept.path.len());
        if is_better || (state.term == kept_term && rng.below(REPLACE_ONE_IN) == 0) {
            kept.clone_from(execution);
        }
    }

    /// Keeps an execution if its last step, which has found its server in the state `before`, is of a new kind, or if it is
    /// a shorter way to such a step.
    pub fn offer_step(&mut self, execution: &Execution<'a, N>, before: &RaftState) {
        let path = &execution.path;
        let Some(step) = path.last().filter(|_| path.len() <= STEPS_MAX) else {
            return;
        };

        let server = execution.server(step.server);
        let alike = self
            .by_step
            .get_or_insert(effect(step, before, server), Pool::default);
        let kept = alike.get_or_insert(circumstances(step.server, server), || execution.clone());
        if path.len() < kept.path.len() {
            kept.clone_from(execution);
        }
    }

    /// Returns an execution to go on from. The archive must not be empty.
    pub fn pick(&mut self, rng: &mut Rng) -> Execution<'a, N> {
        if !self.by_step.items.is_empty() && rng.below(BY_STEP_ONE_IN) == 0 {
            return self.by_step.pick(rng).pick(rng).clone();
        }

        let by_entries = pick_level(&mut self.by_features, WEIGHTS_BY_FEATURES, rng).pick(rng);
        let level = pick_level(by_entries, WEIGHTS_BY_ENTRIES, rng);
        level.pick(rng).pick(rng).pick(rng).clone()
    }
}

/// Returns one of the `levels` that are not empty.
fn pick_level<'a, T, const COUNT: usize>(
    levels: &'a mut [Pool<T>; COUNT],
    weights: [usize; COUNT],
    rng: &mut Rng,
) -> &'a mut Pool<T> {
    let pairs = levels.iter().zip(weights);
    let weights = pairs.map(|(pool, weight)| if pool.items.is_empty() { 0 } else { weight });
    let position = rng.weighted_index(weights).expect("an execution is kept");
    &mut levels[position]
}

impl Abstract {
    fn of<N: Node>(execution: &Execution<N>) -> Abstract {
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
        let shape = |entry: &Entry| (rank(entry.term), entry.is_change());

        let entries_by_term = entries.chunk_by(|(first, _), (second, _)| first == second);
        let committed = servers
            .iter()
            .map(|server| server.state.record.committed().count());
        let mut state = Abstract {
            entries: entries.len(),
            term,
            idle_terms: term.saturating_sub(entries_by_term.count() as u64),
            situation: 0,
            logs: hash(committed.max()),
            servers: 0,
        };

        let records = servers.iter().map(|server| &server.state.record);
        let last_command = records.map(reads::last_command).max().unwrap_or(0);

        // The hashes of the servers are added up, so that their order does not matter.
        let states = servers.iter().map(Server::raft);
        let leaders = states.filter(|raft| raft.role == Role::Leader);
        let leader = leaders.max_by_key(|raft| raft.term);
        for (id, server) in (1..).zip(servers) {
            let raft = server.raft();
            let shapes: Vec<_> = raft.log.iter().map(shape).collect();
            let has_lost_entries = server.state.record.ever_held(raft).count() > raft.log.len();
            let log = hash((raft.snapshot, shapes, has_lost_entries));
            state.logs = state.logs.wrapping_add(log);

            let is_behind = raft.term < term;
            let is_outdated = raft.role == Role::Leader && is_behind && raft.commit < last_command;
            let situation = hash((raft.role, is_behind, is_outdated, features(id, server)));
            state.situation = state.situation.wrapping_add(situation);

            let progress = leader.and_then(|leader| leader.progress.get(&id));
            let rest = (
                raft.role,
                is_behind,
                raft.vote.is_some(),
                raft.commit,
                progress,
            );
            let abstracted = (log, rest, situation, unfinished_work(server));
            state.servers = state.servers.wrapping_add(hash(abstracted));
        }
        state
    }
}

/// Returns what the abstract state has of the configuration, the transfer and the reads of a server.
fn features<N: Node>(id: u64, server: &Server<N>) -> impl Hash {
    let raft = server.raft();
    let configuration = raft.configuration.as_ref().map(|members| {
        let sizes = [&members.voters, &members.outgoing, &members.learners].map(BTreeSet::len);
        (sizes, members.voters.contains(&id), members.contains(id))
    });

    let has_answered = server.state.answered_reads().next().is_some();
    let mut open_reads = server.state.open_reads();
    let lacks_for_read = open_reads.any(|floor| floor > raft.commit);
    (
        configuration,
        raft.transfer.is_some(),
        has_answered,
        lacks_for_read,
    )
}

/// Returns a hash of what a step has done: which variables it has raised or lowered, and which types of messages it has sent.
fn effect<N: Node>(step: &Step<N>, before: &RaftState, server: &Server<N>) -> u64 {
    let name = match &step.event {
        Event::Deliver { message, .. } => message.first_word(),
        Event::Input(input) | Event::Read { input, .. } => input.first_word(),
        Event::Restart => "",
    };

    let after = server.raft();
    let of_log = [
        after.snapshot.cmp(&before.snapshot),
        after.commit.cmp(&before.commit),
        after.last_index().cmp(&before.last_index()),
    ];
    let mut of_followers = BTreeSet::new();
    for (id, new) in &after.progress {
        if let Some(old) = before.progress.get(id).filter(|old| *old != new) {
            of_followers.insert((new.matched.cmp(&old.matched), new.next.cmp(&old.next)));
        }
    }

    // Several messages to one receiver are a series, such as the pieces of a snapshot.
    let mut sent = BTreeSet::new();
    for (receiver, message) in server.sent.iter() {
        let series = server.sent.iter().filter(|(other, _)| other == receiver);
        sent.insert((message.first_word(), series.count().min(3)));
    }

    let facts = [
        after.role == Role::Leader,
        after.term < before.term,
        after.conflicts_with(before),
        after.configuration == before.configuration,
    ];
    hash((name, facts, of_log, of_followers, sent))
}

/// Returns a hash of what a server has left unfinished, and of its [`features`].
fn circumstances<N: Node>(id: u64, server: &Server<N>) -> u64 {
    let raft = server.raft();
    let distance = |index: u64| raft.last_index().saturating_sub(index).min(2);
    let of_follower = |known: &Progress| (distance(known.matched), known.matched < raft.snapshot);
    let followers: BTreeSet<_> = raft.progress.values().map(of_follower).collect();

    let log = (distance(raft.commit), raft.uncommitted_changes());
    hash((
        raft.role,
        log,
        followers,
        unfinished_work(server),
        features(id, server),
    ))
}

fn unfinished_work<N: Node>(server: &Server<N>) -> Vec<Purpose> {
    let purposes = server.state.inputs.iter().filter_map(Purpose::of);
    purposes.filter(|purpose| purpose.is_background()).collect()
}

fn highest_term<N: Node>(execution: &Execution<N>) -> u64 {
    let terms = execution.servers.iter().map(|server| server.raft().term);
    terms.max().unwrap_or(0)
}

/// Returns a hash that is the same in every run.
pub(super) fn hash(value: impl Hash) -> u64 {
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

    /// Draws a few items, and returns the one that was picked least often.
    fn pick(&mut self, rng: &mut Rng) -> &mut T {
        let drawn = [(); ITEMS_DRAWN].map(|()| rng.below(self.items.len()));
        let least_picked = drawn
            .into_iter()
            .min_by_key(|position| self.items[*position].1);
        let position = least_picked.expect("an item is drawn");

        let (item, picks) = &mut self.items[position];
        *picks += 1;
        item
    }
}
