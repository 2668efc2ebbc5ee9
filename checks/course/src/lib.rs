//! The course, in which a person breaks a simulated cluster by hand: its page, and the functions that answer it.
//!
//! A session is the text of a scenario, and nothing else: each click adds a line. The simulator plays the whole text
//! again, and is deterministic, so the events before the new line stay the same. To act in the past, the page cuts the
//! text there. `raftlab run` repeats a saved session.
//!
//! This crate keeps no state, and opens no file or socket. A host passes each [`Call`] of the [`page`] to [`answer`]:
//! either `raftlab serve`, or the page's own worker, for which `build.sh` compiles this crate to WebAssembly.
//! A scenario may be hostile, so every call has limits.
//!
//! | module | subject |
//! |---|---|
//! | [`catalogue`] | the lessons, scenarios and rules with which a session can start |
//! | [`session`] | plays a session in the simulator |
//! | `notice` | tells a learner why a click cannot be carried out |
//! | [`search`] | continues a session in the model checker |
//! | [`level`] | the levels, in which a learner breaks a cluster that lacks one rule |
//! | `logs` | questions about a picture of logs |
//! | [`lesson`], [`goal`] | the course, and the check of its tasks |
//! | [`exercise`] | cases that the learner decides in place of a server |
//! | [`experiment`] | the tasks with knobs and charts |
//! | [`incident`] | the end of the course: charts from which the learner finds a cause and its remedy |
//! | [`observed`] | what goals know of a run |
//! | [`puzzle`] | the list of all levels, exercises and incidents |
//! | [`seed`] | derives the seeds of exercises and incidents from that of the learner |
//! | `page/` | HTML, CSS and JavaScript, around `raftlab-viewer`; start with `session.js` and `lab.js` |

pub mod catalogue;
mod code;
pub mod exercise;
pub mod experiment;
pub mod goal;
pub mod incident;
pub mod lesson;
pub mod level;
mod logs;
mod notice;
pub mod observed;
pub mod puzzle;
pub mod search;
pub mod seed;
pub mod session;
mod snapshots;
#[cfg(target_family = "wasm")]
mod wasm;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use raftlab_common::Failure;
use raftlab_viewer as viewer;
use serde::{Deserialize, Serialize};

use crate::experiment::{Experiment, Setting, Trial};
use crate::incident::Incident;
use crate::level::Game;

/// Maximum length of a scenario or a lesson, in bytes.
pub(crate) const TEXT_BYTES_MAX: usize = 64 << 10;

/// Maximum length of a [`Question`] in bytes, as JSON. The host enforces it.
pub const QUESTION_BYTES_MAX: usize = 1 << 20;

/// The page's JavaScript modules, besides those of the viewer.
const MODULES: &[viewer::Module] = &[
    ("#page/address.js", include_str!("page/address.js")),
    ("#page/attempts.js", include_str!("page/attempts.js")),
    ("#page/cases.js", include_str!("page/cases.js")),
    ("#page/checker.js", include_str!("page/checker.js")),
    ("#page/choices.js", include_str!("page/choices.js")),
    ("#page/controls.js", include_str!("page/controls.js")),
    ("#page/editor.js", include_str!("page/editor.js")),
    ("#page/engine.js", include_str!("page/engine.js")),
    ("#page/exercise.js", include_str!("page/exercise.js")),
    ("#page/experiment.js", include_str!("page/experiment.js")),
    ("#page/forms.js", include_str!("page/forms.js")),
    ("#page/home.js", include_str!("page/home.js")),
    (
        "#page/incident-charts.js",
        include_str!("page/incident-charts.js"),
    ),
    ("#page/incident.js", include_str!("page/incident.js")),
    ("#page/lab.js", include_str!("page/lab.js")),
    ("#page/latencies.js", include_str!("page/latencies.js")),
    ("#page/learner.js", include_str!("page/learner.js")),
    ("#page/lesson.js", include_str!("page/lesson.js")),
    ("#page/level.js", include_str!("page/level.js")),
    ("#page/live.js", include_str!("page/live.js")),
    ("#page/live-charts.js", include_str!("page/live-charts.js")),
    ("#page/logs.js", include_str!("page/logs.js")),
    ("#page/main.js", include_str!("page/main.js")),
    ("#page/menus.js", include_str!("page/menus.js")),
    ("#page/moves.js", include_str!("page/moves.js")),
    ("#page/partition.js", include_str!("page/partition.js")),
    ("#page/reading.js", include_str!("page/reading.js")),
    ("#page/recorded.js", include_str!("page/recorded.js")),
    ("#page/rules.js", include_str!("page/rules.js")),
    ("#page/scenario.js", include_str!("page/scenario.js")),
    ("#page/screen.js", include_str!("page/screen.js")),
    ("#page/session.js", include_str!("page/session.js")),
    ("#page/task.js", include_str!("page/task.js")),
    ("#page/texts.js", include_str!("page/texts.js")),
    ("#page/turns.js", include_str!("page/turns.js")),
    ("#page/widgets.js", include_str!("page/widgets.js")),
];

