//! Shares discoveries, so that every process reports all of them.
//!
//! One process found the path, but its numbers of states and steps mean nothing to the others. So it sends the
//! fingerprints of the states on the path. Every process then finds the same path in its own tables, and confirms it
//! with stateright's own model.

use super::message::{Status, Witness};
use super::round::Member;
use crate::api::error::Error;
use crate::search::Search;
use crate::search::candidate::StepId;
use crate::search::fingerprint::fingerprint;
use crate::search::path::Hop;
use crate::search::result::NumberedDiscovery;

impl<const W: usize> Search<'_, W> {
    /// Returns the violations, reached properties and panics that any process found, each with its path.
    pub fn share_discoveries(
        &mut self,
        member: &mut Member<W>,
    ) -> Result<Vec<NumberedDiscovery>, Error> {
        self.collect();
        let machine = self.workers[0].own.machine;
        let witness = |NumberedDiscovery {
                           property,
                           hops,
                           message,
                           ..
                       }| {
            machine.follow(&hops).map(|path| Witness {
                property,
                fingerprints: path
                    .states
                    .iter()
                    .skip(1)
                    .map(|state| fingerprint(machine, state))
                    .collect(),
                panics: path.steps.last().copied().filter(|step| step.is_panic()),
                message,
            })
        };
        let witnesses = self
            .discoveries()
            .and_then(|all| all.into_iter().map(witness).collect());
        let status = witnesses.map(|witnesses| Status {
            witnesses,
            ..self.status(member, &[])
        });
        let statuses = self.agree(member, status)?;
        let mut witnesses: Vec<_> = statuses
            .into_iter()
            .flat_map(|status| status.witnesses)
            .collect();
        // All processes choose the same path to each discovery: the first of the shortest.
        witnesses.sort_by_key(|witness| (witness.property, witness.fingerprints.len()));
        witnesses.dedup_by_key(|witness| witness.property);
        let discovery = |Witness {
                             property,
                             fingerprints,
                             panics,
                             message,
                         }| {
            let path = machine.follow_by(fingerprints.len(), &|at, _, _, next| {
                fingerprint(machine, next) == fingerprints[at]
            })?;
            let hops = [StepId(0)]
                .into_iter()
                .chain(path.steps)
                .chain(panics)
                .map(Hop::Via)
                .collect();
            Ok(NumberedDiscovery {
                property,
                hops,
                message,
                ..NumberedDiscovery::default()
            })
        };
        witnesses.into_iter().map(discovery).collect()
    }
}
