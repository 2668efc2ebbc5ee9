//! Linux and macOS.

use std::fs::{DirBuilder, File, Metadata, OpenOptions};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::{io, thread};

use rustix::process::{self, Pid, Resource};
use signal_hook::consts::{SIGHUP, SIGINT, SIGKILL, SIGTERM};

use super::{Signal, quoted};

/// Number of open files that a program asks for. macOS starts with 256, and grants no more than this.
const OPEN_FILES: u64 = 10_240;

pub(super) fn prepare_process() {
    let mut limit = process::getrlimit(Resource::Nofile);
    let wanted = OPEN_FILES.min(limit.maximum.unwrap_or(u64::MAX));
    limit.current = limit.current.map(|current| current.max(wanted));
    // With fewer files, a server accepts fewer clients.
    let _ = process::setrlimit(Resource::Nofile, limit);
}

/// Returns the number of files and sockets that this process may open, if that is limited.
pub fn open_files_max() -> Option<u64> {
    process::getrlimit(Resource::Nofile).current
}

/// Makes all threads share one heap of glibc. Call it before a second thread starts.
pub fn share_heap() {
    // SAFETY: The call only sets a number, under the allocator's own lock.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[expect(unsafe_code, reason = "no library wraps this call")]
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 1);
    }
}

/// Returns the time of the machine's monotonic clock, in microseconds. All processes of a machine share it.
pub fn monotonic_micros() -> u64 {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    let micros = i128::from(now.tv_sec) * 1_000_000 + i128::from(now.tv_nsec) / 1000;
    u64::try_from(micros).unwrap_or(0)
}

/// Lets a TCP socket fail at once if it connects to a closed port. Here, every socket does.
pub fn give_up_when_refused<Socket>(_: &Socket) {}

// Files

/// Creates a file that only this user can access.
///
/// # Errors
///
/// If the file exists, or cannot be created.
pub fn create_private(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options
        .read(true)
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
}

/// Creates a directory for private files, and its missing parents.
///
/// # Errors
///
/// Returns the operating system's error.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Returns whether only its owner and administrators can access a file.
///
/// # Errors
///
/// Returns the operating system's error.
pub fn is_private(path: &Path) -> io::Result<bool> {
    let group_and_others = path.metadata()?.mode() & 0o077;
    Ok(group_and_others == 0)
}

/// Returns the command with which a person makes a file private.
pub fn command_to_make_private(path: &Path) -> String {
    format!("chmod 600 {}", quoted(&path.to_string_lossy()))
}

/// Returns the command with which a person writes 32 random bytes to a new private file, in hexadecimal.
pub fn command_to_create_secret(path: &Path) -> String {
    let dir = path.parent().filter(|dir| *dir != Path::new(""));
    let dir = quoted(&dir.unwrap_or(Path::new(".")).to_string_lossy());
    let path = quoted(&path.to_string_lossy());
    format!("(umask 077; mkdir -p {dir}; od -An -tx1 -N32 /dev/urandom | tr -d ' \\n' > {path})")
}

/// Creates a symbolic link to a directory.
///
/// # Errors
///
/// If the name exists, or the file system has no links.
pub fn link_dir(target: &Path, link: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(target, link)
}

/// Returns the space that a file takes on its disk, in bytes. The holes of a sparse file take none.
pub fn stored_bytes(file: &Metadata) -> u64 {
    file.len().min(file.blocks() * 512)
}

/// Returns whether a directory is known to be in memory, and not on a disk.
pub fn is_in_memory(dir: &Path) -> bool {
    /// File system types of `tmpfs` and `ramfs` on Linux (statfs(2)).
    const KINDS: [i128; 2] = [0x0102_1994, 0x8584_58f6];

    rustix::fs::statfs(dir).is_ok_and(|found| KINDS.contains(&found.f_type.into()))
}

// Processes

/// Calls `handler` on another thread after each Ctrl-C or SIGTERM, with that name. They no longer end the process.
///
/// # Errors
///
/// If the system refuses. Some accept only one handler for each process.
pub fn on_interrupt(mut handler: impl FnMut(&'static str) + Send + 'static) -> io::Result<()> {
    let mut signals = signal_hook::iterator::Signals::new([SIGINT, SIGTERM])?;
    thread::spawn(move || {
        for signal in &mut signals {
            handler(if signal == SIGINT {
                "Ctrl-C"
            } else {
                "SIGTERM"
            });
        }
    });
    Ok(())
}

/// Gives a command a process group of its own, which Ctrl-C in the terminal does not reach.
pub fn in_own_group(command: &mut Command) -> &mut Command {
    command.process_group(0)
}

/// Sends a signal to a process that is [in its own group](in_own_group). Returns whether it was sent.
pub fn send(signal: Signal, pid: u32) -> bool {
    let signal = match signal {
        Signal::Interrupt => process::Signal::INT,
        Signal::Terminate => process::Signal::TERM,
        Signal::Kill => process::Signal::KILL,
        Signal::Stop => process::Signal::STOP,
        Signal::Continue => process::Signal::CONT,
    };
    to_pid(pid).is_some_and(|pid| process::kill_process(pid, signal).is_ok())
}

/// Returns whether a process of this user exists.
pub fn is_running(pid: u32) -> bool {
    to_pid(pid).is_some_and(|pid| process::test_kill_process(pid).is_ok())
}

fn to_pid(pid: u32) -> Option<Pid> {
    Pid::from_raw(pid.try_into().ok()?)
}

/// Returns the number of the signal that has ended a process, if one has.
pub fn fatal_signal(status: ExitStatus) -> Option<i32> {
    status.signal()
}

/// Returns whether another process has ended this one. An abort or a segmentation fault is its own doing.
pub fn was_killed(status: ExitStatus) -> bool {
    matches!(status.signal(), Some(SIGHUP | SIGINT | SIGKILL | SIGTERM))
}

/// Returns whether this process runs as root.
pub fn is_root() -> bool {
    process::geteuid().is_root()
}

/// Replaces this process with a program, which Linux kills when the process `parent` ends. Returns only if that fails.
pub fn exec_until_end_of(parent: u32, program: &mut Command) -> io::Error {
    #[cfg(target_os = "linux")]
    if let Err(error) = process::set_parent_process_death_signal(Some(process::Signal::KILL)) {
        return error.into();
    }

    // If the parent has ended before the call above, the signal will never come.
    if std::os::unix::process::parent_id() != parent {
        return io::Error::other("its parent has ended");
    }
    program.exec()
}

/// Returns whether two paths lead to the same existing file.
pub fn is_same_file(first: &Path, second: &Path) -> bool {
    let identity = |path: &Path| path.metadata().ok().map(|file| (file.dev(), file.ino()));
    identity(first).is_some_and(|first| Some(first) == identity(second))
}
