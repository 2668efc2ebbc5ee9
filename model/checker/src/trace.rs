//! Traces: counterexamples as text files that people can read and `check replay` can execute.
//!
//! The lines above the first blank line are facts, such as the disabled rule and the bounds. Below, a line with `>` is
//! a step, and the indented lines show what the servers did.
//!
//! Steps need no parser. The model prints the labels of all possible steps, and the replay takes the one that matches.

use std::fmt;

use raftlab_model::{Bounds, Property, RaftModel, Setup};
use raftlab_units::suggest;

use crate::gallery::{self, Counterexample};
use crate::search::{Outcome, Violation};
use crate::story::Story;

/// Version of the format. Traces with another version are rejected.
pub const FORMAT: u32 = 1;

/// A trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trace {
    /// Summary in one sentence.
    pub title: String,
    /// Header lines as key and value, such as the rule and the bounds, in order. A key can occur several times.
    pub facts: Vec<(String, String)>,
    /// Steps in order.
    pub steps: Vec<Recorded>,
    /// Description of the violation in the last state.
    pub why: String,
}

/// The lines of a trace above the first blank line.
#[derive(Debug)]
pub(crate) struct Header<'a> {
    pub title: &'a str,
    /// Lines below the title as key and value, in order.
    pub facts: Vec<(&'a str, &'a str)>,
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
        TraceError { line, reason: reason.into() }
    }
}

impl<'a> Header<'a> {
    /// Parses `text` up to its first blank line, or up to its end.
    pub fn parse(text: &'a str) -> Result<Header<'a>, TraceError> {
        let mut lines = text.lines().take_while(|line| !line.is_empty());
        let title = lines.next().and_then(|line| line.strip_prefix("# "));
        let title = title.ok_or_else(|| TraceError::new(1, "a trace starts with `# ` and a title"))?;
        let facts = lines.enumerate().map(|(at, text)| parse_fact(Header::line(at), text));
        let facts = facts.collect::<Result<Vec<_>, _>>()?;
        let reason = match facts.first() {
            Some(("format", format)) if *format == FORMAT.to_string() => return Ok(Header { title, facts }),
            Some(("format", format)) => format!(
                "format {format} belongs to another version of this program; this one reads format {FORMAT}"
            ),
            _ => format!("the second line must be `format    {FORMAT}`"),
        };
        Err(TraceError::new(if facts.is_empty() { 1 } else { 2 }, reason))
    }

    /// Returns the line number of the fact at this position.
    pub fn line(at: usize) -> usize {
        at + 2
    }

    /// Returns the value of the first fact with this key.
    pub fn fact(&self, key: &str) -> Option<&'a str> {
        self.facts.iter().find(|(known, _)| *known == key).map(|(_, value)| *value)
    }

    /// Returns the value of a fact that must exist.
    pub fn required(&self, key: &str) -> Result<&'a str, TraceError> {
        self.fact(key).ok_or_else(|| TraceError::new(1, format!("the fact `{key}` is missing")))
    }

    /// Returns an error at the line of the fact `key`.
    pub fn error(&self, key: &str, reason: impl Into<String>) -> TraceError {
        let at = self.facts.iter().position(|(known, _)| *known == key);
        TraceError::new(at.map_or(1, Header::line), reason)
    }

    /// Looks up the violated property.
    pub fn property(&self) -> Result<&'static Property, TraceError> {
        let (name, _) = columns(self.required("violates")?);
        Property::named(name).ok_or_else(|| {
            let names = Property::all().map(|property| property.name);
            self.error("violates", suggest::unknown("property", name, names))
        })
    }

    /// Parses the bounds.
    pub fn bounds(&self) -> Result<Bounds, TraceError> {
        self.required("bounds")?.parse().map_err(|error| self.error("bounds", format!("{error}")))
    }
}

/// Splits the value of a fact at its first double space. The second part is empty if there is none.
pub(crate) fn columns(value: &str) -> (&str, &str) {
    value.split_once("  ").unwrap_or((value, ""))
}

impl Trace {
    /// Returns the value of the first header line with this key.
    pub fn fact(&self, key: &str) -> Option<&str> {
        self.facts.iter().find(|(known, _)| known == key).map(|(_, value)| value.as_str())
    }

    /// Parses a trace.
    ///
    /// # Errors
    ///
    /// Fails at the first invalid line.
    pub fn parse(text: &str) -> Result<Trace, TraceError> {
        let Header { title, facts } = Header::parse(text)?;
        let mut last = 1 + facts.len();
        let mut lines = (1..).zip(text.lines()).skip(last + 1);
        let facts = facts.into_iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        let mut trace = Trace { title: title.to_string(), facts, steps: Vec::new(), why: String::new() };
        while let Some((line, text)) = lines.next() {
            last = line;
            if let Some(label) = text.strip_prefix("> ") {
                trace.steps.push(Recorded { label: label.to_string(), output: Vec::new(), line });
            } else if let Some(output) = text.strip_prefix("  ") {
                let step = trace.steps.last_mut();
                let step = step.ok_or_else(|| {
                    TraceError::new(line, "this output belongs to no step: there is no `>` line above it")
                })?;
                step.output.push(output.to_string());
            } else if let Some(why) = text.strip_prefix("why ") {
                trace.why = why.trim().to_string();
            } else if let Some(end) = text.strip_prefix("end ") {
                return match lines.find(|(_, text)| !text.is_empty()) {
                    Some((line, text)) => {
                        Err(TraceError::new(line, format!("`{text}` is after the `end` line")))
                    }
                    None => trace.check_end(line, end.trim()),
                };
            } else {
                return Err(TraceError::new(
                    line,
                    format!(
                        "`{text}` is not part of a trace: expected a `>` step, indented output, `why` or `end`"
                    ),
                ));
            }
        }
        Err(TraceError::new(last, "the trace is incomplete: it has no `end` line"))
    }

