//! Shares discoveries, so that every process reports all of them.
//!
//! One process found the path, but its numbers of states and steps mean nothing to the others. So it sends the
//! fingerprints of the states on the path. Every process then finds the same path in its own tables, and confirms it
//! with stateright's own model.

use super::message::{Status, Witness};
use super::round::Member;
use crate::api::error::Error;
use crate::search::Search;
use crate::search::fingerprint::fingerprint;
use crate::search::result::NumberedDiscovery;

impl<const W: usize> Search<'_, W> {
    /// Returns the violations, reached properties and panics that any process found, each with its path.
    pub fn share_discoveries(&mut self, member: &mut Member<W>) -> Result<Vec<NumberedDiscovery>, Error> {
        self.collect();
        let machine = self.machine;
        let witness = |NumberedDiscovery { property, path, message }| Witness {
            property,
            fingerprints: path.states.iter().skip(1).map(|state| fingerprint(machine, state)).collect(),
            panics: path.steps.last().copied().filter(|step| step.is_panic()),
            message,
        };
        let status = self.discoveries().map(|discoveries| Status {
            witnesses: discoveries.into_iter().map(witness).collect(),
            ..self.status(member, &[])
        });
        let statuses = self.agree(member, status)?;
        let mut witnesses: Vec<_> = statuses.into_iter().flat_map(|status| status.witnesses).collect();
        // All processes choose the same path to each discovery: the first of the shortest.
        witnesses.sort_by_key(|witness| (witness.property, witness.fingerprints.len()));
        witnesses.dedup_by_key(|witness| witness.property);
        let discovery = |Witness { property, fingerprints, panics, message }| {
            let is_next = |at: usize, _, next: &[u32]| fingerprint(machine, next) == fingerprints[at];
            Ok(NumberedDiscovery {
                property,
                path: machine.follow(fingerprints.len(), &is_next, panics)?,
                message,
            })
        };
        witnesses.into_iter().map(discovery).collect()
    }
}
