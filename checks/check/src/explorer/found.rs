//! An example for a question, as a part of an address. That says all about it, so it works after a restart.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use raftlab_actors::{Bounds, RaftModel, Setup};
use raftlab_ask::{Example, Quantifier, Question};
use raftlab_common::Failure;
use raftlab_traces::gallery::{self, Counterexample};

use super::world::{Answered, Reply, World, parse_bounds};
use crate::report::answer;

/// Start of the name of such a world. Its fields follow, with a semicolon before each.
pub const ANSWER: &str = "answer";

/// The characters that are escaped in a field.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b',');

/// An example, and the world that it needs.
pub struct Found {
    pub question: String,
    pub bounds: Bounds,
    pub disabled: Option<&'static Counterexample>,
    /// True if the world also has the steps that change nothing. A question about a message may need one.
    pub has_idle_steps: bool,
    /// [Path](raftlab_traces::browse::path) of the example.
    pub path: String,
}

impl Found {
    /// Returns the name of the world in addresses.
    pub fn name(&self) -> String {
        let fields = [
            self.question.as_str(),
            &self.bounds.to_string().replace(" · ", ","),
            self.disabled.map_or("", |entry| entry.name),
            if self.has_idle_steps { "idle" } else { "" },
            &self.path.replace('/', "-"),
        ];
        let fields = fields.map(|field| utf8_percent_encode(field, ESCAPED).to_string());
        format!("{ANSWER};{}", fields.join(";"))
    }

    /// Reads the `fields` of a [`name`](Found::name).
    pub fn parse(fields: &str) -> Result<Found, Failure> {
        let fields: Vec<_> = fields
            .split(';')
            .map(|field| percent_decode_str(field).decode_utf8_lossy())
            .collect();
        let fields: Vec<&str> = fields.iter().map(AsRef::as_ref).collect();
        let [question, bounds, rule, idle, path] = fields[..] else {
            return Err(Failure::usage("it lacks a part of its answer"));
        };
        let disabled = match rule {
            "" => None,
            name => Some(gallery::find(name)?),
        };
        Ok(Found {
            question: question.into(),
            bounds: parse_bounds(bounds)?,
            disabled,
            has_idle_steps: !idle.is_empty(),
            path: path.replace('-', "/"),
        })
    }

    /// Returns the world at its start, without the answer.
    pub fn empty_world(&self) -> World {
        let setup = Setup {
            weakening: self.disabled.map(|entry| entry.weakening),
            ..Setup::new(self.bounds.clone())
        };
        let mut world = World::without_stops(self.disabled, setup);
        if self.has_idle_steps {
            world.model = RaftModel::new(Setup {
                only_changes: false,
                idle_steps: true,
                unreduced: true,
                ..world.model.setup().clone()
            });
        }
        world
    }

    /// Returns the world that opens at the example. Fails if the path does not answer the question.
    pub fn world(self) -> Result<World, Failure> {
        let world = self.empty_world();
        let question = Question::parse(&self.question, Quantifier::Sometimes)
            .map_err(|mistake| Failure::usage(format!("in its question, {}", mistake.reason)))?;
        let execution = super::steps::follow(&world.model, &self.path)
            .ok_or_else(|| Failure::usage("the steps of its answer are not possible"))?;
        let explanation = question
            .explain(&execution)
            .ok_or_else(|| Failure::usage("its steps do not answer its question"))?;
        let example = Example {
            explanation,
            bounds: self.bounds,
            execution,
            is_shortest: false,
        };

        let reply = Reply {
            headline: if example.explanation.error.is_some() {
                "Error:"
            } else {
                "Yes."
            },
            text: answer::ending(question, &example),
            mistake: None,
        };
        let answer = Answered {
            question: self.question,
            reply: reply.in_world(&world),
        };
        Ok(World {
            label: "The world of an answer".into(),
            start: self.path,
            answer: Some(answer),
            ..world
        })
    }
}
