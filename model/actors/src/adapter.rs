//! The Raft core as an actor of the model.
//!
//! [`ServerActor::react`] carries out one step: a pure function of a server and an event.
//!
//! | file | contents |
//! |---|---|
//! | `adapter/armed.rs` | the events that can happen to a server |
//! | `adapter/host.rs` | the host around the core's `Driver`: disk, network and state machine |
//! | `adapter/faults.rs` | crashes, restarts and other faults |
//! | `adapter/shortcuts.rs` | tests of the core that decide whether a step can be left out |
//! | `adapter/actor.rs` | the conversion to stateright's types |

mod actor;
mod armed;
mod faults;
mod host;
mod shortcuts;

use std::hash::BuildHasher;
use std::ops::RangeInclusive;
use std::sync::Arc;

use foldhash::quality::FixedState;
use raftlab_common::panics::{catch_panic, located_panic_message};
use raftlab_core::{Config, Driver, Durable, Index, Message, Role, ServerId, Time, Voters, Write};

pub(crate) use self::actor::FAULT;
pub use self::actor::{actor_id, server_id};
use self::host::Reaction;
use crate::allowed::Allowed;
use crate::bounds::Bounds;
use crate::event::{Event, Tick};
use crate::host_bug::HostBug;
use crate::meters::Deliveries;
use crate::property::{self, Check, Property};
use crate::server::{Server, StepViolation};
use crate::state::Setup;
use crate::state_machine::StateMachine;
use crate::weakening::Weakening;

/// The part of a server that never changes: its configurations, the bounds, and how it is weakened. [`Server`] is the
/// part that changes.
#[derive(Clone, Debug)]
pub struct ServerActor {
    config: Arc<Config>,
    /// Settings after a restart. They equal `config`, unless the world restarts servers with another read mode.
    restart_config: Arc<Config>,
    bounds: Bounds,
    initial_voters: Voters,
    weakening: Option<Weakening>,
    /// Properties that are checked when a step is taken.
    step_properties: Vec<&'static Property>,
    allowed: Allowed,
    /// Hash that stands for those of them that read the steps of the core. `None` if there are none.
    core_checks: Option<u64>,
    /// Kinds of message that this server has got, in any execution.
    delivered: Arc<Deliveries>,
    /// True if an event may wait for the disk, and a request that the core would refuse may be left out.
    skips_inputs: bool,
    /// State in which the server starts. `None` for a new server with an empty disk.
    start: Option<Box<Server>>,
    /// Values to try for `Tick::Read`, besides 0: the log index of the last command acknowledged before the read.
    known: RangeInclusive<u64>,
}

/// Output of one step, besides the changed server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StepOutput {
    /// Messages sent, in order.
    pub sent: Vec<(ServerId, Message)>,
    /// Writes that reached the disk, as the disk stored them. A host bug may have changed them.
    pub written: Vec<Write>,
}

impl ServerActor {
    /// Creates the actor for server `id` in the world of `setup`. It starts with an empty disk.
    pub fn new(id: ServerId, setup: &Setup) -> ServerActor {
        let bounds = &setup.bounds;
        let weakening = setup.weakening;
        let without = match weakening {
            Some(Weakening::Rule(rule)) => Some(rule),
            Some(Weakening::HostBug(_)) | None => None,
        };
        let config = bounds.config(id, without);
        ServerActor {
            restart_config: config.clone().with(bounds.restart_features()).into(),
            config: config.into(),
            bounds: bounds.clone(),
            initial_voters: bounds.voters(),
            weakening,
            allowed: setup.allowed.clone(),
            step_properties: setup
                .judged()
                .filter(|property| property.is_of_a_step())
                .collect(),
            core_checks: core_checks(setup),
            delivered: Arc::default(),
            skips_inputs: setup.tolerated().skipped_inputs,
            start: None,
            known: 1..=bounds.max_index().0,
        }
    }

    /// Makes `server` the initial state, in place of a new server with an empty disk. `last` is the last index in any log
    /// of the cluster.
    #[must_use]
    pub fn starting_as(self, server: Server, last: Index) -> ServerActor {
        let known = server.raft().commit().0.max(1)..=last.0 + self.bounds.max_index().0;
        let raft = server.raft().clone().with_config(Arc::clone(&self.config));
        let driver = Driver::resume(raft);

        // Rebuild the state machine from the entries that the current process has applied.
        let ever_applied = &server.ghosts.applied;
        let count = ever_applied.partition_point(|entry| entry.id.index <= server.applied);
        let machine = self
            .machine()
            .map(|machine| machine.restored(&ever_applied[..count], None));

        let start = Server {
            driver,
            machine,
            ..server
        };
        ServerActor {
            start: Some(start.into()),
            known,
            ..self
        }
    }

    /// Makes `server` the initial state. It must be a state that this very actor has reached.
    #[must_use]
    pub(crate) fn resuming(self, server: Server) -> ServerActor {
        ServerActor {
            start: Some(server.into()),
            ..self
        }
    }

    /// Returns the server's configurations: the first one, and the one after a restart.
    pub fn configs(&self) -> [&Arc<Config>; 2] {
        [&self.config, &self.restart_config]
    }

