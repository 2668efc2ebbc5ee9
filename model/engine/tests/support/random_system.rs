//! Small random systems of actors that use every feature of stateright's [`ActorModel`]. Engines must agree with
//! stateright on them.
//!
//! Each actor is a table of handlers ([`Table`]). So a system can be printed as its own source code, shrinks handler by
//! handler, and runs fast. [`systems`] generates random systems, [`for_each_system`] the same ones in every run.
//!
//! Some cases are easy to get wrong: handlers that call `to_mut` but change nothing; timers that renew themselves
//! once (stateright ignores that) or twice (it does not); a message sent twice; a choice offered twice; a history
//! that is recorded unchanged; messages to and from actors that do not exist; an initial state outside the boundary;
//! a boundary that reads every field.
//!
//! Panics in handlers and symmetry are not covered. `Network::iter_all` is never called, because it does not terminate
//! on an ordered network.

mod history;
mod notation;
mod properties;
mod strategy;
mod table;

use stateright::actor::{ActorModel, ActorModelState, Envelope, Id, LossyNetwork, Network};

pub use history::{History, Recorder, Recording};
pub use properties::PROPERTIES;
#[allow(unused_imports, reason = "the documentation links to `systems`")]
pub use strategy::{for_each_system, systems};
pub use table::{Effect, Handler, Next, Start, Table, TableActor, Trigger};

use super::walk::{Counts, TooLarge, walk};

/// The model that a [`System`] describes.
pub type TableModel = ActorModel<TableActor, Cfg, History>;

/// A state of a [`TableModel`].
pub type TableModelState = ActorModelState<TableActor, History>;

/// Number of values of an actor.
pub const VALUES: u8 = 3;
/// Number of messages.
pub const MESSAGES: u8 = 3;
/// Number of timers.
pub const TIMERS: u8 = 2;
/// Number of keys for random choices.
pub const KEYS: u8 = 2;
/// Number of values for random choices.
pub const CHOICES: u8 = 2;
/// Number of values that can be saved.
pub const SAVED: u8 = 2;
/// Maximum number of events that an actor remembers.
pub const NOTES_MAX: usize = 2;
/// Maximum number of messages that the history remembers.
pub const LOG_MAX: usize = 3;
/// Maximum number of states of the systems that [`systems`] generates.
pub const STATES_MAX: usize = 3_000;

/// Nine of ten generated systems have more states than this.
pub const STATES_MIN: usize = 20;

/// A system of one to three actors, from which a [`TableModel`] is built.
#[derive(Clone, Debug)]
pub struct System {
    /// Handlers of each actor.
    pub tables: Vec<Table>,
    /// Kind of network.
    pub network: NetworkKind,
    /// Messages in the initial network.
    pub sent: Vec<Sent>,
    /// Last delivered message of a duplicating network.
    pub delivered: Option<Sent>,
    /// True if messages can be lost.
    pub lossy: bool,
    /// Maximum number of crashed actors.
    pub max_crashes: usize,
    /// Parameters of the boundary and the history.
    pub cfg: Cfg,
    /// Names from [`PROPERTIES`]. The first one always holds and is always included: without it, stateright stops as
    /// soon as it has a discovery for every property, and its counts are meaningless.
    pub properties: Vec<&'static str>,
}

/// The three kinds of network in stateright.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetworkKind {
    /// Unordered and duplicating: a set, and the last delivered message.
    Set,
    /// Unordered and non-duplicating: a multiset.
    Bag,
    /// Ordered: a queue for each pair of sender and receiver.
    Ordered,
}

/// A message in the initial network.
#[derive(Clone, Copy)]
pub struct Sent {
    /// Sender, relative to actor 0.
    pub src: Peer,
    /// Receiver, relative to actor 0.
    pub dst: Peer,
    /// The message.
    pub msg: u8,
}

