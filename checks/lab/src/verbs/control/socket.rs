//! The control socket, even in a directory with a long path. The address of a Unix socket has at most 107 bytes. For a
//! longer path the directory is opened, and the socket is addressed through `/proc/self/fd`, which works on Linux.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use raftlab_check::failure::Failure;
use tokio::net::{UnixListener, UnixStream};

use super::SOCKET;

/// Maximum length of a socket's path in bytes.
const PATH_BYTES_MAX: usize = 107;

/// Returns a path to the socket in `dir` that is short enough. It is valid as long as the returned file is open.
fn short(dir: &Path) -> io::Result<(PathBuf, Option<File>)> {
    let path = dir.join(SOCKET);
    if path.as_os_str().len() <= PATH_BYTES_MAX {
        return Ok((path, None));
    }
    let open = File::open(dir)?;
    Ok((PathBuf::from(format!("/proc/self/fd/{}", open.as_raw_fd())).join(SOCKET), Some(open)))
}

/// Creates the socket of a run. A socket without a listener is replaced.
///
/// # Errors
///
/// If another run listens there, or the socket cannot be created.
pub async fn listen(dir: &Path) -> Result<UnixListener, Failure> {
    let path = dir.join(SOCKET);
    if connect(dir).await.is_ok() {
        return Err(Failure::data(format!("{}: a cluster is already running here", dir.display())));
    }
    match fs::remove_file(&path) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(Failure::at(&path, &error)),
        _ => {}
    }
    let (name, _open) = short(dir).map_err(|error| Failure::at(dir, &error))?;
    UnixListener::bind(name).map_err(|error| Failure::at(&path, &error))
}

/// Connects to a run.
///
/// # Errors
///
/// If no run listens there.
pub async fn connect(dir: &Path) -> io::Result<UnixStream> {
    let (name, _open) = short(dir)?;
    UnixStream::connect(name).await
}
