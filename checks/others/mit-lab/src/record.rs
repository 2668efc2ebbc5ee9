//! What a run wrote: the driver's entries, the solution's output, and the stacks that Go printed.
//!
//! In virtual time, Go puts a header before each write: four fixed bytes, eight for a stamp, and four for the length.
//! Our runtime puts the time and the author into the stamp.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;

use raftlab_common::Failure;
use serde::Deserialize;

/// First byte of the driver's entries.
const ENTRY_MARK: u8 = 0x1e;
/// Lowest author of what the runtime itself writes.
const RUNTIME: u64 = 0xfff0;
/// Modulus that turns an author into the number of its server, or 0 for none.
const IDS_PER_RESTART: u64 = 16;

/// The driver submits this number as its first command, and then counts up.
pub const FIRST_COMMAND: u64 = 101;

/// Number of a server, from 1. In the solution, `me` is one less.
pub type Server = u64;

/// Everything that is known of a run.
#[derive(Debug, Default)]
pub struct Record {
    /// Entries, each with its virtual time in microseconds.
    pub entries: Vec<(u64, Entry)>,
    /// The runtime's last words, such as a panic with its stack.
    pub last_words: String,
    /// The server that was running when they were written, or 0.
    pub last_server: Server,
    /// Virtual microsecond at which they were written.
    pub last_time: u64,
    /// Goroutines in those words that were in the lab's code.
    pub goroutines: Vec<Goroutine>,
    pub exit: i32,
    /// Hash of all that the run wrote, with the virtual time of each write. Of stacks, it has only the lines, because
    /// their memory addresses move with the size of the environment.
    pub digest: u64,
}

/// Something that happened.
#[derive(Debug, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Entry {
    /// A server starts, with a saved snapshot up to this index, or 0.
    Started {
        server: Server,
        snapshot: u64,
    },
    Killed {
        server: Server,
    },
    Links(Links),
    /// A goroutine is held back before a lock, for so many microseconds.
    Paused {
        server: Server,
        /// Its calls, the innermost first.
        stack: Vec<Place>,
        duration: u64,
    },
    /// `Start` is called.
    Submitted {
        server: Server,
    },
    /// `Start` has returned true, with an index and a term that are not negative.
    Accepted {
        server: Server,
        command: u64,
        index: u64,
        term: u64,
    },
    /// `GetState` has a new answer.
    State {
        server: Server,
        term: i64,
        is_leader: bool,
    },
    Applied {
        server: Server,
        index: i64,
        command: String,
    },
    /// `Snapshot` is called.
    Snapshot {
        server: Server,
        index: u64,
    },
    /// A server hands the service a snapshot for `index`. The service took it at `taken_at`, or never if that is 0.
    Installed {
        server: Server,
        index: i64,
        taken_at: i64,
    },
    Sent(Sent),
    Delivered {
        id: u64,
        server: Server,
    },
    /// The driver's guess at what a server holds.
    Inspected {
        server: Server,
        commands: Vec<u64>,
        next_index: Vec<i64>,
        match_index: Vec<i64>,
        vote: Option<Vote>,
    },
    /// A goroutine polls in a loop without ever blocking. These are its calls, the innermost first.
    Polling {
        stack: Vec<Place>,
    },
    /// A call into the solution has not returned since this time.
    Stuck {
        server: Server,
        method: String,
        since: u64,
    },
    /// The expectation at this position failed. A healthy cluster has no fault left.
    Unmet {
        statement: usize,
        is_healthy: bool,
    },
    /// The server that `move-leader` names was not elected.
    Diverged,
    /// The scenario is over, and the persisters hold so many bytes.
    Finished {
        state_bytes: u64,
        snapshot_bytes: u64,
    },
    /// A line of output. The server is 0 if it is not known.
    Printed {
        server: Server,
        line: String,
    },
}

/// The vote in a server's own structures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
pub struct Vote {
    /// The term in the same structures, or 0 if none was found.
    pub term: u64,
    /// 0 if the server has not voted.
    pub candidate: Server,
}

/// A request or a reply, as it leaves a server.
#[derive(Debug, Deserialize)]
pub struct Sent {
    pub id: u64,
    pub server: Server,
    pub to: Server,
    /// Name of the RPC. That of a reply ends with `Reply`.
    pub name: String,
    /// The term in the message, or 0 if none was found.
    pub term: u64,
    /// The fields, such as `Term=2 Success=true`.
    pub text: String,
    pub commands: Vec<u64>,
    /// Id of the request that a reply answers, and otherwise 0.
    pub answers: u64,
}

/// A change of the network.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Links {
    /// Position of the scenario's statement that made the change. The course's tests have none.
    pub statement: Option<usize>,
    /// The servers that this statement names.
    pub servers: Vec<Server>,
    /// All links that are cut now, each from its sender to its receiver.
    pub cut: Vec<(Server, Server)>,
}

/// A line of source code.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
pub struct Place {
    pub file: String,
    pub line: u32,
}

