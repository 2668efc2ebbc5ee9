//! The Raft example of stateright, which follows the pseudocode in Kleppmann's lectures on distributed systems. It
//! covers elections and replication. The servers act as clients too: each broadcasts one payload when it starts.
//!
//! This is not the Raft of this project, and it is incorrect. It is kept as published, because engines of actor
//! models are compared on it. Unlike the original, it hashes its complete state. The state space is infinite, so
//! limit the depth.
//!
//! # Caveats
//!
//! - Nothing is persistent. A server that crashes loses its term, vote and log, so Raft's guarantees do not hold with
//!   crashes. The model allows a minority to be down at a time. "Election Safety" is violated after eight steps: a
//!   server votes, crashes, and votes again.
//! - After a crash, a leader may accept an acknowledgement that was meant for its previous leadership. It then
//!   believes that a follower has more entries than exist, and the next replication panics. With three servers this
//!   can happen in step 12.
//! - Some timers are not set again after they fire: the election timer of a leader or candidate, and every
//!   replication timer.
//! - A server that learns of a leader forwards its new broadcasts, but not those in its buffer. These are only sent
//!   when the server becomes leader itself.
//! - stateright counts every event as a change of state, even if the state is the same afterwards.

use std::borrow::Cow;
use std::collections::BTreeSet;

use stateright::actor::{
    Actor, ActorModel, ActorModelState, Id, Network, Out, majority, model_peers, model_timeout,
};
use stateright::{Expectation, Rewrite, RewritePlan};

use raftlab_engine::{Permutation, Property, Reads, System};

/// Constants of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftActor {
    peers: Vec<Id>,
}

/// State of a server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct State {
    /// Id of the server.
    pub id: Id,
    /// Latest term that the server knows.
    pub term: Term,
    /// Candidate that received the server's vote in this term.
    pub voted_for: Option<Id>,
    /// Log entries.
    pub log: Vec<Entry>,
    /// Number of entries known to be committed.
    pub commit_length: usize,
    /// Current role.
    pub role: Role,
    /// Leader of the current term, if known.
    pub leader: Option<Id>,
    /// Servers that voted for this server when it was a candidate.
    pub votes: BTreeSet<Id>,
    /// Number of entries sent to each server. Only used by a leader.
    pub sent_length: PerServer,
    /// Number of entries that each server has acknowledged. Only used by a leader.
    pub acked_length: PerServer,
    /// Payloads delivered to the application.
    pub delivered: Vec<Payload>,
    /// Payloads to broadcast once a leader is known.
    pub buffer: Vec<Payload>,
}

/// Role of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Accepts entries from the leader.
    Follower,
    /// Collects votes.
    Candidate,
    /// Won an election.
    Leader,
}

/// A term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Term(pub u64);

/// A payload: the id of the server that first broadcast it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Payload(pub Id);

/// A log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Entry {
    /// Term of the leader that appended the entry.
    pub term: Term,
    /// Payload to deliver.
    pub payload: Payload,
}

/// A length for each server, by id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PerServer(pub Vec<usize>);

/// Messages between servers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// Requests a vote.
    VoteRequest(VoteRequest),
    /// Answers a [`VoteRequest`].
    VoteResponse(VoteResponse),
    /// Replicates log entries.
    LogRequest(LogRequest),
    /// Answers a [`LogRequest`].
    LogResponse(LogResponse),
    /// Asks the leader to deliver a payload on all servers.
    Broadcast(Payload),
}

/// A candidate's request for a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VoteRequest {
    /// Id of the candidate.
    pub candidate: Id,
    /// Term of the candidate.
    pub term: Term,
    /// Length of the candidate's log.
    pub log_length: usize,
    /// Term of the candidate's last entry.
    pub last_term: Term,
}

/// The answer to a [`VoteRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VoteResponse {
    /// Id of the server that answers.
    pub voter: Id,
    /// Term of the voter.
    pub term: Term,
    /// True if the vote is granted.
    pub granted: bool,
}

