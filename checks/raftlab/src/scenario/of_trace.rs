//! Turns a trace of the model into a scenario in which held servers take its steps.
//!
//! After each step, the scenario expects the state that the model's server has. At the end it lets the servers run freely,
//! and reads what was written.

use std::collections::BTreeMap;
use std::path::Path;

use raftlab_actors::{Bounds, Event, Property, Setup, Step as ModelStep, Tick, Weakening};
use raftlab_api::hold::Step;
use raftlab_common::format::counted;
use raftlab_common::{Failure, text};
use raftlab_core::{DiskIo, Entry, Index, Payload, ReadMode, ServerId, Timer};
use raftlab_replica::faults::hold::{describe_message, describe_state};
use raftlab_runner::spec::WITHOUT;
use raftlab_scenario::{Fault, HELD, Scenario};
use raftlab_traces::execution::Execution;
use raftlab_traces::trace::{NO_RULE, Outcome, Replay, Trace, TraceError};
use raftlab_traces::{gallery, playable};

/// Extension of a trace's file.
pub const EXTENSION: &str = ".trace";

/// Time for whatever the scenario waits for, also on a busy machine.
const WITHIN: &str = "within 20s";

/// The remark on a trace that violates progress.
const ONLY_ITS_STEPS: &str = "Only the trace's steps are played, without the faults and the schedule that follow them. \
                              So this cluster may make progress.";

/// Returns the scenario for the trace in a `file`, or else for the story or the rule's trace with that name. The servers
/// run `without` that rule in place of the trace's own, if one is given.
///
/// # Errors
///
/// If there is no valid trace, or it has a step that cannot be played.
pub fn read(file: &str, without: Option<&str>) -> Result<Scenario, Failure> {
    let path = Path::new(file);
    let name = file.trim_end_matches(EXTENSION);
    let text = match gallery::trace(name) {
        Ok(text) if !path.exists() => text.to_string(),
        _ => text::read_input(path)?,
    };
    if let Some(rule) = without.filter(|rule| *rule != NO_RULE) {
        gallery::find(rule)?;
    }

    let invalid = |error: TraceError| Failure::in_file(path, error);
    let trace = Trace::parse(&text).map_err(invalid)?;
    let (setup, execution, differences) = follow(&trace, without).map_err(invalid)?;
    let steps = playable::steps(&setup, &execution).map_err(|unplayable| {
        invalid(TraceError {
            line: trace.steps[unplayable.number - 1].line,
            reason: format!("{unplayable}. `check replay` draws the trace"),
        })
    })?;

    // The title of a trace tells what its own rule leads to.
    let is_as_written = without.is_none_or(|rule| rule == trace.name("rule"));
    let title = if is_as_written && differences.is_empty() {
        trace.title.clone()
    } else {
        format!("The steps of {file}, on another core.")
    };
    let mut about = [vec![title], differences].concat();
    if trace.property().is_ok_and(Property::is_liveness) {
        about.push(ONLY_ITS_STEPS.into());
    }
    scenario(name, &about, &setup, &steps)
}

/// Takes the steps of a trace in the model, as far as they are possible `without` this rule in place of its own. Also
/// returns sentences about where the core acts differently.
fn follow(
    trace: &Trace,
    without: Option<&str>,
) -> Result<(Setup, Execution, Vec<String>), TraceError> {
    let mut played = trace.clone();
    for (key, value) in &mut played.facts {
        if let Some(rule) = without.filter(|_| key == "rule") {
            *value = rule.into();
        }
    }
    let Replay { execution, outcome } = played.attempt_whole()?;

    let mut differences = Vec::new();
    if without.is_some() {
        differences.extend(first_difference(
            &trace.attempt_whole()?.execution,
            &execution,
        ));
    }
    if matches!(outcome, Outcome::Impossible(..)) {
        let taken = execution.steps.len();
        differences.push(format!(
            "Step {}, `{}`, is not possible on this core, so the servers run freely after {}.",
            taken + 1,
            trace.steps[taken].label,
            counted(taken, "step")
        ));
    }
    Ok((played.setup()?, execution, differences))
}

