//! The part of the page that says which pairs of features were searched with a leader that gets replaced, and which were not.

use raftlab_actors::Bounds;
use raftlab_actors::features::{VARIANTS, Variant};
use raftlab_common::Verdict;
use raftlab_common::format::grouped;
use raftlab_suites::catalogue::replaced;
use raftlab_viewer::overview::Part;

use super::world::totals;
use crate::run::WorldResult;

/// Widths of the matrix's first column, and of each other one.
const NAME_WIDTH: usize = 15;
const CELL_WIDTH: usize = 7;

/// Returns the report of the world with these bounds, if that is verified.
fn verified<'w>(worlds: &'w [WorldResult], bounds: &Bounds) -> Option<&'w WorldResult<'w>> {
    let mut matching = worlds.iter().filter(|world| world.bounds() == bounds);
    matching.find(|world| world.verdict() == Verdict::Verified)
}

/// Returns the part of the page about the suite [`replaced`], which has a world for each pair of features: a matrix of
/// the sizes of these worlds. Returns `None` if none of the `worlds` belongs to that suite.
pub(super) fn matrix(worlds: &[WorldResult]) -> Option<Part> {
    let is_in_suite = |world: &WorldResult| world.suite().name == replaced::NAME;
    if !worlds.iter().any(is_in_suite) {
        return None;
    }

    let features = &*VARIANTS;

    // A cell has the number of states in thousands. It is empty if the two features cannot be in one world.
    let cell = |first: &Variant, second: &Variant| {
        let Some(bounds) = replaced::bounds_of_pair(first, second) else {
            return String::new();
        };
        match verified(worlds, &bounds) {
            Some(world) => grouped(totals(world).states.div_ceil(1000)),
            None => "·".to_string(),
        }
    };

    // Each pair appears once, so the matrix is a triangle, and the last feature needs no column. The columns are named
    // by the letters of the rows.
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
