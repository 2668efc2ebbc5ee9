//! Reads the journals of each server, record by record.
//!
//! Incomplete or mixed-up files are refused before anything is replayed.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::slice;

use raftlab_core::ServerId;
use raftlab_replica::telemetry::journal::{self, Kind, ReadError, Reader, Record};

use super::input::{IncarnationId, Journals, Options};
use super::report::{Position, ReplayFinding, refused};

/// All journals of one server, read record by record.
#[derive(Debug)]
pub struct ServerJournals<'a> {
    /// The journal that is being read, and those of later incarnations.
    pub sources: VecDeque<Source<'a>>,
    /// Next record. `None` at the end.
    pub next: Option<Record>,
    /// Real time of the next record, in microseconds on the clock that all servers share. A record without a time has
    /// that of the record before it.
    pub real: u64,
    /// Position of the next record. If it is a step, that step is already counted.
    pub position: Position,
}

/// The journal of one incarnation: one process of a server, from its start to its end.
#[derive(Debug)]
pub enum Source<'a> {
    /// A file, which is opened when its first record is needed.
    File {
        path: PathBuf,
        reader: Option<Box<Reader>>,
        is_killed: bool,
    },
    Memory(slice::Iter<'a, Record>),
}

type Sources<'a> = BTreeMap<ServerId, VecDeque<Source<'a>>>;

impl Position {
    /// Returns the name of the journal's file.
    pub(super) fn file(self) -> String {
        journal::name(self.id, self.incarnation)
    }

    /// Returns the finding for records that contradict each other here.
    pub(super) fn contradiction(self, what: &str) -> ReplayFinding {
        refused(format!("{}, step {}: {what}", self.file(), self.step))
    }
}

/// Returns the finding for a missing journal. `why` says why it must exist.
pub fn missing((server, incarnation): IncarnationId, why: &str) -> ReplayFinding {
    refused(format!(
        "{} is missing: {why}",
        journal::name(server, incarnation)
    ))
}

/// Checks that the journals are complete, and opens them. Also returns the number of steps in all of them.
pub fn open<'a>(
    journals: &'a Journals,
    options: &Options,
) -> Result<(Vec<ServerJournals<'a>>, u64), ReplayFinding> {
    let (sources, steps) = match journals {
        Journals::Records(records) => in_memory(records)?,
        Journals::Directory(dir) => in_directory(dir, options)?,
    };

    for (&id, &starts) in &options.starts {
        let recorded = sources.get(&id).map_or(0, VecDeque::len) as u64;
        if recorded < starts {
            return Err(missing((id, starts), "the run started this incarnation"));
        }
    }

    let start = |(id, sources)| ServerJournals::new(id, sources);
    Ok((sources.into_iter().map(start).collect(), steps))
}

fn in_memory(
    servers: &BTreeMap<ServerId, Vec<Vec<Record>>>,
) -> Result<(Sources<'_>, u64), ReplayFinding> {
    let mut sources = Sources::new();
    let mut steps = 0;
    for (server, incarnations) in servers {
        for (number, records) in (1..).zip(incarnations) {
            if !matches!(records.first(), Some(Record::CoreStart(_))) {
                return Err(no_start(&journal::name(*server, number)));
            }
            steps += records
                .iter()
                .filter(|record| matches!(record, Record::Step(..)))
                .count() as u64;
            sources
                .entry(*server)
                .or_default()
                .push_back(Source::Memory(records.iter()));
        }
    }
    Ok((sources, steps))
}

/// Finds the journals in a directory and checks each of them. Also returns the number of steps in all of them.
fn in_directory(dir: &Path, options: &Options) -> Result<(Sources<'static>, u64), ReplayFinding> {
    let files = list(dir)?;
    if let Some(id) = options.killed.iter().find(|id| !files.contains_key(id)) {
        return Err(missing(*id, "this incarnation is listed as killed"));
    }

    let mut sources = Sources::new();
    let mut first_cluster = None;
    let mut steps = 0;
    for ((server, number), path) in files {
        // The files are sorted by server and incarnation. A server's incarnations are numbered from 1, so a gap means
        // that a journal is missing.
        let earlier = sources.entry(server).or_default();
        let next_number = earlier.len() as u64 + 1;
        if number != next_number {
            return Err(missing(
                (server, next_number),
                "there is a journal of a later incarnation",
            ));
        }

        let reader = Reader::open(&path)?;
        let cluster = reader.identity().cluster;
        // A process that is still running has written no end record yet, just like one that was killed.
        let is_killed = options.is_running || options.killed.contains(&(server, number));
        steps += check_file(reader, (server, number), is_killed)?;

        // All journals must belong to the same cluster as the first one.
        let expected = *first_cluster.get_or_insert(cluster);
        if cluster != expected {
            let file = journal::name(server, number);
            return Err(refused(format!(
                "{file} belongs to cluster {cluster:032x}, but other journals to {expected:032x}: check one cluster at a time"
            )));
        }

        earlier.push_back(Source::File {
            path,
            reader: None,
            is_killed,
        });
    }
    Ok((sources, steps))
}

