//! Starting points of a session: lessons, stories, and rules with their counterexamples.

use raftlab_checker::gallery::{self, Code, Counterexample};
use raftlab_model::Weakening;
use raftlab_runner::simulated::host_bugs::simulated;
use raftlab_scenario::library::SCENARIOS;
use raftlab_scenario::{Command, Load, Scenario, Syntax, lesson};
use serde::Serialize;

/// Scenarios that are not listed: they measure for minutes, which is too long in a browser.
const LONG: [&str; 2] = ["demo", "reads"];

/// Requests per second in the web lab's scenarios. It is low because every click simulates all earlier requests again,
/// and the page does not draw them anyway.
const RATE: u32 = 20;

/// Everything that a person can start with.
#[derive(Debug, Serialize)]
pub struct Catalogue {
    /// Name and title of each lesson of the course.
    course: Vec<(&'static str, &'static str)>,
    /// Everything that can be typed, under headings.
    syntax: Vec<(&'static str, Vec<Syntax>)>,
    /// The built-in scenarios.
    pub stories: Vec<Story>,
    /// The entries of the gallery.
    pub rules: Vec<Rule>,
}

/// A built-in scenario.
#[derive(Debug, Serialize)]
pub struct Story {
    /// Name for `raftlab run`.
    pub name: &'static str,
    title: String,
    about: String,
    /// Text, with a lighter load.
    pub scenario: String,
}

/// A rule of the core or of the program around it. It has a counterexample of the same name.
#[derive(Debug, Serialize)]
pub struct Rule {
    /// Name for `--without`.
    pub name: &'static str,
    section: &'static str,
    statement: &'static str,
    consequence: &'static str,
    property: &'static str,
    /// True if the rule can be disabled in the simulator. Otherwise, only the model checker can disable it.
    is_simulated: bool,
    /// True if this is a second counterexample for a rule of the core that is listed under its own name.
    is_variant: bool,
    /// Line that upholds the rule.
    pub code: Option<Code>,
}

/// Returns the catalogue.
pub fn catalogue() -> Catalogue {
    let short = SCENARIOS.iter().filter(|(name, _)| !LONG.contains(name));
    let stories = short.filter_map(|(name, text)| story(name, text)).collect();
    let title = |text: &'static str| {
        text.lines()
            .next()
            .unwrap_or_default()
            .trim_start_matches("# ")
    };
    let course = crate::lesson::COURSE
        .iter()
        .map(|(name, text)| (*name, title(text)))
        .collect();
    let mut syntax = raftlab_scenario::syntax().to_vec();
    syntax.push((
        "Lessons",
        lesson::LINES.map(|(_, usage, help)| (usage, help)).to_vec(),
    ));
    syntax.push((
        "Facts of `goal`",
        crate::goal::facts().map(|fact| (fact, "")).collect(),
    ));
    Catalogue {
        course,
        syntax,
        stories,
        rules: gallery::all().map(rule).collect(),
    }
}

fn story(name: &'static str, text: &str) -> Option<Story> {
    let Scenario {
        about,
        statements: steps,
        ..
    } = Scenario::parse(name, text).ok()?;
    let mut lines: Vec<_> = text.lines().map(String::from).collect();
    for step in steps {
        if let Command::Load(
            load @ Load {
                rate: Some(rate), ..
            },
        ) = step.command
        {
            let lighter = Command::Load(Load {
                rate: Some(RATE),
                ..load
            });
            lines[step.line - 1] = format!("{lighter}  # {rate} outside the web lab");
        }
    }
    // With fewer requests, logs grow more slowly, so take snapshots after fewer entries.
    let scenario = lines
        .join("\n")
        .replace("--snapshot-count 200", "--snapshot-count 20")
        + "\n";
    let (title, about) = about.split_once("\n\n").unwrap_or((&about, ""));
    Some(Story {
        name,
        title: title.replace('\n', " "),
        about: about.replace('\n', " "),
        scenario,
    })
}

fn rule(entry: &'static Counterexample) -> Rule {
    let Counterexample {
        name,
        section,
        statement,
        property,
        title,
        weakening,
        ..
    } = *entry;
    let (consequence, code, is_variant) = match weakening {
        Weakening::Rule(rule) => (rule.consequence(), gallery::code(rule), rule.name() != name),
        Weakening::HostBug(bug) => (title, crate::code::preventing(bug), false),
    };
    let is_simulated = simulated(entry).is_ok();
    Rule {
        name,
        section,
        statement,
        consequence,
        property,
        is_simulated,
        is_variant,
        code,
    }
}
