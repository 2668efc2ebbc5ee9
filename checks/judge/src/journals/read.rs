//! Finds the journals in a directory and reads them, record by record.
//!
//! Incomplete or mixed-up journals are refused before anything is replayed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use raftlab_core::{ConfigError, NodeId};
use raftlab_node::journal::{self, Kind, ReadError, Reader, Record};

/// One incarnation of a server: the server, and the number of its process, from 1.
pub type IncarnationId = (NodeId, u64);

/// The reason why journals cannot be judged.
#[derive(Debug, thiserror::Error)]
pub enum InputError {
    /// The directory cannot be read.
    #[error("{}: {error}", dir.display())]
    Directory {
        /// Path of the directory.
        dir: PathBuf,
        /// Error of the operating system.
        error: io::Error,
    },
    /// The directory has no journals.
    #[error(
        "{} is not the directory of a complete run: it contains no journals. Servers write them with --record DIR",
        .0.display()
    )]
    NoJournals(PathBuf),
    /// A journal is incomplete or damaged.
    #[error("{0}: an incomplete journal proves nothing")]
    Unreadable(#[from] ReadError),
    /// A file has the suffix of a journal, but not the name of one.
    #[error(
        "{0} is not a valid name for a journal, such as n1-1.journal: remove the file from the directory"
    )]
    InvalidName(String),
    /// The name of a file does not match its contents.
    #[error("{file} contains the journal of {}, incarnation {}: give the file its original name", found.0, found.1)]
    WrongName {
        /// Name of the file.
        file: String,
        /// Server and incarnation number recorded inside the file.
        found: IncarnationId,
    },
    /// The directory has journals of two clusters.
    #[error(
        "{file} belongs to cluster {found:032x}, but other journals to {expected:032x}: check one cluster at a time"
    )]
    OtherCluster {
        /// Journal of the second cluster.
        file: String,
        /// Cluster of that journal.
        found: u128,
        /// Cluster of the first journal.
        expected: u128,
    },
    /// A journal is missing.
    #[error("{0} is missing: {1}")]
    Missing(String, &'static str),
    /// The end of a journal may be missing.
    #[error("{0} has no end record, and its process is not listed as killed: the journal is incomplete")]
    NoEnd(String),
    /// The first record of a journal is not the one that a server writes when it starts.
    #[error("{0} does not begin with a startup record")]
    NoStart(String),
    /// The records of a journal contradict each other.
    #[error("{file}, step {step}: {what}")]
    Contradiction {
        /// Name of the journal.
        file: String,
        /// Step at which the contradiction was found.
        step: u64,
        /// Description of the contradiction.
        what: &'static str,
    },
    /// A server recorded invalid settings.
    #[error("{file} records that its server started with invalid settings: {error}")]
    InvalidConfig {
        /// Name of the journal.
        file: String,
        /// Reason.
        error: ConfigError,
    },
    /// Two servers started with different initial voters.
    #[error("{0} has other initial voters than the journals of other servers")]
    OtherInitialVoters(String),
    /// A server's first incarnations were not recorded.
    #[error(
        "{0} is the first journal of its server, but the disk was not empty: record from the first start on"
    )]
    NotFromStart(String),
    /// A received message is not in its sender's journal.
    #[error(
        "{server}, incarnation {incarnation}, step {step}: received {message} from {from}, but the journals of {from} \
         do not contain it"
    )]
    NeverSent {
        /// Receiver.
        server: NodeId,
        /// Incarnation of the receiver.
        incarnation: u64,
        /// Step of the receiver.
        step: u64,
        /// Sender named in the journal.
        from: NodeId,
        /// The message.
        message: String,
    },
}

/// A position in the journals. Step 0 is before the first step of an incarnation.
#[derive(Clone, Copy, Debug)]
pub struct Position {
    /// Server.
    pub id: NodeId,
    /// Number of the incarnation, from 1.
    pub incarnation: u64,
    /// Number of the step in its incarnation.
    pub step: u64,
}

/// The journal of one incarnation: one process of a server, from its start to its end.
#[derive(Debug)]
pub struct Incarnation {
    number: u64,
    source: Source,
}

