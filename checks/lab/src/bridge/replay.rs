//! Replays one trace on real nodes, and checks the model's properties after each step.

use raftlab_check::story::{self, Change, Story};
use raftlab_core::{Command, Index, Message, NodeId, Raft};
use raftlab_model::{
    Bounds, Event, NO_PANIC, Property, Server, Setup, StepOutput, Tick, Weakening, catch_panic, panic_message,
};
use serde::Serialize;

use super::events::ModelEvent;
use super::stepped_node::{Impossible, SteppedNode};
use super::translation::Translation;

/// The result of one replay.
#[derive(Debug, Serialize)]
pub struct Replay {
    /// Steps that happened.
    pub steps: Vec<ReplayedStep>,
    /// Step at which the replay ended before the trace did, and the reason. `None` if it reached the end.
    pub end: Option<StepReason>,
    /// Violated properties, in order. Each is listed once.
    pub broken: Vec<Violation>,
}

/// One replayed step.
#[derive(Debug, Serialize)]
pub struct ReplayedStep {
    /// Event of the trace.
    pub event: String,
    /// State of the server after the step.
    pub state: String,
    /// Effects of the step, one per line.
    pub did: Vec<String>,
    /// Reasons for the server's decisions, one per line.
    pub because: Vec<String>,
}

/// A step, and an explanation of what happened there.
#[derive(Debug, Serialize)]
pub struct StepReason {
    /// Number of the step, from 1.
    pub step: usize,
    /// Explanation.
    pub why: String,
}

/// A violated property.
#[derive(Debug, Serialize)]
pub struct Violation {
    /// Name of the property.
    pub property: &'static str,
    /// Number of the step, from 1, or 0 for the initial state.
    pub step: usize,
    /// Explanation.
    pub why: String,
}

/// A message from a real node, and the same message in the model.
struct SentMessage {
    from: NodeId,
    to: NodeId,
    real: Message,
    model: Message,
}

/// The real nodes, and the network between them.
struct Cluster<'a> {
    nodes: Vec<SteppedNode>,
    translation: Translation,
    messages: Vec<SentMessage>,
    bounds: &'a Bounds,
    /// Last log index whose effect a client may have seen.
    known: Index,
    judged: Vec<&'static Property>,
    replay: Replay,
}

