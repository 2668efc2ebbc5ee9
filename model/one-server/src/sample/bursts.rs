//! Bursts of inputs at the sizes of production, which single events never reach.
//!
//! **Problem.** A fixed buffer, a cap on a queue or a narrow counter is harmless within small bounds.
//!
//! **Idea.** An obligation speaks of one step, so it can be checked in any state, however the server got there. A burst
//! gives the server many similar inputs, such as 20,000 reads. Most of them pass unchecked, which is fast. The steps at
//! which a limit is likely to bite are checked: the first, the last, and those around powers of two.

use std::fmt;
use std::sync::Arc;

use raftlab_common::format::grouped;
use raftlab_common::random::Rng;
use raftlab_core::{
    AppendResult, Body, Change, Command, Entry, Index, Input, LogId, Membership, Payload, ReadId,
    Role, ServerId, Span, Term, Timer,
};

use crate::host::{Host, receive, reference};
use crate::{Event, ME};

/// Number of voters in the largest cluster. A real server accepts no more.
pub(super) const VOTERS_MAX: u64 = 100;
/// Number of inputs in the longest burst. A real server lets 16,384 clients wait.
pub(super) const INPUTS_MAX: u64 = 20_000;

/// The check of a step looks at each waiting read. With more reads than this, only the last step of a burst
/// is checked, and the next burst answers them.
const READS_CHECKED_MAX: usize = 1_100;
/// Ids of new members start here.
const FIRST_NEWCOMER: u64 = 1_000;

/// A series of inputs with one purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Burst {
    purpose: Purpose,
    /// Maximum number of inputs, or of entries for [`Purpose::Overwrite`].
    length: u64,
    /// Number of the burst in its campaign. It seeds the random choices, and makes ids of reads and members unique.
    number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    /// Timeouts and votes, until the server leads.
    Election,
    /// Replies of all followers, in a random order, until the leader has nothing to wait for.
    Replies,
    Commands,
    Reads,
    /// Membership changes, and the replies that commit them.
    Changes,
    /// Messages of another leader, with one entry each.
    Entries,
    /// Messages of another leader, with one configuration each.
    Configurations,
    /// One message of a new leader, whose entries replace some of those that are not committed.
    Overwrite,
    /// The disk finishes all writes.
    Writes,
    Compaction,
    Crash,
}

/// The purposes that suit a leader, often and now and then, and any other server. One that is listed twice is twice as likely.
const COMMON_AT_LEADER: &[Purpose] = &[
    Purpose::Commands,
    Purpose::Reads,
    Purpose::Replies,
    Purpose::Changes,
];
const RARE_AT_LEADER: &[Purpose] = &[
    Purpose::Compaction,
    Purpose::Compaction,
    Purpose::Overwrite,
    Purpose::Crash,
];
const AT_FOLLOWER: &[Purpose] = &[
    Purpose::Election,
    Purpose::Election,
    Purpose::Entries,
    Purpose::Entries,
    Purpose::Configurations,
    Purpose::Overwrite,
    Purpose::Writes,
    Purpose::Compaction,
    Purpose::Compaction,
    Purpose::Crash,
];

/// A burst in progress.
struct Player {
    host: Box<Host>,
    random: Rng,
    /// Number that no other step of the campaign has.
    step_id: u64,
}

impl Burst {
    /// Returns a random burst that suits the server's role.
    pub(super) fn draw(host: &Host, number: u64, random: &mut Rng) -> Burst {
        let purpose = match host.raft().is_leader() {
            // Steps are too slow to check while this many reads wait, so let the followers' replies answer them first.
            true if waiting_reads(host) > READS_CHECKED_MAX => Purpose::Replies,
            true if random.below(4) == 0 => random.one_of(RARE_AT_LEADER),
            true => random.one_of(COMMON_AT_LEADER),
            // A long queue is only put to the test when the disk works it off.
            false if host.pending().count() as u64 >= INPUTS_MAX / 2 => Purpose::Writes,
            false => random.one_of(AT_FOLLOWER),
        };

        let length = random.one_of(&[1, 40, 300, INPUTS_MAX]);
        let length = match purpose {
            Purpose::Commands | Purpose::Reads | Purpose::Entries | Purpose::Overwrite => length,
            // A configuration lists all servers, so it is far larger than a command.
            Purpose::Changes | Purpose::Configurations => length.min(300),
            Purpose::Election | Purpose::Replies | Purpose::Writes => 3 * VOTERS_MAX,
            Purpose::Compaction | Purpose::Crash => 1,
        };
        Burst {
            purpose,
            length,
            number,
        }
    }

    /// Returns the same burst at about half its length, unless it has no length to choose.
    pub(crate) fn halved(self) -> Option<Burst> {
        let length = self.length / 2;
        (length > 0 && !self.ends_by_itself()).then_some(Burst { length, ..self })
    }

