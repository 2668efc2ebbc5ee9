//! Audit of symmetry reduction: a renamed server must do what the original does, in every world and under every
//! weakening.
//!
//! The audit does not rely on the search that uses the reduction. It takes steps with the servers' own code, renames
//! whole worlds, and finds orbits by trying every permutation.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash, Hasher};

use raftlab_actors::{
    Bounds, Event, HostBug, NO_PANIC, PROPERTIES, Property, RaftModel, Renaming, SESSIONS, Seen,
    Server, ServerActor, Setup, State, StepOutput, WITNESSES, Weakening, Witness, actor_id,
    is_dead, server_id,
};
use raftlab_common::random::Rng;
use raftlab_core::{
    Answer, Body, Command, Config, Driver, Durable, Effects, Index, Input, LogId, Message, Names,
    Raft, Rule, ServerId, Term, Time, Timer,
};
use raftlab_engine::Permutation;
use raftlab_testing::{Share, long_test};

/// A function that renames a server. The audit must detect wrong ones.
type Rename = fn(&Renaming, &Server) -> Server;

/// A world in which every step is taken again under every renaming.
struct Audit {
    model: RaftModel,
    actors: Vec<ServerActor>,
    renamings: Vec<Renaming<'static>>,
    rename: Rename,
    /// Hashes of the servers and events that were already checked.
    checked: HashSet<u64>,
    /// Properties that were violated.
    violated: BTreeSet<&'static str>,
}

impl Audit {
    fn new(setup: Setup) -> Audit {
        let actors = actors(&setup);

        // Initial members and servers that join later are not interchangeable with each other.
        let initial_voters = setup.bounds.voters();
        let is_initial = |id| initial_voters.contains(id);
        let keeps_initial_members = |renaming: &Renaming| {
            let mut ids = setup.bounds.ids();
            ids.all(|id| is_initial(id) == is_initial(renaming.id(id)))
        };
        let renamings = all_renamings(&actors)
            .into_iter()
            .filter(keeps_initial_members)
            .collect();

        let model = RaftModel::new(setup);
        Audit {
            model,
            actors,
            renamings,
            rename: |renaming, server| renaming.server(server),
            checked: HashSet::new(),
            violated: BTreeSet::new(),
        }
    }

    fn actor(&self, id: ServerId) -> &ServerActor {
        &self.actors[usize::from(actor_id(id))]
    }

    /// Checks every event that can happen to a server of `state`, even if the budgets no longer allow it. Checks the
    /// state itself if any of these events is new.
    fn check(&mut self, state: &State) -> Result<(), String> {
        let servers = state.servers();
        let mut is_new = false;
        for &server in &servers {
            let mut events = self.events(state, server);
            events.retain(|event| self.checked.insert(digest(&(server, event))));
            if events.is_empty() {
                continue;
            }
            is_new = true;

            let actor = self.actor(server.raft().id());
            let steps: Vec<_> = events
                .iter()
                .map(|event| (event, actor.react(server, event)))
                .collect();
            for renaming in &self.renamings {
                self.check_steps(renaming, server, &steps)?;
            }
        }
        if !is_new {
            return Ok(());
        }

        self.violated.extend(violated(&servers));
        for renaming in &self.renamings {
            let renamed = servers.iter().map(|server| (self.rename)(renaming, server));
            let renamed = renaming.permuted(renamed);
            let renamed: Vec<_> = renamed.iter().collect();
            same_verdicts(&servers, &renamed, self.model.setup().weakening)?;
        }
        Ok(())
    }

    /// Returns all events that can happen to one server of `state`.
    fn events(&self, state: &State, server: &Server) -> Vec<Event> {
        let id = server.raft().id();
        let mut events = Vec::new();
        for envelope in state.messages() {
            if server_id(envelope.dst) == id {
                events.push(Event::Deliver {
                    from: server_id(envelope.src),
                    message: envelope.msg.clone(),
                });
            }
        }

        let actor = self.actor(id);
        events.extend(actor.armed(server).into_iter().map(Event::Tick));
        events.extend(actor.faults(server).into_iter().map(Event::Fault));
        events
    }

