//! Templates of scenarios, in which a seed chooses the details.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// Fills in a template: a range such as `{1..9}` becomes a random number, and a list such as `{a|b}` becomes one of its
/// alternatives. All lists use the same random position, so `{a|b} {c|d}` becomes either `a c` or `b d`.
pub fn fill(template: &str, seed: u64) -> String {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let position = rng.next_u32() as usize;

    // The pieces alternate between plain text and the contents of braces.
    let mut filled = String::new();
    for (index, piece) in template.split(['{', '}']).enumerate() {
        if index % 2 == 0 {
            filled += piece;
        } else if let Some((low, high)) = parse_range(piece) {
            let number = low + rng.next_u32() % (high - low + 1);
            filled += &number.to_string();
        } else {
            let alternatives: Vec<_> = piece.split('|').collect();
            filled += alternatives[position % alternatives.len()];
        }
    }
    filled
}

/// Parses the bounds of a range such as `1..9`.
fn parse_range(text: &str) -> Option<(u32, u32)> {
    let (low, high) = text.split_once("..")?;
    Some((low.parse().ok()?, high.parse().ok()?))
}
