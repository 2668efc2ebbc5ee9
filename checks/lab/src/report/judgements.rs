//! Checks a finished run: replays its journals through the core, and checks the clients' history for linearizability.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use raftlab_node::chaos::FaultCount;
use raftlab_node::journal;
use raftlab_node::peers::server_name;
use raftlab_units::{Failure, exit};
use raftlab_viewer::Verdict;

use crate::cluster::recording::JOURNALS;
use crate::cluster::simulated::{self, spec};
use crate::cluster::{load, measure};
use crate::report::observed::{self, Logs};
use crate::report::{Judged, Judgements, Linearizability, Reason, Validation};
use crate::run;
use crate::run::disk_log;
use crate::run::fault_windows::FaultKind;
use crate::run::files::{DELETED, FaultLine, RunDocument};
use raftlab_judge::history::{self, Action, History, HistoryError, LoggedWrite, Operation, OtherClients};
use raftlab_judge::journals::{self, FindingKind, IncarnationId, Journals, Options, Report};
use raftlab_judge::linearizable::Limits;

/// File with the injected faults, and how often each fired after its injection.
pub const DECLARED: &str = "declared.json";

/// File with the history of the clients.
const HISTORY: &str = "history.jsonl";

/// Checks the run in a directory. A missing file is not checked, and the report says so.
///
/// # Errors
///
/// Returns an error if `faults.jsonl` cannot be read: then it is unknown which servers were killed.
pub fn judge(dir: &Path) -> Result<Judgements, Failure> {
    let journals = journals(dir);
    let options = Options { keys: shared_keys(dir), ..options(dir)? };
    let logs = if journals.is_dir() { disk_log::read(&journals)? } else { Logs::new() };
    let validation = if logs.is_empty() {
        journals
            .is_dir()
            .then(|| validation(journals::judge(&Journals::Directory(journals.clone()), &options)))
    } else {
        Some(observed::validation(&run::read::read(dir)?, &logs, &options.keys))
    };
    let log = validation.as_ref().and_then(|own| own.writes.as_deref());
    let linearizability = linearizability(dir, &options.keys, log);
    Ok(Judgements { validation, linearizability, faults: declared(dir)? })
}

/// Returns the keys of a run's history that other clients may have written. Any program can reach real servers; the only
/// other clients of simulated ones are those of `measure`.
pub fn shared_keys(dir: &Path) -> BTreeSet<String> {
    let is_simulated = document(dir).is_some_and(|document| document.on == simulated::NAME);
    let Ok((_, history)) = History::open(&dir.join(HISTORY)) else { return BTreeSet::new() };
    let keys: BTreeSet<_> = history.operations().iter().map(|own| &own.key).collect();
    keys.into_iter().filter(|key| !is_simulated || key.starts_with(measure::KEY_PREFIX)).cloned().collect()
}

fn document(dir: &Path) -> Option<RunDocument> {
    serde_json::from_str(&fs::read_to_string(dir.join("run.json")).ok()?).ok()
}

/// Returns the directory with the journals of a run.
pub fn journals(dir: &Path) -> PathBuf {
    dir.join(JOURNALS)
}

/// Reads how often each injected fault fired. `None` if the run was aborted: then the file is missing.
fn declared(dir: &Path) -> Result<Option<Vec<FaultCount>>, Failure> {
    let path = dir.join(DECLARED);
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(Failure::at(&path, &error)),
    };
    serde_json::from_str(&text)
        .map(Some)
        .map_err(|error| Failure::data(format!("{}: {error}", path.display())))
}

/// Returns what the replay must know besides the journals: the faults, which incarnations were started or killed, and
/// which servers were started with other initial voters.
///
/// # Errors
///
/// Returns an error if `faults.jsonl` is missing or cannot be read, or the journals were deleted.
pub fn options(dir: &Path) -> Result<Options, Failure> {
    if let Ok(why) = fs::read_to_string(dir.join(DELETED)) {
        return Err(Failure::data(format!("{}: {why}", dir.display())));
    }
    let path = dir.join("faults.jsonl");
    let text = fs::read_to_string(&path).map_err(|error| match error.kind() {
        ErrorKind::NotFound => Failure::data(format!(
            "{} is not the directory of a complete run: it has no faults.jsonl",
            dir.display()
        )),
        _ => Failure::at(&path, &error),
    })?;
    let document = document(dir);
    let flags = document.as_ref().map_or(&[][..], |document| &document.node_flags);
    let is_running = document.as_ref().is_some_and(|document| document.ended_at_us.is_none());
    let mut options = Options::weakened(spec::without(flags)?.0);
    if is_running {
        // Journals of running servers have no end marker yet, so treat these servers as killed.
        options.killed = last_incarnations(&journals(dir));
    }
    let mut started = BTreeSet::new();
    for (at, line) in (1..).zip(text.lines()) {
        let wrong =
            |error: &dyn std::fmt::Display| Failure::data(format!("{}:{at}: {error}", path.display()));
        let line: FaultLine = serde_json::from_str(line).map_err(|error| wrong(&error))?;
        options.faults.extend(FaultKind::of(&line).map(|_| line.at_us()));
        let Some(server) = &line.server else { continue };
        let server = server_name(server).map_err(|error| wrong(&error))?;
        options.killed.extend(line.incarnation.map(|incarnation| (server, incarnation)));
        match (line.verb.as_str(), line.incarnation) {
            ("edit", _) => _ = options.edited.insert(server),
            ("replace", _) => _ = options.replaced_disks.insert(server),
            ("start", _) => _ = started.insert(server),
            // The process may have ended before it opened a journal.
            ("end" | "no-start", _) => _ = started.remove(&server),
            ("stop", _) | (_, Some(_)) => {
                started.remove(&server);
                *options.starts.entry(server).or_default() += 1;
            }
            _ => {}
        }
    }
    for server in started.into_iter().filter(|_| !is_running) {
        *options.starts.entry(server).or_default() += 1;
    }
    Ok(options)
}