/// Describes the first step in which a server of `played` does something else than in the trace as it is `written`.
fn first_difference(written: &Execution, played: &Execution) -> Option<String> {
    let steps = written.steps.len().min(played.steps.len());
    (0..steps).find_map(|index| {
        let [old, new] = [written, played].map(|execution| execution.record(index));
        let only_in = |lines: &[String], others: &[String]| {
            lines.iter().find(|line| !others.contains(line)).cloned()
        };
        let what = match (only_in(&old, &new), only_in(&new, &old)) {
            (Some(old), _) => format!("Only in the trace, {old}"),
            (None, new) => format!("Only here, {}", new?),
        };
        Some(format!(
            "This core first acts differently in step {}, `{}`. {what}.",
            index + 1,
            played.steps[index].label
        ))
    })
}

/// Returns the scenario in which the servers of `setup` take these steps. The sentences `about` it become its comment.
///
/// # Errors
///
/// If the language cannot express a step, which is a bug.
pub fn scenario(
    name: &str,
    about: &[String],
    setup: &Setup,
    steps: &[ModelStep],
) -> Result<Scenario, Failure> {
    let mut script = Script::default();
    for line in about.iter().flat_map(|sentence| sentence.lines()) {
        script.lines.push(format!("# {line}"));
    }
    script.start(setup);
    for step in steps {
        script.take(step);
    }
    script.end();

    let mut scenario = Scenario::parse(name, &script.lines.join("\n"))
        .map_err(|error| Failure::internal(error.to_string()))?;
    // Messages name the lines of the saved file.
    scenario.renumber();
    Ok(scenario)
}

/// A scenario that is being written.
#[derive(Default)]
struct Script {
    lines: Vec<String>,
    /// The write whose client waits for each entry, by its server and the entry's text.
    waiting: BTreeMap<(ServerId, String), String>,
    /// Key of the write that was first applied at each index.
    applied_keys: BTreeMap<Index, String>,
    /// Keys that were written, in order.
    keys: Vec<String>,
    is_any_confirmed: bool,
}

impl Script {
    fn start(&mut self, setup: &Setup) {
        let bounds = &setup.bounds;
        let voters = bounds.voters().len();
        let without = match setup.weakening {
            Some(Weakening::Rule(rule)) => format!(" {WITHOUT} {}", rule.name()),
            Some(Weakening::HostBug(_)) | None => String::new(),
        };
        self.lines.push(String::new());
        self.lines.push(format!(
            "up {voters} {HELD} true {}{without}",
            flags(bounds)
        ));
        for spare in bounds.ids().skip(voters) {
            self.lines.push(format!("start {spare}"));
        }
    }

    /// Adds the lines for a step, and what is expected after it.
    fn take(&mut self, step: &ModelStep) {
        let server = step.server();
        match &step.event {
            Event::Tick(Tick::Propose) => self.put(step),
            Event::Tick(Tick::Read(known)) => {
                // The client asks for the last write that any client has been told of.
                let key = self.applied_keys.get(known).map_or("x", String::as_str);
                self.lines.push(format!("get {key} to {server}"));
            }
            Event::Fault(_) => self.restart(server),
            _ => {
                let line = |input| Fault::Step(server, input).to_string();
                self.lines.extend(inputs(step).into_iter().map(line));
            }
        }
        let state = describe_state(step.after.raft());
        self.lines.push(format!("expect {server} has {state}"));

        let applied = step.before.applied.next()..=step.after.applied;
        let entries = step.after.raft().log().entries().iter();
        for entry in entries.filter(|entry| applied.contains(&entry.id.index)) {
            self.apply(server, entry);
        }
    }

