//! The screen "Can these logs occur?". Its question is the same as that of `check logs`.

use raftlab_actors::Server;
use raftlab_logs::words::{self, Claim, Section};
use raftlab_logs::{Inquiry, Picture, Round, replay};
use raftlab_traces::execution::Execution;
use raftlab_viewer::stream::Stream;
use serde::{Deserialize, Serialize};

use crate::Refused;

/// Limit of each call of the solver, so that the answers keep up with the user's edits.
const CONFLICTS: u64 = 3_000;

/// The parts of the page's address. Spaces separate the items of a list.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Query {
    logs: String,
    down: String,
    leader: String,
    /// Position of the claim to replay, among those of all sections.
    claim: usize,
    /// True to answer the third question too, which takes longest.
    with_losses: bool,
}

/// The answers, and what the grid shows of them.
#[derive(Debug, Serialize)]
pub struct Answers {
    sections: Vec<Section>,
    assumptions: String,
    /// Terms of the entries that are safe.
    safe: Vec<u64>,
}

impl Query {
    fn picture(&self) -> Result<Picture, Refused> {
        let words = |text: &str| {
            text.split_whitespace()
                .map(String::from)
                .collect::<Vec<_>>()
        };
        let leader = (!self.leader.is_empty()).then_some(&*self.leader);
        Picture::parse(&words(&self.logs), &words(&self.down), leader)
            .map_err(|failure| Refused::new(failure.message))
    }

    pub fn answers(&self) -> Result<Answers, Refused> {
        let picture = self.picture()?;
        let mut inquiry = Inquiry::new(&picture, CONFLICTS);
        let occurrence = inquiry.occurrence();
        let outlook = if self.with_losses || self.claim > 0 {
            inquiry.outlook()
        } else {
            None
        };
        Ok(Answers {
            sections: words::sections(&picture, &occurrence, outlook.as_ref()),
            assumptions: words::assumptions(&picture),
            safe: outlook.unwrap_or_default().safe,
        })
    }

    /// Plays the history of the claim. A loss starts at the user's logs.
    pub fn stream(&self) -> Result<Stream, Refused> {
        let claim = self.claim()?;
        let mut execution = self.play(&claim.history)?;
        let skipped = self.play(&claim.history[..claim.prelude])?.steps.len();
        execution.initial = execution.before(skipped).clone();
        execution.steps.drain(..skipped);
        Ok(execution.stream(claim.title(), None))
    }

    /// Returns real servers that have the user's logs.
    pub fn servers(&self) -> Result<Vec<Server>, Refused> {
        let execution = self.play(&self.claim()?.history)?;
        Ok(execution.last().servers().into_iter().cloned().collect())
    }

    fn claim(&self) -> Result<Claim, Refused> {
        let mut claims = self
            .answers()?
            .sections
            .into_iter()
            .flat_map(|section| section.claims);
        let claim = claims.nth(self.claim).filter(|claim| claim.can_replay);
        claim.ok_or_else(|| Refused::new("These logs have no such history."))
    }

    fn play(&self, history: &[Round]) -> Result<Execution, Refused> {
        let replayed = replay(self.picture()?.logs.len(), history);
        let (_, execution) =
            replayed.ok_or_else(|| Refused::bug("the core does not follow the history"))?;
        Ok(execution)
    }
}
