//! The directory of a run.
//!
//! | file | contents |
//! |---|---|
//! | `record.jsonl` | the [`Record`]: an [`Entry`] in each line, written as it happens |
//! | `journals/` | the servers' journals; if the run has several clusters, in `cluster-1/` and so on |
//! | `n1.log`, … | the servers' logs |
//! | `metrics.prom` | the last metrics of all servers |
//! | `report.json`, `index.html` | the [`Report`], for programs and for people |

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fs_err::{self as fs, File};
use parking_lot::Mutex;
use raftlab_judge::journals;
use raftlab_node::event::Event;
use raftlab_node::journal;
use raftlab_node::peers::server_name;
use raftlab_observe::metrics;
use raftlab_runner::record::disk_log::Logs;
use raftlab_runner::record::{Entry, Fact};
use raftlab_runner::report::replay;
use raftlab_runner::{Journals, Record, Report, Run, simulated};
use raftlab_units::Failure;
use raftlab_units::untrusted::printable;
use rayon::prelude::*;

/// File with the record of a run.
pub const RECORD: &str = "record.jsonl";

/// Subdirectory for the servers' journals.
pub const JOURNALS: &str = "journals";

/// Subdirectory for the metrics and logs of [`Samples::Scrapes`](raftlab_runner::record::Samples::Scrapes).
pub const SCRAPES: &str = "scrapes";

/// File with the report for programs.
pub const REPORT: &str = "report.json";

/// File with the report for people.
pub const PAGE: &str = "index.html";

/// Total size of a run's journals in bytes above which they are compressed.
const JOURNAL_BYTES_MAX: u64 = 4_000_000;

/// The file of a record. All clones append to it.
#[derive(Clone, Debug)]
pub struct RecordFile(Arc<Mutex<(BufWriter<File>, io::Result<()>)>>);

impl RecordFile {
    /// Creates the file in an existing directory.
    ///
    /// # Errors
    ///
    /// If it cannot be created.
    pub fn create(dir: &Path) -> Result<RecordFile, Failure> {
        Ok(RecordFile(Arc::new(Mutex::new((
            BufWriter::new(File::create(dir.join(RECORD))?),
            Ok(()),
        )))))
    }

    /// Appends an entry. All but operations are written at once, so that a crash loses none. After the first error
    /// nothing more is written.
    pub fn append(&self, entry: &Entry) {
        let (file, result) = &mut *self.0.lock();
        if result.is_ok() {
            *result = file.write_all((entry.to_json() + "\n").as_bytes());
        }
        if result.is_ok() && !matches!(entry.fact, Fact::Operation(_)) {
            *result = file.flush();
        }
    }

    /// Checks that every entry so far could be written.
    ///
    /// # Errors
    ///
    /// The first error, with the name of the file.
    pub fn check(&self) -> Result<(), Failure> {
        self.0
            .lock()
            .1
            .as_ref()
            .map_or_else(|error| Err(Failure::io(error.to_string())), |()| Ok(()))
    }
}

/// Returns whether this is the directory of one run.
pub fn is_run(dir: &Path) -> bool {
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
    let mut file = BufReader::new(File::open(&path).map_err(no_run)?);
    let (mut record, mut line, mut count) = (None::<Record>, Vec::new(), 0);
    let damaged = |line, why: &str| Failure::data(format!("{}:{line}: {why}", path.display()));
    // A last line without a line break is still being written. The record has no end then.
    while file.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
        count += 1;
        let entry = Entry::from_json(&line)
            .map_err(|error| damaged(count, &format!("not an entry: {error}")))?;
        match (&mut record, entry) {
            (
                None,
                Entry {
                    at_us,
                    fact: Fact::Start(setup),
                },
            ) => record = Some(Record::new(*setup, at_us)),
            (None, _) => break,
            (
                Some(record),
                Entry {
                    fact: Fact::End { operations, .. },
                    ..
                },
            ) if operations != record.history.len() => {
                return Err(damaged(
                    count,
                    &format!("the run had {operations} operations, but lines are missing"),
                ));
            }
            (Some(record), entry) => record.add(entry),
        }
        line.clear();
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
    let dir = dir.join(JOURNALS);
    let clusters = record.clusters().len();
    Ok(match record.setup.system {
        _ if !record.setup.is_recorded => Journals::None,
        Some(_) => Journals::Disks(disk_logs(&dir)?),
        None if clusters > 1 => {
            Journals::Clusters((0..clusters).map(|index| of_cluster(&dir, index)).collect())
        }
        None => Journals::Inputs(journals::Journals::Directory(dir)),
    })
}

/// Returns the directory for the journals of one of several clusters. `index` counts from 0.
fn cluster_dir(journals: &Path, index: usize) -> PathBuf {
    journals.join(format!("cluster-{}", index + 1))
}

/// Returns the journals of one of several clusters. A cluster that was never started has no directory.
fn of_cluster(journals: &Path, index: usize) -> journals::Journals {
    let dir = cluster_dir(journals, index);
    if dir.exists() {
        journals::Journals::Directory(dir)
    } else {
        journals::Journals::Records(BTreeMap::new())
    }
}

