//! Traces: counterexamples as text files that people can read and `check replay` can execute.
//!
//! The lines above the first blank line are facts, such as the disabled rule and the bounds. Below, a line with `>` is
//! a step, and the indented lines show what the servers did.
//!
//! Steps need no parser. The model prints the labels of all possible steps, and the replay takes the one that matches.

use std::fmt;

use raftlab_actors::{Bounds, Class, NO_PANIC, Property, RaftModel, Setup};
use raftlab_common::{Failure, suggest};

use crate::execution::{Execution, Transition, Violation, log_text};
use crate::explain::Reason;
use crate::gallery;

/// Version of the format. Traces with another version are rejected.
pub const FORMAT: &str = "1";

/// A trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trace {
    /// Summary in one sentence.
    pub title: String,
    /// Header lines as key and value, such as the rule and the bounds, in order. A key can occur several times.
    pub facts: Vec<(String, String)>,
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
    /// Parses `text` up to its first blank line, or up to its end. The result has no steps.
    pub(crate) fn parse_header(text: &str) -> Result<Trace, TraceError> {
        let mut lines = text.lines().take_while(|line| !line.is_empty());
        let title = lines.next().and_then(|line| line.strip_prefix("# "));
        let title =
            title.ok_or_else(|| TraceError::new(1, "a trace starts with `# ` and a title"))?;

        let facts = (2..)
            .zip(lines)
            .map(|(line, text)| parse_fact(line, text))
            .collect::<Result<Vec<_>, _>>()?;
        check_format(&facts)?;

        Ok(Trace {
            title: title.to_string(),
            facts,
            steps: Vec::new(),
            sequel: Vec::new(),
            why: String::new(),
        })
    }

    /// Returns the value of the first fact with this key.
    pub fn fact(&self, key: &str) -> Option<&str> {
        self.facts
            .iter()
            .find(|(known, _)| known == key)
            .map(|(_, value)| value.as_str())
    }

    /// Returns the first part of a fact: for `rule` and `violates`, the name. It is empty if the fact is missing.
    pub fn name(&self, key: &str) -> &str {
        columns(self.fact(key).unwrap_or_default()).0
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
        // The facts start in line 2, below the title.
        let position = self.facts.iter().position(|(known, _)| *known == key);
        let line = position.map_or(1, |position| position + 2);
        TraceError::new(line, reason)
    }

    /// Looks up the violated property.
    ///
    /// # Errors
    ///
    /// Fails if it is unknown.
    pub fn property(&self) -> Result<&'static Property, TraceError> {
        let (name, _) = columns(self.required("violates")?);
        Property::named(name).ok_or_else(|| {
            let names = Property::all().map(|property| property.name);
            self.error("violates", suggest::unknown("property", name, names))
        })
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
        self.required("bounds")?
            .parse()
            .map_err(|error| self.error("bounds", format!("{error}")))
    }

    /// Parses a trace.
    ///
    /// # Errors
    ///
    /// Fails at the first invalid line.
    pub fn parse(text: &str) -> Result<Trace, TraceError> {
        let mut trace = Trace::parse_header(text)?;

        // Skip the title, the facts and the blank line.
        let mut lines = (1..).zip(text.lines()).skip(trace.facts.len() + 2);
        let (end_line, end) = loop {
            let Some((line, content)) = lines.next() else {
                let reason = "the trace is incomplete: it has no `end` line";
                return Err(TraceError::new(text.lines().count(), reason));
            };
            match content.strip_prefix("end ") {
                Some(end) => break (line, end.trim()),
                None => trace.parse_line(line, content)?,
            }
        };

        if let Some((line, content)) = lines.find(|(_, content)| !content.is_empty()) {
            let reason = format!("`{content}` is after the `end` line");
            return Err(TraceError::new(line, reason));
        }
        let actual = format!("{} steps", trace.steps.len());
        if end != actual {
            let reason = format!("`end {end}` is wrong: there are {actual}");
            return Err(TraceError::new(end_line, reason));
        }
        Ok(trace)
    }

    /// Adds a line between the header and the `end` line to the trace.
    fn parse_line(&mut self, line: usize, text: &str) -> Result<(), TraceError> {
        if let Some(label) = text.strip_prefix("> ") {
            self.steps.push(Recorded {
                label: label.to_string(),
                output: Vec::new(),
                line,
            });
        } else if let Some(output) = text.strip_prefix("  ")
            && let Some(step) = self.steps.last_mut()
        {
            step.output.push(output.to_string());
        } else if let Some(event) = text.strip_prefix("then ") {
            self.sequel.push(event.trim().to_string());
        } else if let Some(why) = text.strip_prefix("why ") {
            self.why = why.trim().to_string();
        } else {
            let reason = format!(
                "`{text}` is not part of a trace: expected a `>` step, its indented output, `then`, `why` or `end`"
            );
            return Err(TraceError::new(line, reason));
        }
        Ok(())
    }

    /// Returns the setup of the replay: the world, the disabled rule if there is one, and the property that is
    /// violated.
    ///
    /// # Errors
    ///
    /// Fails if a fact is missing or invalid.
    pub fn setup(&self) -> Result<Setup, TraceError> {
        let (name, _) = columns(self.required("rule")?);
        let disabled = (name != NO_RULE).then(|| gallery::find(name)).transpose();
        let disabled = disabled.map_err(|failure| self.error("rule", failure.message))?;
        // Without a focus, any property that the disabled rule violates would stop its server.
        let focus = self.violated()?.or(Property::named(NO_PANIC));

        // The trace may have any step that a reduction leaves out, such as a message that a correct core would ignore.
        Ok(Setup {
            unreduced: true,
            idle_steps: self.fact(QUESTION).is_some(),
            weakening: disabled.map(|entry| entry.weakening),
            focus: Vec::from_iter(focus),
            ..Setup::new(self.bounds()?)
        })
    }

    /// Takes the steps of the trace on the real core.
    ///
    /// # Errors
    ///
    /// Fails if a step is not possible, or comes after the violation.
    pub fn execute(&self) -> Result<Execution, TraceError> {
        let model = RaftModel::new(self.setup()?);
        let violated = self.violated()?;

        let mut execution = Execution::at(&model, model.initial());
        for step in &self.steps {
            if let Some(property) = violated
                && let Some(why) = execution.violation(property)
            {
                let name = property.name;
                let reason = format!(
                    "`{name}` must be violated only at the end, but is violated before this step: {why}"
                );
                return Err(TraceError::new(step.line, reason));
            }
            take(&model, &mut execution, step)?;
        }

        // With all rules on, only an edit of the core can break a guarantee.
        let breaks_guarantee = violated.is_some_and(|property| property.class == Class::Guarantee);
        if breaks_guarantee && model.setup().weakening.is_none() {
            execution.mark_broken_invariants(model.setup());
        }
        self.mark_as_written(&mut execution)?;
        self.add_remarks(&mut execution)?;
        Ok(execution)
    }

    /// Returns the values of all facts with this key.
    pub fn all_facts(&self, key: &'static str) -> impl Iterator<Item = &str> {
        let facts = self.facts.iter().filter(move |(known, _)| known == key);
        facts.map(|(_, value)| value.as_str())
    }

    /// Adds the [`REMARK`]s of the header to their steps. One about the initial state has no step.
    fn add_remarks(&self, execution: &mut Execution) -> Result<(), TraceError> {
        for (number, sentence) in self.all_facts(REMARK).map(columns) {
            let number = number
                .parse::<usize>()
                .ok()
                .filter(|number| *number <= execution.steps.len());
            let number = number.ok_or_else(|| {
                self.error(
                    REMARK,
                    "expected the number of a step, two spaces and a sentence",
                )
            })?;
            if let Some(index) = number.checked_sub(1) {
                execution.steps[index]
                    .reasons
                    .push(Reason::remark(sentence).notable());
            }
        }
        Ok(())
    }

    /// Replaces the marks of `execution` by those in the header, if that has any.
    fn mark_as_written(&self, execution: &mut Execution) -> Result<(), TraceError> {
        let written: Vec<_> = self.all_facts(MISTAKE).map(columns).collect();
        if written.is_empty() {
            return Ok(());
        }

        let mut marks = 0;
        for (number, step) in (1..).zip(&mut execution.steps) {
            let mark = written.iter().find(|(at, _)| at.parse() == Ok(number));
            let is_faulty = step.mistake.take().is_some();
            if let Some((_, sentence)) = mark.filter(|_| is_faulty) {
                step.mistake = Some(format!("The mistake: {sentence}"));
                marks += 1;
            }
        }
        if marks < written.len() {
            let reason = "expected the number of a step in which a server breaks the rule, two spaces and a sentence";
            return Err(self.error(MISTAKE, reason));
        }
        Ok(())
    }

    /// Returns this header with the steps and the ending of an execution.
    #[must_use]
    pub fn with_steps(self, execution: &Execution, property: &Property) -> Trace {
        Trace {
            steps: record(execution),
            sequel: execution.sequel(property),
            why: execution.ending(property).unwrap_or_default(),
            ..self
        }
    }

    /// Replays the trace and compares each line of output, and the violation at the end. The caller must compare the end
    /// of a trace that has a [`QUESTION`].
    ///
    /// # Errors
    ///
    /// Fails at the first difference.
    pub fn replay(&self) -> Result<Execution, TraceError> {
        let execution = self.execute()?;
        for (index, step) in self.steps.iter().enumerate() {
            compare(&execution.record(index), step)?;
        }

        let reason = match self.violated()? {
            None if self.fact(QUESTION).is_some() || logs_text(&execution) == self.why => {
                return Ok(execution);
            }
            None => format!("the ending is now: {}", logs_text(&execution)),
            Some(property) => match execution.ending(property) {
                Some(why) if why == self.why && execution.sequel(property) == self.sequel => {
                    return Ok(execution);
                }
                Some(why) => format!("the violation at the end is now: {why}"),
                None => format!("`{}` is not violated at the end", property.name),
            },
        };

        // The error points at the `why` line, which follows the output of the last step.
        let why_line = match self.steps.last() {
            Some(step) => step.line + step.output.len() + 1,
            None => 1,
        };
        Err(TraceError::new(why_line, reason))
    }

    /// Records an execution with all rules on. Its replay must end with the same logs.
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
            sequel: Vec::new(),
            why: logs_text(execution),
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
            sequel: Vec::new(),
            why: why.into(),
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
            (
                "found",
                format!("{found} · {} steps", violation.execution.steps.len()),
            ),
        ];
        let trace = Trace {
            title: format!("The property “{}” is violated.", property.name),
            facts: facts
                .into_iter()
                .map(|(key, value)| (key.to_string(), value))
                .collect(),
            steps: record(&violation.execution),
            sequel: Vec::new(),
            why: violation.why.clone(),
        };

        // Record the steps in the model that a replay will use, which is not quite that of the search.
        let execution = trace.execute()?;
        let trace = trace.with_steps(&execution, property);

        trace.replay()?;
        Ok(trace)
    }
}