/// Replays a trace on real nodes with this weakening, if any, and checks the properties in `judged`. With a weakening,
/// the replay ends as soon as a node differs from the model.
///
/// # Errors
///
/// Fails if a node does not start.
pub fn replay(
    story: &Story,
    setup: &Setup,
    way: Option<Weakening>,
    judged: &[&'static Property],
) -> Result<Replay, Impossible> {
    let bounds = &setup.bounds;
    let translation = Translation::of(bounds, story);
    let nodes =
        bounds.ids().map(|id| SteppedNode::new(id, bounds, way, &translation)).collect::<Result<_, _>>()?;
    let mut cluster = Cluster {
        nodes,
        translation,
        messages: Vec::new(),
        bounds,
        known: Index(0),
        judged: judged.to_vec(),
        replay: Replay { steps: Vec::new(), end: None, broken: Vec::new() },
    };
    cluster.check(0, None);
    for (at, step) in story.steps.iter().enumerate() {
        // A step without a server changes only the network.
        let Some((id, event)) = &step.at else { continue };
        let result = catch_panic(|| cluster.step(at + 1, &step.label, *id, event));
        let end = match result {
            Ok(Ok(())) => None,
            Ok(Err(Impossible(why))) => Some(why),
            Err(panic) => {
                let why = format!("{id} panics: {}", panic_message(&*panic));
                cluster.record_violations(at + 1, vec![(NO_PANIC, why.clone())]);
                Some(why)
            }
        };
        let divergence = || way.and_then(|_| cluster.divergence(*id, story::server(&step.after, *id)));
        if let Some(why) = end.or_else(divergence) {
            cluster.replay.end = Some(StepReason { step: at + 1, why });
            break;
        }
    }
    Ok(cluster.replay)
}

impl Cluster<'_> {
    fn step(&mut self, at: usize, label: &str, id: NodeId, event: &Event) -> Result<(), Impossible> {
        let message = match event {
            Event::Deliver { from, message } => Some(self.sent_message(*from, id, message)?),
            _ => None,
        };
        if let Event::Tick(Tick::Read(known)) = event
            && *known > self.known
        {
            return Err(Impossible(format!("no client has seen the effect of index {known} yet")));
        }
        let known = self.known;
        let Some(node) = self.nodes.iter_mut().find(|node| node.id == id) else {
            return Err(Impossible(format!("there is no server {id}")));
        };
        let before = node.view.clone();
        let value = (*event == Event::Tick(Tick::Propose)).then(|| next_command(node));
        let context = ModelEvent { event, message: message.as_ref(), value: value.as_ref(), known };
        let effects = node.act(context, &mut self.translation)?;
        let done = node.translate(&effects, &self.translation);
        let now = node.view.clock.now;
        let (after, config) = (node.view.clone(), node.model_config());
        for ((to, real), (_, model)) in effects.sent.iter().zip(&done.sent) {
            let (real, model) = (real.clone(), model.clone());
            self.messages.push(SentMessage { from: id, to: *to, real, model });
        }
        self.known = self.known.max(self.last_seen_at(&after));
        self.record_step(label, event, (&before, &after), &done, effects.stopped.as_ref());
        let restarted = matches!(event, Event::Fault(fault) if fault.is_restart());
        let before = if restarted && effects.interrupted {
            let (raft, _) = Raft::recover(config, before.disk.clone());
            Server { raft, ..before }
        } else {
            before
        };
        self.check(at, Some((&before, &after, restarted)));
        self.advance_paused_clocks(now)
    }

    /// Advances the clocks of paused servers to `now`. The trace contains no clock ticks for them.
    fn advance_paused_clocks(&mut self, now: u32) -> Result<(), Impossible> {
        let event = Event::Tick(Tick::Clock);
        let context = ModelEvent { event: &event, message: None, value: None, known: self.known };
        for node in self.nodes.iter_mut().filter(|node| node.was_paused) {
            while !node.view.clock.stopped && node.view.clock.now < now {
                node.act(context, &mut self.translation)?;
            }
        }
        Ok(())
    }

    /// Returns the message that a real node sent and that corresponds to this message of the model.
    fn sent_message(&self, from: NodeId, to: NodeId, model: &Message) -> Result<Message, Impossible> {
        let is_same = |sent: &&SentMessage| sent.from == from && sent.to == to && sent.model == *model;
        let found = self.messages.iter().rev().find(is_same).map(|sent| sent.real.clone());
        found.ok_or_else(|| {
            let sent = raftlab_model::Sent { from, to, message: model };
            Impossible(format!("the real {from} never sent {sent}"))
        })
    }

    /// Returns the index of the last command that this server has applied: a client may have seen its effect. In a
    /// world without proposals, every applied entry counts, as in the model.
    fn last_seen_at(&self, server: &Server) -> Index {
        match self.bounds.max_proposals {
            0 => Index(server.ghosts.applied.len() as u64),
            _ => server.last_command(),
        }
    }

    fn record_step(
        &mut self,
        label: &str,
        event: &Event,
        (before, after): (&Server, &Server),
        done: &StepOutput,
        stopped: Option<&String>,
    ) {
        let because = story::why(before, event, after, done);
        let change = Change { event, before, after, done, why: &[] };
        let mut did = change.lines(self.bounds.max_config_changes > 0);
        did.extend(stopped.cloned());
        let state = after.to_string();
        self.replay.steps.push(ReplayedStep { event: label.to_string(), state, did, because });
    }

    /// Checks the properties of the current state, and those of the step that led to it.
    fn check(&mut self, at: usize, step: Option<(&Server, &Server, bool)>) {
        let servers: Vec<&Server> = self.nodes.iter().map(|node| &node.view).collect();
        let verdict = |property: &&'static Property| {
            let of_step = step.map_or(Ok(()), |(before, after, restarted)| {
                property.holds_of_step(before.observed(), after.observed(), restarted)
            });
            of_step.and_then(|()| property.holds(&servers)).err().map(|why| (property.name, why))
        };
        let broken = self.judged.iter().filter_map(verdict).collect();
        self.record_violations(at, broken);
    }

    fn record_violations(&mut self, step: usize, broken: Vec<(&'static str, String)>) {
        for (property, why) in broken {
            if self.replay.broken.iter().all(|known| known.property != property) {
                self.replay.broken.push(Violation { property, step, why });
            }
        }
    }

    /// Explains how a real node differs from the server in the model, if it does.
    fn divergence(&self, id: NodeId, expected: &Server) -> Option<String> {
        let real = &self.nodes.iter().find(|node| node.id == id)?.view.raft;
        let model = &expected.raft;
        let of = |raft: &Raft| (raft.term(), raft.voted_for(), story::role(raft.role()), raft.commit());
        // Snapshots are not compared: with some rules disabled, a node installs a snapshot that no server created.
        let same = of(real) == of(model) && real.log() == model.log();
        (!same).then(|| format!("the real {id} is {real}, but the model's is {model}"))
    }
}

/// Returns the next command that a client proposes at this server. `a1` is the first one at n1.
fn next_command(node: &mut SteppedNode) -> Command {
    node.view.proposed += 1;
    raftlab_model::value(node.id, node.view.proposed)
}