/// Entries from a leader's log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogRequest {
    /// Id of the leader.
    pub leader: Id,
    /// Term of the leader.
    pub term: Term,
    /// Number of entries before `suffix`.
    pub prefix_length: usize,
    /// Term of the last entry before `suffix`.
    pub prefix_term: Term,
    /// Number of entries that the leader knows to be committed.
    pub commit_length: usize,
    /// Entries to append.
    pub suffix: Vec<Entry>,
}

/// The answer to a [`LogRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogResponse {
    /// Id of the follower.
    pub follower: Id,
    /// Term of the follower.
    pub term: Term,
    /// Length up to which the logs agree, or 0 if the entries were rejected.
    pub acked: usize,
    /// True if the entries were accepted.
    pub success: bool,
}

/// Timers of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// Starts an election.
    Election,
    /// Replicates the log, as a leader.
    Replication,
}

/// Creates a model with this many servers. A minority of them may be down at any time.
pub fn raft(servers: usize, network: Network<Message>) -> ActorModel<RaftActor> {
    ActorModel::new((), ())
        .actors((0..servers).map(|index| RaftActor {
            peers: model_peers(index, servers),
        }))
        .init_network(network)
        .max_crashes(servers.saturating_sub(1) / 2)
        .property(Expectation::Sometimes, "Election Liveness", |_, state| {
            state
                .actor_states
                .iter()
                .any(|server| server.role == Role::Leader)
        })
        .property(Expectation::Sometimes, "Log Liveness", |_, state| {
            state
                .actor_states
                .iter()
                .any(|server| server.commit_length > 0)
        })
        .property(Expectation::Always, "Election Safety", |_, state| {
            has_one_leader_a_term(state)
        })
        .property(Expectation::Always, "State Machine Safety", |_, state| {
            delivers_alike(state)
        })
        .property(
            Expectation::Always,
            "only committed entries are delivered",
            |_, state| {
                state
                    .actor_states
                    .iter()
                    .all(|server| server.delivered.len() == server.commit_length)
            },
        )
}

/// The model of [`raft()`] with efficient properties and with symmetry. Each property declares what it reads, so no
/// states are built to evaluate them. Of states that differ only in the names of servers, one is explored. The number
/// of full states and the verdicts do not change.
#[derive(Clone)]
pub struct Annotated(pub ActorModel<RaftActor>);

impl System for Annotated {
    type Actor = RaftActor;
    type Config = ();
    type History = ();

    fn model(&self) -> &ActorModel<RaftActor> {
        &self.0
    }

    fn properties(&self) -> Vec<Property<Annotated>> {
        let property = |expectation, name, reads| Property {
            expectation,
            name,
            reads,
        };
        let one = |holds: fn(&State) -> bool| {
            Reads::One(Box::new(move |_, server: &State| holds(server)))
        };
        let pair = |holds: fn(&State, &State) -> bool| {
            Reads::Pair(Box::new(
                move |(_, a): (Id, &State), (_, b): (Id, &State)| holds(a, b),
            ))
        };

        vec![
            property(
                Expectation::Sometimes,
                "Election Liveness",
                one(|server| server.role == Role::Leader),
            ),
            property(
                Expectation::Sometimes,
                "Log Liveness",
                one(|server| server.commit_length > 0),
            ),
            property(
                Expectation::Always,
                "Election Safety",
                pair(|a, b| a.role != Role::Leader || b.role != Role::Leader || a.term != b.term),
            ),
            property(
                Expectation::Always,
                "State Machine Safety",
                pair(|a, b| {
                    a.delivered.starts_with(&b.delivered) || b.delivered.starts_with(&a.delivered)
                }),
            ),
            property(
                Expectation::Always,
                "only committed entries are delivered",
                one(|server| server.delivered.len() == server.commit_length),
            ),
        ]
    }

    fn has_boundary(&self) -> bool {
        false
    }

    fn symmetries(&self) -> Vec<Permutation> {
        let servers = self.0.actors.len();
        Permutation::all_of(0..servers, servers)
    }

