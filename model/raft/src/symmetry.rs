//! Symmetry: servers are interchangeable.
//!
//! If all names are permuted, each server does what the server that had its name did before. States that differ only
//! by such a permutation form an *orbit*, and a search needs to visit only one state of each orbit.
//!
//! This file and the core's `rename.rs` define what a name is. `tests/symmetry.rs` checks that nothing else
//! distinguishes servers: no rule, no host bug, no property and no iteration order. Budgets count the causes of all
//! servers together. Of the armed events, only leadership transfers and configuration changes contain names.
//!
//! If some servers form the initial cluster and others join later, only servers of the same kind are interchangeable.

use std::collections::VecDeque;
use std::sync::Arc;

use raftlab_core::{Command, Config, Message, Names, NodeId};
use stateright::actor::{Envelope, Id, Network, Timers};

use crate::adapter::{ServerActor, actor_id, node};
use crate::event::{Event, Tick};
use crate::server::{CommitQuorum, Ghosts, Server};
use crate::snapshot;
use crate::state_machine;
use crate::weakening::Weakening;

/// A permutation of the servers' names.
#[derive(Clone, Debug)]
pub struct Renaming {
    /// New names of `n1`, `n2` and so on.
    new: Box<[NodeId]>,
    /// Configurations of `n1`, `n2` and so on, at the first start and after a restart. Renaming does not change them.
    configs: Arc<[[Arc<Config>; 2]]>,
}

/// Returns whether servers are interchangeable if they have the defect `way`: a disabled rule or a host bug.
///
/// They always are so far, because every weakening affects all servers alike. One that singles out a server must
/// return `false` here.
pub fn is_sound_for(way: Option<Weakening>) -> bool {
    match way {
        None | Some(Weakening::Rule(_) | Weakening::HostBug(_)) => true,
    }
}

impl Renaming {
    /// Returns all n! renamings of these servers. The first one changes nothing.
    pub fn all(servers: &[ServerActor]) -> Vec<Renaming> {
        let configs = configs(servers);
        let names: Vec<_> = configs.iter().map(|[config, _]| config.id()).collect();
        let all = permutations(&names).into_iter();
        all.map(|new| Renaming { new: new.into(), configs: Arc::clone(&configs) }).collect()
    }

    /// Returns the renaming that gives each server the name that belongs to its new position. `positions` holds the new
    /// position of each server, from 0.
    pub fn of(servers: &[ServerActor], positions: &[usize]) -> Renaming {
        let configs = configs(servers);
        Renaming { new: positions.iter().map(|&position| configs[position][0].id()).collect(), configs }
    }

    /// Returns the new name of server `id`. A name that belongs to none of the servers stays.
    pub fn node(&self, id: NodeId) -> NodeId {
        self.new.get(usize::from(actor_id(id))).copied().unwrap_or(id)
    }

    /// Returns the new id of an actor.
    pub fn actor(&self, id: Id) -> Id {
        actor_id(self.node(node(id)))
    }

    /// Returns a server under its new name, with all names that it knows renamed too. In the renamed world, it also
    /// has to move to the position of its new name: see [`permuted`](Renaming::permuted).
    #[must_use]
    pub fn server(&self, server: &Server) -> Server {
        let new = self.node(server.raft.id());
        let [first, restarted] = &self.configs[usize::from(actor_id(new))];
        let has_restarted = server.raft.config().features() == restarted.features();
        server.renamed(Arc::clone(if has_restarted { restarted } else { first }), self)
    }

    /// Returns a message with its names replaced.
    #[must_use]
    pub fn message(&self, message: &Message) -> Message {
        message.renamed(self)
    }

    /// Returns the network with all names replaced.
    pub(crate) fn network(&self, network: &Network<Message>) -> Network<Message> {
        let envelope = |Envelope { src, dst, msg }: &Envelope<_>| Envelope {
            src: self.actor(*src),
            dst: self.actor(*dst),
            msg: self.message(msg),
        };
        let queue = |((src, dst), queue): (&(Id, Id), &VecDeque<_>)| {
            let messages = queue.iter().map(|message| self.message(message)).collect();
            ((self.actor(*src), self.actor(*dst)), messages)
        };
        match network {
            Network::UnorderedDuplicating(set, last) => {
                Network::UnorderedDuplicating(set.iter().map(envelope).collect(), last.as_ref().map(envelope))
            }
            Network::UnorderedNonDuplicating(bag) => {
                Network::UnorderedNonDuplicating(bag.iter().map(|(sent, n)| (envelope(sent), *n)).collect())
            }
            Network::Ordered(queues) => Network::Ordered(queues.iter().map(queue).collect()),
        }
    }

