//! Problems and steps in words, as the terminal and the page both show them.

use std::collections::BTreeSet;

use raftlab_common::format::duration;
use raftlab_viewer::stream::Role;

use crate::judge::Problem;
use crate::random::Extra;
use crate::record::{Entry, FIRST_COMMAND, Goroutine, Links, Place, Server};
use crate::search::{Finding, Relevance};
use crate::trace::{Cause, Change, Step, list, name};

/// Number of calls that are shown of a stack.
const CALLS_SHOWN: usize = 6;

/// The age of a message is mentioned from so many microseconds.
const AGE_MENTIONED: u64 = 50_000;

/// Returns the name of the property that is violated.
pub fn title(problem: &Problem) -> &'static str {
    match problem {
        Problem::StateMachineSafety { .. } => "State Machine Safety",
        Problem::Durability { .. } => "durability",
        Problem::ElectionSafety { .. } => "Election Safety",
        Problem::ApplyOrder { .. } => "order of applied entries",
        Problem::WrongSnapshot { .. } => "content of a snapshot",
        Problem::NoProgress(_) => "progress",
        Problem::LeaderCompleteness { .. } => "Leader Completeness",
        Problem::Unmet(_) => "expectation",
        Problem::Stuck { .. } | Problem::TestStuck => "deadlock",
        Problem::BusyLoop => "busy loop",
        Problem::Panic { .. } => "crash",
        Problem::TestFailed(_) => "failure",
    }
}

/// Returns what went wrong, as one sentence without a full stop.
pub fn description(problem: &Problem) -> String {
    match problem {
        Problem::StateMachineSafety {
            index,
            servers: [first, second],
            commands: [old, new],
        } => {
            format!(
                "n{second} applied command {new} at index {index}, where n{first} had applied {old}"
            )
        }
        Problem::Durability {
            index,
            server,
            commands: [old, new],
        } => {
            format!(
                "n{server} applied command {old} at index {index}, and after a restart it applied {new} there"
            )
        }
        Problem::ElectionSafety {
            term,
            servers: [first, second],
        } => {
            format!("n{first} and n{second} both said that they lead term {term}")
        }
        Problem::ApplyOrder {
            server,
            index,
            previous,
        } => {
            format!(
                "n{server} applied index {index} when its service expected index {}",
                previous + 1
            )
        }

        Problem::WrongSnapshot {
            server,
            index,
            taken_at,
        } => wrong_snapshot(*server, *index, *taken_at),

        Problem::NoProgress(line) => {
            format!("`{line}` failed, although all faults had ended")
        }
        Problem::LeaderCompleteness {
            leader,
            term,
            server,
            index,
            command,
        } => format!(
            "n{leader} leads term {term} without command {command}, which n{server} applied at index {index}, and the cluster is stuck"
        ),
        Problem::Unmet(line) => format!("`{line}` failed"),
        Problem::Stuck { server, method, .. } => {
            format!("a call of {method} on n{server} did not return within 60 s")
        }
        Problem::BusyLoop => {
            "a goroutine ran for 2 s of CPU time without waiting for anything".to_string()
        }

        Problem::Panic {
            server,
            message,
            place,
        } => crash(*server, message, place.as_ref()),
        Problem::TestStuck => "the test did not end within 300 s".to_string(),
        Problem::TestFailed(lines) => lines.join("; "),
    }
}

fn wrong_snapshot(server: Server, index: i64, taken_at: i64) -> String {
    let origin = match taken_at {
        0 => "no service has taken".to_string(),
        _ => format!("was taken at index {taken_at}"),
    };
    format!("n{server} applied a snapshot for index {index} that {origin}")
}

fn crash(server: Server, message: &str, place: Option<&Place>) -> String {
    match (server, place) {
        (1.., Some(place)) => format!("{message} (n{server}, {place})"),
        (0, Some(place)) => format!("{message} ({place})"),
        (_, None) => message.to_string(),
    }
}

