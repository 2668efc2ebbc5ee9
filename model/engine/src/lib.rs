//! Finds the shortest execution that breaks a distributed system, by visiting every state that a small cluster can
//! reach.
//!
//! [`explore`] takes an [`ActorModel`](stateright::actor::ActorModel), and [`explore_model`] any other
//! [`Model`](stateright::Model). An exploration visits every reachable state, breadth first and on all cores. States
//! and verdicts are the same as with stateright's own search, except where that would miss a violation: the report names
//! each such [`Difference`], and each [`Assumption`] of its verdict. The README compares the speed.
//!
//! ```
//! use raftlab_engine::explore;
//! use stateright::Expectation;
//! use stateright::actor::{Actor, ActorModel, Id, Out};
//! use std::borrow::Cow;
//!
//! /// Sends a payment to itself, and counts up to two payments.
//! struct Account;
//!
//! impl Actor for Account {
//!     type Msg = ();
//!     type State = u8;
//!     type Timer = ();
//!     type Random = ();
//!     type Storage = ();
//!
//!     fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> u8 {
//!         out.send(id, ());
//!         0
//!     }
//!
//!     fn on_msg(&self, _: Id, paid: &mut Cow<u8>, _: Id, (): (), _: &mut Out<Self>) {
//!         *paid.to_mut() = 2.min(**paid + 1);
//!     }
//! }
//!
//! // By default, the network duplicates messages.
//! let model = ActorModel::<Account>::new((), ())
//!     .actor(Account)
//!     .property(Expectation::Always, "paid at most once", |_, state| *state.actor_states[0] <= 1);
//! // With stateright: model.checker().spawn_bfs().join()
//! let report = explore(&model).keep_going().run()?;
//!
//! assert_eq!(report.progress.states, 3);
//! let violation = report.discovery("paid at most once").expect("a duplicate");
//! assert!(violation.is_violation);
//! println!("{:?}", violation.path); // stateright's actions, starting in the initial state
//! # Ok::<(), raftlab_engine::Error>(())
//! ```
//!
//! [`Exploration`] has the options: limits, threads, checkpoints, disk, several machines. To make a search faster still,
//! implement [`System`] and tell the engine more about the model, or declare its actors
//! [interchangeable](Exploration::interchangeable). For a protocol with terms, ballots or rounds, see [`Terms`].
//!
//! # Why it is fast for actors
//!
//! - **An actor's code runs once for each actor state and event**, not once for each state of the system. Its results
//!   are kept in tables, and everything in them has a number.
//! - **A state is a short array of numbers**: a *cell* for each actor, and a *global* part. A cell is an actor state
//!   with the messages in flight to that actor. The global part is the history and what else belongs to no actor.
//! - **A step is a few additions.** The fingerprint of a state is the sum over its parts, so the fingerprint of the
//!   next state is known before that state exists. Most of the time, this is enough to see that it is not new.
//! - **Results of properties are reused.** A property that reads a single actor is evaluated once for each state of
//!   that actor, not once for each state of the system.
//!
//! All threads finish a level before the next one starts. So counts do not depend on the number of threads, and
//! counterexamples are as short as possible. Before a counterexample is reported, stateright's own model replays it.
//!
//! # What it does not do
//!
//! - It knows neither strong fairness nor nested temporal formulas.
//! - It does not resist deliberate hash collisions. Exact mode compares states, but the parts of states are identified
//!   by 128 bits of `SipHash` with a fixed key.
//!   [`Report::peak_bytes`] covers tables, but not what actor states own on the heap, nor
//!   cached results of properties. Each distinct actor state is stored only once.
//! - It protects checkpoints against damage and against a [changed model](Exploration::resume), but not against forgery.
//!
//! # Where to find things
//!
//! The modules are layers. Each may use only those below it in this table, which `.ci/imports` reads and enforces.
//!
//! | layer | purpose |
//! |---|---|
//! | `logs` | properties of replicated logs |
//! | `plain` | explores any stateright model, one state at a time |
//! | `actors` | explores a model of actors, by looking up its steps in tables |
//! | `compile` | builds those tables from the model's code |
//! | `walk` | random walks through any kind of model |
//! | `search` | breadth-first search of any kind of model: threads, limits, liveness, checkpoints, disk, several processes |
//! | `api` | what a user declares and configures, and the results |
//! | `watchdog` | names the model's code that does not return |
//! | `store` | concurrent data structures |
//! | `sort`, `panics`, `platform` | small helpers |
//!
//! A lower layer reaches a higher one only through a trait: `Explorable` in `api`, `Space` in `search`, and `Walkable`
//! in `walk`.

mod actors;
mod api;
mod compile;
pub mod logs;
mod panics;
mod plain;
mod platform;
mod search;
mod sort;
mod store;
pub mod walk;
mod watchdog;

/// Helpers for crates that present other code as a [`System`]. They can change in any version.
#[doc(hidden)]
pub mod internal {
    pub use crate::api::check::file_name;
    pub use crate::api::system::show;
    pub use crate::compile::inbox::NetworkKind;
    pub use crate::panics::{Print, catch};
    pub use crate::platform::Instant;
    pub use crate::sort::sort_short;
    pub use crate::store::hash::{Domain, Random, content_hash};
    pub use crate::watchdog::{Call, Watchdog, during};
}

#[cfg(target_family = "wasm")]
pub use crate::panics::CATCHER;
pub use actors::explore;
pub use api::check::Vacuity;
pub use api::error::{ACTORS_MAX, Error, PROPERTIES_MAX};
pub use api::exploration::{Explorable, Exploration};
pub use api::growth::Growth;
pub use api::guide::{Guide, Tally};
pub use api::notes::{Assumption, Difference};
pub use api::reductions::{Reductions, Terms};
pub use api::report::{
    Claim, Coverage, Discovery, Distribution, Ending, Level, Limit, PANIC, Progress, RESTART,
    Report, SharedLevel, Spilled,
};
pub use api::settings::{Cluster, Mode, Spill};
pub use api::symmetry::Permutation;
pub use api::system::{
    Action, Condition, Msg, OfAll, OfHistory, OfMessage, OfOne, OfPair, OfStep, Property, Random,
    Reads, State, Storage, System, Timer,
};
pub use panics::{catch_panic, located_panic_message, panic_message};
pub use plain::{Plain, PlainModel, explore_model};
pub use raftlab_common::Verdict;
pub use search::growth::growing_fields;
