//! The client that watches a cluster until it has served. It knows no design: only leaders, logs and answers.

use raftlab_common::faults::Faults;
use raftlab_core::{
    Apply, Change, Command, Index, Input, Payload, Raft, ReadId, ServerId, Standing, Term,
};

use super::{ELECTION, PATIENCE, WATCH, leader};

/// The command and the read of the client, which differ from all others.
const WRITE: &[u8] = b"new";
const READ: ReadId = ReadId(u64::MAX);

/// A server that no world has.
const NEWCOMER: ServerId = ServerId(10);

/// A server, as its clients see it.
#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub raft: &'a Raft,
    /// Last index that it has applied.
    pub applied: Index,
    /// True if it has accepted a read, and has neither answered nor refused it.
    pub has_open_read: bool,
}

/// A client that waits for the leader of the highest term. With each new one, it begins again.
#[derive(Clone, Hash)]
pub(super) struct Client {
    faults: Faults,
    must_stay: bool,
    leader: Option<(ServerId, Term)>,
    /// Time since which that server, or none, has led.
    since: u64,
    stage: Stage,
}

#[derive(Clone, Copy, Hash)]
enum Stage {
    /// It waits for the members to catch up. A write would hide a follower that is stuck while the cluster is idle.
    Idle,
    /// It waits for answers, and then for the members to catch up again.
    Asking {
        is_written: bool,
        is_read: bool,
        asks_again_at: u64,
    },
    /// It has been served, and waits for this time to see that the leader stays.
    Watching(u64),
}

/// What a client does next.
pub(super) enum Next {
    Wait,
    Ask(ServerId, Vec<Input>),
    Leave,
}

impl Client {
    pub fn new(faults: Faults, must_stay: bool, now: u64) -> Client {
        Client {
            faults,
            must_stay,
            leader: None,
            since: now,
            stage: Stage::Idle,
        }
    }

    /// Notes the `work` of the state machine of a `server`.
    pub fn note(&mut self, server: ServerId, work: &Apply) {
        if let Stage::Asking {
            is_written,
            is_read,
            ..
        } = &mut self.stage
            && self.leader.is_some_and(|(id, _)| id == server)
        {
            *is_written |= matches!(work, Apply::Entry(entry) if is_its_write(&entry.payload));
            *is_read |= matches!(work, Apply::Read(read) if read.id == READ);
        }
    }

    /// Returns the time at which the client acts even if nothing happens.
    pub fn wakes_at(&self) -> u64 {
        match self.stage {
            Stage::Idle => u64::MAX,
            Stage::Asking { asks_again_at, .. } => asks_again_at,
            Stage::Watching(until) => until,
        }
    }

    /// Looks at the `servers` at a moment in which no message is in flight.
    pub fn next(&mut self, now: u64, servers: &[Member]) -> Next {
        let leader = self.leader_of(servers);
        let office = leader.map(|leader| (leader.id(), leader.term()));
        if office != self.leader {
            *self = Client {
                leader: office,
                ..Client::new(self.faults, self.must_stay, now)
            };
        }
        let Some(leader) = leader else {
            return Next::Wait;
        };

        match self.stage {
            Stage::Watching(until) if now >= until => Next::Leave,
            Stage::Idle if self.lagging(leader, servers).is_none() => {
                self.ask(now, leader, false, false)
            }
            Stage::Asking { .. } if self.is_served(leader, servers) => {
                self.stage = Stage::Watching(now + if self.must_stay { WATCH } else { 0 });
                self.next(now, servers)
            }
            Stage::Asking {
                is_written,
                is_read,
                asks_again_at,
            } if now >= asks_again_at => self.ask(now, leader, is_written, is_read),
            Stage::Idle | Stage::Watching(_) | Stage::Asking { .. } => Next::Wait,
        }
    }

    /// Sends the requests that have no answer yet. A leader may refuse them for a while, for example during a transfer.
    fn ask(&mut self, now: u64, leader: &Raft, is_written: bool, is_read: bool) -> Next {
        self.stage = Stage::Asking {
            is_written,
            is_read,
            asks_again_at: now + ELECTION,
        };
        let uncommitted = leader.log().after(leader.commit(), usize::MAX);
        let is_accepted = uncommitted.iter().any(|entry| is_its_write(&entry.payload));

        let write = (!is_written && !is_accepted).then(|| Input::Propose(Command::new(WRITE)));
        let read = (!is_read).then_some(Input::Read(READ));
        Next::Ask(leader.id(), write.into_iter().chain(read).collect())
    }

