//! Raft's election without logs, as a stateright actor. Two examples explore it.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stateright::actor::{
    Actor, ActorModel, Id, Network, Out, majority, model_peers, model_timeout,
};
use stateright::{Rewrite, RewritePlan};

const SERVERS: usize = 3;

#[derive(Clone)]
pub struct Server;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct State {
    pub term: u32,
    /// The servers that have voted for this one in that term.
    votes: BTreeSet<Id>,
}

/// A message, with its term.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    RequestVote(u32),
    Vote(u32),
}

/// Returns a cluster without properties. Its terms grow without end.
pub fn cluster() -> ActorModel<Server> {
    ActorModel::new((), ())
        .actors(vec![Server; SERVERS])
        .init_network(Network::new_unordered_nonduplicating([]))
}

impl State {
    pub fn is_leader(&self) -> bool {
        self.votes.len() >= majority(SERVERS)
    }
}

impl Actor for Server {
    type Msg = Message;
    type State = State;
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, out: &mut Out<Self>) -> State {
        out.set_timer((), model_timeout());
        State::default()
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<State>, (): &(), out: &mut Out<Self>) {
        let state = state.to_mut();
        state.term += 1;
        state.votes = BTreeSet::from([id]);
        out.broadcast(
            &model_peers(id.into(), SERVERS),
            &Message::RequestVote(state.term),
        );
        out.set_timer((), model_timeout());
    }

    fn on_msg(
        &self,
        _: Id,
        state: &mut Cow<State>,
        from: Id,
        message: Message,
        out: &mut Out<Self>,
    ) {
        match message {
            // A server votes when it enters a term, and so only once in each.
            Message::RequestVote(term) if term > state.term => {
                let votes = BTreeSet::new();
                *state = Cow::Owned(State { term, votes });
                out.send(from, Message::Vote(term));
            }
            Message::Vote(term) if term == state.term => {
                state.to_mut().votes.insert(from);
            }
            _ => {}
        }
    }
}

// Symmetry needs the same state or message with other ids.

impl Rewrite<Id> for State {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> State {
        State {
            term: self.term,
            votes: self.votes.rewrite(plan),
        }
    }
}

impl Rewrite<Id> for Message {
    fn rewrite<S>(&self, _: &RewritePlan<Id, S>) -> Message {
        self.clone()
    }
}
