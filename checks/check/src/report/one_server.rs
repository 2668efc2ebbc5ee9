//! Results of the checks of one server, as text and as JSON.

use raftlab_common::format::grouped;
use raftlab_one_server::{CaseViolation, Ending, ServerCheck, ServerResult, StepsViolation};
use raftlab_terminal::console::{Console, fit, text_width, wrap_words};
use raftlab_traces::gallery::Counterexample;
use raftlab_viewer::draw;
use serde_json::{Value, json};

use super::text::{mark, noun, places};

/// Column in which the events and the ending of a violation start.
const EVENT_COLUMN: usize = 8;

/// Returns the count of a result with its unit, such as `5,301 steps`.
pub(crate) fn effort(result: &ServerResult) -> String {
    let unit = match result.check {
        ServerCheck::Sample(_) | ServerCheck::Sessions => "steps",
        ServerCheck::LongLogs => "cases",
    };
    format!("{} {unit}", grouped(result.count))
}

/// Returns a result as text for people: one line, or the whole violation.
pub(crate) fn text(
    result: &ServerResult,
    without: Option<&Counterexample>,
    console: &Console,
) -> String {
    let mark = mark(result.verdict(), console);
    if result.worst().is_some() {
        return story(result, &|text| console.red(text), &mark) + &places(without);
    }
    let check = result.check.to_string();
    let missed = headline(result).map(|missed| format!("{mark} {missed}\n"));
    fit(&format!(
        "{mark} {check:62} {:>14}\n{}",
        effort(result),
        missed.unwrap_or_default()
    ))
}

/// Tells the violation of a result, if it has one. Its last sentence gets the `mark`, and is `red`.
pub(crate) fn story(result: &ServerResult, red: &dyn Fn(&str) -> String, mark: &str) -> String {
    let events = match &result.ending {
        Ending::Steps(violation) => steps(violation),
        Ending::Case(violation) => case(violation),
        Ending::Passed | Ending::Stopped | Ending::Missed(_) => String::new(),
    };
    headline(result)
        .zip(result.worst())
        .map_or_default(|(headline, worst)| {
            let headline = wrap_words(&sentence(&headline), 0);
            let ending = red(&wrap_words(&sentence(&worst.why), EVENT_COLUMN));
            format!("{headline}\n\n{events}\n     {mark}  {ending}\n\n")
        })
}

/// Says in a few words what is wrong, if anything is.
pub(crate) fn headline(result: &ServerResult) -> Option<String> {
    if let Ending::Missed(situation) = result.ending {
        return Some(format!("never reached: {situation}"));
    }

    let broken = result.worst()?;
    let subject = match result.check {
        ServerCheck::LongLogs => "a cluster of three",
        ServerCheck::Sample(_) => "a single server",
        ServerCheck::Sessions => "the session table",
    };
    Some(format!(
        "{subject} breaks the {} “{}”",
        noun(broken.class()),
        broken.name
    ))
}

/// Says what is wrong, in whole sentences.
pub(crate) fn problems(result: &ServerResult) -> Vec<String> {
    let whys = result.broken().iter().map(|broken| broken.why.clone());
    headline(result)
        .into_iter()
        .chain(whys)
        .map(|text| sentence(&text))
        .collect()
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

/// Returns a result as JSON. `states` counts the checked steps or cases.
pub(crate) fn json(result: &ServerResult) -> Value {
    json!({
        "bounds": result.check.to_string(),
        "verdict": result.verdict(),
        "states": result.count,
        "seconds": result.elapsed.as_secs_f64(),
        "broken": result.broken().iter().map(|broken| broken.name).collect::<Value>(),
    })
}

fn steps(violation: &StepsViolation) -> String {
    let setting = format!(
        "{} It is tested alone, so its peers may send anything, even what no correct server would.",
        violation.setting()
    );
    format!(
        "{}\n\n{}",
        wrap_words(&setting, 0),
        draw::text(&violation.stream(), text_width())
    )
}

fn case(violation: &CaseViolation) -> String {
    let mut text = wrap_words(&violation.setting, 0) + "\n\n";
    for event in &violation.events {
        text.extend(["     ·  ", &wrap_words(event, EVENT_COLUMN), "\n"]);
    }
    text
}

/// Adds a full stop, and a capital unless the text begins with the name of a server.
fn sentence(text: &str) -> String {
    let begins_with_name = text
        .chars()
        .nth(1)
        .is_some_and(|second| second.is_ascii_digit());
    match text.split_at_checked(1) {
        Some((first, rest)) if !begins_with_name => format!("{}{rest}.", first.to_uppercase()),
        _ => format!("{text}."),
    }
}
