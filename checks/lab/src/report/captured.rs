//! `evidence.txt`: the scenario and the results of its run, as text for a reviewer.
//!
//! For a simulated run it depends only on the seed, not on the machine.

use std::fmt::Write as _;

use raftlab_units::format::{float, grouped};
use raftlab_viewer::stream::{Event, Kind, LogEntry};

use super::Sources;
use super::configurations::Configuration;
use super::failovers::Failover;
use crate::run::seed::with_seed;
use raftlab_judge::history::Outcome;
use raftlab_judge::journals::{Commit, Events, Figures};

/// Returns the text of `evidence.txt`.
pub fn draw(sources: &Sources) -> String {
    let mut text = head(sources);
    section(&mut text, "what happened", &sources.run.transcript);
    section(&mut text, "configurations", &configurations(sources));
    if let Some(own) = sources.judgements.validation.as_ref() {
        section(&mut text, "terms and applied entries", &servers(&own.figures));
        section(&mut text, "logs before and after", &logs(sources, &own.events));
        section(&mut text, "advances of commitIndex", &commits(sources, &own.figures));
    }
    section(&mut text, "faults", &faults(sources));
    section(&mut text, "leader changes", &leader_changes(sources));
    section(&mut text, "clients", &clients(sources));
    let measured = sources.run.measured.as_ref().map_or(String::new(), |own| format!("{own}\n"));
    section(&mut text, "measurements", &measured);
    section(&mut text, "checks", &reasons(sources));
    text
}

fn head(sources: &Sources) -> String {
    let document = sources.run.document.as_ref();
    let script = document.and_then(|own| own.script.clone()).unwrap_or_default();
    let command = document.map(|own| with_seed(&own.command, own.seed)).unwrap_or_default();
    format!("{script}\n>> {command}\n")
}

fn section(text: &mut String, title: &str, body: &str) {
    if !body.is_empty() {
        let _ = write!(text, "\n-- {title}\n{body}");
    }
}

fn lines(rows: impl IntoIterator<Item = String>) -> String {
    rows.into_iter().flat_map(|row| [row, "\n".into()]).collect()
}

fn configurations(sources: &Sources) -> String {
    let all = &sources.findings.configurations;
    let row = |(at, own): (usize, &Configuration)| {
        let now = own.electorate();
        let shares = at.checked_sub(1).map_or(String::new(), |before| {
            let shared = all[before].electorate().min_overlap(&now);
            format!("; old and new majorities share at least {shared}")
        });
        format!(
            "  {}{:7.2} s  {}: {now}{shares}",
            own.since.map_or(String::new(), |since| format!("index {since:>5}  ")),
            sources.run.seconds(own.at_us),
            own.members
        )
    };
    lines(all.iter().enumerate().map(row))
}

fn servers(figures: &Figures) -> String {
    lines(figures.servers.iter().map(|(server, own)| {
        let terms: Vec<_> = own.terms.iter().map(u64::to_string).collect();
        format!(
            "  {server}  terms {}; decreased {} times; applied up to index {}, digest {}",
            shortened(&terms, 24),
            own.falls,
            own.applied,
            own.digest
        )
    }))
}

/// Returns the newest log entries of each server before the first truncation, or else before the first fault, and after
/// the last event.
fn logs(sources: &Sources, Events { list: events, end, .. }: &Events) -> String {
    let truncated = events.iter().position(|event| event.kind == Kind::Truncate);
    let fault = sources.findings.fault_windows.first().filter(|_| truncated.is_none());
    let is_later = |event: &Event| fault.is_some_and(|fault| event.at >= fault.span.from_us);
    let until = truncated.or_else(|| events.iter().position(is_later)).unwrap_or(0);
    let what = fault.map(|fault| &fault.text).or(truncated.map(|at| &events[at].label));
    let (before, after) = (events[..until].iter().collect(), events.iter().chain(end).collect());
    let parts: [(&str, Vec<&Event>); 2] = [("before", before), ("after", after)];
    let row = |server: &String, (when, events): &(&str, Vec<&Event>)| {
        let state = events.iter().rev().find_map(|event| event.after.get(server))?;
        let entry = |own: &LogEntry| format!("{}@{} {}", own.index, own.term, own.value);
        let log = state.log.iter().map(entry).collect::<Vec<_>>().join(", ");
        let at = sources.run.seconds(events.last()?.at);
        Some(format!("  {server} {when:6} {at:8.3} s  {log}; commitIndex {}", state.commit))
    };
    let servers = sources.run.servers();
    let rows = servers.iter().flat_map(|server| parts.iter().filter_map(move |part| row(server, part)));
    lines(what.map(|what| format!("  {what}")).into_iter().chain(rows))
}

