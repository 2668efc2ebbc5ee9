//! The verdict of a run: a list of [`Reason`]s that a person can check, and the worst of them.
//!
//! A run is `VERIFIED` only if nothing is missing: complete files, replayed journals, a linearizable history, faults that
//! fired, acknowledged operations, and a scenario whose expectations were met. A scenario can declare that it violates a
//! property: then it must, and the run is "VIOLATED, as expected", with exit code 0.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_node::chaos::FaultCount;
use raftlab_observe::{Role, Sample};
use raftlab_units::exit;
use raftlab_units::format::{grouped, seconds};
use raftlab_viewer::Verdict;

use super::excuses;
use super::findings::Findings;
use super::followed::results;
use super::{Judgements, Linearizability, Validation, observed};
use crate::run::fault_windows::FaultKind;
use crate::run::files::Stopped;
use crate::run::read::Run;
use crate::scenario::Violation;

/// Maximum length of the sentence about a violation, in characters. Some violations quote whole logs.
const CAUSE_MAX: usize = 200;

/// Maximum number of faults that are named with an expected violation.
const CAUSES_MAX: usize = 3;

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// Name of the check.
    pub what: String,
    /// Verdict of this check.
    pub verdict: Verdict,
    /// Exit code if this is the worst result of the run.
    pub exit: u8,
    /// Explanation.
    pub says: String,
}

/// The verdict of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveVerdict {
    /// The worst verdict of all checks.
    pub verdict: Verdict,
    /// Exit code of the worst check, or 0 if all passed.
    pub exit: u8,
    /// Summary in one sentence.
    pub says: String,
    /// The results of all checks.
    pub reasons: Vec<Reason>,
}

impl Reason {
    pub(super) fn new(what: &str, verdict: Verdict, exit: u8, says: impl Into<String>) -> Reason {
        Reason { what: what.into(), verdict, exit, says: says.into() }
    }

    fn holds(what: &str, says: impl Into<String>) -> Reason {
        Reason::new(what, Verdict::Verified, exit::OK, says)
    }

    /// Returns whether the check passed, or found a violation that was expected.
    pub fn is_good(&self) -> bool {
        matches!(self.verdict, Verdict::Verified | Verdict::ViolatedAsExpected)
    }

    /// Returns a one-character symbol for the result.
    pub fn mark(&self) -> &'static str {
        match self.verdict {
            Verdict::Verified => "✔",
            Verdict::ViolatedAsExpected => "!",
            Verdict::Incomplete | Verdict::Vacuous => "?",
            _ => "✗",
        }
    }

    /// Returns the name of the violation.
    fn violation(&self) -> &str {
        // `stale read of key "x"`
        self.says.split_once(" of key ").map_or(&self.what, |(name, _)| name)
    }

    /// Returns whether the check found this kind of violation.
    fn shows(&self, violation: Violation) -> bool {
        self.exit
            == match violation {
                Violation::Linearizability => exit::NOT_LINEARIZABLE,
                Violation::Safety => exit::VIOLATED,
            }
    }
}

impl LiveVerdict {
    /// Returns the line of `verdict.txt`.
    pub fn line(&self) -> String {
        self.verdict.line(&self.says, self.exit)
    }

    /// Combines the checks into a verdict. If all passed, `says` makes the summary from the expected violations found.
    fn of(
        mut reasons: Vec<Reason>,
        expected: &[Violation],
        says: impl FnOnce(&[&str]) -> String,
    ) -> LiveVerdict {
        for reason in reasons.iter_mut().filter(|reason| expected.iter().any(|own| reason.shows(*own))) {
            reason.verdict = Verdict::ViolatedAsExpected;
            reason.says += " (expected)";
        }
        let verdict = reasons.iter().fold(Verdict::Verified, |worst, reason| worst.worse(reason.verdict));
        let worst: Vec<_> = reasons.iter().filter(|own| own.verdict == verdict && !own.is_good()).collect();
        let expected = reasons.iter().filter(|own| own.verdict == Verdict::ViolatedAsExpected);
        // The replay fails whenever one of its properties does.
        let expected: Vec<_> = expected
            .map(Reason::violation)
            .filter(|what| !["replay", observed::WHAT].contains(what))
            .collect();
        let exit = worst.first().map_or(exit::OK, |reason| reason.exit);
        let text = |own: &Reason| match own.what.as_str() {
            // The replay's text needs no prefix: it is a whole sentence about the first violation.
            "replay" | observed::WHAT => own.says.clone(),
            what => format!("{what}: {}", own.says),
        };
        let says = match &worst[..] {
            [] => says(&expected),
            [only] => text(only),
            [first, others @ ..] => {
                let others: Vec<&str> = others.iter().map(|own| own.violation()).collect();
                format!("{}; also failed: {}", text(first), others.join(", "))
            }
        };
        LiveVerdict { verdict, exit, says, reasons }
    }
}

