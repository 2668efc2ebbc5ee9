//! The properties of the model that speak of one server, applied to a server without a cluster.
//!
//! There is no list of them here. Each property says what it reads, so a new one is checked on one server at once.

use std::sync::{Arc, LazyLock};

use raftlab_actors::main_properties::SINGLE_STEP_MEMBERSHIP;
use raftlab_actors::{
    Check, CoreStep, DERIVED_STATE, Ghosts, Observed, PROOF_OBLIGATIONS, Property, StateMachine,
};
use raftlab_core::{Apply, Entry, Index, Input, LogId, Payload};

use super::Broken;

/// The properties of the core's steps, and those of a server's states. Two that the host checks in any case are left out.
static CHECKED: LazyLock<[Vec<&Property>; 2]> = LazyLock::new(|| {
    let is_checked_here =
        |property: &&Property| ![PROOF_OBLIGATIONS, DERIVED_STATE].contains(&property.name);
    let all = Property::all().filter(is_checked_here);
    let (of_core, others) = all.partition(|property| matches!(property.check, Check::Core(_)));
    [of_core, others]
});

/// The entries that a state machine has applied, and its sessions.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct History {
    ghosts: Arc<Ghosts>,
    machine: Arc<StateMachine>,
}

impl History {
    pub fn new() -> History {
        History {
            ghosts: Arc::default(),
            machine: StateMachine::new().into(),
        }
    }

    pub fn ghosts(&self) -> &Ghosts {
        &self.ghosts
    }

    pub fn machine(&self) -> &StateMachine {
        &self.machine
    }

    /// Gives the state machine its work. Snapshots have no content here, so the entries that one adds count as no-ops.
    pub fn record(&mut self, work: &Apply) {
        match work {
            Apply::Entry(entry) => self.apply(entry.clone()),
            Apply::Restore(snapshot) => {
                let applied = self.ghosts.applied.len() as u64;
                for index in applied + 1..=snapshot.last.index.0 {
                    self.apply(Entry {
                        id: LogId::new(snapshot.last.term, Index(index)),
                        payload: Payload::Noop,
                    });
                }
            }
            Apply::Read(_) | Apply::TakeSnapshot(_) => {}
        }
    }

    fn apply(&mut self, entry: Entry) {
        Arc::make_mut(&mut self.machine).apply(&entry, None);
        Arc::make_mut(&mut self.ghosts).applied.push(entry);
    }
}

/// Returns the properties that a step of the core violates.
pub(super) fn broken_by_core(step: &CoreStep) -> Vec<Broken> {
    let [of_core, _] = &*CHECKED;
    broken(of_core, |property| match property.check {
        Check::Core(check) => check(step),
        _ => Ok(()),
    })
}

/// Returns the properties of a server's states that it violates in a step, or after it.
pub(super) fn broken_by_step(before: Observed, input: &Input, after: Observed) -> Vec<Broken> {
    let [_, of_states] = &*CHECKED;
    broken(of_states, |property| match property.check {
        // A follower copies whatever its leader sends, and here that can be any configuration. So this property is asked
        // only of those that an operator makes the server append.
        Check::One(check) if property.name == SINGLE_STEP_MEMBERSHIP.name => {
            let is_own_change = matches!(input, Input::Reconfigure(_)) && check(before).is_ok();
            if is_own_change { check(after) } else { Ok(()) }
        }
        Check::One(check) => check(after),
        Check::Step(check) | Check::Recovery(check) => check(before, after),
        _ => Ok(()),
    })
}

/// Returns those of the `properties` for which `judge` fails.
fn broken(
    properties: &[&Property],
    judge: impl Fn(&Property) -> Result<(), String>,
) -> Vec<Broken> {
    let mut broken = Vec::new();
    for property in properties {
        if let Err(why) = judge(property) {
            let name = property.name;
            broken.push(Broken { name, why });
        }
    }
    broken
}