/// Joins all items, or only the first and last ones if there are more than `most`.
fn shortened(all: &[String], most: usize) -> String {
    if all.len() <= most {
        return all.join(" ");
    }
    let half = most / 2;
    format!("{} … {}", all[..half].join(" "), all[all.len() - half..].join(" "))
}

fn commits(sources: &Sources, figures: &Figures) -> String {
    let row = |own: &Commit| {
        let matched: Vec<_> = own.matched.iter().map(|(server, index)| format!("{server} {index}")).collect();
        let mark = if own.follows_commit_rule() { '✔' } else { '✗' };
        format!(
            "  {:8.3} s  {} in term {}: {} ⇨ {} (entry of term {}); matchIndex {}; quorum {} {mark}",
            sources.run.seconds(own.at_us),
            own.server,
            own.term,
            own.from,
            own.to,
            own.entry_term,
            matched.join(", "),
            own.quorum
        )
    };
    let mut text = lines(figures.commits.iter().map(row));
    let is_short = figures.advances > figures.commits.len() as u64;
    let listed =
        if is_short { " (above: the first ones, those around each fault, and the last one)" } else { "" };
    let _ = writeln!(
        text,
        "  {} advances in total{listed}, {} violate the commit rule (§5.3, §5.4.2)",
        grouped(figures.advances),
        figures.unfounded
    );
    text
}

fn faults(sources: &Sources) -> String {
    lines(sources.judgements.faults.iter().flatten().map(|own| {
        let mark = if own.fired > 0 { '✔' } else { '✗' };
        let times = if own.fired == 1 { "once".into() } else { format!("{} times", grouped(own.fired)) };
        format!("  {mark} {}: fired {times}", own.fault)
    }))
}

fn leader_changes(sources: &Sources) -> String {
    lines(sources.findings.failovers.iter().map(|own| {
        let next = match (&own.next, own.took_us()) {
            (Some(next), Some(took)) => {
                let timeouts = float(took) / float(sources.findings.election_timeout_us.max(1));
                let after = match timeouts {
                    ..0.01 => "at once".to_string(),
                    _ => format!("after {timeouts:.2} election timeouts"),
                };
                format!("{} leads term {} {after}", next.server, next.term)
            }
            _ => "no new leader".into(),
        };
        let (at, Failover { server, term, cause, .. }) = (sources.run.seconds(own.at_us), own);
        format!("  {at:8.3} s  {server} loses leadership of term {term}: {cause}; {next}")
    }))
}

fn clients(sources: &Sources) -> String {
    let own = &sources.findings.clients;
    let (first, count) = &sources.run.operations;
    let mut text = lines(first.iter().map(|own| {
        let mut requests = sources.run.requests.iter().filter(|(name, _)| !name.is_empty());
        let named = requests.find(|(_, named)| named.client == own.client);
        let name = named.map_or(String::new(), |(name, _)| format!(" (`{name}`)"));
        let outcome = match own.outcome {
            Outcome::Done => ": done",
            Outcome::Unknown => ": unknown",
            _ => "",
        };
        let (at, key, text) = (sources.run.seconds(own.start_us), &own.key, own.to_string());
        let text = text.trim_end_matches(" ?");
        format!("  {at:8.3} s  client {}{name}, key {key}: {text}{outcome}", own.client)
    }));
    let more = count.saturating_sub(first.len());
    if more > 0 {
        let _ = writeln!(text, "  … and {} more operations", grouped(more as u64));
    }
    if own.done + own.failed + own.unknown > 0 {
        let _ = writeln!(
            text,
            "  under load: done {}, failed {}, unknown {}; no successful operation in {} of {} seconds",
            grouped(own.done),
            grouped(own.failed),
            grouped(own.unknown),
            own.idle,
            own.seconds
        );
    }
    if let Some(judged) = sources.judgements.linearizability.as_ref() {
        let _ = writeln!(text, "  linearizability: {}", judged.says);
        text += &lines(judged.picture.lines().map(|line| format!("  {line}").trim_end().to_string()));
    }
    text
}

fn reasons(sources: &Sources) -> String {
    lines(sources.verdict.reasons.iter().map(|own| {
        // The duration of the replay depends on the machine.
        let says = own.says.split(" replayed in ").next().unwrap_or_default();
        format!("  {} {}: {says}", own.mark(), own.what)
    }))
}
