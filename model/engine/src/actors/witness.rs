//! Shares the discoveries of a distributed search, so that every process reports all of them.
//!
//! One process found the path, but its numbers of states and steps mean nothing to the others. So it sends the
//! fingerprints of the states on the path. Every process then finds the same path in its own tables, and confirms it
//! with stateright's own model.

use crate::api::error::Error;
use crate::compile::fingerprint::fingerprint;
use crate::compile::machine::Machine;
use crate::search::candidate::StepId;
use crate::search::distributed::{Distributable, Witness};
use crate::search::partition::Partition;
use crate::search::path::Hop;
use crate::search::result::NumberedDiscovery;
use crate::search::worker::{LevelContext, Worker};

impl<const W: usize> Distributable<W> for Machine<'_> {
    fn add_confirmed(
        &self,
        worker: &mut Worker<Self::Cache>,
        level: &LevelContext<W>,
        partition: &Partition<W>,
    ) {
        worker.add_confirmed_states(level, partition);
    }

    fn describe_steps(&self) -> Result<Vec<u8>, Error> {
        Machine::describe_steps(*self)
    }

    fn learn_steps(&self, description: &[u8]) -> Result<(), Error> {
        Machine::learn_steps(*self, description)
    }

    fn witness(&self, discovery: NumberedDiscovery) -> Result<Witness, Error> {
        let path = self.follow(&discovery.hops)?;
        let after_initial = path.states.iter().skip(1);
        Ok(Witness {
            property: discovery.property,
            fingerprints: after_initial
                .map(|state| fingerprint(*self, state))
                .collect(),
            panics: path.steps.last().copied().filter(|step| step.is_panic()),
            message: discovery.message,
        })
    }

    fn discovery(&self, witness: Witness) -> Result<NumberedDiscovery, Error> {
        let path = self.follow_by(witness.fingerprints.len(), &|position, _, next| {
            fingerprint(*self, next) == witness.fingerprints[position]
        })?;

        // The first hop leads to the initial state.
        let mut hops = vec![Hop::Via(StepId(0))];
        hops.extend(path.steps.into_iter().map(Hop::Via));
        hops.extend(witness.panics.map(Hop::Via));

        Ok(NumberedDiscovery {
            property: witness.property,
            hops,
            message: witness.message,
        })
    }
}
