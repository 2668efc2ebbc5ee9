//! A small Raft in the style of most libraries: ticks drive it, and its timeouts are random. It has pre-vote and reads.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};

/// A term and a command.
type Entry = (u64, String);

#[derive(Clone)]
pub struct Config {
    pub id: u64,
    pub voters: Vec<u64>,
    /// Maximum number of entries in a message.
    pub batch: usize,
}

#[derive(Clone, Default)]
pub struct Disk {
    pub term: u64,
    pub vote: Option<u64>,
    pub log: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    pub term: u64,
    pub body: Body,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    PreVote {
        last: (u64, usize),
    },
    PreVoted,
    Vote {
        last: (u64, usize),
    },
    Voted,
    Append {
        previous: (u64, usize),
        entries: Vec<Entry>,
        commit: usize,
    },
    Appended {
        last: usize,
    },
    Refused,
    Confirm {
        read: usize,
    },
    Confirmed {
        read: usize,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum State {
    Follower,
    PreCandidate,
    Candidate,
    Leader,
}

pub struct Peer {
    pub config: Config,
    pub disk: Disk,
    pub state: State,
    pub commit: usize,
    pub votes: BTreeSet<u64>,
    pub matched: BTreeMap<u64, usize>,
    /// Followers that have confirmed each open read.
    pub confirmations: BTreeMap<usize, BTreeSet<u64>>,
    pub ready_reads: Vec<usize>,
    pub outbox: Vec<(u64, Message)>,
    pub ticks_left: u64,
}

fn random_timeout() -> u64 {
    10 + RandomState::new().hash_one(()) % 10
}

impl Peer {
    pub fn new(config: Config, disk: Disk) -> Peer {
        Peer {
            config,
            disk,
            state: State::Follower,
            commit: 0,
            votes: BTreeSet::new(),
            matched: BTreeMap::new(),
            confirmations: BTreeMap::new(),
            ready_reads: Vec::new(),
            outbox: Vec::new(),
            ticks_left: random_timeout(),
        }
    }

    pub fn is_leader(&self) -> bool {
        self.state == State::Leader
    }

    pub fn tick(&mut self) {
        if self.is_leader() {
            self.replicate();
        } else if self.ticks_left > 0 {
            self.ticks_left -= 1;
        } else {
            self.enter(State::PreCandidate);
            self.broadcast(&Body::PreVote { last: self.last() });
        }
    }

    pub fn propose(&mut self, command: String) {
        self.disk.log.push((self.disk.term, command));
        self.replicate();
    }

    pub fn read(&mut self, read: usize) {
        if self.position(self.commit).0 == self.disk.term {
            self.confirmations.insert(read, BTreeSet::new());
            self.broadcast(&Body::Confirm { read });
        }
    }

    pub fn step(&mut self, from: u64, Message { term, body }: Message) {
        if term > self.disk.term {
            self.disk.term = term;
            self.disk.vote = None;
            self.enter(State::Follower);
        }

        match body {
            Body::PreVote { .. } | Body::Append { .. } if term < self.disk.term => {
                self.send(from, Body::Refused);
            }
            _ if term < self.disk.term => {}
            Body::PreVote { last } if last >= self.last() => self.send(from, Body::PreVoted),
            Body::Vote { last } if last >= self.last() && self.disk.vote.is_none() => {
                self.disk.vote = Some(from);
                self.send(from, Body::Voted);
            }
            Body::PreVoted if self.state == State::PreCandidate => self.count_vote(from),
            Body::Voted if self.state == State::Candidate => self.count_vote(from),
            Body::Append {
                previous,
                entries,
                commit,
            } => {
                // A leader sends from matchIndex on, so the previous entry always fits.
                self.enter(State::Follower);
                let last = previous.1 + entries.len();
                for (place, entry) in (previous.1..).zip(entries) {
                    if self.disk.log.get(place) != Some(&entry) {
                        self.disk.log.truncate(place);
                        self.disk.log.push(entry);
                    }
                }
                self.commit = self.commit.max(commit.min(last));
                self.send(from, Body::Appended { last });
            }
            Body::Appended { last } if self.is_leader() && last > self.matched[&from] => {
                self.matched.insert(from, last);
                let copies = self
                    .matched
                    .values()
                    .filter(|other| **other >= last)
                    .count();
                if copies >= self.config.voters.len() / 2 && self.position(last).0 == term {
                    self.commit = self.commit.max(last);
                }
            }
            Body::Confirm { read } => self.send(from, Body::Confirmed { read }),
            Body::Confirmed { read } => self.count_confirmation(from, read),
            _ => {}
        }
    }

    fn count_confirmation(&mut self, from: u64, read: usize) {
        let Some(followers) = self.confirmations.get_mut(&read) else {
            return;
        };
        followers.insert(from);
        if followers.len() >= self.config.voters.len() / 2 {
            self.confirmations.remove(&read);
            self.ready_reads.push(read);
        }
    }

    fn count_vote(&mut self, from: u64) {
        self.votes.insert(from);
        if self.votes.len() < self.config.voters.len() / 2 {
            return;
        }

        if self.state == State::Candidate {
            self.enter(State::Leader);
            self.matched = self.others().into_iter().map(|id| (id, 0)).collect();
        } else {
            self.enter(State::Candidate);
            self.disk.term += 1;
            self.disk.vote = Some(self.config.id);
            self.broadcast(&Body::Vote { last: self.last() });
        }
    }

    fn enter(&mut self, state: State) {
        self.state = state;
        self.votes.clear();
        self.matched.clear();
        self.confirmations.clear();
        self.ticks_left = random_timeout();
    }

    fn replicate(&mut self) {
        for (to, matched) in self.matched.clone() {
            let missing = self.disk.log[matched..].iter();
            let append = Body::Append {
                previous: self.position(matched),
                entries: missing.take(self.config.batch).cloned().collect(),
                commit: self.commit,
            };
            self.send(to, append);
        }
    }

    /// Returns the term of an entry, and its index.
    fn position(&self, index: usize) -> (u64, usize) {
        let term = self.disk.log[..index].last().map_or(0, |(term, _)| *term);
        (term, index)
    }

    fn last(&self) -> (u64, usize) {
        self.position(self.disk.log.len())
    }

    fn others(&self) -> Vec<u64> {
        let voters = self.config.voters.iter().copied();
        voters.filter(|id| *id != self.config.id).collect()
    }

    fn broadcast(&mut self, body: &Body) {
        for to in self.others() {
            self.send(to, body.clone());
        }
    }

    fn send(&mut self, to: u64, body: Body) {
        let term = self.disk.term;
        self.outbox.push((to, Message { term, body }));
    }
}