    /// Checks that the renamed server does whatever `server` does, with all names replaced. `steps` has events, each
    /// with the state and the output to which it leads at `server`.
    fn check_steps(
        &self,
        renaming: &Renaming,
        server: &Server,
        steps: &[(&Event, (Server, StepOutput))],
    ) -> Result<(), String> {
        let id = renaming.id(server.raft().id());
        let renamed = (self.rename)(renaming, server);
        expect(renamed.raft().id() == id, || {
            format!("{} became {}", server.raft(), renamed.raft())
        })?;
        let actor = self.actor(server.raft().id());
        let other = self.actor(id);

        // The same events must be possible. Their order has no meaning.
        let mut armed: Vec<_> = actor
            .armed(server)
            .into_iter()
            .map(|tick| renaming.tick(tick))
            .collect();
        let mut other_armed = other.armed(&renamed);
        armed.sort_unstable();
        other_armed.sort_unstable();
        let is_equal = armed == other_armed && actor.faults(server) == other.faults(&renamed);
        expect(is_equal, || {
            format!(
                "different events can happen to {} and {}",
                renamed.raft(),
                server.raft()
            )
        })?;

        for (event, (after, output)) in steps {
            // Each must lead to the same state,
            let same = renamed_event(renaming, event);
            let (other_after, other_output) = other.react(&renamed, &same);
            let expected = (self.rename)(renaming, after);
            expect(other_after == expected, || {
                format!(
                    "{event:?} makes {after:?} of {server:?}, and {same:?} makes {other_after:?} of {renamed:?}"
                )
            })?;

            // have the same output,
            let sent = output
                .sent
                .iter()
                .map(|(to, message)| (renaming.id(*to), renaming.message(message)));
            let written: Vec<_> = output
                .written
                .iter()
                .map(|write| write.renamed(renaming))
                .collect();
            let is_equal = by_receiver(sent) == by_receiver(other_output.sent)
                && written == other_output.written;
            expect(is_equal, || {
                format!("at {server:?}, {event:?} does {output:?}, and {same:?} does not")
            })?;

            // and look the same to witnesses and to the removal of dead messages.
            let same_witnesses = seen_in(server, after) == seen_in(&renamed, &other_after);
            let same_deadness =
                delivers_dead_message(server, event) == delivers_dead_message(&renamed, &same);
            expect(same_witnesses && same_deadness, || {
                format!("{event:?} at {server:?} differs from {same:?} at {renamed:?}")
            })?;
        }
        Ok(())
    }

    /// Checks worlds breadth first, at most `limit`.
    fn search(&mut self, limit: usize) -> Result<(), String> {
        let mut seen = HashSet::from([digest(&self.model.initial())]);
        let mut queue = VecDeque::from([self.model.initial()]);
        for _ in 0..limit {
            let Some(state) = queue.pop_front() else {
                break;
            };
            self.check(&state)?;
            for (_, next) in self.model.successors(&state) {
                if seen.insert(digest(&next)) {
                    queue.push_back(next);
                }
            }
        }
        Ok(())
    }

    /// Checks the worlds on random walks.
    fn walk(&mut self, walks: u64, steps_max: usize) -> Result<(), String> {
        for seed in 0..walks {
            let mut random = Rng::for_walk(seed, 0);
            let mut state = self.model.initial();
            for _ in 0..steps_max {
                self.check(&state)
                    .map_err(|why| format!("walk {seed}: {why}"))?;
                let mut successors = self.model.successors(&state);
                if successors.is_empty() {
                    break;
                }
                state = successors.swap_remove(random.below(successors.len())).1;
            }
        }
        Ok(())
    }
}

fn setup(bounds: &str) -> Setup {
    Setup::new(bounds.parse::<Bounds>().expect("bounds"))
}

