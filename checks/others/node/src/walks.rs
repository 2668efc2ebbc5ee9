//! Random walks through a Raft, for executions that are too long, and clusters that are too large, for an exhaustive search.
//!
//! Three things guide them, and none knows of a particular bug. A walk starts where an earlier one has seen something new
//! (see [`Archive`]). It draws its own weights for the kinds of steps (see [`Swarm`]). And it often cuts off a minority of
//! the servers for a while, so that these fall behind. Some walks end with a [`Recovery`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftlab_engine::walk::Rng;
use raftlab_engine::{Discovery, Error, Guide, PANIC, Tally};

use super::archive::Archive;
use super::counterexample::{Finding, SHRINK_BRIEFLY, SHRINK_FULLY, repeat};
use super::execution::{Execution, Path, Step};
use super::purpose::Purpose;
use super::recovery::{self, Outcome, PROGRESS, Recovery};
use super::situations::Observer;
use super::swarm::Swarm;
use super::{Event, Node, Nodes};

/// Number of steps that a walk tries.
const STEPS_PER_WALK: usize = 32;
/// Number of steps of a disk or a state machine that count as one. Otherwise, they would take up most of a walk.
const BACKGROUND_PER_STEP: usize = 8;
/// One in this many walks ends with a test of liveness.
const RECOVERY_ONE_IN: usize = 12;

/// Guided random walks through a cluster with [`Nodes::raft`], one at a time.
/// [`Exploration::random_walks`](crate::Exploration::random_walks) takes a given number of them.
pub struct Walks<'a, N: Node> {
    cluster: &'a Nodes<N>,
    archive: Archive<'a, N>,
    rng: Rng,
    /// Length of the shortest walk that has violated each property.
    reported: BTreeMap<&'static str, usize>,
    /// Violations of the present walk.
    findings: Vec<Finding<N>>,
    /// The first path to each `sometimes` property.
    examples: BTreeMap<&'static str, Path<N>>,
    observer: Observer<N>,
    walked: Walked,
}

/// Statistics of walks.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Walked {
    /// Number of walks.
    pub walks: u64,
    /// Number of their steps.
    pub steps: u64,
    /// Number of steps of the longest execution, which several walks may have built.
    pub depth: usize,
    /// Number of walks after which a majority has made progress.
    pub recoveries: u64,
    /// Highest term of a server.
    pub highest_term: u64,
    /// Highest index of an entry.
    pub longest_log: u64,
    /// Names of the `sometimes` properties that were reached, and of the situations that a verdict would otherwise name.
    pub reached: BTreeSet<&'static str>,
}

