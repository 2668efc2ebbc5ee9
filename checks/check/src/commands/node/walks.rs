//! Random walks, for executions that are too long, and clusters that are too large, for an exhaustive search.
//!
//! Three things guide them, and none knows of a particular bug. A walk starts where an earlier one has seen something new
//! (see [`Archive`]). It draws its own weights for the kinds of steps (see [`Swarm`]). And it often cuts off a minority of
//! the servers for a while, so that these fall behind.

use std::sync::Arc;

use raftlab_cli::console::Console;
use raftlab_explorer::PANIC;
use raftlab_explorer::walk::Rng;
use raftlab_units::format::grouped;
use serde::Serialize;

use super::archive::{Abstract, Archive, hash};
use super::execution::{Execution, Flight, Server, Step};
use super::findings::Findings;
use super::process::Fault;
use super::program::Program;
use super::properties::{self, CONFLICT, RESTART, STEP_WITNESSES};
use super::protocol::{Input, Request};

/// Number of steps that a walk tries.
const STEPS_PER_WALK: usize = 32;
/// Number of entries that the first walks may create. Small limits keep walks among known steps, which are fast.
const FIRST_ENTRIES_MAX: u32 = 3;
/// Highest term that the first walks may reach.
const FIRST_TERM_MAX: u32 = 6;
/// Number of walks after which both limits rise by 1. They rise again whenever the number of walks has tripled.
const FIRST_WALKS: u64 = 3000;
/// Average number of steps for which a partition is held.
const PARTITION_STEPS: usize = 24;
/// Weight of delivering a recent message. It is high, because otherwise elections would rarely succeed.
const RECENT_WEIGHT: usize = 128;

/// Statistics of all walks.
#[derive(Default, Serialize)]
pub struct Walked {
    pub walks: u64,
    pub steps: u64,
    /// Sizes of the clusters.
    pub servers: Vec<u64>,
    pub highest_term: u64,
    pub longest_log: u64,
    /// Witnesses that no walk has reached.
    pub unreached: Vec<&'static str>,
}

/// Takes walks until the time is up. `clusters` has the program for each size of cluster, and its share of the walks.
pub fn run(
    clusters: &[(Arc<Program>, usize)],
    seed: u64,
    findings: &Findings,
    console: &Console,
) -> Walked {
    let mut walker = Walker {
        findings,
        console,
        rng: Rng::for_walk(seed, 0),
        reported: Vec::new(),
        walked: Walked {
            servers: clusters
                .iter()
                .map(|(program, _)| program.servers)
                .collect(),
            unreached: properties::witnesses(),
            ..Walked::default()
        },
    };
    if let Err(Fault::Exit(why) | Fault::Fatal(why)) = walker.run(clusters) {
        findings.fail(why);
    }
    walker.walked
}

struct Walker<'a> {
    findings: &'a Findings,
    console: &'a Console,
    rng: Rng,
    /// Properties that a walk has violated.
    reported: Vec<&'static str>,
    walked: Walked,
}

impl Walker<'_> {
    fn run(&mut self, clusters: &[(Arc<Program>, usize)]) -> Result<(), Fault> {
        let mut archives = Vec::new();
        for (program, _) in clusters {
            let start = Execution::start(program)?;
            let mut archive = Archive::default();
            archive.offer(&start, &Abstract::of(&start), &mut self.rng);
            archives.push(archive);
        }

        while !self.findings.is_over() {
            let shares = clusters.iter().map(|(_, share)| *share);
            let cluster = self.rng.weighted_index(shares).expect("a cluster");
            self.walk(&mut archives[cluster])?;

            self.walked.walks += 1;
            self.console.progress(|| {
                let walks = grouped(self.walked.walks);
                let seconds = self.findings.remaining().as_secs();
                format!("searching in stages · {walks} random walks · {seconds} s left")
            });
        }
        Ok(())
    }

    /// Takes one walk from an execution of the archive, and adds to it what is new.
    fn walk(&mut self, archive: &mut Archive) -> Result<(), Fault> {
        let mut execution = archive.pick(&mut self.rng);
        let mut swarm = Swarm::random(execution.servers.len(), &mut self.rng);

        for _ in 0..STEPS_PER_WALK {
            if self.rng.below(PARTITION_STEPS) == 0 {
                swarm.connected = partition(execution.servers.len(), &mut self.rng);
            }
            let Some(step) = swarm.choose(&execution, &mut self.rng) else {
                break;
            };

            let previous = execution.clone();
            let before = previous.server(step.server);
            self.walked.steps += 1;
            match execution.take(&step) {
                Ok(_) => {}
                Err(Fault::Exit(_)) => return self.report(&execution, PANIC),
                Err(fatal) => return Err(fatal),
            }
            for property in &execution.violated {
                self.report(&execution, property)?;
            }
            if execution.server(step.server).last.view == before.last.view {
                continue;
            }

            self.observe(&execution, &step, before);
            let state = Abstract::of(&execution);
            if self.is_within_limits(&state) {
                archive.offer(&execution, &state, &mut self.rng);
            } else {
                execution = previous;
            }
        }
        Ok(())
    }

    /// Returns whether walks may go on from this state yet.
    fn is_within_limits(&self, state: &Abstract) -> bool {
        let rounds = (self.walked.walks / FIRST_WALKS).checked_ilog(3);
        let rise = rounds.map_or(0, |rounds| rounds + 1);
        state.entries <= (FIRST_ENTRIES_MAX + rise) as usize
            && state.term <= u64::from(FIRST_TERM_MAX + rise)
    }

    /// Shrinks and reports a violation, unless a walk has violated this property before.
    fn report(&mut self, execution: &Execution, property: &'static str) -> Result<(), Fault> {
        if !self.reported.contains(&property) {
            self.reported.push(property);
            self.findings.add(execution.shrink(property)?, self.console);
        }
        Ok(())
    }

    /// Updates the statistics after a step that has changed a server.
    fn observe(&mut self, execution: &Execution, step: &Step, before: &Server) {
        let after = execution.server(step.server).raft();
        let walked = &mut self.walked;
        walked.highest_term = walked.highest_term.max(after.term);
        walked.longest_log = walked.longest_log.max(properties::last_index(after));

        let conflicts = |other: &Server| properties::logs_conflict(after, other.raft());
        let is_reached = |witness| match witness {
            CONFLICT => execution.servers.iter().any(conflicts),
            RESTART => step.request == Request::Restart,
            _ => STEP_WITNESSES
                .iter()
                .any(|(name, holds)| *name == witness && holds(before.raft(), after)),
        };
        walked.unreached.retain(|witness| !is_reached(*witness));
    }
}

