//! Random walks, for executions that are too long, and clusters that are too large, for an exhaustive search.
//!
//! Three things guide them, and none knows of a particular bug. A walk starts where an earlier one has seen something new
//! (see [`Archive`]). It draws its own weights for the kinds of steps (see [`Swarm`]). And it often cuts off a minority of
//! the servers for a while, so that these fall behind. Some walks end with a [`Recovery`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::Sender;

use raftlab_common::format::grouped;
use raftlab_engine::PANIC;
use raftlab_engine::walk::Rng;
use serde::Serialize;

use crate::Listener;
use crate::archive::Archive;
use crate::counterexample;
use crate::execution::{Execution, Server, Step};
use crate::findings::{Finding, Findings};
use crate::process::Fault;
use crate::program::Program;
use crate::properties::{self, CONFLICT, PROGRESS, RESTART, STEP_WITNESSES};
use crate::protocol::Request;
use crate::recovery::{Outcome, Recovery};
use crate::swarm::Swarm;

/// Number of steps that a walk tries.
const STEPS_PER_WALK: usize = 32;
/// One in this many walks ends with a test of liveness.
const RECOVERY_ONE_IN: usize = 12;
/// Number of walks without which a check is not `VERIFIED`. The hardest bugs that we have planted take a few thousand.
pub const WALKS_REQUIRED: u64 = 10_000;

/// Statistics of all walks.
#[derive(Default, Serialize)]
pub struct Walked {
    pub walks: u64,
    pub steps: u64,
    /// Number of walks after which a majority has made progress.
    pub recoveries: u64,
    /// Sizes of the clusters.
    pub servers: Vec<u64>,
    pub highest_term: u64,
    pub longest_log: u64,
    /// Witnesses that no walk has reached.
    pub unreached: Vec<&'static str>,
}

/// Takes walks until the time is up. `clusters` has the program for each size of cluster, and its share of the walks.
/// `enough` gets a message when the walks suffice for a verdict: after [`WALKS_REQUIRED`] of them, or after a violation.
pub fn run(
    clusters: &[(Arc<Program>, usize)],
    seed: u64,
    enough: Sender<()>,
    findings: &Findings,
    listener: &dyn Listener,
) -> Walked {
    let skipped = properties::named(&clusters[0].0.options.skip);
    let mut walker = Walker {
        findings,
        listener,
        enough,
        rng: Rng::for_walk(seed, 0),
        reported: skipped.into_iter().map(|name| (name, 0)).collect(),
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
    listener: &'a dyn Listener,
    enough: Sender<()>,
    rng: Rng,
    /// Length of the shortest walk that has violated each property. It is 0 for those of `--skip`.
    reported: BTreeMap<&'static str, usize>,
    walked: Walked,
}

impl Walker<'_> {
    fn run(&mut self, clusters: &[(Arc<Program>, usize)]) -> Result<(), Fault> {
        let mut archives = Vec::new();
        for (program, _) in clusters {
            let start = Execution::start(program)?;
            let mut archive = Archive::default();
            archive.offer(&start, &mut self.rng);
            archives.push(archive);
        }

        while !self.findings.is_over() {
            let shares = clusters.iter().map(|(_, share)| *share);
            let cluster = self.rng.weighted_index(shares).expect("a cluster");
            self.walk(&mut archives[cluster])?;

            self.walked.walks += 1;
            if self.walked.walks == WALKS_REQUIRED {
                let _ = self.enough.send(());
            }
            self.listener.progress(&|| {
                let walks = grouped(self.walked.walks);
                let seconds = self.findings.remaining().as_secs();
                format!("searching in stages · {walks} random walks · {seconds} s left")
            });
        }
        Ok(())
    }

    /// Takes one walk from an execution of the archive.
    fn walk(&mut self, archive: &mut Archive) -> Result<(), Fault> {
        let mut execution = archive.pick(&mut self.rng);
        match self.extend(&mut execution, archive) {
            Err(Fault::Exit(_)) => self.report(&execution, PANIC, &[]),
            result => result,
        }
    }

    /// Adds random steps to an execution, and sometimes a recovery.
    fn extend<'a>(
        &mut self,
        execution: &mut Execution<'a>,
        archive: &mut Archive<'a>,
    ) -> Result<(), Fault> {
        let mut swarm = Swarm::random(execution, &mut self.rng);
        for _ in 0..STEPS_PER_WALK {
            let Some(step) = swarm.choose(execution, &mut self.rng) else {
                break;
            };
            self.take(execution, &step, archive)?;
        }

        if self.rng.below(RECOVERY_ONE_IN) == 0 && !self.reported.contains_key(PROGRESS) {
            self.recover(execution, &swarm.connected, archive)?;
        }
        Ok(())
    }

    /// Ends the faults among the `connected` servers, and reports it if they make no progress.
    fn recover<'a>(
        &mut self,
        execution: &mut Execution<'a>,
        connected: &[u64],
        archive: &mut Archive<'a>,
    ) -> Result<(), Fault> {
        let after_faults = execution.clone();
        let mut take =
            |execution: &mut Execution<'a>, step: &Arc<Step>| self.take(execution, step, archive);
        match Recovery::new(execution, connected, &mut take).run()? {
            Outcome::Recovered => self.walked.recoveries += 1,
            Outcome::Stalled => self.report(&after_faults, PROGRESS, connected)?,
            Outcome::Unknown => {}
        }
        Ok(())
    }

    /// Takes a step, reports what it violates, and offers its result to the archive.
    fn take<'a>(
        &mut self,
        execution: &mut Execution<'a>,
        step: &Arc<Step>,
        archive: &mut Archive<'a>,
    ) -> Result<(), Fault> {
        let before = execution.server(step.server).clone();
        self.walked.steps += 1;
        execution.take(step)?;
        for property in &execution.violated {
            self.report(execution, property, &[])?;
        }

        if execution.server(step.server).last.view != before.last.view {
            self.observe(execution, step, &before);
            archive.offer(execution, &mut self.rng);
        }
        Ok(())
    }

    /// Shrinks and reports a violation, unless a walk has violated this property as soon before. Shrinking cannot
    /// remove a whole term, because later messages name theirs, so a shorter walk often gives a much shorter result.
    fn report(
        &mut self,
        execution: &Execution,
        property: &'static str,
        stalled: &[u64],
    ) -> Result<(), Fault> {
        let shortest = self.reported.entry(property).or_insert(usize::MAX);
        if *shortest <= execution.path.len() {
            return Ok(());
        }
        *shortest = execution.path.len();

        let finding = Finding {
            property,
            servers: execution.program.servers,
            path: execution.path.clone(),
            stalled: stalled.to_vec(),
            is_shortest: false,
        };
        let shrunk = counterexample::shrink(finding, execution.program)?;
        self.findings.add(shrunk, self.listener);
        let _ = self.enough.send(());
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