#[derive(Debug)]
enum Source {
    File {
        path: PathBuf,
        /// True if the process was killed.
        is_killed: bool,
    },
    /// Complete records kept in memory, and the name that their file would have.
    Memory(Vec<Record>, String),
}

/// A journal that is being read.
#[derive(Debug)]
enum OpenJournal {
    File(Box<Reader>, bool),
    Memory(std::vec::IntoIter<Record>, String),
}

/// Checks that a journal is complete and belongs to this incarnation. Returns its cluster, and its number of steps.
fn check_journal(
    path: &Path,
    expected: IncarnationId,
    killed: &BTreeSet<IncarnationId>,
) -> Result<(u128, u64), InputError> {
    let mut reader = Reader::open(path)?;
    let (file, identity) = (reader.file().to_string(), reader.identity());
    let found = (identity.server, reader.incarnation());
    if found != expected {
        return Err(InputError::WrongName { file, found });
    }
    let is_killed = killed.contains(&expected);
    let (mut first, mut last, mut steps) = (None, None, 0);
    loop {
        match reader.skip_record() {
            Ok(Some(kind)) => {
                first = first.or(Some(kind));
                last = Some(kind);
                steps += u64::from(kind == Kind::Step);
            }
            Ok(None) => break,
            // A process flushes its journal before it sends anything. So nobody has seen the effects of a
            // record that is cut off.
            Err(ReadError::Cut { .. }) if is_killed => break,
            Err(error) => return Err(error.into()),
        }
    }
    if first.map_or(!is_killed, |first| first != Kind::Begin) {
        return Err(InputError::NoStart(file));
    }
    let ends = matches!(last, Some(Kind::End | Kind::Unfinished));
    if ends || is_killed { Ok((identity.cluster, steps)) } else { Err(InputError::NoEnd(file)) }
}

/// Finds the journals in a directory and checks each of them. Those of `killed` incarnations have no end record. Also
/// returns the number of steps in all of them.
///
/// # Errors
///
/// Fails if a journal is missing or incomplete.
pub fn find(
    dir: &Path,
    killed: &BTreeSet<IncarnationId>,
) -> Result<(BTreeMap<NodeId, VecDeque<Incarnation>>, u64), InputError> {
    let mut found: BTreeMap<IncarnationId, PathBuf> = BTreeMap::new();
    let unreadable = |error| InputError::Directory { dir: dir.to_path_buf(), error };
    for entry in fs::read_dir(dir).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if name.ends_with(journal::SUFFIX) {
            let id = journal::named(&name).ok_or(InputError::InvalidName(name))?;
            found.insert(id, path);
        }
    }
    if found.is_empty() {
        return Err(InputError::NoJournals(dir.to_path_buf()));
    }
    let missing = |(server, number), why| InputError::Missing(journal::name(server, number), why);
    if let Some(id) = killed.iter().find(|id| !found.contains_key(id)) {
        return Err(missing(*id, "this incarnation is listed as killed"));
    }
    let mut incarnations: BTreeMap<NodeId, VecDeque<Incarnation>> = BTreeMap::new();
    let (mut cluster, mut steps) = (None, 0);
    for ((server, number), path) in found {
        let earlier = incarnations.entry(server).or_default();
        let expected = earlier.len() as u64 + 1;
        if number != expected {
            return Err(missing((server, expected), "there is a journal of a later incarnation"));
        }
        let (found, own_steps) = check_journal(&path, (server, number), killed)?;
        steps += own_steps;
        let expected = *cluster.get_or_insert(found);
        if found != expected {
            let file = journal::name(server, number);
            return Err(InputError::OtherCluster { file, found, expected });
        }
        let is_killed = killed.contains(&(server, number));
        earlier.push_back(Incarnation { number, source: Source::File { path, is_killed } });
    }
    Ok((incarnations, steps))
}

/// Returns the incarnations of a server whose records were kept in memory.
///
/// # Errors
///
/// Fails if the records of an incarnation do not begin with a startup record.
pub fn from_records(
    server: NodeId,
    incarnations: Vec<Vec<Record>>,
) -> Result<VecDeque<Incarnation>, InputError> {
    let numbered = (1..).zip(incarnations).map(|(number, records)| {
        let name = journal::name(server, number);
        match records.first() {
            Some(Record::CoreStart(_)) => Ok(Incarnation { number, source: Source::Memory(records, name) }),
            _ => Err(InputError::NoStart(name)),
        }
    });
    numbered.collect()
}

