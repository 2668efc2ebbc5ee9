//! Lessons: scenarios with captions, a question and a task. [`raftlab_scenario::lesson`] lists their lines.

mod introductions;
mod scene;

use std::ops::Range;

use raftlab_common::suggest::unknown;
use raftlab_runner::spec;
use raftlab_scenario::lesson::Line;
use raftlab_scenario::{Command, Scenario};
use serde::Serialize;

pub use self::introductions::{ACTIONS, SYMBOLS};
pub use self::scene::Scene;
use crate::experiment::Experiment;
use crate::goal::{self, Advice, Advised, Conditions, Goal, Reached};
use crate::observed::Observed;
use crate::session::{self, Session};
use crate::{Cancel, Refused, TEXT_BYTES_MAX};

macro_rules! course {
    ($($name:literal),*) => { &[$(($name, include_str!(concat!("../lessons/", $name, ".scenario")))),*] };
}

/// Names and texts of the lessons of the course, in order.
#[rustfmt::skip]
pub const COURSE: &[(&str, &str)] = course!(
    "why", "write", "election", "consistency", "truncated", "survives", "minority", "commit-index", "figure-8",
    "membership", "slow-disk", "flapping", "snapshot", "pre-vote", "reads", "lease", "bypassed"
);

/// Number of basic lessons, with which the [`COURSE`] begins. The others are advanced.
pub const BASIC_LESSONS: usize = 10;

/// Maximum number of slides. Each has a copy of the commands before it.
const SLIDES_MAX: usize = 100;

/// Number of seeds that are tried for a task in which a certain server must lead.
const SEEDS_TRIED: u64 = 64;

/// A parsed lesson.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Lesson {
    /// First line of the comment at the top.
    pub title: String,
    /// The rest of that comment.
    pub summary: String,
    /// Slides, in order. If there is a task, it is the last.
    pub slides: Vec<Slide>,
    /// Goals of the task, in the order in which they must be reached.
    pub goals: Vec<Goal>,
    /// The experiment that the page sets as the task. The goals then apply only to an edited copy of the lesson.
    pub experiment: Option<&'static Experiment>,
    /// Hints that fit only in certain situations.
    #[serde(skip)]
    pub advice: Vec<Advice>,
    /// Numbers of servers with which the task can be started over.
    pub sizes: Vec<u8>,
    text: String,
}

/// A caption, and what the cluster does while it is shown.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Slide {
    /// Kind of the caption.
    pub kind: SlideKind,
    /// Caption.
    pub text: String,
    /// Possible answers to a question.
    pub answers: Vec<Answer>,
    /// All commands up to the end of this slide.
    pub scenario: String,
    /// Its subject and its aids. The page hides all others, unless this is empty.
    pub focus: Vec<&'static str>,
    /// The [`SYMBOLS`] and [`ACTIONS`] that are new on this slide.
    pub introduces: Vec<&'static str>,
    /// Those that the learner has met, up to and including this slide. Outside of the course this is `None`, which
    /// stands for all of them.
    pub introduced: Option<Vec<&'static str>>,
    /// Positions of the slide's own commands among those of `scenario`.
    #[serde(skip)]
    commands: Range<usize>,
    /// True if the slide goes on from the one before it, and false at the start or after a `rewind`.
    #[serde(skip)]
    continues: bool,
    /// What is true on the event on which the slide rests.
    #[serde(skip)]
    until: Option<Conditions>,
    /// Number of the caption's line, from 1.
    line: usize,
}

/// Kind of a [`Slide`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum SlideKind {
    /// An explanation.
    Say,
    /// A question.
    Ask,
    /// The conclusion.
    Conclude,
    /// The learner's task.
    Task,
}

/// A possible answer to a question.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS), ts(rename = "SlideAnswer"))]
pub struct Answer {
    /// The answer.
    pub text: String,
    /// True if it is right.
    pub is_right: bool,
    /// Explanation, which is shown when the answer is chosen.
    pub reason: String,
}