fn actors(setup: &Setup) -> Vec<ServerActor> {
    let ids = setup.bounds.ids();
    ids.map(|id| ServerActor::new(id, setup)).collect()
}

fn expect(holds: bool, why: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(why()) }
}

/// Sorts messages by receiver, and keeps their order per receiver. Only that order matters to a queue.
fn by_receiver(sent: impl IntoIterator<Item = (ServerId, Message)>) -> Vec<(ServerId, Message)> {
    let mut sent: Vec<_> = sent.into_iter().collect();
    sent.sort_by_key(|(to, _)| *to);
    sent
}

fn delivers_dead_message(server: &Server, event: &Event) -> bool {
    matches!(event, Event::Deliver { from, message } if is_dead(server, *from, message))
}

/// Returns which witnesses a server's step shows.
fn seen_in(before: &Server, after: &Server) -> Vec<bool> {
    let seen = |witness: &Witness| match witness.seen {
        Seen::One(seen) => seen(after),
        Seen::Step(seen) => seen(before, after),
        Seen::All(_) | Seen::Term(_) | Seen::WithTwoLeaders(_) => false,
    };
    WITNESSES.iter().copied().map(seen).collect()
}

/// Checks that properties and witnesses give the same result for servers and their renamed copies.
fn same_verdicts(
    servers: &[&Server],
    renamed: &[&Server],
    weakening: Option<Weakening>,
) -> Result<(), String> {
    expect(violated(servers) == violated(renamed), || {
        format!(
            "{:?} violated in {servers:?}, but {:?} in {renamed:?}",
            violated(servers),
            violated(renamed)
        )
    })?;

    // Witnesses are not used in weakened worlds. If two leaders share a term there, one witness depends on the order
    // of names (see `older_term_waits`).
    if weakening.is_some() {
        return Ok(());
    }
    for witness in WITNESSES {
        if let Seen::All(seen) = witness.seen
            && seen(servers) != seen(renamed)
        {
            return Err(format!(
                "{} in one of {servers:?} and {renamed:?}",
                witness.name
            ));
        }
    }
    Ok(())
}

/// Returns the names of the violated properties.
fn violated(servers: &[&Server]) -> Vec<&'static str> {
    let checked = Property::all().filter(|property| !property.is_liveness());
    checked
        .filter(|property| property.holds(servers).is_err())
        .map(|property| property.name)
        .collect()
}

/// Returns the hash of a value. A set of hashes needs less memory than a set of worlds.
fn digest<T: Hash>(value: &T) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Takes `n1` through all roles, and returns the effects of each step. Every server name in the inputs is first
/// replaced according to `names`, so `config` must be that of the renamed `n1`.
fn effects_in_all_roles(names: &Renaming, config: Config) -> Vec<Effects> {
    let command = || Input::Propose(names.command(&Command::new(b"x=1")));
    let receive = |from, term, body| Input::Receive {
        from: names.id(ServerId(from)),
        message: names.message(&Message {
            term: Term(term),
            body,
        }),
    };
    let heartbeat = Body::append_entries(LogId::ZERO, Vec::new(), Index(0));
    let inputs = [
        // n1 follows n2 in term 1, and so refuses a command.
        receive(2, 1, heartbeat),
        command(),
        // n1 wins term 2 with the vote of n3, and accepts a command.
        Input::Timeout(Timer::Election),
        receive(3, 2, Body::VoteReply { granted: true }),
        command(),
    ];

    // The disk confirms the writes of each step at once. That confirmation is a step with effects of its own.
    let (mut raft, start) = Raft::recover(config, Durable::default());
    let mut all = vec![start];
    for input in inputs {
        let effects = raft.step(Time::default(), input);
        let Ok(outbox) = effects.clone().persist(|_| Ok::<(), Infallible>(()));
        let confirmed = outbox
            .persisted
            .map(|output| raft.step(Time::default(), Input::Persisted(output)));
        all.push(effects);
        all.extend(confirmed);
    }
    all
}

