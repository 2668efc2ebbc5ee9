//! The gallery: what breaks without each rule of Raft.
//!
//! Every entry disables one rule, names the property that is violated without it, and gives a small world that shows
//! it. The [`STORIES`] are further traces, which go on until clients or operators see the damage.
//!
//! An entry is the header of `counterexamples/rules/NAME.trace`, and the steps below it are a short execution, which
//! `check weaken NAME` finds. The files are embedded when the program is built.
//!
//! CONTRIBUTING.md says how to add an entry. Its header has these keys:
//!
//! | key | value |
//! |---|---|
//! | `rule` | Name of the file. For a host bug, `NAME  SECTION: STATEMENT`; a rule of the core has those two already. |
//! | `bug` | Name of the bug that the linked reports have in common. |
//! | `order` | Topic, and position within it. Entries with the same position are sorted by name. |
//! | `way` | `rule` disables the rule of the same name, and `rule  commit-own-term` another one. `host  AckBeforeSync` adds that host bug. |
//! | `violates` | Name of the property. |
//! | `instead` | What the faulty server does. |
//! | `effect` | `breaks safety`, `breaks an invariant`, `stops progress`, `delays progress` or `only wastes work`. |
//! | `damage` | Unless `violates` is a guarantee: the one that `check run --random --property guarantees --without NAME` finds broken, or `none found`. |
//! | `seen in` | Optional: name and address of a report of the bug. One line for each report. |
//! | `published` | Optional: states and time that another model checker needed to find the bug. |
//! | `bounds` | Bounds of the world, as small as possible. |
//! | `found`, `rule on` | Figures of the searches without and with the rule. `--write` adds them. |
//!
//! A story has a line `mistake   STEP  SENTENCE` for each step that it marks as faulty.

mod code;
mod entry;
mod index;
mod searched;

use std::sync::LazyLock;

use raftlab_actors::{Bounds, Property, RaftModel, Setup, Weakening};
use raftlab_common::suggest::unknown;
use raftlab_common::{Failure, Verdict};
use raftlab_counterexamples::RULES;
pub use raftlab_counterexamples::STORIES;
use raftlab_viewer::stream::{Detail, Stream};

pub use crate::core_files::Code;
use crate::execution::{Ending, Execution};
use crate::trace::{Trace, columns};
pub use code::code;
pub use index::index;
pub use searched::{End, Searched, counted_states};

/// A rule of Raft, and what breaks without it.
#[derive(Clone, Debug)]
pub struct Counterexample {
    /// Name of the rule.
    pub name: &'static str,
    /// Name of the bug that the linked reports have in common.
    pub bug: &'static str,
    /// Way in which the rule is disabled.
    pub weakening: Weakening,
    /// Section that states the rule: § for the paper, D for the dissertation.
    pub section: &'static str,
    /// The rule, in one sentence.
    pub statement: &'static str,
    /// Effect of the missing rule, in one sentence.
    pub title: &'static str,
    /// What the faulty server does, in one sentence.
    pub instead: &'static str,
    /// Name of the violated property.
    pub property: &'static str,
    /// Guarantee that falls without the rule. `None` if the guided search has found none.
    pub damage: Option<&'static Property>,
    /// Bounds of the world that shows the violation.
    pub bounds: Bounds,
    /// Text of the trace. Some executions take minutes to find again.
    pub trace: &'static str,
    /// Header of the trace, with the links to reports of the bug.
    pub header: &'static Trace,
    violated: &'static Property,
    /// Position of the topic, and position within the topic.
    order: (usize, u32),
}

/// Returns all entries: elections, replication, disks, liveness, membership, reads, snapshots, and client retries.
///
/// # Panics
///
/// Panics with file and line if a header is malformed. The tests therefore fail on such a build.
pub fn all() -> impl Iterator<Item = &'static Counterexample> + Clone {
    static ENTRIES: LazyLock<Vec<Counterexample>> = LazyLock::new(|| {
        let parse = |&(name, trace)| {
            Counterexample::parse(name, trace)
                .unwrap_or_else(|error| panic!("counterexamples/rules/{name}.trace: {error}"))
        };
        let mut entries: Vec<_> = RULES.iter().map(parse).collect();
        entries.sort_by_key(|entry| entry.order);
        entries
    });
    ENTRIES.iter()
}