impl Lesson {
    /// Parses a lesson. `source` is its text, or a name in the [`COURSE`].
    ///
    /// # Errors
    ///
    /// The first mistake, with its line.
    pub fn open(source: &str) -> Result<Lesson, Refused> {
        let text = text_of(source)?;
        let about = session::parse(text)?.about;
        let (title, summary) = about.split_once('\n').unwrap_or((&about, ""));
        let mut lesson = Lesson {
            title: title.into(),
            summary: summary.trim().replace('\n', " "),
            experiment: Experiment::of(source),
            sizes: vec![3, 5],
            text: text.into(),
            ..Lesson::default()
        };

        lesson.add_lines(text)?;
        lesson.validate()?;
        introductions::accumulate(source, &mut lesson.slides);
        Ok(lesson)
    }

    /// Adds all lines of a lesson's text, and gives each slide the scenario that it plays.
    ///
    /// A caption, such as `say TEXT`, opens a slide. The slide's scenario has all commands up to the next caption,
    /// including those of earlier slides. To show two endings of one story, a lesson uses `rewind`, which takes back
    /// the commands since the last `mark` for all later slides.
    fn add_lines(&mut self, text: &str) -> Result<(), Refused> {
        let mut commands = Vec::new();
        let mut commands_at_mark = 0;
        // True while the last slide collects commands. A `rewind` ends that, so the slide keeps what is taken back.
        let mut is_slide_open = false;
        for (number, line) in (1..).zip(text.lines()) {
            match Line::parse(line) {
                Some((Line::Mark, _)) => commands_at_mark = commands.len(),
                Some((Line::Rewind, _)) => {
                    commands.truncate(commands_at_mark);
                    is_slide_open = false;
                }
                Some((kind, rest)) => {
                    // The task starts with a fresh cluster, whatever the slides have done to theirs.
                    if kind == Line::Task {
                        commands = new_cluster(&commands);
                    }

                    // If the line is a caption, `add` appends a slide, which collects the commands that follow.
                    let slides_before = self.slides.len();
                    self.add(kind, rest, number, commands.len())
                        .map_err(|why| Refused::at(number, &why))?;
                    if let Some(new_slide) = self.slides.get_mut(slides_before) {
                        new_slide.continues = is_slide_open;
                        is_slide_open = true;
                    }
                }
                // Every other line belongs to the scenario: it is a command, a comment, or blank.
                None => match Command::parse_line(line) {
                    // The cluster must keep running for the learner, so `down` is left out like a comment.
                    Ok(None | Some(Command::Down)) => continue,
                    _ => commands.push(line.trim()),
                },
            }

            // The scenario of the open slide consists of all commands so far.
            if is_slide_open && let Some(slide) = self.slides.last_mut() {
                slide.scenario = commands.join("\n");
                slide.commands.end = commands.len();
            }
        }
        Ok(())
    }

    /// Adds a line that is not a command. `kind` is its first word and `text` the rest. `line` is its line number, and
    /// `earlier` the number of commands that precede it.
    ///
    /// A caption (`say`, `ask`, `conclude` or `task`) begins a new slide. Every other line adds a detail to the last
    /// slide. The task must be the last slide, and is the only one with goals and hints.
    fn add(&mut self, kind: Line, text: &str, line: usize, earlier: usize) -> Result<(), String> {
        if text.is_empty() {
            return Err("the text after this word is missing".into());
        }
        if self.slides.len() >= SLIDES_MAX {
            return Err(format!(
                "a lesson has fewer than {SLIDES_MAX} captions: split it"
            ));
        }

        let is_in_task = self
            .slides
            .last()
            .is_some_and(|slide| slide.kind == SlideKind::Task);
        let slide = |kind| Slide {
            kind,
            text: text.into(),
            answers: Vec::new(),
            scenario: String::new(),
            focus: Vec::new(),
            introduces: Vec::new(),
            introduced: None,
            commands: earlier..earlier,
            continues: false,
            until: None,
            line,
        };

        match kind {
            Line::Sizes | Line::Goal | Line::Also | Line::Hint | Line::Then if !is_in_task => {
                return Err("this line belongs below a `task`".into());
            }
            Line::Sizes => self.sizes = parse_sizes(text)?,
            // A `goal` must be reached after the previous goal, whereas an `also` shares the rank of that goal.
            Line::Goal | Line::Also => {
                let rank = match self.goals.last() {
                    None => 1,
                    Some(previous) if kind == Line::Also => previous.rank,
                    Some(previous) => previous.rank + 1,
                };
                self.goals.push(Goal::parse(text, rank)?);
            }
            Line::Hint => self.add_hint(text)?,
            Line::Then => self.add_next_step(text)?,
            Line::Introduce => self
                .last_slide()?
                .introduces
                .extend(introductions::parse(text)?),

            // The remaining kinds of lines are allowed only above the task.
            _ if is_in_task => return Err("the task ends a lesson: move this line above it".into()),
            Line::Say => self.slides.push(slide(SlideKind::Say)),
            Line::Ask => self.slides.push(slide(SlideKind::Ask)),
            Line::Conclude => self.slides.push(slide(SlideKind::Conclude)),
            Line::Task => self.slides.push(slide(SlideKind::Task)),
            Line::Focus => self.last_slide()?.focus = introductions::parse_focus(text)?,
            Line::Until => self.last_slide()?.until = Some(Conditions::parse(text)?),
            // Only `right` and `wrong` are left.
            _ => self.add_answer(text, kind == Line::Right)?,
        }
        Ok(())
    }