/// Tests parts of [`Effects`] that no state of the model contains: early messages, timers and answers.
#[test]
fn all_parts_of_effects_are_renamed() {
    let Setup { bounds, .. } = setup(WITHOUT_DEAD_MESSAGES[0]);
    let renamings = all_renamings(&actors(&setup(WITHOUT_DEAD_MESSAGES[0])));
    let effects = |renaming: &Renaming| {
        effects_in_all_roles(renaming, bounds.config(renaming.id(ServerId(1)), None))
    };
    let parts = |mut effects: Effects| {
        effects.restart.sort_unstable();
        (by_receiver(effects.take_at_once()), effects)
    };

    let original = effects(&renamings[0]);
    let refused = Some(Answer::NotLeader {
        leader: Some(ServerId(2)),
    });
    assert!(
        original.iter().any(|effects| effects.answer == refused),
        "n1 was never a follower"
    );
    assert!(
        original
            .iter()
            .any(|effects| effects.clone().take_at_once().len() == 2),
        "n1 was never the leader"
    );

    for renaming in &renamings {
        let renamed = original
            .iter()
            .map(|effects| parts(effects.renamed(renaming)));
        let other: Vec<_> = effects(renaming).into_iter().map(parts).collect();
        assert_eq!(renamed.collect::<Vec<_>>(), other);
    }
}

/// Small worlds for a complete search: the first ones with dead messages, the others without.
const WITH_DEAD_MESSAGES: [&str; 6] = [
    "3 servers · terms <= 1 · commands <= 1",
    "3 servers · terms <= 1 · crashes <= 1",
    "3 servers · terms <= 1 · crashes <= 1 · buffered disk",
    "3 servers · terms <= 1 · ordered network",
    "2 servers · terms <= 3",
    "2 servers · terms <= 2 · commands <= 1 · crashes <= 1 · buffered disk · nonduplicating network",
];
const WITHOUT_DEAD_MESSAGES: [&str; 17] = [
    "3 servers · terms <= 2 · timeouts <= 2",
    "3 servers · terms <= 2 · timeouts <= 2 · commands <= 1",
    "3 servers · terms <= 2 · timeouts <= 2 · crashes <= 1",
    "3 servers · terms <= 1 · pre-vote · check-quorum · disregard-votes",
    "3 servers · terms <= 2 · timeouts <= 1 · transfers <= 1",
    "3 servers · terms <= 1 · changes <= 1",
    "3 servers · terms <= 1 · timeouts <= 1 · reads <= 2",
    "3 servers · terms <= 1 · timeouts <= 1 · reads <= 1 · clock ticks <= 2 · skew <= 1 · lease reads (promise 2, drift 1)",
    "2 servers · terms <= 2 · commands <= 1 · resends <= 1 · crashes <= 1",
    "3 servers · terms <= 1 · timeouts <= 1 · commands <= 1 · retries <= 1 · compactions <= 1",
    "2 servers · terms <= 1 · commands <= 1 · retries <= 1 · crashes <= 1 · compactions <= 1 · buffered disk",
    "2 servers · terms <= 2 · changes <= 2 · compactions <= 1",
    "3 servers · 2 initial voters · terms <= 1 · timeouts <= 1 · changes <= 2",
    "3 servers · terms <= 1 · timeouts <= 1 · commands <= 2 · announcements <= 1 · window <= 2",
    "3 servers · terms <= 1 · timeouts <= 1 · commands <= 1 · groups <= 1 · retries <= 1 · compactions <= 1 · kept entries <= 1",
    "3 servers · terms <= 1 · timeouts <= 1 · commands <= 1 · buffered disk · inline writes",
    "3 servers · terms <= 1 · timeouts <= 1 · commands <= 1 · retries <= 1 · compactions <= 1 · automatic compaction · buffered disk",
];

