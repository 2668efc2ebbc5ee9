//! The results as text.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::judge::{Ending, Trial, World};
use crate::lab::Detection;
use mutants::list::Mutant;

const NOT_NOTICED: &str = "missed, although they make a difference in at least one world";
const NO_DIFFERENCE: &str = "missed, because they make no difference in any world";
const ENDLESS: &str = "not caught: a search did not end";
const FAILED: &str = "not caught: a search failed";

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
    /// Returns the heading for this mutant if it is not caught.
    fn heading(&self) -> &'static str {
        match self.trial.map(|trial| trial.verdict) {
            None if self.open == 0 => NO_DIFFERENCE,
            Some(Ending::Incomplete) => ENDLESS,
            Some(Ending::Error) => FAILED,
            _ => NOT_NOTICED,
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
        let worlds = worlds
            .iter()
            .filter(|world| world.differing.contains(&mutant.number))
            .count();
        let open = worlds.saturating_sub(trials.len());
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
        text += "            check  raftlab random\n";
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
        text += "\n";
    }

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
    let _ = writeln!(text, "mutants  longest  caught by");
    for ((Reverse(verdict), what), seconds) in reasons {
        let longest = seconds.iter().copied().fold(0.0, f64::max);
        let kind = if verdict == Ending::Vacuous {
            "never reached: "
        } else {
            ""
        };
        let _ = writeln!(text, "{:>7}  {longest:>5.1} s  {kind}{what}", seconds.len());
    }
    for heading in [NOT_NOTICED, NO_DIFFERENCE, ENDLESS, FAILED] {
        let is_listed = |judged: &&Judged| !judged.is_caught() && judged.heading() == heading;
        let mut listed: Vec<&Judged> = results.iter().filter(is_listed).collect();
        listed.sort_by_key(|judged| judged.mutant.number);
        if !listed.is_empty() {
            let _ = writeln!(text, "\n{} {heading}", listed.len());
        }
        for judged in listed {
            text += &missed_mutant(judged, in_lab);
        }
    }
    text
}

/// Returns the place of a mutant and what is known about it, then its name on a line of its own.
fn missed_mutant(
    Judged {
        mutant,
        trial,
        open,
        ..
    }: &Judged,
    in_lab: &BTreeMap<String, Detection>,
) -> String {
    let Mutant {
        name, file, line, ..
    } = mutant;
    let mut text = format!("  impl/core/src/{file}:{line}");
    if let Some(Trial { what, world, .. }) = trial.filter(|trial| !trial.what.is_empty()) {
        let _ = write!(text, " · {what} ({world})");
    }
    if *open > 0 {
        let _ = write!(text, " · worlds not explored yet: {open}");
    }
    if let Some(outcome) = in_lab.get(name) {
        let _ = write!(text, " · `raftlab random`: {}", outcome.name());
    }
    text + &format!("\n    {name}\n")
}