/// All journals of one server, read record by record.
#[derive(Debug)]
pub struct ServerJournals {
    incarnations: VecDeque<Incarnation>,
    /// Journal of the incarnation that is being read.
    open: Option<OpenJournal>,
    next: Option<Record>,
    real: u64,
    /// Number of the incarnation that is being read.
    incarnation: u64,
    steps: u64,
}

impl ServerJournals {
    /// Opens the first journal and reads its first record.
    ///
    /// # Errors
    ///
    /// Fails if the record cannot be read.
    pub fn new(incarnations: VecDeque<Incarnation>) -> Result<ServerJournals, InputError> {
        let mut journal =
            ServerJournals { incarnations, open: None, next: None, real: 0, incarnation: 0, steps: 0 };
        journal.advance()?;
        Ok(journal)
    }

    /// Returns the next record without taking it.
    pub fn peek(&self) -> Option<&Record> {
        self.next.as_ref()
    }

    /// Returns the real time of the next record, in microseconds on the clock that all servers share. A record without
    /// a time has that of the record before it.
    pub fn real(&self) -> u64 {
        self.real
    }

    /// Returns the position of the next record. If it is a step, that step is already counted.
    pub fn position(&self, id: NodeId) -> Position {
        Position { id, incarnation: self.incarnation, step: self.steps }
    }

    /// Returns the name of the file that contains the next record.
    pub fn file(&self) -> String {
        match &self.open {
            Some(OpenJournal::File(reader, _)) => reader.file().to_string(),
            Some(OpenJournal::Memory(_, name)) => name.clone(),
            None => String::new(),
        }
    }

    /// Takes the next record, and reads the one after it.
    ///
    /// # Errors
    ///
    /// Fails if that record cannot be read or contradicts earlier ones.
    pub fn pop(&mut self) -> Result<Option<Record>, InputError> {
        let record = self.next.take();
        if record.is_some() {
            self.advance()?;
        }
        Ok(record)
    }

    fn advance(&mut self) -> Result<(), InputError> {
        self.next = self.read()?;
        let contradiction = |journal: &ServerJournals, what| InputError::Contradiction {
            file: journal.file(),
            step: journal.steps,
            what,
        };
        let real = match &self.next {
            Some(Record::CoreStart(_)) if self.steps > 0 => {
                return Err(contradiction(self, "the process starts twice"));
            }
            Some(Record::CoreStart(began)) => began.real_time,
            Some(Record::Step(step, _) | Record::Unfinished(step)) => {
                self.steps += 1;
                step.real_time
            }
            Some(Record::End { steps }) if *steps != self.steps => {
                return Err(contradiction(self, "the end record has the wrong number of steps"));
            }
            Some(Record::Batch | Record::End { .. }) | None => self.real,
        };
        if real < self.real {
            return Err(contradiction(self, "the time decreases"));
        }
        self.real = real;
        Ok(())
    }

    /// Reads the next record of this incarnation, or the first one of the next.
    fn read(&mut self) -> Result<Option<Record>, InputError> {
        loop {
            if let Some(record) = self.open.as_mut().map_or(Ok(None), OpenJournal::next)? {
                return Ok(Some(record));
            }
            let Some(incarnation) = self.incarnations.pop_front() else { return Ok(None) };
            self.open = Some(match incarnation.source {
                Source::File { path, is_killed } => OpenJournal::File(Reader::open(&path)?.into(), is_killed),
                Source::Memory(records, name) => OpenJournal::Memory(records.into_iter(), name),
            });
            (self.incarnation, self.steps) = (incarnation.number, 0);
        }
    }
}

impl OpenJournal {
    fn next(&mut self) -> Result<Option<Record>, InputError> {
        match self {
            OpenJournal::Memory(records, _) => Ok(records.next()),
            OpenJournal::File(reader, is_killed) => match reader.next_record() {
                Err(ReadError::Cut { .. }) if *is_killed => Ok(None),
                next => Ok(next?),
            },
        }
    }
}
