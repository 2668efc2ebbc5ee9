//! Term order for a protocol other than Raft: it finds what the full search finds, and notices each broken premise.

use std::borrow::Cow;

use raftlab_engine::{Error, Property, Reads, Reductions, Report, System, Terms, explore};
use stateright::Expectation;
use stateright::actor::{Actor, ActorModel, Id, Out, model_timeout};

const ACTORS: usize = 3;
const BALLOTS: u64 = 3;

/// A mistake in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// Keeps the premises, but lets two actors win a ballot.
    VotesTwice,
    BallotFalls,
    AnswersInOldBallot,
    RefusesWithoutEntering,
    KeepsVoteInNewBallot,
    CountsOldVotes,
}

/// An actor that asks the others to elect it in a ballot. One vote is enough.
pub struct Voter(Option<Flaw>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    ballot: u64,
    vote: Option<Id>,
    has_won: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    Ask(u64),
    Vote(u64),
}

impl Actor for Voter {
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
        out.set_timer((), model_timeout());
        if state.ballot < BALLOTS {
            *state.to_mut() = State {
                ballot: state.ballot + 1,
                vote: Some(id),
                has_won: false,
            };
            let others: Vec<_> = (0..ACTORS)
                .map(Id::from)
                .filter(|other| *other != id)
                .collect();
            out.broadcast(&others, &Message::Ask(state.ballot));
        } else if self.0 == Some(Flaw::BallotFalls) {
            *state.to_mut() = State::default();
        }
    }

    /// Handles a request for a vote, or a vote. A correct voter adopts a higher ballot, votes once in each ballot, and
    /// counts only the votes of its current ballot. Each `has(flaw)` adds one deliberate deviation from that.
    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<State>,
        from: Id,
        message: Message,
        out: &mut Out<Self>,
    ) {
        let has = |flaw| self.0 == Some(flaw);
        match message {
            // With this flaw, a winner answers a later ballot without adopting it.
            Message::Ask(ballot)
                if ballot > state.ballot && state.has_won && has(Flaw::RefusesWithoutEntering) =>
            {
                out.send(from, Message::Vote(0));
            }
            Message::Ask(ballot) if ballot >= state.ballot => {
                if ballot > state.ballot {
                    let vote = state.vote.filter(|_| has(Flaw::KeepsVoteInNewBallot));
                    *state.to_mut() = State {
                        ballot,
                        vote,
                        has_won: false,
                    };
                }

                // Even a voter that votes twice does not abandon its own candidacy.
                let may_vote = match state.vote {
                    None => true,
                    Some(vote) => vote == from || (vote != id && has(Flaw::VotesTwice)),
                };
                if may_vote {
                    state.to_mut().vote = Some(from);
                    let lag = u64::from(has(Flaw::AnswersInOldBallot));
                    out.send(from, Message::Vote(ballot - lag));
                }
            }
            // One vote is enough to win, for an actor that is a candidate in its current ballot.
            Message::Vote(ballot)
                if ballot == state.ballot
                    || (ballot < state.ballot && has(Flaw::CountsOldVotes)) =>
            {
                state.to_mut().has_won = state.vote == Some(id);
            }
            Message::Ask(_) | Message::Vote(_) => {}
        }
    }
}

pub struct Election(ActorModel<Voter>);

impl System for Election {
    type Actor = Voter;
    type Config = ();
    type History = ();

    fn model(&self) -> &ActorModel<Voter> {
        &self.0
    }

    fn properties(&self) -> Vec<Property<Election>> {
        let are_rivals = |a: &State, b: &State| a.has_won && b.has_won && a.ballot == b.ballot;
        let reads = Reads::Pair(Box::new(
            move |(_, a): (Id, &State), (_, b): (Id, &State)| !are_rivals(a, b),
        ));
        vec![Property {
            expectation: Expectation::Always,
            name: "one winner",
            reads,
        }]
    }

    fn has_boundary(&self) -> bool {
        false
    }

    fn remembers_last_message(&self) -> bool {
        false
    }

    fn terms(&self) -> Option<&dyn Terms<Voter>> {
        Some(self)
    }
}

impl Terms<Voter> for Election {
    fn of_state(&self, state: &State) -> u64 {
        state.ballot
    }

    fn of_message(&self, (Message::Ask(ballot) | Message::Vote(ballot)): &Message) -> u64 {
        *ballot
    }

    fn enter(&self, _: Id, state: &mut Cow<State>, ballot: u64, _: &mut Out<Voter>) {
        if state.ballot < ballot {
            *state.to_mut() = State {
                ballot,
                ..State::default()
            };
        }
    }
}

pub fn election(flaw: Option<Flaw>) -> Election {
    Election(ActorModel::new((), ()).actors((0..ACTORS).map(|_| Voter(flaw))))
}

fn explored(
    flaw: Option<Flaw>,
    reductions: Reductions,
    threads: usize,
) -> Result<Report<Election>, Error> {
    explore(&election(flaw))
        .reductions(reductions)
        .threads(threads)
        .run()
}

#[test]
fn a_correct_protocol_passes_with_far_fewer_states() {
    let [full, reduced] =
        [Reductions::default(), Reductions::ALL].map(|used| explored(None, used, 2).unwrap());
    assert!(full.is_complete() && reduced.is_complete() && reduced.discoveries.is_empty());
    assert_eq!(reduced.reductions, Reductions::ALL);
    assert!(
        reduced.progress.states * 20 < full.progress.states,
        "{:?}",
        (reduced.progress, full.progress)
    );
    assert_eq!(
        explored(None, Reductions::ALL, 1).unwrap().levels,
        reduced.levels
    );
}

#[test]
fn a_violation_has_a_real_path() {
    let [full, reduced] = [Reductions::default(), Reductions::ALL].map(|used| {
        let report = explored(Some(Flaw::VotesTwice), used, 1).unwrap();
        report
            .discovery("one winner")
            .expect("a violation")
            .path
            .len()
    });
    assert_eq!((full, reduced), (6, 6));
}

/// Flaws that break a premise, each with the start of its error.
pub const BROKEN_PREMISES: [(Flaw, &str); 5] = [
    (Flaw::BallotFalls, "an actor falls back from term 3"),
    (
        Flaw::AnswersInOldBallot,
        "an actor sends a message of another term",
    ),
    (
        Flaw::RefusesWithoutEntering,
        "an actor handles a message of a later term, but does not reach it",
    ),
    (
        Flaw::KeepsVoteInNewBallot,
        "a message has another result if its term was entered before",
    ),
    (
        Flaw::CountsOldVotes,
        "a message of an earlier term changes an actor",
    ),
];

#[test]
fn each_broken_premise_is_named() {
    for (flaw, expected) in BROKEN_PREMISES {
        let error = explored(Some(flaw), Reductions::ALL, 1).err();
        assert!(
            matches!(&error, Some(Error::NotOrdered(why)) if why.starts_with(expected)),
            "{flaw:?}: {error:?}"
        );
    }
}

#[test]
fn a_plain_model_is_not_reduced() {
    let model = ActorModel::new((), ()).actors((0..2).map(|_| Voter(None)));
    assert!(
        !explore(&model)
            .reductions(Reductions::ALL)
            .run()
            .unwrap()
            .reductions
            .any()
    );
}