    /// Returns the event that happens to the renamed server when `event` happens to the original.
    #[must_use]
    pub fn event(&self, event: &Event) -> Event {
        match event {
            Event::Deliver { from, message } => {
                Event::Deliver { from: self.node(*from), message: self.message(message) }
            }
            Event::Tick(tick) => Event::Tick(self.tick(*tick)),
            Event::Fault(fault) => Event::Fault(*fault),
        }
    }

    /// Returns `tick` with the server names in it replaced.
    #[must_use]
    pub fn tick(&self, tick: Tick) -> Tick {
        match tick {
            Tick::Transfer(to) => Tick::Transfer(self.node(to)),
            Tick::Change(change) => Tick::Change(change.renamed(|id| self.node(id))),
            without_names => without_names,
        }
    }

    pub(crate) fn timers(&self, timers: &Timers<Tick>) -> Timers<Tick> {
        let mut renamed = Timers::new();
        for tick in timers.iter() {
            renamed.set(self.tick(*tick));
        }
        renamed
    }

    /// Takes one item per server, starting with `n1`, and returns them in the order of the new names.
    ///
    /// # Panics
    ///
    /// If the number of items differs from the number of servers.
    #[must_use]
    pub fn permuted<T>(&self, each: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut placed: Vec<_> = self.new.iter().zip(each).collect();
        assert_eq!(placed.len(), self.new.len(), "one item per server");
        placed.sort_by_key(|(new, _)| **new);
        placed.into_iter().map(|(_, one)| one).collect()
    }
}

impl Names for Renaming {
    fn node(&self, id: NodeId) -> NodeId {
        Renaming::node(self, id)
    }

    fn command(&self, command: &Command) -> Command {
        state_machine::renamed_value(command, |proposer| self.node(proposer))
    }

    fn state(&self, state: &[u8]) -> Arc<[u8]> {
        snapshot::renamed(state, |id| self.node(id)).into()
    }
}

impl Server {
    /// Returns the same server under its new name, with the configuration of that name.
    ///
    /// The explanation of a violated property keeps the old names. It is not part of the state (see
    /// [`StepViolation`](crate::StepViolation)), and traces take it from a step that really happened.
    #[must_use]
    pub fn renamed(&self, config: Arc<Config>, names: &impl Names) -> Server {
        let Server {
            raft,
            disk,
            writing,
            queue,
            applied,
            machine,
            ghosts,
            postponed: held,
            clock,
            proposed,
            violation: broken,
        } = self;
        let held = held.as_ref().map(|(from, message)| (names.node(*from), message.renamed(names)));
        Server {
            raft: raft.renamed(config, names),
            disk: disk.renamed(names),
            writing: writing.as_ref().map(|batch| batch.renamed(names)),
            queue: queue.renamed(names),
            applied: *applied,
            machine: machine.as_ref().map(|machine| machine.renamed(names)),
            ghosts: ghosts.renamed(names),
            postponed: held,
            clock: *clock,
            proposed: *proposed,
            violation: broken.clone(),
        }
    }
}

impl Ghosts {
    fn renamed(&self, names: &impl Names) -> Ghosts {
        let Ghosts {
            led_terms: led,
            applied,
            committed_in,
            highest_commit: known,
            commit_quorums: counted,
            misapplied,
            has_unsent,
            reads_answered: answered,
            stale,
        } = self;
        Ghosts {
            led_terms: led.clone(),
            applied: applied.iter().map(|entry| entry.renamed(names)).collect(),
            committed_in: committed_in.clone(),
            highest_commit: *known,
            commit_quorums: counted.iter().map(|counted| counted.renamed(names)).collect(),
            misapplied: misapplied.as_ref().map(|entry| entry.renamed(names)),
            has_unsent: *has_unsent,
            reads_answered: *answered,
            stale: *stale,
        }
    }
}

impl CommitQuorum {
    fn renamed(&self, names: &impl Names) -> CommitQuorum {
        let CommitQuorum { from, to, members } = self;
        CommitQuorum { from: *from, to: *to, members: members.renamed(names) }
    }
}

fn configs(servers: &[ServerActor]) -> Arc<[[Arc<Config>; 2]]> {
    servers.iter().map(|server| server.configs().map(Arc::clone)).collect()
}

/// Returns all orders of `items`, starting with the given one.
fn permutations<T: Copy>(items: &[T]) -> Vec<Vec<T>> {
    if items.is_empty() {
        return vec![Vec::new()];
    }
    let mut all = Vec::new();
    for (at, first) in items.iter().enumerate() {
        let rest = [&items[..at], &items[at + 1..]].concat();
        all.extend(permutations(&rest).into_iter().map(|rest| [&[*first][..], &rest].concat()));
    }
    all
}
