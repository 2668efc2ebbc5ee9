//! Reads the directory of a run.
//!
//! Nothing is skipped silently. A line that cannot be read is reported with file and line number, and if the verdict
//! depends on that file ([`FileState::is_necessary`]), the verdict is an error.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use raftlab_node::event::EventKind;
use raftlab_observe::{EventLine, Sample, Second, seconds};
use raftlab_units::Failure;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::files::{FaultLine, RunDocument, SCHEMA, ScenarioDocument};
use super::measured;
use crate::cluster::load;
use crate::scenario::{Command, Operate, Scenario, Violation};
use raftlab_judge::history::{Action, History, HistoryError, Operation};

/// Maximum number of defects that are listed for one file. Further ones are only counted.
const DEFECTS_MAX: usize = 5;

/// Number of the first operations that are kept for the report, besides those that the scenario names. The
/// linearizability check reads the whole history itself.
const OPERATIONS_KEPT: usize = 24;

/// Maximum number of requests that are kept of a run without a scenario.
const REQUESTS_MAX: usize = 50;

/// The contents of a run's directory. All lists are ordered by time.
#[derive(Debug, Default)]
pub struct Run {
    /// Contents of `run.json`. `None` if the file is missing or cannot be read.
    pub document: Option<RunDocument>,
    /// Faults and other changes.
    pub faults: Vec<FaultLine>,
    /// Events reported by servers.
    pub events: Vec<EventLine>,
    /// Samples of the servers' status.
    pub samples: Vec<Sample>,
    /// Counts of the clients' operations in each second.
    pub load: Vec<Second>,
    /// Text printed during the run.
    pub transcript: String,
    /// The first operations of the clients and those that the scenario names, and the number of all operations.
    pub operations: (Vec<Operation>, usize),
    /// Requests that the scenario sends with `put` and `get`, each with the name that `expect` uses for it. Without a
    /// scenario, the first requests of a person, with an empty name.
    pub requests: Vec<(String, Operation)>,
    /// Commands of the scenario, in order.
    pub steps: Vec<Command>,
    /// Violations that the scenario is meant to cause.
    pub expected_violations: Vec<Violation>,
    /// Contents of `scenario.json`. `None` if the run did not follow a scenario, or was aborted.
    pub scenario: Option<ScenarioDocument>,
    /// Longest time without a successful operation of any client, in microseconds.
    pub longest_pause_us: Option<u64>,
    /// Time at which a client first gave up on a write after its whole timeout, in microseconds.
    pub first_timeout_us: Option<u64>,
    /// Results of measurements, if there were any.
    pub measured: Option<measured::Document>,
    /// Panics in the servers' logs, with file and line.
    pub panics: Vec<String>,
    /// State of each file.
    pub files: Vec<FileState>,
    /// Start of the run on the monotonic clock, in microseconds.
    pub start_us: u64,
    /// End of the run on the monotonic clock, in microseconds. Always later than the start.
    pub end_us: u64,
}

/// State of a file: complete, missing or damaged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileState {
    /// Name in the run's directory.
    pub name: String,
    /// True if the verdict depends on it.
    pub is_necessary: bool,
    /// Number of readable lines; for a directory, number of files.
    pub lines: u64,
    /// The first defects, each with file and line.
    pub defects: Vec<String>,
    /// Number of defects beyond those that are listed.
    pub more: usize,
}

/// A line of a JSON Lines file.
pub trait Line: DeserializeOwned {
    /// Returns what is wrong with a line that is valid JSON of the right shape.
    fn problem(&self) -> Option<String> {
        None
    }
}

impl Line for FaultLine {}
impl Line for Second {}
/// Any JSON: another module checks the contents.
impl Line for IgnoredAny {}
impl Line for EventLine {}

impl Line for Sample {
    fn problem(&self) -> Option<String> {
        let is_cut = self.reachable && (self.role.is_none() || self.term.is_none() || self.commit.is_none());
        is_cut.then(|| "a reachable server must have `role`, `term` and `commit`".to_string())
    }
}

impl FileState {
    fn new(name: &str, is_necessary: bool) -> FileState {
        FileState { name: name.into(), is_necessary, ..FileState::default() }
    }

    /// Returns whether the file exists and has no defect.
    pub fn is_whole(&self) -> bool {
        self.defects.is_empty()
    }

