//! A small system that uses ids everywhere: in states, messages, timers, choices, storage, and the history.
//!
//! Every player greets all others. A player that receives a greeting chooses randomly between itself and the sender,
//! stores the choice, and votes for it. The player that receives the vote removes it when a timer named after the
//! voter fires.

use std::borrow::Cow;
use std::collections::BTreeSet;

use stateright::actor::{
    Actor, ActorModel, Id, LossyNetwork, Network, Out, model_peers, model_timeout,
};
use stateright::{Expectation, Rewrite, RewritePlan};

/// Name of the property that fails after six steps: each of two players is greeted, chooses, and has its vote delivered.
pub const FEW_VOTES: &str = "at most one vote";

/// A player.
#[derive(Clone, Debug)]
pub struct Player {
    peers: Vec<Id>,
    /// True if the order of ids matters. Players are then not interchangeable.
    favours_low: bool,
}

/// State of a player.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    /// Player that this one chose.
    pub favourite: Option<Id>,
    /// Players that voted for this one.
    pub votes: BTreeSet<Id>,
}

/// Messages between players.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// A greeting.
    Greeting,
    /// A vote from this player.
    Vote(Id),
}

/// Timer that removes the vote of this player.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Forget(pub Id);

/// All players that ever received a vote.
pub type History = BTreeSet<Id>;

/// The system.
pub type Lottery = ActorModel<Player, (), History>;

/// Creates a model with this many players.
pub fn lottery(players: usize, favours_low: bool, network: Network<Message>) -> Lottery {
    ActorModel::new((), History::new())
        .actors((0..players).map(|index| Player {
            peers: model_peers(index, players),
            favours_low,
        }))
        .init_network(network)
        .lossy_network(LossyNetwork::Yes)
        .max_crashes(1)
        .record_msg_in(|(), history, envelope| {
            let is_vote = matches!(envelope.msg, Message::Vote(_));
            (is_vote && !history.contains(&envelope.dst))
                .then(|| history.iter().copied().chain([envelope.dst]).collect())
        })
        .property(Expectation::Always, FEW_VOTES, |_, state| {
            state
                .actor_states
                .iter()
                .all(|player| player.votes.len() < 2)
        })
        .property(Expectation::Sometimes, "a vote", |_, state| {
            state
                .actor_states
                .iter()
                .any(|player| player.votes.len() == 1)
        })
}

impl Actor for Player {
    type Msg = Message;
    type State = State;
    type Timer = Forget;
    type Random = Id;
    type Storage = Id;

    fn on_start(&self, _: Id, stored: &Option<Id>, out: &mut Out<Self>) -> State {
        if stored.is_none() {
            out.broadcast(&self.peers, &Message::Greeting);
        }
        State {
            favourite: *stored,
            votes: BTreeSet::new(),
        }
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<State>,
        src: Id,
        message: Message,
        out: &mut Out<Self>,
    ) {
        match message {
            Message::Greeting if self.favours_low && src > id => {}
            Message::Greeting if state.favourite.is_none() => {
                out.choose_random("favourite", vec![id, src]);
            }
            Message::Greeting => {}
            Message::Vote(voter) => {
                state.to_mut().votes.insert(voter);
                out.set_timer(Forget(voter), model_timeout());
            }
        }
    }

    fn on_random(&self, id: Id, state: &mut Cow<State>, chosen: &Id, out: &mut Out<Self>) {
        state.to_mut().favourite = Some(*chosen);
        out.save(*chosen);
        out.send(*chosen, Message::Vote(id));
    }

    fn on_timeout(&self, _: Id, state: &mut Cow<State>, timer: &Forget, _: &mut Out<Self>) {
        state.to_mut().votes.remove(&timer.0);
    }
}

impl Rewrite<Id> for State {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        State {
            favourite: self.favourite.rewrite(plan),
            votes: self.votes.rewrite(plan),
        }
    }
}

impl Rewrite<Id> for Message {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        match self {
            Message::Greeting => Message::Greeting,
            Message::Vote(voter) => Message::Vote(voter.rewrite(plan)),
        }
    }
}

impl Rewrite<Id> for Forget {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        Forget(self.0.rewrite(plan))
    }
}
