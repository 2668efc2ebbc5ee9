//! Finds the fields that grow in a search without end.
//!
//! `Debug` is the only way to look into a model's states. The size of a field is the largest number in its text, or the
//! number of its elements. A field grows if that size rises in each third of the paths to the deepest states.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};

use crate::api::error::Error;
use crate::search::path::Hop;

/// Maximum number of fields that are reported.
const FIELDS_MAX: usize = 3;

/// A field that grows with the depth of the search, and may lack a bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Growth {
    /// Names of the field and of those around it, such as `actor.log.term`.
    pub field: String,
    /// True if the sizes are numbers of elements, and not absolute values.
    pub is_length: bool,
    /// Largest size after a third of the deepest paths, after two thirds, and at their end.
    pub sizes: [u64; 3],
}

/// Function that gets a position on a path, and the name and value of a part of the state there.
type Visitor<'a> = &'a mut dyn FnMut(usize, &str, &dyn Debug);

impl fmt::Display for Growth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Growth {
            field,
            is_length,
            sizes: [first, second, third],
        } = self;
        let what = if *is_length { "the length of " } else { "" };
        write!(
            f,
            "{what}`{field}` keeps growing: {first}, {second}, {third}"
        )
    }
}

/// Returns the fields that grow most along these paths. `follow` calls its visitor for the states of a path.
pub(crate) fn find(
    paths: &[Vec<Hop>],
    follow: impl Fn(&[Hop], Visitor) -> Result<(), Error>,
) -> Result<Vec<Growth>, Error> {
    let mut fields = BTreeMap::<(String, bool), [u64; 3]>::new();
    for hops in paths {
        let steps = hops.len() - 1;
        follow(hops, &mut |at, name, part| {
            // Of a long path, only a sample of the states is printed.
            if (steps - at).is_multiple_of(steps / 60 + 1) {
                measure(
                    name,
                    &format!("{part:#?}"),
                    &mut |field, is_length, size| {
                        let sizes = fields.entry((field.to_string(), is_length)).or_default();
                        sizes[at * 3 / hops.len()..]
                            .iter_mut()
                            .for_each(|most| *most = size.max(*most));
                    },
                );
            }
        })?;
    }
    let growing = fields
        .into_iter()
        .filter(|(_, sizes)| sizes[0] < sizes[1] && sizes[1] < sizes[2]);
    let mut growing: Vec<_> = growing
        .map(|((field, is_length), sizes)| Growth {
            field,
            is_length,
            sizes,
        })
        .collect();
    growing.sort_by_key(|growth| growth.sizes[2] - growth.sizes[1]);
    Ok(growing.into_iter().rev().take(FIELDS_MAX).collect())
}

/// Calls `each` with the name, the kind and the size of each field in a `Debug` text that has a line for each element.
fn measure(name: &str, text: &str, each: &mut dyn FnMut(&str, bool, u64)) {
    // Each open bracket has the name of its field, and the number of its elements so far.
    let mut open = vec![(name.to_string(), 0)];
    for line in text.lines().map(|line| line.trim().trim_end_matches(',')) {
        if line.starts_with([')', ']', '}']) && open.len() > 1 {
            open.pop()
                .into_iter()
                .for_each(|(field, length)| each(&field, true, length));
            // After a key of several lines, its value follows in the same line.
            if line.len() == 1 {
                continue;
            }
        }
        let Some((outer, length)) = open.last_mut() else {
            return;
        };
        *length += u64::from(!line.starts_with([')', ']', '}']));
        let (key, value) = line.split_once(": ").unwrap_or(("", line));
        let field = if key.starts_with(char::is_lowercase) {
            format!("{outer}.{key}")
        } else {
            outer.clone()
        };
        if value.ends_with(['(', '[', '{']) {
            open.push((field, 0));
        } else if value.starts_with('"') {
            each(&field, true, value.trim_matches('"').len() as u64);
        } else {
            let numbers = value
                .split(|c: char| !c.is_ascii_digit())
                .filter_map(|digits| digits.parse().ok());
            numbers.for_each(|number| each(&field, false, number));
        }
    }
}
