//! The choice of a server's quota, from its flag and the size of its disk.

use std::path::Path;
use std::{fs, io};

use raftlab_node::disk::{Directory, Disk};
use raftlab_node::quota::Quota;
use raftlab_units::format::size;

/// Returns the quota of the flag, or else the default, as far as the disk has room for it. Warns if clients could fill the
/// disk. `path` is the directory of `disk`.
pub fn choose(flag: Option<Quota>, disk: &Directory, path: &Path) -> io::Result<Quota> {
    let room = disk.free_bytes()?.saturating_add(used_bytes(path)?);
    let largest = Quota::largest_for(room);
    let quota = flag.unwrap_or_else(|| largest.unwrap_or(Quota::MIN).min(Quota::DEFAULT));

    if quota.disk_bytes() > room {
        let alternative = largest.map(|safe| format!(", or start it with `--quota-backend-bytes {safe}`"));
        tracing::warn!(
            "clients can fill the disk: a quota of {quota} needs {}, but {} has room for {}. Give the server more \
             space{}",
            size(quota.disk_bytes()),
            path.display(),
            size(room),
            alternative.unwrap_or_default()
        );
    } else if flag.is_none() && quota < Quota::DEFAULT {
        tracing::info!("the quota is {quota}, because {} has room for only {}", path.display(), size(room));
    }
    Ok(quota)
}

/// Returns the total length of the files in a directory.
fn used_bytes(path: &Path) -> io::Result<u64> {
    fs::read_dir(path)?.map(|file| Ok(file?.metadata()?.len())).sum()
}
