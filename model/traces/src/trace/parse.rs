//! Reads the text of a trace. Blank lines and the width of spaces do not matter.
//!
//! Steps need no parser. The model prints the labels of all possible steps, and the replay takes the one that matches.

use raftlab_common::format::grouped;

use super::{FORMAT, QUESTION, Recorded, STEPS_MAX, Trace, TraceError};

/// The keys that consist of two words.
const LONG_KEYS: [&str; 2] = ["seen in", "rule on"];

impl Trace {
    /// Parses a trace.
    ///
    /// # Errors
    ///
    /// Fails if the text is no trace of the format that this program reads, or has more than [`STEPS_MAX`] steps.
    pub fn parse(text: &str) -> Result<Trace, TraceError> {
        let mut trace = Trace::default();
        for (line, content) in (1..).zip(text.lines()) {
            trace.add_line(line, content.replace('\t', "  ").trim());
            if trace.steps.len() > STEPS_MAX {
                let limit = grouped(STEPS_MAX as u64);
                let reason = format!(
                    "a trace can have at most {limit} steps: remove this step and all later ones"
                );
                return Err(TraceError::new(line, reason));
            }
        }

        match trace.fact("format") {
            Some(_) if trace.name("format") == FORMAT => Ok(trace),
            Some(format) => Err(trace.error(
                "format",
                format!("format {format} belongs to another version of this program; this one reads format {FORMAT}"),
            )),
            None => Err(TraceError::new(1, format!("this is no trace: it lacks the line `format {FORMAT}`"))),
        }
    }

    /// Parses the title and the facts of a trace. The result has no steps.
    pub(crate) fn parse_header(text: &str) -> Result<Trace, TraceError> {
        let header = text.split("\n> ").next().unwrap_or_default();
        Ok(Trace {
            sequel: Vec::new(),
            why: String::new(),
            ..Trace::parse(header)?
        })
    }

    /// Adds the `content` of a line, which has no spaces around it.
    fn add_line(&mut self, line: usize, content: &str) {
        if let Some(comment) = content.strip_prefix('#') {
            if self.title.is_empty() && self.facts.is_empty() {
                self.title = comment.trim().into();
            }
            return;
        }
        if let Some(label) = content.strip_prefix('>') {
            self.steps.push(Recorded {
                label: single_spaced(label),
                output: Vec::new(),
                line,
            });
            return;
        }

        // In the header of an answer, `then` continues the question.
        let is_in_question = self.steps.is_empty() && self.fact(QUESTION).is_some();
        match (key_and_value(content), self.steps.last_mut()) {
            (("", _), _) => {}
            (("then", event), _) if !is_in_question => self.sequel.push(event.into()),
            (("why", why), _) => self.why = why.into(),
            (("end", steps), _) => self.stated_steps = key_and_value(steps).0.parse().ok(),
            (_, Some(step)) => step.output.push(content.into()),
            ((key, value), None) => {
                self.facts.push((key.into(), value.into()));
                self.fact_lines.push(line);
            }
        }
    }
}

/// Splits a line into its key and the rest.
fn key_and_value(content: &str) -> (&str, &str) {
    for key in LONG_KEYS {
        if let Some(value) = content.strip_prefix(key)
            && (value.is_empty() || value.starts_with(char::is_whitespace))
        {
            return (key, value.trim_start());
        }
    }
    let (key, value) = content
        .split_once(char::is_whitespace)
        .unwrap_or((content, ""));
    (key, value.trim_start())
}

/// Returns the words of a text, with one space between them.
pub(super) fn single_spaced(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
