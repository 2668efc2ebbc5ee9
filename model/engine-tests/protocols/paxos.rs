//! Single-decree Paxos (Lamport, The Part-Time Parliament), as a register that is written once.
//!
//! A server that receives a write becomes the leader of a new ballot. In phase 1, a majority *promises* not to accept
//! older ballots, and reports what each server accepted last. If an older ballot was decided, one of them knows. In
//! phase 2, a majority *accepts* the newest of the reported proposals, or the client's own if there is none.
//!
//! # Caveats
//!
//! - A server that does not know the decision does not answer reads.
//! - A leader sends no messages to itself. It promises and accepts directly.
//! - Ballots are ordered by round, then by the id of the leader. So servers are not interchangeable: server 1 can
//!   overtake server 0 in the same round, but not the other way round. `Rewrite` renames the ids in a state or
//!   message, which is not enough for symmetry.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use stateright::actor::register::RegisterMsg::{Get, GetOk, Internal, Put, PutOk};
use stateright::actor::{Actor, Id, Network, Out, majority, model_peers};
use stateright::{Rewrite, RewritePlan};

use super::register::{self, RegisterModel, RequestId, Value, register_model};

/// Constants of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PaxosActor {
    peers: Vec<Id>,
}

/// State of a server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct State {
    /// Newest ballot that the server took part in.
    pub ballot: Ballot,
    /// Proposal of the server, as a leader.
    pub proposal: Option<Proposal>,
    /// Promises received as a leader, each with the last accepted vote.
    pub promises: BTreeMap<Id, Option<Vote>>,
    /// Servers that accepted the proposal that this server made as leader.
    pub accepts: BTreeSet<Id>,
    /// Proposal that this server accepted last, with its ballot.
    pub accepted: Option<Vote>,
    /// True if the server knows that `accepted` is the decision.
    pub is_decided: bool,
}

/// One attempt to reach a decision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot {
    /// Round. Increases with each attempt.
    pub round: u32,
    /// Leader of the ballot. Orders ballots of the same round.
    pub leader: Id,
}

/// A value that a client asked to write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Proposal {
    /// Request to answer.
    pub request: RequestId,
    /// Client that sent the request.
    pub client: Id,
    /// Value to write.
    pub value: Value,
}

/// An accepted proposal. Votes are ordered by ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Vote {
    /// Ballot in which the proposal was accepted.
    pub ballot: Ballot,
    /// The proposal.
    pub proposal: Proposal,
}

/// Messages between servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PeerMessage {
    /// Phase 1a: asks not to accept older ballots.
    Prepare(Ballot),
    /// Phase 1b: promises not to accept older ballots, and reports the vote that the sender accepted last.
    Promise(Ballot, Option<Vote>),
    /// Phase 2a: asks to accept this vote.
    Accept(Vote),
    /// Phase 2b: confirms that the sender accepted the vote of this ballot.
    Accepted(Ballot),
    /// Announces the decision.
    Decided(Vote),
}

/// Messages between clients and servers.
pub type Message = register::Message<PeerMessage>;

/// Creates a model with `servers` that decide on a value, and `clients` that each write once and read once.
pub fn paxos(
    clients: usize,
    servers: usize,
    network: Network<Message>,
) -> RegisterModel<PaxosActor> {
    let server = |index| PaxosActor {
        peers: model_peers(index, servers),
    };
    register_model((0..servers).map(server), clients, network)
}

impl Actor for PaxosActor {
    type Msg = Message;
    type State = State;
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, _: &mut Out<Self>) -> State {
        State {
            ballot: Ballot::default(),
            proposal: None,
            promises: BTreeMap::new(),
            accepts: BTreeSet::new(),
            accepted: None,
            is_decided: false,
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
            // A server that knows the decision only answers reads.
            Get(request) if state.is_decided => {
                let decision = state.accepted.expect("a decision was accepted first");
                out.send(src, GetOk(request, decision.proposal.value));
            }
            _ if state.is_decided => {}
            Put(request, value) if state.proposal.is_none() => {
                self.start_ballot(
                    id,
                    state.to_mut(),
                    Proposal {
                        request,
                        client: src,
                        value,
                    },
                    out,
                );
            }
            Internal(message) => self.on_peer_message(id, state, src, message, out),
            _ => {}
        }
    }

    fn name(&self) -> String {
        "Paxos".to_owned()
    }
}