    fn leader_of<'a>(&self, servers: &[Member<'a>]) -> Option<&'a Raft> {
        let cores = servers.iter().map(|member| member.raft);
        leader(cores.filter(|raft| !self.faults.is_stopped(raft.id().0)))
    }

    fn is_served(&self, leader: &Raft, servers: &[Member]) -> bool {
        self.unfinished(leader).is_none()
            && self.lagging(leader, servers).is_none()
            && self.with_open_read(servers).is_none()
    }

    /// Returns a server whose client still waits for a read. Under lasting faults, that server may be cut off for ever.
    fn with_open_read(&self, servers: &[Member]) -> Option<ServerId> {
        let member = servers.iter().find(|member| member.has_open_read)?;
        (self.faults == Faults::NONE).then(|| member.raft.id())
    }

    /// Returns what the `leader` has yet to do, if anything.
    fn unfinished(&self, leader: &Raft) -> Option<&'static str> {
        let mut changes = leader.log().changes();
        match self.stage {
            Stage::Asking {
                is_written: false, ..
            } => Some("commits no new write"),
            Stage::Asking { is_read: false, .. } => Some("answers no read"),
            _ if changes.any(|(index, _)| index > leader.commit()) => {
                Some("does not commit its configuration")
            }
            _ if !accepts_a_change(leader) => Some("accepts no change of membership"),
            _ => None,
        }
    }

    /// Returns a member that is behind its `leader`, although its disk works, and the two are linked.
    fn lagging<'a>(&self, leader: &Raft, servers: &[Member<'a>]) -> Option<Member<'a>> {
        servers
            .iter()
            .copied()
            .find(|Member { raft, applied, .. }| {
                let id = raft.id();
                let lags = raft.log().last() != leader.log().last()
                    || raft.commit().min(*applied) < leader.commit();
                lags && leader.membership().standing(id) > Standing::NonMember
                    && self.faults.works(id.0)
                    && self.faults.are_linked(id.0, leader.id().0)
            })
    }

    /// Says why the client still waits. If a single follower is stuck, also returns its leader and that follower.
    pub fn complaint(&self, now: u64, servers: &[Member]) -> (String, Option<[ServerId; 2]>) {
        let of_cluster = |what: &str| (format!("the cluster is stuck: {what}"), None);
        if now - self.since < PATIENCE / 2 {
            return of_cluster("leaders come and go, and none stays");
        }
        let Some(leader) = self.leader_of(servers) else {
            return of_cluster("no leader is elected");
        };
        let id = leader.id();
        let Some(lagging) = self.lagging(leader, servers) else {
            return match (self.unfinished(leader), self.with_open_read(servers)) {
                (None, Some(server)) => {
                    let why = format!(
                        "a read is stuck: {server} has accepted it, but neither answers nor refuses it, although the cluster serves"
                    );
                    (why, None)
                }
                (unfinished, _) => {
                    let unfinished = unfinished.unwrap_or("does not serve");
                    of_cluster(&format!("{id} leads, but {unfinished}"))
                }
            };
        };

        let (follower, applied) = (lagging.raft, lagging.applied);
        let stuck = follower.id();
        let (end, commit) = (leader.log().last(), leader.commit());
        let lag = if follower.log().last() != end {
            let own = follower.log().last();
            format!("its log still ends in {own}, and that of the leader {id} in {end}")
        } else if follower.commit() < commit {
            format!("it never learns that the leader {id} has committed index {commit}")
        } else {
            format!("it applies nothing after index {applied}, although {commit} is committed")
        };
        let role = if stuck == id { "leader" } else { "follower" };
        let pair = (stuck != id).then_some([id, stuck]);
        (format!("the {role} {stuck} is stuck: {lag}"), pair)
    }
}

/// Returns whether a `leader` would add a learner, or else remove a member, as a design with a limit on their number must.
fn accepts_a_change(leader: &Raft) -> bool {
    let removals = leader.membership().servers().map(Change::Remove);
    let mut changes = [Change::AddLearner(NEWCOMER)].into_iter().chain(removals);
    changes.any(|change| leader.check_change(&change).is_ok())
}

fn is_its_write(payload: &Payload) -> bool {
    matches!(payload, Payload::Command(command) if *command.0 == *WRITE)
}