/// Returns the paths of the journals in a directory. There must be at least one.
pub fn list(dir: &Path) -> Result<BTreeMap<IncarnationId, PathBuf>, ReplayFinding> {
    let mut files = BTreeMap::new();
    let unreadable = |error| refused(format!("{}: {error}", dir.display()));
    for entry in dir.read_dir().map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if let Some(id) = journal::named(&name) {
            files.insert(id, path);
        } else if name.ends_with(journal::SUFFIX) {
            return Err(refused(format!(
                "{name} is not a valid name for a journal, such as n1-1.journal: remove the file from the directory"
            )));
        }
    }

    if files.is_empty() {
        return Err(refused(format!(
            "{} is not the directory of a complete run: it contains no journals. Servers write them with --record DIR",
            dir.display()
        )));
    }
    Ok(files)
}

/// Checks that a file is complete and belongs to this incarnation. Returns its number of steps.
fn check_file(
    mut reader: Reader,
    expected: IncarnationId,
    is_killed: bool,
) -> Result<u64, ReplayFinding> {
    let file = reader.file().to_string();
    let server = reader.identity().server;
    let number = reader.incarnation();
    if (server, number) != expected {
        return Err(refused(format!(
            "{file} contains the journal of {server}, incarnation {number}: give the file its original name"
        )));
    }

    // Only the kinds of the records are needed here: the first and the last show whether the journal is complete.
    let mut first = None;
    let mut last = None;
    let mut steps = 0;
    while let Some(kind) = up_to_cut(reader.skip_record(), is_killed)? {
        first.get_or_insert(kind);
        last = Some(kind);
        steps += u64::from(kind == Kind::Step);
    }

    // A process can be killed before its first record.
    let starts_properly = match first {
        Some(kind) => kind == Kind::Begin,
        None => is_killed,
    };
    if !starts_properly {
        return Err(no_start(&file));
    }

    // Only the journal of a killed process may stop without a closing record.
    if is_killed || matches!(last, Some(Kind::End | Kind::Unfinished)) {
        return Ok(steps);
    }
    Err(refused(format!(
        "{file} has no end record, and its process is not listed as killed: the journal is incomplete"
    )))
}

fn no_start(file: &str) -> ReplayFinding {
    refused(format!("{file} does not begin with a startup record"))
}

/// Passes on the result of reading a record, but treats an incomplete record of a killed process as the end of its
/// journal. That is safe: a process flushes its journal before it sends anything, so no other server has seen the
/// effects of that record.
fn up_to_cut<T>(
    next: Result<Option<T>, ReadError>,
    is_killed: bool,
) -> Result<Option<T>, ReadError> {
    match next {
        Err(ReadError::Cut { .. }) if is_killed => Ok(None),
        next => next,
    }
}

impl From<ReadError> for ReplayFinding {
    fn from(error: ReadError) -> ReplayFinding {
        refused(format!("{error}: an incomplete journal proves nothing"))
    }
}

impl<'a> ServerJournals<'a> {
    /// Prepares to read the journals of a server from the start of its first incarnation.
    pub fn new(id: ServerId, sources: VecDeque<Source<'a>>) -> ServerJournals<'a> {
        ServerJournals {
            sources,
            next: None,
            real: 0,
            position: Position {
                id,
                incarnation: 1,
                step: 0,
            },
        }
    }

    /// Takes the next record, and reads the one after it. The first call only reads the first record.
    ///
    /// Fails if that record cannot be read or contradicts earlier ones.
    pub fn advance(&mut self) -> Result<Option<Record>, ReplayFinding> {
        let next = self.read()?;
        // Count the new record, check that it fits those before it, and find its time.
        let real = match &next {
            Some(Record::CoreStart(_)) if self.position.step > 0 => {
                return Err(self.position.contradiction("the process starts twice"));
            }
            Some(Record::CoreStart(start)) => start.real_time,
            Some(Record::Step(step, _) | Record::Unfinished(step)) => {
                self.position.step += 1;
                step.real_time
            }
            Some(Record::End { steps }) if *steps != self.position.step => {
                return Err(self
                    .position
                    .contradiction("the end record has the wrong number of steps"));
            }
            Some(Record::Output | Record::End { .. }) | None => self.real,
        };

        if real < self.real {
            return Err(self.position.contradiction("the time decreases"));
        }
        self.real = real;
        Ok(std::mem::replace(&mut self.next, next))
    }

    /// Reads the next record of this incarnation, or the first one of the next.
    fn read(&mut self) -> Result<Option<Record>, ReadError> {
        loop {
            let record = match self.sources.front_mut() {
                Some(source) => source.next()?,
                None => None,
            };
            if record.is_some() || self.sources.len() <= 1 {
                return Ok(record);
            }

            self.sources.pop_front();
            self.position.incarnation += 1;
            self.position.step = 0;
        }
    }
}

impl Source<'_> {
    fn next(&mut self) -> Result<Option<Record>, ReadError> {
        match self {
            Source::Memory(records) => Ok(records.next().cloned()),
            Source::File {
                reader: Some(reader),
                is_killed,
                ..
            } => up_to_cut(reader.next_record(), *is_killed),
            Source::File { path, reader, .. } => {
                *reader = Some(Reader::open(path)?.into());
                self.next()
            }
        }
    }
}