fn servers_are_interchangeable_in_small_worlds(share: Share) {
    let with = WITH_DEAD_MESSAGES.map(|bounds| Setup {
        remove_dead: false,
        ..setup(bounds)
    });
    for setup in share.of(with.into_iter().chain(WITHOUT_DEAD_MESSAGES.map(setup))) {
        let bounds = setup.bounds.clone();
        let mut audit = Audit::new(setup);
        audit
            .search(usize::MAX)
            .unwrap_or_else(|why| panic!("{bounds}: {why}"));
    }
}
long_test!(servers_are_interchangeable_in_small_worlds);

/// Worlds that are too large for a complete search.
const LARGE: [&str; 4] = [
    "3 servers · terms <= 3 · commands <= 2 · heartbeats <= 1 · retries <= 1 · crashes <= 2 · entries per message <= 2 · nonduplicating network",
    "3 servers · terms <= 3 · commands <= 1 · heartbeats <= 1 · crashes <= 2 · buffered disk",
    "4 servers · terms <= 2 · commands <= 1 · crashes <= 1 · buffered disk · ordered network",
    "3 servers · terms <= 3 · commands <= 1 · heartbeats <= 1 · crashes <= 1 · buffered disk · pre-vote · check-quorum · disregard-votes",
];

fn servers_are_interchangeable_in_large_worlds(share: Share) {
    for bounds in share.of(LARGE) {
        let mut audit = Audit::new(Setup {
            remove_dead: false,
            ..setup(bounds)
        });
        let checked = audit.search(3_000).and_then(|()| audit.walk(60, 100));
        checked.unwrap_or_else(|why| panic!("{bounds}: {why}"));
    }
}
long_test!(servers_are_interchangeable_in_large_worlds);

/// Bounds in which weakenings have an effect: all causes, and both kinds of disk.
const WEAKENED: [&str; 4] = [
    "3 servers · terms <= 2 · timeouts <= 3 · heartbeats <= 1 · crashes <= 1 · faults <= 1 · transfers <= 1 · reads <= 2 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
    "2 servers · terms <= 3 · commands <= 1 · resends <= 1 · heartbeats <= 1 · crashes <= 1 · faults <= 1",
    "3 servers · terms <= 3 · commands <= 2 · heartbeats <= 1 · crashes <= 1 · faults <= 1 · entries per message <= 2",
    "3 servers · terms <= 3 · commands <= 2 · heartbeats <= 1 · crashes <= 1 · faults <= 1 · buffered disk",
];

/// Small worlds for weakenings that break a property only after more steps than a short walk has: a new leader reads
/// before it has committed anything, it counts a reply to an earlier leadership, it compacts what a follower needs, or it
/// is deposed while a read waits. The last three need features that [`WEAKENED`] lacks.
const SEARCHED: [(Rule, &str); 7] = [
    (
        Rule::DeposedLeaderRefusesReads,
        "2 servers · terms <= 2 · timeouts <= 2 · reads <= 1",
    ),
    (
        Rule::NeededEntriesKept,
        "3 servers · terms <= 1 · timeouts <= 1 · compactions <= 1 · kept entries <= 1",
    ),
    (
        Rule::ReadAfterOwnCommit,
        "2 servers · terms <= 2 · timeouts <= 2 · reads <= 1",
    ),
    (Rule::AcksOfThisTerm, "2 servers · terms <= 3"),
    (Rule::PreVoteFirst, "3 servers · terms <= 1 · pre-vote"),
    (
        Rule::LeaderHearsMajority,
        "3 servers · terms <= 1 · timeouts <= 1 · check-quorum",
    ),
    (
        Rule::RetryAsksForReply,
        "3 servers · terms <= 1 · timeouts <= 1 · commands <= 1 · retries <= 1",
    ),
];

fn weakenings() -> impl Iterator<Item = Weakening> {
    Rule::ALL
        .iter()
        .copied()
        .map(Weakening::Rule)
        .chain(HostBug::ALL.map(Weakening::HostBug))
}

