//! The properties that a search has violated or reached so far.

use serde::{Deserialize, Serialize};

use super::candidate::LastStep;
use super::facts::{PropertyList, PropertySet};

/// The first finding of each property. A panic counts as one more property, after the others.
///
/// A checkpoint contains these fields, in this order.
#[derive(Serialize, Deserialize)]
pub(super) struct Findings {
    /// Properties that have a finding in any process.
    reported: PropertySet,
    /// Last step to the finding of each property, if this process has made it.
    last_steps: Vec<Option<LastStep>>,
}

impl Findings {
    pub fn new(properties: &PropertyList) -> Findings {
        Findings {
            reported: PropertySet::EMPTY,
            last_steps: vec![None; properties.count + 1],
        }
    }

    pub fn reported(&self) -> PropertySet {
        self.reported
    }

    /// Empties a worker's findings, and keeps those of properties that have none yet.
    pub fn take_from(&mut self, found: &mut [Option<LastStep>]) {
        for (property, last_step) in found.iter_mut().enumerate() {
            let last_step = last_step.take();
            if last_step.is_some() && !self.reported.contains(property) {
                self.last_steps[property] = last_step;
                self.reported.insert(property);
            }
        }
    }

    /// Notes that other processes have findings for these properties.
    #[cfg(feature = "distributed")]
    pub fn add_reported(&mut self, properties: PropertySet) {
        self.reported |= properties;
    }

    /// Returns the index of each property that this process has a finding for, and the last step to it.
    pub fn last_steps(&self) -> impl Iterator<Item = (usize, &LastStep)> {
        let steps = self.last_steps.iter().enumerate();
        steps.filter_map(|(property, step)| Some((property, step.as_ref()?)))
    }
}
