//! The [audit](crate::audit) of an open log: what it remembers of its files must be what a recovery finds in them.

use raftlab_core::Write;

use super::segment::{HEADER_BYTES, segment_number};
use super::{Record, Wal, frame, recover};
use crate::audit::{AuditResult, Mismatch, equal, equal_durable, within};
use crate::storage::disk::Disk;

impl<D: Disk> Wal<D> {
    /// Reads all files of the log, and compares them with the fields. No write may have failed.
    ///
    /// # Errors
    ///
    /// Returns the first value that differs, or why the files cannot be read.
    pub fn audit(&self) -> AuditResult {
        let Wal {
            disk,
            identity,
            durable,
            write_ids,
            entry_segments,
            header,
            offset,
            finished,
            // A mistake in these shows in the next segment.
            spare: _,
            reusable: _,
            // These say nothing about the files.
            segment_bytes: _,
            file: _,
            payload: _,
            frame: _,
            is_disk_full: _,
            failed: _,
        } = self;

        // A recovery from the files must yield the state in memory. Each write of entries replaces the log after some
        // index. On the way, note the segment and that index of each such write, to test `entry_segments` below.
        let mut replacements = Vec::new();
        let mut note = |record: &Record<'_>| {
            for write in record.writes {
                if let Write::Log { after, .. } = write {
                    replacements.push((segment_number(record.file), *after));
                }
            }
        };
        let found = recover::recover(disk, *identity, &mut note)
            .map_err(|error| Mismatch::new("the files", &"a valid log", &error.to_string()))?;
        equal_durable(durable, &found.durable)?;
        equal("the stored ids of writes", write_ids, &found.known)?;
        equal("a torn record", None, found.report.torn)?;

        // The next record must go right after the last record of the last segment.
        let last = found.last.as_ref();
        equal(
            "the last segment",
            last.map(|last| &last.header),
            Some(header),
        )?;
        let payloads = last.iter().flat_map(|last| &last.payloads);
        let used: usize = payloads
            .map(|payload| frame::framed_len(payload.len()))
            .sum();
        equal(
            "the offset of the next record",
            (HEADER_BYTES + used) as u64,
            *offset,
        )?;

        // A checkpoint needs the entries after its snapshot's index. The oldest write that still has any of them is the
        // latest one that replaced the log after that index or an earlier one, so `entry_segments` must name its
        // segment. For example, if segment 1 has entries 1 to 5 and segment 2 replaces those after 3, then the entries
        // after 2 begin in segment 1, and those after 3 in segment 2.
        for (_, index) in &replacements {
            let latest = replacements.iter().rfind(|(_, after)| after <= index);
            let expected = latest.and_then(|(segment, _)| *segment);
            equal(
                "the first segment that a checkpoint needs",
                expected,
                entry_segments.segment_after(*index),
            )?;
        }

        // `finished` may list only segments that the log still needs, and not the one that is being written.
        for number in finished.keys() {
            within(
                "a finished segment",
                header.entries_from..header.number,
                *number,
            )?;
        }
        Ok(())
    }
}
