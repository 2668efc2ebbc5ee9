//! Records every counterexample with a disabled rule as journals. Validation must find what the checker found.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_checker::execution::{self, Execution};
use raftlab_checker::gallery;
use raftlab_checker::trace::Trace;
use raftlab_core::{Command, Durable, Input, NodeId, ReadId, Rule, Time, Timer};
use raftlab_judge::journals::{IncarnationId, Options, When, when};
use raftlab_model::{Bounds, Event, Fault, Server, Tick, Weakening};
use raftlab_node::journal::Journal;
use raftlab_node::replica::{Batch, DiskIo, Replica};
use raftlab_node::wal::Identity;

use super::world::{DIVERGED, VACUOUS, VERIFIED, VIOLATED, findings, grade, scratch, validate};

/// The servers of a trace, which record journals.
struct RecordedReplay {
    dir: PathBuf,
    bounds: Bounds,
    rule: Rule,
    clock: Arc<AtomicU64>,
    killed: BTreeSet<IncarnationId>,
    running: BTreeMap<NodeId, (Replica, Journal)>,
    /// Batch that each server's disk is writing.
    writing: BTreeMap<NodeId, Batch>,
}

impl RecordedReplay {
    fn start(&mut self, id: NodeId, disk: Durable) {
        let clock = Arc::clone(&self.clock);
        let true_time = move || clock.load(Ordering::Relaxed);
        let identity = Identity { cluster: 7, server: id };
        let (journal, recorder) = Journal::create_with_clock(&self.dir, identity, true_time).unwrap();
        let (config, observer) = (self.bounds.config(id, Some(self.rule)), Some(Box::new(recorder) as _));
        let (replica, _) = Replica::recover(config, disk, DiskIo::Parallel, observer);
        self.running.insert(id, (replica, journal));
        self.start_write(id);
    }

    fn crash(&mut self, id: NodeId, disk: Durable) {
        let (_replica, journal) = self.running.remove(&id).unwrap();
        self.writing.remove(&id);
        self.killed.insert((id, journal.incarnation()));
        drop(journal);
        self.start(id, disk);
    }

    fn step(&mut self, id: NodeId, input: Input) {
        let now = Time(0);
        drop(self.running.get_mut(&id).unwrap().0.step(now, input));
        self.start_write(id);
    }

    /// Starts the next batch as soon as the disk is free. Later writes wait for another sync, as in the model.
    fn start_write(&mut self, id: NodeId) {
        if let Some(batch) = self.running.get_mut(&id).unwrap().0.batch() {
            self.writing.insert(id, batch);
        }
    }

    fn sync(&mut self, id: NodeId) {
        let (replica, _) = self.running.get_mut(&id).unwrap();
        if let Some(batch) = self.writing.remove(&id) {
            drop(replica.finish(Time(0), batch.write(|_| Ok::<(), ()>(())).unwrap()));
        }
        self.start_write(id);
    }

    /// Makes an event of the model happen to the recorded server.
    fn replay_event(&mut self, id: NodeId, event: &Event, before: &Server, after: &Server) {
        self.clock.fetch_add(1, Ordering::Relaxed);
        match event {
            Event::Fault(Fault::Crash { .. }) => return self.crash(id, after.disk.clone()),
            Event::Tick(Tick::Sync) => self.sync(id),
            event => self.step(id, input(id, event, before, after)),
        }
        // If the model's disk is synced, this one must be synced, too.
        while after.is_synced() && self.running[&id].0.raft() != &after.raft {
            let previous = self.running[&id].0.raft().clone();
            self.sync(id);
            assert_ne!(*self.running[&id].0.raft(), previous, "{id} does not reach the state {after}");
        }
        if after.is_synced() {
            self.sync(id);
        }
        assert_eq!(*self.running[&id].0.raft(), after.raft, "{event:?} at {id}");
    }
}

fn input(id: NodeId, event: &Event, before: &Server, after: &Server) -> Input {
    let letter = char::from(b'a' + u8::try_from(id.0 - 1).unwrap());
    match event {
        Event::Deliver { from, message } => Input::Receive { from: *from, message: message.clone() },
        Event::Tick(Tick::Election) => Input::Timeout(Timer::Election),
        Event::Tick(Tick::Heartbeat) => Input::Timeout(Timer::Heartbeat),
        Event::Tick(Tick::Retry) => Input::Timeout(Timer::Retry),
        Event::Tick(Tick::Contact) => Input::Timeout(Timer::LeaderContact),
        Event::Tick(Tick::Quorum) => Input::Timeout(Timer::Quorum),
        Event::Tick(Tick::Abandon) => Input::Timeout(Timer::Transfer),
        Event::Tick(Tick::Transfer(to)) => Input::Transfer(*to),
        Event::Tick(Tick::Change(request)) => Input::Reconfigure(request.change()),
        Event::Tick(Tick::Propose) => {
            Input::Propose(Command::new(format!("{letter}{}", before.proposed + 1).as_bytes()))
        }
        Event::Tick(Tick::Read(known)) => Input::Read(ReadId(known.0)),
        Event::Tick(Tick::Compact) => {
            let state = Arc::clone(&after.raft.snapshot().unwrap().state);
            Input::Compact { through: before.applied, state }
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
        writing: BTreeMap::new(),
    };
    for server in execution.initial.servers() {
        replay.start(server.raft.id(), Durable::default());
    }
    for (at, step) in execution.steps.iter().enumerate() {
        if let Some((id, event)) = &step.at {
            let (before, after) =
                (execution::server(execution.before(at), *id), execution::server(&step.after, *id));
            replay.replay_event(*id, event, before, after);
        }
    }
    for (_, (_, journal)) in replay.running {
        journal.close().unwrap();
    }
    (dir, Options { killed: replay.killed, ..Options::default() })
}

#[test]
fn violations_found_by_the_checker_are_found_in_journals() {
    let (mut counts, mut silent) = (BTreeMap::new(), Vec::new());
    for gallery::Counterexample { name, trace, .. } in gallery::all() {
        let trace = Trace::parse(trace).unwrap();
        let setup = trace.setup().unwrap();
        let (Some(Weakening::Rule(rule)), Some(property)) = (setup.weakening, setup.focus) else { continue };
        // Skip worlds with leases, which need the model's clocks, and properties that validation does not
        // check.
        if matches!(when(property), When::Never(_)) || setup.bounds.lease().is_some() {
            continue;
        }
        let execution = trace.replay().unwrap();
        let (dir, options) = record(name, &execution, &setup.bounds, rule);
        let on = validate(&dir, &options);
        let off = validate(&dir, &Options { without: Some(rule), ..options });
        let found: Vec<_> = off.findings.iter().filter_map(|finding| finding.property).collect();
        assert!(found.contains(&property.name), "{name}: {} is not among {}", property.name, findings(&off));
        assert_eq!(grade(&off), VIOLATED, "{name}");
        match grade(&on) {
            DIVERGED => {}
            // The model's snapshots do not match the state machine of real processes.
            VIOLATED if setup.bounds.max_compactions > 0 => {}
            VERIFIED | VACUOUS => silent.push(*name),
            _ => panic!("{name}: {}", findings(&on)),
        }
        *counts.entry(property.name).or_insert(0) += 1;
    }
    // A wrong matchIndex shows only in the leader's next message, and the trace ends before that.
    assert_eq!(silent, ["match-never-falls"]);
    let names: Vec<_> = counts.keys().copied().collect();
    let count: u32 = counts.values().sum();
    assert!(count >= 30 && names.len() >= 12, "{count} traces violate {names:?}");
}
