//! Compares the speed of the search engines on the same models, in one process.
//!
//! The engines take turns, and the median of each engine's runs counts, so that other load on the machine affects all
//! of them alike. All engines must count the same states as stateright's breadth-first search.
//!
//! # Memory
//!
//! The explorer reports the size of its tables. stateright does not, so the growth of the whole process is measured
//! (Linux only). Memory that an earlier search has released can be reused, and would hide part of this growth. If there
//! is much of it, no value is reported. To measure stateright's breadth-first search on one model, use `--model NAME`:
//! it then runs first.

mod models;

use std::sync::OnceLock;

use raftlab_explorer::Mode;
use serde::Serialize;

use crate::memory;
use crate::search::SearchError;

pub use models::{large, quick};

type ByStateright = Box<dyn Fn(Engine) -> Option<Counts>>;
type ByExplorer = Box<dyn Fn(&Asked) -> Result<Counts, SearchError>>;

/// A model, and functions that explore it with each engine.
pub struct Subject {
    /// Name.
    pub name: &'static str,
    /// Description in one line.
    pub description: &'static str,
    /// Explores the model with stateright. Returns `None` if that engine cannot count all states.
    stateright: ByStateright,
    /// Explores the model with the explorer, which is told what part of the state each property reads.
    annotated: ByExplorer,
    /// Like `told`, but without hints about what the properties read. `None` if this is not measured.
    plain: Option<ByExplorer>,
    has_symmetry: bool,
}

/// A measured engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Engine {
    /// stateright's breadth-first search, on one thread.
    StaterightBfs,
    /// stateright's depth-first search, on one thread.
    StaterightDfs,
    /// Our own explorer.
    Explorer,
}

/// Settings of the explorer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Asked {
    threads: usize,
    symmetry: bool,
    mode: Mode,
    knows_reads: bool,
}

/// An engine with its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Stateright(Engine),
    Explorer(Asked),
}

/// Counts and costs of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counts {
    states: u64,
    states_full: u64,
    generated: u64,
    symmetry: usize,
    seconds_nanos: u128,
    peak_bytes: Option<u64>,
}

/// Results of one engine on one model. The names of the fields never change once published.
#[derive(Clone, Debug, Serialize)]
pub struct Row {
    /// Name of the model.
    pub model: &'static str,
    /// Engine.
    pub engine: Engine,
    /// Number of threads.
    pub threads: usize,
    /// Number of permutations of servers that symmetry reduction uses. 1 means no reduction.
    pub symmetry: usize,
    /// `states` if states were compared exactly, `fingerprints` if only their 64-bit fingerprints were.
    pub told_apart_by: &'static str,
    /// `told` if the model tells the explorer what each property reads, `plain` if not.
    pub model_is: &'static str,
    /// Number of distinct states. Symmetric states count once.
    pub states: u64,
    /// Number of distinct states. Symmetric states count separately.
    pub states_full: u64,
    /// Number of generated states, including duplicates.
    pub generated: u64,
    /// Median duration of the runs, in seconds.
    pub seconds: f64,
    /// Duration of each run, in seconds.
    pub seconds_of_runs: Vec<f64>,
    /// Value of `states_full` divided by `seconds`.
    pub states_full_per_second: f64,
    /// Value of `states_full_per_second` divided by that of stateright's breadth-first search.
    pub times_stateright_bfs: f64,
    /// Peak memory in bytes, if it could be measured.
    pub peak_bytes: Option<u64>,
    /// Peak memory per distinct state in bytes, if it could be measured.
    pub bytes_a_state: Option<f64>,
}

/// An error that makes the measurement invalid.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    /// An engine failed.
    #[error("{0}: {1}")]
    Search(&'static str, SearchError),
    /// Two engines, or two runs of the same engine, counted different states.
    #[error("{model}: {way} counts {found}, but stateright's breadth-first search counts {expected}")]
    Counts {
        /// Name of the model.
        model: &'static str,
        /// Engine that differs.
        way: String,
        /// Counts of that engine.
        found: String,
        /// Counts of stateright's breadth-first search.
        expected: String,
    },
}

impl Subject {
    /// Measures all engines `runs` times, in turns. `tell` receives a description of each turn.
    ///
    /// # Errors
    ///
    /// Fails if an engine fails, or if two engines count different states.
    pub fn measure(&self, runs: u32, tell: &dyn Fn(&str)) -> Result<Vec<Row>, BenchError> {
        let ways = self.ways();
        let mut measured: Vec<Vec<Counts>> = vec![Vec::new(); ways.len()];
        for run in 1..=runs {
            for (way, counts) in ways.iter().zip(&mut measured) {
                tell(&format!("{}, run {run} of {runs}: {}", self.name, way.describe()));
                counts.extend(self.run(way)?);
            }
        }
        let Some(reference) = measured.first().and_then(|counts| counts.first()).copied() else {
            return Ok(Vec::new());
        };
        let known = ways.iter().zip(&measured).filter(|(_, counts)| !counts.is_empty());
        let rows = known.map(|(way, counts)| self.row(way, counts, &reference));
        let mut rows = rows.collect::<Result<Vec<_>, _>>()?;
        let base = rows[0].states_full_per_second;
        for row in &mut rows {
            row.times_stateright_bfs = row.states_full_per_second / base;
        }
        Ok(rows)
    }