    fn last_slide(&mut self) -> Result<&mut Slide, &'static str> {
        self.slides
            .last_mut()
            .ok_or("this line belongs below a caption")
    }

    /// Adds a hint of the form `TEXT` or `TEXT | CONDITION, CONDITION` to the last goal.
    fn add_hint(&mut self, line: &str) -> Result<(), String> {
        let goal = self.goals.len().checked_sub(1);
        match (line.split_once('|'), goal) {
            (Some((text, conditions)), _) => self.advice.push(Advice::new(text, conditions, goal)?),
            (None, Some(goal)) => self.goals[goal].hint = line.into(),
            (None, None) => return Err("a hint without facts belongs below a `goal`".into()),
        }
        Ok(())
    }

    /// Adds a step of the form `TEXT | CONDITION, CONDITION` to the hint of the last goal.
    fn add_next_step(&mut self, line: &str) -> Result<(), String> {
        let goal = self.goals.len().checked_sub(1);
        let goal = goal.ok_or("this line belongs below a `goal`")?;
        let (text, conditions) = line
            .split_once('|')
            .ok_or("after a `|`, name the facts which show that the step before is done")?;

        let mut step = Advice::new(text, conditions, Some(goal))?;
        step.is_next_step = true;
        self.advice.push(step);
        Ok(())
    }

    /// Adds an answer of the form `TEXT | REASON` to the question on the last slide.
    fn add_answer(&mut self, line: &str, is_right: bool) -> Result<(), String> {
        let question = match self.slides.last_mut() {
            Some(slide) if slide.kind == SlideKind::Ask => slide,
            _ => return Err("an answer belongs below an `ask`".into()),
        };

        let (text, reason) = line.split_once('|').unwrap_or((line, ""));
        question.answers.push(Answer {
            text: text.trim().into(),
            is_right,
            reason: reason.trim().into(),
        });
        Ok(())
    }

    /// Returns an error if a part is missing, as in a link that was cut off.
    fn validate(&self) -> Result<(), Refused> {
        if self.slides.is_empty() {
            return Err(Refused::new(
                "a lesson needs a caption: add a line that starts with `say`",
            ));
        }

        for slide in &self.slides {
            let has_right_answer = slide.answers.iter().any(|answer| answer.is_right);
            let why = match slide.kind {
                _ if slide.scenario.is_empty() => {
                    "this caption has no cluster: put `up 3` below it"
                }
                SlideKind::Ask if !has_right_answer => {
                    "this question needs a `right` answer below it"
                }
                SlideKind::Task if self.goals.is_empty() => "this task needs a `goal` below it",
                _ => continue,
            };
            return Err(Refused::at(slide.line, why));
        }
        Ok(())
    }

    /// Gives the cluster of the task the seed of a learner, which decides its elections and delays.
    ///
    /// A task that begins with `move-leader` gets the next seed with which that server leads anyway. A second election would
    /// shift the terms and indexes, which should be those of the slides.
    #[must_use]
    pub fn seeded(mut self, seed: u64) -> Lesson {
        let Some(task) = self
            .slides
            .last_mut()
            .filter(|slide| slide.kind == SlideKind::Task)
        else {
            return self;
        };
        let (up, rest) = task.scenario.split_once('\n').unwrap_or_default();
        let transfer = rest
            .lines()
            .nth(1)
            .filter(|line| line.starts_with("move-leader"));
        let fits = |seed: &u64| {
            transfer.is_none_or(|line| stays_in_first_term(&format!("{up}\nseed {seed}\n{line}")))
        };

        let seed = (seed..seed + SEEDS_TRIED).find(fits).unwrap_or(seed);
        task.scenario = format!("{up}\nseed {seed}\n{rest}");
        self
    }

    /// Returns for each goal when the learner's part of a session reaches it.
    pub fn reached(&self, session: &Session) -> Vec<Option<Reached>> {
        let from_us = self.first_action_us(session).unwrap_or(u64::MAX);
        self.reached_from(&session.observed, from_us)
    }

    /// Returns for each goal when a run reaches it, from the time `from_us` on. A run reaches nothing unless its servers
    /// follow the same rules as those of the task.
    pub fn reached_from(&self, observed: &Observed, from_us: u64) -> Vec<Option<Reached>> {
        let (_, task_flags) = self.task().map_or_default(|task| task.founding());
        let mut weakenings = observed
            .settings
            .iter()
            .map(|settings| spec::Given::of(&settings.flags).weakening);
        let of_task = spec::Given::of(&task_flags).weakening;
        let has_same_rules = weakenings.next() == Some(of_task)
            && weakenings.all(|later| later.is_none() || later == of_task);
        if has_same_rules {
            goal::reached(&self.goals, observed, from_us)
        } else {
            vec![None; self.goals.len()]
        }
    }

    /// Returns the advice that fits a session as it goes on. `reached` has the goals that it reaches.
    pub fn advised(&self, session: &Session, reached: &[Option<Reached>]) -> Vec<Advised> {
        goal::advised(&self.advice, &session.observed, reached)
    }

    /// Returns the scenario with which the task starts.
    fn task(&self) -> Option<Scenario> {
        Scenario::parse("task", &self.slides.last()?.scenario).ok()
    }

    /// Returns the time of the learner's first action in a session, or `None` if the learner has not acted. The actions
    /// with which the lesson prepares its task do not count.
    fn first_action_us(&self, session: &Session) -> Option<u64> {
        let task = self.task()?;
        let commands = task.statements.iter().map(|statement| &statement.command);
        let mut scripted = commands.filter(|command| is_action(command));

        let first_by_learner = session
            .lines
            .iter()
            .filter(|line| is_action(&line.statement.command))
            .find(|line| scripted.next() != Some(&line.statement.command))?;
        Some(first_by_learner.span.from_us)
    }
}

