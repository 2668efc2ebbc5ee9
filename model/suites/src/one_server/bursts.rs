//! Tests the obligations on one server at the sizes of production, which no exhaustive search reaches.
//!
//! **Problem.** A fixed buffer, a cap on a queue or a narrow counter is harmless within small bounds.
//!
//! **Idea.** An obligation speaks of one step, so it can be checked in any state, however the server got there. A walk
//! gives the server bursts of similar inputs, such as 20,000 reads. Most of them pass unchecked, which is fast. The
//! steps at which a limit is likely to bite are checked as in the search: the first, the last, and those around powers
//! of two.
//!
//! This is a sample, and not a search. Its seeds are fixed, so every run takes the same steps.

use std::fmt;
use std::sync::Arc;

use raftlab_core::{
    AppendResult, Body, Change, Command, Config, Entry, Features, Index, Input, LogId, Membership,
    Payload, ReadId, ReadMode, Role, Round, Rule, ServerId, Span, Term, Timer, Voters,
};
use raftlab_engine::walk::Rng;
use raftlab_engine::{catch_panic, located_panic_message};

use super::host::{Host, receive, reference};
use super::{Broken, Ending, Event, LEASES, ME, MustStop, SHIPPED_FEATURES};

/// Number of voters in the largest cluster. A real server accepts no more.
pub(crate) const VOTERS_MAX: u64 = 100;
/// Number of inputs in the longest burst. A real server lets 16,384 clients wait.
pub const INPUTS_MAX: u64 = 20_000;

/// Cluster sizes and read modes. Their numbers have no common factor, so consecutive seeds have every combination.
const VOTERS: [u64; 4] = [3, 19, 6, VOTERS_MAX];
const READ_MODES: [ReadMode; 3] = [ReadMode::Index, ReadMode::Lease(LEASES[0]), ReadMode::Log];

/// Number of bursts in a walk.
const BURSTS: usize = 24;
/// The obligations compare each waiting read with each other. With more reads than this, only the last step of a burst
/// is checked, and the next burst answers them.
const READS_CHECKED_MAX: usize = 1_100;
/// Ids of new members start here.
const FIRST_NEWCOMER: u64 = 1_000;

/// A series of inputs with one purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Burst {
    /// Timeouts and votes, until the server leads.
    Election,
    /// Replies of all followers, in a random order, until the leader has nothing to wait for.
    Replies,
    Commands(u64),
    Reads(u64),
    /// Membership changes, and the replies that commit them.
    Changes(u64),
    /// Messages of another leader, with one entry each.
    Entries(u64),
    /// Messages of another leader, with one configuration each.
    Configurations(u64),
    /// One message of a new leader, whose entries replace some of those that are not committed.
    Overwrite(u64),
    /// The disk finishes all writes.
    Writes,
    Compaction,
    Crash,
}

/// A step of a walk that breaks an obligation, or panics.
#[derive(Clone, Debug)]
pub struct BurstViolation {
    /// Number of voters at the start.
    pub voters: u64,
    /// The bursts so far, in words. The step is part of the last one.
    pub bursts: Vec<String>,
    /// Number of the step within its burst, from 1.
    pub step: u64,
    /// The event of the step.
    pub event: Event,
    /// Everything that the step breaks.
    pub broken: Vec<Broken>,
}

struct Walk {
    host: Host,
    voters: u64,
    random: Rng,
    bursts: Vec<Burst>,
    /// Number of steps so far. It makes the ids of reads and of new members unique.
    steps: u64,
    checked_steps: u64,
}

/// Takes the first `walks` walks, optionally with a disabled rule of the core. Returns the number of checked steps.
pub(super) fn run(walks: u64, without: Option<Rule>, must_stop: MustStop) -> (u64, Ending) {
    let mut checked_steps = 0;
    for number in 0..walks {
        let mut walk = Walk::new(number, without);
        for _ in 0..BURSTS {
            if must_stop(checked_steps + walk.checked_steps) {
                return (checked_steps, Ending::Stopped);
            }
            let burst = walk.next_burst();
            if let Err(violation) = walk.play(burst) {
                return (checked_steps + walk.checked_steps, Ending::Burst(violation));
            }
        }
        checked_steps += walk.checked_steps;
    }
    (checked_steps, Ending::Passed)
}

impl Walk {
    fn new(number: u64, without: Option<Rule>) -> Walk {
        let voters = nth(&VOTERS, number);
        let features = Features {
            reads: nth(&READ_MODES, number),
            ..SHIPPED_FEATURES
        };
        let config = Config::new(ME, Voters::new((1..=voters).map(ServerId)));
        let config = config.expect("the settings are valid").with(features);

        Walk {
            host: Host::new(&without.into_iter().fold(config, Config::without).into()),
            voters,
            random: Rng::for_walk(0, number),
            bursts: Vec::new(),
            steps: 0,
            checked_steps: 0,
        }
    }

    /// Picks a random burst that suits the server's role. A burst that is listed twice is twice as likely.
    fn next_burst(&mut self) -> Burst {
        // Steps are too slow to check while this many reads wait, so let the followers' replies answer them first.
        if self.waiting_reads() > READS_CHECKED_MAX {
            return Burst::Replies;
        }

        let length = self.pick(&[1, 40, 300, INPUTS_MAX]);
        // Bursts of configurations are kept shorter. A configuration lists all servers, so it is far larger than a
        // command.
        let changes = length.min(300);

        if self.host.raft().is_leader() {
            let common = [
                Burst::Commands(length),
                Burst::Reads(length),
                Burst::Replies,
                Burst::Changes(changes),
            ];
            let rare = [
                Burst::Compaction,
                Burst::Compaction,
                Burst::Overwrite(length),
                Burst::Crash,
            ];
            let is_rare = self.below(4) == 0;
            self.pick(if is_rare { &rare } else { &common })
        } else {
            self.pick(&[
                Burst::Election,
                Burst::Election,
                Burst::Entries(length),
                Burst::Configurations(changes),
                Burst::Overwrite(length),
                Burst::Writes,
                Burst::Compaction,
                Burst::Compaction,
                Burst::Crash,
            ])
        }
    }

