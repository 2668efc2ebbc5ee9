//! Audit of dead messages: delivering one must change nothing, now and in every later state, and removing them must
//! not remove any state of the servers.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use raftlab_core::{NodeId, Rule};
use raftlab_model::{
    Action, Bounds, Event, HostBug, NO_PANIC, Property, RaftModel, Server, ServerActor, Setup, State,
    StepOutput, Weakening, actor_id, dead_is_sound_for, is_dead, node,
};

use crate::share::{Share, long_test};

/// A world in which dead messages are not removed.
struct Audit {
    model: RaftModel,
    actors: Vec<ServerActor>,
    /// Kinds of messages that were found dead.
    checked: BTreeSet<&'static str>,
}

impl Audit {
    /// Checks only the absence of panics. A server that violates any other step property would stop, and hide later
    /// effects.
    fn new(bounds: &str, weakening: Option<Weakening>) -> Audit {
        let bounds: Bounds = bounds.parse().expect("bounds");
        let focus = Property::named(NO_PANIC);
        let actors = bounds.ids().map(|id| ServerActor::new(id, &bounds, weakening, focus)).collect();
        let setup = Setup { weakening, focus, remove_dead: false, ..Setup::new(bounds) };
        Audit { model: RaftModel::new(setup), actors, checked: BTreeSet::new() }
    }

