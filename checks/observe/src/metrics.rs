//! Metrics in Prometheus' text format: single values, and the pages of several servers combined into one.

use std::collections::{BTreeMap, HashMap};

use raftlab_node::chaos::FaultCount;

/// Returns the value of a metric without labels.
pub fn value(page: &str, name: &str) -> Option<f64> {
    let line = page.lines().find(|line| line.strip_prefix(name).is_some_and(|rest| rest.starts_with(' ')))?;
    line.rsplit(' ').next()?.parse().ok()
}

/// Returns all values of a metric with labels.
pub fn values<'a>(page: &'a str, name: &'a str) -> impl Iterator<Item = (Labels<'a>, f64)> + 'a {
    page.lines().filter_map(move |line| {
        let (labels, value) = line.strip_prefix(name)?.strip_prefix('{')?.rsplit_once('}')?;
        Some((Labels(labels), value.trim().parse().ok()?))
    })
}

/// A metrics page with an index, so that each metric is found quickly by its name.
#[derive(Debug)]
pub struct Page<'a>(HashMap<&'a str, &'a str>);

impl<'a> Page<'a> {
    /// Creates the index of a page. All lines of a metric must be next to each other.
    pub fn new(page: &'a str) -> Page<'a> {
        let mut lines = HashMap::new();
        let mut rest = page;
        while let Some(name) = rest.split(['{', ' ', '\n']).next().filter(|_| !rest.is_empty()) {
            let is_next =
                |line: &&str| line.strip_prefix(name).is_some_and(|rest| rest.starts_with(['{', ' ']));
            let length = rest.split_inclusive('\n').take_while(is_next).map(str::len).sum::<usize>();
            let length = length.max(rest.find('\n').map_or(rest.len(), |end| end + 1));
            let (own, later) = rest.split_at(length);
            lines.insert(name, own);
            rest = later;
        }
        Page(lines)
    }

    /// Returns the value of a metric. If it has labels, they are part of `name`, exactly as on the page.
    pub fn value(&self, name: &str) -> Option<f64> {
        value(self.0.get(name.split('{').next()?)?, name)
    }

    /// Returns the text before `infix` in a metric's name; the shortest, if several metrics contain `infix`.
    pub fn prefix(&self, infix: &str) -> Option<&'a str> {
        self.0.keys().filter_map(|name| Some(name.split_once(infix)?.0)).min_by_key(|prefix| prefix.len())
    }

    /// Returns the upper bound of the bucket with this quantile of a histogram, which is given by its `_bucket` metric.
    /// `None` if it is empty, or the bucket has no upper bound.
    pub fn quantile(&self, buckets: &'a str, share: f64) -> Option<f64> {
        let bound = |labels: Labels<'_>| labels.get("le")?.parse::<f64>().ok();
        let mut all: Vec<(f64, f64)> =
            self.values(buckets).filter_map(|(labels, below)| Some((bound(labels)?, below))).collect();
        all.sort_by(|a, b| a.0.total_cmp(&b.0));
        let total = all.last().map(|(_, total)| *total).filter(|total| *total > 0.0)?;
        all.iter()
            .find(|(_, below)| *below >= total * share)
            .map(|(bound, _)| *bound)
            .filter(|bound| bound.is_finite())
    }

    /// Returns all values of a metric with labels.
    pub fn values(&self, name: &'a str) -> impl Iterator<Item = (Labels<'a>, f64)> + 'a {
        values(self.0.get(name).copied().unwrap_or_default(), name)
    }
}

/// The labels of a value, as written between the braces.
#[derive(Clone, Copy, Debug)]
pub struct Labels<'a>(&'a str);

impl<'a> Labels<'a> {
    /// Returns the value of a label. Server names and kinds contain no quotes.
    pub fn get(self, label: &str) -> Option<&'a str> {
        let mut said = self.0.split(',').filter_map(|pair| pair.split_once('='));
        said.find(|(name, _)| *name == label).map(|(_, value)| value.trim_matches('"'))
    }
}

/// Returns whether a raftlab server has counted an event of this kind since its start: `truncated` or `restored`.
pub fn reports(page: &str, kind: &str) -> bool {
    let name = match kind {
        "truncated" => "raftlab_entries_truncated_total",
        _ => "raftlab_snapshot_installed_total",
    };
    value(page, name).is_some_and(|count| count > 0.0)
}

/// Returns how often each fault has fired.
pub fn fired(page: &str) -> Vec<FaultCount> {
    let count = |line: &str| {
        let (fault, fired) = line.strip_prefix("raftlab_faults_fired_total{fault=\"")?.split_once("\"}")?;
        Some(FaultCount { fault: fault.to_string(), fired: fired.trim().parse().ok()? })
    };
    page.lines().filter_map(count).collect()
}

/// Combines the pages of several servers into one. Every value gets a label `instance`, as Prometheus itself adds it.
pub fn together(pages: &BTreeMap<String, String>) -> String {
    let (mut order, mut families) = (Vec::new(), BTreeMap::<String, (String, String)>::new());
    for (server, page) in pages {
        let mut family = String::new();
        for line in page.lines().filter(|line| *line != "# EOF") {
            if let Some(said) = line.strip_prefix("# ") {
                family = said.split(' ').nth(1).unwrap_or_default().to_string();
                if !families.contains_key(&family) {
                    order.push(family.clone());
                }
                let (about, _) = families.entry(family.clone()).or_default();
                if !about.lines().any(|known| known == line) {
                    about.extend([line, "\n"]);
                }
            } else if !line.is_empty() {
                let (_, values) = families.entry(family.clone()).or_default();
                values.extend([&labelled(line, server), "\n"]);
            }
        }
    }
    let written = order.iter().filter_map(|family| families.get(family));
    let text: String = written.flat_map(|(about, values)| [about.as_str(), values]).collect();
    text + "# EOF\n"
}

/// Splits a combined page into the pages of its servers. Without the label `instance` there is one page, and its server
/// is unknown.
pub fn apart(page: &str) -> Vec<(Option<String>, String)> {
    let mut pages = BTreeMap::<Option<String>, String>::new();
    for line in page.lines().filter(|line| !line.starts_with('#') && !line.is_empty()) {
        let (server, line) = unlabelled(line);
        pages.entry(server).or_default().extend([line.as_str(), "\n"]);
    }
    pages.into_iter().collect()
}

/// Splits the label `instance` from a line.
fn unlabelled(line: &str) -> (Option<String>, String) {
    let labelled = line.split_once("{instance=\"").and_then(|(name, rest)| {
        let (server, rest) = rest.split_once('"')?;
        Some((name, server, rest))
    });
    let Some((name, server, rest)) = labelled else { return (None, line.to_string()) };
    let line = match rest.strip_prefix(',') {
        Some(labels) => format!("{name}{{{labels}"),
        None => format!("{name}{}", rest.trim_start_matches('}')),
    };
    (Some(server.to_string()), line)
}

/// Adds the label `instance` to a line.
fn labelled(line: &str, server: &str) -> String {
    let (name, value) = line.split_at(line.find(['{', ' ']).unwrap_or(line.len()));
    match value.strip_prefix('{') {
        Some(labels) => format!("{name}{{instance=\"{server}\",{labels}"),
        None => format!("{name}{{instance=\"{server}\"}}{value}"),
    }
}
