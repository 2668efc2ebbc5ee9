//! Limits on the memory and the time that the check of one hand-in may take.
//!
//! A hand-in has many ways to ask for work: its sessions, its own lessons, its recordings and its text. So we do not
//! predict what it will take, but watch what the process does take.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use raftlab_common::Failure;
use raftlab_common::os::{STACK_BYTES, memory};

/// Memory of the process at which a check is given up, in bytes. We promise at most 512 MiB, and the rest is for what the
/// check takes until the process has ended.
const BYTES_MAX: u64 = 320 << 20;

/// Time after which a check is given up. A complete hand-in takes about a second, but the machine may be slow and busy.
const DURATION_MAX: Duration = Duration::from_secs(30);

/// Time between two looks at the memory and the clock.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Runs a check on another thread, and returns its result.
///
/// Fails if the check panics or exceeds a limit. A thread cannot be stopped, so the process must then end at once.
pub fn within_limits<T: Send + 'static>(
    check: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    let (sender, result) = mpsc::channel();
    thread::Builder::new()
        .stack_size(STACK_BYTES)
        .spawn(move || sender.send(check()))?;

    let start = Instant::now();
    let excess = loop {
        match result.recv_timeout(POLL_INTERVAL) {
            Ok(result) => return Ok(result),
            Err(RecvTimeoutError::Disconnected) => {
                return Err(Failure::internal("its check has crashed"));
            }
            Err(RecvTimeoutError::Timeout) => {}
        }

        if memory::current() > BYTES_MAX {
            break format!("{} MiB of memory", BYTES_MAX >> 20);
        }
        if start.elapsed() > DURATION_MAX {
            break format!("{} s", DURATION_MAX.as_secs());
        }
    };
    Err(Failure::data(format!(
        "its check was stopped, because it took more than {excess}: ask for shorter sessions, with less load"
    )))
}
