//! Records every counterexample with a disabled rule as journals. Validation must find what the checker found.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_actors::{Bounds, Disk, Event, Fault, Group, Received, Server, Tick, Weakening};
use raftlab_core::{
    Batch, Command, DiskIo, Durable, Input, ReadId, Rule, ServerId, Snapshot, Time, Timer,
};
use raftlab_judge::journals::{IncarnationId, Options, When, when};
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery;
use raftlab_traces::trace::Trace;

use super::helpers::{DIVERGED, PASSED, VACUOUS, VIOLATED, findings, grade, scratch, validate};
use crate::recorded_driver::RecordedDriver;

/// The servers of a trace, which record journals.
struct RecordedReplay {
    dir: PathBuf,
    bounds: Bounds,
    rule: Rule,
    clock: Arc<AtomicU64>,
    killed: BTreeSet<IncarnationId>,
    running: BTreeMap<ServerId, Process>,
}

/// A recorded server, with a host like that of the model.
struct Process {
    server: RecordedDriver,
    /// Batch that the disk is writing.
    writing: Option<Batch>,
    received: Received,
}

impl RecordedReplay {
    fn start(&mut self, id: ServerId, disk: Durable) {
        let clock = Arc::clone(&self.clock);
        let config = self.bounds.config(id, Some(self.rule));
        let server = RecordedDriver::start(&self.dir, config, disk, DiskIo::Parallel, move || {
            clock.load(Ordering::Relaxed)
        });
        let mut process = Process {
            server,
            writing: None,
            received: Received::default(),
        };
        process.carry_out(self.bounds.disk);
        self.running.insert(id, process);
    }

    /// Makes an event of the model happen to the recorded server `id`. `before` and `after` are the model's states of
    /// that server around the event. The recorded core must end up in the same state as the model's.
    fn replay_event(&mut self, id: ServerId, event: &Event, before: &Server, after: &Server) {
        self.clock.fetch_add(1, Ordering::Relaxed);
        if let Event::Fault(Fault::Crash { .. }) = event {
            let crashed = self.running.remove(&id).unwrap();
            self.killed
                .insert((id, crashed.server.journal.incarnation()));
            return self.start(id, Durable::clone(&after.disk));
        }

        // Translate the event into inputs of the core. In the model, one event fires the retry timers of all followers.
        let process = self.running.get_mut(&id).unwrap();
        let inputs = match event {
            Event::Tick(Tick::Sync) => Vec::from_iter(process.sync()),
            Event::Tick(Tick::Store) => Vec::from_iter(process.received.store()),
            Event::Tick(Tick::FailSnapshot) => Vec::from_iter(process.received.fail()),
            Event::Tick(Tick::Group) => Vec::new(),
            Event::Tick(Tick::Retry) => before
                .raft()
                .timers()
                .filter(|timer| matches!(timer, Timer::Retry(_)))
                .map(Input::Timeout)
                .collect(),
            event => vec![input(id, event, before, after)],
        };

        for input in inputs {
            process.server.step(Time(0), input);
        }

        // `Tick::Group` makes the model's host pass in two inputs before it takes an output. Wait for both here, too.
        if after.group == Group::None {
            process.carry_out(self.bounds.disk);
        }
        assert_eq!(
            process.server.driver.raft(),
            after.raft(),
            "{event:?} at {id}"
        );
    }
}

impl Process {
    fn carry_out(&mut self, disk: Disk) {
        loop {
            let output = self.server.output();
            self.writing = output.batch.or(self.writing.take());
            self.received.add(output.chunks_to_store);

            // An atomic disk finishes at once. A buffered one waits for the steps of the trace.
            let mut inputs = Vec::new();
            if disk == Disk::Atomic {
                inputs.extend(self.sync());
                inputs.extend(self.received.store());
            }
            if inputs.is_empty() {
                return;
            }
            for input in inputs {
                self.server.step(Time(0), input);
            }
        }
    }

    fn sync(&mut self) -> Option<Input> {
        self.writing.take()?.write(|_| Ok::<(), ()>(())).ok()
    }
}