    /// Returns the kinds of message that this server has got, in any execution so far.
    pub fn delivered(&self) -> impl Iterator<Item = &'static str> {
        self.delivered.kinds()
    }

    /// Returns the initial state: the one given to [`starting_as`](ServerActor::starting_as), or a new server with an
    /// empty disk.
    pub fn start(&self) -> Server {
        if let Some(server) = &self.start {
            return Server::clone(server);
        }

        let options = self.bounds.options(Index(0));
        let driver = Driver::start(
            Arc::clone(&self.config),
            Durable::default(),
            options,
            Time(0),
        );
        Server {
            machine: self.machine(),
            ..Server::new(driver, Durable::default())
        }
    }

    /// Returns an empty state machine. `None` unless the bounds allow clients to retry commands.
    fn machine(&self) -> Option<StateMachine> {
        (self.bounds.max_resends > 0).then(StateMachine::new)
    }

    /// Handles one event. Returns the server afterwards, and its output.
    ///
    /// A panic of the core is reported as a violated property. A server that has violated a property ignores all
    /// further events: otherwise its next event would clear the verdict. An event that has to wait for the disk has no
    /// effect either.
    pub fn react(&self, before: &Server, event: &Event) -> (Server, StepOutput) {
        let mut server = before.clone();
        let (_, output) = self.react_in_place(before, &mut server, event);
        (server, output)
    }

    /// Handles one event as [`react`](ServerActor::react) does, without moving the server, which is large. `server` must
    /// equal `before`. Returns whether it has changed, and its output.
    pub fn react_in_place(
        &self,
        before: &Server,
        server: &mut Server,
        event: &Event,
    ) -> (bool, StepOutput) {
        if before.violation.is_some() || !self.is_ready(before, event) {
            return (false, StepOutput::default());
        }

        // While it handles the event, the reaction checks each step of the core against the contract with its host.
        // A breach of that contract is an interface violation.
        let mut reaction = Reaction::new(self, server);
        let outcome = catch_panic(|| reaction.handle(event));
        let Reaction {
            output,
            violation: interface_violation,
            checking,
            ..
        } = reaction;

        // Update the ghost variables, the history that only properties read: the term in which the server learned of
        // each commit, and the configuration whose majority a leader counted for it.
        server.note_committed();
        if self.bounds.max_config_changes > 0 {
            server.note_commit(before.raft().commit(), &self.initial_voters);
        }

        // A panic leaves the server half changed, so report it with the state before the event.
        if let Err(panic) = outcome {
            let message = located_panic_message(&*panic);
            let (property, why) = match checking {
                Some(name) => (
                    name,
                    format!("the check of this property panics at {message}"),
                ),
                None => (property::NO_PANIC, message),
            };
            let violation = StepViolation {
                property,
                obligation: None,
                why,
            };
            server.clone_from(before);
            server.violation = Some(violation);
            return (true, StepOutput::default());
        }

        // The properties of steps compare two states, so those that tolerate skipped inputs hold if nothing has changed.
        let is_changed = server != before;
        if !is_changed && self.skips_inputs && interface_violation.is_none() {
            return (false, output);
        }

        // Check the step properties. A restart may lose unsynced writes, so the restarted server is compared with what
        // its disk had before, and not with what it had in memory.
        let restarted = matches!(event, Event::Fault(fault) if fault.is_restart());
        let on_disk = (restarted && !before.is_synced()).then(|| self.recovered_from_disk(before));
        let baseline = on_disk.as_ref().unwrap_or(before);
        let step_violation = property::broken_step(
            &self.step_properties,
            &self.allowed,
            baseline,
            server,
            restarted,
        );
        server.violation = step_violation.or(interface_violation);
        (is_changed || server.violation.is_some(), output)
    }

    /// Returns whether the server handles `event` now, or only after the disk has finished its batch.
    ///
    /// A real server handles every event at once, unless its driver accepts none. But all effects of a correct follower
    /// wait for the disk, so no other server can tell whether it handled an event during a write or after it, and a crash
    /// during the write makes it forget the event. The model therefore lets a follower's event wait, which saves most of
    /// the states, if a test of the real core shows that this makes no difference. A leader's effects need not wait, and
    /// a candidate counts its own vote when the disk has it: both handle events during a write.
    fn is_ready(&self, server: &Server, event: &Event) -> bool {
        let is_host_event = matches!(
            event,
            Event::Fault(_) | Event::Tick(Tick::Sync | Tick::Clock)
        );
        if server.writing.is_none() || is_host_event {
            return true;
        }
        if !server.driver.accepts_input() {
            return false;
        }

        let has_votes = matches!(
            server.raft().role(),
            Role::Candidate { .. } | Role::Leader { .. }
        );
        has_votes || !self.skips_inputs || !self.can_wait_for_disk(server, event)
    }

    /// Returns `server` as it would be if its core were recovered from disk now, and so lost its unsynced writes. A
    /// restart must preserve at least this state.
    fn recovered_from_disk(&self, server: &Server) -> Server {
        let options = self.bounds.options(Index(0));
        let driver = Driver::start(
            Arc::clone(&self.restart_config),
            Durable::clone(&server.disk),
            options,
            Time(0),
        );
        Server {
            driver,
            ..server.clone()
        }
    }

    fn bug(&self) -> Option<HostBug> {
        match self.weakening {
            Some(Weakening::HostBug(bug)) => Some(bug),
            Some(Weakening::Rule(_)) | None => None,
        }
    }
}

/// Returns a hash of the functions with which `setup` checks each step of the core, or `None` if there are none.
fn core_checks(setup: &Setup) -> Option<u64> {
    let function = |property: &Property| match property.check {
        Check::Core(check) => Some(check),
        _ => None,
    };
    let functions: Vec<_> = setup.judged().filter_map(function).collect();
    (!functions.is_empty()).then(|| FixedState::default().hash_one(functions))
}