/// Runs all checks on a run, and returns their results with the worst verdict.
pub fn judge(run: &Run, findings: &Findings, judgements: &Judgements) -> LiveVerdict {
    let mut reasons = vec![files(run), end(run)];
    reasons.extend(replay(judgements.validation.as_ref()));
    // A session of the web lab may have no clients.
    if run.has_clients() {
        reasons.push(history(judgements.linearizability.as_ref()));
    }
    reasons.push(leaders(run));
    reasons.push(terms(run));
    reasons.push(commits(run));
    reasons.push(faults(run, judgements.faults.as_deref()));
    if run.has_clients() {
        reasons.push(acknowledged(findings, judgements.linearizability.as_ref()));
    }
    reasons.extend(answers(run));
    reasons.push(processes(run, findings));
    reasons.push(panics(run));
    let scenario = scenario(run, &reasons);
    if run.scenario.is_some() && scenario.as_ref().is_some_and(|own| own.verdict == Verdict::Incomplete) {
        // An interrupted run is not `VACUOUS` for what it had no time to reach.
        reasons.retain(|reason| reason.verdict != Verdict::Vacuous);
    }
    reasons.extend(scenario);
    // Without a fault, a violation is a bug, whatever the scenario says.
    let expected = if excuses::has_faults(run, u64::MAX) { &run.expected_violations[..] } else { &[] };
    LiveVerdict::of(reasons, expected, |violations| {
        if !violations.is_empty() {
            let faults = findings.fault_windows.iter().take(CAUSES_MAX).map(|own| format!("`{}`", own.text));
            let after = faults.reduce(|all, fault| format!("{all}, {fault}"));
            let after = after.map_or(String::new(), |faults| format!(", after {faults}"));
            return format!("{}{after}", violations.join(", "));
        }
        let results = results(run, findings, judgements.validation.as_ref());
        if results.is_empty() { "every check passed".to_string() } else { results.join(". ") }
    })
}

/// Checks that the scenario was carried out, and that its expectations were met. Returns `None` without a scenario.
fn scenario(run: &Run, reasons: &[Reason]) -> Option<Reason> {
    let what = "scenario";
    let Some(scenario) = &run.scenario else {
        let name = run.document.as_ref()?.scenario.as_ref()?;
        let says = format!("no record of the expectations of `{name}` (scenario.json)");
        return Some(Reason::new(what, Verdict::Incomplete, exit::INCOMPLETE, says));
    };
    if let Some(Stopped { exit, message }) = &scenario.stopped {
        let verdict = if *exit == exit::INCOMPLETE { Verdict::Incomplete } else { Verdict::Error };
        return Some(Reason::new(what, verdict, *exit, format!("stopped: {message}")));
    }
    let unexpected = |says| Some(Reason::new(what, Verdict::Unexpected, exit::UNEXPECTED, says));
    if let Some(outcome) = scenario.expectations.iter().find(|own| !own.holds && own.differs.is_none()) {
        return unexpected(format!("`{}` was not true after {} ms", outcome.text, outcome.after_ms));
    }
    let is_found = |violation: &&Violation| reasons.iter().any(|reason| reason.shows(**violation));
    if let Some(violation) = run.expected_violations.iter().find(|own| !is_found(own)) {
        return unexpected(format!("expected a violation of {}, but found none", violation.name()));
    }
    let differs = scenario.expectations.iter().find_map(|outcome| outcome.differs.as_ref());
    let met = scenario.expectations.iter().filter(|outcome| outcome.holds).count();
    Some(Reason::holds(
        what,
        match differs {
            Some(why) => format!("{met} of {} expectations were met: {why}", scenario.expectations.len()),
            None => format!("all {met} expectations were met"),
        },
    ))
}