/// Audits every weakened world, and returns the properties that were violated. If `focus` is given, other step
/// properties are not checked.
fn audit_weakened(share: Share, focus: Option<&'static Property>) -> BTreeSet<&'static str> {
    let mut violated = BTreeSet::new();
    for weakening in share.of_many(weakenings().map(Some)) {
        for bounds in WEAKENED {
            let mut audit = Audit::new(Setup {
                weakening,
                focus: Vec::from_iter(focus),
                remove_dead: false,
                ..setup(bounds)
            });
            let checked = audit.search(300).and_then(|()| audit.walk(20, 60));
            checked.unwrap_or_else(|why| panic!("{weakening:?}, {bounds}: {why}"));
            violated.append(&mut audit.violated);
        }
    }
    violated
}

fn servers_are_interchangeable_in_weakened_worlds(share: Share) {
    let all = PROPERTIES
        .iter()
        .chain(SESSIONS)
        .map(|property| property.name);
    let all: BTreeSet<_> = all.collect();
    let is_everything = share == Share::All;

    let mut violated = audit_weakened(share, None);
    for (rule, bounds) in SEARCHED {
        let weakening = Some(Weakening::Rule(rule));
        // This rule matters only for acknowledgements that a correct core ignores.
        let remove_dead = rule != Rule::AcksOfThisTerm;
        // Without this rule, a server would violate a step property and stop, before it could answer a stale read.
        let focus = Property::named("Linearizability of reads")
            .filter(|_| rule == Rule::ReadAfterOwnCommit);
        let mut audit = Audit::new(Setup {
            weakening,
            focus: Vec::from_iter(focus),
            remove_dead,
            ..setup(bounds)
        });
        audit
            .search(usize::MAX)
            .unwrap_or_else(|why| panic!("{bounds}: {why}"));
        violated.append(&mut audit.violated);
    }

    assert!(
        all.is_subset(&violated) || !is_everything,
        "equal verdicts prove nothing for properties that always hold: {:?}",
        &all - &violated
    );
}
long_test!(servers_are_interchangeable_in_weakened_worlds);

/// Normally a server stops after it violates a step property. Here it continues.
fn servers_are_interchangeable_after_a_violated_step_property(share: Share) {
    audit_weakened(share, Property::named(NO_PANIC));
}
long_test!(servers_are_interchangeable_after_a_violated_step_property);

/// Worlds, with their numbers of states and of orbits.
const ORBITS: &[(&str, usize, usize)] = &[
    (
        "2 servers · terms <= 2 · commands <= 1 · ordered network",
        414,
        213,
    ),
    ("3 servers · terms <= 1", 158, 31),
    ("3 servers · terms <= 1 · commands <= 1", 623, 111),
    ("3 servers · terms <= 1 · heartbeats <= 1", 698, 124),
    (
        "3 servers · terms <= 1 · timeouts <= 1 · reads <= 1 · clock ticks <= 1 · skew <= 1 · lease reads (promise 2, drift 1)",
        16_547,
        2_793,
    ),
    ("3 servers · terms <= 1 · crashes <= 1", 652, 121),
    (
        "3 servers · terms <= 1 · crashes <= 1 · buffered disk",
        4_329,
        753,
    ),
    ("3 servers · terms <= 1 · ordered network", 4_075, 704),
    (
        "3 servers · terms <= 2 · timeouts <= 2 · nonduplicating network",
        13_462,
        2_253,
    ),
    ("4 servers · terms <= 1", 1_004, 66),
];

/// Searches the world of `setup`, or its first `limit` states, and finds the orbits by trying every renaming. An
/// orbit is a set of states that differ only in the names of the servers.
///
/// Returns the numbers of states and orbits. Fails if a state of an orbit was not reached, or if the states of one
/// orbit differ in their verdicts or successors. `limit` exists only to test that an incomplete search fails.
fn orbits(setup: Setup, limit: usize) -> Result<(usize, usize), String> {
    let renamings = all_renamings(&actors(&setup));
    let weakening = setup.weakening;
    let model = RaftModel::new(setup);

    let mut seen = HashSet::from([digest(&model.initial())]);
    let mut queue = VecDeque::from([model.initial()]);
    // For each visited state, the hashes of all its renamings. The first renaming changes nothing, so the first hash is
    // that of the state itself.
    let mut orbit_of_each_state = Vec::new();
    while orbit_of_each_state.len() < limit
        && let Some(state) = queue.pop_front()
    {
        let successors: Vec<_> = model
            .successors(&state)
            .into_iter()
            .map(|(_, next)| next)
            .collect();

        // Each renamed copy of the state must have the same verdicts, and the renamed successors.
        let mut orbit = Vec::new();
        for renaming in &renamings {
            let renamed = state.renamed(renaming);
            same_verdicts(&state.servers(), &renamed.servers(), weakening)?;
            let expected: BTreeSet<_> = successors
                .iter()
                .map(|next| digest(&next.renamed(renaming)))
                .collect();
            let actual: BTreeSet<_> = model
                .successors(&renamed)
                .iter()
                .map(|(_, next)| digest(next))
                .collect();
            expect(expected == actual, || {
                format!("{state:?} has other successors than {renamed:?}")
            })?;
            orbit.push(digest(&renamed));
        }
        expect(orbit[0] == digest(&state), || {
            format!("the renaming that changes nothing changed {state:?}")
        })?;

        orbit_of_each_state.push(orbit);
        queue.extend(
            successors
                .into_iter()
                .filter(|next| seen.insert(digest(next))),
        );
    }

    // The search must have reached each renamed copy by itself.
    let states: HashSet<_> = orbit_of_each_state.iter().map(|orbit| orbit[0]).collect();
    let missing = orbit_of_each_state
        .iter()
        .flatten()
        .filter(|state| !states.contains(state))
        .count();
    expect(missing == 0, || {
        format!("{missing} renamed states were not reached")
    })?;

    // Each orbit is listed once for each of its states. Count it only at the state with the smallest hash.
    let is_representative = |orbit: &&Vec<u64>| orbit.iter().min() == orbit.first();
    let sizes: Vec<_> = orbit_of_each_state
        .iter()
        .filter(is_representative)
        .map(|orbit| orbit.iter().collect::<HashSet<_>>().len())
        .collect();
    expect(sizes.iter().sum::<usize>() == states.len(), || {
        "the sizes of the orbits do not add up".to_string()
    })?;
    Ok((states.len(), sizes.len()))
}

fn orbits_are_complete(share: Share) {
    for (bounds, states, found) in share.of(ORBITS) {
        let counted =
            orbits(setup(bounds), usize::MAX).unwrap_or_else(|why| panic!("{bounds}: {why}"));
        assert_eq!(counted, (*states, *found), "{bounds}");
    }
}
long_test!(orbits_are_complete);

/// The audit can fail: it detects a search that stops too early.
#[test]
fn orbits_of_an_incomplete_search_are_incomplete() {
    let cut = orbits(setup(ORBITS[1].0), 100);
    assert!(
        cut.as_ref().is_err_and(|why| why.contains("not reached")),
        "{cut:?}"
    );
}

/// Renames servers, but not the names in commands.
struct WithoutCommands<'a>(&'a Renaming<'a>);

impl Names for WithoutCommands<'_> {
    fn id(&self, id: ServerId) -> ServerId {
        self.0.id(id)
    }

    fn command(&self, command: &Command) -> Command {
        command.clone()
    }
}

