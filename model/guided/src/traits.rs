//! The traits by which the search compares servers and clusters.
//!
//! It reads only what the guarantees speak of: terms, leaders, logs, commits and answered reads. All else enters through
//! a server's [`Shape`]. Poor traits make the search slower to find a bug, but cannot make it report a false one.

use raftlab_actors::{Server, Tick};
use raftlab_common::panics::catch_panic;
use raftlab_common::random::mix;
use raftlab_core::{Input, LogId, Payload, ReadId, Role, Time};
use smallvec::SmallVec;

use crate::cluster::Few;
use crate::judge::hash;
use crate::shape::Shape;

/// Number of aspects that a summary can have of each server.
pub(crate) const ASPECTS: usize = 6;

/// The parts of one server's state that the search compares.
pub(crate) struct Traits {
    pub term: u64,
    pub is_leader: bool,
    is_candidate: bool,
    /// Last term that the server has led, or 0.
    led_term: u64,
    /// Term of each entry, and whether it is a configuration.
    log: SmallVec<(u64, bool), 6>,
    pub commit: u64,
    /// Last entry that the server has ever applied.
    last_applied: LogId,
    pub clock: u32,
    /// Event with which the disk would go on, if it has work.
    pub disk_work: Option<Tick>,
    reads_answered: u32,
    /// True if the server would answer a read without asking another one.
    pub reads_alone: bool,
    /// Hash of the log, of commitIndex and of the terms that the server has led, in which only the order of the terms counts.
    pub history: u64,
    /// Hash of that, and of the coarse shape.
    pub outline: u64,
    terms_in_log: Terms,
    pub shape: Shape,
}

/// The traits of all servers.
pub(crate) struct Overview<'a> {
    pub servers: Few<&'a Traits>,
    /// The last entry that any server has applied.
    committed: LogId,
}

/// A set of terms, with one bit for each. Terms above 63 share bits.
#[derive(Clone, Copy)]
struct Terms(u64);

impl Terms {
    fn of(terms: impl Iterator<Item = u64>) -> Terms {
        Terms(terms.fold(0, |bits, term| bits | 1 << (term % 64)))
    }

    fn and(self, other: Terms) -> Terms {
        Terms(self.0 | other.0)
    }

    /// Returns how many of the terms are below `term`.
    fn rank(self, term: u64) -> u64 {
        (self.0 & ((1 << (term % 64)) - 1)).count_ones().into()
    }

    /// Returns the hash of a `log` in which each term is replaced by its rank.
    fn ranked(self, log: &[(u64, bool)]) -> u64 {
        log.iter().fold(0, |earlier: u64, (term, is_config)| {
            mix(earlier ^ 1) ^ (2 * self.rank(*term) + u64::from(*is_config))
        })
    }
}

impl Traits {
    /// Returns the traits of a `server`, in a world that `has_reads` or not.
    pub fn of(server: &Server, has_reads: bool) -> Traits {
        let raft = server.raft();
        let ghosts = &server.ghosts;
        let is_config = |payload: &Payload| matches!(payload, Payload::Membership(_));
        let log: SmallVec<_, 6> = server
            .observed()
            .entries()
            .iter()
            .map(|entry| (entry.id.term.0, is_config(&entry.payload)))
            .collect();

        let led_terms = || ghosts.led_terms.iter().map(|term| term.0);
        let terms_in_log = Terms::of(log.iter().map(|(term, _)| *term));
        let terms = terms_in_log.and(Terms::of(led_terms()));
        let led = Terms::of(led_terms().map(|term| terms.rank(term)));
        let history = hash((terms.ranked(&log), led.0, raft.commit()));
        let shape = Shape::of(&server.driver);
        Traits {
            term: raft.term().0,
            is_leader: raft.is_leader(),
            is_candidate: matches!(raft.role(), Role::Candidate { .. }),
            led_term: led_terms().next_back().unwrap_or(0),
            commit: raft.commit().0,
            last_applied: ghosts.applied.last().map_or(LogId::ZERO, |entry| entry.id),
            clock: server.clock.now,
            disk_work: disk_work(server),
            reads_answered: ghosts.reads_answered,
            reads_alone: has_reads && would_read_alone(server),
            history,
            outline: hash((history, shape.coarse)),
            terms_in_log,
            shape,
            log,
        }
    }

    /// Returns whether the server has another role, term, log or commitIndex than it had `before`, or has answered a read.
    pub fn is_milestone_after(&self, before: &Traits) -> bool {
        let facts = |of: &Traits| (of.is_leader, of.term, of.commit, of.reads_answered);
        facts(self) != facts(before) || self.log != before.log
    }
}

