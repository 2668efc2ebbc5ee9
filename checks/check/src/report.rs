//! Reports of searches, as text and as JSON. JSON field names never change once published.

mod reach;

use std::fmt::Write as _;

use raftlab_checker::memory;
use raftlab_checker::search::{Coverage, Engine, Level, Limit, Outcome, Plan, Progress};
use raftlab_cli::console::{self, Console, fit, wrap_list, wrap_words};
use raftlab_model::{Bounds, Check, NO_GROWTH};
use raftlab_units::format::{grouped, size};
use raftlab_viewer::Verdict;
use serde::Serialize;

pub use self::reach::{ProcessesReport, SpilledReport};

/// Report of `check` and `check run`.
#[derive(Debug, Serialize)]
pub struct SuiteReport {
    /// Name and version of the JSON format.
    pub schema: &'static str,
    /// Worst verdict of all worlds.
    pub verdict: Verdict,
    /// Exit code.
    pub exit: u8,
    /// Total time in seconds.
    pub seconds: f64,
    /// Total number of distinct states. Symmetric states count once.
    pub states: u64,
    /// Total number of distinct states. Symmetric states count separately.
    pub states_full: u64,
    /// One report for each world.
    pub checks: Vec<CheckReport>,
}

/// Report of one world.
#[derive(Debug, Serialize)]
pub struct CheckReport {
    /// Name of the check.
    pub name: String,
    /// Bounds of the world.
    pub bounds: String,
    /// Verdict.
    pub verdict: Verdict,
    /// Name of the engine.
    pub engine: &'static str,
    /// Number of threads.
    pub threads: usize,
    /// Number of permutations of servers that symmetry reduction uses. 1 means no reduction.
    pub symmetry: usize,
    /// `states` if states were compared exactly, `fingerprints` if only their 64-bit fingerprints were.
    pub told_apart_by: &'static str,
    /// Number of distinct states. Symmetric states count once.
    pub states: u64,
    /// Number of distinct states. Symmetric states count separately.
    pub states_full: u64,
    /// Number of generated states, including duplicates.
    pub generated: u64,
    /// Number of steps from the initial state to the deepest state.
    pub depth: u32,
    /// Duration of the search in seconds.
    pub seconds: f64,
    /// Peak memory in bytes: of the explorer's tables, or of the whole process with another engine.
    pub peak_bytes: u64,
    /// Expected number of states missed because of hash collisions.
    pub missed_states_expected: f64,
    /// Limit that stopped the search, if any.
    pub limit: Option<&'static str>,
    /// Amount of data moved to disk, if `--spill` was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spilled: Option<SpilledReport>,
    /// Statistics on how the work was divided, if several processes shared the search.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub processes: Option<ProcessesReport>,
    /// Results for all properties and witnesses.
    pub properties: Vec<PropertyReport>,
    /// Results for all kinds of action that the bounds allow.
    pub actions: Vec<ActionReport>,
    /// Results for each depth. Only the explorer reports them.
    pub levels: Vec<LevelReport>,
    /// Path of the counterexample, if a property is violated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<String>,
    /// Error message, if the search itself failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Command that repeats this search.
    pub rerun: String,
}

/// Result for one property, or for one witness: a situation that the search must reach.
#[derive(Debug, Serialize)]
pub struct PropertyReport {
    /// Name.
    pub name: &'static str,
    /// `always`, `step` or `liveness` for a property, `sometimes` for a witness.
    pub kind: &'static str,
    /// For a property, whether no explored state violates it. For a witness, whether it was reached.
    pub holds: bool,
    /// Number of steps to the violation, or to the witness. `None` if it was not found.
    pub depth: Option<u32>,
}

/// Results for one kind of action.
#[derive(Debug, Serialize)]
pub struct ActionReport {
    /// Name of the kind.
    pub name: &'static str,
    /// Number of times that such an action was possible.
    pub enabled: u64,
    /// Number of times that such an action changed the state.
    pub taken: u64,
    /// Depth of the first state that such an action led to. `None` if there is none. Only the explorer reports it.
    pub first_depth: Option<u32>,
}

