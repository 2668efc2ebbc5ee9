//! Fault injection: damage to the files of a server, in a real directory or in a simulator.

use std::io;

use raftlab_api::chaos::Damage;

use super::frame::FREE;
use super::segment::{HEADER_BYTES, is_unfinished, segment_number, snapshot_index};
use crate::storage::disk::{Disk, File, SECTOR_BYTES};

/// Damages a log. `random` selects the place. Returns the file and the offset at which the damage begins, or `None`
/// if there is no log, or no snapshot to damage.
///
/// # Errors
///
/// Returns the disk's error.
pub fn inject(
    damage: Damage,
    disk: &impl Disk,
    random: usize,
) -> io::Result<Option<(String, usize)>> {
    // Find the file to damage: the newest snapshot, or else the last segment. A flipped bit may hit any of `names`.
    let mut names = disk.names()?;
    names.retain(|name| !is_unfinished(name));
    if damage == Damage::Snapshot {
        let newest = names.iter().filter_map(|name| snapshot_index(name)).max();
        names.retain(|name| newest.is_some() && snapshot_index(name) == newest);
    }
    let is_target = |name: &&String| damage == Damage::Snapshot || segment_number(name).is_some();
    let Some(last) = names.iter().rfind(is_target).cloned() else {
        return Ok(None);
    };

    let patch = match damage {
        Damage::LastSegment => {
            disk.remove(&last)?;
            disk.sync()?;
            return Ok(Some((last, 0)));
        }
        Damage::Zeros => Some(zeros(disk, last, random)?),
        Damage::Bit | Damage::Snapshot => flipped_bit(disk, names, random)?,
    };
    let Some(patch) = patch else {
        return Ok(None);
    };

    let mut file = disk.open(&patch.name)?;
    file.write_at(patch.offset as u64, &patch.bytes)?;
    file.sync()?;
    Ok(Some((patch.name, patch.offset)))
}

/// Bytes that overwrite a part of a file.
struct Patch {
    name: String,
    offset: usize,
    bytes: Vec<u8>,
}

/// Returns zeros for a segment, from one of its used sectors to its end. The header stays intact.
fn zeros(disk: &impl Disk, name: String, random: usize) -> io::Result<Patch> {
    let contents = disk.read(&name, u64::MAX)?;
    let sector = random % used(&contents).max(1) / SECTOR_BYTES;
    let offset = (sector * SECTOR_BYTES).max(HEADER_BYTES);
    let bytes = vec![0; contents.len().saturating_sub(offset)];
    Ok(Patch {
        name,
        offset,
        bytes,
    })
}

/// Returns a used byte of one of these files, with one bit flipped. Returns `None` if no file has a used byte.
fn flipped_bit(disk: &impl Disk, names: Vec<String>, random: usize) -> io::Result<Option<Patch>> {
    let mut files = Vec::new();
    for name in names {
        let contents = disk.read(&name, u64::MAX)?;
        if used(&contents) > 0 {
            files.push((name, contents));
        }
    }
    if files.is_empty() {
        return Ok(None);
    }

    // One random number makes three choices: the bit, the file, and the byte.
    let bit = random % 8;
    let (name, contents) = &files[random / 8 % files.len()];
    let offset = random / 8 / files.len() % used(contents);
    Ok(Some(Patch {
        name: name.clone(),
        offset,
        bytes: vec![contents[offset] ^ (1 << bit)],
    }))
}

/// Returns the length of a file without the free space at its end.
fn used(bytes: &[u8]) -> usize {
    bytes
        .iter()
        .rposition(|byte| *byte != FREE)
        .map_or(0, |last| last + 1)
}
