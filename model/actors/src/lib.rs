//! The Raft core as a [stateright](https://docs.rs/stateright) actor model, small enough to search exhaustively.
//!
//! A world of this crate has a few servers that run `raftlab-core`, each with a simulated disk, and a network. Messages
//! are delivered in any order, timers fire at any time, and faults are injected at every point. A search visits every
//! state that can result, and checks the properties of Raft in each.
//!
//! ```
//! use raftlab_actors::{Bounds, RaftModel, Setup};
//! use stateright::{Checker, Model};
//!
//! let bounds: Bounds = "3 servers, terms <= 1".parse()?;
//! let checker = RaftModel::new(Setup::new(bounds)).checker().spawn_bfs().join();
//! // 158 states, and no property is violated in any of them.
//! assert_eq!((checker.unique_state_count(), checker.discoveries().len()), (158, 0));
//! # Ok::<(), raftlab_actors::ParseBoundsError>(())
//! ```
//!
//! # Where to start
//!
//! Read `adapter/actor.rs` (a server as an actor), `main_properties.rs` (what must hold), and `examples/election.rs`
//! (a search), in this order.
//!
//! | file | contents |
//! |---|---|
//! | `event.rs`, `kind.rs` | the events: messages, timers, client requests, faults; their kinds |
//! | `server.rs` | the state of a server: core, disk, ghost variables |
//! | `adapter.rs`, `adapter/` | one step of a server: the host around the core's `Driver`, and the stateright actor around it |
//! | `state.rs` | the state of the whole cluster, and the stateright model |
//! | `bounds.rs`, `budgets.rs` | how large the world is; what has been used up of these limits |
//! | `stable.rs` | a start from a stable leader |
//! | `state_machine.rs`, `snapshot.rs` | the replicated state machine with its client sessions; its state as bytes |
//! | `main_properties.rs` | the four main properties |
//! | `property.rs` | the list of all properties |
//! | `spec.rs`, `spec/` | what the checker knows about each feature: invariants, allowed and required steps, witnesses, random inputs |
//! | `property/` | liveness, the proof obligations, and inputs that a server must ignore |
//! | `passed.rs` | the checks that have passed, so that no world repeats them |
//! | `allowed.rs` | the deviations that a user has meant |
//! | `condition.rs` | conditions that are chosen at run time, such as a user's question |
//! | `witness.rs` | the list of all situations that a search must reach, or its result means nothing |
//! | `features.rs` | the table of features: how a world allows or gets each, and how a search sees that it is used |
//! | `coverage.rs` | sets of those features, and the situations that are worth looking for in a world |
//! | `weakening.rs`, `host_bug.rs` | ways to break Raft on purpose, which show that the properties can fail |
//! | `dead.rs`, `symmetry.rs`, `term_order.rs` | three reductions of the state space; `adapter/shortcuts.rs` has two more |
//! | `violation.rs` | the result of a search that finds something |
//! | `meters.rs`, `occasion.rs` | the counters of a search; the cells in which they count actions |
//!
//! # Ghost variables
//!
//! Some properties are about the past, for example "no two servers ever led the same term". [`Ghosts`] record what these
//! properties need. Ghost variables survive crashes, and only properties read them.
//!
//! # What is deliberately absent
//!
//! - **Limits on messages.** [`Bounds`] limit causes, such as timeouts and crashes. A limit on messages in flight hides
//!   violations.
//! - **Copies of the core's state.** The disk of a server is rebuilt from the writes that the core emitted. If the core
//!   forgets to write something, a crash loses it.
//! - **Ghost variables in the core.** The core is the same code that real servers run.
//! - **Randomness and time.** A step is a pure function of a server and an event. Clocks exist only for leases, and
//!   count ticks.

mod adapter;
mod allowed;
mod bounds;
pub mod budgets;
mod condition;
mod coverage;
mod dead;
mod event;
pub mod features;
mod host_bug;
mod kind;
mod listed;
pub mod main_properties;
mod meters;
pub mod occasion;
mod open_reads;
mod passed;
mod property;
mod server;
mod snapshot;
mod spec;
mod stable;
mod state;
mod state_machine;
mod symmetry;
mod term_order;
mod violation;
mod weakening;
pub mod witness;

pub use adapter::{ServerActor, StepOutput, actor_id, server_id};
pub use allowed::Allowed;
pub use bounds::{Bounds, BoundsPart, Disk, FEATURES, NetworkKind, ParseBoundsError};
pub use condition::{Advance, Closeness, Condition, LastStep, Moment, Progress};
pub use coverage::{FeaturePairs, FeatureSet};
pub use dead::{Kept, Lifetime};
pub use event::{Action, Event, Fault, Label, Reconfiguration, Sent, Tick};
pub use features::{Evidence, TakenStep};
pub use host_bug::{HostBug, replaces};
pub use kind::Kind;
pub use meters::{Counters, MessageKinds};
pub use passed::Case;
pub use property::{
    BrokenGuarantee, CLAIMS, COMPACTION, Check, CheckResult, Class, CoreStep, DERIVED_STATE,
    LEADER_STAYS, LIVENESS, Length, LongLogs, MEMBERSHIP, NO_PANIC, PROOF_OBLIGATIONS, PROPERTIES,
    Phase, Property, SERVES, SERVES_DESPITE_FAULTS, SESSIONS, Schedule, Sequel, Stopwatch,
    Timeouts, Tolerates, core_at_crash, draw_faults, restart_meets_obligations, slug, stuck,
    timer_name,
};
pub use raftlab_proof::{ConfigScan, ProofObligation};
pub use server::{
    AppliedHistory, Clock, CommitQuorum, Ghosts, Group, Misapplied, Observed, Server, StaleRead,
    StepViolation,
};
pub use snapshot::{ENTRY_BYTES, Received, decode as decode_state, encode as encode_state};
pub use spec::{DrawInput, INPUT_KINDS, InputGenerator, RoleWeights, is_dead};
pub use stable::Step;
pub use state::{RaftModel, Setup, State, WATCHED_MAX, action, at, label};
pub use state_machine::{StateMachine, value};
pub use symmetry::Renaming;
pub use violation::Violation;
pub use weakening::Weakening;
pub use witness::{Seen, WITNESSES, Witness};