fn disk_work(server: &Server) -> Option<Tick> {
    if server.violation.is_some() {
        None
    } else if server.writing.is_some() {
        Some(Tick::Sync)
    } else {
        (!server.received.waiting().is_empty()).then_some(Tick::Store)
    }
}

/// Tries a read on a copy of the server's core. A panic is left to the step that really takes one.
fn would_read_alone(server: &Server) -> bool {
    let now = Time(server.clock.now.into());
    let read = Input::Read(ReadId(u64::MAX));
    catch_panic(|| !server.raft().clone().step(now, read).reads().is_empty()).unwrap_or(false)
}

impl<'a> Overview<'a> {
    pub fn of(servers: Few<&'a Traits>) -> Overview<'a> {
        let applied = servers.iter().map(|server| server.last_applied);
        let committed = applied.max_by_key(|entry| entry.index);
        Overview {
            committed: committed.unwrap_or(LogId::ZERO),
            servers,
        }
    }

    fn lacks_committed(&self, server: &Traits) -> bool {
        let place = usize::try_from(self.committed.index.0)
            .ok()
            .and_then(|index| index.checked_sub(1));
        let term_at = |place: usize| server.log.get(place).map(|(term, _)| *term);
        place.is_some_and(|place| term_at(place) != Some(self.committed.term.0))
    }

    /// Returns the positions of the servers that lack the last committed entry. It takes one of them to lose that entry,
    /// or to answer a read without it.
    pub fn behind(&self) -> Few<usize> {
        let positions = 0..self.servers.len();
        positions
            .filter(|at| self.lacks_committed(self.servers[*at]))
            .collect()
    }

    /// Returns the positions of the servers that have the same log as the one `at` this position.
    pub fn alike(&self, at: usize) -> Few<usize> {
        let positions = 0..self.servers.len();
        positions
            .filter(|other| self.servers[*other].log == self.servers[at].log)
            .collect()
    }

    /// Returns which guarantees are only a few steps from a violation, if some rule that protects them is missing.
    /// Correct Raft reaches these states, too.
    pub fn close_calls(&self) -> [bool; 5] {
        let any = |holds: &dyn Fn(&Traits) -> bool| self.servers.iter().any(|server| holds(server));
        [
            // Election Safety: a candidate campaigns in a term that has had a leader.
            any(&|server| server.is_candidate && any(&|other| other.led_term == server.term)),
            // Leader Completeness: a log lacks a committed entry, but ends with one of a later term.
            any(&|server| {
                self.lacks_committed(server)
                    && server
                        .log
                        .last()
                        .is_some_and(|(term, _)| *term > self.committed.term.0)
            }),
            // Or most servers lack it, so that they might elect one of their own.
            2 * self.behind().len() > self.servers.len(),
            // Linearizability of reads: a leader lacks a committed entry, or a server that reads alone has missed a leader.
            any(&|server| server.is_leader && self.lacks_committed(server)),
            any(&|server| server.reads_alone && any(&|other| other.led_term > server.term)),
        ]
    }

    /// Returns a hash that describes the cluster without the names of servers and without absolute terms. Of each server,
    /// it has the aspects that are `included`.
    pub fn summary(&self, included: [bool; ASPECTS]) -> u64 {
        let servers = || self.servers.iter();
        let of_roles = || servers().flat_map(|server| [server.term, server.led_term]);
        let highest_term = of_roles().max();

        // Raft only compares terms, so each is replaced by its rank.
        let terms_in_logs = servers().fold(Terms(0), |all, server| all.and(server.terms_in_log));
        let all_terms = terms_in_logs.and(Terms::of(of_roles()));
        let of_server = |server: &Traits| {
            let mut aspects = [
                terms_in_logs.ranked(&server.log),
                all_terms.rank(server.term),
                all_terms.rank(server.led_term),
                server.commit,
                server.shape.coarse,
                server.shape.fine,
            ];
            for (aspect, is_included) in aspects.iter_mut().zip(included) {
                *aspect *= u64::from(is_included);
            }
            let is_current = server.is_leader && Some(server.term) == highest_term;
            hash((server.is_leader, is_current, server.reads_alone, aspects))
        };

        // A sum does not depend on the order of the servers.
        servers().fold(hash(self.committed.index), |sum, server| {
            sum.wrapping_add(of_server(server))
        })
    }
}
