//! A router in user space that delays, drops and counts the IP packets between servers. It needs no `netem` in the
//! kernel. Bandwidth is limited only by the processor.

use std::collections::VecDeque;
use std::io::{ErrorKind, PipeReader, PipeWriter};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::Result;
use nix::poll::{PollFd, PollFlags, ppoll};
use tun_rs::SyncDevice;

/// Maximum size of a packet, as on Ethernet.
pub const MTU: u16 = 1500;

/// One-way delay of a distant link.
const DELAY: Duration = Duration::from_millis(25);

/// Maximum number of packets that are read from one device before due packets are delivered.
const BATCH_PACKETS_MAX: usize = 64;

/// Properties of the links between servers. They are fixed from the start, because TCP would remember an earlier,
/// shorter round trip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Links {
    /// No delay and no loss.
    Near,
    /// All links are delayed.
    Distant,
    /// No delay, and 1 % of the packets are lost in each direction.
    Lossy,
}

/// A packet on a distant link.
struct Delayed {
    due: Instant,
    to: usize,
    packet: Vec<u8>,
}

/// A router on a thread of its own. It stops when it is dropped.
pub struct Router {
    /// IP bytes from each server to the others, including lost packets.
    sent: Arc<[AtomicU64]>,
    /// The thread, and a pipe whose closing stops it.
    thread: Option<(JoinHandle<()>, PipeWriter)>,
}

impl Router {
    /// Starts to forward packets. The address of the device with index `i` must end in `i + 1`.
    pub fn start(devices: Vec<SyncDevice>, links: Links) -> Result<Router> {
        let sent: Arc<[AtomicU64]> = devices.iter().map(|_| AtomicU64::new(0)).collect();
        let counters = Arc::clone(&sent);
        let (stopped, stop) = std::io::pipe()?;
        let thread = std::thread::spawn(move || {
            forward(&devices, links, &counters, &stopped).expect("the devices outlive the router");
        });
        Ok(Router {
            sent,
            thread: Some((thread, stop)),
        })
    }

    /// Returns the number of IP bytes that a server has sent to the others.
    pub fn sent_bytes(&self, server: usize) -> u64 {
        self.sent[server].load(Ordering::Relaxed)
    }
}

impl Drop for Router {
    fn drop(&mut self) {
        if let Some((thread, stop)) = self.thread.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

/// Forwards IP packets between the servers until the other end of `stop_pipe` is closed.
///
/// Server `i` has the virtual network interface `devices[i]`: the router reads the server's outgoing packets there, and
/// writes its incoming ones. `sent_bytes[i]` counts the outgoing bytes, including those that are then lost.
fn forward(
    devices: &[SyncDevice],
    links: Links,
    sent_bytes: &[AtomicU64],
    stop_pipe: &PipeReader,
) -> Result<()> {
    // Poll the devices, and the pipe after them. Closing the other end makes the pipe ready.
    let files = devices.iter().map(AsFd::as_fd).chain([stop_pipe.as_fd()]);
    let mut files: Vec<_> = files
        .map(|file| PollFd::new(file, PollFlags::POLLIN))
        .collect();
    let is_ready = |file: &PollFd| file.any() == Some(true);

    // All delayed links have the same delay, so a single queue keeps their packets in the order in which they are due.
    let mut delayed = VecDeque::<Delayed>::new();
    let mut buffer = [0; MTU as usize];
    let mut rng = fastrand::Rng::with_seed(1);
    let stop_index = devices.len();
    while !is_ready(&files[stop_index]) {
        // Sleep until a packet arrives, or a delayed one is due.
        let timeout = delayed
            .front()
            .map(|next| next.due.saturating_duration_since(Instant::now()).into());
        match ppoll(&mut files, timeout, None) {
            Err(nix::Error::EINTR) => continue,
            result => result?,
        };

        // Read the packets that have arrived, and delay, drop or forward each one.
        for from in (0..devices.len()).filter(|&from| is_ready(&files[from])) {
            for _ in 0..BATCH_PACKETS_MAX {
                let packet = match devices[from].recv(&mut buffer) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                    length => &buffer[..length?],
                };
                let Some(to) = destination(packet).filter(|&to| to < devices.len()) else {
                    continue;
                };

                sent_bytes[from].fetch_add(packet.len() as u64, Ordering::Relaxed);
                let is_lost = links == Links::Lossy && rng.u8(..100) == 0;
                if links == Links::Distant {
                    delayed.push_back(Delayed {
                        due: Instant::now() + DELAY,
                        to,
                        packet: packet.to_vec(),
                    });
                } else if !is_lost {
                    devices[to].send(packet)?;
                }
            }
        }

        // Deliver the delayed packets that are due.
        let now = Instant::now();
        let due_count = delayed.partition_point(|packet| packet.due <= now);
        for Delayed { to, packet, .. } in delayed.drain(..due_count) {
            devices[to].send(&packet)?;
        }
    }
    Ok(())
}

/// Returns the index of the server that an IPv4 packet is for. Byte 19 is the last one of the destination address.
fn destination(packet: &[u8]) -> Option<usize> {
    let version = packet.first()? >> 4;
    if version != 4 {
        return None;
    }
    usize::from(*packet.get(19)?).checked_sub(1)
}
