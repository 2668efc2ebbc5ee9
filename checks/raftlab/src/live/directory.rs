//! The directory of a run.
//!
//! | file | contents |
//! |---|---|
//! | `record.jsonl` | the [`Record`]: an [`Entry`] in each line, written as it happens |
//! | `journals/` | the servers' journals |
//! | `n1.log`, … | the servers' logs |
//! | `metrics.prom` | the last metrics of all servers |
//! | `report.json`, `index.html` | the [`Report`], for programs and for people |
//! | `.raftlab-files` | the [list](written) that tells these files from those of the user |

use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use fs_err::{self as fs, DirEntry, File};
use parking_lot::Mutex;
use raftlab_api::event::Event;
use raftlab_common::untrusted::printable;
use raftlab_common::{Failure, Verdict, exit, os, text};
use raftlab_judge::journals;
use raftlab_runner::judge::Replay;
use raftlab_runner::monitoring::metrics;
use raftlab_runner::record::disk_log::Logs;
use raftlab_runner::record::{Entry, Fact};
use raftlab_runner::{Journals, Record, Report, Run};
use raftlab_terminal::written;
pub use raftlab_terminal::written::{PAGE, REPORT};
use serde_json::{Value, json};

/// File with the record of a run.
pub const RECORD: &str = "record.jsonl";

/// Subdirectory for the servers' journals.
pub const JOURNALS: &str = "journals";

/// File with the last metrics of all servers.
const METRICS: &str = "metrics.prom";

/// The file of a record. All clones append to it.
#[derive(Clone, Debug)]
pub struct RecordFile(Arc<Mutex<RecordWriter>>);

#[derive(Debug)]
struct RecordWriter {
    file: BufWriter<File>,
    /// The first error. Nothing is written after it.
    error: Option<io::Error>,
}

impl RecordWriter {
    fn write(&mut self, entry: &Entry) -> io::Result<()> {
        let line = entry.to_json() + "\n";
        self.file.write_all(line.as_bytes())?;
        if !matches!(entry.fact, Fact::Operation(_)) {
            self.file.flush()?;
        }
        Ok(())
    }
}

impl RecordFile {
    /// Creates the file in an existing directory.
    ///
    /// # Errors
    ///
    /// If it cannot be created.
    pub fn create(dir: &Path) -> Result<RecordFile, Failure> {
        let file = BufWriter::new(File::create(dir.join(RECORD))?);
        let writer = RecordWriter { file, error: None };
        Ok(RecordFile(Arc::new(Mutex::new(writer))))
    }

    /// Appends an entry. All but operations are written at once, so that a crash loses none. After the first error
    /// nothing more is written.
    pub fn append(&self, entry: &Entry) {
        let mut writer = self.0.lock();
        if writer.error.is_none() {
            writer.error = writer.write(entry).err();
        }
    }

    /// Checks that every entry so far could be written.
    ///
    /// # Errors
    ///
    /// The first error, with the name of the file.
    pub fn check(&self) -> Result<(), Failure> {
        match &self.0.lock().error {
            Some(error) => Err(Failure::io(error.to_string())),
            None => Ok(()),
        }
    }
}

/// Returns the entries of a directory that can be read. A missing directory has none.
pub fn entries(dir: &Path) -> impl Iterator<Item = DirEntry> + use<> {
    fs::read_dir(dir.to_path_buf())
        .into_iter()
        .flatten()
        .flatten()
}

/// Returns the total size of all files in a directory, in bytes.
pub fn size(dir: &Path) -> u64 {
    let sizes = entries(dir).map(|entry| match entry.metadata() {
        Ok(data) if data.is_dir() => size(&entry.path()),
        Ok(data) => os::stored_bytes(&data),
        Err(_) => 0,
    });
    sizes.sum()
}

/// Returns whether this is the directory of one run.
pub(crate) fn is_run(dir: &Path) -> bool {
    dir.join(RECORD).exists()
}

/// Reads the record of a run. It may still be running, or have been aborted.
///
/// # Errors
///
/// If the file is missing or damaged (exit 65). The message has the line.
pub fn load(dir: &Path) -> Result<Record, Failure> {
    let path = dir.join(RECORD);
    let no_run = |error| {
        Failure::data(format!(
            "{} is not the directory of a run: {error}",
            dir.display()
        ))
    };
    let text = text::decode(&fs::read(&path).map_err(no_run)?);
    let damaged = |line, why: &str| Failure::data(format!("{}:{line}: {why}", path.display()));

    let mut record: Option<Record> = None;
    let lines = (1..).zip(text.split_inclusive('\n'));
    for (line_number, line) in lines.filter(|(_, line)| !line.trim().is_empty()) {
        let entry = match Entry::from_json(line.as_bytes()) {
            Ok(entry) => entry,
            // A last line without a line break may still be being written.
            Err(_) if !line.ends_with('\n') => break,
            Err(error) => return Err(damaged(line_number, &format!("not an entry: {error}"))),
        };

        // The first entry must be the start of the run, which creates the record. Later entries are added to it.
        if let Some(record) = &mut record {
            // The last entry states the number of operations, which reveals lines that were lost from the file.
            if let Fact::End { operations, .. } = entry.fact
                && operations != record.history.len()
            {
                let why = format!("the run had {operations} operations, but lines are missing");
                return Err(damaged(line_number, &why));
            }
            record.add(entry);
        } else if let Fact::Start(setup) = entry.fact {
            record = Some(Record::new(*setup, entry.at_us));
        } else {
            break;
        }
    }

    let mut record = record.ok_or_else(|| damaged(1, "the start of the run is missing"))?;
    record.sort();
    Ok(record)
}

