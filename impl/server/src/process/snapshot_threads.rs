//! The threads that write, send and receive snapshots, so that neither the core nor the log waits for them.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};

use raftlab_replica::storage::disk::Directory;
use raftlab_replica::storage::snapshots::{Done, Job, Snapshots};

use super::Input;
use super::inputs::Inputs;
use super::transport::Port;

/// Queues of the two threads. They need no limit: a server takes one snapshot at a time, and flow control limits the chunks.
#[derive(Debug)]
pub struct SnapshotThreads {
    /// Jobs that write a whole file.
    files: Sender<Job>,
    /// All other jobs, which must not wait for those.
    chunks: Sender<Job>,
}

impl SnapshotThreads {
    /// Starts the threads. They end when the queues are dropped.
    pub fn start(
        disk: &Directory,
        port: &Arc<Port>,
        core: &Inputs,
    ) -> (SnapshotThreads, [JoinHandle<()>; 2]) {
        let spawn = |jobs: Receiver<Job>| {
            let snapshots = Snapshots::new(disk.clone());
            let port = Arc::clone(port);
            let core = core.clone();
            thread::spawn(move || run_jobs(snapshots, &jobs, &port, &core))
        };

        let (files, file_jobs) = channel();
        let (chunks, chunk_jobs) = channel();
        let threads = [spawn(file_jobs), spawn(chunk_jobs)];
        (SnapshotThreads { files, chunks }, threads)
    }

    /// Queues a job.
    pub fn submit(&self, job: Job) {
        let queue = if matches!(job, Job::Take(_)) {
            &self.files
        } else {
            &self.chunks
        };
        // A thread is gone only after an error, which it has reported. A panic ends the whole program.
        let _ = queue.send(job);
    }
}

fn run_jobs(
    mut snapshots: Snapshots<Directory>,
    jobs: &Receiver<Job>,
    port: &Arc<Port>,
    core: &Inputs,
) {
    for job in jobs {
        if port.shared.is_stopping() {
            return;
        }

        // Sending to the core fails only if the process is stopping.
        match snapshots.run(job) {
            Ok(Done::Message(to, message)) => {
                port.send_with(|endpoint, now, effects| endpoint.send(to, message, now, effects));
            }
            Ok(Done::Input(input)) => _ = core.send(Input::Snapshot(Ok(input))),
            Ok(Done::Nothing) => {}
            Err(failed) => {
                let _ = core.send(Input::Snapshot(Err(failed)));
                return;
            }
        }
    }
}
