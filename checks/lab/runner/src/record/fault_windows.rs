//! Fault windows: when each fault was in force.

use raftlab_api::chaos::{ChaosRequest, DiskFault, LinkFault};
use raftlab_api::event::EventKind;
use raftlab_common::micros;
use raftlab_core::ServerId;
use raftlab_scenario::{Fault, Injection};

use super::{Change, ChangeKind, Record, ServerFailure};
use crate::monitoring::{EventLine, Span};

/// The part of a server that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum FaultKind {
    /// The process is down.
    Down,
    /// The core's thread is paused.
    Pause,
    /// Datagrams are lost, delayed or duplicated.
    Link,
    /// The disk is slow or stalled.
    Disk,
    /// The clock is wrong.
    Clock,
}

/// A fault, and when it was in force.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultWindow {
    /// Part of the server that the fault affects, such as its disk.
    pub kind: FaultKind,
    /// Interval from its injection until it was healed, or until the end of the run.
    pub span: Span,
    /// The change that opened the window.
    pub change: Change,
    /// Index of that change in [`Record::changes`].
    pub index: usize,
}

impl Change {
    /// Returns the part of a server that this change impairs for a period of time, its [fault window](FaultWindow).
    /// `None` for repairs such as `start` and `heal`, and for single events such as `drop` and `edit-cluster`.
    pub(crate) fn fault_kind(&self) -> Option<FaultKind> {
        let fault = match &self.kind {
            ChangeKind::Injected(fault, _) => fault,
            // Nothing was injected, but the process has ended: it was removed, it failed, or it had to be killed.
            ChangeKind::Left
            | ChangeKind::Failed(ServerFailure::Ended | ServerFailure::NoStop, _) => {
                return Some(FaultKind::Down);
            }
            _ => return None,
        };

        // The guards exclude repairs: the default values, or a rate of 100 %, restore a link, a disk or a clock.
        match fault {
            Fault::Kill(_) | Fault::Stop(_) | Fault::CutPower(_) => Some(FaultKind::Down),
            Fault::Pause { .. } => Some(FaultKind::Pause),
            Fault::Partition { .. } | Fault::Isolate(_) => Some(FaultKind::Link),
            Fault::Link { fault, .. } if *fault != LinkFault::default() => Some(FaultKind::Link),
            Fault::Disk { fault, .. } if *fault != DiskFault::default() => Some(FaultKind::Disk),
            Fault::Skew { percent, .. } if (percent - 100.0).abs() > f64::EPSILON => {
                Some(FaultKind::Clock)
            }
            Fault::Jump { .. } => Some(FaultKind::Clock),
            Fault::Start(_)
            | Fault::Link { .. }
            | Fault::Disk { .. }
            | Fault::FailWrite(_)
            | Fault::Skew { .. }
            | Fault::MoveLog { .. }
            | Fault::Data(..)
            | Fault::EditCluster { .. }
            | Fault::Deliver { .. }
            | Fault::Drop { .. }
            | Fault::Timeout(_)
            | Fault::Step(..)
            | Fault::Propose(_)
            | Fault::Heal => None,
        }
    }

    /// Returns whether a process has ended, in any way.
    pub fn is_down(&self) -> bool {
        self.fault_kind() == Some(FaultKind::Down)
    }
}

