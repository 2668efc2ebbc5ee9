//! The names that `check --allow` takes.

use std::sync::LazyLock;

use raftlab_actors::{Class, PROOF_OBLIGATIONS, Property, SERVES_DESPITE_FAULTS, WITNESSES, slug};
use raftlab_common::Failure;
use raftlab_common::suggest::unknown;
use raftlab_proof::{OBLIGATIONS, ProofObligation};

use crate::catalogue::{SUITES, Suite};

/// A deviation that a user can allow.
#[derive(Debug)]
pub struct Allowance {
    /// The name as one word of a command line.
    pub slug: String,
    /// Names of what it allows. An invariant can have the name of an obligation.
    pub names: Vec<&'static str>,
}

/// All allowances: invariants and liveness properties, then obligations, then witnesses.
pub static ALLOWANCES: LazyLock<Vec<Allowance>> = LazyLock::new(|| {
    let properties = || Property::all().filter(|property| refusal(property).is_none());
    let scopes = SUITES.iter().flat_map(Suite::worlds);
    let witnesses = WITNESSES
        .iter()
        .chain(scopes.flat_map(|scope| scope.witnesses))
        .copied()
        .chain(Property::all().filter_map(|property| property.witness));
    let names = properties()
        .map(|property| property.name)
        .chain(raftlab_one_server::NAMES)
        .chain(OBLIGATIONS.iter().map(|obligation| obligation.name))
        .chain(witnesses.map(|witness| witness.name))
        .chain(NEEDS.iter().map(|(_, need)| need.as_str()));

    let mut all: Vec<Allowance> = Vec::new();
    for name in names {
        let slug = slug(name);
        match all.iter_mut().find(|known| known.slug == slug) {
            Some(known) if known.names.contains(&name) => {}
            Some(known) => known.names.push(name),
            None => all.push(Allowance {
                slug,
                names: vec![name],
            }),
        }
    }

    // A design that withstands fewer faults fails the special cases of that claim, too.
    let is_of_faults = |allowance: &&mut Allowance| allowance.names == [SERVES_DESPITE_FAULTS.name];
    if let Some(allowance) = all.iter_mut().find(is_of_faults) {
        let stuck = properties().filter(|property| property.is_about_stuck_cluster());
        allowance.names = stuck.map(|property| property.name).collect();
    }
    all
});

/// Each rule that some run of all suites disables, with the name of the witness that something then fails.
static NEEDS: LazyLock<Vec<(&str, String)>> = LazyLock::new(|| {
    let of_samples = crate::samples::SAMPLES
        .iter()
        .filter_map(|sample| sample.rule);
    let rules = crate::main_checks::MAIN_CHECKS.iter().map(|main| main.rule);
    let need = |rule| (rule, format!("{rule} is needed"));
    rules.chain(of_samples).map(need).collect()
});

/// Returns the name of the witness that something fails without this `rule`. Another design may not need the rule.
pub fn need_of(rule: &'static str) -> &'static str {
    let known = NEEDS.iter().find(|(known, _)| *known == rule);
    known.map_or(rule, |(_, need)| need)
}

/// Says why a property cannot be allowed, if it cannot.
fn refusal(property: &Property) -> Option<&'static str> {
    if property.class == Class::Guarantee {
        Some("it is a guarantee, which clients rely on")
    } else if property.demands_service_without_faults() {
        Some("a cluster must serve once all faults have stopped")
    } else if property.name == PROOF_OBLIGATIONS {
        Some("name single ones, from model/proof/OBLIGATIONS.md")
    } else {
        None
    }
}

impl Allowance {
    /// Returns whether this lets a cluster be stuck. `check` never suggests that.
    pub fn allows_stuck_cluster(&self) -> bool {
        let mut properties = self.names.iter().filter_map(|name| Property::named(name));
        properties.any(Property::is_about_stuck_cluster)
    }

    /// Returns whether this is a proof obligation.
    pub fn is_obligation(&self) -> bool {
        let mut names = self.names.iter();
        names.any(|name| ProofObligation::named(name).is_some())
    }

    /// Returns the allowance with a name that a user has typed. Case does not matter, and a dash can stand for a space.
    ///
    /// # Errors
    ///
    /// Fails with the reason if that cannot be allowed, and with suggestions if the name is unknown.
    pub fn find(typed: &str) -> Result<&'static Allowance, Failure> {
        let wanted = slug(typed);
        let property = Property::all().find(|property| property.slug() == wanted);
        if let Some((property, why)) = property.zip(property.and_then(refusal)) {
            let name = property.name;
            return Err(Failure::usage(format!("“{name}” cannot be allowed: {why}")));
        }

        let found = ALLOWANCES.iter().find(|known| known.slug == wanted);
        let slugs = ALLOWANCES.iter().map(|known| known.slug.as_str());
        found.ok_or_else(|| {
            let kind = "invariant, obligation, liveness property or witness";
            Failure::usage(unknown(kind, typed, slugs))
        })
    }
}
