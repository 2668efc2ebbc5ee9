//! Metrics in Prometheus' text format: a parser, and the pages of several servers combined into one.
//!
//! The parser is our own, because a run on real servers parses a page per server every 200 ms. It borrows from the text and
//! allocates one list; `prometheus-parse`, the usual library, runs regular expressions and copies every label.

use std::collections::BTreeMap;
use std::iter;

use raftlab_node::chaos::FaultCount;

/// A line of a page: `name{label="value"} 1.5`. A timestamp after the value is ignored.
#[derive(Clone, Copy, Debug)]
struct Line<'a> {
    name: &'a str,
    labels: Labels<'a>,
    value: f64,
}

/// The labels of a value.
#[derive(Clone, Copy, Debug)]
pub struct Labels<'a>(&'a str);

/// A parsed page of metrics.
#[derive(Clone, Debug, Default)]
pub struct Page<'a>(Vec<Line<'a>>);

impl<'a> Line<'a> {
    /// Parses a line. Returns `None` for comments, and for anything else that is not a value.
    fn parse(line: &'a str) -> Option<Line<'a>> {
        let line = Some(line.trim_start()).filter(|line| !line.starts_with('#'))?;
        let (name, mut rest) = line.split_at(line.find(['{', ' ', '\t'])?);
        let mut labels = Labels("");
        if let Some(inside) = rest.trim_start().strip_prefix('{') {
            // A label's value may contain braces, so only the last label shows where the list ends.
            let after = Labels(inside)
                .iter()
                .last()
                .map_or(inside, |(.., after)| after);
            rest = after.trim_start_matches([',', ' ']).strip_prefix('}')?;
            labels = Labels(&inside[..inside.len() - after.len()]);
        }
        Some(Line {
            name,
            labels,
            value: rest.split_ascii_whitespace().next()?.parse().ok()?,
        })
    }
}

impl<'a> Labels<'a> {
    /// Returns the value of a label. Escapes such as `\"` stay as they are.
    pub fn get(self, label: &str) -> Option<&'a str> {
        self.iter()
            .find(|(name, ..)| *name == label)
            .map(|(_, value, _)| value)
    }

    /// Returns each label's name, its value, and the text after it.
    fn iter(self) -> impl Iterator<Item = (&'a str, &'a str, &'a str)> {
        let first = |text: &'a str| {
            let (name, rest) = text
                .split_once('=')
                .filter(|(name, _)| !name.contains('}'))?;
            let mut is_escaped = false;
            let (value, after) = rest.trim_start().strip_prefix('"')?.split_once(|letter| {
                let is_end = letter == '"' && !is_escaped;
                is_escaped = letter == '\\' && !is_escaped;
                is_end
            })?;
            Some((name.trim_matches([',', ' ']), value, after))
        };
        iter::successors(first(self.0), move |(.., after)| first(after))
    }
}

impl<'a> Page<'a> {
    /// Parses a page. Lines that are not values are skipped.
    pub fn new(text: &'a str) -> Page<'a> {
        Page(text.lines().filter_map(Line::parse).collect())
    }

    /// Creates a page of values without labels.
    pub fn of(values: &'a [(String, f64)]) -> Page<'a> {
        Page(
            values
                .iter()
                .map(|(name, value)| Line {
                    name,
                    labels: Labels(""),
                    value: *value,
                })
                .collect(),
        )
    }

    /// Returns the name of each value.
    pub fn names(&self) -> impl Iterator<Item = &'a str> {
        self.0.iter().map(|line| line.name)
    }

    /// Returns all values of a metric, with their labels.
    pub fn values(&self, name: &str) -> impl Iterator<Item = (Labels<'a>, f64)> {
        self.0
            .iter()
            .filter(move |line| line.name == name)
            .map(|line| (line.labels, line.value))
    }

    /// Returns the first value of a metric that has these labels. It may have others, too.
    pub fn value(&self, name: &str, with: &[(&str, &str)]) -> Option<f64> {
        let has_all = |labels: Labels<'_>| {
            with.iter()
                .all(|(label, value)| labels.get(label) == Some(value))
        };
        self.values(name)
            .find(|(labels, _)| has_all(*labels))
            .map(|(_, value)| value)
    }