fn files(run: &Run) -> Reason {
    let broken: Vec<&str> = run
        .files
        .iter()
        .filter(|file| file.is_necessary)
        .flat_map(|file| file.defects.iter().map(String::as_str))
        .collect();
    match &broken[..] {
        [] => Reason::holds("files", "all necessary files are complete"),
        [first, others @ ..] => {
            let more = others.len() + run.files.iter().map(|file| file.more).sum::<usize>();
            let more = if more > 0 { format!(" (and {more} more)") } else { String::new() };
            Reason::new("files", Verdict::Error, exit::DATA, format!("{first}{more}"))
        }
    }
}

fn end(run: &Run) -> Reason {
    if run.is_ended() {
        return Reason::holds("shutdown", format!("complete after {:.1} s", run.duration()));
    }
    let says = "the run was not shut down with `lab down`: the last events may be missing";
    Reason::new("shutdown", Verdict::Incomplete, exit::INCOMPLETE, says)
}

fn replay(validation: Option<&Validation>) -> Vec<Reason> {
    let Some(validation) = validation else {
        let says = "the journals were not replayed: run `lab report`";
        return vec![Reason::new("replay", Verdict::Incomplete, exit::INCOMPLETE, says)];
    };
    let summary = validation.lines.first().map_or("no summary of the replay", String::as_str);
    // The first violation is the cause of the others.
    let cause = validation.events.list.iter().find_map(|event| Some(event.violation.as_ref()?.text.as_str()));
    let finding = validation.lines.get(1).filter(|_| validation.exit != exit::OK);
    let finding = finding.and_then(|line| Some(line.split_once(": ")?.1));
    let says = match cause.or(finding) {
        Some(cause) if cause.chars().count() > CAUSE_MAX => {
            cause.chars().take(CAUSE_MAX).chain(['…']).collect()
        }
        cause => cause.unwrap_or(summary).to_string(),
    };
    let mut reasons = vec![Reason::new(validation.what, validation.verdict, validation.exit, says)];
    reasons.extend(validation.defect.clone());
    // Properties that were never evaluated are listed with the journals, and count in the validation's own verdict.
    let judged = validation.properties.iter().filter_map(|own| Some((own, own.holds?)));
    reasons.extend(judged.map(|(own, holds)| {
        let (verdict, exit) =
            if holds { (Verdict::Verified, exit::OK) } else { (Verdict::Violated, exit::VIOLATED) };
        Reason::new(&own.name, verdict, exit, own.says.as_str())
    }));
    reasons
}

fn history(linearizability: Option<&Linearizability>) -> Reason {
    if let Some(own) = linearizability {
        return Reason::new("linearizability", own.verdict, own.exit, own.says.as_str());
    }
    let says = "the clients' history was not checked: run `lab report`";
    Reason::new("linearizability", Verdict::Incomplete, exit::INCOMPLETE, says)
}

/// Checks that each term has at most one leader, by the servers' events and samples.
fn leaders(run: &Run) -> Reason {
    let what = "one leader per term";
    let mut leads: BTreeMap<u64, BTreeMap<&str, String>> = BTreeMap::new();
    let mut say = |term, leader, says: String| {
        leads.entry(term).or_default().entry(leader).or_insert(says);
    };
    for record in &run.events {
        let event = &record.event;
        let at = time(run, record.at_us);
        if record.role() == Some(Role::Leader) {
            say(event.term, &event.server, format!("{} led at {at}", event.server));
        } else if let Some(leader) = record.leader() {
            say(event.term, leader, format!("{leader} led according to {} at {at}", event.server));
        }
    }
    for sample in run.samples.iter().filter(|sample| sample.role == Some(Role::Leader)) {
        let says = format!("{} led at {}", sample.server, time(run, sample.at_us));
        say(sample.term.unwrap_or(0), &sample.server, says);
    }
    if let Some((term, said)) = leads.iter().find(|(_, leaders)| leaders.len() > 1) {
        let said: Vec<&str> = said.values().map(String::as_str).collect();
        let says = format!("term {term} has {} leaders: {}", said.len(), said.join(", "));
        return Reason::new(what, Verdict::Violated, exit::VIOLATED, says);
    }
    match leads.len() {
        0 => Reason::new(what, Verdict::Vacuous, exit::VACUOUS, "no leader was ever elected"),
        terms => Reason::holds(what, format!("{terms} terms with a leader")),
    }
}

