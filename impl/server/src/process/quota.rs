//! The test that a disk has room for a server's quota.

use std::path::Path;
use std::{fs, io};

use raftlab_common::format::size;
use raftlab_replica::storage::disk::{Directory, Disk};
use raftlab_replica::store::quota::Quota;
use tracing::warn;

use super::{Options, StartError, incarnation};

const MIB: u64 = 1 << 20;

/// Refuses the first start of a server whose clients could fill its disk. Later starts only warn: the cluster may need
/// the server, and deletes can make room.
pub fn check_room(options: &Options, disk: &Directory) -> Result<(), StartError> {
    let path = options.log_dir();
    let free = disk.free_bytes().map_err(StartError::at(&path))?;
    let room = free.saturating_add(used_bytes(&path).map_err(StartError::at(&path))?);
    if room >= options.quota.disk_bytes() {
        return Ok(());
    }

    let quota = options.quota;
    let alternative = Quota::largest_for(room)
        .map(|safe| format!(", or start all servers with `--quota-backend-bytes {safe}`"));
    let problem = format!(
        "clients could fill the disk: a quota of {quota} needs {}, but {} has room for {}. Give the server more space{}",
        needed_space(quota),
        path.display(),
        size(room),
        alternative.unwrap_or_default()
    );
    if !incarnation::exists(&options.data_dir) {
        return Err(StartError::NoRoom(problem));
    }
    warn!("{problem}");
    Ok(())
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

/// Returns the total length of the files in a directory.
fn used_bytes(path: &Path) -> io::Result<u64> {
    fs::read_dir(path)?
        .map(|file| Ok(file?.metadata()?.len()))
        .sum()
}
