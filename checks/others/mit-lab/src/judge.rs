//! Finds the first problem in a record. Only what the lab's interface shows decides whether a run fails.

use std::collections::BTreeMap;
use std::mem::discriminant;

use raftlab_common::{Failure, Verdict};
use raftlab_engine::logs::state_machine_safety;
use raftlab_scenario::{Command, Scenario};

use crate::checkout::Edition;
use crate::plan::{LENIENT, SNAPSHOTS, has_flag};
use crate::record::{Entry, Goroutine, Place, Record, Server};

/// Exit code of our runtime after too many steps.
const TOO_MANY_STEPS: i32 = 3;

/// Result of one run.
pub enum Outcome {
    Passed,
    /// Nothing went wrong, but the run did not reach its end.
    Unfinished,
    /// A problem, and the number of entries that lead to it.
    Failed(Problem, usize),
}

/// Something that a correct solution never does.
#[derive(Clone, Debug)]
pub enum Problem {
    /// Two servers applied different commands at an index.
    StateMachineSafety {
        index: u64,
        servers: [Server; 2],
        commands: [String; 2],
    },
    /// A server applied a command, restarted, and applied another one at the same index.
    Durability {
        index: u64,
        server: Server,
        commands: [String; 2],
    },
    ElectionSafety {
        term: i64,
        servers: [Server; 2],
    },
    ApplyOrder {
        server: Server,
        index: i64,
        previous: i64,
    },
    WrongSnapshot {
        server: Server,
        index: i64,
        taken_at: i64,
    },
    /// An expectation failed although no fault was left.
    NoProgress(Command),
    /// The cluster makes no progress, because the leader lacks a command that was applied.
    LeaderCompleteness {
        leader: Server,
        term: i64,
        /// The server that has applied the command first.
        server: Server,
        index: u64,
        command: u64,
    },
    /// An expectation failed during a fault.
    Unmet(Command),
    /// A call into the solution never returned.
    Stuck {
        server: Server,
        method: String,
        since: u64,
    },
    /// A goroutine computed for seconds without a step, and without being in a loop that can be interrupted.
    BusyLoop,
    /// The process ended, by a panic or by a call such as `log.Fatal`.
    Panic {
        /// The server that ended it, or 0.
        server: Server,
        message: String,
        place: Option<Place>,
    },
    /// One of the course's tests never ended.
    TestStuck,
    /// One of the course's tests failed, with these lines.
    TestFailed(Vec<String>),
}

impl Problem {
    pub fn verdict(&self) -> Verdict {
        match self {
            Problem::Unmet(_) | Problem::TestStuck | Problem::TestFailed(_) => Verdict::Unexpected,
            _ => Verdict::Violated,
        }
    }

    /// Returns whether the problem has shown only in that a scenario's own expectation failed.
    pub fn is_expectation(&self) -> bool {
        matches!(
            self,
            Problem::NoProgress(_) | Problem::LeaderCompleteness { .. } | Problem::Unmet(_)
        )
    }

    /// Returns whether two problems are probably the same bug.
    pub fn is_like(&self, other: &Problem) -> bool {
        discriminant(self) == discriminant(other) && self.crash_site() == other.crash_site()
    }

    /// Returns whether both problems are panics in the same line, whatever their messages are.
    pub fn has_same_place(&self, other: &Problem) -> bool {
        let sites = self.crash_site().zip(other.crash_site());
        sites.is_some_and(|((place, _), (other_place, _))| place == other_place)
    }

    /// Returns the place and the message of a panic, without the numbers in it, which differ from run to run.
    fn crash_site(&self) -> Option<(Option<&Place>, String)> {
        let Problem::Panic { place, message, .. } = self else {
            return None;
        };
        let words = message.replace(
            |character: char| character.is_numeric() || character == '-',
            "",
        );
        Some((place.as_ref(), words))
    }
}

/// Judges a run of one of the course's tests.
pub fn test(record: &Record) -> Outcome {
    let problem = match record.exit {
        // The solution itself can exit with 0, so only Go's own word counts.
        0 if record.output().any(|line| line.ends_with("PASS")) => return Outcome::Passed,
        0 => Problem::TestFailed(vec!["the process exited before the test had ended".into()]),
        TOO_MANY_STEPS => return Outcome::Unfinished,
        _ if record.last_words.starts_with("panic: test timed out") => Problem::TestStuck,
        _ if record.last_words.is_empty() => Problem::TestFailed(complaints(record)),
        _ => crash(record),
    };
    Outcome::Failed(problem, record.entries.len())
}

