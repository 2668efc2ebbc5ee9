//! Traces: counterexamples as text files that people can read and `check replay` can execute.
//!
//! A trace begins with facts, such as the disabled rule and the bounds. Below, a line with `>` is a step, and the indented
//! lines show what the servers did.
//!
//! Only the steps and the facts `format`, `rule`, `violates`, `lasting`, `allowed` and `bounds` count. The rest is commentary, which may be
//! reworded or left out.

mod parse;
mod redefined;
mod replay;
mod shelf;

use std::fmt;

use raftlab_actors::{Allowed, Bounds, Class, NO_PANIC, Property, Setup, Violation};
use raftlab_common::faults::Faults;
use raftlab_common::{Failure, suggest};
use raftlab_proof::OBLIGATIONS;

pub use self::redefined::redefinition;
pub use self::replay::{Outcome, Replay};
use crate::execution::{Execution, Transition, log_text};
use crate::gallery;

/// Version of the format. Traces with another version are rejected.
pub const FORMAT: &str = "1";

/// Maximum number of steps of a trace that is read.
pub const STEPS_MAX: usize = 10_000;

/// A trace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trace {
    /// Summary in one sentence.
    pub title: String,
    /// Header lines as key and value, such as the rule and the bounds, in order. A key can occur several times.
    pub facts: Vec<(String, String)>,
    /// Line number of each fact, counted from 1. There are none if the trace was not read from a file.
    pub fact_lines: Vec<usize>,
    /// Number of steps that the `end` line of its file states.
    pub stated_steps: Option<usize>,
    /// Steps in order.
    pub steps: Vec<Recorded>,
    /// Events after the last step that lead to a violation of liveness.
    pub sequel: Vec<String>,
    /// Description of the violation in the last state, or of its logs if nothing is violated.
    pub why: String,
}

/// One step of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recorded {
    /// Label of the step, such as `timeout n1`. The replay looks for a possible step with this label.
    pub label: String,
    /// Indented lines below the label: what the server did, and why.
    pub output: Vec<String>,
    /// Line number in the file, counted from 1, or 0 if the trace was not read from a file.
    pub line: usize,
}

/// An error in a trace.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct TraceError {
    /// Line number in the file, counted from 1, or 0 if the trace was not read from a file.
    pub line: usize,
    /// Description of the error, and of what was expected.
    pub reason: String,
}

impl TraceError {
    pub(crate) fn new(line: usize, reason: impl Into<String>) -> TraceError {
        TraceError {
            line,
            reason: reason.into(),
        }
    }
}

impl Trace {
    /// Returns the value of the first fact with this key.
    pub fn fact(&self, key: &str) -> Option<&str> {
        self.facts
            .iter()
            .find(|(known, _)| known == key)
            .map(|(_, value)| value.as_str())
    }

    /// Returns the first part of a fact: for `rule` and `violates`, the name. It is empty if the fact is missing.
    pub fn name(&self, key: &str) -> &str {
        let (name, _) = columns(self.fact(key).unwrap_or_default());
        match key {
            "rule" => name.split_whitespace().next().unwrap_or_default(),
            _ => name,
        }
    }

    /// Returns the steps after which a drawing shows the logs, each with its caption.
    pub fn panels(&self) -> Vec<(u64, &str)> {
        let panels = self.all_facts(PANEL).map(columns);
        panels
            .filter_map(|(step, caption)| Some((step.parse().ok()?, caption)))
            .collect()
    }

    /// Returns the value of a fact that must exist.
    pub(crate) fn required(&self, key: &str) -> Result<&str, TraceError> {
        self.fact(key)
            .ok_or_else(|| TraceError::new(1, format!("the fact `{key}` is missing")))
    }

    /// Returns an error at the line of the fact `key`.
    pub fn error(&self, key: &str, reason: impl Into<String>) -> TraceError {
        let mut facts = self.facts.iter().zip(&self.fact_lines);
        let line = facts
            .find(|((known, _), _)| known == key)
            .map_or(1, |(_, line)| *line);
        TraceError::new(line, reason)
    }

