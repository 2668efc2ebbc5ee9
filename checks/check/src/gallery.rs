//! The gallery: what breaks without each rule of Raft.
//!
//! Every entry disables one rule, names the property that is violated without it, and gives a small world that shows
//! it. Each of these bugs has happened in real systems or is described in the literature; the entry links to the
//! reports.
//!
//! `check weaken RULE` finds the shortest execution, and `counterexamples/` keeps it.

mod code;
mod durability;
mod elections;
mod liveness;
mod membership;
mod reads;
mod replication;
mod sessions;
mod snapshots;
mod unreachable;

use raftlab_core::Rule;
use raftlab_model::{Bounds, HostBug, Property, Setup, Weakening};

pub use code::{Code, code};
pub use unreachable::{UNREACHABLE, Unreachable};

/// A rule of Raft, and what breaks without it.
#[derive(Debug)]
pub struct Counterexample {
    /// Name of the rule.
    pub name: &'static str,
    /// Name of the bug that the linked reports have in common.
    pub bug: &'static str,
    /// Way in which the rule is disabled.
    pub weakening: Weakening,
    /// Section that states the rule: § for the paper, D for the dissertation.
    pub section: &'static str,
    /// The rule, in one sentence.
    pub statement: &'static str,
    /// Effect of the missing rule, in one sentence.
    pub title: &'static str,
    /// Consequence that follows after the last step. Empty if the last step already shows the harm.
    pub next: &'static str,
    /// Name of the violated property.
    pub property: &'static str,
    /// Bounds of the world that shows the violation.
    pub bounds: &'static str,
    /// Reports of the bug in real systems: name and address.
    pub seen_in: &'static [(&'static str, &'static str)],
    /// States and time that another model checker needed to find this bug, as published; empty if unknown.
    pub published: &'static str,
}

/// Returns all entries: elections, replication, disks, liveness, membership, reads, snapshots, and client retries.
pub fn all() -> impl Iterator<Item = &'static Counterexample> {
    let groups = [
        elections::EXHIBITS,
        replication::EXHIBITS,
        durability::EXHIBITS,
        liveness::EXHIBITS,
        membership::EXHIBITS,
        reads::EXHIBITS,
        snapshots::EXHIBITS,
        sessions::EXHIBITS,
    ];
    groups.into_iter().flatten()
}

/// Returns the counterexample for the rule or known bug called `name`.
pub fn named(name: &str) -> Option<&'static Counterexample> {
    all()
        .find(|counterexample| counterexample.name == name)
        .or_else(|| all().find(|counterexample| counterexample.bug == name))
}

impl Counterexample {
    /// Returns an entry that disables a rule in the core. Name, section and statement come from the rule, and the other
    /// texts are empty.
    const fn rule(rule: Rule) -> Counterexample {
        Counterexample {
            name: rule.name(),
            section: rule.section(),
            statement: rule.statement(),
            weakening: Weakening::Rule(rule),
            bug: "",
            title: "",
            next: "",
            property: "",
            bounds: "",
            seen_in: &[],
            published: "",
        }
    }

    /// Returns an entry in which the core is correct, but the program around it has a bug. All texts are empty.
    const fn host_bug(bug: HostBug) -> Counterexample {
        Counterexample {
            name: "",
            section: "",
            statement: "",
            weakening: Weakening::HostBug(bug),
            ..Counterexample::rule(Rule::TermNeverFalls)
        }
    }

    /// Returns the description of the violation in the last step, with what happens next.
    pub fn ending(&self, why: &str) -> String {
        if self.next.is_empty() { why.to_string() } else { format!("{why}. {}", self.next) }
    }

    /// Looks up the violated property.
    ///
    /// # Panics
    ///
    /// Panics if the name is unknown. A test looks up all of them.
    pub fn property(&self) -> &'static Property {
        Property::named(self.property).expect("properties in the gallery exist")
    }

    /// Parses the bounds.
    ///
    /// # Panics
    ///
    /// Panics if they are malformed. A test parses all of them.
    pub fn bounds(&self) -> Bounds {
        self.bounds.parse().expect("bounds in the gallery are valid")
    }

    /// Returns the world with the rule disabled, and the property to test.
    pub fn setup(&self) -> Setup {
        Setup::new(self.bounds()).weakened(self.weakening, self.property())
    }

    /// Returns this entry's world with all rules enabled, and without the faults that only the bug needs.
    pub fn with_rule(&self) -> Setup {
        let liveness = Some(self.property()).filter(|property| property.is_liveness()).into_iter().collect();
        Setup { liveness, ..Setup::new(Bounds { max_faults: 0, ..self.bounds() }) }
    }
}