/// One level of a breadth-first search.
#[derive(Debug, Serialize)]
pub struct LevelReport {
    /// Number of steps from the initial state.
    pub depth: u32,
    /// Number of distinct states that were first reached at this depth.
    pub states: u64,
    /// Number of steps that led to this depth, including those to known states.
    pub generated: u64,
}

impl CheckReport {
    /// Creates a report with the verdict ERROR. [`complete`](CheckReport::complete) fills in the result of the search.
    pub fn new(name: &str, bounds: &Bounds, rerun: String, plan: &Plan) -> CheckReport {
        CheckReport {
            name: name.to_string(),
            bounds: bounds.to_string(),
            verdict: Verdict::Error,
            engine: plan.engine.name(),
            threads: plan.threads,
            symmetry: 1,
            told_apart_by: "fingerprints",
            states: 0,
            states_full: 0,
            generated: 0,
            depth: 0,
            seconds: 0.0,
            peak_bytes: 0,
            missed_states_expected: 0.0,
            limit: None,
            spilled: None,
            processes: None,
            properties: Vec::new(),
            actions: Vec::new(),
            levels: Vec::new(),
            trace: None,
            error: None,
            rerun,
        }
    }

    /// Fills in the result of the search.
    pub fn complete(&mut self, outcome: &Outcome) {
        let progress = &outcome.progress;
        self.verdict = outcome.verdict();
        (self.states, self.states_full) = (progress.states, outcome.states_full);
        (self.generated, self.depth) = (progress.generated, progress.depth);
        self.symmetry = outcome.symmetry;
        self.told_apart_by = if outcome.exact { "states" } else { "fingerprints" };
        self.seconds = progress.elapsed.as_secs_f64();
        self.peak_bytes = outcome.peak_bytes;
        self.missed_states_expected = outcome.missed_states_expected;
        self.limit = outcome.limit.map(Limit::name);
        self.spilled = outcome.spilled.as_ref().map(SpilledReport::new);
        self.processes = outcome.distribution.as_ref().map(ProcessesReport::new);
        self.properties = properties(outcome);
        self.actions = outcome.coverage.iter().map(ActionReport::new).collect();
        self.levels = outcome.levels.iter().map(LevelReport::new).collect();
    }

    /// Returns the text for a search that failed.
    pub fn failed_block(&self, console: &Console) -> String {
        let (verdict, exit) = (paint(self.verdict, console), self.verdict.exit());
        let error = self.error.as_deref().unwrap_or_default();
        fit(&format!("{}VERDICT {verdict}  {error}   exit {exit}\nrerun   {}\n", self.heading(), self.rerun))
    }

    /// Returns the result as text for people. With `only_problems`, it leaves out what holds and what was reached.
    pub fn block(&self, outcome: &Outcome, only_problems: bool, console: &Console) -> String {
        let mut text = self.heading();
        let _ = writeln!(text, "search  {} · {}", self.end(outcome), self.engine_line(outcome));
        let (transitions, depth) = (grouped(self.generated), self.depth);
        let explored = format!("{} · {transitions} transitions · depth {depth}", outcome.counted());
        let _ = writeln!(text, "        {}", wrap_list(&explored, 8));
        let (rate, memory) = (grouped(outcome.progress.rate()), size(self.peak_bytes));
        let _ = writeln!(text, "        {:.1} s · {rate} states/s · {memory}", self.seconds);
        text += &self.spilled.as_ref().map(SpilledReport::line).unwrap_or_default();
        text += &self.processes.as_ref().map(ProcessesReport::line).unwrap_or_default();
        let is_complete = outcome.limit.is_none() && outcome.violation.is_none();
        for property in self.properties.iter().filter(|property| !(only_problems && property.holds)) {
            let _ = writeln!(text, "  {}", property.line(is_complete, console));
        }
        text += &self.actions_line();
        text += &self.odds_line(outcome);
        let (verdict, exit) = (paint(self.verdict, console), self.verdict.exit());
        let _ = writeln!(text, "VERDICT {verdict}  {}   exit {exit}", self.explanation(outcome));
        let _ = writeln!(text, "rerun   {}", self.rerun);
        fit(&text)
    }

