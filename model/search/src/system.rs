//! The model as our engine sees it: what each property reads, and its budgets, dead messages, terms and symmetry.

use std::borrow::Cow;

use raftlab_actors::occasion::Occasion;
use raftlab_actors::{
    Action, Allowed, Check, LastStep, Property, RaftModel, Renaming, Seen, Server, ServerActor,
    Tick, WATCHED_MAX, Witness, at, budgets, server_id,
};
use raftlab_core::{Message, Term};
use raftlab_engine::{
    Moved, PROPERTIES_MAX, Permutation, Property as EngineProperty, Reads, System, Terms,
};
use stateright::Expectation;
use stateright::actor::{ActorModel, Envelope, Id, Out};

// The engine needs a place for each situation, and one for the properties of each scope.
const _: () = assert!(WATCHED_MAX + Scope::NAMED.len() <= PROPERTIES_MAX);

/// A [`RaftModel`] that our engine can [explore](raftlab_engine::explore).
pub struct RaftSystem {
    model: RaftModel,
    removes_dead: bool,
    has_term_order: bool,
}

impl RaftSystem {
    /// Returns the system of a model, which shares its counters with that model.
    pub fn of(model: &RaftModel) -> RaftSystem {
        RaftSystem {
            model: model.clone(),
            removes_dead: model.setup().removes_dead(),
            has_term_order: model.setup().why_not_in_term_order().is_none(),
        }
    }

    fn actors(&self) -> &[ServerActor] {
        &self.model.actor_model().actors
    }

    fn renaming(&self, by: &Permutation) -> Renaming<'_> {
        Renaming::of(self.actors(), by.places())
    }
}

impl System for RaftSystem {
    type Actor = ServerActor;
    type Config = ();
    type History = ();

    fn model(&self) -> &ActorModel<ServerActor> {
        self.model.actor_model()
    }

    fn properties(&self) -> Vec<EngineProperty<RaftSystem>> {
        let servers = self.actors().len();
        let allowed = &self.model.setup().allowed;
        let judged: Vec<_> = self.model.setup().judged().collect();

        // Bounds with several features can need more properties than the engine supports. In that case, all that read
        // the same are merged into one. A replay tells which of them is violated.
        let is_crowded = judged.len() + self.model.setup().watched().count() > PROPERTIES_MAX;
        let mut properties = Vec::new();
        if is_crowded {
            for (scope, name) in Scope::NAMED {
                let mut merged = judged.clone();
                merged.retain(|property| Scope::of(property, servers) == scope);
                if !merged.is_empty() {
                    properties.push(engine_property(name, scope, merged, allowed.clone()));
                }
            }
        } else {
            for property in judged {
                let scope = Scope::of(property, servers);
                properties.push(engine_property(
                    property.name,
                    scope,
                    vec![property],
                    allowed.clone(),
                ));
            }
        }

        properties.extend(self.model.setup().watched().map(witnessed));
        properties
    }

    fn has_boundary(&self) -> bool {
        false
    }

    fn remembers_last_message(&self) -> bool {
        false
    }

    fn budgets(&self) -> Vec<u32> {
        self.model.limits().to_vec()
    }

    fn cause(&self, action: &Action) -> Option<usize> {
        budgets::cause(&self.model.setup().bounds, action)
    }

    fn causes(&self) -> Vec<usize> {
        budgets::causes(&self.model.setup().bounds)
    }

    fn spend(&self, budgets: &[u32], cause: usize, spent: &mut [u32]) -> bool {
        budgets::spend(budgets, self.model.setup().bounds.max_skew, cause, spent)
    }

    fn note_spent(&self, spent: &[u32]) {
        self.model.counters().note_spent(spent);
    }

    fn observation(&self, before: &Server, after: &Server) -> Option<u32> {
        self.model.acknowledges(before, after)
    }

    fn record_observation(&self, news: u32, spent: &mut [u32]) {
        budgets::record(news, spent);
    }

    fn permute_spent(&self, spent: &[u32], by: &Permutation) -> Vec<u32> {
        budgets::permuted(spent, |position| by.place(position))
    }

    fn kinds(&self) -> usize {
        Occasion::COUNT
    }

    fn kind(&self, server: Option<&Server>, action: &Action) -> usize {
        Occasion::position(server, action)
    }

    fn is_dead(&self, _: Id, state: &Server, sender: Id, message: &Message) -> bool {
        self.model.setup().drops(state, server_id(sender), message)
    }

    fn removes_dead(&self) -> bool {
        self.removes_dead
    }

    fn ignores_all(&self, receiver: Id, state: &Server, messages: &[&Envelope<Message>]) -> bool {
        let messages = messages
            .iter()
            .map(|envelope| (server_id(envelope.src), &envelope.msg));
        self.actors()[usize::from(receiver)].ignores_all(state, messages)
    }

    fn note_not_dead(&self, state: &Server, envelope: &Envelope<Message>) {
        self.model.keep(state, &envelope.msg);
    }

    fn terms(&self) -> Option<&dyn Terms<ServerActor>> {
        self.has_term_order.then_some(self)
    }

    fn symmetries(&self) -> Vec<Permutation> {
        let servers = self.actors().len();
        let initial_voters = self.model.setup().bounds.initial_voters.unwrap_or(servers);

        if !self.model.setup().tolerated().symmetry {
            return vec![Permutation::identity(servers)];
        }

        // A server of the initial cluster knows the initial configuration, one that joins does not. The two kinds
        // are not interchangeable.
        let keeps_initial_cluster = |permutation: &Permutation| {
            let mut new_places = permutation.places().iter().take(initial_voters);
            new_places.all(|place| *place < initial_voters)
        };
        // A stable leader differs from the others, too.
        let first_follower = usize::from(self.model.setup().bounds.has_stable_leader);
        Permutation::all_of(first_follower..servers, servers)
            .into_iter()
            .filter(keeps_initial_cluster)
            .collect()
    }