    /// Returns all engines with their settings. The first is the reference: stateright's breadth-first search.
    fn ways(&self) -> Vec<Way> {
        let mut ways = vec![Way::Stateright(Engine::StaterightBfs), Way::Stateright(Engine::StaterightDfs)];
        for threads in [1, 2] {
            for mode in [Mode::Exact, Mode::Fingerprints { seed: 0 }] {
                let asked = Asked { threads, symmetry: false, mode, knows_reads: true };
                if self.plain.is_some() {
                    ways.push(Way::Explorer(Asked { knows_reads: false, ..asked }));
                }
                ways.push(Way::Explorer(asked));
                if self.has_symmetry {
                    ways.push(Way::Explorer(Asked { symmetry: true, ..asked }));
                }
            }
        }
        ways
    }

    fn run(&self, way: &Way) -> Result<Option<Counts>, BenchError> {
        let counts = match way {
            Way::Stateright(engine) => return Ok((self.stateright)(*engine)),
            Way::Explorer(asked) => match &self.plain {
                Some(plain) if !asked.knows_reads => plain(asked),
                _ => (self.annotated)(asked),
            },
        };
        counts.map(Some).map_err(|error| BenchError::Search(self.name, error))
    }

    /// Returns the results of these runs. Without symmetry reduction, the counts must equal the reference; with it,
    /// only `states_full` must.
    fn row(&self, way: &Way, runs: &[Counts], reference: &Counts) -> Result<Row, BenchError> {
        let counted = |of: &Counts| {
            let generated = if of.symmetry == 1 { of.generated } else { reference.generated };
            format!("{} states and {generated} steps", of.states_full)
        };
        let expected = counted(reference);
        if let Some(found) = runs.iter().map(counted).find(|found| *found != expected) {
            return Err(BenchError::Counts { model: self.name, way: way.describe(), found, expected });
        }
        Ok(way.row(self.name, runs))
    }
}

#[expect(clippy::cast_precision_loss, reason = "rates")]
impl Way {
    fn row(&self, model: &'static str, runs: &[Counts]) -> Row {
        let (engine, asked) = match *self {
            Way::Stateright(engine) => (engine, None),
            Way::Explorer(asked) => (Engine::Explorer, Some(asked)),
        };
        let seconds_of_runs: Vec<f64> = runs.iter().map(|run| run.seconds_nanos as f64 / 1e9).collect();
        let mut sorted = seconds_of_runs.clone();
        sorted.sort_by(f64::total_cmp);
        let seconds = f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2]);
        let peak_bytes = runs.iter().filter_map(|run| run.peak_bytes).max();
        let Counts { states, states_full, generated, symmetry, .. } = runs[0];
        let is_exact = asked.is_some_and(|asked| asked.mode == Mode::Exact);
        Row {
            model,
            engine,
            threads: asked.map_or(1, |asked| asked.threads),
            symmetry,
            told_apart_by: if is_exact { "states" } else { "fingerprints" },
            model_is: if asked.is_some_and(|asked| asked.knows_reads) { "told" } else { "plain" },
            states,
            states_full,
            generated,
            seconds,
            seconds_of_runs,
            states_full_per_second: states_full as f64 / seconds.max(1e-9),
            times_stateright_bfs: 1.0,
            peak_bytes,
            bytes_a_state: peak_bytes.map(|bytes| bytes as f64 / states.max(1) as f64),
        }
    }

    fn describe(&self) -> String {
        match self {
            Way::Stateright(engine) => engine.name().to_string(),
            Way::Explorer(asked) => {
                let symmetry = if asked.symmetry { ", symmetry" } else { "" };
                let mode = if asked.mode == Mode::Exact { "" } else { ", fingerprints" };
                let plain = if asked.knows_reads { "" } else { ", plain stateright model" };
                format!("explorer, {} threads{symmetry}{mode}{plain}", asked.threads)
            }
        }
    }
}

impl Engine {
    /// Returns the name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Engine::StaterightBfs => "stateright-bfs",
            Engine::StaterightDfs => "stateright-dfs",
            Engine::Explorer => "explorer",
        }
    }
}

/// Memory usage before the first search, in bytes.
static HELD_AT_START: OnceLock<u64> = OnceLock::new();

/// Runs `search`, and returns its result and its memory usage in bytes. The usage is `None` if it cannot be measured,
/// because earlier searches have left much memory to reuse.
fn with_memory<T>(search: impl FnOnce() -> T) -> (T, Option<u64>) {
    let before = memory::current();
    let kept = before.saturating_sub(*HELD_AT_START.get_or_init(|| before));
    memory::reset_peak();
    let result = search();
    let added = memory::peak().saturating_sub(before);
    (result, Some(added).filter(|added| kept <= added / 16))
}