/// Wrong renamings, each with a world and a weakening in which the audit detects it.
const WRONG: &[(&str, &str, Option<Weakening>, Rename)] = &[
    (
        "the vote on disk is not renamed",
        WITHOUT_DEAD_MESSAGES[0],
        None,
        |renaming, server| {
            let mut renamed = renaming.server(server);
            renamed.disk_mut().voted_for = server.disk.voted_for;
            renamed
        },
    ),
    (
        "commands are not renamed",
        WITHOUT_DEAD_MESSAGES[1],
        None,
        |renaming, server| {
            let config = renaming.server(server).raft().config().clone();
            server.renamed(config.into(), &WithoutCommands(renaming))
        },
    ),
    (
        "pending writes are not renamed",
        WITH_DEAD_MESSAGES[2],
        None,
        |renaming, server| Server {
            writing: server.writing.clone(),
            ..renaming.server(server)
        },
    ),
    (
        "the state machine is not renamed",
        WITHOUT_DEAD_MESSAGES[8],
        None,
        |renaming, server| Server {
            machine: server.machine.clone(),
            ..renaming.server(server)
        },
    ),
    (
        "ghost variables are not renamed",
        WITH_DEAD_MESSAGES[0],
        None,
        |renaming, server| Server {
            ghosts: server.ghosts.clone(),
            ..renaming.server(server)
        },
    ),
    (
        "a postponed vote request is not renamed",
        WEAKENED[2],
        Some(Weakening::HostBug(HostBug::VoteCheckTornFromGrant)),
        |renaming, server| Server {
            postponed: server.postponed.clone(),
            ..renaming.server(server)
        },
    ),
    (
        "memory is replaced by the disk",
        WITHOUT_DEAD_MESSAGES[0],
        None,
        |renaming, server| {
            let renamed = renaming.server(server);
            let (raft, _) = Raft::recover(renamed.raft().config().clone(), (*renamed.disk).clone());
            Server {
                driver: Driver::resume(raft),
                ..renamed
            }
        },
    ),
];

