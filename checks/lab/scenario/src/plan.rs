//! Random scenarios: settings, clients and faults from a seed, then a repair, and what the cluster must withstand after it.
//!
//! A [`Plan`] is the part of a scenario that is drawn. It can be shrunk: [`Plan::text`] adapts the ending to the faults
//! that are left. Results are published by seed, so the order of calls to the random number generator must not change.

mod ending;
mod faults;
mod random;
mod requests;
mod settings;

use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

use raftlab_api::chaos::Damage;
use raftlab_core::ServerId;

pub use self::ending::{Check, LIVENESS, LargeCheck};
use self::ending::{each, lost_by};
use self::faults::{Faults, Repairs};
use self::random::Random;
use self::settings::Settings;
use crate::{Command, DataFault, Fault, Load, Proposal, Scenario, Spelling, Target, Time};

/// Ways in which a server loses data that it has acknowledged.
pub const LOSSES: [DataFault; 4] = [
    DataFault::Wipe,
    DataFault::Restore,
    DataFault::Rot(Damage::Zeros),
    DataFault::Rot(Damage::LastSegment),
];

/// Maximum number of the cores' inputs plus the log entries in them. A run only exceeds it if servers exchange messages
/// without end.
const INPUTS_MAX: u64 = 5_000_000;

/// Every seed that is a multiple of this has large values, and ends with a [`LargeCheck`]. These checks take turns, so
/// that a short series of seeds has them all.
const LARGE_EVERY: u64 = 8;

/// Lines that wait until a cluster works again.
const RECOVERS: &str =
    "expect a request succeeds within 20s\nexpect members caught up within 20s\n";

/// Name of the property that no follower is stuck once all faults are healed.
const CATCHES_UP: &str = "followers catch up after each repair";

/// The random choices of a scenario.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Seed of the plan and of its run.
    pub seed: u64,
    /// Flags of the servers.
    pub flags: String,
    /// Length of the phase in which faults are injected.
    pub duration: Duration,
    /// Faults, each with the time from the election of the first leader to its injection.
    pub faults: Vec<(Duration, Fault)>,
    /// Single requests of the kinds that a load does not send, each with its time, counted as for the faults.
    pub requests: Vec<(Duration, Command)>,
    /// Fault that the cluster must withstand after its recovery.
    pub check: Option<Check>,
    /// Loss of one server's data that the cluster must withstand at the very end, if any.
    pub loss: Option<DataFault>,
    /// Initial number of servers.
    pub servers: u64,
    /// Election timeout in the flags.
    pub election: Duration,
    /// Clients.
    pub load: Load,
    /// Whether the plan is for the simulator, or for real processes.
    pub is_simulated: bool,
}

/// Consecutive lines of a scenario.
struct Part {
    /// Name of the property that the expectations in these lines check.
    property: &'static str,
    lines: String,
}

impl Part {
    fn new(property: &'static str, lines: impl Into<String>) -> Part {
        Part {
            property,
            lines: lines.into(),
        }
    }

    /// Creates a part that only expects the cluster to work.
    fn liveness(lines: impl Into<String>) -> Part {
        Part::new(LIVENESS, lines)
    }
}

impl Plan {
    /// Draws a plan for the simulator: the servers' settings, random faults for `duration`, and an ending. In the
    /// ending, the repaired cluster must withstand one more fault (the [`Check`]), and sometimes the loss of a server's
    /// data.
    pub fn simulated(seed: u64, duration: Duration) -> Plan {
        let mut random = Random::new(seed);
        // A large run ends under a load of large values, which needs half the bandwidth of each link and each disk.
        let is_large = seed.is_multiple_of(LARGE_EVERY);
        let settings = Settings::draw(&mut random, is_large, duration);
        let servers = settings.servers.into();

        // Draw the check from those that a correct cluster with these settings must pass. `LastingFaults` has many
        // cases with five servers, so it is preferred there.
        let possible = Check::guaranteed(&settings);
        let prefers_lasting =
            servers >= 5 && possible.contains(&Check::LastingFaults) && random.one_in(2);
        let check = if is_large {
            // Successive large runs take the large checks in turn.
            let turn = seed / LARGE_EVERY % Check::LARGE.len() as u64;
            Check::LARGE[usize::try_from(turn).unwrap_or_default()]
        } else if prefers_lasting {
            Check::LastingFaults
        } else {
            random.choose(&possible)
        };
        let loses_data = !is_large && random.one_in(3);
        let loss = loses_data.then(|| random.choose(&LOSSES));

        // Vary the pause between faults, so that some runs have few faults and others many.
        let pause_ms = random.between(100, 3000);
        let requests = requests::draw(&mut random, duration, servers, &settings.load);
        // If the servers read by lease, the faults keep the clocks within the drift that the lease allows for.
        let lease_drift = settings.reads_by_lease().then_some(settings.drift_percent);
        let generator = Faults::new(random, servers, lease_drift);
        let mut faults = generator.draw(duration, pause_ms, Repairs::Sometimes);
        faults.retain(|(time, _)| *time < duration);

        // A check is skipped if too few servers remain. So that this never happens to the rare checks, drop the faults
        // that may cost the cluster a server.
        if is_large || matches!(check, Check::LastingFaults | Check::UnsafeRemoval) {
            faults.retain(|(_, fault)| lost_by(fault).is_none());
        }

        Plan {
            seed,
            flags: settings.flags(),
            duration,
            faults,
            requests,
            check: Some(check),
            loss,
            servers,
            election: Duration::from_millis(settings.election_ms),
            load: settings.load,
            is_simulated: true,
        }
    }