    /// Looks up the violated property, with its lasting faults.
    ///
    /// # Errors
    ///
    /// Fails if one of them is unknown.
    pub fn property(&self) -> Result<&'static Property, TraceError> {
        let (name, _) = columns(self.required("violates")?);
        let property = Property::named(name).ok_or_else(|| {
            let names = Property::all().map(|property| property.name);
            self.error("violates", suggest::unknown("property", name, names))
        })?;
        let Some(faults) = self.fact(LASTING) else {
            return Ok(property);
        };
        let faults = parse::single_spaced(faults).parse::<Faults>();
        Ok(property.despite(faults.map_err(|why| self.error(LASTING, why))?))
    }

    /// Returns the violated property, or `None` for a trace that only shows how something comes about.
    fn violated(&self) -> Result<Option<&'static Property>, TraceError> {
        if self.name("violates") == NO_VIOLATION {
            return Ok(None);
        }
        self.property().map(Some)
    }

    /// Parses the bounds.
    pub(crate) fn bounds(&self) -> Result<Bounds, TraceError> {
        parse::single_spaced(self.required("bounds")?)
            .parse()
            .map_err(|error| self.error("bounds", format!("{error}")))
    }

    /// Returns the setup of the replay: the world, the disabled rule if there is one, and the property that is
    /// violated.
    ///
    /// # Errors
    ///
    /// Fails if a fact is missing or invalid.
    pub fn setup(&self) -> Result<Setup, TraceError> {
        self.required("rule")?;
        let name = self.name("rule");
        let disabled = (name != NO_RULE).then(|| gallery::find(name)).transpose();
        let disabled = disabled.map_err(|failure| self.error("rule", failure.message))?;
        // Without a focus, any property that the disabled rule violates would stop its server.
        let focus = self.violated()?.or(Property::named(NO_PANIC));

        // The trace may have any step that a reduction leaves out, such as a message that a correct core would ignore.
        // And after an edit of the core, any step may have lost its effect.
        Ok(Setup {
            unreduced: true,
            idle_steps: true,
            weakening: disabled.map(|entry| entry.weakening),
            focus: Vec::from_iter(focus),
            allowed: self.allowed(),
            ..Setup::new(self.bounds()?)
        })
    }

    /// Returns what the steps are allowed to break. A name that no longer exists allows nothing.
    fn allowed(&self) -> Allowed {
        let invariants = Property::all().filter(|property| property.class == Class::Invariant);
        let obligations = OBLIGATIONS.iter().map(|obligation| obligation.name);
        let known = invariants
            .map(|invariant| invariant.name)
            .chain(obligations);
        Allowed::new(known.filter(|name| self.all_facts(ALLOWED).any(|given| given == *name)))
    }

    /// Returns the values of all facts with this key.
    pub fn all_facts(&self, key: &'static str) -> impl Iterator<Item = &str> {
        let facts = self.facts.iter().filter(move |(known, _)| known == key);
        facts.map(|(_, value)| value.as_str())
    }

    /// Returns this header with the steps and the ending of an execution.
    #[must_use]
    pub fn with_steps(self, execution: &Execution, property: &Property) -> Trace {
        let ending = execution.ending(Some(property));
        let (sequel, why) = ending.map_or_default(|ending| {
            if ending.property.name == property.name {
                return (ending.sequel, ending.why);
            }
            let why = format!("“{}” is violated: {}", ending.property.name, ending.why);
            (ending.sequel, why)
        });
        Trace {
            steps: record(execution),
            sequel,
            why,
            ..self
        }
    }

    /// Records an execution with all rules on.
    pub fn of_logs(title: &str, bounds: &Bounds, execution: &Execution) -> Trace {
        let facts = [
            ("format", FORMAT),
            ("rule", NO_RULE),
            ("violates", NO_VIOLATION),
            ("bounds", &bounds.to_string()),
        ];
        Trace {
            title: title.into(),
            facts: facts.map(|(key, value)| (key.into(), value.into())).into(),
            steps: record(execution),
            why: logs_text(execution),
            ..Trace::default()
        }
    }

    /// Records an execution that answers a `question`, and ends as `why` says. `rule` is the disabled rule, or [`NO_RULE`].
    /// `more` are further facts about the question.
    ///
    /// # Errors
    ///
    /// Fails if the steps are not possible with this rule and these bounds.
    pub fn of_answer(
        question: &str,
        more: Vec<(String, String)>,
        rule: &str,
        bounds: &Bounds,
        execution: &Execution,
        why: &str,
    ) -> Result<Trace, TraceError> {
        let facts = [
            ("format", FORMAT),
            ("rule", rule),
            ("violates", NO_VIOLATION),
            (QUESTION, question),
            ("bounds", &bounds.to_string()),
        ];
        let mut trace = Trace {
            title: question.into(),
            facts: facts.map(|(key, value)| (key.into(), value.into())).into(),
            steps: record(execution),
            why: why.into(),
            ..Trace::default()
        };
        trace.facts.extend(more);

        // Record the steps in the model that a replay will use, which is not quite that of the search.
        trace.steps = record(&trace.execute()?);
        Ok(trace)
    }

    /// Creates the trace for a violation that is not in the gallery. `rule` is the disabled rule, or [`NO_RULE`].
    /// `found` is the command that found the violation.
    ///
    /// The search tested all properties, but a replay tests only the violated one. The new trace is therefore replayed
    /// here first.
    ///
    /// # Errors
    ///
    /// Fails if the replay does not show the violation, which is a bug in this program.
    pub fn new(
        rule: &str,
        violation: &Violation,
        bounds: &Bounds,
        found: &str,
    ) -> Result<Trace, Failure> {
        Trace::replayed(rule, violation, bounds, found).map_err(|error| {
            Failure::internal(format!(
                "the replay of a new counterexample failed: {error}"
            ))
        })
    }

    /// Records a violation within these bounds, and fails unless a replay shows it.
    fn replayed(
        rule: &str,
        violation: &Violation,
        bounds: &Bounds,
        found: &str,
    ) -> Result<Trace, TraceError> {
        let property = violation.property;
        let facts = [
            ("format", FORMAT.to_string()),
            ("rule", rule.to_string()),
            ("violates", property.name.to_string()),
            ("bounds", bounds.to_string()),
            ("found", format!("{found} · {} steps", violation.steps())),
        ];
        let faults = property
            .drawn_faults()
            .filter(|faults| *faults != Faults::NONE);
        let found = Execution::of_violation(violation);
        let allowed = found
            .allowed
            .iter()
            .flatten()
            .map(|name| (ALLOWED, name.to_string()));
        let trace = Trace {
            title: format!("The property “{}” is violated.", property.name),
            facts: facts
                .into_iter()
                .chain(faults.map(|faults| (LASTING, faults.to_string())))
                .chain(allowed)
                .map(|(key, value)| (key.to_string(), value))
                .collect(),
            steps: record(&found),
            ..Trace::default()
        };

        // Record the steps in the model that a replay will use, which is not quite that of the search.
        let execution = trace.replay()?;
        Ok(trace.with_steps(&execution, property))
    }
}

