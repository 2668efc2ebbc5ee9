//! Sending end of the core thread's queue; [`inbox`](super::inbox) is the receiving end.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::sync::mpsc::{SyncSender, TrySendError};

use mio::Waker;

use super::{Input, Rejected};

/// Sends inputs to the core thread. All clones share one queue.
#[derive(Clone, Debug)]
pub struct Inputs {
    pub queue: SyncSender<Input>,
    pub socket_waker: Option<Arc<SocketWaker>>,
}

/// Wakes up a core thread that sleeps on its socket instead of the queue.
#[derive(Debug)]
pub struct SocketWaker {
    pub is_sleeping: AtomicBool,
    pub waker: Waker,
}

impl Inputs {
    /// Sends an input if the queue has room.
    ///
    /// # Errors
    ///
    /// Returns an error if the queue is full or the core thread has ended.
    pub fn try_send(&self, input: Input) -> Result<(), Rejected> {
        self.queue.try_send(input).map_err(|error| match error {
            TrySendError::Full(_) => Rejected::Busy,
            TrySendError::Disconnected(_) => Rejected::Stopped,
        })?;
        self.wake();
        Ok(())
    }

    /// Sends an input, and waits for room if the queue is full.
    ///
    /// # Errors
    ///
    /// Returns an error if the core thread has ended.
    pub fn send(&self, input: Input) -> Result<(), Rejected> {
        self.queue.send(input).map_err(|_| Rejected::Stopped)?;
        self.wake();
        Ok(())
    }

    fn wake(&self) {
        let Some(socket_waker) = &self.socket_waker else {
            return;
        };
        // This fence pairs with the one in `PolledSocket::wait`. Either this thread sees that the core thread sleeps,
        // or the core thread sees the input before it sleeps.
        fence(Ordering::SeqCst);
        if socket_waker.is_sleeping.swap(false, Ordering::SeqCst) {
            // This fails only if the core thread has ended.
            let _ = socket_waker.waker.wake();
        }
    }
}