    /// Returns whether the burst goes on until it reaches a goal, such as a won election. Its length is then only a cap
    /// of a few hundred steps.
    fn ends_by_itself(self) -> bool {
        matches!(
            self.purpose,
            Purpose::Election | Purpose::Replies | Purpose::Writes
        )
    }

    /// Takes the steps of the burst, up to the first checked one that breaks something. Returns the server afterwards.
    ///
    /// A burst is a series of up to thousands of similar inputs, which looks for hidden size limits in the core.
    /// Checking a step is slow, so most steps are taken unchecked.
    pub(crate) fn play(self, host: Box<Host>) -> Box<Host> {
        let mut player = Player {
            host,
            random: Rng::for_walk(0, self.number),
            // Each burst has its own range of step ids, so the reads and members that they name are always new.
            step_id: self.number * INPUTS_MAX,
        };

        // An overwrite is a single message, and its length is the number of entries in that message.
        let steps = if self.purpose == Purpose::Overwrite {
            1
        } else {
            self.length
        };

        for step in 1..=steps {
            player.step_id += 1;
            let Some(event) = player.next_event(self) else {
                break;
            };

            // Check the steps next to a power of two, where a fixed buffer or a narrow counter would overflow, and all
            // steps of a burst that may end at any step. With many waiting reads that is too slow, so only the last
            // step is checked then.
            let is_near_power_of_two = (step - 1..=step + 1).any(u64::is_power_of_two);
            let is_worth_checking = is_near_power_of_two || self.ends_by_itself();
            let is_checked = step == steps
                || (is_worth_checking && waiting_reads(&player.host) <= READS_CHECKED_MAX);

            if !is_checked {
                drop(player.host.take_unchecked(&event));
            } else if let Some(next) = player.host.after(&event) {
                player.host = next;
            }
            if !player.host.broken.is_empty() {
                break;
            }
        }
        player.host
    }
}

/// Returns the number of reads that the obligations speak of.
fn waiting_reads(host: &Host) -> usize {
    let Some(reads) = host.raft().reads() else {
        return 0;
    };
    reads.logged.len() + reads.open.as_ref().map_or(0, |round| round.reads.len())
}

impl Player {
    /// Returns the next event of a burst, or `None` if the burst has reached its purpose.
    fn next_event(&mut self, burst: Burst) -> Option<Event> {
        match burst.purpose {
            Purpose::Election => self.campaign(),
            Purpose::Replies => self.reply().or_else(|| self.finish_write()),
            Purpose::Commands => Some(Event::Input(Input::Propose(Command::new(b"x")))),
            Purpose::Reads => Some(Event::Input(Input::Read(ReadId(self.step_id)))),
            Purpose::Changes => self
                .finish_write()
                .or_else(|| self.reply())
                .or_else(|| Some(self.change())),
            Purpose::Entries => Some(self.append(Payload::Noop)),
            Purpose::Configurations => {
                let voters = self.host.raft().membership().voters().clone();
                let config = Membership::of(voters).with_learners([self.newcomer()]);
                Some(self.append(Payload::Membership(Arc::new(config))))
            }
            Purpose::Overwrite => Some(self.overwrite(burst.length)),
            Purpose::Writes => self.finish_write(),
            Purpose::Compaction => self.compact(),
            Purpose::Crash => Some(Event::Crash {
                written: 0,
                keeps_applied: false,
            }),
        }
    }

    fn finish_write(&self) -> Option<Event> {
        self.host.is_writing().then_some(Event::Sync)
    }

    /// Returns the next event on the way to leadership.
    fn campaign(&mut self) -> Option<Event> {
        let raft = self.host.raft();
        if raft.is_leader() {
            return None;
        }

        // Let the disk finish first, because a candidate's requests and its own vote wait for the write.
        if self.host.is_writing() {
            return Some(Event::Sync);
        }

        // A follower must first lose contact with its leader, and then time out.
        let (Role::PreCandidate { votes } | Role::Candidate { votes }) = raft.role() else {
            let is_in_contact = matches!(
                raft.role(),
                Role::Follower {
                    in_contact: true,
                    ..
                }
            );
            let timer = if is_in_contact {
                Timer::LeaderContact
            } else {
                Timer::Election
            };
            return Some(Event::Input(Input::Timeout(timer)));
        };

        // A random peer that has not answered yet grants its pre-vote or its vote.
        let silent: Vec<ServerId> = raft.peers().filter(|peer| !votes.contains(peer)).collect();
        if silent.is_empty() {
            return None;
        }
        let term = raft.term();
        let reply = if matches!(raft.role(), Role::PreCandidate { .. }) {
            Body::PreVoteReply {
                asked: term,
                granted: true,
            }
        } else {
            Body::vote_reply(true)
        };
        Some(receive(self.random.one_of(&silent), term, reply))
    }