    /// Returns the upper bound of the bucket with this quantile of a histogram, which is given by its `_bucket` metric.
    /// `None` if it is empty, or the bucket has no upper bound.
    pub fn quantile(&self, buckets: &str, share: f64) -> Option<f64> {
        let total = self
            .values(buckets)
            .map(|(_, below)| below)
            .reduce(f64::max)
            .filter(|all| *all > 0.0)?;
        let reached = self
            .values(buckets)
            .filter(|(_, below)| *below >= total * share);
        let bounds = reached.filter_map(|(labels, _)| labels.get("le")?.parse().ok());
        bounds.reduce(f64::min).filter(|bound| bound.is_finite())
    }

    /// Removes these prefixes from the names of the metrics.
    #[must_use]
    pub fn without(mut self, prefixes: &[&str]) -> Page<'a> {
        for Line { name, .. } in &mut self.0 {
            *name = prefixes
                .iter()
                .find_map(|prefix| name.strip_prefix(prefix))
                .unwrap_or(name);
        }
        self
    }

    /// Splits a combined page by the label `instance`. Without that label, there is one page of an unknown server.
    pub fn by_instance(self) -> BTreeMap<Option<&'a str>, Page<'a>> {
        let mut pages = BTreeMap::<_, Page<'a>>::new();
        for line in self.0 {
            pages
                .entry(line.labels.get("instance"))
                .or_default()
                .0
                .push(line);
        }
        pages
    }
}

/// Returns all values of one metric, without parsing the rest of the page.
pub fn values<'a>(page: &'a str, name: &'a str) -> impl Iterator<Item = (Labels<'a>, f64)> + 'a {
    let lines = page
        .lines()
        .filter(move |line| line.starts_with(name))
        .filter_map(Line::parse);
    lines
        .filter(move |line| line.name == name)
        .map(|line| (line.labels, line.value))
}

/// Returns how often each fault has fired.
pub fn fired(page: &str) -> Vec<FaultCount> {
    let fault = |(labels, fired): (Labels<'_>, f64)| {
        Some(FaultCount {
            fault: labels.get("fault")?.to_string(),
            fired: count(fired),
        })
    };
    values(page, "raftlab_faults_fired_total")
        .filter_map(fault)
        .collect()
}

/// Combines the pages of several servers into one. Every value gets a label `instance`, as Prometheus itself adds it.
pub fn together(pages: &BTreeMap<String, String>) -> String {
    // The format wants all lines of a metric together: its name, its comments and its values.
    let mut families: Vec<(&str, String, String)> = Vec::new();
    for (server, page) in pages {
        let mut at = 0;
        for line in page.lines().filter(|line| !["# EOF", ""].contains(line)) {
            if let Some(name) = line
                .strip_prefix("# ")
                .and_then(|comment| comment.split(' ').nth(1))
            {
                at = families
                    .iter()
                    .position(|(known, ..)| *known == name)
                    .unwrap_or_else(|| {
                        families.push((name, String::new(), String::new()));
                        families.len() - 1
                    });
                if !families[at].1.lines().any(|known| known == line) {
                    families[at].1.extend([line, "\n"]);
                }
            } else if let Some((.., values)) = families.get_mut(at) {
                values.extend([&labelled(line, server), "\n"]);
            }
        }
    }
    families
        .into_iter()
        .map(|(_, comments, values)| comments + &values)
        .collect::<String>()
        + "# EOF\n"
}

/// Adds the label `instance` to a line.
fn labelled(line: &str, server: &str) -> String {
    let (name, value) = line.split_at(line.find(['{', ' ']).unwrap_or(line.len()));
    match value.strip_prefix('{') {
        Some(labels) => format!("{name}{{instance=\"{server}\",{labels}"),
        None => format!("{name}{{instance=\"{server}\"}}{value}"),
    }
}

/// Converts the value of a counter.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a count that is at least 0"
)]
pub fn count(value: f64) -> u64 {
    value.max(0.0).round() as u64
}
