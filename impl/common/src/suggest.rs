//! Suggestions for mistyped names.

/// Similarity that a name must exceed to be suggested. Similarity is from 0 to 1.
const SIMILARITY_MIN: f64 = 0.6;

/// Maximum difference in similarity between the best suggestion and the others.
const SIMILARITY_GAP_MAX: f64 = 0.12;

/// Name that resembles the typed one.
struct Candidate<'a> {
    name: &'a str,
    similarity: f64,
}

/// Returns up to three of `names` that resemble `typed`, the most similar first.
pub fn similar<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    most_similar(typed, &mut names.into_iter())
}

/// Does the work of [`similar`], and is compiled only once.
fn most_similar<'a>(typed: &str, names: &mut dyn Iterator<Item = &'a str>) -> Vec<&'a str> {
    let typed = typed.to_lowercase();
    let mut candidates = Vec::new();
    for name in names {
        let similarity = similarity(&typed, &name.to_lowercase());
        if similarity > SIMILARITY_MIN {
            candidates.push(Candidate { name, similarity });
        }
    }

    // The most similar first, and equally similar ones in alphabetical order.
    candidates.sort_by(|a, b| {
        b.similarity
            .total_cmp(&a.similarity)
            .then(a.name.cmp(b.name))
    });

    let best = candidates.first().map_or(0.0, |first| first.similarity);
    candidates
        .into_iter()
        .take_while(|candidate| candidate.similarity > best - SIMILARITY_GAP_MAX)
        .take(3)
        .map(|candidate| candidate.name)
        .collect()
}

/// Returns the similarity of two words. Words that differ by one typo are very similar, even if they are short.
fn similarity(typed: &str, name: &str) -> f64 {
    let similarity = strsim::jaro_winkler(typed, name);
    if name.len() > 2 && strsim::damerau_levenshtein(typed, name) == 1 {
        similarity.max(0.9)
    } else {
        similarity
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