/// Describes the logs at the end of an execution.
pub fn logs_text(execution: &Execution) -> String {
    let logs: Vec<_> = execution.logs().iter().map(|log| log_text(log)).collect();
    format!("the logs are {}", logs.join(" "))
}

/// Converts the steps of an execution to steps of a trace.
fn record(execution: &Execution) -> Vec<Recorded> {
    let recorded = |(index, step): (usize, &Transition)| Recorded {
        label: step.label.clone(),
        output: execution.record(index),
        line: 0,
    };
    execution.steps.iter().enumerate().map(recorded).collect()
}

/// Splits the value of a fact at its first double space. The second part is empty if there is none.
pub(crate) fn columns(value: &str) -> (&str, &str) {
    let (first, rest) = value.split_once("  ").unwrap_or((value, ""));
    (first, rest.trim_start())
}

/// Name that stands for "no rule is disabled".
pub const NO_RULE: &str = "none";

/// Key of the fact that has the question which a trace answers.
pub const QUESTION: &str = "question";

/// Key of a fact that has the number of a step, and a sentence to show below it.
pub const REMARK: &str = "remark";

/// Key of the fact that has the faults which last after the last step.
const LASTING: &str = "lasting";

/// Key of a fact that names an invariant or an obligation which the steps are allowed to break.
const ALLOWED: &str = "allowed";

/// Key of a fact that marks a step as faulty, and says why.
const MISTAKE: &str = "mistake";

/// Key of a fact that names a step to be drawn, and has its caption.
const PANEL: &str = "panel";

/// Name that stands for "no property is violated".
const NO_VIOLATION: &str = "nothing";

/// Width of the keys' column in characters. The values start after it.
const KEY_WIDTH: usize = 10;

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# {}", self.title)?;
        for (key, value) in &self.facts {
            writeln!(f, "{key:0$} {value}", KEY_WIDTH - 1)?;
        }
        writeln!(f)?;

        for step in &self.steps {
            writeln!(f, "> {}", step.label)?;
            for line in &step.output {
                writeln!(f, "  {line}")?;
            }
        }

        for event in &self.sequel {
            writeln!(f, "{:KEY_WIDTH$}{event}", "then")?;
        }
        writeln!(f, "{:KEY_WIDTH$}{}", "why", self.why)?;
        writeln!(f, "{:KEY_WIDTH$}{} steps", "end", self.steps.len())
    }
}
