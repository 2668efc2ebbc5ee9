//! A violation of one server, and its description. The sentences and the states are those of a cluster's executions.

use std::collections::BTreeMap;

use raftlab_actors::features::SHORTEST_LEASE;
use raftlab_actors::{self as model, Bounds, FEATURES, Fault, Kind, NO_PANIC, action};
use raftlab_common::format::{counted, grouped};
use raftlab_core::{
    Apply, Change, Command, Effects, Features, Input, Lease, Limits, Message, Output, ReadMode,
    ServerId, Span, Write,
};
use raftlab_traces::explain::{Weight, describe, explain};
use raftlab_traces::stream::{Origin, fields, informative, members, recent_state};
use raftlab_viewer::stream::{self, EntryKind, Meaning, ServerState, Stream};

use super::host::Host;
use super::{Broken, Event, FAR, LEASES, ME};

/// Maximum number of messages and other effects that one step lists.
const EFFECTS_MAX: usize = 6;

/// An execution of one server whose last step breaks something, or panics.
#[derive(Debug)]
pub struct StepsViolation {
    start: Host,
    /// Each event, with the server after it. A step that panics leaves the server as it was.
    steps: Vec<(Event, Host)>,
}

impl StepsViolation {
    /// Gives a server these events, up to the first that breaks something. Returns `None` if none does. Events that
    /// have no effect are left out.
    pub(super) fn replay(start: Host, events: &[Event]) -> Option<StepsViolation> {
        let mut violation = StepsViolation {
            start,
            steps: Vec::new(),
        };
        let mut events = events.iter();
        while violation.broken().is_empty() {
            let event = events.next()?;
            if let Some(next) = violation.end().after_or_panic(event) {
                violation.steps.push((event.clone(), *next));
            }
        }
        Some(violation)
    }

    /// Returns the properties, obligations and premises that the last step breaks.
    pub fn broken(&self) -> &[Broken] {
        &self.end().broken
    }

    /// Returns the number of steps.
    pub(super) fn length(&self) -> usize {
        self.steps.len()
    }

    /// Returns a measure of how hard the violation is to read: its steps, and then its numbers.
    pub(super) fn complexity(&self) -> (usize, u64) {
        let raft = self.end().raft();
        (self.length(), raft.term().0 + raft.log().last().index.0)
    }

    pub(super) fn start(&self) -> &Host {
        &self.start
    }

    pub(super) fn events(&self) -> Vec<Event> {
        self.steps.iter().map(|(event, _)| event.clone()).collect()
    }

    fn end(&self) -> &Host {
        self.before(self.steps.len())
    }

    /// Returns the server before the step with this index.
    fn before(&self, index: usize) -> &Host {
        index
            .checked_sub(1)
            .map_or(&self.start, |previous| &self.steps[previous].1)
    }

    /// Returns a cluster with the server's features, in which each kind of its events can happen.
    pub(super) fn world(&self) -> Bounds {
        let raft = self.end().raft();
        let log = raft.log();
        let has = |is_used: bool| u32::from(is_used);
        let mut bounds = Bounds {
            max_term: 2,
            max_proposals: 1,
            max_config_changes: has(log.changes().next().is_some()),
            max_compactions: has(raft.snapshot().is_some() || raft.incoming().is_some()),
            features: self.start.raft().config().features(),
            ..Bounds::default()
        };
        bounds.features.reads = in_ticks(bounds.features.reads);

        for (event, _) in &self.steps {
            let kind = match event {
                Event::Input(Input::Reconfigure(_)) => Kind::Change,
                Event::Input(input) => Kind::of(&action(ME, &input.into())),
                Event::Crash { .. } => Kind::Crash,
                Event::RestartWith(features) => {
                    bounds.restart_reads = Some(in_ticks(features.reads));
                    Kind::Crash
                }
                _ => continue,
            };
            if let Some(limit) = bounds.limit_mut(kind) {
                *limit = (*limit).max(1);
            }
        }
        bounds
    }

    /// Describes how the server starts, in a sentence.
    pub fn setting(&self) -> String {
        let config = self.start.raft().config();
        let place = match config.initial_membership().voters().len() {
            0 => "is about to join a cluster".into(),
            1 => "is the only voter".into(),
            voters => format!("is one of {voters} voters"),
        };

        let mut features = names_of(config.features());
        if *config.limits() != Limits::default() {
            features.push("small limits on messages and windows".into());
        }
        if features.is_empty() {
            format!("{ME} {place}.")
        } else {
            format!("{ME} {place}, with {}.", features.join(", "))
        }
    }