    /// Draws a plan for real processes with their usual settings: a soak test. It may run for hours, so the cluster is
    /// repaired after each episode of faults, and must recover each time.
    pub fn real(seed: u64, duration: Duration, servers: u64) -> Plan {
        let lease_drift_percent = None;
        let generator = Faults::new(Random::new(seed), servers, lease_drift_percent);
        let pause_ms = 1500;
        Plan {
            seed,
            flags: String::new(),
            duration,
            faults: generator.draw(duration, pause_ms, Repairs::AfterEachEpisode),
            requests: Vec::new(),
            check: None,
            loss: None,
            servers,
            election: Duration::from_secs(1),
            load: Load {
                keys: 64,
                rate: Some(200),
                ..Load::default()
            },
            is_simulated: false,
        }
    }

    /// Returns the scenario as the text of a file.
    pub fn text(&self) -> String {
        self.parts().into_iter().map(|part| part.lines).collect()
    }

    /// Returns the scenario. It is parsed from the [text](Plan::text), so that a file repeats the run exactly.
    ///
    /// # Panics
    ///
    /// If [`flags`](Plan::flags) was given a flag that a scenario may not set.
    pub fn scenario(&self) -> Scenario {
        Scenario::parse("random", &self.text()).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Returns, for each step of the scenario, the name of the property that is violated if it fails.
    pub fn properties(&self) -> Vec<&'static str> {
        let mut properties = Vec::new();
        for part in self.parts() {
            let is_command = |line: &&str| !line.is_empty() && !line.starts_with('#');
            let commands = part.lines.lines().filter(is_command);
            properties.extend(commands.map(|_| part.property));
        }
        properties
    }

    /// Returns the lines of the scenario: first the start with the random faults and requests, then the ending.
    ///
    /// The lines are cut into parts, each labelled with the property that is violated if one of its lines fails. Most
    /// parts only expect the cluster to work, which is the property "liveness".
    fn parts(&self) -> Vec<Part> {
        let Plan {
            seed,
            flags,
            servers,
            ..
        } = self;
        let duration = Time(self.duration);
        let load = Command::Load(self.load.clone());
        let mut script = Script {
            text: format!(
                "# Random faults for {duration}, from seed {seed}.\n\nup {servers} {flags}\nseed {seed}\n{load}\n"
            ),
            now: Duration::ZERO,
            requests: self
                .requests
                .iter()
                .filter(|(time, _)| *time < self.duration)
                .collect(),
        };

        // Write the faults in order of time. `advance_to` writes the waits and single requests between them. `known`
        // has the servers that a line may name, and grows when a fault adds one.
        let mut known = self.initial_servers();
        let mut parts = Vec::new();
        let mut previous = None;
        for (time, fault) in &self.faults {
            script.advance_to(*time);
            script.text += &if self.is_simulated {
                attempt(fault.clone(), &mut known)
            } else {
                self.for_processes(fault)
            };

            // A repair is `heal` followed by `start all`. Check the recovery right after each repair, because the next
            // fault could cause an election, which often frees a stuck follower and so hides the bug.
            if previous == Some(&Fault::Heal) && *fault == Fault::Start(None) {
                // End the current part here, so that the check of the recovery can have a property of its own.
                parts.push(Part::liveness(mem::take(&mut script.text)));
                parts.push(if self.is_simulated {
                    // The clients pause, because more entries could also free the follower, by way of a snapshot.
                    let lines = format!("stop-load\nexpect members caught up within 1m\n{load}\n");
                    Part::new(CATCHES_UP, lines)
                } else {
                    Part::liveness(RECOVERS)
                });
            }
            previous = Some(fault);
        }
        script.advance_to(self.duration);

        parts.push(Part::liveness(script.text));
        if self.is_simulated {
            parts.extend(self.ending(&known));
        } else {
            parts.push(Part::liveness(
                "stop-load\nexpect all caught up within 20s\n",
            ));
        }
        parts
    }

