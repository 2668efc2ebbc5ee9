//! Files with logs, read in bounded memory, and split by server.
//!
//! [`formats`] knows how a line is wrapped, [`phrases`] what its words mean, and [`log`] what is kept of it. [`wording`]
//! reads the lines that the table does not know, and [`origin`] decides whether the system is supported.

pub mod formats;
pub mod log;
pub mod origin;
pub mod phrases;
pub mod wording;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Read};

use raftlab_observe::System;
use raftlab_units::format::grouped;
use rayon::prelude::*;

use self::formats::{Entry, Level};
use self::log::Log;
use self::origin::Signs;
use crate::names::LogEvent;
use crate::secrets::shorten;
use crate::systems::Writer;

/// Number of bytes of a line that are searched.
const LINE_BYTES: usize = 16 << 10;
/// Length at which a line shows that its file is not a log.
const LINE_BYTES_MAX: u64 = 16 << 20;
/// Number of lines that are parsed at a time, on all processors, while those before are added.
const BATCH: usize = 1000;
/// Number of servers in a file. The lines of further ones count for the server before.
const SERVERS_MAX: usize = 32;

/// The contents of a file with logs.
#[derive(Default)]
pub struct LogFile {
    pub name: String,
    pub signs: Signs,
    pub logs: Vec<Log>,
    /// Number of lines that mention each system.
    pub mentions: BTreeMap<System, u64>,
    /// True if a line has the format of Consul, Nomad and Vault.
    pub is_hashicorp: bool,
    /// Position of the log of the latest line. A line without a host belongs to the same server.
    current: usize,
    /// Programs that have written in the format of a Raft server.
    programs: BTreeSet<String>,
    /// Numbers of all lines, of those with a known format or message, of the others, and of those of other programs.
    /// Empty lines, and those that continue the line before, are neither known nor unknown.
    lines: u64,
    pub known: u64,
    unknown: u64,
    foreign: u64,
}

impl LogFile {
    /// Reads a file. `server` is the server's name, unless the lines have one.
    pub fn read(name: &str, server: &str, mut reader: impl BufRead) -> io::Result<LogFile> {
        let mut file = LogFile {
            name: name.to_string(),
            logs: vec![Log::new(server)],
            ..LogFile::default()
        };

        let mut entries = Vec::new();
        let mut is_cut = false;
        loop {
            let mut lines = Vec::new();
            match read_batch(&mut reader, &mut lines) {
                // A truncated gzip file still has its first lines.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => is_cut = true,
                result => result?,
            }

            // Entries must be added in order, but the next batch can be parsed meanwhile.
            let add_previous = || {
                for entry in entries {
                    file.add(entry);
                }
            };
            let parse_next = || {
                lines
                    .par_iter()
                    .map(|line| Entry::parse(line))
                    .collect::<Vec<_>>()
            };
            ((), entries) = rayon::join(add_previous, parse_next);
            if entries.is_empty() {
                break;
            }
        }

        if is_cut {
            file.name += " (cut off)";
        }
        file.logs.retain(|log| log.last.number > 0);
        Ok(file)
    }

    fn add(&mut self, mut entry: Entry) {
        // A fatal line counts as the server's own in any format: k3s logs its fatal errors in its own format, and the
        // panic of a container has no format at all.
        let is_of_other_program =
            self.is_foreign(&entry) && entry.mentions.is_empty() && entry.level != Level::Fatal;
        let is_foreign = is_of_other_program || entry.has(LogEvent::Unrelated);
        if is_foreign {
            entry.matchers.retain(|matcher| matcher.message.anywhere);
        }

        for system in &entry.mentions {
            *self.mentions.entry(*system).or_default() += 1;
        }
        self.signs.add(&entry);

        let is_known = entry.is_known || !entry.matchers.is_empty();
        self.lines += 1;
        self.known += u64::from(is_known);
        self.unknown += u64::from(!is_known && !entry.is_continued());
        self.foreign += u64::from(is_foreign);

        if let Some(host) = &entry.host {
            self.switch_to(&shorten(host, 100));
        }
        self.logs[self.current].add(&entry, &self.name, self.lines, is_foreign);
    }

    /// Makes the log of a server the current one, and creates it if there is room for another.
    fn switch_to(&mut self, server: &str) {
        if let Some(index) = self.logs.iter().position(|log| log.server == server) {
            self.current = index;
        } else if self.logs.len() < SERVERS_MAX {
            self.current = self.logs.len();
            self.logs.push(Log::new(server));
        }
    }

    /// Returns whether a line comes from another program than the Raft server, by its format and the program's name.
    /// Remembers the programs that write in the format of a Raft server.
    fn is_foreign(&mut self, entry: &Entry) -> bool {
        let new_program = entry
            .program
            .as_ref()
            .filter(|program| !self.programs.contains(*program));
        match entry.writer {
            None => new_program.is_some(),
            Some(Writer::Other) => true,
            Some(writer @ (Writer::Etcd | Writer::Hashicorp)) => {
                self.is_hashicorp |= writer == Writer::Hashicorp;
                if let Some(program) = new_program
                    && self.programs.len() < SERVERS_MAX
                {
                    self.programs.insert(program.clone());
                }
                false
            }
        }
    }

    /// Says how much of the file was understood.
    pub fn summary(&self) -> String {
        let [lines, unknown, foreign] = [self.lines, self.unknown, self.foreign].map(grouped);
        let foreign = if self.foreign > 0 {
            format!(", {foreign} of other programs")
        } else {
            String::new()
        };
        let unit = if self.lines == 1 { "line" } else { "lines" };
        format!(
            "{}: {lines} {unit}, {unknown} not understood{foreign}",
            self.name
        )
    }
}

/// Reads the next lines. There are none at the end.
fn read_batch(reader: &mut impl BufRead, lines: &mut Vec<Vec<u8>>) -> io::Result<()> {
    let mut line = Vec::new();
    while lines.len() < BATCH && reader.take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? > 0 {
        if line.len() as u64 == LINE_BYTES_MAX {
            return Err(io::Error::other(
                "a line is longer than 16 MB: this is no log",
            ));
        }
        lines.push(line[..line.len().min(LINE_BYTES)].to_vec());
        line.clear();
    }
    Ok(())
}
