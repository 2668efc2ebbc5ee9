//! Lessons: scenarios with captions, a question and a task. [`raftlab_scenario::lesson`] lists their lines.

use raftlab_runner::simulated::spec;
use raftlab_scenario::lesson::Line;
use raftlab_scenario::{Command, Scenario};
use serde::Serialize;

use crate::goal::{self, Goal, Reached};
use crate::session::{self, Session};
use crate::{QUESTION_BYTES_MAX, Refused};

macro_rules! course {
    ($($name:literal),*) => { &[$(($name, include_str!(concat!("../lessons/", $name, ".scenario")))),*] };
}

/// Names and texts of the lessons of the course, in order.
#[rustfmt::skip]
pub const COURSE: &[(&str, &str)] = course!(
    "write", "election", "truncated", "survives", "minority", "commit-index", "figure-8", "membership", "slow-disk",
    "flapping", "snapshot", "pre-vote", "reads", "lease", "bypassed"
);

/// Maximum number of slides. Each has a copy of the commands before it.
const SLIDES_MAX: usize = 100;

/// A parsed lesson.
#[derive(Debug, Default, Serialize)]
pub struct Lesson {
    /// First line of the comment at the top.
    pub title: String,
    /// Slides, in order. If there is a task, it is the last.
    pub slides: Vec<Slide>,
    /// Names of the guarantees behind the conclusion.
    pub guarantees: Vec<String>,
    /// Goals of the task, in the order in which they must be reached.
    pub goals: Vec<Goal>,
    hint: String,
    text: String,
}

/// A caption, and what the cluster does while it is shown.
#[derive(Debug, Serialize)]
pub struct Slide {
    /// Kind of the caption.
    pub kind: SlideKind,
    /// Caption.
    pub text: String,
    /// Possible answers to a question.
    pub answers: Vec<Answer>,
    /// All commands up to the end of this slide.
    pub scenario: String,
    /// Number of those commands that precede this slide.
    earlier: usize,
    /// Number of the caption's line, from 1.
    line: usize,
}

/// Kind of a [`Slide`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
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
pub struct Answer {
    /// The answer.
    pub text: String,
    /// True if it is right.
    pub is_right: bool,
    reason: String,
}

impl Lesson {
    /// Parses a lesson. `source` is its text, or a name in the [`COURSE`].
    ///
    /// # Errors
    ///
    /// The first mistake, with its line.
    pub fn open(source: &str) -> Result<Lesson, Refused> {
        let text = match COURSE.iter().find(|(name, _)| *name == source) {
            Some((_, text)) => text,
            None if source.len() > QUESTION_BYTES_MAX => return Err(Refused::too_large()),
            None if source.contains('\n') => source,
            None => {
                let names = COURSE.iter().map(|(name, _)| *name);
                return Err(Refused::new(raftlab_units::suggest::unknown(
                    "lesson", source, names,
                )));
            }
        };
        let title = session::parse(text)?.title().to_string();
        let mut lesson = Lesson {
            title,
            text: text.into(),
            ..Lesson::default()
        };
        let (mut commands, mut marked, mut is_rewound) = (Vec::new(), 0, false);
        for (line, text) in (1..).zip(text.lines()) {
            match Line::parse(text) {
                Some((Line::Mark, _)) => marked = commands.len(),
                Some((Line::Rewind, _)) => {
                    commands.truncate(marked);
                    is_rewound = true;
                }
                Some((kind, text)) => {
                    lesson
                        .add(kind, text, line, commands.len())
                        .map_err(|why| Refused::at(line, &why))?;
                    is_rewound &= lesson.slides.last().is_some_and(|slide| slide.line < line);
                }
                None => match Command::parse_line(text) {
                    Ok(None | Some(Command::Down)) => continue,
                    _ => commands.push(text.trim()),
                },
            }
            if let Some(slide) = lesson.slides.last_mut().filter(|_| !is_rewound) {
                slide.scenario = commands.join("\n");
            }
        }
        lesson.validate()?;
        Ok(lesson)
    }