/// A function that receives the number of states that a search has found so far.
pub type Progress<'a> = &'a (dyn Fn(u64) + Sync);

/// A flag that the host sets to end a call early, for example because the page was closed.
pub type Cancel = Arc<AtomicBool>;

/// A function that the page can call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Call {
    /// [`catalogue::catalogue`]
    Catalogue,
    /// [`lesson::Lesson::open`]
    Lesson,
    /// [`exercise::round`]
    Exercise,
    /// [`Experiment::run`]
    Experiment,
    /// [`Incident::new`]
    Incident,
    /// [`Incident::apply`]
    Remedy,
    /// [`session::play`], with the goals of the lesson that it has [reached](lesson::Lesson::reached), and the
    /// [scenes](lesson::Lesson::scenes) of its slides.
    Play,
    /// [`session::report`], as the text of an HTML file.
    Page,
    /// [`search::counterexample`]
    Counterexample,
    /// [`search::violation`]
    Break,
    /// [`search::follow`]
    Follow,
    /// [`Game::show`]
    Level,
    /// [`Game::hint`]
    Hint,
    /// The answers about a picture of logs.
    Logs,
    /// The history behind one of them, as a stream.
    History,
}

/// Arguments of a [`Call`]. Those that it does not need are empty.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Question {
    /// Text of the session.
    pub scenario: String,
    /// Name of the disabled rule.
    pub rule: String,
    /// Steps of the model: one [label](raftlab_actors::label) on each line.
    pub steps: String,
    /// Number of a level.
    pub level: String,
    /// Name or text of a lesson.
    pub lesson: String,
    /// ID of an exercise.
    pub exercise: String,
    /// Number of its round.
    pub round: u32,
    /// Settings that the learner has tried in an experiment.
    pub settings: Vec<Setting>,
    /// Those of them that an earlier call has measured.
    pub trials: Vec<Trial>,
    /// Number of an incident.
    pub incident: usize,
    /// Position of a remedy for it.
    pub remedy: usize,
    /// Seed of tasks, exercises and incidents.
    pub seed: u32,
    /// A picture of logs.
    pub picture: logs::Query,
}

/// Reason why a call has no result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Refused {
    /// Message for the person who wrote the scenario. It may name lines, commands and flags.
    pub error: String,
    /// Message for a learner who has only clicked. `None` if `error` suits a learner too.
    pub notice: Option<String>,
    /// Number of the scenario's line that is wrong, from 1.
    pub line: Option<usize>,
    /// True if the call needs more time or memory than it may use, or was cancelled.
    pub is_too_large: bool,
}

/// Returns the page. It calls its server, unless the WebAssembly module is appended to it, as `build.sh` does.
pub fn page() -> String {
    let style = [
        viewer::STYLE,
        include_str!("page/bars.css"),
        include_str!("page/lab.css"),
    ]
    .concat();
    let parts = [
        ("{{version}}", env!("CARGO_PKG_VERSION").into()),
        ("{{style}}", style),
        ("{{worker}}", include_str!("page/worker.js").into()),
        ("{{modules}}", viewer::import_map(MODULES)),
    ];
    viewer::fill(include_str!("page/index.html"), &parts)
}