    fn initial_servers(&self) -> Vec<ServerId> {
        (1..=self.servers).map(ServerId).collect()
    }

    /// Returns the lines of a fault on real processes. A fault that needs the simulator, or that might have no effect,
    /// is replaced by a similar one or left out. Servers that join are removed again, and the initial ones stay, so the
    /// cluster does not grow or shrink over time.
    fn for_processes(&self, fault: &Fault) -> String {
        match *fault {
            Fault::CutPower(Some(server)) | Fault::FailWrite(server) => {
                self.for_processes(&Fault::Kill(server))
            }
            Fault::CutPower(None) => each("try kill", &self.initial_servers()),
            Fault::Propose(Proposal::Add(server)) => {
                format!("add {server}\n{RECOVERS}remove {server}\n")
            }
            Fault::Propose(Proposal::Demote(server)) => {
                format!("demote {server}\n{RECOVERS}promote {server}\n")
            }
            // The two arms above undo their own membership changes. A server with lost data would never return.
            Fault::Propose(
                Proposal::Promote(_) | Proposal::Remove(_) | Proposal::ForceRemove(_),
            )
            | Fault::Data(..) => String::new(),
            // Use a link of the leader: followers send each other nothing, so a fault between them would never fire.
            Fault::Link { fault, .. } => {
                let link = Fault::Link {
                    from: Target::Leader,
                    to: Target::Follower,
                    fault,
                    is_one_way: false,
                    spelling: Spelling::default(),
                };
                format!("try {link}\n")
            }
            Fault::Propose(Proposal::MoveLeader(_))
            | Fault::Kill(_)
            | Fault::Stop(_)
            | Fault::Start(_)
            | Fault::Pause { .. }
            | Fault::Partition { .. }
            | Fault::Isolate(_)
            | Fault::Disk { .. }
            | Fault::Skew { .. }
            | Fault::Jump { .. }
            | Fault::MoveLog { .. }
            | Fault::EditCluster { .. }
            | Fault::Deliver { .. }
            | Fault::Drop { .. }
            | Fault::Timeout(_)
            | Fault::Step(..)
            | Fault::Heal => attempt(fault.clone(), &mut self.initial_servers()),
        }
    }
}

/// The text of a scenario while it is being written.
struct Script<'a> {
    text: String,
    /// Total time of the `wait` lines so far.
    now: Duration,
    /// Single requests that are still to come, each with its time.
    requests: VecDeque<&'a (Duration, Command)>,
}

impl Script<'_> {
    /// Writes the requests before `until`, and waits for that time.
    fn advance_to(&mut self, until: Duration) {
        while let Some(&(time, request)) = self.requests.front()
            && *time < until
        {
            self.requests.pop_front();
            self.wait_until(*time);
            self.text += &request.to_string();
            self.text.push('\n');
        }
        self.wait_until(until);
    }

    fn wait_until(&mut self, time: Duration) {
        if time > self.now {
            let wait = Command::Wait(time.saturating_sub(self.now));
            self.text.extend([wait.to_string().as_str(), "\n"]);
        }
        self.now = time;
    }
}

/// Returns the line of a fault that is skipped if it is not possible at that time: the generator does not know which
/// servers will be running. Servers that have not joined are left out. One that joins is added to `known`.
fn attempt(mut fault: Fault, known: &mut Vec<ServerId>) -> String {
    if let Fault::Propose(Proposal::Add(server)) = fault {
        known.push(server);
    }

    let is_possible = if let Fault::Partition { from, to, .. } = &mut fault {
        let is_known =
            |target: &Target| target.server().is_none_or(|server| known.contains(&server));
        from.retain(is_known);
        to.retain(is_known);
        !from.is_empty() && !to.is_empty()
    } else {
        fault.servers().iter().all(|server| known.contains(server))
    };
    if is_possible {
        format!("try {fault}\n")
    } else {
        String::new()
    }
}