/// Returns the lines in which the course's tester says why it failed.
fn complaints(record: &Record) -> Vec<String> {
    let lines: Vec<_> = record.output().collect();
    let is_complaint = |line: &&str| {
        let is_from_testing = line.starts_with("    ") && line.contains(".go:");
        is_from_testing || line.starts_with("Fatal: ") || line.contains("apply error")
    };
    let mut complaints: Vec<_> = lines.iter().copied().filter(is_complaint).take(3).collect();
    if complaints.is_empty() {
        complaints.extend(lines.last());
    }
    complaints.into_iter().map(without_date).collect()
}

/// Returns a line without the date and the time that Go's `log` puts before it. In virtual time, it is always 2009.
fn without_date(line: &str) -> String {
    let after_date = line
        .strip_prefix("2009/11/1")
        .and_then(|rest| rest.splitn(3, ' ').nth(2));
    after_date.unwrap_or(line).trim().to_string()
}

/// Returns why the process ended early.
fn crash(record: &Record) -> Problem {
    let first_line = record.last_words.lines().next().unwrap_or_default();
    if first_line.starts_with("SIGQUIT") {
        return Problem::BusyLoop;
    }

    // Both `log.Fatal` and Go's fatal errors print their message as ordinary output.
    let message = if first_line.starts_with("panic: ") {
        // Go marks a panic that has passed through a test's own goroutine. It is still the same panic.
        first_line.split(" [recovered").next().unwrap_or_default()
    } else {
        record
            .output()
            .rfind(|line| !line.is_empty())
            .unwrap_or_default()
    };
    let innermost = |goroutine: &Goroutine| goroutine.stack[0].clone();
    Problem::Panic {
        server: record.last_server,
        message: without_date(message),
        place: record.goroutines.first().map(innermost),
    }
}

/// Judges a run of a scenario. Fails if our own driver has crashed.
pub fn scenario(
    record: &Record,
    scenario: &Scenario,
    edition: Edition,
) -> Result<Outcome, Failure> {
    let is_strict = edition >= Edition::Of2022 && has_flag(scenario, SNAPSHOTS);
    let problems = [
        conflicting_commands(record),
        two_leaders(record),
        wrong_snapshot(record),
        wrong_order(record, is_strict),
        no_progress(record, scenario),
    ];
    let found = problems.into_iter().flatten();
    if let Some((position, problem)) = found.min_by_key(|(position, _)| *position) {
        return Ok(Outcome::Failed(problem, position + 1));
    }

    if record.exit == TOO_MANY_STEPS || record.has(|entry| matches!(entry, Entry::Diverged)) {
        Ok(Outcome::Unfinished)
    } else if record.has(|entry| matches!(entry, Entry::Finished { .. })) {
        Ok(Outcome::Passed)
    } else if record.goroutines.is_empty() && !record.last_words.is_empty() {
        let words = &record.last_words;
        Err(Failure::internal(format!(
            "a run crashed outside of the solution:\n{words}\n{scenario}"
        )))
    } else {
        Ok(Outcome::Failed(crash(record), record.entries.len()))
    }
}

/// A problem, and the position of the entry that shows it.
type Found = Option<(usize, Problem)>;

fn entries(record: &Record) -> impl Iterator<Item = (usize, &Entry)> {
    record.entries.iter().map(|(_, entry)| entry).enumerate()
}

/// Checks State Machine Safety, and durability as its special case.
fn conflicting_commands(record: &Record) -> Found {
    let applied = || {
        entries(record).filter_map(|(position, entry)| match entry {
            Entry::Applied {
                server,
                index,
                command,
            } => Some((
                (position, *server, command),
                u64::try_from(*index).ok()?,
                command,
            )),
            _ => None,
        })
    };
    let ([(_, first_server, first), (position, server, second)], index) =
        state_machine_safety(applied()).err()?;
    let commands = [first.clone(), second.clone()];

    // The server has lost the first command if it had applied that itself, before a crash.
    let is_crash =
        |entry: &Entry| matches!(entry, Entry::Killed { server: killed } if *killed == server);
    let crashes = entries(record)
        .take(position)
        .filter(|(_, entry)| is_crash(entry));
    let last_crash = crashes.last().map_or(0, |(position, _)| position);
    let has_lost_it = applied().any(|((earlier, applier, _), applied_index, _)| {
        earlier < last_crash && applier == server && applied_index == index
    });

    let problem = if has_lost_it {
        Problem::Durability {
            index,
            server,
            commands,
        }
    } else {
        Problem::StateMachineSafety {
            index,
            servers: [first_server, server],
            commands,
        }
    };
    Some((position, problem))
}

/// Checks Election Safety.
fn two_leaders(record: &Record) -> Found {
    let mut leaders = BTreeMap::new();
    for (position, entry) in entries(record) {
        let Entry::State {
            server,
            term,
            is_leader: true,
        } = *entry
        else {
            continue;
        };

        let first = *leaders.entry(term).or_insert(server);
        if first != server {
            let servers = [first, server];
            return Some((position, Problem::ElectionSafety { term, servers }));
        }
    }
    None
}