    fn heading(&self) -> String {
        format!("check   {:13} {}\n", self.name, wrap_list(&self.bounds, 22))
    }

    /// Returns one line for people: verdict, states, seconds and bounds.
    pub fn summary(&self) -> String {
        format!(
            "{:10} {:>11} states  {:>6.1} s  {}",
            self.verdict,
            grouped(self.states),
            self.seconds,
            self.bounds
        )
    }

    /// Describes the engine and its settings.
    fn engine_line(&self, outcome: &Outcome) -> String {
        let threads = if self.threads == 1 { "1 thread" } else { &format!("{} threads", self.threads) };
        let is_liveness_tested = || outcome.judged.iter().any(|property| property.is_liveness());
        let symmetry = match (outcome.engine, self.symmetry) {
            (Engine::Explorer, 1) if is_liveness_tested() => {
                ", no symmetry reduction (not possible with liveness)"
            }
            (Engine::Explorer, 1) => ", no symmetry reduction",
            (Engine::Explorer, _) => ", symmetry reduction",
            _ => "",
        };
        format!("{}, {threads}{symmetry}", outcome.engine.name())
    }

    /// Describes how the search ended.
    fn end(&self, outcome: &Outcome) -> &'static str {
        if outcome.violation.is_some() {
            return if self.verdict == Verdict::Violated {
                "stopped at the first violation"
            } else {
                "stopped"
            };
        }
        outcome.limit.map_or("complete", Limit::description)
    }

    fn actions_line(&self) -> String {
        let taken = self.actions.iter().filter(|action| action.taken > 0).count();
        let mut line = format!("{taken} of {} kinds taken", self.actions.len());
        let mut list = |description: &str, is_listed: &dyn Fn(&ActionReport) -> bool| {
            let names: Vec<_> =
                self.actions.iter().filter(|own| is_listed(own)).map(|action| action.name).collect();
            if !names.is_empty() {
                let _ = write!(line, "; {description}: {}", names.join(", "));
            }
        };
        list("never possible", &|action| action.enabled == 0);
        list("possible, but without effect", &|action| action.enabled > 0 && action.taken == 0);
        format!("actions {}\n", wrap_words(&line, 8))
    }

    /// Returns the line about the probability of missed states.
    fn odds_line(&self, outcome: &Outcome) -> String {
        let missed = self.missed_states_expected;
        match (outcome.engine, outcome.exact, self.symmetry) {
            (Engine::StaterightSimulation, ..) => String::new(),
            (_, true, 1) => "odds    no state was missed: whole states were compared\n".to_string(),
            (_, true, _) => {
                format!("odds    probability of a missed state: {missed:.1e} (108-bit fingerprints)\n")
            }
            (_, false, _) => {
                format!("odds    probability of a missed state: {missed:.1e} (64-bit fingerprints)\n")
            }
        }
    }

    /// Returns tables of levels and actions for `--verbose`, or nothing.
    pub fn tables(&self, verbose: u8) -> String {
        if verbose == 0 {
            return String::new();
        }
        let levels = self.levels.iter();
        let levels =
            levels.map(|own| [u64::from(own.depth), own.states, own.generated].map(grouped).to_vec());
        let actions = self.actions.iter().map(|own| {
            let first = own.first_depth.map_or("-".to_string(), |depth| depth.to_string());
            vec![own.name.to_string(), grouped(own.enabled), grouped(own.taken), first]
        });
        let levels = table(&["depth", "states", "generated"], levels);
        let actions = table(&["action", "enabled", "taken", "first depth"], actions);
        if self.levels.is_empty() { actions } else { levels + &actions }
    }

    /// Explains the verdict in one sentence.
    fn explanation(&self, outcome: &Outcome) -> String {
        match self.verdict {
            Verdict::Verified | Verdict::ViolatedAsExpected => self.verdict.explanation().to_string(),
            Verdict::Incomplete => match &outcome.violation {
                Some(endless) => {
                    let repeated = endless.story.most_repeated().map(|step| format!("; it repeats {step}"));
                    format!(
                        "no violation so far, but the search would never end: {}{}",
                        endless.why,
                        repeated.unwrap_or_default()
                    )
                }
                None => format!("no violation so far; {}", outcome.limit.map_or("", Limit::description)),
            },
            Verdict::Vacuous => {
                let missing = outcome.missing_witnesses().count();
                let never = outcome.never_taken().count();
                let actions = match never {
                    0 => String::new(),
                    _ => format!(", and {never} kinds of action were not taken"),
                };
                let witnesses = if missing == 1 { "witness was" } else { "witnesses were" };
                format!("no violation, but {missing} {witnesses} not reached{actions}")
            }
            Verdict::Violated | Verdict::Unexpected | Verdict::Error => {
                outcome.violation.as_ref().map_or(String::new(), |violation| {
                    let shortest = if violation.shortest { " (the shortest way)" } else { "" };
                    format!(
                        "{} is violated after {} steps{shortest}: {}",
                        violation.property.name,
                        violation.story.steps.len(),
                        violation.why
                    )
                })
            }
        }
    }

    /// Returns one line for `-w simple`.
    pub fn line(&self) -> String {
        format!("{}\t{}\t{}\t{}\t{:.1}\n", self.verdict, self.name, self.bounds, self.states, self.seconds)
    }
}