    fn permute_state(&self, _: Id, state: &State, by: &Permutation) -> State {
        state.rewrite(&plan(by))
    }

    fn permute_message(&self, message: &Message, by: &Permutation) -> Message {
        message.rewrite(&plan(by))
    }
}

/// Converts a permutation to stateright's type for renaming.
fn plan(by: &Permutation) -> RewritePlan<Id, Permutation> {
    RewritePlan::new(by.clone(), |id, by| by.of(*id))
}

/// Returns whether every term has at most one leader.
fn has_one_leader_a_term(state: &ActorModelState<RaftActor>) -> bool {
    let leaders = state
        .actor_states
        .iter()
        .filter(|server| server.role == Role::Leader);
    let mut terms = BTreeSet::new();
    leaders.into_iter().all(|leader| terms.insert(leader.term))
}

/// Returns whether the payloads delivered by each server are a prefix of the longest such list.
fn delivers_alike(state: &ActorModelState<RaftActor>) -> bool {
    let delivered = || state.actor_states.iter().map(|server| &server.delivered);
    let longest = delivered().max_by_key(|payloads| payloads.len());
    longest.is_none_or(|longest| delivered().all(|payloads| longest.starts_with(payloads)))
}

impl Actor for RaftActor {
    type Msg = Message;
    type State = State;
    type Timer = Timer;
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> State {
        out.set_timer(Timer::Election, model_timeout());
        out.set_timer(Timer::Replication, model_timeout());
        out.send(id, Message::Broadcast(Payload(id)));
        State::new(id, self.peers.len() + 1)
    }

    fn on_msg(&self, _: Id, state: &mut Cow<State>, _: Id, message: Message, out: &mut Out<Self>) {
        let state = state.to_mut();
        match message {
            Message::VoteRequest(request) => on_vote_request(state, request, out),
            Message::VoteResponse(response) => self.on_vote_response(state, response, out),
            Message::LogRequest(request) => on_log_request(state, &request, out),
            Message::LogResponse(response) => on_log_response(state, response, out),
            Message::Broadcast(payload) => self.on_broadcast(state, payload, out),
        }
    }

    fn on_timeout(&self, _: Id, state: &mut Cow<State>, timer: &Timer, out: &mut Out<Self>) {
        let state = state.to_mut();
        match timer {
            Timer::Election => self.start_election(state, out),
            Timer::Replication => self.replicate(state, out),
        }
    }
}

impl RaftActor {
    fn start_election(&self, state: &mut State, out: &mut Out<Self>) {
        if state.role == Role::Leader {
            return;
        }
        state.term = Term(state.term.0 + 1);
        state.role = Role::Candidate;
        state.voted_for = Some(state.id);
        state.votes = BTreeSet::from([state.id]);
        let request = VoteRequest {
            candidate: state.id,
            term: state.term,
            log_length: state.log.len(),
            last_term: state.last_term(),
        };
        out.broadcast(&self.peers, &Message::VoteRequest(request));
    }

    fn on_vote_response(&self, state: &mut State, response: VoteResponse, out: &mut Out<Self>) {
        if response.term > state.term {
            step_down(state, response.term, out);
        } else if state.role == Role::Candidate && response.term == state.term && response.granted {
            state.votes.insert(response.voter);
            if state.votes.len() >= majority(state.servers()) {
                self.lead(state, out);
            }
        }
    }

    fn lead(&self, state: &mut State, out: &mut Out<Self>) {
        state.role = Role::Leader;
        state.leader = Some(state.id);
        for payload in state.buffer.drain(..) {
            out.send(state.id, Message::Broadcast(payload));
        }
        for &peer in &self.peers {
            *state.sent_length.of(peer) = state.log.len();
            *state.acked_length.of(peer) = 0;
        }
        self.replicate(state, out);
    }