    fn permute_state(&self, _: Id, server: &Server, by: &Permutation) -> Server {
        self.renaming(by).server(server)
    }

    fn permute_timer(&self, tick: &Tick, by: &Permutation) -> Tick {
        self.renaming(by).tick(*tick)
    }

    fn permute_message(&self, message: &Message, by: &Permutation) -> Message {
        self.renaming(by).message(message)
    }
}

impl Terms<ServerActor> for RaftSystem {
    fn of_state(&self, server: &Server) -> u64 {
        server.raft().term().0
    }

    fn of_message(&self, message: &Message) -> u64 {
        message.term.0
    }

    fn enter(&self, id: Id, server: &mut Cow<Server>, term: u64, out: &mut Out<ServerActor>) {
        self.actors()[usize::from(id)].enter_term(server, Term(term), out);
    }

    fn outlives_term(&self, message: &Message) -> bool {
        self.model.setup().outlives_term(message)
    }
}

/// The servers that a property reads at once. The engine evaluates it once for each combination of their states.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    One,
    Pair,
    All,
    /// All servers, and the last step.
    Transition,
}

impl Scope {
    /// Each scope, with the name under which its properties are merged.
    const NAMED: [(Scope, &str); 4] = [
        (Scope::One, "all properties of a single server"),
        (Scope::Pair, "all properties of two servers"),
        (Scope::All, "all properties of the whole cluster"),
        (Scope::Transition, "all properties of the cluster's steps"),
    ];

    fn of(property: &Property, servers: usize) -> Scope {
        match property.check {
            // The only server of a cluster forms a pair with itself.
            Check::Pair(_) if servers == 1 => Scope::One,
            Check::Pair(_) => Scope::Pair,
            Check::Never(condition) if condition.reads_steps() => Scope::Transition,
            Check::Never(condition) if condition.servers_read() == Some(1) => Scope::One,
            Check::Never(condition) if condition.servers_read() == Some(2) => Scope::Pair,
            Check::All(_) | Check::Liveness(_) | Check::Never(_) => Scope::All,
            // Step properties were checked when the step was taken, and the result is stored in the server.
            Check::One(_)
            | Check::Step(_)
            | Check::Recovery(_)
            | Check::Core(_)
            | Check::NoPanic => Scope::One,
        }
    }
}

/// Combines `properties` into one property of the engine, which holds if all of them hold, or are `allowed` not to.
///
/// All of them must have this `scope`, which says what they read: one server, a pair, all servers, or all servers and
/// the last step. The engine evaluates a property only once for each combination of the states that it reads.
fn engine_property(
    name: &'static str,
    scope: Scope,
    properties: Vec<&'static Property>,
    allowed: Allowed,
) -> EngineProperty<RaftSystem> {
    let all_hold = |properties: &[&Property], servers: &[&Server], allowed: &Allowed| {
        properties
            .iter()
            .all(|property| property.passes(servers, allowed))
    };
    let reads = match scope {
        Scope::One => Reads::One(Box::new(move |_, server: &Server| {
            all_hold(&properties, &[server], &allowed)
        })),
        // The engine asks for both orders of a pair, so checking one order here is enough.
        Scope::Pair => Reads::Pair(Box::new(
            move |(_, first): (Id, &Server), (_, second): (Id, &Server)| {
                properties.iter().all(|property| {
                    let is_violated = match property.check {
                        Check::Never(forbidden) => forbidden.is_met(&[first, second], None),
                        check => check.is_violated_by_pair(first.observed(), second.observed()),
                    };
                    !is_violated || allowed.excuses(property.name)
                })
            },
        )),
        Scope::All => Reads::All(Box::new(move |servers: &[&Server]| {
            all_hold(&properties, servers, &allowed)
        })),
        // Only `Check::Never` properties have this scope. Each names a condition that must never be met.
        Scope::Transition => Reads::Transition(Box::new(
            move |servers: &[&Server], moved: Option<Moved<RaftSystem>>| {
                let taken = moved.and_then(|(_, before, action)| Some((before, at(action)?.1)));
                let step = taken
                    .as_ref()
                    .map(|(before, event)| LastStep { before, event });
                properties.iter().all(|property| match property.check {
                    Check::Never(forbidden) => !forbidden.is_met(servers, step),
                    _ => true,
                })
            },
        )),
    };

    EngineProperty {
        expectation: Expectation::Always,
        name,
        reads,
    }
}

/// Returns a witness in the engine's form: a property that must hold in some state.
fn witnessed(witness: &'static Witness) -> EngineProperty<RaftSystem> {
    let reads = match witness.seen {
        Seen::One(_) | Seen::Term(_) => {
            Reads::One(Box::new(|_, server: &Server| witness.is_seen_at(&[server])))
        }
        Seen::Step(seen) => Reads::Step(Box::new(move |_, before: &Server, after: &Server| {
            seen(before, after)
        })),
        Seen::All(_) | Seen::WithTwoLeaders(_) => {
            Reads::All(Box::new(|servers: &[&Server]| witness.is_seen_at(servers)))
        }
    };
    EngineProperty {
        expectation: Expectation::Sometimes,
        name: witness.name,
        reads,
    }
}