/// Returns where the goroutines were, each different one once.
pub fn stacks(finding: &Finding) -> Vec<String> {
    let goroutines = &finding.record.goroutines;
    let shown: BTreeSet<_> = match finding.problem {
        Problem::Stuck { .. } | Problem::TestStuck => goroutines.iter().collect(),
        Problem::Panic { .. } | Problem::BusyLoop => goroutines.iter().take(1).collect(),
        _ => BTreeSet::new(),
    };
    let lines = shown
        .into_iter()
        .map(|Goroutine { state, stack }| format!("[{state}] at {}", calls(stack)));
    lines.collect()
}

/// Returns the innermost calls of a stack.
pub fn calls(stack: &[Place]) -> String {
    let places: Vec<_> = stack
        .iter()
        .take(CALLS_SHOWN)
        .map(Place::to_string)
        .collect();
    places.join(", called from ")
}

/// Returns what the reader of a trace has to know.
pub fn remarks(finding: &Finding) -> String {
    let naming = "n1 is the server with `me` = 0.";
    if finding.scenario.is_none() {
        return format!("{naming} Terms and roles are guessed from your structures and messages.");
    }

    let mut remarks = vec![format!(
        "{naming} Commands are numbers from {FIRST_COMMAND}."
    )];
    if finding.problem.is_expectation() {
        remarks.push(last_applied(finding));
        remarks.extend(unpromised(finding));
    }
    remarks.join(" ")
}

/// Returns the answer to the question whether a failure of our own runs can happen in the course's tests.
pub fn relevance(relevance: &Relevance) -> String {
    match relevance {
        Relevance::CostsPoints => {
            "This can cost you points: it needs only faults that the course's tester injects, too."
                .to_string()
        }
        Relevance::Unknown => {
            "We have not found out whether the course's faults can cause this, too.".to_string()
        }
        Relevance::OnlyWith { extras, runs } => format!(
            "So far, we have seen this only with faults that the course's tester never injects: {}. {runs} new runs without \
             them did not show it, but more might: try --course-faults.",
            extra_names(extras)
        ),
    }
}

/// Returns a sentence that says how far each server has come.
fn last_applied(finding: &Finding) -> String {
    let mut states = finding.trace.initial.clone();
    for step in &finding.trace.steps {
        states.extend(step.after.clone());
    }
    let indexes: Vec<_> = states
        .iter()
        .map(|(server, state)| format!("{} on n{server}", state.applied))
        .collect();
    format!("The last applied index is {}.", indexes.join(", "))
}

/// Returns a sentence about the first command that was applied at an index which `Start` did not return for it.
fn unpromised(finding: &Finding) -> Option<String> {
    let record = &finding.record;
    record.entries.iter().find_map(|(_, entry)| {
        let Entry::Applied { server, index, command } = entry else {
            return None;
        };
        let is_promise = |other: &Entry| match other {
            Entry::Accepted { command: number, index: promised, .. } => {
                promised.cast_signed() == *index && number.to_string() == *command
            }
            _ => false,
        };
        (!record.has(is_promise)).then(|| format!("n{server} applied `{command}` at index {index}, but no call of Start has promised that."))
    })
}

pub fn extra_names(extras: &[Extra]) -> String {
    let names = extras.iter().map(|extra| match extra {
        Extra::PausedGoroutines => "goroutines that pause before a lock",
        Extra::LateRequests => "requests that are more than 27 ms late",
        Extra::PartialCuts => "cuts of single links",
    });
    names.collect::<Vec<_>>().join(", ")
}

/// Returns a step in words: its cause, and what changed.
pub fn sentence(step: &Step, finding: &Finding) -> String {
    let server = name(step.server);
    let cause = match &step.cause {
        Cause::Itself if step.changes.is_empty() && step.ended_pause().is_none() => {
            Some(format!("{server} runs"))
        }
        Cause::Itself => step.ended_pause().map(|pause| {
            format!(
                "{server} goes on at {}, after a pause of {}",
                calls(&pause.calls),
                duration(pause.duration)
            )
        }),
        Cause::Crash | Cause::Start => None,
        Cause::Commands => Some(format!("Start is called on {server}")),
        Cause::Links(links) => Some(format!("network: {}", network(links, finding))),

        Cause::Message(id) => {
            let (sent, message) = &finding.trace.messages[id];
            let arrival = format!("{server} gets {} from {}", message.kind, message.from);
            match step.time - sent {
                ..AGE_MENTIONED => Some(arrival),
                age => Some(format!("{arrival} after {} in the network", duration(age))),
            }
        }
    };
    cause
        .into_iter()
        .chain(effects(step))
        .collect::<Vec<_>>()
        .join("; ")
}