    fn on_broadcast(&self, state: &mut State, payload: Payload, out: &mut Out<Self>) {
        if state.role == Role::Leader {
            state.log.push(Entry {
                term: state.term,
                payload,
            });
            *state.acked_length.of(state.id) = state.log.len();
            self.replicate(state, out);
        } else if let Some(leader) = state.leader {
            out.send(leader, Message::Broadcast(payload));
        } else {
            state.buffer.push(payload);
        }
    }

    fn replicate(&self, state: &State, out: &mut Out<Self>) {
        if state.role == Role::Leader {
            for &peer in &self.peers {
                replicate_to(state, peer, out);
            }
        }
    }
}

/// Sends the entries that were not sent yet. Panics if more entries were sent than exist: see the caveats.
fn replicate_to(state: &State, follower: Id, out: &mut Out<RaftActor>) {
    let (prefix, suffix) = state
        .log
        .split_at(state.sent_length.0[usize::from(follower)]);
    let request = LogRequest {
        leader: state.id,
        term: state.term,
        prefix_length: prefix.len(),
        prefix_term: term_of(prefix.last()),
        commit_length: state.commit_length,
        suffix: suffix.to_vec(),
    };
    out.send(follower, Message::LogRequest(request));
}

fn on_vote_request(state: &mut State, request: VoteRequest, out: &mut Out<RaftActor>) {
    if request.term > state.term {
        state.follow(request.term);
    }

    let is_up_to_date =
        (request.last_term, request.log_length) >= (state.last_term(), state.log.len());
    let is_free = state
        .voted_for
        .is_none_or(|voted| voted == request.candidate);
    let granted = request.term == state.term && is_up_to_date && is_free;
    if granted {
        state.voted_for = Some(request.candidate);
    }

    let response = VoteResponse {
        voter: state.id,
        term: state.term,
        granted,
    };
    out.send(request.candidate, Message::VoteResponse(response));
}

fn on_log_request(state: &mut State, request: &LogRequest, out: &mut Out<RaftActor>) {
    if request.term > state.term {
        state.follow(request.term);
    }
    if request.term == state.term {
        state.role = Role::Follower;
        state.leader = Some(request.leader);
        out.set_timer(Timer::Election, model_timeout());
    }

    let success =
        request.term == state.term && state.holds(request.prefix_length, request.prefix_term);
    if success {
        state.append(request);
    }

    let acked = if success {
        request.prefix_length + request.suffix.len()
    } else {
        0
    };
    let response = LogResponse {
        follower: state.id,
        term: state.term,
        acked,
        success,
    };
    out.send(request.leader, Message::LogResponse(response));
}

fn on_log_response(state: &mut State, response: LogResponse, out: &mut Out<RaftActor>) {
    if response.term > state.term {
        step_down(state, response.term, out);
    } else if response.term == state.term && state.role == Role::Leader {
        let follower = response.follower;
        if response.success && response.acked >= *state.acked_length.of(follower) {
            *state.sent_length.of(follower) = response.acked;
            *state.acked_length.of(follower) = response.acked;
            state.commit();
        } else if *state.sent_length.of(follower) > 0 {
            *state.sent_length.of(follower) -= 1;
            replicate_to(state, follower, out);
        }
    }
}

fn step_down(state: &mut State, term: Term, out: &mut Out<RaftActor>) {
    state.follow(term);
    out.set_timer(Timer::Election, model_timeout());
}

fn term_of(entry: Option<&Entry>) -> Term {
    entry.map_or(Term(0), |entry| entry.term)
}

impl State {
    fn new(id: Id, servers: usize) -> State {
        State {
            id,
            term: Term(0),
            voted_for: None,
            log: Vec::new(),
            commit_length: 0,
            role: Role::Follower,
            leader: None,
            votes: BTreeSet::new(),
            sent_length: PerServer(vec![0; servers]),
            acked_length: PerServer(vec![0; servers]),
            delivered: Vec::new(),
            buffer: Vec::new(),
        }
    }

    fn servers(&self) -> usize {
        self.sent_length.0.len()
    }

    fn last_term(&self) -> Term {
        term_of(self.log.last())
    }

    fn follow(&mut self, term: Term) {
        self.term = term;
        self.role = Role::Follower;
        self.voted_for = None;
    }

