//! Reads a log from its list of entries, without the core's own lookups.

use std::cell::Cell;

use raftlab_core::{Entry, Log, LogId, Membership, Payload, Raft, Role};

/// The term of an entry, and its content if that is known. The default stands for no entry.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct Slot<'a> {
    term: u64,
    payload: Option<&'a Payload>,
}

/// The entries that a server has.
#[derive(Clone, Copy)]
pub(super) struct LogView<'a> {
    log: &'a Log,
    /// Entries that a leader keeps behind its snapshot.
    kept: Option<&'a Log>,
}

/// Result of the last search for a configuration in one server's log.
///
/// A recorded run has logs of a million entries. With this, each step searches only the new ones.
#[derive(Clone, Debug, Default)]
pub struct ConfigScan(Cell<Option<Scanned>>);

#[derive(Clone, Copy, Debug)]
struct Scanned {
    /// The entry at which the search started. While the log has it, all entries before it are the same (§5.3).
    from: LogId,
    /// Index of the configuration that it found.
    found: Option<u64>,
}

impl<'a> Slot<'a> {
    /// Returns the entry with this index among contiguous `entries`.
    pub(super) fn among(entries: &'a [Entry], index: u64) -> Option<Slot<'a>> {
        let position = index.checked_sub(entries.first()?.id.index.0)?;
        let entry = entries.get(usize::try_from(position).ok()?)?;
        (entry.id.index.0 == index).then_some(Slot {
            term: entry.id.term.0,
            payload: Some(&entry.payload),
        })
    }

    pub(super) fn term(self) -> u64 {
        self.term
    }

    /// Returns the configuration that the entry contains, if it contains one.
    pub(super) fn config(self) -> Option<&'a Membership> {
        if let Some(Payload::Membership(config)) = self.payload {
            Some(config)
        } else {
            None
        }
    }
}

impl<'a> LogView<'a> {
    pub fn of_server(raft: &'a Raft) -> LogView<'a> {
        let kept = if let Role::Leader { kept, .. } = raft.role() {
            kept.as_deref()
        } else {
            None
        };
        LogView {
            log: raft.log(),
            kept,
        }
    }

    /// Returns the entries after a step. A leader that steps down drops those behind its snapshot, but may have sent some
    /// in the same step. They are committed, so they are still part of its log.
    pub fn after_step(before: &'a Raft, after: &'a Raft) -> LogView<'a> {
        let mut view = LogView::of_server(after);
        if !after.is_leader() && after.log().base() == before.log().base() {
            view.kept = LogView::of_server(before).kept;
        }
        view
    }

    pub fn of_log(log: &'a Log) -> LogView<'a> {
        LogView { log, kept: None }
    }

    /// Returns the last entry, or the end of the snapshot if there is none after it.
    pub fn last(self) -> LogId {
        self.log
            .entries()
            .last()
            .map_or(self.log.base(), |entry| entry.id)
    }

    /// Returns the lowest index whose term is known.
    pub fn first_known(self) -> u64 {
        let base = self.log.base().index.0;
        self.kept.map_or(base, |kept| kept.base().index.0.min(base))
    }

    /// Returns the entry at an index, or the default if the log ends before it. Returns `None` if it is compacted.
    pub fn slot(self, index: u64) -> Option<Slot<'a>> {
        if index == 0 || index > self.last().index.0 {
            return Some(Slot::default());
        }

        let log = match self.kept {
            Some(kept) if index <= self.log.base().index.0 => kept,
            _ => self.log,
        };
        if index == log.base().index.0 {
            return Some(Slot {
                term: log.base().term.0,
                payload: None,
            });
        }
        Slot::among(log.entries(), index)
    }

    /// Returns the latest configuration after the snapshot and up to `index`, with the index of its entry.
    ///
    /// `scan` is an optional cache that does not affect the result. It remembers a fact such as "the latest
    /// configuration up to entry 900 is at index 17", so that the next call need only search the entries after 900.
    pub fn latest_config(
        self,
        index: u64,
        scan: Option<&ConfigScan>,
    ) -> Option<(u64, &'a Membership)> {
        let entries = self.log.entries();
        let entries = &entries[..entries.partition_point(|entry| entry.id.index.0 <= index)];
        let cached = scan.and_then(|scan| scan.0.get());

        // Search backwards for a configuration. At the entry for which the cache has the answer, take that answer: an
        // entry with the same index and term has the same entries before it (§5.3).
        let mut found = None;
        for entry in entries.iter().rev() {
            if let Some(cached) = cached
                && cached.from == entry.id
            {
                found = cached.found;
                break;
            }
            if matches!(entry.payload, Payload::Membership(_)) {
                found = Some(entry.id.index.0);
                break;
            }
        }

        // Cache the answer for the entry before the last, because the next call may ask about a slightly lower index.
        // The answer holds for that entry too, unless the last entry is itself the configuration.
        if let (Some(scan), [.., before_last, last]) = (scan, entries)
            && found != Some(last.id.index.0)
        {
            scan.0.set(Some(Scanned {
                from: before_last.id,
                found,
            }));
        }

        let found = found?;
        Some((found, Slot::among(entries, found)?.config()?))
    }
}
