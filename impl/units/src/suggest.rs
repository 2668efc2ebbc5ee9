//! Suggestions for mistyped names.

/// Maximum difference in similarity between the best suggestion and the others. Similarity is from 0 to 1.
const WORSE: f64 = 0.12;

/// Returns up to three of `names` that resemble `typed`, the most similar first.
pub fn similar<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let typed = typed.to_lowercase();
    let mut near: Vec<(f64, &str)> = names
        .into_iter()
        .map(|name| (likeness(&typed, &name.to_lowercase()), name))
        .filter(|(likeness, _)| *likeness > 0.6)
        .collect();
    near.sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(b.1)));
    let best = near.first().map_or(0.0, |(likeness, _)| *likeness);
    near.into_iter()
        .take_while(|(likeness, _)| *likeness > best - WORSE)
        .take(3)
        .map(|(_, name)| name)
        .collect()
}

/// Returns the similarity of two words. Words that differ by one typo are very similar, even if they are short.
fn likeness(typed: &str, name: &str) -> f64 {
    let likeness = strsim::jaro_winkler(typed, name);
    if name.len() > 2 && strsim::damerau_levenshtein(typed, name) == 1 {
        likeness.max(0.9)
    } else {
        likeness
    }
}

/// Returns an error message that suggests similar names, or lists all names if none is similar.
pub fn unknown<'a>(
    kind: &str,
    typed: &str,
    names: impl IntoIterator<Item = &'a str> + Clone,
) -> String {
    let near = similar(typed, names.clone());
    if near.is_empty() {
        let all: Vec<_> = names.into_iter().collect();
        return format!("`{typed}` is not a {kind}: there are {}", all.join(", "));
    }
    let near: Vec<_> = near.iter().map(|name| format!("`{name}`")).collect();
    format!(
        "`{typed}` is not a {kind}; did you mean {}?",
        near.join(", ")
    )
}