    fn defect(&mut self, line: Option<u64>, message: &str) {
        if self.defects.len() == DEFECTS_MAX {
            self.more += 1;
            return;
        }
        let at = line.map_or(self.name.clone(), |line| format!("{}:{line}", self.name));
        self.defects.push(format!("{at}: {message}"));
    }

    fn missing(&mut self, error: &io::Error) {
        let message =
            if error.kind() == io::ErrorKind::NotFound { "missing".into() } else { error.to_string() };
        self.defect(None, &message);
    }
}

/// Reads the directory of a run.
///
/// # Errors
///
/// Returns an error (exit 65) if `dir` is not a directory. Missing and damaged files are no errors here: they are
/// listed in [`Run::files`].
pub fn read(dir: &Path) -> Result<Run, Failure> {
    if !dir.is_dir() {
        return Err(Failure::data(format!(
            "{}: not a directory; pass the directory of a run",
            dir.display()
        )));
    }
    let mut run = Run::default();
    run.document = whole(dir, "run.json", true, &mut run.files);
    if let Some(schema) = run.document.as_ref().map(|document| &document.schema)
        && schema != SCHEMA
        && let Some(file) = run.files.last_mut()
    {
        file.defect(None, &format!("unsupported schema `{schema}`, expected `{SCHEMA}`"));
    }
    run.faults = lines(dir, "faults.jsonl", true, &mut run.files);
    run.events = lines(dir, "events.jsonl", true, &mut run.files);
    run.samples = lines(dir, "samples.jsonl", true, &mut run.files);
    run.load = lines(dir, "load.jsonl", true, &mut run.files);
    let _: Vec<IgnoredAny> = lines(dir, "history.jsonl", true, &mut run.files);
    // A history that cannot be read is reported by the linearizability check.
    let mut history = match History::open(&dir.join("history.jsonl")) {
        Ok((_, history)) => history.operations().to_vec(),
        Err(HistoryError::NothingDone(operations)) => operations,
        Err(_) => Vec::new(),
    };
    history.sort_by_key(|operation| operation.start_us);
    let script = run.document.as_ref().and_then(|document| document.script.as_deref());
    if let Ok(scenario) = Scenario::parse_recorded("scenario", script.unwrap_or_default()) {
        run.expected_violations = scenario.violations();
        run.steps = scenario.steps.into_iter().map(|step| step.command).collect();
        run.requests = requests(&run.steps, &history);
    } else {
        let own = history.iter().filter(|own| !own.key.starts_with(load::KEY_PREFIX)).take(REQUESTS_MAX);
        run.requests = own.map(|own| (String::new(), own.clone())).collect();
    }
    if dir.join("scenario.json").exists() {
        run.scenario = whole(dir, "scenario.json", false, &mut run.files);
    }
    let is_named = |own: &Operation| run.requests.iter().any(|(_, named)| named.client == own.client);
    let kept = history.iter().enumerate().filter(|(at, own)| *at < OPERATIONS_KEPT || is_named(own));
    run.operations = (kept.map(|(_, own)| own.clone()).collect(), history.len());
    let mut done: Vec<u64> =
        history.iter().filter(|own| own.is_done()).filter_map(|own| own.end_us).collect();
    done.sort_unstable();
    run.longest_pause_us = done.windows(2).map(|two| two[1] - two[0]).max();
    // Clients stop retrying a little before their timeout.
    let patience_us = raftlab_units::micros(load::REQUEST_TIMEOUT) * 9 / 10;
    let timeouts = history
        .iter()
        .filter_map(|own| own.gave_up_us.filter(|at| at.saturating_sub(own.start_us) >= patience_us));
    run.first_timeout_us = timeouts.min();
    run.transcript = fs::read_to_string(dir.join("transcript.txt")).unwrap_or_default();
    if dir.join(measured::FILE).exists() {
        run.measured = whole(dir, measured::FILE, false, &mut run.files);
    }
    for name in ["events.jsonl", "samples.jsonl", "load.jsonl", "history.jsonl"] {
        if let Some(file) =
            run.files.iter_mut().find(|file| file.name == name && file.is_whole() && file.lines == 0)
        {
            file.defect(None, "empty");
        }
    }
    journals(dir, &mut run.files);
    metrics(dir, &mut run.files);
    run.order();
    run.read_logs(dir);
    Ok(run)
}

