//! Shares discoveries, so that every process reports all of them.
//!
//! One process found the path, but its numbers of states and steps mean nothing to the others. So it sends the
//! fingerprints of the states on the path. Every process then finds the same path in its own tables, and confirms it
//! with stateright's own model.

use super::levels::SharedState;
use super::message::Witness;
use super::round::Member;
use crate::candidate::{LastStep, StepId};
use crate::error::Error;
use crate::fingerprint::fingerprint;
use crate::machine::Machine;
use crate::path::{NumberedPath, Paths};
use crate::search::Search;
use crate::search::outcome::Finding;

impl<const W: usize> Search<'_, W> {
    /// Returns the violations, reached properties and panics that any process found, each with its path.
    pub fn witness(
        &mut self,
        member: &mut Member<W>,
        shared: &mut SharedState,
    ) -> Result<Vec<Finding>, Error> {
        let own = self.own_witnesses(member.link.process, shared);
        let (own, error) = own.map_or_else(|error| (Vec::new(), Some(error)), |own| (own, None));
        let limit = self.limit;
        let words = self.agree_on(member, shared, &[], error, own)?;
        self.limit = limit;
        let initial = (0..self.found.len()).filter(|at| self.initial >> at & 1 == 1);
        let mut findings: Vec<_> =
            initial.map(|at| Finding { property: Some(at), path: Vec::new(), message: None }).collect();
        let mut witnesses: Vec<_> = words.iter().flat_map(|word| &word.witnesses).collect();
        witnesses.sort_by_key(|witness| witness.property.unwrap_or(u32::MAX));
        for witness in witnesses {
            let property = witness.property.map(|at| at as usize);
            let path = self.machine.path_along(witness)?;
            findings.push(Finding { property, path, message: witness.message.clone() });
        }
        Ok(findings)
    }

    /// Returns the paths to the discoveries that this process must report.
    fn own_witnesses(&self, me: u32, shared: &SharedState) -> Result<Vec<Witness>, Error> {
        let mut witnesses = Vec::new();
        for (at, found) in self.found.iter().enumerate() {
            if let Some(found) = found.as_ref().filter(|_| shared.winners[at] == Some(me)) {
                let property = u32::try_from(at).ok();
                witnesses.push(Witness { property, ..self.machine.witness(&self.paths(), found)? });
            }
        }
        if let Some((found, message)) = self.panic.as_ref().filter(|_| shared.panic_winner == Some(me)) {
            let message = Some(message.clone());
            witnesses.push(Witness { message, ..self.machine.witness(&self.paths(), found)? });
        }
        Ok(witnesses)
    }
}

impl Machine<'_> {
    /// Returns the path to `found` as fingerprints. The caller adds the property or the panic message.
    fn witness<const W: usize>(&self, paths: &Paths<W>, found: &LastStep) -> Result<Witness, Error> {
        let mut chain: Vec<StepId> = paths.to(found.parent)?.into_iter().filter_map(|(_, via)| via).collect();
        let panics = found.via.is_panic().then(|| u32::try_from(found.via.actor()).unwrap_or(u32::MAX));
        chain.extend(Some(found.via).filter(|via| !via.is_panic()));
        let (mut state, mut fingerprints) = (self.code.initial(), Vec::new());
        for via in chain {
            let step = self.steps(&state).into_iter().find(|(own, _)| *own == via);
            state = step.ok_or_else(lost)?.1;
            fingerprints.push(fingerprint(*self, &state));
        }
        Ok(Witness { property: None, fingerprints, panics, message: None })
    }

    /// Finds the path with the fingerprints of `witness` in this process's own tables.
    fn path_along(&self, witness: &Witness) -> Result<NumberedPath, Error> {
        let (mut state, mut path) = (self.code.initial(), Vec::new());
        for &wanted in &witness.fingerprints {
            let step = self.steps(&state).into_iter().find(|(_, next)| fingerprint(*self, next) == wanted);
            let (via, next) = step.ok_or_else(lost)?;
            path.push((std::mem::replace(&mut state, next), via));
        }
        if let Some(place) = witness.panics {
            path.push((state, StepId::panic(place as usize)));
        }
        Ok(path)
    }
}

fn lost() -> Error {
    Error::Unconfirmed("a step on its path was not found again".into())
}