/// Returns the last recorded incarnation of each server.
fn last_incarnations(journals: &Path) -> BTreeSet<IncarnationId> {
    let files = fs::read_dir(journals).into_iter().flatten().flatten();
    let named = files.filter_map(|file| journal::named(file.file_name().to_str()?));
    let last = named.fold(BTreeMap::new(), |mut last, (server, incarnation)| {
        last.entry(server).and_modify(|last: &mut u64| *last = incarnation.max(*last)).or_insert(incarnation);
        last
    });
    last.into_iter().collect()
}

/// Summarizes the report of a replay.
pub fn validation(report: Report) -> Validation {
    let totals = report.totals;
    let summary = format!(
        "{}: {} servers, {} incarnations, {} steps",
        report.summary(),
        totals.servers,
        totals.incarnations,
        totals.steps
    );
    let findings = report.findings.iter().map(ToString::to_string);
    let judged = report.properties.iter().map(|checked| Judged {
        name: checked.property.name.into(),
        holds: checked.holds(),
        says: checked.details(),
    });
    let exit = |kind| match kind {
        FindingKind::Violated => exit::VIOLATED,
        FindingKind::Diverged => exit::DIVERGED,
        FindingKind::Refused => exit::DATA,
    };
    let defect = report.findings.iter().find(|finding| finding.kind != FindingKind::Violated);
    let defect = defect.filter(|_| report.worst() == Some(FindingKind::Violated)).map(|finding| {
        Reason::new("journals", finding.kind.verdict(), exit(finding.kind), finding.message.as_str())
    });
    Validation {
        what: "replay",
        defect,
        verdict: report.verdict,
        exit: report.worst().map_or(report.verdict.exit(), exit),
        lines: std::iter::once(summary).chain(findings).collect(),
        properties: judged.collect(),
        figures: report.figures,
        events: report.events,
        writes: report.writes,
    }
}

/// Checks the history of a run's clients, if there is one. `log` has all committed writes to the `shared` keys, if they are
/// known.
pub fn linearizability(
    dir: &Path,
    shared: &BTreeSet<String>,
    log: Option<&[LoggedWrite]>,
) -> Option<Linearizability> {
    let path = dir.join(HISTORY);
    if !path.exists() {
        return None;
    }
    let none = |verdict, exit, says: String| {
        let (picture, added) = Default::default();
        Some(Linearizability { verdict, exit, says, operations: 0, writes: 0, picture, added })
    };
    let history = match History::open(&path) {
        Ok((_, history)) => history,
        Err(error @ (HistoryError::Empty | HistoryError::NothingDone(_))) => {
            return none(Verdict::Vacuous, exit::VACUOUS, error.to_string());
        }
        Err(error) => {
            let failure = Failure::from(error);
            return none(Verdict::Error, failure.exit, failure.message);
        }
    };
    // A person may repeat a failed write with another program, but does not guess the values of a scenario or a load.
    let has_scenario = document(dir).is_some_and(|document| document.scenario.is_some());
    let is_unique = |own: &Operation| {
        matches!(own.action, Action::Put(_) | Action::Cas { value: Some(_), .. })
            && (has_scenario || own.key.starts_with(load::KEY_PREFIX))
    };
    let limits = Limits { time_max: Some(std::time::Duration::from_secs(60)), ..Limits::default() };
    let others = OtherClients { keys: shared, log, is_unique: &is_unique };
    let history::HistoryReport { verdict, summary: says, operations, writes, evidence, added } =
        history::judge(history.operations().to_vec(), &others, limits);
    let exit = match verdict {
        Verdict::Violated => exit::NOT_LINEARIZABLE,
        Verdict::Incomplete => exit::UNDECIDED,
        verdict => verdict.exit(),
    };
    let picture = evidence.map(|evidence| evidence.to_string()).unwrap_or_default();
    Some(Linearizability { verdict, exit, says, operations, writes, picture, added })
}