/// Finds the requests of a scenario among the operations of all clients.
fn requests(steps: &[Command], history: &[Operation]) -> Vec<(String, Operation)> {
    let mut found: Vec<(String, Operation)> = Vec::new();
    for step in steps {
        let Command::Operate(Operate { name, key, value, .. }) = step.clone() else { continue };
        let action = value.map_or(Action::Get, Action::Put);
        let is_new = |own: &&Operation| found.iter().all(|(_, known)| known.client != own.client);
        let mut same = history.iter().filter(|own| (&own.key, &own.action) == (&key, &action)).filter(is_new);
        if let Some(operation) = same.next().cloned() {
            found.push((name, operation));
        }
    }
    found
}

impl Run {
    /// Returns the names of all servers, in the order of their numbers.
    pub fn servers(&self) -> Vec<String> {
        let started = self.document.iter().flat_map(|document| &document.servers).map(|own| &own.server);
        let seen = self.samples.iter().map(|sample| &sample.server);
        let heard = self.events.iter().map(|event| &event.event.server);
        let mut names: Vec<String> = started.chain(seen).chain(heard).cloned().collect();
        sort_names(&mut names);
        names
    }

    /// Returns false only if the run follows a scenario that sends no client requests, and no person sent any.
    pub fn has_clients(&self) -> bool {
        let script = self.document.as_ref().and_then(|document| document.script.as_deref());
        self.operations.1 > 0
            || script.is_none_or(|script| {
                let verbs = script.lines().filter_map(|line| line.split(' ').next());
                verbs.into_iter().any(|verb| ["put", "get", "load", "measure"].contains(&verb))
            })
    }

    /// Converts a moment to seconds since the start of the run.
    pub fn seconds(&self, at_us: u64) -> f64 {
        seconds(at_us.saturating_sub(self.start_us))
    }

    /// Returns the duration of the run in seconds.
    pub fn duration(&self) -> f64 {
        self.seconds(self.end_us)
    }

    /// Converts a moment to microseconds since 1970. `None` without `run.json`.
    pub fn unix_us(&self, at_us: u64) -> Option<u64> {
        let document = self.document.as_ref()?;
        (document.started_unix_us + at_us).checked_sub(document.started_at_us)
    }

    /// Returns whether the run was shut down properly (`lab down`).
    pub fn is_ended(&self) -> bool {
        self.document.as_ref().is_some_and(|document| document.ended_at_us.is_some())
    }

    /// Sorts all lists by time, since several tasks write to one file, and determines start and end of the run.
    fn order(&mut self) {
        self.correct_events();
        self.faults.sort_by_key(FaultLine::at_us);
        self.events.sort_by_key(|event| event.at_us);
        self.samples.sort_by_key(|sample| sample.at_us);
        self.load.sort_by_key(|load| load.at_us);
        let faults = self.faults.iter().map(FaultLine::at_us);
        let events = self.events.iter().map(|event| event.at_us);
        let samples = self.samples.iter().map(|sample| sample.at_us);
        let all = || {
            faults
                .clone()
                .chain(events.clone())
                .chain(samples.clone())
                .chain(self.load.iter().map(|load| load.at_us))
        };
        let document = self.document.as_ref();
        let started = document.map(|document| document.started_at_us);
        let ended = document.and_then(|document| document.ended_at_us);
        let start = started.or(all().min()).unwrap_or(0);
        let end = ended.or(all().max()).unwrap_or(0);
        // Plots need a time axis of some length, even if the run ended at once.
        (self.start_us, self.end_us) = (start, end.max(start + 1000));
    }

    /// Keeps the events of each server in their order. Their times were converted from the wall clock, which is not exact.
    fn correct_events(&mut self) {
        let mut last: BTreeMap<String, (u64, u64)> = BTreeMap::new();
        for line in &mut self.events {
            let (unix_us, at_us) = last.entry(line.event.server.clone()).or_default();
            if line.event.unix_us >= *unix_us {
                line.at_us = line.at_us.max(*at_us);
            }
            (*unix_us, *at_us) = (line.event.unix_us, line.at_us);
        }
    }

    /// Finds panics in the servers' logs.
    fn read_logs(&mut self, dir: &Path) {
        for server in self.servers() {
            let name = format!("{server}.log");
            let mut state = FileState::new(&name, false);
            match File::open(dir.join(&name)) {
                Err(error) => state.missing(&error),
                Ok(file) => {
                    for line in BufReader::new(file).split(b'\n').map_while(Result::ok) {
                        state.lines += 1;
                        let line = String::from_utf8_lossy(&line);
                        let event = raftlab_node::event::Event::from_log_line(&line);
                        if let Some(EventKind::Panicked { message }) = event.map(|event| event.kind) {
                            self.panics.push(format!("{name}:{}: {message}", state.lines));
                        }
                    }
                }
            }
            self.files.push(state);
        }
    }
}