fn input(id: ServerId, event: &Event, before: &Server, after: &Server) -> Input {
    let key = ['x', 'y', 'z', 'u', 'v'][usize::try_from(id.0 - 1).unwrap()];
    match event {
        Event::Deliver { from, message } => Input::Receive {
            from: *from,
            message: message.clone(),
        },
        Event::Tick(Tick::Election) => Input::Timeout(Timer::Election),
        Event::Tick(Tick::Heartbeat) => Input::Timeout(Timer::Heartbeat),
        Event::Tick(Tick::Announce) => Input::Timeout(Timer::Commit),
        Event::Tick(Tick::Contact) => Input::Timeout(Timer::LeaderContact),
        Event::Tick(Tick::Quorum) => Input::Timeout(Timer::Quorum),
        Event::Tick(Tick::Abandon) => Input::Timeout(Timer::Transfer),
        Event::Tick(Tick::Transfer(to)) => Input::Transfer(*to),
        Event::Tick(Tick::Change(request)) => Input::Reconfigure(request.passed_to(before.raft())),
        Event::Tick(Tick::Propose) => Input::Propose(Command::new(
            format!("{key}={}", before.proposed + 1).as_bytes(),
        )),
        Event::Tick(Tick::Read(known)) => Input::Read(ReadId(known.0)),
        Event::Tick(Tick::Compact) => {
            let Snapshot {
                length, reference, ..
            } = Snapshot::clone(after.raft().snapshot().unwrap());
            Input::Compact {
                through: before.saving.unwrap_or(before.applied),
                length,
                reference,
            }
        }
        other => panic!("{other:?} is not an input of the core"),
    }
}

/// Records a trace. Returns the directory and the options for validation.
fn record(name: &str, execution: &Execution, bounds: &Bounds, rule: Rule) -> (PathBuf, Options) {
    let dir = scratch(&format!("trace-{name}"));
    let mut replay = RecordedReplay {
        dir: dir.clone(),
        bounds: bounds.clone(),
        rule,
        clock: Arc::default(),
        killed: BTreeSet::new(),
        running: BTreeMap::new(),
    };

    for server in execution.initial.servers() {
        replay.start(server.raft().id(), Durable::default());
    }
    for (index, step) in execution.steps.iter().enumerate() {
        if let Some((id, event)) = &step.at {
            let before = execution.before(index).server(*id);
            let after = step.after.server(*id);
            replay.replay_event(*id, event, before, after);
        }
    }
    for process in replay.running.into_values() {
        process.server.journal.close().unwrap();
    }

    let options = Options {
        killed: replay.killed,
        ..Options::default()
    };
    (dir, options)
}

/// Each counterexample in the gallery disables one rule and violates one property. Its journals are validated twice.
/// A replay without the rule must find the same violation. A replay with the rule must notice that the servers did not
/// follow it.
#[test]
fn violations_found_by_the_checker_are_found_in_journals() {
    let mut traces_by_property = BTreeMap::new();
    let mut unnoticed = Vec::new();
    for gallery::Counterexample { name, trace, .. } in gallery::all() {
        let trace = Trace::parse(trace).unwrap();
        let setup = trace.setup().unwrap();
        let (Some(Weakening::Rule(rule)), [property]) = (setup.weakening, &setup.focus[..]) else {
            continue;
        };

        // Skip worlds with leases, which need the model's clocks, and properties that validation never checks, or
        // checks only while no rule is disabled (`CoreStep`).
        if matches!(when(property), When::Never(_) | When::CoreStep)
            || setup.bounds.lease().is_some()
        {
            continue;
        }
        // This rule concerns only a state machine that is durable by itself, and recorded servers have none.
        if rule == Rule::AppliedEntriesSkipped {
            continue;
        }

        let execution = trace.replay().unwrap();
        let (dir, options) = record(name, &execution, &setup.bounds, rule);
        let with_rule = validate(&dir, &options);
        let without_rule = validate(
            &dir,
            &Options {
                without: Some(rule),
                ..options
            },
        );

        let found: Vec<_> = without_rule
            .findings
            .iter()
            .filter_map(|finding| finding.property)
            .collect();
        assert!(
            found.contains(&property.name),
            "{name}: {} is not among {}",
            property.name,
            findings(&without_rule)
        );
        assert_eq!(grade(&without_rule), VIOLATED, "{name}");

        match grade(&with_rule) {
            DIVERGED => {}
            // The model's snapshots do not match the state machine of real processes.
            VIOLATED if setup.bounds.max_compactions > 0 => {}
            PASSED | VACUOUS => unnoticed.push(*name),
            _ => panic!("{name}: {}", findings(&with_rule)),
        }
        *traces_by_property.entry(property.name).or_insert(0) += 1;
    }

    assert_eq!(
        unnoticed, [""; 0],
        "a journal shows that the rule was disabled"
    );

    // The skipped counterexamples must leave enough for the test to mean something.
    let names: Vec<_> = traces_by_property.keys().copied().collect();
    let count: u32 = traces_by_property.values().sum();
    assert!(
        count >= 30 && names.len() >= 12,
        "{count} traces violate {names:?}"
    );
}
