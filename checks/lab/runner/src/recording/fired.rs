//! Counts how often faults fired, over all incarnations of all servers, and since each fault was injected.
//!
//! A fault that never fired proves nothing about the cluster. Servers count faults where they take effect: datagrams,
//! syncs, pauses, clock readings. A server starts again from 0 with every restart, so the last counts of each
//! incarnation are added up here.

use std::collections::BTreeMap;

use raftlab_api::chaos::FaultCount;
use raftlab_core::ServerId;
use raftlab_scenario::{Command, Fault};

use crate::record::Record;

/// Counts by the name of the fault.
type Counts = BTreeMap<String, u64>;

/// Counts of all servers, and the injected faults.
#[derive(Clone, Debug, Default)]
pub struct FaultCounts {
    servers: BTreeMap<ServerId, Tally>,
    declared: Vec<ExpectedFault>,
}

/// The counts of one server.
#[derive(Clone, Debug, Default)]
struct Tally {
    /// Total of all earlier incarnations.
    before: Counts,
    /// Number of the latest incarnation.
    incarnation: u64,
    /// Last counts of the latest incarnation.
    last: Counts,
}

/// An injected fault, or a kind of fault, that must take effect at least once. Otherwise the run proves nothing about it.
#[derive(Clone, Debug)]
struct ExpectedFault {
    /// Description for people. `None` stands for all faults with this counter.
    text: Option<String>,
    /// The servers where it may fire.
    servers: Vec<ServerId>,
    /// Name of its counter.
    fault: &'static str,
    /// Total count at these servers when the fault was injected.
    before: u64,
    /// Total count of the servers that were taken from that list, when that happened.
    settled: u64,
}

impl FaultCounts {
    /// Records the counts that a server reports. Counts of an earlier incarnation than the latest are ignored.
    pub fn update(&mut self, server: ServerId, incarnation: u64, counts: &[FaultCount]) {
        let tally = self.servers.entry(server).or_default();
        if incarnation < tally.incarnation {
            return;
        }
        if incarnation > tally.incarnation {
            let last = std::mem::take(&mut tally.last);
            for (fault, fired) in last {
                *tally.before.entry(fault).or_default() += fired;
            }
            tally.incarnation = incarnation;
        }
        for FaultCount { fault, fired } in counts {
            let count = tally.last.entry(fault.clone()).or_default();
            // Keep the higher count, because two answers of a server may arrive in the wrong order.
            *count = (*count).max(*fired);
        }
    }

    /// Counts a fault that the server cannot count itself, such as a kill.
    pub fn count(&mut self, server: ServerId, fault: &str) {
        let tally = self.servers.entry(server).or_default();
        *tally.before.entry(fault.to_string()).or_default() += 1;
    }

    /// Returns how often a fault has fired at a server.
    pub fn fired(&self, server: ServerId, fault: &str) -> u64 {
        let Some(tally) = self.servers.get(&server) else {
            return 0;
        };
        let count_in = |counts: &Counts| counts.get(fault).copied().unwrap_or(0);
        count_in(&tally.before) + count_in(&tally.last)
    }

    /// Returns how often a fault has fired at these servers together.
    fn fired_at(&self, servers: &[ServerId], fault: &str) -> u64 {
        servers
            .iter()
            .map(|server| self.fired(*server, fault))
            .sum()
    }

    /// Stops counting at these `servers` for the earlier faults that have the counter `fault`, and are no longer `in_force`.
    /// A new fault is about to use the same counter there.
    pub fn settle(&mut self, fault: &str, servers: &[ServerId], in_force: &[String]) {
        for server in servers {
            let fired = self.fired(*server, fault);
            for expected in &mut self.declared {
                let has_ended = expected
                    .text
                    .as_ref()
                    .is_some_and(|text| !in_force.contains(text));
                if has_ended && expected.fault == fault && expected.servers.contains(server) {
                    expected.servers.retain(|other| other != server);
                    expected.settled += fired;
                }
            }
        }
    }

    /// Registers an injected fault. It has to fire from now on, at one of these servers at least.
    pub fn expect(&mut self, text: &str, servers: Vec<ServerId>, fault: &'static str) {
        self.declare(Some(text.to_string()), servers, fault);
    }

    fn declare(&mut self, text: Option<String>, servers: Vec<ServerId>, fault: &'static str) {
        let before = self.fired_at(&servers, fault);
        self.declared.push(ExpectedFault {
            text,
            servers,
            fault,
            before,
            settled: 0,
        });
    }

    /// Requires that at least one fault with the counter `fault` takes effect, but not each of them. This suits random
    /// faults, which may be injected too late to have an effect.
    pub fn expect_kind(&mut self, fault: &'static str, servers: &[ServerId]) {
        let is_kind = |declared: &ExpectedFault| declared.fault == fault && declared.text.is_none();
        let Some(position) = self.declared.iter().position(is_kind) else {
            return self.declare(None, servers.to_vec(), fault);
        };

        // A fault of this kind is expected already. Add these servers to its list, but do not count what has fired at
        // them so far.
        for server in servers {
            let fired_before = self.fired(*server, fault);
            let expected = &mut self.declared[position];
            if !expected.servers.contains(server) {
                expected.before += fired_before;
                expected.servers.push(*server);
            }
        }
    }

    /// Returns each injected fault with its counter (`isolate n1 (link_cut)`), and how often it has fired while it was in force.
    pub fn declared(&self) -> Vec<FaultCount> {
        let count = |expected: &ExpectedFault| {
            let text = expected
                .text
                .as_deref()
                .unwrap_or("all faults of this kind");
            FaultCount {
                fault: format!("{text} ({})", expected.fault),
                fired: expected.settled + self.fired_at(&expected.servers, expected.fault)
                    - expected.before,
            }
        };
        self.declared.iter().map(count).collect()
    }

    /// Returns the counts of all servers together.
    pub fn totals(&self) -> Counts {
        let mut totals = Counts::new();
        for tally in self.servers.values() {
            for (fault, fired) in tally.before.iter().chain(&tally.last) {
                *totals.entry(fault.clone()).or_default() += fired;
            }
        }
        totals
    }
}

/// Returns each `fail-write` of a scenario after which its server has not failed, with a count of 0. A simulated disk has no
/// counter for this fault.
pub(super) fn unused_write_failures(record: &Record) -> Vec<FaultCount> {
    let mut unused = Vec::new();
    for (index, change) in record.changes.iter().enumerate() {
        let is_required = matches!(change.fault(), Some(Fault::FailWrite(_)))
            && matches!(record.command_of(change), Some(Command::Fault(_)));
        let mut later = record.changes[index..].iter();
        if is_required
            && !later.any(|later| later.server == change.server && later.failure().is_some())
        {
            unused.push(FaultCount {
                fault: format!("{change} (disk_fail)"),
                fired: 0,
            });
        }
    }
    unused
}