/// Checks that the term of a server never decreases, not even by a restart, unless a fault has replaced its disk.
fn terms(run: &Run) -> Reason {
    let what = "terms never decrease";
    let replaced: Vec<_> = run.faults.iter().filter(|line| line.verb == "replace").collect();
    let disk = |server: &str, at_us| {
        replaced.iter().filter(|line| line.names(server) && line.at_us() <= at_us).count()
    };
    let on_disk = |(server, at_us, term)| ((server, disk(server, at_us)), at_us, term);
    let events =
        run.events.iter().map(|own| (own.event.server.as_str(), own.at_us, own.event.term)).map(on_disk);
    let samples =
        run.samples.iter().filter_map(|own| Some((own.server.as_str(), own.at_us, own.term?))).map(on_disk);
    // Events and samples arrive on different connections, and may overtake each other. So each list is checked by itself.
    let decrease = decrease(events).or_else(|| decrease(samples));
    if let Some(((server, _), at_us, before, after)) = decrease {
        let says = format!("{server} went from term {before} to term {after} at {}", time(run, at_us));
        return Reason::new(what, Verdict::Violated, exit::VIOLATED, says);
    }
    if run.events.is_empty() && run.samples.is_empty() {
        return unseen(what);
    }
    Reason::holds(
        what,
        format!("in {} events and {} samples", grouped_len(&run.events), grouped_len(&run.samples)),
    )
}

/// Returns the first value that is lower than the one before it: whose it is, its time, and both values.
fn decrease<Whose: Ord + Copy>(
    readings: impl Iterator<Item = (Whose, u64, u64)>,
) -> Option<(Whose, u64, u64, u64)> {
    let mut highest: BTreeMap<Whose, u64> = BTreeMap::new();
    for (whose, at_us, value) in readings {
        let before = highest.entry(whose).or_insert(value);
        if value < *before {
            return Some((whose, at_us, *before, value));
        }
        *before = value;
    }
    None
}

/// Checks that commitIndex never decreases while a process runs. After a restart it starts from the snapshot.
fn commits(run: &Run) -> Reason {
    let what = "commitIndex never decreases";
    let mut incarnations: BTreeMap<&str, usize> = BTreeMap::new();
    let mut seen: BTreeMap<&str, &Sample> = BTreeMap::new();
    let readings = run.samples.iter().filter_map(|own| {
        let (server, commit) = (own.server.as_str(), own.commit?);
        let before = seen.insert(server, own);
        if before.is_some_and(|before| is_another_process(before, own) || is_ended_between(run, before, own))
        {
            *incarnations.entry(server).or_default() += 1;
        }
        Some(((server, incarnations.get(server).copied()), own.at_us, commit))
    });
    if let Some(((server, _), at_us, before, after)) = decrease(readings) {
        let says = format!("{server} went from {before} to {after} at {}", time(run, at_us));
        return Reason::new(what, Verdict::Violated, exit::VIOLATED, says);
    }
    if !run.samples.iter().any(|own| own.commit.is_some()) {
        return unseen(what);
    }
    Reason::holds(what, "in the samples of every incarnation")
}

/// Returns whether the server was restarted between two samples: a process's CPU time never decreases.
fn is_another_process(before: &Sample, after: &Sample) -> bool {
    after.cpu_seconds.zip(before.cpu_seconds).is_some_and(|(after, before)| after < before)
}

/// Returns whether the server was killed, stopped or started between two samples. A stopping server may still answer once.
fn is_ended_between(run: &Run, before: &Sample, after: &Sample) -> bool {
    let from = run.faults.partition_point(|fault| fault.at_us() < before.at_us);
    let between = run.faults[from..].iter().take_while(|fault| fault.at_us() <= after.at_us);
    between
        .filter(|fault| fault.server.as_ref() == Some(&before.server))
        .any(|fault| FaultKind::of(fault) == Some(FaultKind::Down) || fault.verb == "start")
}

/// Checks that every process started, ran and stopped as it was told, unless a fault kept it from that.
fn processes(run: &Run, findings: &Findings) -> Reason {
    let what = "processes";
    if let Some(end) = excuses::unexplained_failure(run, findings) {
        let says = format!("{}, at {}", end.text, time(run, end.at_us()));
        return Reason::new(what, Verdict::Error, exit::INTERNAL, says);
    }
    let mut seen: BTreeMap<&str, &Sample> = BTreeMap::new();
    for own in run.samples.iter().filter(|own| own.reachable) {
        let Some(before) = seen.insert(&own.server, own) else { continue };
        if is_another_process(before, own) && !is_ended_between(run, before, own) {
            let says = format!("{} restarted before {} without a command", own.server, time(run, own.at_us));
            return Reason::new(what, Verdict::Error, exit::INTERNAL, says);
        }
    }
    if run.samples.is_empty() {
        return unseen(what);
    }
    let has_ended = run.faults.iter().any(|line| line.verb == "end");
    Reason::holds(
        what,
        if has_ended { "only injected faults ended processes" } else { "no process ended by itself" },
    )
}