/// Returns the counterexample for the rule or known bug called `name`.
pub fn named(name: &str) -> Option<&'static Counterexample> {
    all()
        .find(|entry| entry.name == name)
        .or_else(|| all().find(|entry| entry.bug == name))
}

/// Returns the entry that has this defect. Of several, it is the one that is named after the rule.
pub fn of_weakening(weakening: Weakening) -> Option<&'static Counterexample> {
    let entry_of_rule = match weakening {
        Weakening::Rule(rule) => named(rule.name()),
        Weakening::HostBug(_) => None,
    };
    entry_of_rule.or_else(|| all().find(|entry| entry.weakening == weakening))
}

/// Returns the counterexample for a name that a user has typed.
///
/// # Errors
///
/// Fails with suggestions if there is none.
pub fn find(name: &str) -> Result<&'static Counterexample, Failure> {
    let names = all().flat_map(|entry| [entry.name, entry.bug]);
    named(name).ok_or_else(|| Failure::usage(unknown("rule", name, names)))
}

/// Returns the text of the story or of the rule's trace with a name that a user has typed.
///
/// # Errors
///
/// Fails with suggestions if there is none.
pub fn trace(name: &str) -> Result<&'static str, Failure> {
    let traces = || STORIES.iter().chain(RULES);
    match traces().find(|(known, _)| *known == name) {
        Some((_, text)) => Ok(text),
        None => Err(Failure::usage(unknown(
            "counterexample",
            name,
            traces().map(|(known, _)| *known),
        ))),
    }
}

/// Takes the first `count` steps of a trace in `model`.
///
/// # Errors
///
/// Fails if the trace is malformed, or one of these steps is not possible there.
pub fn opening(trace: &str, model: &RaftModel, count: usize) -> Result<Execution, Failure> {
    let trace = Trace::parse(trace).map_err(|error| Failure::internal(error.to_string()))?;
    let mut execution = Execution::at(model, model.initial());
    for step in trace.steps.iter().take(count) {
        let failure = || {
            Failure::internal(format!(
                "`{}` is not possible in the trace of {}",
                step.label,
                trace.name("rule")
            ))
        };
        execution.take(model, &step.label).ok_or_else(failure)?;
    }
    Ok(execution)
}

/// Returns the first safety property that `execution` violates, and the number of that step. Returns `None` if there is
/// none, or if it is the expected one, `counterexample.property`.
pub fn first_violated(
    counterexample: &Counterexample,
    execution: &Execution,
) -> Option<(&'static str, usize)> {
    // `focus` limits a model to one property. Replay the same steps without it, to test all properties.
    let model = RaftModel::new(Setup {
        focus: Vec::new(),
        remove_dead: false,
        ..counterexample.setup()
    });
    let mut replayed = Execution::at(&model, model.initial());

    for (index, step) in execution.steps.iter().enumerate() {
        replayed.push(&model, step.action.clone())?;
        // Skip liveness properties: only counterexamples about liveness test them.
        let mut judged = model
            .setup()
            .judged()
            .filter(|property| !property.is_liveness());
        let broken = judged.find(|property| replayed.violation(property).is_some());
        if let Some(property) = broken {
            return (property.name != counterexample.property)
                .then_some((property.name, index + 1));
        }
    }
    None
}

impl Trace {
    /// Returns the name and the address in each line `seen in`.
    fn reports(&self) -> impl Iterator<Item = (&str, &str)> {
        let facts = self.facts.iter();
        facts
            .filter(|(key, _)| key == "seen in")
            .map(|(_, value)| columns(value))
    }

    /// Returns the stream of `execution`, which is the [replay](Trace::replay) of this trace, with what the header says.
    pub fn stream(&self, execution: &Execution) -> Stream {
        self.stream_to(execution, execution.ending(self.property().ok()).as_ref())
    }

