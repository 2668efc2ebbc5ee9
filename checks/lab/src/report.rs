//! The report of a run: what happened, which checks passed, and the verdict.
//!
//! ```text
//! write(directory, judgements)  ─ read ─► Run ─► Findings ─► LiveVerdict ─► report.json, verdict.txt, evidence.txt,
//!                                                                          index.html
//! ```
//!
//! The report depends only on the files of the run and on the [`Judgements`]: two reports of one directory are identical. A
//! missing or damaged file is reported, and the run is then not `VERIFIED`.
//!
//! | file | subject |
//! |---|---|
//! | `judgements.rs` | replays the journals, and checks the clients' history |
//! | `findings.rs` | derived figures: memory, clients, time with a leader |
//! | `failovers.rs` | changes of leader, each with its cause |
//! | `followed.rs`, `configurations.rs` | consequences of each fault, and results of the run; the configurations of the cluster |
//! | `verdict.rs` | the checks, and the verdict |
//! | `excuses.rs` | failures of servers, and the injected faults that explain them |
//! | `observed.rs` | figures, events and checks for another system, whose servers write no journals |
//! | `story.rs` | the page: a stream of events for the viewer |
//! | `document.rs` | `report.json` |
//! | `captured.rs` | `evidence.txt`: the scenario and its results as text |

mod captured;
mod configurations;
pub(crate) mod document;
mod excuses;
mod failovers;
pub mod findings;
mod followed;
pub mod judgements;
mod observed;
mod story;
mod verdict;

use std::fs;
use std::path::Path;
use std::time::Duration;

use raftlab_node::chaos::FaultCount;
use raftlab_units::Failure;
use raftlab_units::format::duration;
use raftlab_viewer as viewer;
use raftlab_viewer::Verdict;
use raftlab_viewer::stream::Stream;

use crate::run;
use raftlab_judge::history::{LoggedWrite, Operation};
use raftlab_judge::journals::{Events, Figures};

pub use self::document::SCHEMA;
pub use self::verdict::{LiveVerdict, Reason};

/// Results of the checks that read the journals, the clients' history, and the counts of faults. If one is missing, the
/// run is usually `INCOMPLETE`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Judgements {
    /// Result of replaying the journals. `None` if the run has none.
    pub validation: Option<Validation>,
    /// Result of checking the clients' history. `None` if the run has none.
    pub linearizability: Option<Linearizability>,
    /// Injected faults, and how often each fired after its injection. `None` if the run was aborted.
    pub faults: Option<Vec<FaultCount>>,
}

/// Result of replaying the journals through the core, or of checking the logs of another system's servers.
#[derive(Clone, Debug, PartialEq)]
pub struct Validation {
    /// Name of this check in the report: `replay`, or `logs on disk` for another system.
    pub what: &'static str,
    /// The verdict.
    pub verdict: Verdict,
    /// The exit code: 24 if a process diverged, 65 if a journal is truncated.
    pub exit: u8,
    /// Report for people. The first line is the summary.
    pub lines: Vec<String>,
    /// A defect of the journals that the verdict above does not show. An expected violation does not excuse it.
    pub defect: Option<Reason>,
    /// Properties that were checked over all servers.
    pub properties: Vec<Judged>,
    /// Terms, applied entries and advances of commitIndex, for the report.
    pub figures: Figures,
    /// Events for the viewer.
    pub events: Events,
    /// Committed writes to the keys of the history. `None` if the journals could not be read to their end.
    pub writes: Option<Vec<LoggedWrite>>,
}

/// Result of checking a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judged {
    /// Name of the property.
    pub name: String,
    /// True if the property was never violated. `None` if it was never evaluated.
    pub holds: Option<bool>,
    /// Details: how often it was evaluated, how it was violated, or why it was not evaluated.
    pub says: String,
}

/// Result of the linearizability check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Linearizability {
    /// The verdict.
    pub verdict: Verdict,
    /// The exit code: 23 if the history is not linearizable, 25 if the check ran out of time.
    pub exit: u8,
    /// Result in one sentence, or the reason why there is none.
    pub says: String,
    /// Number of operations in the history.
    pub operations: u64,
    /// Number of acknowledged writes.
    pub writes: u64,
    /// The conflicting operations as a text diagram. Empty if there are none.
    pub picture: String,
    /// Writes that were added from the servers' logs, because other clients may have sent them.
    pub added: Vec<Operation>,
}

