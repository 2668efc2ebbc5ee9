//! What a search of any world covers: what its bounds rule out, and which situations are worth looking for.

use crate::bounds::{Bounds, Disk};
use crate::features::Evidence::{Reached, Taken};
use crate::features::{Evidence, FEATURES, REFINEMENTS, TakenStep};
#[allow(clippy::wildcard_imports, reason = "the tables use many witnesses")]
use crate::witness::*;

/// A set of features, such as crashes or leases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct FeatureSet(u32);

/// A set of pairs of features. It has the partners of each feature.
#[derive(Clone, Debug, Default)]
pub struct FeaturePairs([FeatureSet; FEATURES.len()]);

impl FeatureSet {
    /// All features.
    pub const ALL: FeatureSet = FeatureSet((1 << FEATURES.len()) - 1);

    /// Returns the features of this set for which there is evidence.
    #[must_use]
    pub fn with_evidence(self, exists: impl Fn(Evidence) -> bool) -> FeatureSet {
        let used = self
            .indexes()
            .filter(|index| exists(FEATURES[*index].evidence));
        FeatureSet(used.map(|index| 1 << index).sum())
    }

    /// Returns the situations that are evidence of these features.
    pub(crate) fn witnesses(self) -> impl Iterator<Item = &'static Witness> {
        self.indexes()
            .filter_map(|index| match FEATURES[index].evidence {
                Reached(witness) => Some(witness),
                Taken(_) => None,
            })
    }

    /// Returns the features that the `other` set lacks.
    #[must_use]
    pub fn without(self, other: FeatureSet) -> FeatureSet {
        FeatureSet(self.0 & !other.0)
    }

    /// Adds those of the `allowed` features that a `step` uses.
    pub fn add_used(&mut self, allowed: FeatureSet, step: &TakenStep) {
        for index in allowed.without(*self).indexes() {
            let is_used = FEATURES[index].is_used;
            self.0 |= u32::from(is_used(step)) << index;
        }
    }

    /// Returns the features that are in both sets.
    #[must_use]
    pub fn common(self, other: FeatureSet) -> FeatureSet {
        FeatureSet(self.0 & other.0)
    }

    /// Returns whether this set has all features of the `other` one.
    pub fn contains(self, other: FeatureSet) -> bool {
        self.common(other) == other
    }

    /// Returns the number of features.
    pub fn count(self) -> u32 {
        self.0.count_ones()
    }

    /// Returns the names of the features.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        self.indexes().map(|index| FEATURES[index].name)
    }

    /// Returns the names of the features, without those that only refine another one.
    pub fn main_names(self) -> impl Iterator<Item = &'static str> {
        self.names().filter(|name| !REFINEMENTS.contains(name))
    }

    fn indexes(self) -> impl Iterator<Item = usize> {
        (0..FEATURES.len()).filter(move |index| self.0 >> index & 1 == 1)
    }
}

impl FeaturePairs {
    /// Adds every two of these `features`.
    pub fn insert_all(&mut self, features: FeatureSet) {
        for index in features.indexes() {
            self.0[index].0 |= features.0;
        }
    }

    /// Adds the pairs of the `other` set.
    pub fn extend(&mut self, other: &FeaturePairs) {
        for (partners, more) in self.0.iter_mut().zip(other.0) {
            partners.0 |= more.0;
        }
    }

    /// Returns the pairs that are not in the set.
    pub fn missing(&self) -> impl Iterator<Item = FeatureSet> {
        self.0.iter().enumerate().flat_map(|(index, partners)| {
            let pairs = (0..index).map(move |other| FeatureSet(1 << index | 1 << other));
            pairs.filter(|pair| !partners.contains(*pair))
        })
    }
}

impl Bounds {
    /// Returns the main situations that are worth looking for in this world. It need not reach them.
    pub fn situations(&self) -> Vec<&'static Witness> {
        let situations = self.main_situations().into_iter();
        situations
            .filter(|(_, is_relevant)| *is_relevant)
            .map(|(witness, _)| witness)
            .collect()
    }

    /// Returns the main situations of all worlds, each with whether these bounds leave room for it.
    pub(crate) fn main_situations(&self) -> [(&'static Witness, bool); 20] {
        let has_crashes = self.max_crashes > 0;
        let has_snapshots = self.max_compactions > 0;

        #[rustfmt::skip]
        let situations = [
            (LEADER_ELECTED,           true),
            (RIVAL_CANDIDATES,         self.allows_split_votes()),
            (ENTRY_REPLICATED,         true),
            (ENTRY_COMMITTED,           true),
            (COMMAND_COMMITTED,        self.max_proposals > 0),
            (LEADER_STEPPED_DOWN,      true),
            (SECOND_LEADER,            self.allows_second_leader()),
            (ENTRY_TRUNCATED,          self.allows_second_leader()),
            (OLDER_TERM_NOT_COMMITTED, self.allows_second_leader()),
            (COMMIT_SURVIVED_CRASH,    has_crashes),
            (UNSYNCED_WRITES_LOST,     has_crashes && self.disk == Disk::Buffered),
            (VOTERS_CHANGED,           self.max_config_changes > 0),
            (LEARNER_PROMOTED,         self.allows_joining()),
            (GREW_TO_FIVE,             self.allows_joining() && self.servers >= 5),
            (LOG_COMPACTED,            has_snapshots),
            (SNAPSHOT_INSTALLED,       has_snapshots),
            (KEPT_ENTRY_SENT,          has_snapshots && self.max_kept > 0),
            (READ_ANSWERED,            self.max_reads > 0),
            (READ_AT_REPLACED_LEADER,  self.max_reads > 0),
            (DUPLICATE_SKIPPED,        self.max_resends > 0),
        ];
        situations
    }

    /// Returns the witness that a server has reached the highest term.
    pub fn last_term(&self) -> &'static Witness {
        Box::leak(Box::new(Witness {
            name: "a server reached the highest term",
            seen: Seen::Term(self.max_term),
        }))
    }

    /// Returns the features that this world allows.
    pub fn allowed_features(&self) -> FeatureSet {
        let mut allowed = FeatureSet::default();
        for (index, feature) in FEATURES.iter().enumerate() {
            allowed.0 |= u32::from((feature.is_allowed)(self)) << index;
        }
        allowed
    }

    pub(crate) fn allows_second_leader(&self) -> bool {
        let needed = if self.has_stable_leader { 1 } else { 2 };
        self.max_term > 1
            && self
                .max_elections()
                .is_none_or(|elections| elections >= needed)
    }

    pub(crate) fn allows_split_votes(&self) -> bool {
        self.servers > 1 && self.max_elections().is_none_or(|elections| elections > 1)
    }

    pub(crate) fn allows_joining(&self) -> bool {
        self.max_config_changes > 0 && self.voters().len() < self.servers
    }
}
