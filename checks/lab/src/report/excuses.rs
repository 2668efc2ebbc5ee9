//! What the verdict excuses, and by which injected fault. `checks/PROPERTIES.md` has the whole list.

use raftlab_node::event::EventKind;

use super::findings::Findings;
use crate::cluster::simulated::{self, spec};
use crate::run::fault_windows::{FaultKind, FaultWindow};
use crate::run::files::FaultLine;
use crate::run::read::Run;

/// Verbs of the lines that say what a server did wrong: it ended by itself, did not start, or did not stop in order.
const FAILURES: [&str; 3] = ["end", "no-start", "no-stop"];

/// Returns the first failure of a server that no injected fault explains.
pub fn unexplained_failure<'a>(run: &'a Run, findings: &Findings) -> Option<&'a FaultLine> {
    let failures = run.faults.iter().enumerate().filter(|(_, line)| FAILURES.contains(&line.verb.as_str()));
    failures.into_iter().find(|(at, _)| !is_explained(run, findings, *at)).map(|(_, line)| line)
}

/// Returns whether a fault was injected by the time `at_us`, by the run or with `ctl fault`, or a rule is disabled.
pub fn has_faults(run: &Run, at_us: u64) -> bool {
    let is_fault = |line: &FaultLine| {
        !["start", "heal", "member", "copy"].iter().chain(&FAILURES).any(|verb| *verb == line.verb)
    };
    let flags = run.document.as_ref().map_or(&[][..], |document| &document.node_flags);
    run.faults.iter().any(|line| line.at_us() <= at_us && is_fault(line))
        || run
            .events
            .iter()
            .any(|line| line.at_us <= at_us && matches!(line.event.kind, EventKind::Fault { .. }))
        || spec::without(flags).is_ok_and(|(weakening, _)| weakening.is_some())
}

/// Returns whether a fault explains the failure in line `at` of the faults.
fn is_explained(run: &Run, findings: &Findings, at: usize) -> bool {
    let (failure, before) = (&run.faults[at], &run.faults[..at]);
    let is_simulated = run.document.as_ref().is_some_and(|document| document.on == simulated::NAME);
    let is_foreign = run.document.as_ref().is_some_and(|document| document.system.is_some());
    let mut in_force =
        findings.fault_windows.iter().filter(|own| own.fault < at && own.span.covers(failure.at_us()));
    let is_here = |window: &FaultWindow, kind| window.kind == kind && window.server == failure.server;
    let has_bad_disk =
        || has_failed_write(before, failure, is_simulated) || has_damaged_log(run, before, failure);
    match failure.verb.as_str() {
        // A real server may not answer in time if its disk is slow. If it exits instead, that is another line.
        "no-start" => {
            let blocks = |own: &FaultWindow| !is_simulated || run.faults[own.fault].verb == "stall";
            has_bad_disk() || in_force.any(|own| is_here(own, FaultKind::Disk) && blocks(own))
        }
        // Another system's leader first tries to transfer leadership, and waits for servers that it cannot reach.
        "no-stop" => in_force.any(|own| {
            is_here(own, FaultKind::Disk)
                || is_here(own, FaultKind::Pause)
                || (is_foreign && own.kind != FaultKind::Clock)
        }),
        _ => has_bad_disk(),
    }
}

/// Returns whether a `fail-write` is waiting for the server. It ends one process. Only a simulated disk keeps it over a
/// restart.
fn has_failed_write(before: &[FaultLine], failure: &FaultLine, is_simulated: bool) -> bool {
    let last = before.iter().rfind(|line| match line.verb.as_str() {
        "heal" => line.server.is_none(),
        "fail-write" | "end" => line.server == failure.server,
        "start" => line.server == failure.server && !is_simulated,
        _ => false,
    });
    last.is_some_and(|line| line.verb == "fail-write")
}

/// Returns whether the server's log was damaged and the server has not run since, or its disk was replaced and it has
/// not followed a leader since.
fn has_damaged_log(run: &Run, before: &[FaultLine], failure: &FaultLine) -> bool {
    let is_damage = |line: &&FaultLine| ["rot", "replace"].contains(&line.verb.as_str());
    let damaged = before.iter().filter(is_damage).rfind(|line| line.server == failure.server);
    damaged.is_some_and(|damaged| {
        let answers = run.samples.iter().filter(|own| own.reachable && failure.names(&own.server));
        let mut has_run = answers.filter(|own| damaged.verb == "rot" || own.leader.is_some());
        !has_run.any(|own| damaged.at_us() < own.at_us && own.at_us < failure.at_us())
    })
}
