//! Stops searches from another thread.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use raftlab_engine::Limit;

/// A signal that stops the searches which it is given to. Its clones are the same signal.
#[derive(Clone, Debug, Default)]
pub struct Cancellation {
    is_cancelled: Arc<AtomicBool>,
    /// True if a time limit has given the signal. Children share this with their parent.
    is_out_of_time: Arc<AtomicBool>,
    children: Arc<Mutex<Vec<Cancellation>>>,
}

impl Cancellation {
    /// Returns a signal that is cancelled with this one, and that can also be cancelled on its own.
    #[must_use]
    pub fn child(&self) -> Cancellation {
        // The lock keeps `cancel` from passing over the new child.
        let mut children = self.children.lock().unwrap_or_else(PoisonError::into_inner);
        let child = Cancellation {
            is_cancelled: Arc::new(self.is_cancelled().into()),
            is_out_of_time: Arc::clone(&self.is_out_of_time),
            children: Arc::default(),
        };
        children.push(child.clone());
        child
    }

    /// Stops the searches for good.
    pub fn cancel(&self) {
        let children = self.children.lock().unwrap_or_else(PoisonError::into_inner);
        self.is_cancelled.store(true, Ordering::Relaxed);
        children.iter().for_each(Cancellation::cancel);
    }

    /// Stops the searches after a `time`, in the same way as Ctrl-C. So whatever obeys one obeys the other.
    pub fn cancel_after(&self, time: Duration) {
        let cancellation = self.clone();
        std::thread::spawn(move || {
            std::thread::sleep(time);
            cancellation.is_out_of_time.store(true, Ordering::Relaxed);
            cancellation.cancel();
        });
    }

    /// Returns whether the searches must stop.
    pub fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }

    /// Returns the limit that a report should name for a search that this signal has stopped.
    pub fn limit(&self) -> Limit {
        if self.is_out_of_time.load(Ordering::Relaxed) {
            Limit::Time
        } else {
            Limit::Interrupt
        }
    }

    /// Returns the flag that the engine watches.
    pub(crate) fn flag(&self) -> &AtomicBool {
        &self.is_cancelled
    }
}

impl From<Arc<AtomicBool>> for Cancellation {
    /// Returns the signal that is cancelled while `flag` is true. Setting the flag does not reach its children.
    fn from(flag: Arc<AtomicBool>) -> Cancellation {
        Cancellation {
            is_cancelled: flag,
            ..Cancellation::default()
        }
    }
}