/// The habits of one walk. Some walks have many timeouts and others none, for example (swarm testing: Groce et al.,
/// ISSTA 2012).
struct Swarm {
    /// Servers that can reach each other. The others stand still.
    connected: Vec<u64>,
    /// Number of steps for which a message counts as recent.
    recent_steps: usize,
    /// True if recent messages arrive in the order in which they were sent.
    keeps_order: bool,
    /// Weight of delivering a message that is late, or a duplicate.
    late_weight: usize,
    restart_weight: usize,
    /// Seed from which each name of an input gets its weight.
    input_seed: usize,
}

impl Swarm {
    fn random(servers: usize, rng: &mut Rng) -> Swarm {
        Swarm {
            connected: partition(servers, rng),
            recent_steps: rng.one_of(&[4, 8, 32]),
            keeps_order: rng.one_of(&[false, true]),
            late_weight: rng.one_of(&[0, 0, 2, 16]),
            restart_weight: rng.one_of(&[0, 0, 1, 3]),
            input_seed: rng.below(1 << 30),
        }
    }

    fn input_weight(&self, input: &Input) -> usize {
        match hash((self.input_seed, input.name())) % 3 {
            0 => 1,
            1 => 3,
            _ => 9,
        }
    }

    /// Returns a random step of a connected server, or `None` if no step has a weight.
    fn choose(&self, execution: &Execution, rng: &mut Rng) -> Option<Arc<Step>> {
        let can_arrive = |flight: &&Flight| self.connected.contains(&flight.delivery.server);
        let is_recent = |flight: &&Flight| {
            let age = flight.sent_at.map(|sent_at| execution.path.len() - sent_at);
            age.is_some_and(|age| age < self.recent_steps) && self.connected.contains(&flight.from)
        };
        let flights = execution.flights.iter().filter(can_arrive);
        let (recent, late): (Vec<_>, Vec<_>) = flights.partition(is_recent);

        // Each kind of delivery has one candidate, so that its weight does not depend on the number of messages.
        let mut candidates = Vec::new();
        if !recent.is_empty() {
            let flight = if self.keeps_order {
                recent[0]
            } else {
                rng.one_of(&recent)
            };
            candidates.push((Arc::clone(&flight.delivery), RECENT_WEIGHT));
        }
        if !late.is_empty() {
            candidates.push((Arc::clone(&rng.one_of(&late).delivery), self.late_weight));
        }

        let restart = Step::new(rng.one_of(&self.connected), Request::Restart);
        candidates.push((restart, self.restart_weight));
        for &id in &self.connected {
            for input in execution.server(id).last.view.inputs.iter().cloned() {
                let weight = self.input_weight(&input);
                candidates.push((Step::new(id, Request::Input { input }), weight));
            }
        }

        let chosen = rng.weighted_index(candidates.iter().map(|(_, weight)| *weight))?;
        Some(candidates.swap_remove(chosen).0)
    }
}

/// Returns the ids of the servers that stay connected: often a bare majority, and otherwise all.
fn partition(servers: usize, rng: &mut Rng) -> Vec<u64> {
    let majority = servers / 2 + 1;
    let size = rng.one_of(&[majority, majority, servers]);

    let mut connected: Vec<u64> = (1..).take(servers).collect();
    while connected.len() > size {
        connected.remove(rng.below(connected.len()));
    }
    connected
}