/// Returns the events of a run as the viewer shows them. The run need not be finished.
///
/// # Errors
///
/// If `dir` is not a directory, or has no readable `faults.jsonl`.
pub fn story(dir: &Path) -> Result<Stream, Failure> {
    // If the journals of a large run were deleted, read the events back from its `index.html`.
    let in_page = || {
        let page = std::fs::read_to_string(dir.join("index.html")).ok()?;
        serde_json::from_str(page.split_once("id=\"data\">")?.1.split_once("</script>")?.0).ok()
    };
    if let Some(stream) = dir.join(run::files::DELETED).exists().then(in_page).flatten() {
        return Ok(stream);
    }
    story_and_requests(dir, &judgements::judge(dir)?).map(|(story, _)| story)
}

/// Returns the events of a run as the viewer shows them, and the requests in its scenario, each with its name.
///
/// # Errors
///
/// If `dir` is not a directory.
pub fn story_and_requests(
    dir: &Path,
    judgements: &Judgements,
) -> Result<(Stream, Vec<(String, Operation)>), Failure> {
    let run = run::read::read(dir)?;
    let findings = findings::Findings::of(&run);
    let verdict = verdict::judge(&run, &findings, judgements);
    let sources = Sources { dir, run: &run, findings: &findings, judgements, verdict: &verdict };
    let story = story::stream(&sources);
    Ok((story, run.requests))
}

/// Writes the report into the directory of a run.
///
/// # Errors
///
/// Returns an error if `dir` is not a directory (exit 65), or cannot be written (74). Damaged files of the run are no error:
/// they are part of the verdict.
pub fn write(dir: &Path, judgements: &Judgements) -> Result<LiveVerdict, Failure> {
    let run = run::read::read(dir)?;
    let findings = findings::Findings::of(&run);
    let verdict = verdict::judge(&run, &findings, judgements);
    let sources = Sources { dir, run: &run, findings: &findings, judgements, verdict: &verdict };
    let put = |name: &str, text: &str| {
        let path = dir.join(name);
        // The directory may come from another person, and a link in it must not lead the write elsewhere.
        if path.is_symlink() {
            fs::remove_file(&path).map_err(|error| Failure::at(&path, &error))?;
        }
        fs::write(&path, raftlab_units::untrusted::printable(text))
            .map_err(|error| Failure::at(&path, &error))
    };
    // An interrupted report must not show an older verdict.
    put("verdict.txt", "UNFINISHED\n")?;
    put("evidence.txt", &captured::draw(&sources))?;
    put("report.json", &document::draw(&sources))?;
    put("index.html", &viewer::page(&story::stream(&sources)))?;
    put("verdict.txt", &format!("{}\n", verdict.line()))?;
    Ok(verdict)
}

/// Runs `lab report DIR`: writes the report, and returns the text to print and the exit code.
///
/// # Errors
///
/// Returns the errors of [`write()`].
pub fn report(dir: &Path, judgements: &Judgements) -> Result<(String, u8), Failure> {
    let verdict = write(dir, judgements)?;
    let reasons: Vec<String> = verdict.reasons.iter().map(reason_line).collect();
    let page = dir.join("index.html");
    let text = format!(
        "{}\nreport  {}\nVERDICT {}\nrerun   lab report {}\n",
        reasons.join("\n"),
        page.display(),
        verdict.line(),
        dir.display()
    );
    Ok((text, verdict.exit))
}

fn reason_line(reason: &Reason) -> String {
    let mark = reason.mark();
    let word = if reason.is_good() { String::new() } else { format!("{}  ", reason.verdict) };
    format!("  {mark} {:28} {word}{}", reason.what, reason.says)
}

/// Everything that the files of a report are written from.
struct Sources<'a> {
    dir: &'a Path,
    run: &'a run::read::Run,
    findings: &'a findings::Findings,
    judgements: &'a Judgements,
    verdict: &'a LiveVerdict,
}

impl Sources<'_> {
    /// Returns the commands that repeat the run, and that check it again.
    fn rerun(&self) -> Vec<String> {
        let start = self.run.document.as_ref().map_or("lab up".into(), |document| {
            // A line break in the file must not become a second command.
            run::seed::with_seed(&document.command.replace(char::is_control, " "), document.seed)
        });
        vec![start, format!("lab report {}", self.dir.display())]
    }
}

/// Formats a duration in microseconds that need not be a whole number.
pub fn micros(us: f64) -> String {
    let whole = Duration::try_from_secs_f64(us / 1e6).unwrap_or_default();
    duration(raftlab_units::micros(whole))
}
