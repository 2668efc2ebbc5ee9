//! The results as text.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::judge::{Ending, Trial, World};
use crate::lab::Detection;
use mutants::list::Mutant;

/// The reason why a mutant was not caught.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Miss {
    NotNoticed,
    NoDifference,
    Endless,
    Failed,
}

impl Miss {
    /// All reasons, in the order of the summary.
    const ALL: [Miss; 4] = [
        Miss::NotNoticed,
        Miss::NoDifference,
        Miss::Endless,
        Miss::Failed,
    ];

    fn heading(self) -> &'static str {
        match self {
            Miss::NotNoticed => "missed, although they make a difference in at least one world",
            Miss::NoDifference => "missed, because they make no difference in any world",
            Miss::Endless => "not caught: a search did not end",
            Miss::Failed => "not caught: a search failed",
        }
    }
}

/// A mutant, and the most important trial about it.
pub struct Judged<'a> {
    /// The mutant.
    pub mutant: &'a Mutant,
    trial: Option<&'a Trial>,
    /// Number of worlds that could catch the mutant, and were not explored with it yet.
    open: usize,
    /// Duration of all searches.
    seconds: f64,
}

impl Judged<'_> {
    /// Returns why the mutant was not caught, or `None` if it was.
    fn miss(&self) -> Option<Miss> {
        match self.trial.map(|trial| trial.verdict) {
            Some(Ending::Violated | Ending::Vacuous | Ending::Endless) => None,
            Some(Ending::Incomplete) => Some(Miss::Endless),
            Some(Ending::Error) => Some(Miss::Failed),
            None if self.open == 0 => Some(Miss::NoDifference),
            None | Some(Ending::Verified) => Some(Miss::NotNoticed),
        }
    }

    fn outcome(&self) -> Detection {
        match self.trial.map(|trial| trial.verdict) {
            Some(verdict) if verdict.is_caught() => Detection::Caught,
            Some(Ending::Incomplete | Ending::Error) => Detection::NoVerdict,
            _ => Detection::Missed,
        }
    }

    /// Returns whether a check has caught the mutant.
    pub fn is_caught(&self) -> bool {
        self.trial.is_some_and(|trial| trial.verdict.is_caught())
    }
}

/// Returns the result for each mutant. `worlds` are all worlds, explored or not.
pub fn results<'a>(
    mutants: &[&'a Mutant],
    trials: impl Iterator<Item = &'a Trial>,
    worlds: &[World],
) -> Vec<Judged<'a>> {
    let mut by_name: BTreeMap<&str, Vec<&Trial>> = BTreeMap::new();
    for trial in trials {
        by_name.entry(&trial.mutant).or_default().push(trial);
    }

    let judged = |mutant: &&'a Mutant| {
        let trials = by_name
            .get(mutant.name.as_str())
            .cloned()
            .unwrap_or_default();
        let seconds = trials.iter().map(|trial| trial.seconds).sum();
        let differing_worlds = worlds
            .iter()
            .filter(|world| world.differing.contains(&mutant.number))
            .count();
        let open = differing_worlds.saturating_sub(trials.len());
        Judged {
            mutant,
            trial: trials.into_iter().max_by_key(|trial| trial.verdict),
            open,
            seconds,
        }
    };
    mutants.iter().map(judged).collect()
}

/// Returns the score, a table of what caught the mutants, and the list of those that were missed. `in_lab` has the
/// outcomes of `raftlab random`, if it ran.
pub fn summary(results: &[Judged], in_lab: &BTreeMap<String, Detection>) -> String {
    let caught = results.iter().filter(|judged| judged.is_caught()).count();
    let permille = 1000 * caught / results.len().max(1);
    let mut text = format!(
        "{caught} of {} caught: {}.{} %\n\n",
        results.len(),
        permille / 10,
        permille % 10
    );

    if !in_lab.is_empty() {
        text += &comparison_with_lab(results, in_lab);
    }
    text += &caught_by(results);

    for miss in Miss::ALL {
        let mut listed: Vec<&Judged> = results
            .iter()
            .filter(|judged| judged.miss() == Some(miss))
            .collect();
        listed.sort_by_key(|judged| judged.mutant.number);
        if !listed.is_empty() {
            let _ = writeln!(text, "\n{} {}", listed.len(), miss.heading());
        }
        for judged in listed {
            text += &missed_mutant(judged, in_lab);
        }
    }
    text
}

/// Returns a table of how many mutants have each outcome in `check` and in `raftlab random`.
fn comparison_with_lab(results: &[Judged], in_lab: &BTreeMap<String, Detection>) -> String {
    let mut text = String::from("            check  raftlab random\n");
    for outcome in [Detection::Caught, Detection::NoVerdict, Detection::Missed] {
        let check = results
            .iter()
            .filter(|judged| judged.outcome() == outcome)
            .count();
        let lab = results
            .iter()
            .filter(|judged| in_lab.get(&judged.mutant.name) == Some(&outcome))
            .count();
        let _ = writeln!(text, "{:<10}  {check:>5}  {lab:>10}", outcome.name());
    }
    text + "\n"
}

/// Returns a table of the properties that caught mutants: how many each one caught, and the longest time that it took.
fn caught_by(results: &[Judged]) -> String {
    let mut reasons: BTreeMap<(Reverse<Ending>, &str), Vec<f64>> = BTreeMap::new();
    for judged in results.iter().filter(|judged| judged.is_caught()) {
        if let Some(Trial { verdict, what, .. }) = judged.trial {
            reasons
                .entry((Reverse(*verdict), what))
                .or_default()
                .push(judged.seconds);
        }
    }
    let mut reasons: Vec<_> = reasons.into_iter().collect();
    reasons.sort_by_key(|((verdict, _), seconds)| (*verdict, Reverse(seconds.len())));

    let mut text = String::from("mutants  longest  caught by\n");
    for ((Reverse(verdict), what), seconds) in reasons {
        let longest = seconds.iter().copied().fold(0.0, f64::max);
        let kind = if verdict == Ending::Vacuous {
            "never reached: "
        } else {
            ""
        };
        let _ = writeln!(text, "{:>7}  {longest:>5.1} s  {kind}{what}", seconds.len());
    }
    text
}

/// Returns the place of a mutant and what is known about it, then its name on a line of its own.
fn missed_mutant(judged: &Judged, in_lab: &BTreeMap<String, Detection>) -> String {
    let Mutant {
        name, file, line, ..
    } = judged.mutant;
    let mut text = format!("  impl/core/src/{file}:{line}");
    if let Some(trial) = judged.trial
        && !trial.what.is_empty()
    {
        let _ = write!(text, " · {} ({})", trial.what, trial.world);
    }
    if judged.open > 0 {
        let _ = write!(text, " · worlds not explored yet: {}", judged.open);
    }
    if let Some(outcome) = in_lab.get(name) {
        let _ = write!(text, " · `raftlab random`: {}", outcome.name());
    }
    text + &format!("\n    {name}\n")
}
