//! Exhaustive searches: one within given bounds, or one after another with growing bounds.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::Receiver;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use raftlab_common::format::grouped;
use raftlab_engine::{
    Error, Limit, RESTART, Reductions, Report, System, Vacuity, catch_panic, explore, panic_message,
};

use super::findings::Findings;
use super::{Identity, Run};
use crate::raft::{Finding, Purpose, READ_IS_TESTED, Raft};
use crate::{Nodes, situations};

const TIMEOUT: &str = "timeout";
const PROPOSE: &str = "propose";
const HEARTBEAT: &str = "heartbeat";

/// Extra time in which an interrupted stage may end by itself, so that it can still report which fields keep growing.
const GRACE: Duration = Duration::from_millis(500);
/// A stage may take this fraction of the remaining time, so that other bounds can be raised if it does not finish.
const STAGE_SHARE: u32 = 3;
/// The least bounds that the stages must finish for `VERIFIED`, as far as the servers offer these inputs. They allow a
/// server to lead twice, and to hear from its first term in its second.
pub const REQUIRED: [(&str, u32); 4] = [(HEARTBEAT, 1), (PROPOSE, 1), ("restart", 1), (TIMEOUT, 2)];
/// Number of states that a required stage may have. Many real libraries have far more within the [`REQUIRED`] bounds, and
/// the walks then make better use of the time.
const STATES_MAX: u64 = 3_000_000;
/// Highest value of a bound in the stages. A bound that can rise further adds little, and takes time from the walks.
const BOUND_MAX: u32 = 4;
/// Limit in the audit before the stages, for all inputs but `timeout` and `propose` together.
const AUDIT_LIMIT: u32 = 2;

/// Limits on how often something happens in one execution, by `restart` or by the name of an input.
#[derive(Clone)]
pub struct Bounds(pub BTreeMap<String, u32>);

/// The result of a search.
pub struct Search<N: Raft> {
    pub bounds: Bounds,
    pub report: Report<Nodes<N>>,
    pub duration: Duration,
}

/// Runs the searches of one check.
pub(super) struct Searcher<'a, N: Raft> {
    run: &'a Run<'a, N>,
    findings: &'a Arc<Findings<N>>,
    /// Properties that a search has violated. Those that only a walk has violated are still checked, because a search may
    /// find a shorter path.
    skipped: Vec<&'static str>,
    /// Reductions of which no premise has failed.
    reductions: Reductions,
    drops_dead: bool,
    /// Number of states at which the next search ends.
    states_max: u64,
    /// The [`REQUIRED`] stage that has ended the stages, because it has too many states.
    pub too_large: Option<Search<N>>,
}

