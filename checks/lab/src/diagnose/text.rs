//! The diagnosis as text.

use std::fmt::Write as _;

use raftlab_units::format::duration;

use super::argument::{Argued, Confidence, Sign};
use super::{Diagnosis, Outcome};

/// Returns the diagnosis as text: the cause first, the evidence below, and what to do last.
pub fn draw(diagnosis: &Diagnosis) -> String {
    let mut text = format!("DIAGNOSIS {}\n", conclusion(diagnosis));
    let is_healthy = diagnosis.outcome == Outcome::Healthy;
    for (at, own) in diagnosis.causes.iter().filter(|own| !is_healthy && is_shown(own)).enumerate() {
        if at > 0 || diagnosis.outcome == Outcome::Undecided {
            // The first named cause follows the headline directly. The others need a heading.
            let _ = writeln!(text, "{} · {}", own.cause.name, own.argument.confidence().word());
        }
        cause(&mut text, own);
    }
    section(&mut text, "impact", &diagnosis.harm);
    section(&mut text, if is_healthy { "without impact" } else { "also seen" }, &diagnosis.notes);
    if !is_healthy {
        others(&mut text, diagnosis, Confidence::NotKnown);
        others(&mut text, diagnosis, Confidence::RuledOut);
    }
    let measured: Vec<String> =
        diagnosis.symptoms.iter().map(|symptom| format!("{:14}  {}", symptom.what, symptom.says)).collect();
    section(&mut text, "measured", &measured);
    let is_open = diagnosis.outcome == Outcome::Undecided;
    section(&mut text, if is_open { "helpful data" } else { "not seen" }, &helps(diagnosis));
    let _ = writeln!(text, "observed\n  {} · {}", duration(diagnosis.watched_us), diagnosis.read.join("; "));
    next(&mut text, diagnosis);
    text
}

/// Returns the conclusion in one line: the named causes, or that there are none.
pub fn conclusion(diagnosis: &Diagnosis) -> String {
    match diagnosis.outcome {
        Outcome::Healthy => "the cluster is healthy".to_string(),
        Outcome::Undecided if diagnosis.harm.is_empty() => {
            let unseen = diagnosis.unseen.unwrap_or("data");
            format!("undecided: no problem is visible, but {unseen} are missing")
        }
        Outcome::Undecided => "undecided: something is wrong, but the data does not show why".to_string(),
        Outcome::Named => {
            let named = diagnosis.named().map(|own| {
                let Argued { cause, argument } = own;
                let servers = argument.servers.join(" ");
                let at = if servers.is_empty() { servers } else { format!(" at {servers}") };
                format!("{}{at} ({})", cause.name, argument.confidence().word())
            });
            named.collect::<Vec<_>>().join("; then ")
        }
    }
}

/// Returns descriptions of missing data. If no cause is named, adds checks that would help to find it.
pub fn helps(diagnosis: &Diagnosis) -> Vec<String> {
    let mut helps = diagnosis.missing.clone();
    if diagnosis.outcome != Outcome::Undecided {
        return helps;
    }
    let open = diagnosis.causes.iter().filter(|own| own.argument.confidence() == Confidence::Possible);
    let steps =
        open.filter_map(|own| Some((own.cause.name, own.cause.steps(diagnosis.system).into_iter().next()?)));
    helps.extend(steps.map(|(name, step)| format!("check {name}: {step}")));
    if helps.is_empty() {
        helps.push("samples of every server from before the incident".to_string());
    }
    helps
}

fn is_shown(own: &Argued) -> bool {
    own.argument.confidence() >= Confidence::Possible
}

fn section(text: &mut String, title: &str, lines: &[String]) {
    for (at, line) in lines.iter().enumerate() {
        let _ = writeln!(text, "{}{line}", if at == 0 { format!("{title}\n  ") } else { "  ".into() });
    }
}

fn cause(text: &mut String, own: &Argued) {
    let Argued { cause, argument } = own;
    let at =
        if argument.servers.is_empty() { String::new() } else { format!(": {}", argument.servers.join(" ")) };
    let _ = writeln!(text, "  {}{at}", cause.title);
    for (what, signs) in [("for", &argument.pro), ("against", &argument.contra)] {
        for Sign { says, .. } in signs {
            let _ = writeln!(text, "  {what:7}  {says}");
        }
    }
}

/// Adds the steps for the most likely cause. The last line of another system's steps is a command.
fn next(text: &mut String, diagnosis: &Diagnosis) {
    let Some(own) = diagnosis.named().next() else { return };
    section(text, "next", &own.cause.steps(diagnosis.system));
    if let Some(scenario) = own.cause.scenario.filter(|_| !diagnosis.system.is_foreign()) {
        let _ = writeln!(text, "example\n  lab run {scenario}");
    }
}

/// Lists the causes that are ruled out, or not known, together if the reason is the same.
fn others(text: &mut String, diagnosis: &Diagnosis, confidence: Confidence) {
    let mut reasons: Vec<(String, Vec<&str>)> = Vec::new();
    for own in diagnosis.causes.iter().filter(|own| own.argument.confidence() == confidence) {
        let why = why_not(own);
        match reasons.iter_mut().find(|(known, _)| *known == why) {
            Some((_, names)) => names.push(own.cause.name),
            None => reasons.push((why, vec![own.cause.name])),
        }
    }
    let lines: Vec<String> =
        reasons.into_iter().map(|(why, names)| format!("{}: {why}", names.join(", "))).collect();
    section(text, confidence.word(), &lines);
}

/// Returns the strongest evidence against a cause, or the data that is missing.
pub fn why_not(own: &Argued) -> String {
    if let Some(missing) = own.argument.missing {
        return format!("{missing} would show it");
    }
    let heaviest = own.argument.contra.iter().rev().max_by_key(|sign| sign.weight);
    heaviest.map_or("no evidence for it".to_string(), |sign| sign.says.clone())
}