/// Returns the journals in the directory of a run.
///
/// # Errors
///
/// If they were deleted, or those of another system cannot be read.
pub fn journals(dir: &Path, record: &Record) -> Result<Journals, Failure> {
    if record.is_trimmed() {
        return Err(Failure::data(format!(
            "{}: the run took more than 20 MB, so its journals and its history were deleted after the check. Its report \
             is {PAGE}. To keep them, start a run with --keep-data",
            dir.display()
        )));
    }
    if !record.setup.is_recorded {
        return Ok(Journals::None);
    }

    let dir = dir.join(JOURNALS);
    let is_foreign_system = record.setup.system.is_some();
    if is_foreign_system {
        Ok(Journals::Disks(disk_logs(&dir)?))
    } else {
        Ok(Journals::Inputs(journals::Journals::Directory(dir)))
    }
}

/// Reads the writes of another system's servers: `n1.jsonl` and so on. Files of other kinds are skipped.
pub(crate) fn disk_logs(dir: &Path) -> Result<Logs, Failure> {
    let mut logs = Logs::new();
    for file in entries(dir) {
        let name = file.file_name();
        let Some(server) = name.to_str().and_then(|name| name.strip_suffix(".jsonl")) else {
            continue;
        };

        let path = file.path();
        let writes = text::decode(&fs::read(&path)?)
            .lines()
            .filter(|line| !line.trim().is_empty())
            .map(serde_json::from_str)
            .collect::<Result<_, _>>()
            .map_err(|error| Failure::data(format!("{}: {error}", path.display())))?;
        logs.insert(server.into(), writes);
    }
    Ok(logs)
}

/// Judges the run in a directory again.
///
/// # Errors
///
/// Those of [`load`] and [`journals()`]. Fails with the exit code of `INCOMPLETE` if this core cannot replay the journals.
pub fn judge(dir: &Path) -> Result<Report, Failure> {
    let record = load(dir)?;
    let journals = journals(dir, &record)?;
    let report = Report::new(record, &journals);

    let saved = fs::read(dir.join(REPORT)).ok();
    let saved = saved.and_then(|bytes| serde_json::from_str::<Value>(&text::decode(&bytes)).ok());
    let Some(obstacle) = report.replay.as_ref().and_then(Replay::obstacle) else {
        return Ok(report);
    };

    // Only the core that the servers ran can tell whether they have followed it. So an obstacle counts against them only
    // if that core has met it, too. A missing or damaged journal accuses no server.
    let kept = match &saved {
        Some(saved)
            if saved["checks"]
                .as_array()
                .is_some_and(|checks| checks.contains(&json!(obstacle))) =>
        {
            return Ok(report);
        }
        None if obstacle.verdict == Verdict::Error => return Ok(report),
        Some(saved) => format!(
            "The run keeps its report, with the verdict {}: {}",
            saved["verdict"].as_str().unwrap_or_default(),
            dir.join(PAGE).display()
        ),
        None => "No report was written".into(),
    };
    let cause = match obstacle.verdict {
        Verdict::Error => format!(
            "they are damaged, or another version has written them ({})",
            obstacle.message
        ),
        _ => "its Raft core differs from the one that has written them".into(),
    };
    Err(Failure {
        exit: exit::INCOMPLETE,
        message: format!(
            "this program cannot replay the journals of {}: {cause}. To check the run again, use the program that has made it. {kept}",
            dir.display()
        ),
    })
}

/// Saves what a run leaves besides its record: the metrics, and for simulated servers their logs.
///
/// # Errors
///
/// If a file cannot be written.
pub fn save(dir: &Path, run: &Run) -> Result<(), Failure> {
    let record = &run.record;
    written::write(dir, METRICS, &metrics::together(&run.metrics))?;
    // Real servers have written their logs themselves.
    if !record.setup.is_simulated() {
        return Ok(());
    }

    for server in record.server_names() {
        let log = simulated_log(record, &server);
        written::write(dir, &format!("{server}.log"), &log)?;
    }
    Ok(())
}

/// Returns the log of a simulated server, in the format of a real one.
fn simulated_log(record: &Record, server: &str) -> String {
    let line = |event: &Event| {
        let time =
            jiff::Timestamp::from_microsecond(event.unix_us.cast_signed()).unwrap_or_default();
        format!("{time:.6}  INFO {event} event={}\n", event.json())
    };
    record
        .monitoring
        .events
        .iter()
        .map(|line| &line.event)
        .filter(|event| event.server == server)
        .map(line)
        .collect()
}

/// Returns the files of a report, with their names. Programs wait for the last one.
pub(crate) fn report_files(report: &Report) -> [(&'static str, String); 2] {
    let page = raftlab_viewer::page(&report.stream());
    [
        (PAGE, printable(&page)),
        (REPORT, printable(&report.json())),
    ]
}
