//! Evidence for and against a cause, and how it is weighed.
//!
//! Each piece of evidence has one of three weights. Weights are not probabilities: there are no statistics of incidents
//! behind them. A cause is named if the evidence for it outweighs the evidence against it by one decisive piece. Several
//! causes can be named.

use serde::Serialize;

/// Weight of evidence that proves a cause, or rules it out.
pub const DECISIVE: i32 = 8;
/// Weight of evidence that is rarely seen without the cause. As evidence against it: rarely seen with it.
pub const STRONG: i32 = 4;
/// Weight of evidence that fits this cause, but others too.
pub const WEAK: i32 = 1;

/// Returns [`DECISIVE`] if the observation leaves no doubt, and otherwise [`STRONG`].
pub(crate) fn decisive_if(is_certain: bool) -> i32 {
    if is_certain { DECISIVE } else { STRONG }
}

/// A piece of evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Sign {
    /// Strength of the evidence: [`DECISIVE`], [`STRONG`] or [`WEAK`].
    pub weight: i32,
    /// The observation, with numbers, servers and times.
    pub text: String,
}

/// All evidence about one cause.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Evidence {
    /// Names of the servers at which the cause was found.
    pub servers: Vec<String>,
    /// Evidence for the cause.
    pub pro: Vec<Sign>,
    /// Evidence against the cause.
    pub contra: Vec<Sign>,
    /// Missing data, if there is little evidence for the cause and the data could contain more.
    pub missing: Option<&'static str>,
}

/// Confidence in a cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "lowercase")]
pub enum Confidence {
    /// There is too little evidence for the cause, or too much against it.
    #[strum(to_string = "ruled out")]
    RuledOut,
    /// The data that would show the cause is missing.
    #[strum(to_string = "not known")]
    NotKnown,
    /// There is some evidence, but not enough to name the cause.
    Possible,
    /// There is enough evidence to name the cause.
    Likely,
    /// There is clearly more evidence than necessary to name the cause.
    #[strum(to_string = "almost certain")]
    AlmostCertain,
}

impl Evidence {
    /// Adds evidence for the cause.
    pub fn pro(&mut self, weight: i32, text: impl Into<String>) {
        self.pro.push(Sign {
            weight,
            text: text.into(),
        });
    }

    /// Adds evidence against the cause.
    pub fn contra(&mut self, weight: i32, text: impl Into<String>) {
        self.contra.push(Sign {
            weight,
            text: text.into(),
        });
    }

    /// Adds evidence against the cause, but only if nothing has been added for or against it so far. An examination
    /// ends with this call to say why it found nothing.
    pub fn otherwise(&mut self, weight: i32, text: impl Into<String>) {
        if self.pro.is_empty() && self.contra.is_empty() {
            self.contra(weight, text);
        }
    }

    /// Records the servers at which the cause was found. Returns `self`, so that the evidence can be added in the same
    /// statement.
    pub fn at(&mut self, servers: impl IntoIterator<Item = impl ToString>) -> &mut Evidence {
        for server in servers.into_iter().map(|server| server.to_string()) {
            if !self.servers.contains(&server) {
                self.servers.push(server);
            }
        }
        self
    }

    /// Formats the servers as ` at n1 n2`. Only the first five are named, and the rest are counted.
    pub(crate) fn place(&self) -> String {
        match self.servers.split_at(self.servers.len().min(5)) {
            ([], _) => String::new(),
            (all, []) => format!(" at {}", all.join(" ")),
            (some, rest) => format!(" at {} and {} more", some.join(" "), rest.len()),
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
            score if score >= DECISIVE + STRONG => Confidence::AlmostCertain,
            DECISIVE.. => Confidence::Likely,
            STRONG.. => Confidence::Possible,
            _ if self.missing.is_some() => Confidence::NotKnown,
            _ => Confidence::RuledOut,
        }
    }
}