/// Checks that each snapshot which a server applies is the one that was taken at its index.
fn wrong_snapshot(record: &Record) -> Found {
    entries(record).find_map(|(position, entry)| {
        let Entry::Installed {
            server,
            index,
            taken_at,
        } = *entry
        else {
            return None;
        };
        let problem = Problem::WrongSnapshot {
            server,
            index,
            taken_at,
        };
        (index != taken_at).then_some((position, problem))
    })
}

/// Checks the order of applied entries, exactly as strictly as the course's tester.
///
/// A strict service demands the entry after its current state. The other one demands only that the server has applied
/// the previous entry at some time, even before a restart.
fn wrong_order(record: &Record, is_strict: bool) -> Found {
    let mut last_applied = BTreeMap::<Server, i64>::new();
    for (position, entry) in entries(record) {
        let (server, index) = match *entry {
            Entry::Started { server, snapshot } => (server, snapshot.cast_signed()),
            Entry::Installed { server, index, .. } | Entry::Applied { server, index, .. } => {
                (server, index)
            }
            _ => continue,
        };
        let previous = last_applied.get(&server).copied().unwrap_or(0);

        let skips = index > previous + 1;
        let repeats = is_strict && index <= previous;
        if matches!(entry, Entry::Applied { .. }) && (skips || repeats) {
            let problem = Problem::ApplyOrder {
                server,
                index,
                previous,
            };
            return Some((position, problem));
        }

        let reached = if is_strict {
            index
        } else {
            index.max(previous)
        };
        last_applied.insert(server, reached);
    }
    None
}

/// Returns a stuck call, or else a failed expectation. A stuck call is noticed later, but it is the cause.
fn no_progress(record: &Record, scenario: &Scenario) -> Found {
    let found = entries(record).filter_map(|(position, entry)| {
        let problem = match entry {
            Entry::Stuck {
                server,
                method,
                since,
            } => Problem::Stuck {
                server: *server,
                method: method.clone(),
                since: *since,
            },

            Entry::Unmet {
                statement,
                is_healthy,
            } if !has_flag(scenario, LENIENT) => {
                let expectation = scenario.statements[*statement].command.clone();
                if *is_healthy {
                    incomplete_leader(&record.entries[..position])
                        .unwrap_or(Problem::NoProgress(expectation))
                } else {
                    Problem::Unmet(expectation)
                }
            }
            _ => return None,
        };
        Some((position, problem))
    });
    found.last()
}

/// Returns the first applied command that the leader of the newest term lacks after these entries, as far as that can be told.
fn incomplete_leader(entries: &[(u64, Entry)]) -> Option<Problem> {
    let entries = || entries.iter().map(|(_, entry)| entry);
    let leaders = entries().filter_map(|entry| match *entry {
        Entry::State {
            server,
            term,
            is_leader: true,
        } => Some((term, server)),
        _ => None,
    });
    let (term, leader) = leaders.max()?;

    let mut promised = BTreeMap::new();
    let mut own_commands = BTreeMap::new();
    let mut guessed_log: &[u64] = &[];
    let mut last_snapshot = 0;
    for entry in entries() {
        match entry {
            Entry::Accepted {
                server,
                command,
                index,
                term: accepted_in,
            } => {
                promised.insert(*command, *index);
                if *server == leader && accepted_in.cast_signed() == term {
                    own_commands.insert(*index, *command);
                }
            }
            Entry::Inspected {
                server, commands, ..
            } if *server == leader => guessed_log = commands,
            Entry::Snapshot { index, .. } => last_snapshot = last_snapshot.max(*index),
            _ => {}
        }
    }

    // The leader lacks a command if it has given its index to another one. The guess at its log counts only if it has
    // commands, and a snapshot cannot explain the gap.
    let lacks = |index: u64, command: u64| {
        let is_rival = |other: &u64| *other != command && promised.get(other) == Some(&index);
        let is_visible =
            index > last_snapshot && !guessed_log.is_empty() || guessed_log.iter().any(is_rival);
        own_commands.get(&index).is_some_and(is_rival)
            || is_visible && !guessed_log.contains(&command)
    };
    entries().find_map(|entry| {
        let Entry::Applied {
            server,
            index,
            command,
        } = entry
        else {
            return None;
        };
        let index = u64::try_from(*index).ok()?;
        let command = command.parse().ok()?;

        let is_lost = promised.get(&command) == Some(&index) && lacks(index, command);
        is_lost.then_some(Problem::LeaderCompleteness {
            leader,
            term,
            server: *server,
            index,
            command,
        })
    })
}
