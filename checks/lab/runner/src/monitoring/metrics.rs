//! Metrics in Prometheus' text format: a parser, and the pages of several servers combined into one.
//!
//! `prometheus-parse`, the usual library, cuts the value of a label at a comma. It also runs regular expressions on every
//! line, and a run on real servers reads a few values from a page per server every 200 ms.

use std::collections::BTreeMap;
use std::iter;

use raftlab_api::chaos::FaultCount;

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

impl<'a> Line<'a> {
    /// Parses a line. Returns `None` for comments, and for anything else that is not a value.
    fn parse(line: &'a str) -> Option<Line<'a>> {
        let line = line.trim_start();
        if line.starts_with('#') {
            return None;
        }
        let (name, mut rest) = line.split_at(line.find(['{', ' ', '\t'])?);

        let mut labels = Labels("");
        if let Some(inside) = rest.trim_start().strip_prefix('{') {
            // A label's value may contain braces, so only the last label shows where the list ends.
            let after = Labels(inside)
                .iter()
                .last()
                .map_or(inside, |last| last.after);
            rest = after.trim_start_matches([',', ' ']).strip_prefix('}')?;
            labels = Labels(&inside[..inside.len() - after.len()]);
        }

        let value = rest.split_ascii_whitespace().next()?.parse().ok()?;
        Some(Line {
            name,
            labels,
            value,
        })
    }
}

/// One label in a list: `name="value"`.
struct Label<'a> {
    name: &'a str,
    value: &'a str,
    /// The text after the closing quote.
    after: &'a str,
}

impl<'a> Label<'a> {
    /// Parses the label at the start of a text. `None` at the end of the list.
    fn first_in(text: &'a str) -> Option<Label<'a>> {
        let (name, rest) = text.split_once('=')?;
        if name.contains('}') {
            return None;
        }

        // The value ends at the first quote that no backslash escapes.
        let mut is_escaped = false;
        let (value, after) = rest.trim_start().strip_prefix('"')?.split_once(|letter| {
            let is_end = letter == '"' && !is_escaped;
            is_escaped = letter == '\\' && !is_escaped;
            is_end
        })?;

        let name = name.trim_matches([',', ' ']);
        Some(Label { name, value, after })
    }
}

impl<'a> Labels<'a> {
    /// Returns the value of a label. Escapes such as `\"` stay as they are.
    pub fn get(self, label: &str) -> Option<&'a str> {
        Some(self.iter().find(|found| found.name == label)?.value)
    }

    fn iter(self) -> impl Iterator<Item = Label<'a>> {
        iter::successors(Label::first_in(self.0), |label| {
            Label::first_in(label.after)
        })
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

/// A metric with all its lines, which the format wants together.
struct Family<'a> {
    name: &'a str,
    comments: String,
    values: String,
}

/// Combines the `/metrics` pages of several servers, given by server name, into one. Every value gets a label
/// `instance`, as Prometheus itself adds it: `up 1` on the page of n1 becomes `up{instance="n1"} 1`.
pub fn together(pages: &BTreeMap<String, String>) -> String {
    // The format requires the values of a metric family to stand together, below one copy of the family's comments. So
    // the pages are regrouped by family instead of being concatenated.
    let mut families: Vec<Family<'_>> = Vec::new();
    for (server, page) in pages {
        // Position in `families` of the family that the latest comment on this page has named.
        let mut current = 0;
        for line in page.lines().filter(|line| !["# EOF", ""].contains(line)) {
            // A comment such as `# TYPE name gauge` starts a family. Any other line is a value of the current family.
            let comment = line.strip_prefix("# ");
            if let Some(name) = comment.and_then(|comment| comment.split(' ').nth(1)) {
                current = find_or_add(&mut families, name);
                // Every server repeats the same comments, so keep each only once.
                let comments = &mut families[current].comments;
                if !comments.lines().any(|comment| comment == line) {
                    comments.extend([line, "\n"]);
                }
            } else if let Some(family) = families.get_mut(current) {
                family.values.extend([&labelled(line, server), "\n"]);
            }
        }
    }

    let mut combined = String::new();
    for family in families {
        combined.extend([family.comments, family.values]);
    }
    combined + "# EOF\n"
}

/// Returns the position of the family with this name. If there is none yet, appends an empty one.
fn find_or_add<'a>(families: &mut Vec<Family<'a>>, name: &'a str) -> usize {
    if let Some(position) = families.iter().position(|family| family.name == name) {
        return position;
    }
    families.push(Family {
        name,
        comments: String::new(),
        values: String::new(),
    });
    families.len() - 1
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
