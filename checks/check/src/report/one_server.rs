//! Results of the checks of one server, as text and as JSON.

use raftlab_common::format::grouped;
use raftlab_core::Apply;
use raftlab_suites::one_server::bursts::BurstViolation;
use raftlab_suites::one_server::{
    Broken, Ending, Event, ServerCheck, ServerResult, StepDetails, StepsViolation,
    describe_features,
};
use raftlab_terminal::console::{Console, fit};
use raftlab_traces::gallery::{suspects_of_input, suspects_of_property};
use serde_json::{Value, json};

use super::{growth, mark};

const KEY: &str = "`n1@3 L 0 [1@2]` is n1 in term 3, a leader (or F, C, P) with commitIndex 0 and entry 1 of term 2. `..1@2` is \
                   a snapshot, `{n1 | n2}` a voter and a learner, and `n2=0/2` matchIndex and nextIndex. The peers may send \
                   anything, also what no correct server would";

/// Longest description of an event in a burst, in characters. A message can have thousands of entries.
const EVENT_CHARS_MAX: usize = 160;

/// Returns the count of a result with its unit, such as `5,301 states`.
pub(crate) fn effort(result: &ServerResult) -> String {
    let unit = match result.check {
        ServerCheck::Sample(_) | ServerCheck::Bursts(_) | ServerCheck::Sessions => "steps",
        ServerCheck::Exhaustive(_) => "states",
        ServerCheck::LongLogs => "cases",
    };
    format!("{} {unit}", grouped(result.count))
}

/// Returns a result as text for people: one line, or the whole violation.
pub(crate) fn text(result: &ServerResult, console: &Console) -> String {
    let mark = mark(result.verdict(), console);
    let mut lines = match &result.ending {
        Ending::Steps(violation) => steps(violation),
        Ending::Burst(violation) => burst(violation),
        Ending::Case(case, broken) => {
            let mut lines = vec![format!("case    {case}")];
            lines.extend(super::places(&suspects_of_property(broken.name)));
            lines
        }
        Ending::Passed | Ending::Stopped | Ending::Endless(_) | Ending::Missed(_) => {
            vec![format!(
                "{mark} {:62} {:>14}",
                result.check.to_string(),
                effort(result)
            )]
        }
    };
    lines.extend(
        problems(result)
            .iter()
            .map(|problem| format!("{mark} {problem}")),
    );
    fit(&(lines.join("\n") + "\n"))
}

/// Says what is wrong, in one sentence for each problem.
pub(crate) fn problems(result: &ServerResult) -> Vec<String> {
    let describe = |broken: &[Broken], place: String| {
        let sentence =
            |Broken { name, why }: &Broken| format!("`{name}` is broken in {place}: {why}");
        broken.iter().map(sentence).collect()
    };

    match &result.ending {
        Ending::Steps(violation) => {
            describe(&violation.broken, format!("step {}", violation.steps.len()))
        }
        Ending::Burst(violation) => {
            let place = format!(
                "step {} of burst {}",
                violation.step,
                violation.bursts.len()
            );
            describe(&violation.broken, place)
        }
        Ending::Case(_, Broken { name, why }) => vec![format!("`{name}` is broken: {why}")],
        Ending::Missed(situation) => vec![format!("never reached: {situation}")],
        Ending::Endless(growing) => {
            let fields = growth(growing).unwrap_or("its states keep growing in number".into());
            vec![format!(
                "no violation so far; stopped because the search would never end: {fields}"
            )]
        }
        Ending::Passed | Ending::Stopped => Vec::new(),
    }
}

/// Returns one line for `-w simple`.
pub(crate) fn line(result: &ServerResult) -> String {
    format!(
        "{}\tsteps\t{}\t{}\t{:.1}\n",
        result.verdict(),
        result.check,
        result.count,
        result.elapsed.as_secs_f64()
    )
}

/// Returns a result as JSON. In a sample, `states` counts the checked steps or cases.
pub(crate) fn json(result: &ServerResult) -> Value {
    json!({
        "bounds": result.check.to_string(),
        "verdict": result.verdict(),
        "states": result.count,
        "seconds": result.elapsed.as_secs_f64(),
        "broken": result.broken(),
    })
}

/// Lists the steps of a violation, each with the server after it, and the effects of the last one.
fn steps(violation: &StepsViolation) -> Vec<String> {
    let config = &violation.config;
    let members = config.initial_membership();
    let start = if members.voters().is_empty() {
        "without a configuration".to_string()
    } else {
        format!("in {members}")
    };

    let mut lines = vec![
        format!("key     {KEY}"),
        format!(
            "server  {} starts {start}, with {}",
            config.id(),
            describe_features(config.features())
        ),
    ];
    for (number, (event, raft)) in (1..).zip(&violation.steps) {
        lines.push(format!("{number:6}  {event}"));
        lines.push(format!("          {raft}"));
    }
    lines.extend(
        effects(&violation.last_step)
            .iter()
            .map(|effect| format!("        {effect}")),
    );

    if let Some(broken) = violation.broken.first() {
        let suspects = match &violation.steps[..] {
            [earlier @ .., (Event::Input(input), is)] => {
                let was = earlier.last().map_or(is, |(_, raft)| raft);
                suspects_of_input(broken.name, was, input, is)
            }
            _ => suspects_of_property(broken.name),
        };
        lines.extend(super::places(&suspects));
    }
    lines
}

/// Describes what a step writes, sends and applies, and the restart that matters to it.
fn effects(details: &StepDetails) -> Vec<String> {
    let output = &details.output;
    let mut lines = Vec::new();

    for write in &details.writes {
        lines.push(format!("writes {write}"));
    }
    for (to, message) in &output.messages {
        lines.push(format!("sends to {to}: {message}"));
    }
    for held in details
        .produced
        .iter()
        .filter(|sent| !output.messages.contains(sent))
    {
        let (to, message) = held;
        lines.push(format!("has for {to}: {message}"));
    }
    for chunk in &output.chunks_to_send {
        let end = chunk.offset + chunk.length;
        lines.push(format!(
            "sends to {}: bytes {}..{end} of the snapshot {}",
            chunk.to, chunk.offset, chunk.snapshot
        ));
    }

    for work in &output.apply {
        lines.push(match work {
            Apply::Restore(snapshot) => {
                format!("restores its state machine from the snapshot {snapshot}")
            }
            Apply::Entry(entry) => format!("applies {entry}"),
            Apply::Read(read) => format!("answers the read {} as of index {}", read.id, read.index),
            Apply::TakeSnapshot(index) => format!("asks for a snapshot up to index {index}"),
        });
    }

    for write in &details.lost {
        lines.push(format!("a crash at this point loses the write: {write}"));
    }
    if let Some(restarted) = &details.restarted {
        lines.push(format!("a restart at this point recovers {restarted}"));
    }
    lines
}

/// Lists the bursts that lead to a violation, and its step.
fn burst(violation: &BurstViolation) -> Vec<String> {
    let mut lines = vec![format!("server  n1, one of {} voters", violation.voters)];
    for (number, burst) in (1..).zip(&violation.bursts) {
        lines.push(format!("{number:6}  {burst}"));
    }

    let mut event = violation.event.to_string();
    if let Some((end, _)) = event.char_indices().nth(EVENT_CHARS_MAX) {
        event.replace_range(end.., "…");
    }
    lines.push(format!("step    {event}"));
    lines
}