fn logs_text(execution: &Execution) -> String {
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

/// Adds the step with the recorded label to `execution`.
fn take(model: &RaftModel, execution: &mut Execution, step: &Recorded) -> Result<(), TraceError> {
    if execution.take(model, &step.label).is_some() {
        return Ok(());
    }

    let possible = model.successors(execution.last());
    let labels: Vec<_> = possible
        .iter()
        .map(|(action, _)| raftlab_actors::label(action))
        .collect();
    let similar = suggest::similar(&step.label, labels.iter().map(String::as_str));
    let hint = match similar.first() {
        Some(label) => format!("a possible step is `{label}`"),
        None => "no step is possible".to_string(),
    };
    let reason = format!("`{}` is not possible here; {hint}", step.label);
    Err(TraceError::new(step.line, reason))
}

/// Reports the first line in which the new output of a step differs from the recorded one.
fn compare(output: &[String], step: &Recorded) -> Result<(), TraceError> {
    for index in 0..output.len().max(step.output.len()) {
        if output.get(index) == step.output.get(index) {
            continue;
        }
        let reason = match output.get(index) {
            Some(now) => format!("the output is now `{now}`"),
            None => "the replay does not produce this recorded line".to_string(),
        };
        let advice = "If the code has changed since, it no longer behaves as in this trace";
        let reason = format!("{reason}. {advice}");
        return Err(TraceError::new(step.line + 1 + index, reason));
    }
    Ok(())
}

/// Checks that the first fact names the version of the format that this program reads.
fn check_format(facts: &[(String, String)]) -> Result<(), TraceError> {
    let reason = match facts.first().filter(|(key, _)| key == "format") {
        Some((_, format)) if format == FORMAT => return Ok(()),
        Some((_, format)) => format!(
            "format {format} belongs to another version of this program; this one reads format {FORMAT}"
        ),
        None => format!("the second line must be `format    {FORMAT}`"),
    };
    let line = if facts.is_empty() { 1 } else { 2 };
    Err(TraceError::new(line, reason))
}

/// Splits the value of a fact at its first double space. The second part is empty if there is none.
pub(crate) fn columns(value: &str) -> (&str, &str) {
    value.split_once("  ").unwrap_or((value, ""))
}

/// Splits a line of the header into key and value.
fn parse_fact(line: usize, text: &str) -> Result<(String, String), TraceError> {
    // Columns are counted in bytes here, but in characters when printed. For ASCII keys, both are equal.
    let is_key = |key: &str| key.is_ascii() && !key.trim().is_empty() && key.ends_with(' ');
    match text.split_at_checked(KEY_WIDTH) {
        Some((key, value)) if is_key(key) => Ok((key.trim().to_string(), value.to_string())),
        _ => Err(TraceError::new(
            line,
            format!("`{text}` is not a fact: expected a key, then a value starting at column 11"),
        )),
    }
}

/// Name that stands for "no rule is disabled".
pub const NO_RULE: &str = "none";

/// Key of the fact that has the question which a trace answers.
pub const QUESTION: &str = "question";

/// Key of a fact that has the number of a step, and a sentence to show below it.
pub const REMARK: &str = "remark";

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
            writeln!(f, "{key:KEY_WIDTH$}{value}")?;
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