impl ActionReport {
    fn new(seen: &Coverage) -> ActionReport {
        let Coverage { kind, enabled, taken, first_depth } = *seen;
        ActionReport { name: kind.name(), enabled, taken, first_depth }
    }
}

impl LevelReport {
    fn new(level: &Level) -> LevelReport {
        let Level { depth, states, generated } = *level;
        LevelReport { depth, states, generated }
    }
}

/// Describes the progress: states, rate, depth, memory, and the share of duplicates.
pub fn describe(progress: &Progress) -> String {
    // Both counters change while they are read, so there can be more new states than generated ones.
    let fresh = progress.states.min(progress.generated);
    let duplicates = 100 - 100 * fresh / progress.generated.max(1);
    format!(
        "{} states · {}/s · depth {} · {} · {duplicates} % duplicates",
        grouped(progress.states),
        grouped(progress.rate()),
        progress.depth,
        size(progress.table_bytes.unwrap_or_else(memory::current)),
    )
}

/// Returns the colored symbol of a verdict: `✔`, `…` or `✗`.
pub fn mark(verdict: Verdict, console: &Console) -> String {
    match verdict {
        Verdict::Verified | Verdict::ViolatedAsExpected => console.green("✔"),
        Verdict::Incomplete => console.yellow("…"),
        Verdict::Violated | Verdict::Unexpected | Verdict::Vacuous | Verdict::Error => console.red("✗"),
    }
}

/// Returns a table with right-aligned numbers.
pub fn table(head: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    use comfy_table::{Cell, CellAlignment, presets};
    let mut table = console::table(presets::UTF8_BORDERS_ONLY);
    table.set_header(head);
    let is_number = |text: &str| text.chars().all(|of| of.is_ascii_digit() || ",.-×".contains(of));
    let cell = |text: String| {
        let side = if is_number(&text) { CellAlignment::Right } else { CellAlignment::Left };
        Cell::new(text).set_alignment(side)
    };
    table.add_rows(rows.map(|row| row.into_iter().map(cell).collect::<Vec<_>>()));
    format!("{table}\n")
}

impl PropertyReport {
    /// Returns one line of text. Only a complete search can show that a property holds or that a witness is out of
    /// reach.
    fn line(&self, is_complete: bool, console: &Console) -> String {
        let (mark, result) = match (self.kind, self.holds, self.depth) {
            ("sometimes", true, depth) => {
                (console.green("✔"), format!("reached after {} steps", depth.unwrap_or_default()))
            }
            ("sometimes", false, _) if is_complete => {
                (console.yellow("✗"), "NEVER REACHED; try larger bounds".to_string())
            }
            ("sometimes", false, _) => ("·".to_string(), "not reached so far".to_string()),
            ("liveness", true, _) if is_complete => {
                (console.green("✔"), "holds from every state, if no more faults happen".to_string())
            }
            (_, false, depth) if self.name == NO_GROWTH => {
                (console.yellow("✗"), format!("endless after {} steps", depth.unwrap_or_default()))
            }
            (_, false, depth) => {
                (console.red("✗"), format!("VIOLATED after {} steps", depth.unwrap_or_default()))
            }
            (_, true, _) if is_complete => (console.green("✔"), "holds".to_string()),
            (_, true, _) => ("·".to_string(), "not violated so far".to_string()),
        };
        format!("{mark} {:44}  {result}", self.name)
    }
}