    /// Returns a reply that acknowledges the whole log and the latest round of heartbeats. It comes from a random
    /// follower that has not acknowledged both yet. Returns `None` if there is no such follower.
    fn reply(&mut self) -> Option<Event> {
        let raft = self.host.raft();
        let reads = raft.reads()?;
        let term = raft.term();
        let last = raft.log().last().index;
        let round = reads.round;

        let mut late = Vec::new();
        for peer in raft.peers() {
            let lacks_entries = raft
                .progress(peer)
                .is_some_and(|progress| progress.match_index < last);
            let lacks_round = reads
                .open
                .as_ref()
                .is_some_and(|open| !open.confirmed.contains_key(&peer));
            if lacks_entries || lacks_round {
                late.push(peer);
            }
        }
        if late.is_empty() {
            return None;
        }

        let answer = AppendResult::Accepted { matched: last };
        let promise = Span(self.below(9));
        let follower = self.random.one_of(&late);
        let reply = Body::AppendReply {
            answer,
            round,
            promise,
        };
        Some(receive(follower, term, reply))
    }

    /// Returns a request to add, promote or remove a newcomer.
    fn change(&mut self) -> Event {
        let config = self.host.raft().membership();
        let learner = config.learners().next();
        let new_voter = config
            .voters()
            .iter()
            .find(|voter| voter.0 >= FIRST_NEWCOMER);

        let change = match (learner, new_voter) {
            (_, Some(voter)) => Change::Remove(voter),
            (Some(learner), None) => Change::Promote(learner),
            (None, None) => Change::AddLearner(self.newcomer()),
        };
        Event::Input(Input::Reconfigure(change))
    }

    fn newcomer(&self) -> ServerId {
        ServerId(FIRST_NEWCOMER + self.step_id)
    }

    /// Returns a message with one more entry, from the server's leader or else from a new one.
    fn append(&mut self, payload: Payload) -> Event {
        let raft = self.host.raft();
        let has_leader = raft.leader().is_some_and(|leader| leader != ME);
        let term = Term(raft.term().0 + u64::from(!has_leader));
        let prev = raft.log().last();

        let entries = vec![Entry {
            id: LogId::new(term, Index(prev.index.0 + 1)),
            payload,
        }];
        let commit = Index(prev.index.0.saturating_sub(self.below(100)));
        let request = Body::append_entries(prev, entries, commit);
        receive(ServerId(2), term, request)
    }

    /// Returns a message of a new leader, whose `count` entries follow a random entry at or after commitIndex.
    fn overwrite(&mut self, count: u64) -> Event {
        let commit = self.host.raft().commit();
        let last = self.host.raft().log().last().index;
        let kept = Index(commit.0 + self.below(last.0 - commit.0 + 1));

        let raft = self.host.raft();
        let prev = LogId::new(raft.log().term_at(kept).unwrap_or_default(), kept);
        let term = Term(raft.term().0 + 1);
        let entry = |offset| Entry {
            id: LogId::new(term, Index(kept.0 + offset)),
            payload: Payload::Noop,
        };
        let entries = (1..=count).map(entry).collect();
        let request = Body::append_entries(prev, entries, kept);
        receive(ServerId(2), term, request)
    }

    /// Returns the report of a snapshot that ends at any applied entry, however many have followed.
    fn compact(&mut self) -> Option<Event> {
        let base = self.host.raft().log().base().index;
        let applied_since = self.host.applied().0.saturating_sub(base.0);
        if applied_since == 0 {
            return None;
        }
        let through = Index(base.0 + 1 + self.below(applied_since));
        Some(Event::Input(Input::Compact {
            through,
            length: 1,
            reference: reference(through),
        }))
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.random
            .below(usize::try_from(limit).unwrap_or(usize::MAX)) as u64
    }
}

impl fmt::Display for Burst {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = grouped(self.length);
        match self.purpose {
            Purpose::Election => write!(
                f,
                "{ME} campaigns, and one voter after another votes for it"
            ),
            Purpose::Replies => write!(
                f,
                "one follower after another acknowledges all that {ME} has sent"
            ),
            Purpose::Commands => write!(f, "clients send commands to {ME}, {count} in a row"),
            Purpose::Reads => write!(f, "clients read from {ME}, {count} in a row"),
            Purpose::Changes => write!(
                f,
                "{ME} adds, promotes and removes servers for {count} steps"
            ),
            Purpose::Entries => write!(f, "a leader sends {ME} entries, {count} in a row"),
            Purpose::Configurations => {
                write!(f, "a leader sends {ME} configurations, {count} in a row")
            }
            Purpose::Overwrite => write!(
                f,
                "a new leader sends {ME} its entries, {count} in one message"
            ),
            Purpose::Writes => write!(f, "the disk of {ME} finishes all its writes"),
            Purpose::Compaction => write!(f, "{ME} compacts a part of its log"),
            Purpose::Crash => write!(f, "{ME} crashes and restarts"),
        }
    }
}