/// Sorts servers' names by their numbers (`n9` before `n10`), and removes duplicates.
pub fn sort_names(names: &mut Vec<String>) {
    names.sort_by(|a, b| (a.len(), a).cmp(&(b.len(), b)));
    names.dedup();
}

/// Reads a JSON document.
fn whole<T: DeserializeOwned>(
    dir: &Path,
    name: &str,
    is_necessary: bool,
    files: &mut Vec<FileState>,
) -> Option<T> {
    let mut state = FileState::new(name, is_necessary);
    let mut read = None;
    match fs::read(dir.join(name)) {
        Err(error) => state.missing(&error),
        Ok(bytes) => match serde_json::from_slice(&bytes) {
            Ok(document) => {
                read = Some(document);
                state.lines =
                    bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).count() as u64;
            }
            Err(_) if bytes.is_empty() => state.defect(None, "empty"),
            Err(error) if error.is_eof() => {
                state.defect(Some(error.line() as u64), "truncated: the document is incomplete");
            }
            Err(error) => state.defect(Some(error.line() as u64), &message(&error)),
        },
    }
    files.push(state);
    read
}

/// Reads a file of JSON lines. A last line without a line break is a defect, but kept if it is readable.
pub(crate) fn lines<T: Line>(
    dir: &Path,
    name: &str,
    is_necessary: bool,
    files: &mut Vec<FileState>,
) -> Vec<T> {
    let mut state = FileState::new(name, is_necessary);
    let mut records = Vec::new();
    match File::open(dir.join(name)) {
        Err(error) => state.missing(&error),
        Ok(file) => {
            if let Err(error) = read_lines(BufReader::new(file), &mut state, &mut records) {
                state.defect(None, &error.to_string());
            }
        }
    }
    files.push(state);
    records
}

fn read_lines<T: Line>(
    mut file: impl BufRead,
    state: &mut FileState,
    records: &mut Vec<T>,
) -> io::Result<()> {
    let (mut line, mut number) = (Vec::new(), 0);
    loop {
        line.clear();
        if file.read_until(b'\n', &mut line)? == 0 {
            return Ok(());
        }
        number += 1;
        let is_ended = line.last() == Some(&b'\n');
        let record = match serde_json::from_slice::<T>(&line) {
            Ok(record) => record,
            Err(_) if !is_ended => {
                state.defect(Some(number), "truncated: the line is incomplete");
                continue;
            }
            Err(error) => {
                state.defect(Some(number), &message(&error));
                continue;
            }
        };
        if let Some(problem) = record.problem() {
            state.defect(Some(number), &problem);
            continue;
        }
        if !is_ended {
            state.defect(Some(number), "truncated: the line has no line break");
        }
        state.lines += 1;
        records.push(record);
    }
}

/// Returns the parser's message without its line and column: the line number is that of the file.
fn message(error: &serde_json::Error) -> String {
    let text = error.to_string();
    text.rsplit_once(" at line ").map_or(text.clone(), |(message, _)| message.to_string())
}

/// Checks that there are journals.
fn journals(dir: &Path, files: &mut Vec<FileState>) {
    let mut state = FileState::new("journals", true);
    match fs::read_dir(dir.join("journals")) {
        Err(error) => state.missing(&error),
        Ok(entries) => {
            let mut sizes: Vec<(String, u64)> = entries
                .filter_map(Result::ok)
                .map(|entry| {
                    (
                        entry.file_name().to_string_lossy().into_owned(),
                        entry.metadata().map_or(0, |of| of.len()),
                    )
                })
                .collect();
            sizes.sort();
            state.lines = sizes.len() as u64;
            if sizes.is_empty() {
                state.defect(None, "contains no journal");
            }
            for (name, _) in sizes.iter().filter(|(_, size)| *size == 0) {
                state.defect(None, &format!("{name} is empty"));
            }
        }
    }
    files.push(state);
}

fn metrics(dir: &Path, files: &mut Vec<FileState>) {
    let mut state = FileState::new("metrics.prom", false);
    match fs::read(dir.join("metrics.prom")) {
        Err(error) => state.missing(&error),
        Ok(text) => {
            state.lines = text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).count() as u64;
            if state.lines == 0 {
                state.defect(None, "empty");
            }
        }
    }
    files.push(state);
}