    /// Adds a line that comes after `earlier` commands.
    fn add(&mut self, kind: Line, text: &str, line: usize, earlier: usize) -> Result<(), String> {
        let (is_full, last) = (
            self.slides.len() >= SLIDES_MAX,
            self.slides.last().map(|slide| slide.kind),
        );
        let slide = |kind| Slide {
            kind,
            text: text.into(),
            answers: Vec::new(),
            scenario: String::new(),
            earlier,
            line,
        };
        match (kind, last) {
            _ if text.is_empty() => return Err("the text after this word is missing".into()),
            _ if is_full => {
                return Err(format!(
                    "a lesson has fewer than {SLIDES_MAX} captions: split it"
                ));
            }
            (Line::Guarantee, _) => self
                .guarantees
                .extend(text.split(',').map(|name| name.trim().into())),
            (Line::Goal | Line::Also, Some(SlideKind::Task)) => {
                let rank = self
                    .goals
                    .last()
                    .map_or(1, |last| last.rank + usize::from(kind == Line::Goal));
                self.goals.push(Goal::parse(text, rank)?);
            }
            (Line::Hint, Some(SlideKind::Task)) => self.hint = text.into(),
            (Line::Goal | Line::Also | Line::Hint, _) => {
                return Err("this line belongs below a `task`".into());
            }
            (_, Some(SlideKind::Task)) => {
                return Err("the task ends a lesson: move this line above it".into());
            }
            (Line::Say, _) => self.slides.push(slide(SlideKind::Say)),
            (Line::Ask, _) => self.slides.push(slide(SlideKind::Ask)),
            (Line::Conclude, _) => self.slides.push(slide(SlideKind::Conclude)),
            (Line::Task, _) => self.slides.push(slide(SlideKind::Task)),
            _ => {
                let question = self
                    .slides
                    .last_mut()
                    .filter(|slide| slide.kind == SlideKind::Ask);
                let (text, reason) = text.split_once('|').unwrap_or((text, ""));
                let answer = Answer {
                    text: text.trim().into(),
                    is_right: kind == Line::Right,
                    reason: reason.trim().into(),
                };
                question
                    .ok_or("an answer belongs below an `ask`")?
                    .answers
                    .push(answer);
            }
        }
        Ok(())
    }

    /// Returns an error if a part is missing, as in a link that was cut off.
    fn validate(&self) -> Result<(), Refused> {
        if self.slides.is_empty() {
            return Err(Refused::new(
                "a lesson needs a caption: add a line that starts with `say`",
            ));
        }
        for Slide {
            kind,
            answers,
            scenario,
            line,
            ..
        } in &self.slides
        {
            let why = match kind {
                _ if scenario.is_empty() => "this caption has no cluster: put `up 3` below it",
                SlideKind::Ask if !answers.iter().any(|answer| answer.is_right) => {
                    "this question needs a `right` answer below it"
                }
                SlideKind::Task if self.goals.is_empty() => "this task needs a `goal` below it",
                _ => continue,
            };
            return Err(Refused::at(*line, why));
        }
        Ok(())
    }

    /// Returns for each goal when the learner's part of a session reaches it.
    pub fn reached(&self, session: &Session) -> Vec<Option<Reached>> {
        goal::reached(
            &self.goals,
            session,
            self.first_action_us(session).unwrap_or(u64::MAX),
        )
    }

    /// Returns the time of the first action in a session that is not the lesson's own. `None` if there is none, or if the
    /// session disables another rule than the lesson does.
    fn first_action_us(&self, session: &Session) -> Option<u64> {
        let task = Scenario::parse("task", &self.slides.last()?.scenario).ok()?;
        let Command::Up { flags, .. } = &session.lines.first()?.step.command else {
            return None;
        };
        if spec::weakening(flags) != spec::weakening(&task.founding().1) {
            return None;
        }
        let is_action = |command: &&Command| {
            !matches!(
                command,
                Command::Up { .. } | Command::Seed(_) | Command::Wait(_) | Command::Expect(_)
            )
        };
        let given = task.statements.iter().map(|step| &step.command);
        let played = session.lines.iter().map(|line| &line.step.command);
        let mut scripted = given.clone().filter(is_action).count();
        if !played
            .clone()
            .filter(is_action)
            .take(scripted)
            .eq(given.clone().filter(is_action))
        {
            // The learner has acted in the past, or on a new cluster. The page turns expectations into waits.
            let common = played.zip(given).skip(1).take_while(|(played, given)| {
                played == given || matches!(given, Command::Expect(_))
            });
            scripted = common.filter(|(_, given)| is_action(given)).count();
        }
        session
            .lines
            .iter()
            .filter(|line| is_action(&&line.step.command))
            .nth(scripted)
            .map(|first| first.span.from_us)
    }
}
