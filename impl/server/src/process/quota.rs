//! The choice of a server's quota, from its flag and its share of the disk.
//!
//! The *room* of a server is the free space of its disk, and what its own log takes. Members whose greetings name the
//! same disk divide their room equally.
//!
//! The room varies a little from start to start, and the files of other members seem to reduce it. The default quota
//! must not follow that: a store that was nearly full would be over it. So a file remembers the room.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use raftlab_common::format::size;
use raftlab_replica::disk::{Directory, Disk};
use raftlab_replica::quota::{DiskId, Quota};
use tracing::{info, warn};

use super::Options;

const MIB: u64 = 1 << 20;

/// Name of the file in the data directory that contains the room in bytes, and the number of servers that share it.
const FILE: &str = "room";

/// File in which Linux has a random number that changes with each boot.
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// A server keeps its default quota until other files have taken one of this many parts of its share. The quota's bound
/// has a margin of about that size: a third snapshot, which exists only for moments.
const TOLERATED_PARTS: u64 = 8;

/// The part of a disk that a server may use.
#[derive(Debug)]
pub struct DiskShare {
    flag: Option<Quota>,
    disk: DiskId,
    log_dir: PathBuf,
    file: PathBuf,
    /// Room at this start, in bytes.
    measured: u64,
    /// Room that the servers on this disk divide, in bytes.
    room: u64,
    /// Number of these servers, this one included.
    servers: u64,
}

impl DiskShare {
    /// Measures the room on `disk`, the directory of the log. Logs a message if the resulting quota is less than usual,
    /// or would let clients fill the disk.
    pub fn measure(options: &Options, disk: &Directory) -> io::Result<DiskShare> {
        let log_dir = options.log_dir();
        let file = options.data_dir.join(FILE);

        // Rounding up makes up for the small files next to the log, and for partly used blocks.
        let bytes = disk.free_bytes()?.saturating_add(used_bytes(&log_dir)?);
        let measured = bytes.div_ceil(MIB).saturating_mul(MIB);

        // If no earlier start has left a file, use the measured room, and assume that no other server shares the disk.
        let (remembered, servers) = read(&file).unwrap_or((measured, 1));
        let mut share = DiskShare {
            flag: options.quota,
            disk: disk_id(&log_dir)?,
            log_dir,
            file,
            measured,
            room: remembered.max(measured),
            servers,
        };

        // Forget the remembered room if other files have taken too much of it.
        if measured < share.bytes() - share.bytes() / TOLERATED_PARTS {
            let before = share.quota();
            share.room = measured;
            if share.quota() < before {
                warn!(
                    "the quota is no longer {before}, because the disk has less room than at an earlier start"
                );
            }
        }
        share.report();
        Ok(share)
    }

    /// Returns the quota of the flag, or else the default, as far as this share has room for it.
    pub fn quota(&self) -> Quota {
        self.flag.unwrap_or_else(|| default_for(self.bytes()))
    }

    /// Returns the identity of the disk.
    pub fn disk(&self) -> DiskId {
        self.disk
    }

    /// Returns the length of a log segment, in bytes. It cannot change while the server runs, so it allows for all
    /// `members` to share the disk.
    pub fn segment_bytes(&self, members: usize) -> u64 {
        let servers = self.servers.max(members as u64);
        self.flag
            .unwrap_or_else(|| default_for(self.room / servers))
            .segment_bytes()
    }

    /// Divides the room anew. `disks` has the disk of each other member, or `None` if it has not greeted this server.
    pub fn divide(&mut self, disks: &[Option<DiskId>]) {
        let sharing = disks.iter().filter(|disk| **disk == Some(self.disk));
        let known = 1 + sharing.count() as u64;

        // A member that is down still has its files.
        let unknown = disks.iter().filter(|disk| disk.is_none()).count() as u64;
        let servers = self.servers.clamp(known, known + unknown);

        if servers != self.servers {
            self.servers = servers;
            self.report();
            self.save();
        }
    }

    /// Remembers the room for the next start.
    pub fn save(&self) {
        // If the file is lost, the next start only measures again.
        let _ = fs::write(&self.file, format!("{} {}\n", self.room, self.servers));
    }

    fn bytes(&self) -> u64 {
        self.room / self.servers
    }

    /// Warns if clients could fill the disk, and explains a default that is less than usual.
    fn report(&self) {
        let quota = self.quota();
        let path = self.log_dir.display();
        let shared = if self.servers > 1 {
            format!(" ({} servers share its disk)", self.servers)
        } else {
            String::new()
        };

        // The default quota may rely on the room that was remembered from an earlier start. A quota from the flag is
        // compared with the room that the disk has now.
        let room = if self.flag.is_some() {
            self.bytes().min(self.measured)
        } else {
            self.bytes()
        };

        if quota.disk_bytes() > room {
            let largest = Quota::largest_for(room);
            let alternative =
                largest.map(|safe| format!(", or start it with `--quota-backend-bytes {safe}`"));
            warn!(
                "clients can fill the disk: a quota of {quota} needs {}, but {path} has room for {}{shared}. Give the \
                 server more space{}",
                needed_space(quota),
                size(room),
                alternative.unwrap_or_default()
            );
        } else if self.flag.is_none() && quota < Quota::DEFAULT {
            info!(
                "the quota is {quota}, because {path} has room for only {}{shared}",
                size(room)
            );
        }
    }
}

/// Returns the disk space that a quota needs, as text. It is rounded up, so that this much is enough.
pub fn needed_space(quota: Quota) -> String {
    let unit = if quota.disk_bytes() < 10 << 30 {
        MIB
    } else {
        1 << 30
    };
    size(quota.disk_bytes().div_ceil(unit).saturating_mul(unit))
}

fn default_for(room: u64) -> Quota {
    Quota::largest_for(room)
        .unwrap_or(Quota::MIN)
        .min(Quota::DEFAULT)
}

/// Returns the room and the number of servers that [`FILE`] contains, if it is intact.
fn read(file: &Path) -> Option<(u64, u64)> {
    let text = fs::read_to_string(file).ok()?;
    let (room, servers) = text.trim().split_once(' ')?;
    let room = room.parse().ok()?;
    let servers: u64 = servers.parse().ok()?;
    Some((room, servers.max(1)))
}

/// Returns the identity of the file system that contains `path`.
fn disk_id(path: &Path) -> io::Result<DiskId> {
    let boot_id = fs::read_to_string(BOOT_ID).unwrap_or_default();
    let boot = u128::from_str_radix(&boot_id.trim().replace('-', ""), 16).unwrap_or(0);
    Ok(DiskId {
        boot,
        device: fs::metadata(path)?.dev(),
    })
}

/// Returns the total length of the files in a directory.
fn used_bytes(path: &Path) -> io::Result<u64> {
    fs::read_dir(path)?
        .map(|file| Ok(file?.metadata()?.len()))
        .sum()
}
