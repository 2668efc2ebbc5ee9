//! Everything in which Linux, macOS and Windows differ, unless a library hides it. No other code knows the system.
//!
//! `os/unix.rs` and `os/windows.rs` define the same names. In a browser, neither exists.

pub mod memory;
#[cfg_attr(unix, path = "os/unix.rs")]
#[cfg_attr(windows, path = "os/windows.rs")]
#[cfg(any(unix, windows))]
mod system;

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::path::{Component, Path, PathBuf, Prefix};
use std::process::ExitCode;
use std::time::Duration;
use std::{env, io, thread};

#[cfg(any(unix, windows))]
pub use self::system::*;
use crate::{Failure, exit};

/// Size of the stack on which a program runs, in bytes. Windows gives a main thread only an eighth of it.
const STACK_BYTES: usize = 8 << 20;

/// Text that continues a command of the user's shell on the next line. cmd and PowerShell have none in common.
pub const LINE_CONTINUATION: Option<&str> = if cfg!(windows) { None } else { Some(" \\\n") };

/// A request to another process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// End as after Ctrl-C.
    Interrupt,
    /// End in an orderly way.
    Terminate,
    /// End at once.
    Kill,
    /// Take no more steps until [`Signal::Continue`].
    Stop,
    /// Resume after [`Signal::Stop`].
    Continue,
}

/// Runs the `main` function of a program, with the same stack and similar limits on all systems.
///
/// # Panics
///
/// If `main` does, or no thread can be started.
pub fn run_main(main: impl FnOnce() -> ExitCode + Send + 'static) -> ExitCode {
    #[cfg(any(unix, windows))]
    system::prepare_process();

    // The main thread of other systems has such a stack, and another thread would cost milliseconds.
    if !cfg!(windows) {
        return main();
    }

    let builder = thread::Builder::new().name("main".into());
    let thread = builder.stack_size(STACK_BYTES).spawn(main);
    let ended = thread.expect("a thread for the program").join();
    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Returns the path of the running program.
///
/// # Errors
///
/// If neither the system nor the command line names it.
pub fn this_program() -> io::Result<PathBuf> {
    // Linux knows it only if it has a proc file system.
    env::current_exe().or_else(|error| std::path::absolute(env::args_os().next().ok_or(error)?))
}

/// Returns the bytes of the running program. Linux has them even after a new build has replaced the file.
///
/// # Errors
///
/// If the file cannot be read.
pub fn read_this_program() -> io::Result<Vec<u8>> {
    std::fs::read("/proc/self/exe").or_else(|_| std::fs::read(this_program()?))
}

/// Makes the contents of a file durable, or the names in a directory. That takes `fsync` on Linux, `F_FULLFSYNC` on macOS,
/// and `FlushFileBuffers` on Windows.
///
/// # Errors
///
/// Returns the operating system's error.
pub fn sync(path: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    #[cfg(windows)]
    system::allow_sync(&mut options);
    options.read(true).open(path)?.sync_all()
}

/// Creates a private file in place of any that has this name, such as a leftover temporary one.
///
/// # Errors
///
/// Returns the operating system's error.
#[cfg(any(unix, windows))]
pub fn recreate_private(path: &Path) -> io::Result<std::fs::File> {
    let _ = std::fs::remove_file(path);
    create_private(path)
}

/// Renames a file, and replaces the file that has the new name.
///
/// Windows can refuse that while another program reads either file, as a virus scanner does. Then this tries for a second.
///
/// # Errors
///
/// Returns the operating system's error.
pub fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    /// `ERROR_ACCESS_DENIED` and `ERROR_SHARING_VIOLATION`.
    const IN_USE: [Option<i32>; 2] = [Some(5), Some(32)];

    for _ in 0..100 {
        match std::fs::rename(&from, &to) {
            Err(error) if cfg!(windows) && IN_USE.contains(&error.raw_os_error()) => {
                thread::sleep(Duration::from_millis(10));
            }
            renamed => return renamed,
        }
    }
    std::fs::rename(from, to)
}

/// Returns the absolute path in a form that may be longer than 260 characters. The standard library does not need it.
///
/// # Errors
///
/// If the path is empty, or the working directory is gone.
pub fn long_form(path: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(path)?;
    match path.components().next() {
        Some(Component::Prefix(drive)) if matches!(drive.kind(), Prefix::Disk(_)) => {
            let mut verbatim = OsString::from(r"\\?\");
            verbatim.push(&path);
            Ok(verbatim.into())
        }
        _ => Ok(path),
    }
}

/// Returns `text` as one word of the user's shell.
pub fn quoted(text: &str) -> String {
    let is_plain = |character: char| {
        character.is_ascii_alphanumeric()
            || "-_.:,=@".contains(character)
            || std::path::is_separator(character)
    };
    if !text.is_empty() && text.chars().all(is_plain) {
        text.to_string()
    } else if cfg!(windows) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

/// Returns whether this user seems to have a screen on which a browser can appear.
pub fn has_desktop() -> bool {
    let is_set = |name| env::var_os(name).is_some_and(|value| !value.is_empty());
    let screens = ["DISPLAY", "WAYLAND_DISPLAY", "WSL_DISTRO_NAME"];
    !cfg!(target_os = "linux") || screens.into_iter().any(is_set)
}

/// Checks that this is one of the `systems` on which a `command` works, such as `["Linux", "macOS"]`.
///
/// # Errors
///
/// On any other system (exit code 69).
pub fn require(systems: &[&str], command: &str) -> Result<(), Failure> {
    let is_this = |system: &&str| system.eq_ignore_ascii_case(env::consts::OS);
    if systems.iter().any(is_this) {
        return Ok(());
    }

    let systems = systems.join(" and ");
    let place = if cfg!(windows) {
        "WSL"
    } else {
        "a virtual machine"
    };
    Err(Failure {
        exit: exit::UNREACHABLE,
        message: format!("`{command}` works only on {systems}, so run it inside {place}"),
    })
}