    /// Takes the steps of a burst, and checks a sample of them. Fails at the first violation or panic.
    fn play(&mut self, burst: Burst) -> Result<(), Box<BurstViolation>> {
        self.bursts.push(burst);
        let length = burst.length();

        for number in 1..=length {
            let Some(event) = self.next_event(burst) else {
                break;
            };

            // Always check the last step. Unless too many reads wait, also check the steps next to a power of two, and
            // all steps of elections, replies and writes.
            let is_likely_limit = (number - 1..=number + 1).any(u64::is_power_of_two);
            let is_wanted = is_likely_limit
                || matches!(burst, Burst::Election | Burst::Replies | Burst::Writes);
            let is_checked =
                number == length || (is_wanted && self.waiting_reads() <= READS_CHECKED_MAX);

            if let Err(panic) = catch_panic(|| self.take_step(&event, is_checked)) {
                self.host
                    .broken
                    .push(Broken::panic(located_panic_message(&*panic)));
            }
            if !self.host.broken.is_empty() {
                return Err(Box::new(BurstViolation {
                    voters: self.voters,
                    bursts: self.bursts.iter().map(Burst::to_string).collect(),
                    step: number,
                    event,
                    broken: self.host.broken.clone(),
                }));
            }
        }
        Ok(())
    }

    fn take_step(&mut self, event: &Event, is_checked: bool) {
        self.steps += 1;
        if !is_checked {
            drop(self.host.take_unchecked(event));
            return;
        }

        self.checked_steps += 1;
        if let Some(next) = self.host.after(event) {
            self.host = next;
        }
    }

    /// Returns the number of reads that the obligations speak of.
    fn waiting_reads(&self) -> usize {
        let Some(reads) = self.host.raft().reads() else {
            return 0;
        };
        reads.logged.len() + reads.open.as_ref().map_or(0, |round| round.reads.len())
    }

    /// Returns the next event of a burst, or `None` if the burst has reached its purpose.
    fn next_event(&mut self, burst: Burst) -> Option<Event> {
        match burst {
            Burst::Election => self.campaign(),
            Burst::Replies => self.reply().or_else(|| self.finish_write()),
            Burst::Commands(_) => Some(Event::Input(Input::Propose(Command::new(b"x")))),
            Burst::Reads(_) => Some(Event::Input(Input::Read(ReadId(self.steps)))),
            Burst::Changes(_) => self
                .finish_write()
                .or_else(|| self.reply())
                .or_else(|| Some(self.change())),
            Burst::Entries(_) => Some(self.append(Payload::Noop)),
            Burst::Configurations(_) => {
                let voters = self.host.raft().membership().voters().clone();
                let config = Membership::of(voters).with_learners([self.newcomer()]);
                Some(self.append(Payload::Membership(Arc::new(config))))
            }
            Burst::Overwrite(count) => Some(self.overwrite(count)),
            Burst::Writes => self.finish_write(),
            Burst::Compaction => self.compact(),
            Burst::Crash => Some(Event::Crash {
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
            Body::VoteReply { granted: true }
        };
        Some(receive(self.pick(&silent), term, reply))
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
        let follower = self.pick(&late);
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
        ServerId(FIRST_NEWCOMER + self.steps)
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
        let request = Body::AppendEntries {
            prev,
            entries,
            commit,
            round: Round(0),
        };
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
        let request = Body::AppendEntries {
            prev,
            entries,
            commit: kept,
            round: Round(0),
        };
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

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        self.random.one_of(choices)
    }
}

impl Burst {
    /// Returns the highest number of steps.
    fn length(self) -> u64 {
        match self {
            Burst::Commands(steps)
            | Burst::Reads(steps)
            | Burst::Changes(steps)
            | Burst::Entries(steps)
            | Burst::Configurations(steps) => steps,
            Burst::Election | Burst::Replies | Burst::Writes => 3 * VOTERS_MAX,
            Burst::Overwrite(_) | Burst::Compaction | Burst::Crash => 1,
        }
    }
}

impl fmt::Display for Burst {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Burst::Election => f.write_str("wins an election"),
            Burst::Replies => f.write_str("receives replies from all followers"),
            Burst::Commands(count) => write!(f, "receives commands from clients ({count})"),
            Burst::Reads(count) => write!(f, "receives reads from clients ({count})"),
            Burst::Changes(steps) => {
                write!(f, "changes the membership again and again ({steps} steps)")
            }
            Burst::Entries(count) => {
                write!(f, "receives entries from a leader, one at a time ({count})")
            }
            Burst::Configurations(count) => {
                write!(f, "receives configurations from a leader ({count})")
            }
            Burst::Overwrite(count) => {
                write!(
                    f,
                    "receives one message with entries of a new leader ({count})"
                )
            }
            Burst::Writes => f.write_str("its disk finishes all writes"),
            Burst::Compaction => f.write_str("compacts a part of its log"),
            Burst::Crash => f.write_str("crashes and restarts"),
        }
    }
}

/// Returns the choice with this number, starting again after the last one.
fn nth<T: Copy>(choices: &[T], number: u64) -> T {
    let position = number % choices.len() as u64;
    choices[usize::try_from(position).expect("a position is below a length")]
}
