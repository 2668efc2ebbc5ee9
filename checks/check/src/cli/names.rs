//! The names of suites, properties and rules, as a user writes them.

use std::fmt;
use std::str::FromStr;

use raftlab_actors::{CLAIMS, Property};
use raftlab_common::Failure;
use raftlab_common::suggest::unknown;
use raftlab_proof::ProofObligation;
use raftlab_suites::catalogue::{SUITES, Suite};
use raftlab_suites::main_checks::MainCheck;
use raftlab_traces::gallery::{self, Counterexample};

/// Name of all suites together, and of all rules.
const ALL: &str = "all";

/// Name of the suite that tests a single server. It has no worlds.
pub const ONE_SERVER: &str = "one-server";

/// Name of all properties that clients rely on.
const GUARANTEES: &str = "guarantees";

/// Name of all claims that a stuck cluster breaks.
const PROGRESS: &str = "progress";

/// The name that chooses the worlds of `check run`.
#[derive(Clone, Debug)]
pub enum Name {
    /// All suites.
    All,
    /// The tests of a single server.
    OneServer,
    /// One suite.
    Suite(&'static Suite),
    /// The worlds that exercise these properties, which are then the only ones to be checked.
    Properties(PropertyName),
}

/// The name of a property, or of several.
#[derive(Clone, Debug)]
pub struct PropertyName {
    /// The name as one word of a command line.
    slug: String,
    /// The properties that it stands for. There is at least one.
    pub properties: Vec<&'static Property>,
}

/// The rules that `check weaken` disables, one at a time.
#[derive(Clone, Copy, Debug)]
pub enum Rules {
    /// Every rule of the gallery.
    All,
    /// One rule.
    One(&'static Counterexample),
    /// The rule that a main property needs.
    NeededBy(&'static MainCheck),
}

impl PropertyName {
    /// Returns the name of one property.
    pub fn of(property: &'static Property) -> PropertyName {
        PropertyName {
            slug: property.slug(),
            properties: vec![property],
        }
    }

    /// Returns the name of all properties that clients rely on.
    pub fn guarantees() -> PropertyName {
        PropertyName {
            slug: GUARANTEES.into(),
            properties: Property::guarantees().collect(),
        }
    }

    /// Returns the name of all claims that a stuck cluster breaks.
    pub fn progress() -> PropertyName {
        PropertyName {
            slug: PROGRESS.into(),
            properties: CLAIMS.to_vec(),
        }
    }

    fn all() -> impl Iterator<Item = PropertyName> {
        let single = Property::all().map(PropertyName::of);
        single.chain([PropertyName::guarantees(), PropertyName::progress()])
    }
}

impl FromStr for PropertyName {
    type Err = Failure;

    /// Case does not matter, and a dash can stand for a space.
    fn from_str(typed: &str) -> Result<PropertyName, Failure> {
        let slug = typed.to_lowercase().replace(' ', "-");
        PropertyName::all()
            .find(|name| name.slug == slug)
            .ok_or_else(|| {
                let known: Vec<_> = PropertyName::all().collect();
                let slugs = known.iter().map(|name| name.slug.as_str());
                Failure::usage(unknown("property", typed, slugs))
            })
    }
}

impl FromStr for Name {
    type Err = Failure;

    fn from_str(typed: &str) -> Result<Name, Failure> {
        if let Ok(properties) = typed.parse() {
            return Ok(Name::Properties(properties));
        }

        let suites = SUITES.iter().map(Name::Suite);
        let mut names: Vec<_> = suites.chain([Name::OneServer, Name::All]).collect();
        names.extend(PropertyName::all().map(Name::Properties));
        let known = names.iter().map(Name::as_str);
        match known.clone().position(|name| name == typed) {
            Some(position) => Ok(names.swap_remove(position)),
            None => Err(Failure::usage(unknown("suite or property", typed, known))),
        }
    }
}

impl FromStr for Rules {
    type Err = Failure;

    fn from_str(typed: &str) -> Result<Rules, Failure> {
        if let Ok(PropertyName { properties, .. }) = typed.parse()
            && let [property] = properties[..]
            && let Some(main) = MainCheck::of(property)
        {
            return Ok(Rules::NeededBy(main));
        }
        match typed {
            ALL => Ok(Rules::All),
            _ => rule(typed).map(Rules::One),
        }
    }
}

/// Returns the rule, or the known bug, with this name.
pub(super) fn rule(typed: &str) -> Result<&'static Counterexample, Failure> {
    gallery::find(typed).map_err(|unknown| match ProofObligation::named(typed) {
        Some(_) => Failure::usage(format!(
            "`{typed}` is not a rule: try `check prove --without {typed}`"
        )),
        None => unknown,
    })
}

impl Name {
    /// Returns the name as one word of a command line.
    pub fn as_str(&self) -> &str {
        match self {
            Name::All => ALL,
            Name::OneServer => ONE_SERVER,
            Name::Suite(suite) => suite.name,
            Name::Properties(name) => &name.slug,
        }
    }
}

impl fmt::Display for PropertyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.slug)
    }
}

impl fmt::Display for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Rules::All => f.write_str(ALL),
            Rules::One(rule) => f.write_str(rule.name),
            Rules::NeededBy(main) => f.write_str(&main.property.slug()),
        }
    }
}