    /// Returns whether the log contains the entries that precede a leader's new ones: `prefix_length` entries, of which
    /// the last one is from term `prefix_term`.
    fn holds(&self, prefix_length: usize, prefix_term: Term) -> bool {
        let prefix = self.log.get(..prefix_length);
        prefix.is_some_and(|prefix| prefix.is_empty() || term_of(prefix.last()) == prefix_term)
    }

    fn append(&mut self, request: &LogRequest) {
        let prefix = request.prefix_length;
        let suffix = &request.suffix;

        // If the last common entry has the same term in both logs, all entries before it are equal (Log Matching).
        let shared = suffix.len().min(self.log.len() - prefix);
        if shared > 0 && self.log[prefix + shared - 1].term != suffix[shared - 1].term {
            self.log.truncate(prefix);
        }

        let held = self.log.len() - prefix;
        self.log.extend(suffix.iter().skip(held));
        self.deliver(request.commit_length);
    }

    /// Commits the entries that a majority has stored, if the last of them is from the current term.
    fn commit(&mut self) {
        let quorum = majority(self.servers());
        let holders = |length| {
            self.acked_length
                .0
                .iter()
                .filter(|acked| **acked >= length)
                .count()
        };
        let ready = (self.commit_length + 1..=self.log.len())
            .rev()
            .find(|length| holders(*length) >= quorum);
        if let Some(length) = ready.filter(|length| self.log[length - 1].term == self.term) {
            self.deliver(length);
        }
    }

    fn deliver(&mut self, commit_length: usize) {
        if commit_length > self.commit_length {
            let committed = &self.log[self.commit_length..commit_length];
            self.delivered
                .extend(committed.iter().map(|entry| entry.payload));
            self.commit_length = commit_length;
        }
    }
}

impl PerServer {
    fn of(&mut self, server: Id) -> &mut usize {
        &mut self.0[usize::from(server)]
    }
}

impl Rewrite<Id> for PerServer {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        let mut renamed = PerServer(vec![0; self.0.len()]);
        for (index, length) in self.0.iter().enumerate() {
            *renamed.of(Id::from(index).rewrite(plan)) = *length;
        }
        renamed
    }
}

impl Rewrite<Id> for Payload {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        Payload(self.0.rewrite(plan))
    }
}

impl Rewrite<Id> for Timer {
    fn rewrite<S>(&self, _: &RewritePlan<Id, S>) -> Self {
        *self
    }
}

impl Rewrite<Id> for Entry {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        Entry {
            payload: self.payload.rewrite(plan),
            ..*self
        }
    }
}

impl Rewrite<Id> for State {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        State {
            id: self.id.rewrite(plan),
            term: self.term,
            voted_for: self.voted_for.rewrite(plan),
            log: self.log.rewrite(plan),
            commit_length: self.commit_length,
            role: self.role,
            leader: self.leader.rewrite(plan),
            votes: self.votes.rewrite(plan),
            sent_length: self.sent_length.rewrite(plan),
            acked_length: self.acked_length.rewrite(plan),
            delivered: self.delivered.rewrite(plan),
            buffer: self.buffer.rewrite(plan),
        }
    }
}

impl Rewrite<Id> for Message {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> Self {
        match self {
            Message::VoteRequest(request) => Message::VoteRequest(VoteRequest {
                candidate: request.candidate.rewrite(plan),
                ..*request
            }),
            Message::VoteResponse(response) => Message::VoteResponse(VoteResponse {
                voter: response.voter.rewrite(plan),
                ..*response
            }),
            Message::LogRequest(request) => Message::LogRequest(LogRequest {
                leader: request.leader.rewrite(plan),
                suffix: request.suffix.rewrite(plan),
                ..*request
            }),
            Message::LogResponse(response) => Message::LogResponse(LogResponse {
                follower: response.follower.rewrite(plan),
                ..*response
            }),
            Message::Broadcast(payload) => Message::Broadcast(payload.rewrite(plan)),
        }
    }
}
