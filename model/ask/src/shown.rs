//! An expression whose value a replay shows for each server.

use raftlab_actors::Moment;

use crate::evaluation::Evaluation;
use crate::expression::{Memory, Scene};
use crate::source::{Mistake, Source};
use crate::typecheck::{Checked, check_any};

/// An expression of any type, in which `a` stands for each server in turn.
#[derive(Debug)]
pub struct Shown {
    /// The expression, on one line.
    pub text: String,
    checked: Checked,
}

impl Shown {
    /// Parses an expression.
    ///
    /// # Errors
    ///
    /// Fails at the first mistake of syntax, unknown name or wrong type.
    pub fn parse(text: &str) -> Result<Shown, Mistake> {
        let source = Source::parse(text)?;
        let checked = check_any(&source)?;
        if checked.names.iter().any(|name| *name != "a") {
            return Err(Mistake {
                span: 0..source.text.len(),
                text: source.text,
                reason: "here `a` stands for each server in turn. For the others, use `servers`"
                    .into(),
            });
        }
        Ok(Shown {
            text: source.text,
            checked,
        })
    }

    /// Returns the value for each server at a `moment`, as text.
    pub fn values(&self, moment: &Moment) -> Vec<String> {
        let scene = Scene::new(
            &self.checked,
            &moment.servers,
            moment.step,
            &Memory::default(),
        );
        let ids: Vec<_> = moment
            .servers
            .iter()
            .map(|server| server.raft().id())
            .collect();
        let value = |view| {
            let evaluation = Evaluation {
                checked: &self.checked,
                servers: &scene.servers,
                step: &scene.step,
                chosen: &[view],
            };
            evaluation.text(&ids)
        };
        scene.servers.iter().map(value).collect()
    }
}