/// Returns the results for all properties, then for all witnesses.
fn properties(outcome: &Outcome) -> Vec<PropertyReport> {
    let violated = outcome.violation.as_ref();
    let always = outcome.judged.iter().map(|property| {
        let depth = violated.filter(|violation| violation.property.name == property.name);
        let depth = depth.map(|violation| u32::try_from(violation.story.steps.len()).unwrap_or(u32::MAX));
        let kind = match property.check {
            Check::Step(_) | Check::Recovery(_) | Check::Core(_) => "step",
            Check::Liveness(_) => "liveness",
            Check::One(_) | Check::Pair(_) | Check::All(_) | Check::NoPanic | Check::NoGrowth => "always",
        };
        PropertyReport { name: property.name, kind, holds: depth.is_none(), depth }
    });
    let sometimes = outcome.witnesses.iter().map(|(name, depth)| PropertyReport {
        name,
        kind: "sometimes",
        holds: depth.is_some(),
        depth: *depth,
    });
    always.chain(sometimes).collect()
}

/// Returns the verdict in its color.
pub fn paint(verdict: Verdict, console: &Console) -> String {
    let text = verdict.to_string();
    match verdict {
        Verdict::Verified => console.green(&text),
        Verdict::ViolatedAsExpected | Verdict::Incomplete | Verdict::Vacuous => console.yellow(&text),
        Verdict::Violated | Verdict::Unexpected | Verdict::Error => console.red(&text),
    }
}

impl SuiteReport {
    /// Creates the report of all worlds. With `allow_incomplete`, the exit code of an incomplete search is 0.
    pub fn new(checks: Vec<CheckReport>, seconds: f64, allow_incomplete: bool) -> SuiteReport {
        let verdict = checks.iter().fold(Verdict::Verified, |worst, check| worst.worse(check.verdict));
        let exit = if verdict == Verdict::Incomplete && allow_incomplete { 0 } else { verdict.exit() };
        let states = checks.iter().map(|check| check.states).sum();
        let states_full = checks.iter().map(|check| check.states_full).sum();
        SuiteReport { schema: "raftlab-check/1", verdict, exit, seconds, states, states_full, checks }
    }

    /// Returns a table with one row per check, for `--verbose`.
    pub fn table(&self) -> String {
        let row = |worlds: &[CheckReport]| {
            let verdict = worlds.iter().fold(Verdict::Verified, |worst, world| worst.worse(world.verdict));
            vec![
                worlds[0].name.clone(),
                worlds.len().to_string(),
                grouped(worlds.iter().map(|world| world.states).sum()),
                format!("{:.1}", worlds.iter().map(|world| world.seconds).sum::<f64>()),
                verdict.to_string(),
            ]
        };
        let rows = self.checks.chunk_by(|one, next| one.name == next.name).map(row);
        table(&["check", "worlds", "states", "seconds", "verdict"], rows)
    }

    /// Returns the verdict of all checks.
    pub fn summary(&self, console: &Console) -> String {
        let symmetric = if self.states_full == self.states {
            String::new()
        } else {
            format!(" ({} without symmetry)", grouped(self.states_full))
        };
        let count = self.checks.iter().filter(|check| check.verdict == self.verdict).count();
        let worlds = if count == self.checks.len() {
            format!("{count} worlds")
        } else {
            format!("{count} of {} worlds", self.checks.len())
        };
        format!(
            "VERDICT {}  {} ({worlds})\n        {} states{symmetric} in {:.1} s\n",
            paint(self.verdict, console),
            self.verdict.explanation(),
            grouped(self.states),
            self.seconds,
        )
    }
}
