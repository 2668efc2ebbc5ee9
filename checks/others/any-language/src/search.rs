//! Exhaustive searches: one within given bounds, or one after another with growing bounds.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::Receiver;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use raftlab_common::format::grouped;
use raftlab_engine::raft::{Finding, READ_IS_TESTED, situations};
use raftlab_engine::{Error, PANIC, RESTART, Reductions, Report, System, Vacuity, explore};

use crate::Listener;
use crate::findings::Findings;
use crate::program::{Identity, Program};
use crate::properties;
use crate::protocol::{HEARTBEAT, Input, PROPOSE, READ, TIMEOUT};
use crate::remote::{Cluster, Setup};

/// Extra time in which an interrupted stage may end by itself, so that it can still report which fields keep growing.
const GRACE: Duration = Duration::from_millis(500);
/// A stage may take this fraction of the remaining time, so that other bounds can be raised if it does not finish.
const STAGE_SHARE: u32 = 3;
/// The least bounds that the stages must finish for `VERIFIED`, as far as the program offers these inputs. They allow a
/// server to lead twice, and to hear from its first term in its second.
pub const REQUIRED: [(&str, u32); 4] = [(HEARTBEAT, 1), (PROPOSE, 1), ("restart", 1), (TIMEOUT, 2)];
/// Highest value of a bound in the stages. A bound that can rise further adds little, and takes time from the walks.
const BOUND_MAX: u32 = 4;
/// Limit in the audit before the stages, for all inputs but `timeout` and `propose` together.
const AUDIT_LIMIT: u32 = 2;

/// Limits on how often something happens in one execution, by `restart` or by the name of an input.
#[derive(Clone)]
pub struct Bounds(pub BTreeMap<String, u32>);

/// The result of a search.
pub struct Search {
    pub bounds: Bounds,
    pub report: Report<Cluster>,
    pub duration: Duration,
}

/// Runs the searches of one check.
pub struct Searcher<'a> {
    program: &'a Arc<Program>,
    findings: &'a Arc<Findings>,
    listener: &'a dyn Listener,
    /// Properties of `--skip`, and those that a search has violated. Those that only a walk has violated are still
    /// checked, because a search may find a shorter path.
    skipped: Vec<&'static str>,
    term_order: bool,
}

impl Bounds {
    /// Returns the bounds of `--max`, with the usual limits for the names that it leaves out.
    pub fn with(max: &[(String, u32)]) -> Bounds {
        let mut bounds = Bounds::of([(TIMEOUT, 3), (PROPOSE, 1), ("restart", 0)]);
        bounds.0.extend(max.iter().cloned());
        bounds
    }

    fn of(limits: [(&str, u32); 3]) -> Bounds {
        Bounds(limits.map(|(name, max)| (name.to_string(), max)).into())
    }

    /// Returns whether the bound with this name is below the one that is [`REQUIRED`].
    pub fn is_too_low(&self, name: &str) -> bool {
        let max = self.0.get(name).copied().unwrap_or(0);
        let mut required = REQUIRED.iter();
        required.any(|(other, least)| *other == name && max < *least)
    }

    /// Limits a cluster to these bounds. All inputs that they do not name share the limit `others`.
    fn apply(&self, cluster: Cluster, others: u32) -> Cluster {
        let reads = self.0.get(READ).copied().unwrap_or(others);
        let mut cluster = cluster.restarts(self.0["restart"]).reads(reads);
        for (name, max) in self.0.clone() {
            cluster = cluster.limit(max, move |input| input.name() == name);
        }

        // Work that a server has begun by itself comes to an end without a limit.
        cluster
            .limit(u32::MAX, Input::is_background)
            .limit(others, |_| true)
    }
}

impl Search {
    /// Returns whether the search has noticed the situation with this name.
    pub fn has_reached(&self, name: &str) -> bool {
        self.report.discovery(name).is_some()
    }

    /// Returns the essential situations that the search has not reached, and the restart if it has none.
    pub fn unreached(&self) -> Vec<&'static str> {
        let essential = situations::ESSENTIAL.iter().map(|situation| situation.name);
        essential
            .chain([RESTART])
            .filter(|name| !self.has_reached(name))
            .collect()
    }

    /// Returns the reason why the search shows next to nothing, if it does: for example, no entry was committed.
    pub fn vacuity(&self) -> Option<Vacuity> {
        // The walks may reach these instead.
        let is_optional = |vacuity: &Vacuity| match vacuity {
            Vacuity::IdleRestarts | Vacuity::Unreached(READ_IS_TESTED) => true,
            Vacuity::Unreached(name) => situations::all().any(|situation| situation.name == *name),
            _ => false,
        };
        let mut vacuities = self.report.vacuities().into_iter();
        vacuities.find(|vacuity| !is_optional(vacuity))
    }
}

