//! Starting points of a session: lessons, built-in scenarios, and rules with their counterexamples.

use raftlab_actors::Weakening;
use raftlab_runner::spec::simulated;
use raftlab_scenario::library::SCENARIOS;
use raftlab_scenario::{Command, Load, Scenario, Syntax, lesson};
use raftlab_traces::gallery::{self, Counterexample};
use serde::Serialize;

use crate::code::{SourceLine, source_line};
use crate::lesson::{BASIC_LESSONS, COURSE, Lesson};
use crate::puzzle::{self, Puzzle};

/// Scenarios that are not listed: they measure for minutes, which is too long in a browser.
const LONG: [&str; 2] = ["demo", "reads"];

/// Requests per second in the course's scenarios. It is low because every click simulates all earlier requests again,
/// and the page does not draw them anyway.
const RATE: u32 = 20;

/// Seconds that a learner needs for a slide: to read its caption, and to watch it or to answer its question.
const SLIDE_SECONDS: usize = 20;

/// Seconds that a learner needs to reach a goal of a task.
const GOAL_SECONDS: usize = 60;

/// Everything that a person can start with.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Catalogue {
    /// The lessons of the course, in order.
    pub course: Vec<CourseEntry>,
    /// The levels, exercises and incidents.
    pub puzzles: Vec<Puzzle>,
    /// Everything that can be typed, under headings.
    #[cfg_attr(test, ts(type = "[string, [string, string][]][]"))]
    syntax: Vec<(&'static str, Vec<Syntax>)>,
    /// The built-in scenarios.
    pub stories: Vec<BuiltInScenario>,
    /// The entries of the gallery.
    pub rules: Vec<GalleryEntry>,
}

/// A lesson of the course.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct CourseEntry {
    /// Name in addresses.
    pub name: &'static str,
    /// Title.
    pub title: String,
    /// One line that says what the lesson is about.
    pub summary: String,
    /// Estimated duration, including the task.
    pub minutes: usize,
    /// True for a basic lesson, and false for an advanced one.
    pub is_basic: bool,
}

/// A built-in scenario.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct BuiltInScenario {
    /// Name for `raftlab run`.
    pub name: &'static str,
    title: String,
    about: String,
    /// Text, with a lighter load.
    pub scenario: String,
}

/// A rule of the core that can be disabled, or a bug of the host. It has a counterexample of the same name.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS), ts(rename = "Rule"))]
pub struct GalleryEntry {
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
    #[cfg_attr(test, ts(type = "{ place: string, text: string }"))]
    pub code: Option<SourceLine>,
}

/// Returns the catalogue.
pub fn catalogue() -> Catalogue {
    let course = COURSE
        .iter()
        .enumerate()
        .filter_map(|(position, (name, _))| course_entry(position, name))
        .collect();
    let stories = SCENARIOS
        .iter()
        .filter(|(name, _)| !LONG.contains(name))
        .filter_map(|(name, text)| built_in_scenario(name, text))
        .collect();

    let lesson_lines = lesson::LINES.map(|(_, usage, help)| (usage, help));
    let facts = crate::goal::facts().map(|fact| (fact, ""));
    let mut syntax = raftlab_scenario::syntax().to_vec();
    syntax.push(("Lessons", lesson_lines.to_vec()));
    syntax.push(("Facts of `goal` and `until`", facts.collect()));

    Catalogue {
        course,
        puzzles: puzzle::all(),
        syntax,
        stories,
        rules: gallery::all().map(gallery_entry).collect(),
    }
}

fn course_entry(position: usize, name: &'static str) -> Option<CourseEntry> {
    let lesson = Lesson::open(name).ok()?;
    let seconds = lesson.slides.len() * SLIDE_SECONDS + lesson.goals.len() * GOAL_SECONDS;
    Some(CourseEntry {
        name,
        title: lesson.title,
        summary: lesson.summary,
        minutes: seconds.div_ceil(60),
        is_basic: position < BASIC_LESSONS,
    })
}

fn built_in_scenario(name: &'static str, text: &str) -> Option<BuiltInScenario> {
    let scenario = Scenario::parse(name, text).ok()?;
    let (title, about) = scenario
        .about
        .split_once("\n\n")
        .unwrap_or((&scenario.about, ""));
    Some(BuiltInScenario {
        name,
        title: title.replace('\n', " "),
        about: about.replace('\n', " "),
        scenario: with_light_load(text, &scenario),
    })
}

/// Returns the text of a scenario with each load's rate replaced by [`RATE`].
fn with_light_load(text: &str, scenario: &Scenario) -> String {
    let mut lines: Vec<_> = text.lines().map(String::from).collect();
    for statement in &scenario.statements {
        if let Command::Load(load) = &statement.command
            && let Some(rate) = load.rate
        {
            let lighter = Command::Load(Load {
                rate: Some(RATE),
                ..load.clone()
            });
            lines[statement.line - 1] = format!("{lighter}  # {rate} outside the course");
        }
    }

    // With fewer requests, logs grow more slowly, so take snapshots after fewer entries.
    let text = lines.join("\n") + "\n";
    text.replace("--snapshot-count 200", "--snapshot-count 20")
}

fn gallery_entry(counterexample: &'static Counterexample) -> GalleryEntry {
    let name = counterexample.name;
    let consequence = match counterexample.weakening {
        Weakening::Rule(rule) => rule.consequence(),
        Weakening::HostBug(_) => counterexample.title,
    };
    let is_variant =
        matches!(counterexample.weakening, Weakening::Rule(rule) if rule.name() != name);

    GalleryEntry {
        name,
        section: counterexample.section,
        statement: counterexample.statement,
        consequence,
        property: counterexample.property,
        is_simulated: simulated(counterexample).is_ok(),
        is_variant,
        code: source_line(counterexample.weakening),
    }
}
