//! Fault windows: when each fault was in force.

use raftlab_node::chaos::{DiskFault, LinkFault};
use raftlab_observe::Span;

use super::files::FaultLine;
use super::read::Run;
use crate::scenario::{Fault, Target};

/// The part of a server that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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
    /// An unknown fault, from a file without typed faults.
    Unknown,
}

/// A fault, and when it was in force.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultWindow {
    /// Part of the server that the fault affects, such as its disk.
    pub kind: FaultKind,
    /// The affected server. `None` if there are several.
    pub server: Option<String>,
    /// Interval from its injection until it was healed, or until the end of the run.
    pub span: Span,
    /// Description for people.
    pub text: String,
    /// Index of the fault in [`Run::faults`].
    pub fault: usize,
}

impl FaultKind {
    /// All kinds.
    pub const ALL: [FaultKind; 6] = [
        FaultKind::Down,
        FaultKind::Pause,
        FaultKind::Link,
        FaultKind::Disk,
        FaultKind::Clock,
        FaultKind::Unknown,
    ];

    /// Returns a one-word name.
    pub fn name(self) -> &'static str {
        match self {
            FaultKind::Down => "down",
            FaultKind::Pause => "pause",
            FaultKind::Link => "link",
            FaultKind::Disk => "disk",
            FaultKind::Clock => "clock",
            FaultKind::Unknown => "unknown",
        }
    }

    /// Returns the part of a server that a fault affects. `None` for changes that open no fault window: repairs such as
    /// `start` and `heal`, and changes such as `edit`.
    pub fn of(line: &FaultLine) -> Option<FaultKind> {
        match (&line.fault, line.verb.as_str()) {
            (Some(Fault::Kill(_) | Fault::Stop(_) | Fault::CutPower(_)), _)
            | (None, "kill" | "crash" | "stop" | "end" | "no-stop") => Some(FaultKind::Down),
            (Some(Fault::Pause { .. }), _) => Some(FaultKind::Pause),
            (Some(Fault::Partition { .. } | Fault::Isolate(_)), _) => Some(FaultKind::Link),
            (Some(Fault::Link { fault, .. }), _) => {
                (*fault != LinkFault::default()).then_some(FaultKind::Link)
            }
            (Some(Fault::Disk { fault, .. }), _) => {
                (*fault != DiskFault::default()).then_some(FaultKind::Disk)
            }
            (Some(Fault::Skew { percent, .. }), _) => {
                ((percent - 100.0).abs() > f64::EPSILON).then_some(FaultKind::Clock)
            }
            (Some(Fault::Jump { .. }), _) => Some(FaultKind::Clock),
            (None, "start" | "no-start" | "heal" | "member" | "rot" | "edit") | (Some(_), _) => None,
            (None, _) => Some(FaultKind::Unknown),
        }
    }
}

/// Returns all fault windows, ordered by start.
pub fn fault_windows(run: &Run) -> Vec<FaultWindow> {
    let mut windows: Vec<FaultWindow> = Vec::new();
    let mut open: Vec<usize> = Vec::new();
    for (at, fault) in run.faults.iter().enumerate() {
        open.retain(|window| {
            let ends = ends(&windows[*window], &run.faults[windows[*window].fault], fault);
            if ends {
                windows[*window].span.until_us = fault.at_us();
            }
            !ends
        });
        let Some(kind) = FaultKind::of(fault) else { continue };
        // A clock jumps once, and then runs on at its rate.
        let is_jump = matches!(fault.fault, Some(Fault::Jump { .. }));
        let until = fault.until_us.or(is_jump.then_some(fault.at_us()));
        if until.is_none() {
            open.push(windows.len());
        }
        windows.push(FaultWindow {
            kind,
            server: fault.server.clone(),
            span: Span { from_us: fault.at_us(), until_us: until.unwrap_or(run.end_us) },
            text: fault.text.clone(),
            fault: at,
        });
    }
    windows.retain(|window| window.span.from_us < run.end_us);
    windows
}

/// Returns whether the change `by` ends the fault window that `began` opened.
///
/// Faults of links and clocks outlast a restart: the supervisor injects them again.
pub fn ends(window: &FaultWindow, began: &FaultLine, by: &FaultLine) -> bool {
    let is_same_server = window.server == by.server;
    let replaces = is_same_server && FaultKind::of(by) == Some(window.kind);
    let heals = by.verb == "heal" && (is_same_server || by.server.is_none());
    match window.kind {
        FaultKind::Down => replaces || (is_same_server && by.verb == "start"),
        FaultKind::Pause => false,
        FaultKind::Link => heals || is_same_link(began, by),
        FaultKind::Disk => heals || replaces,
        FaultKind::Clock => heals || (is_same_server && matches!(by.fault, Some(Fault::Skew { .. }))),
        FaultKind::Unknown => heals,
    }
}

/// Returns whether both faults are about the link between the same two servers.
fn is_same_link(one: &FaultLine, other: &FaultLine) -> bool {
    match (&one.fault, &other.fault) {
        (Some(Fault::Link { from, to, .. }), Some(Fault::Link { from: other_from, to: other_to, .. })) => {
            (from, to) == (other_from, other_to) || (from, to) == (other_to, other_from)
        }
        _ => false,
    }
}

/// Returns the links that a fault cuts: sender and receiver.
pub fn cut_links(fault: &Fault, all: &[String]) -> Vec<(String, String)> {
    let names = |side: &[Target]| side.iter().map(ToString::to_string).collect::<Vec<_>>();
    let (from, to, is_one_way) = match fault {
        Fault::Partition { from, to, is_one_way } => (names(from), names(to), *is_one_way),
        Fault::Isolate(server) => {
            let name = server.to_string();
            (vec![name.clone()], all.iter().filter(|other| **other != name).cloned().collect(), false)
        }
        Fault::Link { from, to, fault, is_one_way } if fault.cut => {
            (vec![from.to_string()], vec![to.to_string()], *is_one_way)
        }
        _ => return Vec::new(),
    };
    let there = from.iter().flat_map(|from| to.iter().map(move |to| (from.clone(), to.clone())));
    let back = there.clone().filter(|_| !is_one_way).map(|(from, to)| (to, from));
    there.chain(back).collect()
}
