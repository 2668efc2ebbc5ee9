//! `wal`: the log of a stopped server.

use std::io::ErrorKind;
use std::path::Path;

use raftlab_common::Failure;
use raftlab_core::{Entry, Payload, Write};
use raftlab_replica::storage::disk::Directory;
use raftlab_replica::storage::wal::{Identity, Inspected, OpenError, Record, inspect};
use raftlab_replica::store;
use serde_json::json;

use super::{Context, try_again};

impl Context<'_> {
    /// Checks a log, and prints what a server would recover from it.
    pub fn verify(&mut self, dir: &Path) -> Result<(), Failure> {
        let inspected = inspect(&open(dir)?, &mut |_| {});
        // With JSON output, also print where the damage is. The error itself is returned below.
        if let Err(OpenError::Damaged {
            file,
            offset,
            record,
            what,
        }) = &inspected
            && self.is_json()
        {
            self.print(
                json!({ "good": false, "file": file, "offset": offset, "record": record, "what": what }),
                "",
            )?;
        }

        let Inspected {
            identity,
            durable,
            known,
            recovery,
        } = inspected?.ok_or_else(|| no_log(dir))?;

        // An undamaged log is still unusable if another member has proved that the log lacks synced writes.
        if let Some(proof) = known.refusal() {
            if self.is_json() {
                self.print(json!({ "good": false, "what": proof.to_string() }), "")?;
            }
            return Err(Failure::data(format!(
                "{proof}. No server will start from this log"
            )));
        }

        let Identity { server, cluster } = identity;
        let cluster = format!("{cluster:032x}");
        let term = durable.term;
        let last = durable.log.last();
        let text = format!(
            "good: {server} of cluster {cluster}; {recovery}; term {term}, last entry {last}"
        );
        let json = json!({
            "good": true, "server": server.to_string(), "cluster": cluster,
            "term": term, "last": last.index, "recovery": recovery,
        });
        self.print(json, &text)
    }

    /// Prints the records of a log, up to its end or the first damage.
    pub fn dump(&mut self, dir: &Path) -> Result<(), Failure> {
        // The inspection cannot be stopped, so after an error in printing the remaining records are skipped.
        let mut printed = Ok(());
        let inspected = inspect(&open(dir)?, &mut |record| {
            if printed.is_ok() && !self.is_stdout_closed {
                printed = self.print(record, &line(record));
            }
        });
        printed?;

        let inspected = inspected?.ok_or_else(|| no_log(dir))?;
        if let Some(torn) = inspected.recovery.torn {
            let problem = format!(
                "{} ends in a partial record at byte {}",
                torn.file, torn.offset
            );
            self.note(&format!(
                "{problem}, left by a crash: the next start removes it"
            ));
        }
        Ok(())
    }
}

/// Opens the log. `dir` is the directory of the log, or a data directory that contains it.
fn open(dir: &Path) -> Result<Directory, Failure> {
    let inner = dir.join("log");
    let log = if inner.is_dir() { &inner } else { dir };
    Directory::open_to_read(log).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock => try_again(format!("{error}: stop the server, then try again")),
        _ => Failure::at(log, &error),
    })
}

fn no_log(dir: &Path) -> Failure {
    let advice = "use the data directory of a server, or the directory of its log";
    Failure::data(format!("{} contains no log: {advice}", dir.display()))
}

/// Formats a record: its file, its offset, its number and its writes, separated by tabs.
fn line(record: &Record<'_>) -> String {
    let writes: Vec<_> = record.writes.iter().map(describe).collect();
    format!(
        "{}\t{}\t#{}\t{}",
        record.file,
        record.offset,
        record.record,
        writes.join(" · ")
    )
}

/// Describes a write: `term 3 vote n1`, or `after 7: 8@3 put "a" = "1", 9@3 no-op`.
fn describe(write: &Write) -> String {
    let Write::Log { after, entries } = write else {
        return write.to_string();
    };

    let describe_entry = |Entry { id, payload }: &Entry| match payload {
        Payload::Command(bytes) => match store::Command::decode(bytes) {
            Ok(command) => format!(" {id} {command}"),
            Err(store::Malformed) => {
                format!(" {id} {} bytes that are not a command", bytes.0.len())
            }
        },
        _ => format!(" {id} {payload}"),
    };
    let entries: Vec<_> = entries.iter().map(describe_entry).collect();
    format!("after {after}:{}", entries.join(","))
}