impl PaxosActor {
    /// Handles a message from another server. `is_majority` holds only at exactly the size of a majority, so the
    /// promises of further servers do not make the leader propose again.
    fn on_peer_message(
        &self,
        id: Id,
        state: &mut Cow<State>,
        src: Id,
        message: PeerMessage,
        out: &mut Out<Self>,
    ) {
        match message {
            PeerMessage::Prepare(ballot) if ballot > state.ballot => {
                state.to_mut().ballot = ballot;
                out.send(src, Internal(PeerMessage::Promise(ballot, state.accepted)));
            }
            PeerMessage::Promise(ballot, last) if ballot == state.ballot => {
                let state = state.to_mut();
                state.promises.insert(src, last);
                if self.is_majority(state.promises.len()) {
                    self.propose(id, state, out);
                }
            }
            PeerMessage::Accept(vote) if vote.ballot >= state.ballot => {
                let state = state.to_mut();
                state.ballot = vote.ballot;
                state.accepted = Some(vote);
                out.send(src, Internal(PeerMessage::Accepted(vote.ballot)));
            }
            PeerMessage::Accepted(ballot) if ballot == state.ballot => {
                let state = state.to_mut();
                state.accepts.insert(src);
                if self.is_majority(state.accepts.len()) {
                    self.decide(state, out);
                }
            }
            PeerMessage::Decided(vote) => {
                let state = state.to_mut();
                state.ballot = vote.ballot;
                state.accepted = Some(vote);
                state.is_decided = true;
            }
            _ => {}
        }
    }

    /// Starts phase 1, and adds the leader's own promise.
    fn start_ballot(&self, id: Id, state: &mut State, proposal: Proposal, out: &mut Out<Self>) {
        state.proposal = Some(proposal);
        state.ballot = Ballot {
            round: state.ballot.round + 1,
            leader: id,
        };
        state.promises = BTreeMap::from([(id, state.accepted)]);
        state.accepts = BTreeSet::new();
        out.broadcast(&self.peers, &Internal(PeerMessage::Prepare(state.ballot)));
    }

    /// Starts phase 2, and adds the leader's own vote.
    ///
    /// Of all reported votes, only the newest can have been decided: every leader since then also had to ask before
    /// proposing.
    fn propose(&self, id: Id, state: &mut State, out: &mut Out<Self>) {
        let newest = state.promises.values().max().copied().flatten();
        let proposal = newest.map(|vote| vote.proposal).or(state.proposal);
        let proposal = proposal.expect("a leader has a proposal of its own");
        let vote = Vote {
            ballot: state.ballot,
            proposal,
        };
        state.proposal = Some(proposal);
        state.accepted = Some(vote);
        state.accepts.insert(id);
        out.broadcast(&self.peers, &Internal(PeerMessage::Accept(vote)));
    }

    /// Announces the decision to all servers and to the client.
    fn decide(&self, state: &mut State, out: &mut Out<Self>) {
        let proposal = state.proposal.expect("what was accepted was proposed");
        state.is_decided = true;
        out.broadcast(
            &self.peers,
            &Internal(PeerMessage::Decided(Vote {
                ballot: state.ballot,
                proposal,
            })),
        );
        out.send(proposal.client, PutOk(proposal.request));
    }

    /// Returns whether `servers` is exactly the size of a majority. So the next phase starts once, and not again with
    /// every further server.
    fn is_majority(&self, servers: usize) -> bool {
        servers == majority(self.peers.len() + 1)
    }
}

impl Rewrite<Id> for Ballot {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        Ballot {
            leader: self.leader.rewrite(plan),
            ..*self
        }
    }
}

impl Rewrite<Id> for Proposal {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        Proposal {
            client: self.client.rewrite(plan),
            ..*self
        }
    }
}

impl Rewrite<Id> for Vote {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        Vote {
            ballot: self.ballot.rewrite(plan),
            proposal: self.proposal.rewrite(plan),
        }
    }
}

impl Rewrite<Id> for PeerMessage {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        match self {
            PeerMessage::Prepare(ballot) => PeerMessage::Prepare(ballot.rewrite(plan)),
            PeerMessage::Promise(ballot, last) => {
                PeerMessage::Promise(ballot.rewrite(plan), last.rewrite(plan))
            }
            PeerMessage::Accept(vote) => PeerMessage::Accept(vote.rewrite(plan)),
            PeerMessage::Accepted(ballot) => PeerMessage::Accepted(ballot.rewrite(plan)),
            PeerMessage::Decided(vote) => PeerMessage::Decided(vote.rewrite(plan)),
        }
    }
}

impl Rewrite<Id> for State {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        State {
            ballot: self.ballot.rewrite(plan),
            proposal: self.proposal.rewrite(plan),
            promises: self.promises.rewrite(plan),
            accepts: self.accepts.rewrite(plan),
            accepted: self.accepted.rewrite(plan),
            is_decided: self.is_decided,
        }
    }
}