/// Carries out a call of the page, and returns its result as JSON. `question` has the arguments of all kinds of calls,
/// and those that this call does not need are empty.
///
/// # Errors
///
/// Returns the error of the function that is called.
pub fn answer(
    call: Call,
    question: &Question,
    cancel: &Cancel,
    progress: Progress,
) -> Result<String, Refused> {
    let Question {
        scenario,
        rule,
        steps,
        level,
        lesson,
        exercise,
        round,
        settings,
        trials,
        incident,
        remedy,
        seed,
        picture,
    } = question;
    let seed = u64::from(*seed);

    // Serialize with `to_string`, because that reuses code of the viewer's crate, which is optimized even in debug
    // builds.
    let json = match call {
        Call::Catalogue => serde_json::to_string(&catalogue::catalogue()),
        Call::Lesson => serde_json::to_string(&lesson::Lesson::open(lesson)?.seeded(seed)),
        Call::Exercise => serde_json::to_string(&exercise::round(exercise, *round, seed)?),
        Call::Experiment => {
            let experiment =
                Experiment::of(lesson).ok_or_else(|| Refused::bug("the task is no experiment"))?;
            serde_json::to_string(&experiment.run(settings, trials, seed, cancel)?)
        }
        Call::Incident => serde_json::to_string(&Incident::new(seed, *incident, cancel)?),
        Call::Remedy => {
            let incident = Incident::new(seed, *incident, cancel)?;
            serde_json::to_string(&incident.apply(*remedy, cancel)?)
        }
        Call::Play => {
            let mut session = session::play(scenario, cancel)?;
            // Within a lesson, add the goals that are reached, the hints that fit, and the events that each slide
            // plays.
            if !lesson.is_empty() {
                let lesson = lesson::Lesson::open(lesson)?;
                session.reached = lesson.reached(&session);
                session.advised = lesson.advised(&session, &session.reached);
                session.scenes = lesson.scenes(scenario, &session)?;
            }
            serde_json::to_string(&session)
        }
        Call::Page => serde_json::to_string(&viewer::page(&session::report(scenario, cancel)?)),
        Call::Counterexample => serde_json::to_string(&search::counterexample(rule)?),
        Call::Break => serde_json::to_string(&search::violation(scenario, rule, cancel, progress)?),
        // `picture` has the logs that the user has typed on the screen "Can these logs occur?". If there are any, the
        // model's steps start from servers with these logs, instead of from the end of a scenario.
        Call::Follow if *picture != logs::Query::default() => {
            serde_json::to_string(&search::follow_servers(picture.servers()?, steps)?)
        }
        Call::Follow => serde_json::to_string(&search::follow(scenario, rule, steps, cancel)?),
        Call::Logs => serde_json::to_string(&picture.answers()?),
        Call::History => serde_json::to_string(&picture.stream()?),
        Call::Level => serde_json::to_string(&Game::new(level, steps)?.show()),
        Call::Hint => serde_json::to_string(&Game::new(level, steps)?.hint(cancel)?),
    };
    json.map_err(Refused::bug)
}

impl Refused {
    /// Creates a refusal with this message.
    #[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
    pub fn new(error: impl ToString) -> Refused {
        Refused {
            error: error.to_string(),
            ..Refused::default()
        }
    }

    /// Creates the refusal of a call that has failed because of a bug in this program.
    pub fn bug(error: impl ToString) -> Refused {
        Refused {
            notice: Some(notice::BUG.into()),
            ..Refused::new(error)
        }
    }

    /// Creates the refusal of a line.
    fn at(line: usize, why: &str) -> Refused {
        Refused {
            line: Some(line),
            ..Refused::new(format!("Line {line}: {why}"))
        }
    }

    /// Creates the refusal of a call that has reached a limit.
    pub fn too_large() -> Refused {
        let error = "This session has become too large for the page. Go back in time and continue there, or start a new \
                     cluster. On the command line, a saved session can be of any size.";
        Refused {
            is_too_large: true,
            ..Refused::new(error)
        }
    }
}

/// A failure outside of the lines of a scenario is about an unknown rule or a wrong flag, which no click leads to.
impl From<Failure> for Refused {
    fn from(failure: Failure) -> Refused {
        Refused::bug(failure.message)
    }
}

#[test]
fn the_page_has_the_types_of_the_answers() {
    type Answers = (
        catalogue::Catalogue,
        lesson::Lesson,
        session::Session,
        exercise::Round,
        level::ShownGame,
        (Incident, incident::Aftermath),
    );
    let types = raftlab_testing::typescript::<Answers>();
    let imports = r##"import { Curve, Decision, Stream } from "#viewer/stream.js";"##;
    raftlab_testing::assert_saved("src/page/answers.d.ts", &format!("{types}\n{imports}\n"));
}