/// Returns a change of the network: the scenario's line, or else the state in which the course's tester has left it.
fn network(links: &Links, finding: &Finding) -> String {
    if let (Some(scenario), Some(position)) = (&finding.scenario, links.statement) {
        let line = scenario.statements[position].command.to_string();
        return match links.servers[..] {
            [only] if !line.contains(&name(only)) => format!("{line} (n{only})"),
            _ => line,
        };
    }

    let servers = || finding.trace.initial.keys().copied();
    let is_cut_off =
        |from: &Server| servers().all(|to| to == *from || links.cut.contains(&(*from, to)));
    let cut_off: Vec<_> = servers().filter(is_cut_off).map(name).collect();
    match &cut_off[..] {
        [] if links.cut.is_empty() => "all servers are connected".to_string(),
        [] => "some links are cut".to_string(),
        [only] => format!("only {only} is cut off"),
        several => format!("{} are cut off", several.join(", ")),
    }
}

/// Returns what each server does in a step. Servers that do the same are named together.
fn effects(step: &Step) -> Vec<String> {
    let mut listed = BTreeSet::new();
    let servers = step.changes.iter().map(|(server, _)| *server);

    let mut groups: Vec<(Vec<String>, String)> = Vec::new();
    for server in servers.filter(|server| listed.insert(*server)) {
        let own = step.changes.iter().filter(|(other, _)| *other == server);
        let phrases: Vec<_> = own.map(|(_, change)| phrase(change)).collect();
        let action = phrases.join(", then ");
        match groups.iter_mut().find(|(_, other)| *other == action) {
            Some((names, _)) => names.push(name(server)),
            None => groups.push((vec![name(server)], action)),
        }
    }

    let clauses = groups.into_iter().map(|(names, action)| match &names[..] {
        [only] => format!("{only} {action}"),
        _ => format!("each of {} {action}", names.join(", ")),
    });
    clauses.collect()
}

fn phrase(change: &Change) -> String {
    match change {
        Change::Crashes => "crashes".to_string(),
        Change::Restarts => "restarts".to_string(),
        Change::Role(Role::Leader, term) => format!("leads term {term}"),
        Change::Role(Role::Candidate, term) => format!("starts an election in term {term}"),
        Change::Role(_, term) => format!("is in term {term}"),
        Change::StepsDown(term) => format!("stops leading, and is in term {term}"),
        Change::Votes(candidate) => format!("votes for n{candidate}"),
        Change::ForgetsVote(candidate) => {
            format!("clears its vote for n{candidate} within the term")
        }
        Change::Rejects { sender, count } => {
            format!("has rejected n{sender} {count} times in a row")
        }

        Change::Stores(commands) => format!("stores {}", list(commands)),
        Change::Deletes(commands) => format!("no longer has {}", list(commands)),
        Change::AcknowledgesWithout(commands) => format!(
            "answers with success, but does not store {}",
            list(commands)
        ),
        Change::Applies { index, commands } => {
            let preposition = if commands.len() == 1 { "at" } else { "from" };
            format!("applies {} {preposition} index {index}", list(commands))
        }

        Change::TakesSnapshot(index) => format!("is asked for Snapshot({index})"),
        Change::InstallsSnapshot(index) => format!("applies a snapshot up to index {index}"),
        Change::Progress { follower, progress } => {
            format!(
                "has nextIndex {} and matchIndex {} for {follower}",
                progress.next, progress.matched
            )
        }
    }
}
