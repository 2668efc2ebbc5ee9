//! The property `each follower catches up`, for logs that are far longer than those of any search.
//!
//! With three entries, a leader that starts again from the first one costs nothing, and one that backs up wrongly is
//! soon replaced. So these cases start from disks with hundreds of entries. n1 is elected by n2, which has the same
//! log. It must then repair the log of n3 within its term, and without sending what n3 has already.

use std::fmt;
use std::sync::Arc;

use raftlab_common::faults::{Faults, Links};
use raftlab_common::panics::{catch_panic, located_panic_message};
use raftlab_core::{
    Command, Config, Driver, Durable, Entry, Features, Index, Input, Limits, LogId, Options,
    Payload, Raft, Rule, ServerId, Snapshot, Term, Time, Timer, Voters, Write,
};

use super::goals::{followers_have_caught_up, last_phase};
use super::run::Run;
use super::timeline::Timeline;
use super::{ELECTION, Length, Phase, UNDER_ONE_LEADER, leader};
use crate::property::{CheckResult, NO_PANIC};
use crate::server::Server;
use crate::snapshot;

const LEADER: ServerId = ServerId(1);
const HELPER: ServerId = ServerId(2);
const FOLLOWER: ServerId = ServerId(3);

/// Terms of the entries that both logs have, of those that only the leader has, and of those that only the follower has.
/// The last two alternate, as after a series of leaders that could not commit (Figure 7).
const SHARED_TERMS: [u64; 3] = [1, 2, 3];
const LEADER_TERMS: [u64; 3] = [5, 7, 9];
const FOLLOWER_TERMS: [u64; 3] = [4, 6, 8];

/// Term of all servers at the start.
const TERM: Term = Term(9);

/// Duration of an outage in which a leader retries more often than a number has bits.
const LONG_OUTAGE: u64 = 100 * ELECTION;

/// One leader and one follower, and the link between them.
#[derive(Clone, Copy, Debug)]
pub struct LongLogs {
    /// Number of entries that both logs start with.
    shared: u64,
    /// Number of further entries of the leader.
    missing: u64,
    /// Number of further entries of the follower, which the leader must overwrite.
    conflicting: u64,
    /// Last index in the snapshot of the leader, and in that of the follower. 0 stands for no snapshot.
    snapshots: [u64; 2],
    link: Link,
    /// True if a message has room for one no-op and for no command, and a window for two entries. Otherwise the limits are the default ones.
    has_small_limits: bool,
}

/// Behavior of the follower's links at first. Afterwards they work.
#[derive(Clone, Copy, Debug)]
enum Link {
    Working,
    Cut,
    CutForLong,
    Lossy,
}

impl LongLogs {
    /// Name of the property that the cases test.
    pub const PROPERTY: &str = "each follower catches up";

    /// Returns all cases, the shorter logs first.
    pub fn all() -> Vec<LongLogs> {
        let mut cases = Vec::new();
        for shared in [0, 150] {
            for missing in [0, 1, 20, 200] {
                for conflicting in [0, 20, 200] {
                    cases.extend(LongLogs::with_lengths(shared, missing, conflicting));
                }
            }
        }
        cases
    }

    /// Returns the cases with logs of these lengths.
    fn with_lengths(shared: u64, missing: u64, conflicting: u64) -> Vec<LongLogs> {
        // The leader's snapshot ends before the logs part, exactly there, or with the leader's log.
        let mut all_snapshots = vec![
            [0, 0],
            [0, shared],
            [shared / 2, 0],
            [shared, shared / 2],
            [shared + missing, 0],
        ];
        all_snapshots.sort_unstable();
        all_snapshots.dedup();

        // A long outage takes long to run, and what the follower had before makes no difference to it.
        let is_empty = shared + conflicting == 0;
        let cut = if is_empty {
            Link::CutForLong
        } else {
            Link::Cut
        };

        let mut cases = Vec::new();
        for snapshots in all_snapshots {
            for link in [Link::Working, cut, Link::Lossy] {
                cases.extend([false, true].map(|has_small_limits| LongLogs {
                    shared,
                    missing,
                    conflicting,
                    snapshots,
                    link,
                    has_small_limits,
                }));
            }
        }
        cases
    }

