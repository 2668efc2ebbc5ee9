//! Fault windows: when each fault was in force.

use raftlab_core::NodeId;
use raftlab_node::chaos::{DiskFault, LinkFault};
use raftlab_observe::Span;
use raftlab_scenario::{Fault, Injection};
use raftlab_units::micros;

use super::{Change, ChangeKind, Record, ServerFailure};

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
    /// Returns the part of a server that a fault affects. `None` for changes that open no fault window: repairs such as
    /// `start` and `heal`, and changes such as `edit-cluster`.
    pub fn fault_kind(&self) -> Option<FaultKind> {
        let fault = match &self.kind {
            ChangeKind::Injected(fault, _) => fault,
            ChangeKind::Left
            | ChangeKind::Failed(ServerFailure::Ended | ServerFailure::NoStop, _) => {
                return Some(FaultKind::Down);
            }
            _ => return None,
        };
        match fault {
            Fault::Kill(_) | Fault::Stop(_) | Fault::CutPower(_) => Some(FaultKind::Down),
            Fault::Pause { .. } => Some(FaultKind::Pause),
            Fault::Partition { .. } | Fault::Isolate(_) => Some(FaultKind::Link),
            Fault::Link { fault, .. } => {
                (*fault != LinkFault::default()).then_some(FaultKind::Link)
            }
            Fault::Disk { fault, .. } => {
                (*fault != DiskFault::default()).then_some(FaultKind::Disk)
            }
            Fault::Skew { percent, .. } => {
                ((percent - 100.0).abs() > f64::EPSILON).then_some(FaultKind::Clock)
            }
            Fault::Jump { .. } => Some(FaultKind::Clock),
            _ => None,
        }
    }

    /// Returns whether a process has ended, in any way.
    pub fn is_down(&self) -> bool {
        self.fault_kind() == Some(FaultKind::Down)
    }
}

/// Returns all fault windows, ordered by start.
pub fn fault_windows(record: &Record) -> Vec<FaultWindow> {
    let mut windows: Vec<FaultWindow> = Vec::new();
    let mut open: Vec<usize> = Vec::new();
    for (index, change) in record.changes.iter().enumerate() {
        for ended in open
            .extract_if(.., |window| windows[*window].is_ended_by(change))
            .collect::<Vec<_>>()
        {
            windows[ended].span.until_us = change.at_us;
        }
        let Some(kind) = change.fault_kind() else {
            continue;
        };
        let until_us = match change.fault() {
            Some(Fault::Pause { duration, .. }) => change.at_us.saturating_add(micros(*duration)),
            // A clock jumps once, and then runs on at its rate.
            Some(Fault::Jump { .. }) => change.at_us,
            _ => {
                open.push(windows.len());
                record.end_us
            }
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
    windows.retain(|window| window.span.from_us < record.end_us);
    windows
}

impl FaultWindow {
    /// Returns whether a later change ends this window. Faults of links and clocks outlast a restart: the backend
    /// injects them again.
    pub fn is_ended_by(&self, later: &Change) -> bool {
        let is_same_server = self.change.server == later.server;
        let replaces = is_same_server && later.fault_kind() == Some(self.kind);
        let heals = later.is_repair() && (is_same_server || later.server.is_none());
        match self.kind {
            FaultKind::Down => replaces || (is_same_server && later.is_start()),
            FaultKind::Pause => false,
            FaultKind::Link => heals || is_same_link(&self.change, later),
            FaultKind::Disk => heals || replaces,
            FaultKind::Clock => {
                heals || (is_same_server && matches!(later.fault(), Some(Fault::Skew { .. })))
            }
        }
    }

    /// Returns the links that the fault cuts: sender and receiver.
    pub fn cut_links(&self, record: &Record) -> Vec<(String, String)> {
        self.cut_ids(record)
            .iter()
            .map(|(from, to)| (from.to_string(), to.to_string()))
            .collect()
    }

    pub(crate) fn cut_ids(&self, record: &Record) -> Vec<(NodeId, NodeId)> {
        let all: Vec<_> = record.servers.keys().copied().collect();
        let cut = |injection| match injection {
            Injection::Link(from, to, fault) if fault.cut => Some((from, to)),
            _ => None,
        };
        self.change
            .fault()
            .into_iter()
            .flat_map(|fault| fault.injections(&all))
            .filter_map(cut)
            .collect()
    }
}

/// Returns whether both faults are about the link between the same two servers.
fn is_same_link(one: &Change, other: &Change) -> bool {
    match (one.fault(), other.fault()) {
        (
            Some(Fault::Link { from, to, .. }),
            Some(Fault::Link {
                from: other_from,
                to: other_to,
                ..
            }),
        ) => (from, to) == (other_from, other_to) || (from, to) == (other_to, other_from),
        _ => false,
    }
}
