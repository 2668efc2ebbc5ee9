//! Says which features were searched with a leader that gets replaced, and which were not.

use raftlab_checker::catalogue::Tier;
use raftlab_checker::catalogue::matrix::Feature;
use raftlab_checker::catalogue::replaced::{self, GOALS, Goal};
use raftlab_units::Verdict;
use raftlab_units::format::grouped;
use raftlab_viewer::overview::Part;

use super::WorldReport;

/// Widths of the matrix's first column, and of each other one.
const NAME_WIDTH: usize = 15;
const CELL_WIDTH: usize = 7;

/// Returns the report of the world with these bounds, if that is verified.
fn verified<'w>(worlds: &'w [WorldReport], bounds: &str) -> Option<&'w WorldReport> {
    let mut matching = worlds.iter().filter(|world| world.bounds == bounds);
    matching.find(|world| world.verdict() == Verdict::Verified)
}

/// Returns the lines below a verdict. A goal counts only if each of its worlds is verified with its own bounds.
pub(super) fn lines(worlds: &[WorldReport]) -> Vec<String> {
    let is_covered = |goal: &&Goal| {
        goal.scopes
            .iter()
            .all(|scope| verified(worlds, scope.bounds).is_some())
    };
    let (covered, left_out): (Vec<_>, Vec<_>) = GOALS.iter().partition(is_covered);
    if covered.is_empty() {
        return Vec::new();
    }

    let covered: Vec<_> = covered.iter().map(|goal| goal.words).collect();
    let mut lines = vec![format!(
        "covers  three servers, two terms and a command, while a stable leader is replaced and still believes that it \
         leads: {}",
        covered.join("; ")
    )];

    for (tier, flag) in [(Tier::Quick, ""), (Tier::Deep, " --tier deep")] {
        let of_tier = left_out.iter().filter(|goal| goal.tier == tier);
        let missing: Vec<_> = of_tier.map(|goal| goal.words).collect();
        if !missing.is_empty() {
            lines.push(format!(
                "lacks   {}. `check run replaced{flag}` searches those",
                missing.join("; ")
            ));
        }
    }
    lines
}

/// Returns the part of the page with the size of each pair's world, unless these worlds have no such pair.
pub(super) fn matrix(worlds: &[WorldReport]) -> Option<Part> {
    let is_of_check = |world: &WorldReport| world.check.name == replaced::NAME;
    if !worlds.iter().any(is_of_check) {
        return None;
    }

    let features = replaced::features();
    let cell = |first: &Feature, second: &Feature| {
        let Some(bounds) = replaced::bounds_of_pair(first, second) else {
            return String::new();
        };
        match verified(worlds, &bounds.to_string()) {
            Some(world) => grouped(world.totals().states.div_ceil(1000)),
            None => "·".to_string(),
        }
    };

    // The columns are named by the letters of the rows. The last feature needs no column.
    let columns = ('a'..)
        .take(features.len() - 1)
        .map(|letter| format!("{letter:>CELL_WIDTH$}"));
    let mut rows = vec![" ".repeat(NAME_WIDTH) + &columns.collect::<String>()];
    for ((position, second), letter) in features.iter().enumerate().zip('a'..) {
        let name = format!("{letter} {}", second.name);
        let cells = features[..position]
            .iter()
            .map(|first| format!("{:>CELL_WIDTH$}", cell(first, second)));
        rows.push(format!("{name:NAME_WIDTH$}{}", cells.collect::<String>()));
    }

    let explanation = "Each cell is a world of three servers in which a stable leader is replaced, while a command and \
                       two features are at work. It gives the number of states, in thousands. A dot means that this \
                       run has not verified the pair. Two ways of reading cannot be in one world.";
    Some(Part {
        title: "Pairs of features with a replaced leader".to_string(),
        text: vec![explanation.to_string()],
        evidence: rows,
        has_columns: true,
        ..Part::default()
    })
}
