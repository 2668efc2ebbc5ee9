//! The effect of Ctrl-C and SIGTERM.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raftlab_common::os;
use raftlab_search::Cancellation;

/// Exit code of a program that Ctrl-C has ended.
const INTERRUPTED: i32 = 130;

/// The handler of Ctrl-C and SIGTERM. They end the program, unless a search has promised to obey them. In that case, the
/// first one stops the search, so that its results can be printed, and the second one ends the program.
#[derive(Clone, Default)]
pub(super) struct Interrupts {
    cancellation: Cancellation,
    is_obeyed: Arc<AtomicBool>,
}

impl Interrupts {
    /// Installs the handler.
    pub fn catch() -> Interrupts {
        let interrupts = Interrupts::default();
        let Interrupts {
            cancellation,
            is_obeyed,
        } = interrupts.clone();
        let _ = os::on_interrupt(move |_| {
            if !is_obeyed.load(Ordering::Relaxed) || cancellation.is_cancelled() {
                std::process::exit(INTERRUPTED);
            }
            cancellation.cancel();
        });
        interrupts
    }

    /// Returns the signal that the first interrupt gives from now on. The caller must stop its work when it is given.
    pub fn obey(&self) -> &Cancellation {
        self.is_obeyed.store(true, Ordering::Relaxed);
        &self.cancellation
    }

    /// Gives that signal after a `time`.
    pub fn cancel_after(&self, time: Duration) {
        self.cancellation.cancel_after(time);
    }
}
