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

use raftlab_common::sort::sort_short_by_key;
use raftlab_core::{Command, Config, Message, Names, ServerId};
use smallvec::SmallVec;
use stateright::actor::{Envelope, Id, Network, Timers};

use crate::adapter::{ServerActor, actor_id, server_id};
use crate::event::Tick;
use crate::server::{CommitQuorum, Ghosts, Misapplied, Server};
use crate::snapshot;
use crate::state_machine;

/// A permutation of the servers' names.
#[derive(Clone, Debug)]
pub struct Renaming<'a> {
    /// New names of `n1`, `n2` and so on.
    new: SmallVec<ServerId, 8>,
    /// Actors of `n1`, `n2` and so on. A renamed server takes the configuration of its new name from here.
    servers: &'a [ServerActor],
}

impl<'a> Renaming<'a> {
    /// Returns the renaming that gives each server the name that belongs to its new position. `positions` holds the new
    /// position of each server, from 0.
    pub fn of(servers: &'a [ServerActor], positions: &[usize]) -> Renaming<'a> {
        let name_at = |&position: &usize| server_id(Id::from(position));
        Renaming {
            new: positions.iter().map(name_at).collect(),
            servers,
        }
    }

    /// Returns the new name of server `id`. A name that belongs to none of the servers stays.
    pub fn id(&self, id: ServerId) -> ServerId {
        self.new
            .get(usize::from(actor_id(id)))
            .copied()
            .unwrap_or(id)
    }

    /// Returns the new id of an actor.
    pub fn actor(&self, id: Id) -> Id {
        actor_id(self.id(server_id(id)))
    }

    /// Returns a server under its new name, with all names that it knows renamed too. In the renamed world, it also
    /// has to move to the position of its new name: see [`permuted`](Renaming::permuted).
    #[must_use]
    pub fn server(&self, server: &Server) -> Server {
        let new = self.id(server.raft().id());
        let [first, restarted] = self.servers[usize::from(actor_id(new))].configs();
        let has_restarted = server.raft().config().features() == restarted.features();
        let config = if has_restarted { restarted } else { first };
        server.renamed(Arc::clone(config), self)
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
            Network::UnorderedDuplicating(set, last) => Network::UnorderedDuplicating(
                set.iter().map(envelope).collect(),
                last.as_ref().map(envelope),
            ),
            Network::UnorderedNonDuplicating(bag) => Network::UnorderedNonDuplicating(
                bag.iter()
                    .map(|(sent, count)| (envelope(sent), *count))
                    .collect(),
            ),
            Network::Ordered(queues) => Network::Ordered(queues.iter().map(queue).collect()),
        }
    }

    /// Returns `tick` with the server names in it replaced.
    #[must_use]
    pub fn tick(&self, tick: Tick) -> Tick {
        match tick {
            Tick::Transfer(to) => Tick::Transfer(self.id(to)),
            Tick::RetryOne(follower) => Tick::RetryOne(self.id(follower)),
            Tick::Change(change) => Tick::Change(change.renamed(|id| self.id(id))),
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
    pub fn permuted<T>(&self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut placed: Vec<_> = self.new.iter().zip(items).collect();
        assert_eq!(placed.len(), self.new.len(), "one item per server");
        sort_short_by_key(&mut placed, |(new, _)| **new);
        placed.into_iter().map(|(_, item)| item).collect()
    }
}

impl Names for Renaming<'_> {
    fn id(&self, id: ServerId) -> ServerId {
        Renaming::id(self, id)
    }

    fn command(&self, command: &Command) -> Command {
        state_machine::renamed_value(command, |proposer| self.id(proposer))
    }

    fn state(&self, state: &[u8]) -> Arc<[u8]> {
        snapshot::renamed(state, |id| self.id(id)).into()
    }
}

impl Server {
    /// Returns the same server under its new name, with the configuration of that name.
    ///
    /// The explanation of a violated property keeps the old names. It is not part of the state (see
    /// [`StepViolation`](crate::StepViolation)), and traces take it from a step that really happened.
    #[must_use]
    pub fn renamed(&self, config: Arc<Config>, names: &impl Names) -> Server {
        let postponed = self.postponed.as_ref();
        Server {
            driver: self.driver.renamed(config, names),
            disk: self.disk.renamed(names).into(),
            writing: self.writing.as_ref().map(|batch| batch.renamed(names)),
            received: self.received.renamed(names),
            saving: self.saving,
            group: self.group,
            applied: self.applied,
            machine: self.machine.as_ref().map(|machine| machine.renamed(names)),
            ghosts: self.ghosts.renamed(names).into(),
            postponed: postponed.map(|(from, message)| (names.id(*from), message.renamed(names))),
            clock: self.clock,
            proposed: self.proposed,
            violation: self.violation.clone(),
        }
    }
}

impl Ghosts {
    fn renamed(&self, names: &impl Names) -> Ghosts {
        Ghosts {
            led_terms: self.led_terms.clone(),
            applied: self
                .applied
                .iter()
                .map(|entry| entry.renamed(names))
                .collect(),
            committed_in: self.committed_in.clone(),
            highest_commit: self.highest_commit,
            commit_quorums: self
                .commit_quorums
                .iter()
                .map(|quorum| quorum.renamed(names))
                .collect(),
            misapplied: self.misapplied.as_ref().map(|mistake| match mistake {
                Misapplied::Replaced { entry, earlier } => Misapplied::Replaced {
                    entry: entry.renamed(names),
                    earlier: earlier.renamed(names),
                },
                Misapplied::OutOfOrder { .. } | Misapplied::UnknownSnapshot(_) => mistake.clone(),
            }),
            reads_answered: self.reads_answered,
            stale: self.stale,
            open_reads: self.open_reads.clone(),
        }
    }
}

impl CommitQuorum {
    fn renamed(&self, names: &impl Names) -> CommitQuorum {
        let CommitQuorum { from, to, members } = self;
        CommitQuorum {
            from: *from,
            to: *to,
            members: members.renamed(names),
        }
    }
}