/// Tests in random executions that servers with equal views behave alike. All searches and walks rely on that.
pub fn audit(program: &Program) -> Result<(), String> {
    let options = &program.options;
    let distrusted = Program::new(options, program.servers, Identity::Past);
    let cluster = Setup::new(&distrusted).cluster();
    let cluster = if options.max.is_empty() {
        Bounds::of([(TIMEOUT, 3), (PROPOSE, 2), ("restart", 1)]).apply(cluster, AUDIT_LIMIT)
    } else {
        Bounds::with(&options.max).apply(cluster, 0)
    };

    // A server that cannot start makes the audit panic. That fault is fatal, so the program has recorded it.
    let result = raftlab_engine::catch_panic(|| System::audit(&cluster));
    if let Some(why) = distrusted.failure.get() {
        return Err(why.clone());
    }
    let result = result.map_err(|panic| raftlab_engine::panic_message(&*panic))?;
    result.map_err(explain)
}

impl<'a> Searcher<'a> {
    /// Creates a searcher that runs `program`, adds its results to `findings`, and tells `listener` of its progress.
    pub fn new(
        program: &'a Arc<Program>,
        findings: &'a Arc<Findings>,
        listener: &'a dyn Listener,
    ) -> Searcher<'a> {
        // Testing the premises of term order takes many steps of the process, which only a large search makes up for.
        let options = &program.options;
        Searcher {
            program,
            findings,
            listener,
            skipped: properties::named(&options.skip),
            term_order: options.term_order.unwrap_or(!options.max.is_empty()),
        }
    }

    /// Raises one bound after another by 1, and gives up on a bound when its stage does not finish. Returns the last stage
    /// that has finished, which includes all earlier ones. If none has, returns the first.
    ///
    /// On a busy machine, the work that a verdict needs comes first. So the stages beyond the [`REQUIRED`] ones wait for
    /// a message from `has_enough_walks`.
    pub fn stages(&mut self, has_enough_walks: &Receiver<()>) -> Option<Search> {
        let first = Bounds::of([(TIMEOUT, 1), (PROPOSE, 1), ("restart", 0)]);
        let mut finished = self.exhaust(first, Some(Duration::MAX))?;
        if !finished.report.is_complete() {
            return Some(finished);
        }

        let mut names = self.names_to_raise(&finished);
        let mut has_enough_walks = Some(has_enough_walks);
        while let Some(name) = names.pop_front() {
            let is_missing = |name: &String| finished.bounds.is_too_low(name);
            let is_optional = !is_missing(&name) && !names.iter().any(is_missing);
            if let Some(walks) = has_enough_walks.take_if(|_| is_optional) {
                // An error means that the walks have ended.
                let _ = walks.recv();
            }
            if self.findings.is_over() || self.skipped.contains(&PANIC) {
                break;
            }

            let mut bounds = finished.bounds.clone();
            let bound = bounds.0.entry(name.clone()).or_insert(0);
            *bound += 1;
            if *bound > BOUND_MAX {
                continue;
            }

            let takes_all_time = names.is_empty() || finished.bounds.is_too_low(&name);
            let share = if takes_all_time { 1 } else { STAGE_SHARE };
            let stage = self.exhaust(bounds, Some(self.findings.remaining() / share));
            if let Some(stage) = stage.filter(|stage| stage.report.is_complete()) {
                finished = stage;
                names.push_back(name);
            }
        }
        Some(finished)
    }

    /// Returns the names of all bounds, in the order in which they are raised after the `first` stage.
    fn names_to_raise(&self, first: &Search) -> VecDeque<String> {
        let mut offered = self.program.inputs();
        offered.insert("restart".to_string());
        let usual = [HEARTBEAT, TIMEOUT, "restart", PROPOSE].map(|name| offered.take(name));
        let usual = usual.into_iter().flatten();

        // If the first stage has committed nothing, the program needs its other inputs for that.
        if first.vacuity().is_some() {
            offered.into_iter().chain(usual).collect()
        } else {
            usual.chain(offered).collect()
        }
    }

    /// Searches the bounds, and after each violation searches them again without that property. A stage has a `time` of
    /// its own. Returns the last search, or `None` if it was abandoned or has failed.
    pub fn exhaust(&mut self, bounds: Bounds, time: Option<Duration>) -> Option<Search> {
        let began = Instant::now();
        loop {
            let time = time.map(|time| time.saturating_sub(began.elapsed()));
            let report = self.search(&bounds, time)?;
            for violation in report.violations() {
                self.skipped.push(violation.property);
                let finding = Finding::of(violation);
                self.findings
                    .add(finding, self.program.servers, self.listener);
            }

            // No search gets past a crash of the program.
            let goes_on = report.violations().next().is_some() && !self.skipped.contains(&PANIC);
            if !goes_on || self.findings.is_over() {
                return Some(Search {
                    bounds,
                    report,
                    duration: began.elapsed(),
                });
            }
        }
    }

    /// Searches in term order if that is wanted and the program meets all premises, and otherwise without it.
    fn search(&mut self, bounds: &Bounds, time: Option<Duration>) -> Option<Report<Cluster>> {
        match self.explore(bounds, time)? {
            Ok(report) => Some(report),
            Err(Error::NotOrdered(why) | Error::Unconfirmed(why) | Error::Panicked(why))
                if self.term_order =>
            {
                let summary = why.split(['\n', '(']).next().unwrap_or_default().trim_end();
                self.listener.note(&format!(
                    "note    searching again without term order (see checks/others/any-language/README.md): {summary}"
                ));
                self.term_order = false;
                self.search(bounds, time)
            }
            Err(error) => {
                self.findings.fail(explain(error));
                None
            }
        }
    }

    /// Runs the engine once. Returns `None` if its result does not count, because steps were made to panic.
    fn explore(
        &self,
        bounds: &Bounds,
        time: Option<Duration>,
    ) -> Option<Result<Report<Cluster>, Error>> {
        let timer = Arc::new(Timer {
            findings: Arc::clone(self.findings),
            began: Instant::now(),
            stage_time: time,
            expired_at: OnceLock::new(),
            interrupt: AtomicBool::new(false),
        });
        let shared = Arc::clone(&timer);
        let setup = Setup {
            program: Arc::clone(self.program),
            skipped: self.skipped.clone(),
            is_abandoned: Box::new(move || shared.is_abandoned()),
        };
        let cluster = bounds
            .apply(setup.cluster(), 0)
            .revise_properties(|properties| properties.extend(situations::witnesses()));

        // More threads would only wait for the same processes.
        let result = explore(&cluster)
            .threads(1)
            .reductions(Reductions {
                term_order: self.term_order,
                all_premises: self.term_order,
                ..Reductions::ALL
            })
            .interrupt(&timer.interrupt)
            .on_progress(|now| {
                timer.poll();
                // During the stages, the walks show the progress.
                if time.is_none() {
                    self.listener
                        .progress(&|| format!("{} states", grouped(now.states)));
                }
            })
            .run();

        if let Some(why) = self.program.failure.get() {
            self.findings.fail(why.clone());
            return None;
        }
        (!timer.is_abandoned()).then_some(result)
    }
}

/// Ends one search when its time is up.
struct Timer {
    findings: Arc<Findings>,
    began: Instant,
    /// Time that the search may take, if it is a stage.
    stage_time: Option<Duration>,
    expired_at: OnceLock<Instant>,
    interrupt: AtomicBool,
}

impl Timer {
    /// Interrupts the search if its time is up.
    fn poll(&self) {
        let is_late = self
            .stage_time
            .is_some_and(|time| self.began.elapsed() > time);
        if is_late || self.findings.is_over() {
            self.expired_at.get_or_init(Instant::now);
            self.interrupt.store(true, Relaxed);
        }
    }

    /// Returns whether this is a stage that has not ended soon after it was interrupted.
    fn is_abandoned(&self) -> bool {
        self.poll();
        let is_overdue = self.expired_at.get().is_some_and(|at| at.elapsed() > GRACE);
        is_overdue && self.stage_time.is_some()
    }
}

fn explain(error: Error) -> String {
    match error {
        Error::View(example) => format!("the view lacks a variable that matters: {example}"),
        other => other.to_string(),
    }
}
