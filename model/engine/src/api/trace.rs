//! The path to a discovery as a stream of events, which the viewer in the browser plays.

use raftlab_viewer::stream::{Badge, Mark, SCHEMA, Stream, Violation};

use crate::api::exploration::Explorable;
use crate::api::report::{Discovery, Ending};

impl<S: Explorable> Discovery<S> {
    /// Returns a self-contained web page that shows the path step by step.
    pub fn page(&self, model: &S::Model) -> String {
        raftlab_viewer::page(&self.stream(model))
    }

    /// Returns the path as a stream of events, for [`raftlab_viewer`] and other programs.
    pub fn stream(&self, model: &S::Model) -> Stream {
        let mut stream = S::events(model, self);
        stream.schema = SCHEMA.to_string();
        stream.title = self.property.to_string();
        stream.summary = self.summary();
        if let Ending::Loop { start } = self.ending {
            stream.loop_start = Some(start);
        }
        if !self.is_violation {
            return stream;
        }

        stream.verdict = Some(Badge {
            name: raftlab_common::Verdict::Violated,
            text: self.property.to_string(),
        });
        if let Some(last) = stream.events.last_mut() {
            last.mark = Some(Mark::Violation);
            last.violation = Some(Violation {
                property: self.property.to_string(),
                text: self.explanation().unwrap_or_default(),
                servers: last.server.iter().cloned().collect(),
            });
        }
        stream
    }

    /// Returns the sentences that introduce the path.
    fn summary(&self) -> Vec<String> {
        let mut summary = vec![format!("“{}” {}", self.property, self.outcome())];
        if self.ending != Ending::Open
            && let Some(explanation) = self.explanation()
        {
            summary.push(format!("Then {explanation}."));
        }
        if self.is_shortest {
            summary.push("No execution is shorter.".to_string());
        }
        summary
    }

    /// Returns words such as "is violated after 3 steps".
    pub(super) fn outcome(&self) -> String {
        let what = if self.is_violation {
            "is violated"
        } else {
            "is reached"
        };
        format!(
            "{what} after {} step{}",
            self.path.len(),
            if self.path.len() == 1 { "" } else { "s" }
        )
    }

    /// Returns what follows the path, or the message of its panic.
    pub(super) fn explanation(&self) -> Option<String> {
        let last = self.path.len();
        Some(match self.ending {
            Ending::Open => self.message.clone()?,
            Ending::Stop => "nothing more has to happen".to_string(),
            Ending::Trap => "it can no longer be reached".to_string(),
            Ending::Loop { start } if start + 1 == last => {
                format!("step {last} can repeat forever")
            }
            Ending::Loop { start } => format!("steps {} to {last} can repeat forever", start + 1),
        })
    }
}
