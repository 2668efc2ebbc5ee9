//! Random inputs for one server. Each feature adds the methods that draw its own messages and requests.
//!
//! A random number would hardly ever be the term or the index that the server waits for. So each number is drawn near
//! the one that the server has: mostly that very number, and sometimes one beside it.
//!
//! A message is well-formed if its entries are contiguous, and their terms neither fall nor exceed its own. Nothing else
//! is assumed: it may contradict the server's log, other messages, or what is committed.

use raftlab_common::random::Rng;
use raftlab_core::{Body, Command, Index, Input, LogId, Message, Raft, ServerId, Term};

/// Commands of clients. The first two belong to one session, and the last fills a small message by itself.
const COMMANDS: [&[u8]; 5] = [b"a1", b"a2", b"b1", b"c1", b"LARGE-VALUE"];

/// Weights of a kind of input for a follower, a pre-candidate, a candidate and a leader.
pub type RoleWeights = [usize; 4];

/// A function that draws one kind of input for a server. It returns `None` if no such input is possible now.
pub type DrawInput = fn(&mut InputGenerator, &Raft) -> Option<Input>;

/// A source of random inputs.
#[derive(Debug)]
pub struct InputGenerator {
    /// All servers, the one under test first.
    pub servers: Vec<ServerId>,
    /// Distance by which terms and rounds sometimes jump.
    pub jump: u64,
    /// Source of all random numbers.
    pub random: Rng,
}

impl InputGenerator {
    /// Returns true in one of `count` cases.
    pub fn one_in(&mut self, count: usize) -> bool {
        self.random.below(count) == 0
    }

    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.random
            .below(usize::try_from(limit).unwrap_or(usize::MAX)) as u64
    }

    pub(super) fn any<T: Copy>(&mut self, items: &[T]) -> Option<T> {
        (!items.is_empty()).then(|| self.random.one_of(items))
    }

    /// Returns mostly `number`, and otherwise the one before or after it.
    pub(super) fn near(&mut self, number: u64) -> u64 {
        match self.random.below(12) {
            0 => number + 1,
            1 | 2 => number.saturating_sub(1),
            _ => number,
        }
    }

    /// Returns any server, which may be the one under test.
    pub(super) fn server(&mut self) -> ServerId {
        self.random.one_of(&self.servers)
    }

    /// Returns another server, which is mostly a member.
    pub(super) fn peer(&mut self, raft: &Raft) -> ServerId {
        let members: Vec<_> = raft.peers().collect();
        match self.any(&members) {
            Some(member) if !self.one_in(8) => member,
            _ => self.random.one_of(&self.servers[1..]),
        }
    }

    /// Returns another server, which is mostly the one that this server follows.
    pub(super) fn leader(&mut self, raft: &Raft) -> ServerId {
        match raft.leader() {
            Some(leader) if leader != raft.id() && !self.one_in(8) => leader,
            _ => self.peer(raft),
        }
    }

    /// Returns the term of a reply. Term 0 has no candidate and no leader, so it has no such messages.
    pub(super) fn term_of_reply(&mut self, raft: &Raft) -> Term {
        let term = raft.term().0;
        Term(match self.random.below(40) {
            0 => term + 1,
            1..=4 => term.saturating_sub(1).max(1),
            5 => term.saturating_sub(self.jump).max(1),
            _ => term.max(1),
        })
    }

    /// Returns the term of a request, which is a later one in one of `count` cases.
    pub(super) fn term_of_request(&mut self, raft: &Raft, count: usize) -> Term {
        if !self.one_in(count) {
            return self.term_of_reply(raft);
        }
        Term(raft.term().0 + self.random.one_of(&[1, 1, 1, 1, 1, 1, 2, self.jump]))
    }

    /// Returns an entry that a message of this term can name, at the end of the log or close to it.
    pub(super) fn entry_near_end(&mut self, raft: &Raft, term: Term) -> LogId {
        let last = raft.log().last().index.0;
        let index = match self.random.below(10) {
            0 => last + 1,
            1 => self.below(last + 1),
            2 | 3 => last.saturating_sub(1),
            4 => raft.commit().0,
            _ => last,
        };
        self.entry_at(index, raft, term)
    }

    /// Returns an entry at `index` that a message of this term can name. It is mostly the one that the server has.
    pub(super) fn entry_at(&mut self, index: u64, raft: &Raft, term: Term) -> LogId {
        if index == 0 || term == Term(0) {
            return LogId::ZERO;
        }

        let own = raft
            .log()
            .term_at(Index(index))
            .unwrap_or(raft.log().last().term);
        let entry_term = if self.one_in(6) {
            term.0
        } else {
            self.near(own.0)
        };
        LogId::new(Term(entry_term.clamp(1, term.0)), Index(index))
    }

    /// Returns the command of a client.
    pub fn command(&mut self) -> Command {
        Command::new(self.random.one_of(&COMMANDS))
    }
}

/// Returns the input that delivers a message.
pub(super) fn receive(from: ServerId, term: Term, body: Body) -> Input {
    let message = Message { term, body };
    Input::Receive { from, message }
}
