//! The steps of an execution as real servers can take them, or the first one that they cannot.

use std::collections::HashSet;

use raftlab_actors::{Bounds, Disk, Event, Fault, Setup, Step, Tick, Weakening};
use raftlab_core::{Message, ServerId};

use crate::execution::Execution;

/// A step that real servers cannot be made to take.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("real servers cannot take step {number}, `{label}`: {reason}")]
pub struct Unplayable {
    /// Number of the step, from 1.
    pub number: usize,
    /// The step in one line.
    pub label: String,
    /// The obstacle.
    pub reason: &'static str,
}

/// Returns the steps with which servers that start empty follow an `execution` in the world of `setup`: those that lead to
/// a stable leader, if it starts from one, and then its own. The loss of a message needs no step.
///
/// # Errors
///
/// Returns the first step that cannot be played.
pub fn steps(setup: &Setup, execution: &Execution) -> Result<Vec<Step>, Unplayable> {
    let mut steps = setup.steps_to_stable_leader();
    let mut arrived = Arrived::default();
    for step in &steps {
        arrived.follow(step);
    }

    let host_bug_at = matches!(setup.weakening, Some(Weakening::HostBug(_))).then(|| {
        let mut all = execution.steps.iter();
        all.position(|step| step.mistake.is_some()).unwrap_or(0)
    });
    for (index, taken) in execution.steps.iter().enumerate() {
        let refuse = |reason| Unplayable {
            number: index + 1,
            label: taken.label.clone(),
            reason,
        };
        if host_bug_at == Some(index) {
            return Err(refuse(
                "it needs a bug in the program around the core, which they do not have",
            ));
        }
        let Some((server, event)) = &taken.at else {
            continue;
        };
        let step = Step {
            event: event.clone(),
            before: execution.before(index).server(*server).clone(),
            after: taken.after.server(*server).clone(),
            output: taken.done.clone(),
        };
        if host_bug_at.is_none()
            && let Some(reason) = obstacle(&step, &setup.bounds, &arrived)
        {
            return Err(refuse(reason));
        }
        arrived.follow(&step);
        steps.push(step);
    }
    Ok(steps)
}

/// The messages that have been sent to the present process of each server, with their receivers and senders.
#[derive(Default)]
struct Arrived(HashSet<(ServerId, ServerId, Message)>);

impl Arrived {
    fn follow(&mut self, step: &Step) {
        let server = step.server();
        if matches!(step.event, Event::Fault(_)) {
            self.0.retain(|(receiver, ..)| *receiver != server);
        }
        for (to, message) in &step.output.sent {
            self.0.insert((*to, server, message.clone()));
        }
    }
}

/// Returns why a real server cannot be made to take a step, if it cannot.
fn obstacle(step: &Step, bounds: &Bounds, arrived: &Arrived) -> Option<&'static str> {
    if bounds.lease().is_some() {
        return Some("its world has leases, and a real clock does not wait for the next tick");
    }
    if bounds.disk == Disk::Buffered {
        return Some("its world has a disk that waits for `sync`, and a real disk does not");
    }

    match &step.event {
        Event::Deliver { from, message } => {
            let is_there = arrived.0.contains(&(step.server(), *from, message.clone()));
            (!is_there).then_some(
                "this message was sent before its receiver restarted, and the transport drops such messages",
            )
        }
        Event::Fault(Fault::Crash { .. }) => obstacle_to_restart(bounds),
        Event::Fault(_) | Event::Tick(Tick::Grant) => Some("only a bug of the host causes it"),
        Event::Tick(Tick::Clock | Tick::Sync) => Some("real clocks and disks work by themselves"),
        Event::Tick(Tick::Compact | Tick::Store | Tick::FailSnapshot) => {
            Some("a real snapshot has other bytes than the model's, and so other chunks")
        }
        Event::Tick(Tick::Resend(_)) => {
            Some("a real client retries in a session, whose entries the model's log lacks")
        }
        Event::Tick(Tick::Group) => {
            Some("a real server decides itself which inputs share an output")
        }
        Event::Tick(
            Tick::Election
            | Tick::Heartbeat
            | Tick::Retry
            | Tick::RetryOne(_)
            | Tick::Announce
            | Tick::Contact
            | Tick::Quorum
            | Tick::Transfer(_)
            | Tick::Abandon
            | Tick::Change(_)
            | Tick::Propose
            | Tick::Read(_),
        ) => None,
    }
}

/// Returns why a real server cannot restart as those of this world do, if it cannot.
fn obstacle_to_restart(bounds: &Bounds) -> Option<&'static str> {
    if bounds.durable_state_machine {
        Some("a real server's state machine does not survive a crash")
    } else if bounds.restart_reads.is_some() {
        Some("the lab restarts a server with the flags that all others have")
    } else if bounds.voters().len() < bounds.servers {
        Some("after a restart, a real server has no address for one that the model has added")
    } else {
        None
    }
}