    fn put(&mut self, step: &ModelStep) {
        let server = step.server();
        let write = raftlab_actors::value(server, step.before.proposed + 1).to_string();
        let (key, value) = write.split_once('=').unwrap_or_default();
        self.lines
            .push(format!("put {key} {value} to {server} as {write}"));

        if !self.keys.iter().any(|known| known == key) {
            self.keys.push(key.into());
        }
        if step.after.proposed > step.before.proposed
            && let Some(entry) = step.after.raft().log().entries().last()
        {
            self.waiting.insert((server, entry.to_string()), write);
        }
    }

    fn restart(&mut self, server: ServerId) {
        self.waiting.retain(|(at, _), _| *at != server);
        self.lines.extend([
            // A peer that knows the new process drops what still arrives from the old one.
            "wait 100ms".into(),
            format!("kill {server}"),
            format!("start {server}"),
            // Until all have greeted each other again, the guard against lost data may drop a message of the new one.
            "wait 1100ms".into(),
        ]);
    }

    /// Notes that a server applies an entry. If that confirms a write, the next step waits until its client knows.
    fn apply(&mut self, server: ServerId, entry: &Entry) {
        if let Payload::Command(command) = &entry.payload
            && let Some((key, _)) = command.to_string().split_once('=')
        {
            let index = entry.id.index;
            self.applied_keys.entry(index).or_insert(key.into());
        }
        if let Some(write) = self.waiting.remove(&(server, entry.to_string())) {
            self.is_any_confirmed = true;
            self.lines.push(format!("expect {write} done {WITHIN}"));
        }
    }

    /// Lets the servers run freely, and reads all keys.
    fn end(&mut self) {
        self.lines
            .extend(["heal".into(), format!("expect leader {WITHIN}")]);
        for key in &self.keys {
            self.lines
                .extend([format!("get {key}"), format!("expect {key} done {WITHIN}")]);
        }
        // A run without a confirmed write would prove nothing.
        if !self.is_any_confirmed {
            self.lines
                .extend(["put end 1".into(), format!("expect end done {WITHIN}")]);
        }
    }
}

/// Returns the inputs with which a held server takes a step that needs no client and no restart.
fn inputs(step: &ModelStep) -> Vec<Step> {
    let raft = step.before.raft();
    let tick = match &step.event {
        Event::Deliver { from, message } => {
            let message = describe_message(message);
            return vec![Step::Deliver {
                from: *from,
                message,
            }];
        }
        Event::Tick(tick) => *tick,
        Event::Fault(_) => return Vec::new(),
    };
    match tick {
        Tick::Transfer(to) => vec![Step::Transfer(to)],
        Tick::Change(requested) => vec![Step::Change(requested.passed_to(raft))],
        _ => {
            let is_fired = |timer: &Timer| {
                let is_retry = tick == Tick::Retry && matches!(timer, Timer::Retry(_));
                is_retry || Event::from(&raftlab_core::Input::Timeout(*timer)) == step.event
            };
            raft.timers().filter(is_fired).map(Step::Timeout).collect()
        }
    }
}

/// Returns the flags that give servers the settings of a world.
fn flags(bounds: &Bounds) -> String {
    let features = bounds.features;
    let config = bounds.config(ServerId(1), None);
    let limits = config.limits();
    let mut flags = vec![
        format!("--pre-vote {}", features.pre_vote),
        format!("--check-quorum {}", features.check_quorum),
        format!("--message-entries {}", bounds.max_entries),
        format!(
            "--window-bytes {}..{}",
            limits.window_bytes_min, limits.window_bytes_max
        ),
    ];
    let rare = [
        (features.disregard_votes, "--disregard-votes true"),
        (features.reads == ReadMode::Log, "--read-mode log"),
        (bounds.disk_io == DiskIo::Inline, "--disk-io inline"),
    ];
    for (is_on, flag) in rare {
        flags.extend(is_on.then(|| flag.into()));
    }
    flags.join(" ")
}