/// A goroutine in a dump.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Goroutine {
    /// State in Go's words, such as `sync.Mutex.Lock` or `chan send`.
    pub state: String,
    /// Calls in the lab's code, the innermost first. There is at least one.
    pub stack: Vec<Place>,
}

impl Record {
    /// Parses the output of a run. `root` is the directory of the lab's packages.
    pub fn parse(mut bytes: &[u8], exit: i32, root: &Path) -> Result<Record, Failure> {
        let mut record = Record {
            exit,
            ..Record::default()
        };
        let mut is_line_open = false;
        let mut hasher = DefaultHasher::new();

        while let Some((stamp, content)) = take_write(&mut bytes) {
            let time = stamp >> 16;
            let author = stamp & 0xffff;
            if author < RUNTIME {
                (stamp, content).hash(&mut hasher);
            }

            if let [ENTRY_MARK, json @ ..] = content {
                let entry = serde_json::from_slice(json).map_err(|error| {
                    let text = String::from_utf8_lossy(json);
                    Failure::data(format!(
                        "the solution returned an impossible value ({error}): {text}"
                    ))
                })?;
                record.entries.push((time, entry));
            } else if author >= RUNTIME {
                record.last_time = time;
                record.last_server = record.last_server.max(author % IDS_PER_RESTART);
                record.last_words += &String::from_utf8_lossy(content);
            } else {
                for piece in String::from_utf8_lossy(content).split_inclusive('\n') {
                    record.print(time, author % IDS_PER_RESTART, piece, is_line_open);
                    is_line_open = !piece.ends_with('\n');
                }
            }
        }

        let blocks = record.last_words.split("\n\n");
        record.goroutines = blocks
            .filter_map(|block| Goroutine::parse(block, root))
            .collect();

        (exit, &record.goroutines).hash(&mut hasher);
        record.digest = hasher.finish();
        Ok(record)
    }

    /// Adds a piece of output, which may continue the previous line.
    fn print(&mut self, time: u64, server: Server, piece: &str, is_line_open: bool) {
        let piece = piece.trim_end_matches('\n');
        if is_line_open && let Some((_, Entry::Printed { line, .. })) = self.entries.last_mut() {
            *line += piece;
        } else {
            let line = piece.to_string();
            self.entries.push((time, Entry::Printed { server, line }));
        }
    }

    /// Returns the lines that the solution and the tester printed.
    pub fn output(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.entries.iter().filter_map(|(_, entry)| match entry {
            Entry::Printed { line, .. } => Some(line.as_str()),
            _ => None,
        })
    }

    /// Returns the virtual time of the entry at a position, or 0 if there is none.
    pub fn time_at(&self, position: usize) -> u64 {
        self.entries.get(position).map_or(0, |(time, _)| *time)
    }

    /// Returns whether any entry matches.
    pub fn has(&self, matches: impl Fn(&Entry) -> bool) -> bool {
        self.entries.iter().any(|(_, entry)| matches(entry))
    }
}

/// Takes the next write from the output, and returns its stamp and its content.
fn take_write<'a>(bytes: &mut &'a [u8]) -> Option<(u64, &'a [u8])> {
    let (stamp, rest) = bytes.strip_prefix(b"\0\0PB")?.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let (content, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    *bytes = rest;
    Some((u64::from_be_bytes(*stamp), content))
}

impl Goroutine {
    /// Parses the stack of one goroutine. Returns `None` if it was not in the lab's code.
    fn parse(block: &str, root: &Path) -> Option<Goroutine> {
        let mut lines = block
            .lines()
            .skip_while(|line| !line.starts_with("goroutine "));
        let state = lines.next()?.split(['[', ']', ',']).nth(1)?;

        // To Go, a goroutine that our scheduler has interrupted in a loop is asleep.
        let is_interrupted = block.contains(".raftlabPoll(");
        let state = if is_interrupted { "busy loop" } else { state }.to_string();

        let calls = lines.take_while(|line| !line.starts_with("created by "));
        let stack: Vec<_> = calls.filter_map(|line| Place::parse(line, root)).collect();
        (!stack.is_empty()).then_some(Goroutine { state, stack })
    }
}

impl Place {
    /// Parses a line such as `\t/lab/src/raft/raft.go:12 +0x1d`, unless it is in a library or in our own code.
    fn parse(text: &str, root: &Path) -> Option<Place> {
        let (path, rest) = text.strip_prefix('\t')?.rsplit_once(':')?;
        let relative = Path::new(path).strip_prefix(root).ok()?;
        let is_foreign = ["raftlab", "labrpc", "labgob", "annotation.go"]
            .map(|name| relative.to_string_lossy().contains(name));
        if is_foreign.contains(&true) {
            return None;
        }
        Some(Place {
            file: relative.file_name()?.to_string_lossy().into_owned(),
            line: rest.split(' ').next()?.parse().ok()?,
        })
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}
