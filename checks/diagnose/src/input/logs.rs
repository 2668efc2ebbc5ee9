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
use crate::secrets::shorten;
use crate::systems::Writer;

/// Number of bytes of a line that are searched.
const LINE_BYTES: usize = 16 << 10;
/// Length from which on a line shows that its file is no log.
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
        let (mut entries, mut is_cut) = (Vec::new(), false);
        loop {
            let mut lines = Vec::new();
            match read_batch(&mut reader, &mut lines) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => is_cut = true,
                result => result?,
            }
            let parse = || lines.par_iter().map(|line| Entry::parse(line)).collect();
            entries = rayon::join(
                || entries.into_iter().for_each(|entry| file.add(entry)),
                parse,
            )
            .1;
            if entries.is_empty() {
                break;
            }
        }
        file.name += if is_cut { " (cut off)" } else { "" };
        file.logs.retain(|log| log.last.number > 0);
        Ok(file)
    }

    fn add(&mut self, mut entry: Entry) {
        // k3s dies in its own format, and the panic of a container has no format at all.
        let is_other =
            self.is_foreign(&entry) && entry.mentions.is_empty() && entry.level != Level::Fatal;
        let is_foreign = is_other || entry.rules.iter().any(|rule| rule.topic == "unrelated");
        entry
            .mentions
            .iter()
            .for_each(|system| *self.mentions.entry(*system).or_default() += 1);
        entry
            .rules
            .retain(|rule| rule.message.anywhere || !is_foreign);
        let is_known = entry.is_known || !entry.rules.is_empty();
        self.signs.add(&entry);
        self.lines += 1;
        self.known += u64::from(is_known);
        self.unknown += u64::from(!is_known && !entry.is_continued());
        self.foreign += u64::from(is_foreign);
        if let Some(server) = entry.host.as_ref().map(|host| shorten(host, 100)) {
            let is_new =
                self.logs.len() < SERVERS_MAX && self.logs.iter().all(|log| log.server != server);
            self.logs.extend(is_new.then(|| Log::new(&server)));
            self.current = self
                .logs
                .iter()
                .position(|log| log.server == server)
                .unwrap_or(self.current);
        }
        self.logs[self.current].add(&entry, &self.name, self.lines, is_foreign);
    }

    /// Returns whether a line comes from another program than the Raft server, by its format and the program's name.
    fn is_foreign(
        &mut self,
        Entry {
            writer, program, ..
        }: &Entry,
    ) -> bool {
        let is_new = program
            .as_ref()
            .is_some_and(|program| !self.programs.contains(program));
        if matches!(writer, Some(Writer::Etcd | Writer::Hashicorp)) {
            self.is_hashicorp |= *writer == Some(Writer::Hashicorp);
            self.programs.extend(
                program
                    .clone()
                    .filter(|_| is_new && self.programs.len() < SERVERS_MAX),
            );
            return false;
        }
        writer.is_some() || is_new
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