/// Returns the period in which each fault was in force, ordered by start. For example, `kill n1` opens a window, and
/// `start n1` ends it.
pub fn fault_windows(record: &Record) -> Vec<FaultWindow> {
    let mut windows: Vec<FaultWindow> = Vec::new();
    // Positions in `windows` of the windows that a later change may end.
    let mut open: Vec<usize> = Vec::new();

    for (index, change) in record.changes.iter().enumerate() {
        // Close the windows that this change ends.
        let (ended, still_open): (Vec<usize>, Vec<usize>) = open
            .iter()
            .partition(|position| windows[**position].is_ended_by(change));
        open = still_open;
        for position in ended {
            windows[position].span.until_us = change.at_us;
        }

        // If the change is a fault, open its window. A fault without a fixed duration lasts until the end of the run,
        // unless a later change ends it.
        let Some(kind) = change.fault_kind() else {
            continue;
        };
        let until_us = if let Some(duration) = change.fault().and_then(Fault::fixed_duration) {
            change.at_us.saturating_add(micros(duration))
        } else {
            open.push(windows.len());
            record.end_us
        };
        windows.push(FaultWindow {
            kind,
            span: Span {
                from_us: change.at_us,
                until_us,
            },
            change: change.clone(),
            index,
        });
    }

    // A server shows that it was healed, even if the lab has not received the confirmation, or somebody else has asked.
    for window in &mut windows {
        window.span.until_us = healed_us(record, window).map_or(window.span.until_us, |at_us| {
            at_us.min(window.span.until_us)
        });
    }

    // A fault at the very end of the run was never in force.
    windows.retain(|window| window.span.from_us < record.end_us || !record.is_ended());
    windows
}

/// Returns the time by which all servers of a fault that `heal` ends have reported such a request, if they have.
fn healed_us(record: &Record, window: &FaultWindow) -> Option<u64> {
    let is_healable = ![FaultKind::Down, FaultKind::Pause].contains(&window.kind);
    let servers = window.change.fault().filter(|_| is_healable)?.servers();
    let first_report = |server: &ServerId| {
        let is_heal = |line: &&EventLine| {
            matches!(
                line.event.kind,
                EventKind::Fault {
                    request: ChaosRequest::Heal
                }
            )
        };
        let mut heals = record.monitoring.events.iter().filter(is_heal);
        let report = heals.find(|line| {
            line.at_us > window.span.from_us && line.event.server == server.to_string()
        });
        report.map(|line| line.at_us)
    };
    let reports: Option<Vec<_>> = servers.iter().map(first_report).collect();
    reports?.into_iter().max()
}

impl FaultWindow {
    /// Returns whether the fault is in force at the end of the record.
    pub(crate) fn is_open(&self, record: &Record) -> bool {
        let mut later = record.changes[self.index + 1..].iter();
        self.span.until_us >= record.end_us && !later.any(|change| self.is_ended_by(change))
    }

    /// Returns whether a later change ends this window. Faults of links and clocks outlast a restart: the backend
    /// injects them again.
    pub(crate) fn is_ended_by(&self, later: &Change) -> bool {
        let is_same_server = self.change.server == later.server;
        let replaces = is_same_server && later.fault_kind() == Some(self.kind);
        let heals = later.fault() == Some(&Fault::Heal);
        let moves_log = is_same_server && matches!(later.fault(), Some(Fault::MoveLog { .. }));
        match self.kind {
            FaultKind::Down => replaces || (is_same_server && later.is_start()),
            FaultKind::Pause => false,
            FaultKind::Link => heals || is_same_link(&self.change, later),
            FaultKind::Disk => heals || moves_log || replaces,
            FaultKind::Clock => {
                heals || (is_same_server && matches!(later.fault(), Some(Fault::Skew { .. })))
            }
        }
    }

    /// Returns the links that the fault cuts: sender and receiver.
    pub(crate) fn cut_ids(&self, record: &Record) -> Vec<(ServerId, ServerId)> {
        let Some(fault) = self.change.fault() else {
            return Vec::new();
        };
        let all: Vec<_> = record.servers.keys().copied().collect();

        let mut cut = Vec::new();
        for injection in fault.injections(&all) {
            if let Injection::Link(from, to, link) = injection
                && link.cut
            {
                cut.push((from, to));
            }
        }
        cut
    }
}

/// Returns whether both faults are about the link between the same two servers.
fn is_same_link(first: &Change, second: &Change) -> bool {
    let ends = |change: &Change| {
        let Some(&Fault::Link { from, to, .. }) = change.fault() else {
            return None;
        };
        Some((from.min(to), from.max(to)))
    };
    ends(first).is_some() && ends(first) == ends(second)
}