    fn check_end(self, line: usize, end: &str) -> Result<Trace, TraceError> {
        let actual = format!("{} steps", self.steps.len());
        if end == actual {
            Ok(self)
        } else {
            Err(TraceError::new(line, format!("`end {end}` is wrong: there are {actual}")))
        }
    }

    /// Returns the setup of the replay: the world, the disabled rule if there is one, and the property that is
    /// violated.
    ///
    /// # Errors
    ///
    /// Fails if a fact is missing or invalid.
    pub fn setup(&self) -> Result<Setup, TraceError> {
        let facts = self.facts.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        let header = Header { title: &self.title, facts };
        let name = header.required("rule")?.split_whitespace().next().unwrap_or_default();
        let (property, bounds) = (header.property()?, header.bounds()?);
        if name == NO_RULE {
            return Ok(Setup { focus: Some(property), ..Setup::new(bounds) });
        }
        let counterexample = gallery::named(name).ok_or_else(|| {
            let names = gallery::all().map(|counterexample| counterexample.name).collect::<Vec<_>>();
            header.error("rule", suggest::unknown("rule", name, names.iter().copied()))
        })?;
        Ok(Setup::new(bounds).weakened(counterexample.weakening, property))
    }

    /// Replays the trace and compares each line of output, and the violation at the end.
    ///
    /// # Errors
    ///
    /// Fails at the first difference.
    pub fn replay(&self) -> Result<Story, TraceError> {
        let model = RaftModel::new(self.setup()?);
        let property =
            model.setup().focus.ok_or_else(|| TraceError::new(1, "the fact `violates` is missing"))?;
        let mut story = Story::at(&model, model.initial());
        for step in &self.steps {
            if let Err(why) = property.holds(&story.last().servers()) {
                let reason = format!(
                    "`{}` must be violated only at the end, but is already violated before this step: {why}",
                    property.name
                );
                return Err(TraceError::new(step.line, reason));
            }
            take(&model, &mut story, step)?;
        }
        let end = self.steps.last().map_or(1, |step| step.line + step.output.len() + 1);
        match property.holds(&story.last().servers()) {
            Ok(()) => Err(TraceError::new(end, format!("`{}` is not violated at the end", property.name))),
            Err(why) if why != self.why => {
                Err(TraceError::new(end, format!("the violation at the end is now: {why}")))
            }
            Err(_) => Ok(story),
        }
    }

    /// Creates the trace for an entry of the gallery: its header, with the results of new searches.
    pub fn of_counterexample(
        counterexample: &Counterexample,
        violation: &Violation,
        finding: &Finding,
    ) -> Trace {
        let steps = violation.story.steps.len();
        let shortest = if violation.shortest { ", shortest" } else { "" };
        let first = first_violated(counterexample, &violation.story)
            .map_or(String::new(), |(name, step)| format!("  (violated first: {name}, step {step})"));
        let Counterexample { name, section, statement, property, header, .. } = counterexample;
        let updated = |&(key, value): &(&'static str, &str)| match key {
            "rule" => Some((key, format!("{name}  {section}: {statement}"))),
            "violates" => Some((key, format!("{property}{first}"))),
            "found" | "rule on" => None,
            _ => Some((key, value.to_string())),
        };
        let mut facts: Vec<_> = header.facts.iter().filter_map(updated).collect();
        facts.push(("found", format!("{steps} steps{shortest} · {}", figures(finding.without_rule))));
        let violated = finding.with_rule.violation.as_ref().map(|violation| violation.property.name);
        let ended = finding.with_rule.limit.map_or("exhausted, no violation", |limit| limit.description());
        let with_rule = violated.map_or(ended.to_string(), |name| format!("violated too: {name}"));
        facts.push(("rule on", format!("{with_rule} · {}", figures(finding.with_rule))));
        Trace {
            title: counterexample.title.to_string(),
            facts: facts.into_iter().map(|(key, value)| (key.to_string(), value)).collect(),
            steps: Trace::record(&violation.story),
            why: violation.why.clone(),
        }
    }