/// The audit can fail: it detects every renaming that leaves something out.
#[test]
fn the_audit_detects_incomplete_renamings() {
    for (name, bounds, weakening, rename) in WRONG {
        let setup = Setup {
            weakening: *weakening,
            ..setup(bounds)
        };
        let mut audit = Audit::new(setup.clone());
        assert_eq!(
            audit.search(3_000).and(audit.walk(20, 80)),
            Ok(()),
            "{name}: the audit rejects the correct renaming"
        );

        let mut audit = Audit {
            rename: *rename,
            ..Audit::new(setup)
        };
        assert!(
            audit.search(3_000).and(audit.walk(20, 80)).is_err(),
            "{name}: the audit accepts the wrong renaming"
        );
    }
}

/// The audit can fail: it detects a server that behaves differently from the others.
#[test]
fn the_audit_detects_a_server_that_differs() {
    let sound = setup(WITH_DEAD_MESSAGES[1]);
    let faulty = Setup {
        weakening: Some(Weakening::HostBug(HostBug::VoteNotPersisted)),
        ..sound.clone()
    };
    let mut audit = Audit::new(sound);
    audit.actors[0] = actors(&faulty).swap_remove(0);
    assert!(
        audit.search(usize::MAX).is_err(),
        "n1 loses its votes, but the audit accepts it"
    );
}

/// Returns all n! renamings of these servers. The first one changes nothing.
fn all_renamings(servers: &[ServerActor]) -> Vec<Renaming<'static>> {
    let servers = &*servers.to_vec().leak();
    let all = Permutation::all_of(0..servers.len(), servers.len());
    all.iter()
        .map(|by| Renaming::of(servers, by.places()))
        .collect()
}

/// Returns the event that happens to the renamed server when `event` happens to the original.
fn renamed_event(renaming: &Renaming, event: &Event) -> Event {
    match event {
        Event::Deliver { from, message } => Event::Deliver {
            from: renaming.id(*from),
            message: renaming.message(message),
        },
        Event::Tick(tick) => Event::Tick(renaming.tick(*tick)),
        Event::Fault(fault) => Event::Fault(*fault),
    }
}