/// An actor, identified in a way that remains valid when shrinking changes the number of actors.
#[derive(Clone, Copy)]
pub enum Peer {
    /// The actor this many positions after the current one, wrapping around. 0 is the actor itself.
    After(u8),
    /// An id that belongs to no actor.
    Missing,
}

/// Parameters of the boundary and the history. Both are plain functions that cannot capture anything.
#[derive(Clone, Debug)]
pub struct Cfg {
    /// Boundary of the state space, if any.
    pub boundary: Option<Boundary>,
    /// Records delivered messages in the history.
    pub record_in: Option<Recorder>,
    /// Records sent messages in the history.
    pub record_out: Option<Recorder>,
}

/// Boundary of a state space.
#[derive(Clone, Debug)]
pub struct Boundary {
    /// Maximum number of messages in flight.
    pub network_max: usize,
    /// Excludes one in this many states, selected by a hash of all fields.
    pub holes: Option<u64>,
}

impl System {
    /// Builds the stateright model that this system describes.
    pub fn model(&self) -> TableModel {
        let actors = self.tables.len();
        let has_boundary = self.cfg.boundary.is_some();
        let mut model = ActorModel::new(self.cfg.clone(), History::default())
            .actors(self.tables.iter().map(|table| TableActor {
                table: table.clone(),
                actors,
            }))
            .init_network(self.first_network())
            .lossy_network(if self.lossy {
                LossyNetwork::Yes
            } else {
                LossyNetwork::No
            })
            .max_crashes(self.max_crashes);

        if has_boundary {
            model = model.within_boundary(properties::within_boundary);
        }

        // The history stores a code for each message. The last argument of `record` is added to that code, so that
        // delivered messages (0) differ from sent ones (100).
        if self.cfg.record_in.is_some() {
            model = model.record_msg_in(|cfg, history, envelope| {
                cfg.record_in
                    .as_ref()
                    .and_then(|recorder| recorder.record(history, envelope, 0))
            });
        }
        if self.cfg.record_out.is_some() {
            model = model.record_msg_out(|cfg, history, envelope| {
                cfg.record_out
                    .as_ref()
                    .and_then(|recorder| recorder.record(history, envelope, 100))
            });
        }

        // Every model gets the first property, which always holds. Without it, stateright would stop as soon as it has
        // a discovery for every property.
        let (_, always_true, _) = PROPERTIES[0];
        for (expectation, name, condition) in PROPERTIES {
            if name == always_true || self.properties.contains(&name) {
                model = model.property(expectation, name, condition);
            }
        }
        model
    }

    /// Counts the states.
    ///
    /// # Errors
    ///
    /// Returns [`TooLarge`] if there are more than `states_max`.
    pub fn counts(&self, states_max: usize) -> Result<Counts, TooLarge> {
        walk(&self.model(), states_max)
    }

    /// Returns whether the system has at most `states_max` states.
    pub fn is_small(&self, states_max: usize) -> bool {
        self.counts(states_max).is_ok()
    }

    fn first_network(&self) -> Network<u8> {
        let resolve = |sent: Sent| sent.resolve(self.tables.len());
        let sent = self.sent.iter().copied().map(resolve);
        match self.network {
            NetworkKind::Set => {
                Network::new_unordered_duplicating_with_last_msg(sent, self.delivered.map(resolve))
            }
            NetworkKind::Bag => Network::new_unordered_nonduplicating(sent),
            NetworkKind::Ordered => Network::new_ordered(sent),
        }
    }
}

impl Sent {
    fn resolve(self, actors: usize) -> Envelope<u8> {
        let id = |peer: Peer| peer.id(Id::from(0), actors);
        Envelope {
            src: id(self.src),
            dst: id(self.dst),
            msg: self.msg,
        }
    }
}

impl Peer {
    /// Returns the id, as seen from `own_id` among this many actors.
    pub fn id(self, own_id: Id, actors: usize) -> Id {
        match self {
            Peer::After(steps) => Id::from((usize::from(own_id) + usize::from(steps)) % actors),
            Peer::Missing => Id::from(actors),
        }
    }
}