    /// Runs the case, optionally with a disabled rule of the core.
    ///
    /// # Errors
    ///
    /// Says what is wrong if the follower does not catch up, if it is sent more than half of the entries that it had
    /// already, or if the core panics. Before it stands the violated property, and after it the events that lead there.
    pub fn check(&self, without: Option<Rule>) -> Result<(), (&'static str, String, Vec<String>)> {
        let mut run = Run::recording(Timeline::default());
        let (property, why) = match catch_panic(|| self.finish(&mut run, without)) {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(why)) => (LongLogs::PROPERTY, why),
            Err(panic) => (
                NO_PANIC,
                format!("the core panics: {}", located_panic_message(&*panic)),
            ),
        };
        Err((property, why, run.into_timeline()))
    }

    fn finish(&self, run: &mut Run, without: Option<Rule>) -> CheckResult {
        let servers = [LEADER, HELPER, FOLLOWER].map(|id| self.server(id, without));
        let phases = [self.link.phase(), UNDER_ONE_LEADER];
        let needs_ends = true;
        let ends = run.run_phases(&servers.each_ref(), &phases, needs_ends)?;

        if leader(last_phase(&ends)).map(Raft::id) != Some(LEADER) {
            return Err(format!(
                "{LEADER} does not lead, although {HELPER} has the same log and answers at once"
            ));
        }
        followers_have_caught_up(&ends)?;

        let shared = self.shared;
        let repeated = run.entries_arrived(FOLLOWER, Index(shared));
        if 2 * repeated > shared {
            return Err(format!(
                "{FOLLOWER} had the first {shared} entries already, but {LEADER} sends it {repeated} of them again"
            ));
        }
        Ok(())
    }

    /// Returns a server that has just started from its disk. The leader has also timed out.
    fn server(&self, id: ServerId, without: Option<Rule>) -> Server {
        let config = without.into_iter().fold(self.config(id), Config::without);
        let disk = self.disk(&config);

        let mut driver = Driver::start(config, disk.clone(), Options::default(), Time(0));
        if id == LEADER {
            driver.step(Time(0), Input::Timeout(Timer::Election));
        }
        Server::new(driver, disk)
    }

    fn config(&self, id: ServerId) -> Config {
        let features = Features {
            pre_vote: true,
            check_quorum: true,
            ..Features::default()
        };
        let small = Limits {
            message_bytes: Entry::OVERHEAD_BYTES,
            chunk_bytes: 4 * Entry::OVERHEAD_BYTES,
            window_bytes_min: 2 * Entry::OVERHEAD_BYTES,
            window_bytes_max: 2 * Entry::OVERHEAD_BYTES,
            ..Limits::default()
        };
        let limits = if self.has_small_limits {
            small
        } else {
            Limits::default()
        };

        let config = Config::new(id, Voters::new([LEADER, HELPER, FOLLOWER]));
        let config = config.and_then(|config| config.with_limits(limits));
        config.expect("the settings are valid").with(features)
    }

    fn disk(&self, config: &Config) -> Durable {
        let [leader_snapshot, follower_snapshot] = self.snapshots;
        let mut entries = Vec::new();
        extend(&mut entries, self.shared, SHARED_TERMS);
        let compacted = if config.id() == FOLLOWER {
            extend(&mut entries, self.conflicting, FOLLOWER_TERMS);
            follower_snapshot
        } else {
            extend(&mut entries, self.missing, LEADER_TERMS);
            leader_snapshot
        };

        let mut disk = Durable {
            term: TERM,
            ..Durable::default()
        };
        disk.log.replace_after(Index(0), &entries);

        entries.retain(|entry| entry.id.index.0 <= compacted);
        if let Some(last) = entries.last() {
            let state = snapshot::encode(&entries);
            disk.apply(&Write::Snapshot(Arc::new(Snapshot {
                last: last.id,
                membership: config.initial_membership().clone().into(),
                length: state.len() as u64,
                reference: state.into(),
            })));
        }
        disk
    }
}

/// Appends `count` entries, every second of them a command. Each of the `terms` gets a third of them.
fn extend(entries: &mut Vec<Entry>, count: u64, terms: [u64; 3]) {
    let end = entries.len() as u64;
    for (thirds, term) in (1..).zip(terms) {
        let first = entries.len() as u64 + 1;
        let last = end + (count * thirds).div_ceil(3);
        entries.extend((first..=last).map(|index| Entry {
            id: LogId::new(Term(term), Index(index)),
            payload: if index % 2 == 0 {
                Payload::Command(Command::new(b"x"))
            } else {
                Payload::Noop
            },
        }));
    }
}

impl Link {
    /// Returns the first phase. It lasts for several retries.
    fn phase(self) -> Phase {
        let working = Phase {
            length: Length::Exactly(3 * ELECTION),
            ..UNDER_ONE_LEADER
        };
        let of_follower = Links::of(FOLLOWER.0);
        match self {
            Link::Working => Phase {
                length: Length::Exactly(0),
                ..working
            },
            Link::Cut => Phase {
                faults: Faults::cutting(of_follower),
                ..working
            },
            Link::CutForLong => Phase {
                faults: Faults::cutting(of_follower),
                length: Length::Exactly(LONG_OUTAGE),
                ..working
            },
            Link::Lossy => Phase {
                lossy: of_follower,
                ..working
            },
        }
    }
}

impl fmt::Display for LongLogs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "The logs of {LEADER} and {FOLLOWER} share {} entries. After those, {LEADER} has {} more, and {FOLLOWER} has {} others.",
            self.shared, self.missing, self.conflicting
        )?;
        for (id, compacted) in [LEADER, FOLLOWER].into_iter().zip(self.snapshots) {
            if compacted > 0 {
                write!(f, " {id} has a snapshot up to index {compacted}.")?;
            }
        }
        if self.has_small_limits {
            f.write_str(" A message has room for one entry.")?;
        }

        write!(f, " {HELPER} elects {LEADER}")?;
        match self.link {
            Link::Working => f.write_str(", and no message is lost."),
            Link::Cut => write!(f, ", while {FOLLOWER} is cut off for three seconds."),
            Link::CutForLong => write!(f, ", while {FOLLOWER} is cut off for 100 seconds."),
            Link::Lossy => write!(
                f,
                ", while the links of {FOLLOWER} lose every third message for three seconds."
            ),
        }
    }
}