    /// Returns the same as [`stream`](Trace::stream), for a caller that needs the `ending` itself.
    pub fn stream_to(&self, execution: &Execution, ending: Option<&Ending>) -> Stream {
        let violated = self.property().ok();
        let mut stream = match (named(self.name("rule")), violated) {
            (Some(entry), Some(violated)) => entry.stream_to(execution, violated, ending),
            _ => execution.stream_to(&self.title, ending),
        };

        // The title tells of the trace's own property, but a broken guarantee comes first.
        stream.title = match ending.zip(violated) {
            Some((Ending { property, .. }, own)) if property.name != own.name => {
                format!(
                    "The guarantee “{}” is violated. {}",
                    property.name, self.title
                )
            }
            _ => self.title.clone(),
        };
        stream.summary[0].clone_from(&stream.title);

        // The header may also say what the search with the rule enabled has found.
        if let Some(with_rule) = Searched::parse(self, "rule on")
            && with_rule.end == End::Exhausted
            && let Some(last_sentence) = stream.summary.last_mut()
        {
            let states = counted_states(with_rule.states, with_rule.full_states);
            *last_sentence = format!("{last_sentence} With it, it holds in all {states}.");
        }

        let lines = self
            .facts
            .iter()
            .map(|(key, value)| format!("{key:9} {value}"))
            .collect();
        stream.details.push(Detail::new("About this trace", lines));
        stream
    }
}

impl Counterexample {
    /// Returns the stream of an execution without this rule. It says whether the property is violated at the end.
    pub fn stream(&self, execution: &Execution) -> Stream {
        self.stream_of(execution, self.violated)
    }

    /// Returns the same as [`stream`](Counterexample::stream), but about any property.
    pub fn stream_of(&self, execution: &Execution, violated: &Property) -> Stream {
        self.stream_to(
            execution,
            violated,
            execution.ending(Some(violated)).as_ref(),
        )
    }

    fn stream_to(
        &self,
        execution: &Execution,
        about: &Property,
        ending: Option<&Ending>,
    ) -> Stream {
        let Counterexample {
            title,
            section,
            statement,
            instead,
            ..
        } = self;
        let mut stream = execution.stream_to(title, ending);

        let mut result = format!("“{}” still holds.", about.name);
        if let Some((badge, ending)) = stream.verdict.as_mut().zip(ending) {
            badge.name = Verdict::ViolatedAsExpected;
            result = format!(
                "Without it, “{}” is violated after {} steps.",
                ending.property.name,
                ending.step.unwrap_or(execution.step_count())
            );
        }

        stream.summary = vec![
            title.to_string(),
            format!("Disabled rule ({section}): {statement} Instead: {instead}"),
            result,
        ];
        stream
    }

    /// Returns the name and the address of each report of this bug.
    pub fn reports(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        self.header.reports()
    }

    /// Returns the violated property.
    pub fn property(&self) -> &'static Property {
        self.violated
    }

    /// Returns this entry with another world. The faults that belong to a host bug, such as a failed write, stay possible.
    #[must_use]
    pub fn within(&self, mut bounds: Bounds) -> Counterexample {
        bounds.max_faults = self.bounds.max_faults;

        // The title tells what happens in the entry's own world.
        let title = if bounds == self.bounds {
            self.title
        } else {
            self.instead
        };
        Counterexample {
            title,
            bounds,
            ..self.clone()
        }
    }

    /// Returns the world with the rule disabled, and the property to test.
    pub fn setup(&self) -> Setup {
        Setup::new(self.bounds.clone()).weakened(self.weakening, self.property())
    }

    /// Returns this entry's world with all rules enabled, and without the faults that only the bug needs.
    pub fn with_rule(&self) -> Setup {
        let mut setup = Setup::new(Bounds {
            max_faults: 0,
            ..self.bounds.clone()
        });
        setup.added = if self.violated.is_liveness() {
            vec![self.violated]
        } else {
            Vec::new()
        };
        setup
    }
}