/// Checks that every injected fault fired.
fn faults(run: &Run, counts: Option<&[FaultCount]>) -> Reason {
    let Some(counts) = counts else {
        if run.faults.iter().all(|fault| FaultKind::of(fault).is_none()) {
            return Reason::holds("faults", "no faults injected");
        }
        let says = "no record of how often each fault fired (declared.json)";
        return Reason::new("faults", Verdict::Incomplete, exit::INCOMPLETE, says);
    };
    let idle: Vec<&str> = counts.iter().filter(|own| own.fired == 0).map(|own| own.fault.as_str()).collect();
    match (idle.as_slice(), counts.len()) {
        ([], 0) => Reason::holds("faults", "no faults injected"),
        ([], all) => Reason::holds("faults", format!("all {all} fired")),
        _ => Reason::new(
            "faults",
            Verdict::Vacuous,
            exit::NEVER_FIRED,
            format!("never fired: {}", idle.join(", ")),
        ),
    }
}

fn acknowledged(findings: &Findings, linearizability: Option<&Linearizability>) -> Reason {
    let what = "acknowledged";
    // Single operations of a scenario are in the history, but not in `load.jsonl`.
    let writes = linearizability.map(|own| match own.writes {
        0 => own.added.iter().filter(|write| write.is_done()).count() as u64,
        writes => writes,
    });
    let done = findings.clients.done.max(writes.unwrap_or(0));
    if done == 0 || writes == Some(0) {
        let missing = if done == 0 { "operation" } else { "write" };
        let says = format!("no {missing} was acknowledged, so the run proves nothing about lost data");
        return Reason::new(what, Verdict::Vacuous, exit::VACUOUS, says);
    }
    let writes = writes.map_or(String::new(), |writes| format!(", {} of them writes", grouped(writes)));
    Reason::holds(what, format!("{} operations{writes}", grouped(done)))
}

/// Returns a result only if a write timed out before anything was done to the cluster. The history allows any outcome for
/// such a write, but nothing explains it.
fn answers(run: &Run) -> Option<Reason> {
    let is_changed = |at_us| run.faults.first().is_some_and(|line| line.at_us() <= at_us);
    let at_us =
        run.first_timeout_us.filter(|at_us| !is_changed(*at_us) && !excuses::has_faults(run, *at_us))?;
    let says = format!(
        "a write timed out at {}, before any fault was injected: see the servers' logs",
        time(run, at_us)
    );
    Some(Reason::new("answers", Verdict::Incomplete, exit::INCOMPLETE, says))
}

/// Returns the result of a check for which there is no data.
fn unseen(what: &str) -> Reason {
    Reason::new(what, Verdict::Vacuous, exit::VACUOUS, "no server ever answered")
}

fn panics(run: &Run) -> Reason {
    let has_log = |server: &str| {
        run.files.iter().any(|file| file.is_whole() && file.name.strip_suffix(".log") == Some(server))
    };
    let reporters: BTreeSet<_> = run.events.iter().map(|line| line.event.server.as_str()).collect();
    let are_logs = run.servers().iter().any(|server| has_log(server)) && reporters.into_iter().all(has_log);
    match &run.panics[..] {
        [] if !are_logs => Reason::new("panics", Verdict::Vacuous, exit::VACUOUS, "server logs are missing"),
        [] => Reason::holds("panics", "none in the server logs"),
        [first, ..] => {
            let says = format!("{} in all; {first}", run.panics.len());
            Reason::new("panics", Verdict::Error, exit::INTERNAL, says)
        }
    }
}

/// Formats a moment as the time since the start of the run.
pub(super) fn time(run: &Run, at_us: u64) -> String {
    seconds(at_us.saturating_sub(run.start_us))
}

fn grouped_len<T>(list: &[T]) -> String {
    grouped(list.len() as u64)
}