    /// Creates the trace for a violation that is not in the gallery. `rule` is the disabled rule, or [`NO_RULE`].
    /// `found` is the command that found the violation.
    ///
    /// The search tested all properties, but a replay tests only the violated one. The new trace is therefore replayed
    /// here first.
    ///
    /// # Errors
    ///
    /// Fails if the replay does not show the violation.
    pub fn of_walk(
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
            ("found", format!("{found} · {} steps", violation.story.steps.len())),
        ];
        let mut trace = Trace {
            title: format!("{} is violated: {}.", property.name, property.statement),
            facts: facts.into_iter().map(|(key, value)| (key.to_string(), value)).collect(),
            steps: Vec::new(),
            why: violation.why.clone(),
        };
        let model = RaftModel::new(trace.setup()?);
        let actions = violation.story.steps.iter().map(|step| step.action.clone());
        let story = Story::of(&model, actions)
            .ok_or_else(|| TraceError::new(0, "the execution cannot be repeated"))?;
        trace.steps = Trace::record(&story);
        trace.why = property.holds(&story.last().servers()).err().unwrap_or_default();
        trace.replay()?;
        Ok(trace)
    }

    /// Converts the steps of an execution to steps of a trace.
    pub fn record(story: &Story) -> Vec<Recorded> {
        let recorded = |(at, step): (usize, &crate::story::Step)| Recorded {
            label: step.label.clone(),
            output: story.record(at),
            line: 0,
        };
        story.steps.iter().enumerate().map(recorded).collect()
    }
}

/// Adds the step with the recorded label to `story`, and compares its output with the recorded one.
fn take(model: &RaftModel, story: &mut Story, step: &Recorded) -> Result<(), TraceError> {
    let possible = model.successors(story.last());
    let labels: Vec<_> = possible.iter().map(|(action, _)| raftlab_model::label(action)).collect();
    let Some(at) = labels.iter().position(|label| *label == step.label) else {
        let nearest = suggest::similar(&step.label, labels.iter().map(String::as_str));
        let hint = nearest
            .first()
            .map_or("no step is possible".into(), |label| format!("a possible step is `{label}`"));
        return Err(TraceError::new(step.line, format!("`{}` is not possible here; {hint}", step.label)));
    };
    story.push(model, possible[at].0.clone());
    let output = story.record(story.steps.len() - 1);
    let differs = output.iter().zip(&step.output).position(|(new, old)| new != old);
    let differs =
        differs.or((output.len() != step.output.len()).then(|| output.len().min(step.output.len())));
    differs.map_or(Ok(()), |at| {
        let line = step.line + 1 + at;
        let reason = match output.get(at) {
            Some(now) => format!("the output is now `{now}`"),
            None => "the replay does not produce this recorded line".to_string(),
        };
        Err(TraceError::new(line, reason))
    })
}

/// Results of the two searches for one rule: with the rule disabled, and with it enabled.
#[derive(Clone, Copy, Debug)]
pub struct Finding<'a> {
    /// Result of the search with the rule disabled.
    pub without_rule: &'a Outcome,
    /// Result of the search with all rules enabled, in the same world.
    pub with_rule: &'a Outcome,
}

/// Formats size and time of a search as `391 states (2,311 without symmetry) · 0.04 s`.
fn figures(outcome: &Outcome) -> String {
    format!("{} · {:.2} s", outcome.counted(), outcome.progress.elapsed.as_secs_f64())
}

/// Returns the first safety property that `story` violates, and the number of that step. Returns `None` if there is
/// none, or if it is the expected one, `counterexample.property`.
pub fn first_violated(counterexample: &Counterexample, story: &Story) -> Option<(&'static str, usize)> {
    // `focus` limits a model to one property. Replay the same steps without it, to test all properties.
    let model = RaftModel::new(Setup { focus: None, ..counterexample.setup() });
    let mut watched = Story::at(&model, model.initial());
    for (at, step) in story.steps.iter().enumerate() {
        watched.push(&model, step.action.clone())?;
        // Skip liveness properties: only counterexamples about liveness test them.
        let mut judged = model.setup().judged().filter(|property| !property.is_liveness());
        let broken = judged.find(|property| property.holds(&watched.last().servers()).is_err());
        if let Some(property) = broken {
            return (property.name != counterexample.property).then_some((property.name, at + 1));
        }
    }
    None
}

/// Splits a line of the header into key and value.
fn parse_fact(line: usize, text: &str) -> Result<(&str, &str), TraceError> {
    let (key, value) = text
        .split_at_checked(KEY_WIDTH)
        // Columns are counted in bytes here, but in characters when printed. For ASCII keys, both are equal.
        .filter(|(key, _)| key.is_ascii() && !key.trim().is_empty() && key.ends_with(' '))
        .ok_or_else(|| {
            TraceError::new(
                line,
                format!("`{text}` is not a fact: expected a key, and its value from column 11 on"),
            )
        })?;
    Ok((key.trim(), value))
}

/// Name that stands for "no rule is disabled".
pub const NO_RULE: &str = "none";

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
        writeln!(f, "{:KEY_WIDTH$}{}", "why", self.why)?;
        writeln!(f, "{:KEY_WIDTH$}{} steps", "end", self.steps.len())
    }
}

impl std::str::FromStr for Trace {
    type Err = TraceError;

    fn from_str(text: &str) -> Result<Trace, TraceError> {
        Trace::parse(text)
    }
}
