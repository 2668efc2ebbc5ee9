//! Inputs of the core thread: a bounded queue, and the UDP socket if this thread listens itself.
//!
//! Usually another thread listens, so that datagrams are received while the core thread waits for the disk. If the
//! core thread never waits for a disk, the listener would only add a wake-up to the path of every message. Then the
//! core thread polls both the queue and the socket.
//!
//! The socket is non-blocking. The system drops datagrams that do not fit into its buffers, in both directions. To
//! Raft, these are lost messages, as on any network.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::thread;
use std::time::Duration;

use mio::net::UdpSocket;
use mio::{Events, Interest, Poll, Token, Waker};

use super::Input;
use super::inputs::{Inputs, SocketWaker};
use super::transport::Listener;

/// Maximum number of inputs that wait for the core.
const QUEUE_MAX: usize = 8192;

/// Maximum number of inputs taken from one source before the core sends and writes.
const BATCH_MAX: usize = 1024;

/// Minimum number of waiting clients at which the core thread yields the CPU once, to collect a larger batch.
const YIELD_FROM: usize = 32;

/// Poll token: the queue has inputs.
const QUEUE: Token = Token(0);

/// Poll token: the socket has datagrams.
const SOCKET: Token = Token(1);

/// Receiving end of the core thread's inputs.
#[derive(Debug)]
pub struct Inbox {
    queue: Receiver<Input>,
    polled: Option<PolledSocket>,
}

/// UDP socket that the core thread polls itself, when there is no listener thread.
#[derive(Debug)]
struct PolledSocket {
    listener: Listener,
    /// A second handle of the listener's socket, which `poll` watches.
    _registered: UdpSocket,
    poll: Poll,
    events: Events,
    socket_waker: Arc<SocketWaker>,
}

/// Error: every sender of the queue was dropped, so no input can arrive any more.
#[derive(Debug)]
pub struct Disconnected;

impl Inbox {
    /// Returns an empty inbox, and the sender that fills it.
    pub fn new() -> (Inputs, Inbox) {
        let (sender, queue) = sync_channel(QUEUE_MAX);
        let inputs = Inputs {
            queue: sender,
            socket_waker: None,
        };
        let inbox = Inbox {
            queue,
            polled: None,
        };
        (inputs, inbox)
    }

    /// Makes the inbox receive from the socket as well. From now on, use the returned sender: inputs from older ones do
    /// not wake up the core thread.
    ///
    /// # Errors
    ///
    /// Returns an error if the system cannot poll the socket.
    pub fn listen(self, inputs: Inputs, listener: Listener) -> std::io::Result<(Inputs, Inbox)> {
        let poll = Poll::new()?;
        listener.port.socket.set_nonblocking(true)?;
        let mut registered = UdpSocket::from_std(listener.port.socket.try_clone()?);
        poll.registry()
            .register(&mut registered, SOCKET, Interest::READABLE)?;

        let waker = Waker::new(poll.registry(), QUEUE)?;
        let socket_waker = Arc::new(SocketWaker {
            is_sleeping: AtomicBool::new(false),
            waker,
        });
        let polled = PolledSocket {
            listener,
            _registered: registered,
            poll,
            events: Events::with_capacity(2),
            socket_waker: Arc::clone(&socket_waker),
        };

        let inputs = Inputs {
            socket_waker: Some(socket_waker),
            ..inputs
        };
        let inbox = Inbox {
            polled: Some(polled),
            ..self
        };
        Ok((inputs, inbox))
    }

    /// Appends the inputs that have arrived to `into`. If there are none, waits for one, at most for `wait`.
    ///
    /// # Errors
    ///
    /// Returns an error if all senders are gone.
    pub fn receive(&mut self, wait: Duration, into: &mut Vec<Input>) -> Result<(), Disconnected> {
        if let Some(polled) = &mut self.polled {
            polled.receive(&self.queue, wait, into);
            return Ok(());
        }

        match self.queue.recv_timeout(wait) {
            Ok(input) => {
                into.push(input);
                into.extend(self.queue.try_iter().take(BATCH_MAX));
                Ok(())
            }
            Err(RecvTimeoutError::Timeout) => Ok(()),
            Err(RecvTimeoutError::Disconnected) => Err(Disconnected),
        }
    }
}

impl PolledSocket {
    /// Appends the inputs from the queue and the socket. If there are none, waits for one, at most for `wait`.
    fn receive(&mut self, queue: &Receiver<Input>, wait: Duration, into: &mut Vec<Input>) {
        let is_drained = self.read(queue, into);
        if into.is_empty() && !wait.is_zero() {
            // The poll only reports new datagrams, so it must not sleep while the socket still has some.
            let wait = if is_drained { wait } else { Duration::ZERO };
            self.wait(queue, wait, into);
            self.read(queue, into);
        }

        if self.listener.port.shared.waiting.load(Ordering::Relaxed) >= YIELD_FROM {
            // Many clients wait, and other threads are about to send their requests. Letting these threads run first
            // puts more requests into the same messages and writes.
            thread::yield_now();
            self.read(queue, into);
        }
    }

    /// Appends the inputs from the queue and the socket. Returns whether the socket has no more datagrams.
    fn read(&mut self, queue: &Receiver<Input>, into: &mut Vec<Input>) -> bool {
        into.extend(queue.try_iter().take(BATCH_MAX));
        for _ in 0..BATCH_MAX {
            match self.listener.next(into) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => return true,
                // Any other error reports that an earlier datagram reached a closed port.
                _ => {}
            }
        }
        false
    }

    /// Sleeps until an input arrives, at most for `wait`.
    fn wait(&mut self, queue: &Receiver<Input>, wait: Duration, into: &mut Vec<Input>) {
        self.socket_waker.is_sleeping.store(true, Ordering::SeqCst);
        fence(Ordering::SeqCst);
        match queue.try_recv() {
            // Do not sleep: this input may have been sent before `is_sleeping` was set, so no wake-up would follow.
            Ok(input) => into.push(input),
            // A signal can interrupt the poll. Then nothing has arrived.
            Err(_) => _ = self.poll.poll(&mut self.events, Some(wait)),
        }
        self.socket_waker.is_sleeping.store(false, Ordering::SeqCst);
    }
}