/// Reads the writes of another system's servers: `n1.jsonl` and so on. Files of other kinds are skipped.
pub(crate) fn disk_logs(dir: &Path) -> Result<Logs, Failure> {
    let mut all = Logs::new();
    for path in fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|file| file.path())
    {
        let Some(server) = path
            .file_name()
            .and_then(|name| name.to_str()?.strip_suffix(".jsonl"))
        else {
            continue;
        };
        let writes = fs::read_to_string(&path)?
            .lines()
            .map(serde_json::from_str)
            .collect::<Result<_, _>>();
        all.insert(
            server.into(),
            writes.map_err(|error| Failure::data(format!("{}: {error}", path.display())))?,
        );
    }
    Ok(all)
}

/// Judges the run in a directory again.
///
/// # Errors
///
/// Those of [`load`] and [`journals()`].
pub fn judge(dir: &Path) -> Result<Report, Failure> {
    let record = load(dir)?;
    let journals = journals(dir, &record)?;
    Ok(Report::new(record, &journals))
}

/// Saves what a run leaves besides its record: the metrics, and for simulated servers their logs and journals.
///
/// # Errors
///
/// If a file cannot be written.
pub fn save(
    dir: &Path,
    Run {
        record,
        journals,
        metrics,
        ..
    }: &Run,
) -> Result<(), Failure> {
    fs::write(dir.join("metrics.prom"), metrics::together(metrics))?;
    if record.setup.is_simulated() {
        for server in record.server_names() {
            fs::write(
                dir.join(format!("{server}.log")),
                simulated_log(record, &server),
            )?;
        }
        let without = replay::options(record).without;
        match journals {
            Journals::Inputs(inputs) => {
                inputs.save(&dir.join(JOURNALS), simulated::CLUSTER, without)?
            }
            Journals::Clusters(all) => {
                for (index, inputs) in all.iter().enumerate() {
                    inputs.save(
                        &cluster_dir(&dir.join(JOURNALS), index),
                        simulated::CLUSTER,
                        without,
                    )?;
                }
            }
            Journals::None | Journals::Disks(_) => {}
        }
    }
    Ok(())
}

/// Returns the log of a simulated server, in the format of a real one.
pub fn simulated_log(record: &Record, server: &str) -> String {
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

/// Writes `report.json` and `index.html`.
///
/// # Errors
///
/// If a file cannot be written.
pub fn save_report(dir: &Path, report: &Report) -> Result<(), Failure> {
    // An interrupted report must not show an older verdict. And in the directory of another person, a link must not
    // lead a write elsewhere.
    for name in [REPORT, PAGE] {
        let _ = fs::remove_file(dir.join(name));
    }
    fs::write(
        dir.join(PAGE),
        printable(&raftlab_viewer::page(&report.stream())),
    )?;
    Ok(fs::write(dir.join(REPORT), printable(&report.json()))?)
}

/// Deletes the journals of a run that was checked, and the history in its record.
///
/// # Errors
///
/// If the record cannot be written.
pub fn trim(dir: &Path, record: &Record) -> Result<(), Failure> {
    let _ = fs::remove_dir_all(dir.join(JOURNALS));
    let file = RecordFile::create(dir)?;
    for entry in record.entries() {
        match entry.fact {
            Fact::Operation(_) => {}
            Fact::End { fired, .. } => {
                file.append(&Entry {
                    fact: Fact::End {
                        fired,
                        operations: 0,
                    },
                    ..entry
                });
            }
            _ => file.append(&entry),
        }
    }
    file.append(&Entry {
        at_us: record.end_us,
        fact: Fact::Trimmed,
    });
    file.check()
}

/// Saves space in the directory of a finished run: compresses long journals, and deletes the servers' data directories,
/// or if `keeps_data` frees the space that their logs have only reserved. After an error, files only take more space.
pub fn tidy(dir: &Path, keeps_data: bool) {
    let files = fs::read_dir(dir.join(JOURNALS))
        .into_iter()
        .flatten()
        .flatten();
    let files = files.filter(|file| {
        file.file_name()
            .to_string_lossy()
            .ends_with(journal::SUFFIX)
    });
    let files: Vec<_> = files
        .filter_map(|file| Some((file.path(), file.metadata().ok()?.len())))
        .collect();
    if files.iter().map(|(_, bytes)| bytes).sum::<u64>() > JOURNAL_BYTES_MAX {
        files
            .par_iter()
            .for_each(|(path, _)| _ = journal::compress(path));
    }
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    for server in entries.filter(|entry| server_name(&entry.file_name().to_string_lossy()).is_ok())
    {
        let _ = if keeps_data {
            free_zeros(&server.path())
        } else {
            fs::remove_dir_all(server.path())
        };
    }
}

/// Turns the zeros at the end of each file into a hole, which needs no space, and deletes spare segments. The logs
/// stay the same.
fn free_zeros(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| free_zeros(&entry?.path()));
    }
    if path.extension().is_some_and(|extension| extension == "tmp") {
        return fs::remove_file(path);
    }
    let bytes = fs::read(path)?;
    // etcd reserves 128 MB, which is too much to look at byte by byte.
    let zeros = [0; 4096];
    let end = bytes
        .chunks(zeros.len())
        .rposition(|block| block != &zeros[..block.len()]);
    let end = end.map_or(0, |last| (last + 1) * zeros.len());
    let file = File::options().write(true).open(path)?;
    file.set_len(end as u64)?;
    file.set_len(bytes.len() as u64)
}
