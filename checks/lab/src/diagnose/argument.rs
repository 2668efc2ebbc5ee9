//! Evidence for and against a cause, and how it is weighed.

use serde::Serialize;

use super::facts::{Data, Facts};
use super::systems::System;

/// A possible cause of an incident.
#[derive(Debug)]
pub struct Cause {
    /// Short name, such as `slow-disk`.
    pub name: &'static str,
    /// Description in one sentence, for people.
    pub title: &'static str,
    /// Function that collects the evidence for and against this cause.
    pub argue: fn(&Facts) -> Argument,
    /// Data without which the cause cannot be ruled out.
    pub needs: Data,
    /// Steps for an operator who has this problem, the most important first.
    pub next: &'static [&'static str],
    /// Steps for operators of other systems; the last step is a command. Empty if their metrics and logs do not show this cause.
    /// `{status}`, `{transfer}` and `{remove}` stand for the system's own commands.
    pub elsewhere: &'static [&'static str],
    /// Name of a built-in scenario that demonstrates this cause (`lab run NAME`). `None` if there is none.
    pub scenario: Option<&'static str>,
}

impl Cause {
    /// Returns the steps for an operator of this system.
    pub fn steps(&self, system: System) -> Vec<String> {
        let steps = if system.is_foreign() { self.elsewhere } else { self.next };
        steps.iter().map(|step| system.advise(step)).collect()
    }
}

/// Lowest score at which the diagnosis names a cause.
pub const NAMED: i32 = 8;
/// Lowest score at which a cause counts as possible. Below it, the cause is ruled out.
const POSSIBLE: i32 = 4;
/// Lowest score at which a cause counts as almost certain.
const CERTAIN: i32 = 12;

/// A piece of evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Sign {
    /// Strength of the evidence: [`DECISIVE`](super::weight::DECISIVE), [`STRONG`](super::weight::STRONG) or [`WEAK`](super::weight::WEAK).
    pub weight: i32,
    /// The observation, with numbers, servers and times.
    pub says: String,
}

/// All evidence about one cause.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Argument {
    /// Names of the servers at which the cause was found.
    pub servers: Vec<String>,
    /// Evidence for the cause.
    pub pro: Vec<Sign>,
    /// Evidence against the cause.
    pub contra: Vec<Sign>,
    /// Missing data, if there is no evidence for the cause and the data could contain some.
    pub missing: Option<&'static str>,
}

/// Confidence in a cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Confidence {
    /// There is too little evidence for the cause, or too much against it.
    RuledOut,
    /// The data that would show the cause is missing.
    NotKnown,
    /// There is some evidence, but not enough to name the cause.
    Possible,
    /// There is enough evidence to name the cause.
    Likely,
    /// There is clearly more evidence than necessary to name the cause.
    AlmostCertain,
}

/// A cause and the evidence about it.
#[derive(Debug)]
pub struct Argued {
    /// The cause.
    pub cause: &'static Cause,
    /// The evidence.
    pub argument: Argument,
}

impl Argument {
    /// Adds evidence for the cause.
    pub fn pro(&mut self, weight: i32, says: impl Into<String>) {
        self.pro.push(Sign { weight, says: says.into() });
    }

    /// Adds evidence against the cause.
    pub fn contra(&mut self, weight: i32, says: impl Into<String>) {
        self.contra.push(Sign { weight, says: says.into() });
    }

    /// Adds an affected server.
    pub fn at(&mut self, server: &str) {
        if !self.servers.iter().any(|known| known == server) {
            self.servers.push(server.to_string());
        }
    }

    /// Returns the weight of the evidence for the cause, minus the weight of the evidence against it.
    pub fn score(&self) -> i32 {
        let sum = |signs: &[Sign]| -> i32 { signs.iter().map(|sign| sign.weight).sum() };
        sum(&self.pro) - sum(&self.contra)
    }

    /// Returns the confidence that follows from the score.
    pub fn confidence(&self) -> Confidence {
        match self.score() {
            CERTAIN.. => Confidence::AlmostCertain,
            NAMED.. => Confidence::Likely,
            POSSIBLE.. => Confidence::Possible,
            _ if self.missing.is_some() => Confidence::NotKnown,
            _ => Confidence::RuledOut,
        }
    }
}

impl Confidence {
    /// Returns the confidence in words.
    pub fn word(self) -> &'static str {
        match self {
            Confidence::RuledOut => "ruled out",
            Confidence::NotKnown => "not known",
            Confidence::Possible => "possible",
            Confidence::Likely => "likely",
            Confidence::AlmostCertain => "almost certain",
        }
    }
}

/// Collects the evidence about each of the `causes`. Returns all of them, the best supported first; with equal scores,
/// they keep their order.
pub fn argue(facts: &Facts, causes: impl Iterator<Item = &'static Cause>) -> Vec<Argued> {
    let argue = |cause: &'static Cause| {
        let mut argument = (cause.argue)(facts);
        // A cause is not ruled out if the data that would show it is missing.
        argument.missing = facts.lacks(cause.needs).filter(|_| argument.pro.is_empty());
        if argument.missing.is_some() {
            argument.contra.clear();
        }
        Argued { cause, argument }
    };
    let mut argued: Vec<Argued> = causes.map(argue).collect();
    argued.sort_by_key(|own| std::cmp::Reverse(own.argument.score()));
    argued
}