impl<'a, N: Node> Walks<'a, N> {
    /// Starts the nodes. The same seed gives the same walks.
    ///
    /// # Panics
    ///
    /// Panics if the cluster lacks [`Nodes::raft`].
    pub fn new(cluster: &'a Nodes<N>, seed: u64) -> Walks<'a, N> {
        let mut rng = Rng::for_walk(seed, 0);
        let mut archive = Archive::default();
        archive.offer(&Execution::start(cluster), &mut rng);
        Walks {
            cluster,
            archive,
            rng,
            reported: BTreeMap::new(),
            findings: Vec::new(),
            examples: BTreeMap::new(),
            observer: Observer::new(),
            walked: Walked::default(),
        }
    }

    /// Returns the statistics of all walks so far.
    pub fn walked(&self) -> &Walked {
        &self.walked
    }

    /// Takes one walk, and returns its violations, shrunk. A property is reported again only if it is violated sooner.
    pub fn walk(&mut self) -> Vec<Finding<N>> {
        let mut execution = self.archive.pick(&mut self.rng);
        if self.extend(&mut execution).is_err() {
            self.report(&execution, PANIC, &[]);
        }
        self.walked.walks += 1;
        std::mem::take(&mut self.findings)
    }

    /// Adds random steps to an execution, and sometimes a recovery. Returns the message of a panic as an error.
    fn extend(&mut self, execution: &mut Execution<'a, N>) -> Result<(), String> {
        let mut swarm = Swarm::random(execution, &mut self.rng);
        let mut budget = STEPS_PER_WALK * BACKGROUND_PER_STEP;
        while budget > 0 {
            let Some(step) = swarm.choose(execution, &mut self.rng) else {
                break;
            };
            self.take(execution, &step)?;

            let is_background = matches!(&step.event, Event::Input(input) if Purpose::of(input).is_some_and(Purpose::is_background));
            let cost = if is_background {
                1
            } else {
                BACKGROUND_PER_STEP
            };
            budget = budget.saturating_sub(cost);
        }

        let is_skipped = self.cluster.actor().skipped.contains(&PROGRESS);
        let shortest_stall = self.reported.get(PROGRESS);
        let is_open =
            !is_skipped && shortest_stall.is_none_or(|steps| execution.path.len() < *steps);
        if self.rng.below(RECOVERY_ONE_IN) == 0 && is_open {
            let connected = recovery::participants(execution, &swarm.connected);
            self.recover(execution, &connected)?;
        }
        Ok(())
    }

    /// Ends the faults among the `connected` servers, and reports it if they make no progress.
    fn recover(
        &mut self,
        execution: &mut Execution<'a, N>,
        connected: &[u64],
    ) -> Result<(), String> {
        let after_faults = execution.clone();
        let mut take =
            |execution: &mut Execution<'a, N>, step: &Arc<Step<N>>| self.take(execution, step);
        match Recovery::new(execution, connected, &mut take).run()? {
            Outcome::Recovered => self.walked.recoveries += 1,
            Outcome::Stalled => self.report(&after_faults, PROGRESS, connected),
            Outcome::Unknown => {}
        }
        Ok(())
    }

    /// Takes a step, reports what it violates, and offers its result to the archive.
    fn take(
        &mut self,
        execution: &mut Execution<'a, N>,
        step: &Arc<Step<N>>,
    ) -> Result<(), String> {
        let before = Arc::clone(&execution.server(step.server).state);
        let sender_had = execution
            .flight_of(step)
            .map_or(0, |flight| flight.sender_had);
        self.walked.steps += 1;
        if execution.take(step)? {
            self.archive.offer_step(execution, before.raft());
        }
        for property in &execution.violated {
            self.report(execution, property, &[]);
        }

        let server = execution.server(step.server);
        let situations =
            self.observer
                .observe(&step.event, sender_had, before.raft(), server.raft());
        self.walked.reached.extend(situations);
        if Arc::ptr_eq(&server.state, &before) {
            return Ok(());
        }
        for name in &execution.reached {
            self.walked.reached.insert(name);
            self.examples
                .entry(name)
                .or_insert_with(|| execution.path.clone());
        }
        let walked = &mut self.walked;
        walked.depth = walked.depth.max(execution.path.len());
        walked.highest_term = walked.highest_term.max(server.raft().term);
        walked.longest_log = walked.longest_log.max(server.raft().last_index());

        self.archive.offer(execution, &mut self.rng);
        Ok(())
    }

    /// Shrinks and reports a violation, unless a walk has violated this property as soon before. Shrinking cannot
    /// remove a whole term, because later messages name theirs, so a shorter walk often gives a much shorter result.
    fn report(&mut self, execution: &Execution<N>, property: &'static str, stalled: &[u64]) {
        let shortest = self.reported.entry(property).or_insert(usize::MAX);
        if *shortest <= execution.path.len() {
            return;
        }
        *shortest = execution.path.len();

        let finding = Finding {
            property,
            path: execution.path.clone(),
            stalled: stalled.to_vec(),
            is_shortest: false,
        };
        self.findings
            .push(finding.shrink(self.cluster, SHRINK_BRIEFLY));
    }
}

/// Walks for an exploration, with the shortest violation of each property.
pub(super) struct Guided<'a, N: Node> {
    pub walks: Walks<'a, N>,
    pub shortest: BTreeMap<&'static str, Finding<N>>,
}

impl<N: Node> Guide<Nodes<N>> for Guided<'_, N> {
    fn walk(&mut self) -> Tally {
        for finding in self.walks.walk() {
            let known = self.shortest.get(finding.property);
            if known.is_none_or(|known| finding.steps() < known.steps()) {
                self.shortest.insert(finding.property, finding);
            }
        }

        Tally {
            steps: self.walks.walked.steps,
            depth: self.walks.walked.depth,
            has_violation: !self.shortest.is_empty(),
        }
    }

    fn discoveries(&self) -> Result<Vec<Discovery<Nodes<N>>>, Error> {
        let cluster = self.walks.cluster;
        let mut discoveries = Vec::new();
        for (name, finding) in &self.shortest {
            let Some(confirmed) = finding.shrink(cluster, SHRINK_FULLY).confirm(cluster) else {
                return Err(Error::Unconfirmed(format!(
                    "`{name}` was not violated again"
                )));
            };
            discoveries.push(confirmed.discovery);
        }

        for (name, example) in &self.walks.examples {
            let mut execution = Execution::start(cluster);
            let mut discovery = Discovery::violation(name, Vec::new());
            discovery.is_violation = false;
            for step in example {
                repeat(step, &mut execution, &mut discovery);
            }
            discoveries.push(discovery);
        }
        Ok(discoveries)
    }
}