    /// Returns the steps as a stream, without the violation.
    pub fn stream(&self) -> Stream {
        let events = (0..self.steps.len()).map(|index| self.event(index));
        Stream {
            servers: vec![ME.to_string()],
            initial: state(&self.start),
            events: events.collect(),
            ..Stream::default()
        }
    }

    /// Describes the step with this index for the viewer: what happens, why the server reacts as it does, and its state
    /// afterwards.
    fn event(&self, index: usize) -> stream::Event {
        let (event, after) = &self.steps[index];
        let before = self.before(index);
        let is_faulty = !after.broken.is_empty();
        let has_panicked = after.broken.iter().any(|broken| broken.name == NO_PANIC);

        // The effects of a step are not stored, so repeat the step on a copy. A panic leaves no effects to explain.
        let mut because = Vec::new();
        let mut host = before.clone();
        if !has_panicked && let Some(input) = host.input_of(event) {
            let mut effects = Effects::default();
            host.feed(&input, |_, observed| effects = observed.clone());
            let output = host.take_output();

            let sent: Vec<_> = effects.messages().cloned().collect();
            let mut reasons = explain(
                before.raft(),
                &model::Event::from(&input),
                after.raft(),
                &sent,
            );
            // `explain` justifies a step by Raft's rules, which would mislead for a faulty step. It would also mislead
            // for a membership change, which the conversion to the model's event turns into another event. In both
            // cases, keep only the reasons that point out a violated rule.
            if is_faulty || matches!(input, Input::Reconfigure(_)) {
                reasons.retain(|reason| reason.weight == Weight::AgainstRule);
            }
            because = informative(&reasons);

            // For the faulty step, also list what the server has actually done.
            if is_faulty {
                because.extend(effects_in_words(&effects, &output));
            }
        }

        stream::Event {
            at: index as u64 + 1,
            server: Some(ME.to_string()),
            label: sentence(before, event),
            because,
            after: state(after),
            ..stream::Event::default()
        }
    }
}

/// Returns a way to read for a cluster, whose clocks count a few ticks. A longer lease stays the longer one.
fn in_ticks(reads: ReadMode) -> ReadMode {
    let ReadMode::Lease(lease) = reads else {
        return reads;
    };
    let extra = u64::from(lease.promise > LEASES[1].promise);
    ReadMode::Lease(Lease {
        promise: Span(SHORTEST_LEASE.promise.0 + extra),
        ..SHORTEST_LEASE
    })
}

fn state(host: &Host) -> BTreeMap<String, ServerState> {
    let describe = |_: &Command| (EntryKind::Command, "a command".to_string(), Meaning::Other);
    let state = recent_state(&host.as_server(), usize::MAX, describe);
    BTreeMap::from([(ME.to_string(), state)])
}

/// Says what happens to the server `host`.
fn sentence(host: &Host, event: &Event) -> String {
    let in_model = |event: model::Event| describe(ME, &event).1;
    let crash = |keep| {
        let of = host.pending().count();
        in_model(model::Event::Fault(Fault::Crash { keep, of }))
    };

    match event {
        Event::Input(Input::Receive { from, message }) => {
            format!(
                "{ME} receives {} from {from} ({})",
                message.body.name(),
                contents(message)
            )
        }
        Event::Input(Input::Reconfigure(Change::PromoteAfterRound { learner, through })) => {
            format!(
                "{ME} is asked to promote {learner} after a round of catching up, which had to reach index {through}"
            )
        }
        Event::Input(Input::Reconfigure(Change::To(next))) => {
            format!(
                "an operator asks {ME} to change to {}",
                members(next).in_words()
            )
        }
        Event::Input(Input::Reconfigure(change)) => format!("an operator asks {ME} to {change}"),
        Event::Input(Input::Compact { through, .. }) => {
            format!("{ME} has taken a snapshot up to index {through}")
        }
        Event::Input(input) => in_model(input.into()),
        Event::Group(members) => {
            let sentences: Vec<_> = members
                .iter()
                .map(|member| sentence(host, member))
                .collect();
            format!(
                "before {ME} sends or applies anything: {}",
                sentences.join("; ")
            )
        }

        Event::Sync => format!("the disk of {ME} finishes a batch of writes"),
        Event::Store => in_model(model::Event::Tick(model::Tick::Store)),
        Event::FailToStore => format!("the disk of {ME} fails to store a chunk of a snapshot"),
        Event::FailToSave => in_model(model::Event::Tick(model::Tick::FailSnapshot)),
        Event::Crash {
            written,
            keeps_applied: false,
        } => crash(*written),
        Event::Crash { written, .. } => format!(
            "{}, with a state machine that has survived",
            crash(*written)
        ),
        Event::RestartWith(features) => match &names_of(*features)[..] {
            [] => format!("{}, without any optional feature", crash(0)),
            names => format!("{}, now only with {}", crash(0), names.join(", ")),
        },

        Event::WaitUntil(time) => format!("the clock of {ME} advances to {} µs", grouped(time.0)),
        Event::SkipRounds => format!("{ME} finishes {} rounds of heartbeats", grouped(FAR)),
        Event::Settle => format!(
            "for several timeouts, the disk of {ME} works, and its followers accept all that it sends"
        ),
        Event::Burst(burst) => burst.to_string(),
    }
}

