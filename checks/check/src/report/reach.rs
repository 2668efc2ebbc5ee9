//! Reports about what a search moved to disk, and about the processes that shared it.

use raftlab_explorer::{Distribution, Spilled};
use raftlab_units::format::{grouped, size};
use serde::Serialize;

/// Amount of data that a search moved to disk and read back.
#[derive(Debug, Serialize)]
pub struct SpilledReport {
    /// Number of times that the table of fingerprints was full and was written.
    pub runs: u64,
    /// Number of written fingerprints.
    pub fingerprints: u64,
    /// Number of bytes written to disk.
    pub written: u64,
    /// Number of bytes read from disk.
    pub read: u64,
}

/// Division of one search among several processes. The search's report counts the states of all processes together.
#[derive(Debug, Serialize)]
pub struct ProcessesReport {
    /// Number of processes.
    pub count: usize,
    /// Depth from which the search was divided, or `None` if no level was large enough.
    pub split_depth: Option<u32>,
    /// Number of fingerprints that a process had to look up in another one.
    pub asked: u64,
    /// Number of bytes that the processes sent to each other.
    pub bytes: u64,
    /// Number of states of the busiest process in each level, divided by the mean of all processes. 1 is perfectly
    /// balanced.
    pub imbalance: f64,
}

impl SpilledReport {
    pub(super) fn new(spilled: &Spilled) -> SpilledReport {
        let Spilled { runs, fingerprints, written, read, .. } = *spilled;
        SpilledReport { runs, fingerprints, written, read }
    }

    pub(super) fn line(&self) -> String {
        let (runs, prints) = (self.runs, grouped(self.fingerprints));
        let (written, read) = (size(self.written), size(self.read));
        match runs {
            0 => "        nothing was moved to disk\n".to_string(),
            _ => format!(
                "        moved to disk {runs} times · {prints} fingerprints · {written} written · {read} read\n"
            ),
        }
    }
}

impl ProcessesReport {
    pub(super) fn new(shared: &Distribution) -> ProcessesReport {
        let imbalance = shared.imbalance();
        let Distribution { processes, split_depth, queries, bytes, .. } = *shared;
        ProcessesReport { count: processes, split_depth, asked: queries, bytes, imbalance }
    }

    pub(super) fn line(&self) -> String {
        let from = self.split_depth.map_or("too few states to divide".to_string(), |depth| {
            format!(
                "divided from depth {depth} · {} lookups · {} sent · imbalance {:.2}",
                grouped(self.asked),
                size(self.bytes),
                self.imbalance
            )
        });
        format!("        {} processes · {from}\n", self.count)
    }
}
