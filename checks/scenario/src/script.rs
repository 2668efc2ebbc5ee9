//! Builds a scenario from faults, each with the time at which it is injected.

use std::collections::BTreeSet;
use std::time::Duration;

use raftlab_core::NodeId;

use super::{Command, Expect, Expected, Fault, Load, Proposal, Scenario, Step, Target};

/// Timeout of each expectation.
const RECOVERS_WITHIN: Duration = Duration::from_secs(20);

/// A scenario under construction.
#[derive(Debug)]
pub struct Script {
    commands: Vec<Command>,
    /// Sum of all waits so far. The time that commands take is not included.
    at: Duration,
    servers: BTreeSet<NodeId>,
}

impl Script {
    /// Creates a script that starts a cluster and its clients.
    pub fn new(servers: u64, flags: Vec<String>, load: Load) -> Script {
        let commands = vec![Command::Up { servers, flags }, Command::Load(load)];
        Script { commands, at: Duration::ZERO, servers: (1..=servers).map(NodeId).collect() }
    }

    /// Returns the sum of all waits so far.
    pub fn at(&self) -> Duration {
        self.at
    }

    /// Adds a command.
    pub fn add(&mut self, command: Command) {
        self.commands.push(command);
    }

    /// Adds a wait, so that the sum of all waits is `at`.
    pub fn wait_until(&mut self, at: Duration) {
        if let Some(wait) = at.checked_sub(self.at).filter(|wait| !wait.is_zero()) {
            self.add(Command::Wait(wait));
            self.at = at;
        }
    }

    /// Adds a fault that is skipped if it is not possible at that time: the generator does not know which servers will
    /// be running.
    pub fn attempt(&mut self, mut fault: Fault) {
        match &mut fault {
            Fault::Propose(Proposal::Add(server)) => _ = self.servers.insert(*server),
            // Random partitions include the server that may join next.
            Fault::Partition { from, to, .. } => {
                let is_known =
                    |target: &Target| target.server().is_none_or(|server| self.servers.contains(&server));
                from.retain(is_known);
                to.retain(is_known);
                if from.is_empty() || to.is_empty() {
                    return;
                }
            }
            _ => {}
        }
        self.add(Command::Try(fault));
    }

    /// Adds the repair of all faults, and expectations that the cluster recovers.
    pub fn recover(&mut self) {
        self.add(Command::Fault(Fault::Heal));
        self.attempt(Fault::Start(None));
        self.expect(Expected::Leader(None));
        self.expect(Expected::RequestSucceeds);
    }

    /// Adds an expectation.
    pub fn expect(&mut self, what: Expected) {
        self.add(Command::Expect(Expect { what, within: RECOVERS_WITHIN }));
    }

    /// Adds the end of the clients and the cluster, and returns the scenario.
    pub fn end(mut self, name: &str, about: String) -> Scenario {
        self.add(Command::StopLoad);
        self.expect(Expected::AllCaughtUp);
        self.add(Command::Down);
        let steps = (1..).zip(self.commands).map(|(line, command)| Step { line, command }).collect();
        Scenario { name: name.into(), about, steps }
    }
}
