//! Fault injection: damage to the files of a server, in a real directory or in a simulator.

use std::io;

use serde::{Deserialize, Serialize};

use super::frame::FREE;
use super::segment::{HEADER_BYTES, UNFINISHED, segment_number, snapshot_index};
use crate::disk::{Disk, File, SECTOR_BYTES};

/// Damage that recovery must notice by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Damage {
    /// One bit is flipped, in any file.
    Bit,
    /// The last segment is zeros, from one of the sectors with records to its end.
    Zeros,
    /// The last segment is missing.
    LastSegment,
    /// One bit is flipped in the newest snapshot. Only this damage is possible while the server runs.
    Snapshot,
}

impl Damage {
    /// Damages a log. `random` selects the place. Returns the file and the offset at which the damage begins, or `None`
    /// if there is no log, or no snapshot to damage.
    ///
    /// # Errors
    ///
    /// Returns the disk's error.
    pub fn inject(self, disk: &impl Disk, random: usize) -> io::Result<Option<(String, usize)>> {
        let mut names = disk.names()?;
        names.retain(|name| !name.ends_with(UNFINISHED));
        if self == Damage::Snapshot {
            let newest = names.iter().filter_map(|name| snapshot_index(name)).max();
            names.retain(|name| newest.is_some() && snapshot_index(name) == newest);
        }
        let is_target = |name: &&String| self == Damage::Snapshot || segment_number(name).is_some();
        let Some(last) = names.iter().rfind(is_target).cloned() else {
            return Ok(None);
        };

        let (name, at, bytes) = match self {
            Damage::LastSegment => {
                disk.remove(&last)?;
                return disk.sync().map(|()| Some((last, 0)));
            }
            Damage::Zeros => {
                let bytes = disk.read(&last, u64::MAX)?;
                let at =
                    (random % used(&bytes).max(1) / SECTOR_BYTES * SECTOR_BYTES).max(HEADER_BYTES);
                (last, at, vec![0; bytes.len().saturating_sub(at)])
            }
            Damage::Bit | Damage::Snapshot => {
                let files = names
                    .into_iter()
                    .map(|name| Ok((disk.read(&name, u64::MAX)?, name)));
                let mut files = files.collect::<io::Result<Vec<_>>>()?;
                files.retain(|(bytes, _)| used(bytes) > 0);
                let Some((bytes, name)) = files.get(random / 8 % files.len().max(1)) else {
                    return Ok(None);
                };
                let at = random / 8 / files.len() % used(bytes);
                (name.clone(), at, vec![bytes[at] ^ 1 << (random % 8)])
            }
        };
        let mut file = disk.open(&name)?;
        file.write_at(at as u64, &bytes)?;
        file.sync().map(|()| Some((name, at)))
    }
}

/// Returns the length of a file without the free space at its end.
fn used(bytes: &[u8]) -> usize {
    bytes
        .iter()
        .rposition(|byte| *byte != FREE)
        .map_or(0, |last| last + 1)
}