impl Bounds {
    /// Returns the bounds of `max`, with the usual limits for the names that it leaves out.
    pub fn with(max: &[(String, u32)]) -> Bounds {
        let mut bounds = Bounds::of([(TIMEOUT, 3), (PROPOSE, 1), ("restart", 0)]);
        bounds.0.extend(
            max.iter()
                .map(|(name, max)| (name.to_ascii_lowercase(), *max)),
        );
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
    fn apply<N: Raft>(&self, cluster: Nodes<N>, others: u32) -> Nodes<N> {
        let reads = self.0.get("read").copied().unwrap_or(others);
        let mut cluster = cluster.restarts(self.0["restart"]).reads(reads);
        for (name, max) in self.0.clone() {
            cluster = cluster.limit_with_text(
                max,
                Arc::new(move |input| input.first_word().eq_ignore_ascii_case(&name)),
            );
        }

        // Work that a server has begun by itself comes to an end without a limit.
        cluster
            .limit_with_text(
                u32::MAX,
                Arc::new(|input| Purpose::of(input).is_some_and(Purpose::is_background)),
            )
            .limit(others, |_| true)
    }
}

impl<N: Raft> Search<N> {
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
pub(super) fn audit<N: Raft>(run: &Run<N>) -> Result<(), String> {
    let options = run.options;
    let mut cluster = run.cluster(run.servers, Identity::Past);
    cluster.drops_dead = false;
    let cluster = if options.max.is_empty() {
        Bounds::of([(TIMEOUT, 3), (PROPOSE, 2), ("restart", 1)]).apply(cluster, AUDIT_LIMIT)
    } else {
        Bounds::with(&options.max).apply(cluster, 0)
    };

    let result = catch_panic(|| System::audit(&cluster));
    if let Some(why) = run.subject.failure() {
        return Err(why);
    }
    let result =
        result.map_err(|panic| format!("a server cannot start: {}", panic_message(&*panic)))?;
    result.map_err(|error| explain(&error))
}

impl<'a, N: Raft> Searcher<'a, N> {
    /// Creates a searcher that adds its results to `findings`.
    pub fn new(run: &'a Run<'a, N>, findings: &'a Arc<Findings<N>>) -> Searcher<'a, N> {
        // Testing the assumptions of term order takes many steps, which only a large search makes up for.
        let term_order = run
            .options
            .term_order
            .unwrap_or(!run.options.max.is_empty());
        Searcher {
            run,
            findings,
            skipped: Vec::new(),
            reductions: Reductions {
                term_order,
                all_premises: term_order,
                ..Reductions::ALL
            },
            drops_dead: true,
            states_max: u64::MAX,
            too_large: None,
        }
    }

    /// Searches in stages, each of which raises one bound by 1. A bound is not raised again after its stage has failed to
    /// finish. Returns the last finished stage, whose bounds include all earlier ones, or the first stage if none finished.
    ///
    /// On a busy machine, the work that a verdict needs comes first. So the stages beyond the [`REQUIRED`] ones wait for
    /// `has_enough_walks`. A check with a fixed amount of work leaves them out.
    pub fn stages(&mut self, has_enough_walks: &Receiver<()>) -> Option<Search<N>> {
        let options = self.run.options;
        self.states_max = STATES_MAX;

        let first = Bounds::of([(TIMEOUT, 1), (PROPOSE, 1), ("restart", 0)]);
        let mut finished = self.exhaust(first, Some(options.timeout))?;
        if !finished.report.is_complete() {
            return Some(finished);
        }

        let mut names = self.names_to_raise(&finished);
        let mut has_enough_walks = Some(has_enough_walks);
        while let Some(name) = names.pop_front() {
            let is_missing = |name: &String| finished.bounds.is_too_low(name);
            let is_required = is_missing(&name);
            let is_optional = !is_required && !names.iter().any(is_missing);
            if is_optional && options.walks.is_some() {
                break;
            }
            if let Some(walks) = has_enough_walks.take_if(|_| is_optional) {
                // An error means that there are enough walks, too.
                let _ = walks.recv();
                self.states_max = u64::MAX;
            }

            let remaining = self.findings.remaining();
            if remaining.is_zero() {
                break;
            }

            let mut bounds = finished.bounds.clone();
            let bound = bounds.0.entry(name.clone()).or_insert(0);
            *bound += 1;
            if *bound > BOUND_MAX {
                continue;
            }

            let takes_all_time = names.is_empty() || is_required || options.walks.is_some();
            let share = if takes_all_time { 1 } else { STAGE_SHARE };
            match self.exhaust(bounds, Some(remaining / share)) {
                Some(stage) if stage.report.is_complete() => finished = stage,
                Some(stage) if is_required && stage.report.limit == Some(Limit::States) => {
                    self.too_large = Some(stage);
                    break;
                }
                _ => continue,
            }
            names.push_back(name);
        }
        Some(finished)
    }

    /// Returns the names of all bounds, in the order in which they are raised after the `first` stage.
    fn names_to_raise(&self, first: &Search<N>) -> VecDeque<String> {
        let mut offered = self.run.shown.limited_inputs();
        offered.insert("restart".to_string());
        let usual = [HEARTBEAT, "restart", TIMEOUT, PROPOSE].map(|name| offered.take(name));
        let usual = usual.into_iter().flatten();

        // If the first stage has committed nothing, the servers need their other inputs for that.
        if first.vacuity().is_some() {
            offered.into_iter().chain(usual).collect()
        } else {
            usual.chain(offered).collect()
        }
    }

    /// Searches the bounds, and after each violation searches them again without that property. A stage has a `time` of
    /// its own. Returns the last search, or `None` if it was abandoned or has failed.
    pub fn exhaust(&mut self, bounds: Bounds, time: Option<Duration>) -> Option<Search<N>> {
        let began = Instant::now();
        loop {
            let time = time.map(|time| time.saturating_sub(began.elapsed()));
            let report = self.search(&bounds, time)?;
            for violation in report.violations() {
                self.skipped.push(violation.property);
                let finding = Finding::of(violation);
                self.findings
                    .add(finding, self.run.servers, self.run.listener);
            }

            if report.violations().next().is_none() || self.findings.is_over() {
                return Some(Search {
                    bounds,
                    report,
                    duration: began.elapsed(),
                });
            }
        }
    }

    /// Searches the bounds. If a premise of a reduction fails, drops that reduction, and searches again.
    fn search(&mut self, bounds: &Bounds, time: Option<Duration>) -> Option<Report<Nodes<N>>> {
        let error = match self.explore(bounds, time)? {
            Ok(report) => return Some(report),
            Err(error) => error,
        };

        let dropped = match error {
            Error::NotOrdered(_) | Error::Unconfirmed(_) | Error::Panicked(_)
                if self.reductions.term_order =>
            {
                self.reductions.term_order = false;
                self.reductions.all_premises = false;
                "term order"
            }
            Error::Unconfirmed(_) | Error::Panicked(_) if self.reductions.replies_at_once => {
                self.reductions.replies_at_once = false;
                "immediate replies"
            }
            Error::NotDead(_) | Error::Unconfirmed(_) if self.drops_dead => {
                self.drops_dead = false;
                "dropping dead messages"
            }
            _ => {
                self.findings.fail(explain(&error));
                return None;
            }
        };
        self.run.listener.note(&format!(
            "note    searching again without {dropped}, which would be unsound"
        ));
        self.search(bounds, time)
    }

    /// Runs the engine once. Returns `None` if its result does not count, because steps were made to panic.
    fn explore(
        &self,
        bounds: &Bounds,
        time: Option<Duration>,
    ) -> Option<Result<Report<Nodes<N>>, Error>> {
        let timer = Arc::new(Timer {
            findings: Arc::clone(self.findings),
            began: Instant::now(),
            stage_time: time,
            expired_at: OnceLock::new(),
            interrupt: AtomicBool::new(false),
        });
        let cluster = self.run.cluster(self.run.servers, Identity::View);
        let mut cluster = bounds
            .apply(cluster, 0)
            .revise_properties(|properties| properties.extend(situations::witnesses()));
        cluster.drops_dead = self.drops_dead;
        for actor in &mut cluster.model.actors {
            let timer = Arc::clone(&timer);
            actor.is_abandoned = Arc::new(move || timer.is_abandoned());
            actor.skipped.extend(&self.skipped);
        }

        // Walks and other tests run at the same time, and more threads would only wait for servers in other processes.
        let result = explore(&cluster)
            .threads(1)
            .reductions(self.reductions)
            .max_states(self.states_max)
            .interrupt(&timer.interrupt)
            .on_progress(|now| {
                timer.poll();
                // During the stages, the walks show the progress.
                if time.is_none() {
                    self.run
                        .listener
                        .progress(&|| format!("{} states", grouped(now.states)));
                }
            })
            .run();

        if let Some(why) = self.run.subject.failure() {
            self.findings.fail(why);
            return None;
        }
        (!timer.is_abandoned()).then_some(result)
    }
}

/// Ends one search when its time is up.
struct Timer<N: Raft> {
    findings: Arc<Findings<N>>,
    began: Instant,
    /// Time that the search may take, if it is a stage.
    stage_time: Option<Duration>,
    expired_at: OnceLock<Instant>,
    interrupt: AtomicBool,
}

impl<N: Raft> Timer<N> {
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

/// Returns the text of an error. Some quote whole views, so long lines are cut off.
fn explain(error: &Error) -> String {
    let lines: Vec<_> = error
        .to_string()
        .lines()
        .map(|line| format!("{line:.320}"))
        .collect();
    lines.join("\n")
}