    /// Checks every dead message of `world`, in this state and in all next ones.
    fn check(&mut self, state: &State, successors: &[(Action, State)]) -> Result<(), String> {
        for envelope in state.messages() {
            let (from, to, message) = (node(envelope.src), node(envelope.dst), envelope.msg);
            let receiver = server(state, to);
            if !is_dead(receiver, from, message) {
                continue;
            }
            self.checked.insert(message.body.name());
            let event = Event::Deliver { from, message: message.clone() };
            let (after, done) = self.actors[usize::from(actor_id(to))].react(receiver, &event);
            if after != *receiver || done != StepOutput::default() {
                return Err(format!(
                    "{from} → {to} {message} does {done:?} and makes {} of\n{state:?}",
                    after.raft()
                ));
            }
            for (action, next) in successors {
                if !is_dead(server(next, to), from, message) {
                    let action = raftlab_model::label(action);
                    return Err(format!(
                        "{from} → {to} {message} has an effect again after {action} in\n{state:?}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks worlds breadth first, at most `limit`. Returns the number of worlds, and whether the search was
    /// complete.
    fn search(&mut self, limit: usize) -> Result<(usize, bool), String> {
        let mut seen = HashSet::from([digest(&self.model.initial())]);
        let mut queue = VecDeque::from([self.model.initial()]);
        let mut checked = 0;
        while let Some(state) = queue.pop_front() {
            if checked == limit {
                return Ok((checked, false));
            }
            checked += 1;
            let successors = self.model.successors(&state);
            self.check(&state, &successors)?;
            queue.extend(
                successors.into_iter().map(|(_, next)| next).filter(|next| seen.insert(digest(next))),
            );
        }
        Ok((checked, true))
    }

    /// Checks the worlds on random walks.
    fn walk(&mut self, walks: u64, steps_max: usize) -> Result<(), String> {
        for seed in 0..walks {
            let mut random = Random(seed);
            let mut state = self.model.initial();
            for _ in 0..steps_max {
                let mut successors = self.model.successors(&state);
                self.check(&state, &successors).map_err(|why| format!("walk {seed}: {why}"))?;
                if successors.is_empty() {
                    break;
                }
                state = successors.swap_remove(random.below(successors.len())).1;
            }
        }
        Ok(())
    }
}

fn server(state: &State, id: NodeId) -> &Server {
    state.servers()[usize::from(actor_id(id))]
}

/// Returns the hash of a world. A set of hashes needs less memory than a set of worlds.
fn digest(state: &State) -> u64 {
    let mut hasher = DefaultHasher::new();
    state.hash(&mut hasher);
    hasher.finish()
}

/// The generator `splitmix64`, which is small and portable.
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % end as u64).expect("below a usize")
    }
}

const REPLIES: [&str; 3] = ["AppendReply", "NewerTerm", "VoteReply"];

fn dead_messages_have_no_effect_in_small_worlds(share: Share) {
    for bounds in share.of([
        "2 servers · terms <= 1 · timeouts <= 1 · proposals <= 3 · window <= 2",
        "3 servers · terms <= 1 · crashes <= 1",
        "3 servers · terms <= 1 · proposals <= 1",
        "3 servers · terms <= 1 · proposals <= 1 · bag network",
        "3 servers · terms <= 1 · crashes <= 1 · buffered disk",
        "2 servers · terms <= 3",
        "2 servers · terms <= 2 · crashes <= 1 · buffered disk",
        "3 servers · terms <= 1 · timeouts <= 1 · pre-vote",
        "3 servers · terms <= 1 · transfers <= 1 · check-quorum",
        "2 servers · terms <= 2 · changes <= 2",
        "3 servers · 2 initial voters · terms <= 1 · timeouts <= 1 · changes <= 2",
        "3 servers · terms <= 1 · timeouts <= 1 · retries <= 1 · compactions <= 1",
        "2 servers · terms <= 1 · proposals <= 1 · retries <= 1 · crashes <= 1 · compactions <= 1 · buffered disk",
        "3 servers · terms <= 1 · timeouts <= 1 · reads <= 2",
        "2 servers · terms <= 2 · reads <= 1 · clock ticks <= 2 · skew <= 1 · lease reads (promise 2, drift 0)",
        "2 servers · terms <= 2 · pre-vote",
        "2 servers · terms <= 2 · proposals <= 1 · resends <= 1",
        "2 servers · terms <= 1 · crashes <= 1 · buffered disk · pre-vote · check-quorum",
        "2 servers · terms <= 2 · timeouts <= 2 · proposals <= 2 · retries <= 1 · window <= 2",
        "2 servers · terms <= 1 · timeouts <= 1 · proposals <= 2 · groups <= 1 · entries per message <= 2 · window <= 2",
        "2 servers · 1 initial voters · terms <= 1 · timeouts <= 1 · proposals <= 1 · retries <= 1 · changes <= 1 · compactions <= 2 · kept entries <= 1 · window <= 2",
    ]) {
        let mut audit = Audit::new(bounds, None);
        let (checked, all) = audit.search(300_000).unwrap_or_else(|why| panic!("{bounds}: {why}"));
        assert!(all, "{bounds}: the search stopped after {checked} states");
    }
}
long_test!(dead_messages_have_no_effect_in_small_worlds);

const LARGE: [&str; 10] = [
    "3 servers · terms <= 2 · proposals <= 4 · heartbeats <= 1 · retries <= 3 · announcements <= 1 · groups <= 2 · crashes <= 1 · compactions <= 3 · kept entries <= 1 · window <= 3 · first window <= 1",
    "3 servers · terms <= 3 · proposals <= 1 · heartbeats <= 1 · retries <= 1 · crashes <= 1 · compactions <= 3",
    "3 servers · terms <= 2 · timeouts <= 3 · proposals <= 1 · heartbeats <= 1 · crashes <= 1 · reads <= 2 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
    "4 servers · 3 initial voters · terms <= 3 · proposals <= 1 · heartbeats <= 1 · crashes <= 1 · changes <= 4",
    "3 servers · terms <= 2 · timeouts <= 2",
    "3 servers · terms <= 2 · timeouts <= 2 · proposals <= 1 · heartbeats <= 1 · crashes <= 1",
    "3 servers · terms <= 3 · proposals <= 2 · heartbeats <= 1 · crashes <= 2 · entries per message <= 2",
    "3 servers · terms <= 3 · proposals <= 1 · heartbeats <= 1 · crashes <= 2 · buffered disk",
    "3 servers · terms <= 3 · proposals <= 1 · heartbeats <= 1 · crashes <= 2 · buffered disk · pre-vote · check-quorum · disregard-votes",
    "3 servers · terms <= 2 · proposals <= 3 · retries <= 3 · crashes <= 1 · compactions <= 3 · failed snapshots <= 1 · window <= 2 · automatic compaction · buffered disk",
];

fn dead_messages_have_no_effect_at_the_start_of_large_worlds(share: Share) {
    for bounds in share.of(LARGE) {
        let mut audit = Audit::new(bounds, None);
        audit.search(20_000).unwrap_or_else(|why| panic!("{bounds}: {why}"));
    }
}
long_test!(dead_messages_have_no_effect_at_the_start_of_large_worlds);

fn dead_messages_have_no_effect_on_random_walks(share: Share) {
    for bounds in share.of(LARGE) {
        let mut audit = Audit::new(bounds, None);
        audit.walk(60, 150).unwrap_or_else(|why| panic!("{bounds}: {why}"));
        assert!(REPLIES.iter().all(|kind| audit.checked.contains(kind)), "{bounds}: {:?}", audit.checked);
    }
}
long_test!(dead_messages_have_no_effect_on_random_walks);

/// Returns all states of the servers that a world can reach, ignoring the messages in flight, and the number of all
/// states.
fn states_of_servers(bounds: &str, remove_dead: bool) -> (HashSet<u64>, usize) {
    let setup = Setup { remove_dead, ..Setup::new(bounds.parse().expect("bounds")) };
    let model = RaftModel::new(setup);
    let mut seen = HashSet::from([digest(&model.initial())]);
    let mut stack = vec![model.initial()];
    let mut states = HashSet::new();
    while let Some(state) = stack.pop() {
        let mut hasher = DefaultHasher::new();
        for server in state.servers() {
            (&server.driver, &server.disk, &server.received).hash(&mut hasher);
        }
        states.insert(hasher.finish());
        stack.extend(
            model
                .successors(&state)
                .into_iter()
                .map(|(_, next)| next)
                .filter(|next| seen.insert(digest(next))),
        );
    }
    (states, seen.len())
}

#[test]
fn removing_dead_messages_loses_no_server_state() {
    for bounds in [
        "3 servers · terms <= 1 · proposals <= 1",
        "3 servers · terms <= 1 · crashes <= 1",
        "3 servers · terms <= 1 · crashes <= 1 · buffered disk",
        "3 servers · terms <= 1 · bag network",
        "2 servers · terms <= 3",
        "2 servers · terms <= 1 · timeouts <= 1 · proposals <= 3 · window <= 3",
        "2 servers · 1 initial voters · terms <= 1 · timeouts <= 1 · proposals <= 1 · retries <= 1 · changes <= 1 · compactions <= 1 · window <= 2",
        "2 servers · terms <= 2 · crashes <= 1 · buffered disk",
        "3 servers · terms <= 1 · check-quorum",
        "2 servers · terms <= 1 · crashes <= 1 · buffered disk · pre-vote",
    ] {
        let (with, all) = states_of_servers(bounds, false);
        let (without, fewer) = states_of_servers(bounds, true);
        assert!(
            with == without,
            "{bounds}: {} states with dead messages, {} without",
            with.len(),
            without.len()
        );
        assert!(fewer < all, "{bounds}: nothing was removed from {all} states");
    }
}

/// Bounds in which weakenings have an effect: all causes, and both kinds of disk.
const WEAKENED: [&str; 8] = [
    "2 servers · terms <= 3 · proposals <= 1 · resends <= 1 · crashes <= 1 · faults <= 1",
    "3 servers · terms <= 2 · timeouts <= 3 · proposals <= 1 · heartbeats <= 1 · crashes <= 1 · faults <= 1",
    "3 servers · terms <= 3 · proposals <= 1 · heartbeats <= 1 · crashes <= 1 · faults <= 1 · entries per message <= 2",
    "3 servers · terms <= 2 · proposals <= 1 · heartbeats <= 1 · crashes <= 1 · faults <= 1 · buffered disk",
    "3 servers · terms <= 2 · proposals <= 1 · heartbeats <= 1 · crashes <= 1 · pre-vote · check-quorum · disregard-votes",
    "3 servers · 2 initial voters · terms <= 2 · timeouts <= 2 · proposals <= 1 · retries <= 2 · crashes <= 1 · faults <= 1 · changes <= 3 · compactions <= 2 · buffered disk",
    "3 servers · terms <= 2 · timeouts <= 2 · heartbeats <= 1 · crashes <= 1 · faults <= 1 · transfers <= 1 · reads <= 2 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
    "3 servers · terms <= 1 · timeouts <= 1 · proposals <= 3 · retries <= 2 · compactions <= 2 · kept entries <= 1 · window <= 2",
];

fn weakenings() -> impl Iterator<Item = Weakening> {
    Rule::ALL.iter().copied().map(Weakening::Rule).chain(HostBug::ALL.map(Weakening::HostBug))
}

fn audit_weakened(weakening: Weakening) -> Result<(), String> {
    for bounds in WEAKENED {
        let mut audit = Audit::new(bounds, Some(weakening));
        audit
            .search(3_000)
            .and_then(|_| audit.walk(60, 80))
            .map_err(|why| format!("{weakening:?}, {bounds}: {why}"))?;
    }
    Ok(())
}

fn dead_messages_have_no_effect_in_weakened_worlds(share: Share) {
    let failed: Vec<_> = share
        .of_many(weakenings().filter(|weakening| dead_is_sound_for(Some(*weakening))))
        .filter_map(|weakening| audit_weakened(weakening).err())
        .collect();
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}
long_test!(dead_messages_have_no_effect_in_weakened_worlds);

/// The audit can fail: it detects every weakening that is known to revive dead messages.
#[test]
fn the_audit_detects_weakenings_that_revive_dead_messages() {
    for weakening in [
        Weakening::Rule(Rule::TermNeverFalls),
        Weakening::Rule(Rule::VotesOfThisTerm),
        Weakening::Rule(Rule::AcksOfThisTerm),
        Weakening::Rule(Rule::MatchNeverFalls),
        Weakening::Rule(Rule::NextAboveMatch),
        Weakening::HostBug(HostBug::WipedServerReturns),
        Weakening::HostBug(HostBug::RewriteAfterError),
        Weakening::HostBug(HostBug::TruncateAppendTorn),
    ] {
        assert!(!dead_is_sound_for(Some(weakening)));
        assert!(audit_weakened(weakening).is_err(), "{weakening:?} passes the audit");
    }
}