fn stays_in_first_term(scenario: &str) -> bool {
    session::play(scenario, &Cancel::default()).is_ok_and(|session| {
        let events = session.observed.stream.events.iter();
        events
            .flat_map(|event| event.after.values())
            .all(|state| state.term <= 1)
    })
}

/// Returns the commands that start a cluster like the one of `commands`, and let it settle.
fn new_cluster<'a>(commands: &[&'a str]) -> Vec<&'a str> {
    match commands.first() {
        Some(up) => vec![up, "wait 500ms"],
        None => Vec::new(),
    }
}

/// Parses numbers of servers that are separated by commas.
fn parse_sizes(text: &str) -> Result<Vec<u8>, &'static str> {
    text.split(',')
        .map(|size| size.trim().parse::<u8>())
        .collect::<Result<_, _>>()
        .map_err(|_| "expected numbers of servers, such as `sizes 3, 5`")
}

/// Returns the text of a lesson, given either that text or a name in the [`COURSE`].
fn text_of(source: &str) -> Result<&str, Refused> {
    if let Some((_, text)) = COURSE.iter().find(|(name, _)| *name == source) {
        return Ok(text);
    }
    if source.len() > TEXT_BYTES_MAX {
        return Err(Refused::too_large());
    }
    if source.contains('\n') {
        return Ok(source);
    }

    let names = COURSE.iter().map(|(name, _)| *name);
    Err(Refused::new(unknown("lesson", source, names)))
}

/// Returns whether a command does something to a running cluster.
fn is_action(command: &Command) -> bool {
    !matches!(
        command,
        Command::Up { .. } | Command::Seed(_) | Command::Wait(_) | Command::Expect(_)
    )
}