/// Lists the fields of a message, without its sender.
pub(super) fn contents(sent: &Message) -> String {
    let shown = fields(ME, sent)
        .into_iter()
        .filter(|field| field.origin != Origin::Transport);
    let parts: Vec<_> = shown
        .map(|field| format!("{} {}", field.name, field.value))
        .collect();
    parts.join(", ")
}

/// Says what the core has asked for in a step, and what the driver has passed to its host.
fn effects_in_words(effects: &Effects, output: &Output) -> Vec<String> {
    let mut lines = Vec::new();
    for write in effects.writes() {
        let record = match write {
            Write::Vote { .. } => "its term and vote".into(),
            Write::Log { after, .. } => format!("its log from index {}", after.next()),
            Write::Snapshot(_) => "its snapshot".into(),
            Write::Promise(span) => format!("that it promises no vote for {} µs", grouped(span.0)),
        };
        lines.push(format!("{ME} starts to write {record}"));
    }

    // A message of the core that is missing from the output is held back until the disk has finished.
    let words = |(to, sent): &(ServerId, Message)| {
        format!("{} to {to} ({})", sent.body.name(), contents(sent))
    };
    let held = effects
        .messages()
        .filter(|sent| !output.messages.contains(sent));
    lines.extend(
        output
            .messages
            .iter()
            .map(|sent| format!("{ME} sends {}", words(sent))),
    );
    lines.extend(
        held.map(|sent| format!("once its disk has finished, {ME} will send {}", words(sent))),
    );

    for chunk in &output.chunks_to_store {
        lines.push(format!(
            "{ME} stores a chunk (lastIncludedIndex {}, lastIncludedTerm {}, offset {}, data {}, members {})",
            chunk.last.index,
            chunk.last.term,
            chunk.offset,
            counted(chunk.data.len(), "byte"),
            members(&chunk.membership).in_words()
        ));
    }
    for chunk in &output.chunks_to_send {
        let size = counted(chunk.length, "byte");
        lines.push(format!(
            "{ME} sends {} {size} of its snapshot, from offset {}",
            chunk.to, chunk.offset
        ));
    }

    lines.extend(output.apply.iter().map(|work| match work {
        Apply::Restore(snapshot) => format!(
            "{ME} restores its state machine as of index {}",
            snapshot.last.index
        ),
        Apply::Entry(entry) => format!("{ME} applies entry {}", entry.id.index),
        Apply::Read(read) => format!("{ME} answers a read at index {}", read.index),
        Apply::TakeSnapshot(index) => format!("{ME} starts a snapshot up to index {index}"),
    }));

    // The summary takes a line itself, so it is used only if it replaces at least two.
    if lines.len() > EFFECTS_MAX + 1 {
        let omitted = lines.split_off(EFFECTS_MAX).len();
        lines.push(format!("… and {omitted} more"));
    }
    lines
}

/// Names the optional features that are on.
fn names_of(mut features: Features) -> Vec<String> {
    let switches = FEATURES.iter().filter(|(_, flag)| *flag(&mut features));
    let mut names: Vec<_> = switches.map(|(name, _)| name.to_string()).collect();
    match features.reads {
        ReadMode::Index => {}
        ReadMode::Log => names.push("reads through the log".into()),
        ReadMode::Lease(lease) => names.push(format!(
            "leases that rest on promises of {} µs, less {} µs for clock drift",
            grouped(lease.promise.0),
            lease.drift.0
        )),
    }
    names
}
