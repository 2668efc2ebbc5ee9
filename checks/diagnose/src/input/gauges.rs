//! Evidence on a single page of metrics: the limits that the table has for gauges and histograms.

use std::collections::BTreeMap;

use raftlab_observe::metrics::{Page, count};
use raftlab_units::format::duration;
use serde_json::Value;

use super::{Finding, Input};
use crate::table::{Gauge, TABLE, Weight};

/// Least number of measurements from which a mean or a share is taken.
const MEASUREMENTS_MIN: f64 = 5.0;

impl Input {
    /// Notes what a page of a server shows, unless a later page is known.
    pub(super) fn add_gauges(&mut self, at_us: u64, server: String, found: Vec<Finding>) {
        if self
            .gauges
            .get(&server)
            .is_none_or(|(known_us, _)| *known_us <= at_us)
        {
            self.gauges.insert(server, (at_us, found));
        }
    }
}

/// Returns the metrics of a page that are beyond their limits.
pub fn findings(page: &Page<'_>) -> Vec<Finding> {
    let gauges = TABLE
        .causes
        .iter()
        .flat_map(|cause| cause.gauges.iter().map(move |gauge| (cause, gauge)));
    let excesses = gauges.filter_map(|(cause, gauge)| {
        let (value, bound) = measure(page, gauge)?;
        let is_beyond = value >= gauge.at_least.unwrap_or(f64::MAX) || Some(value) <= gauge.at_most;
        let (weight, is_cumulative) = (gauge.weight.of(1), gauge.slower_than.is_some());
        let value = if gauge.of.is_some() || is_cumulative {
            value * 100.0
        } else {
            value
        };
        // Servers with nearly the same value share one warning.
        let value = if gauge.weight == Weight::Warning {
            value.floor()
        } else {
            value
        };
        let text = gauge
            .say
            .replace("{value}", &((value * 100.0).round() / 100.0).to_string())
            .replace("{bound}", &duration(bound));
        is_beyond.then_some(Finding {
            cause: &cause.name,
            server: String::new(),
            weight,
            text,
            is_cumulative,
        })
    });
    excesses.collect()
}

/// Returns the value that a gauge limits. For a histogram, that is the share above the highest bound that enough
/// measurements exceed, and this bound follows in microseconds.
fn measure(page: &Page<'_>, gauge: &Gauge) -> Option<(f64, u64)> {
    let values = |end: &str| {
        Some(
            page.values(page.names().find(|name| name.ends_with(end))?)
                .collect::<Vec<_>>(),
        )
    };
    // A gauge whose labels have changed keeps its old value under the old labels, so the highest one counts.
    let value = |end: &str| {
        values(end)?
            .into_iter()
            .map(|(_, value)| value)
            .reduce(f64::max)
    };
    let Some(least) = gauge.slower_than else {
        let whole = gauge
            .of
            .as_deref()
            .map_or(Some(1.0), value)
            .filter(|whole| *whole > 0.0)?;
        return Some((value(&gauge.metric)? / whole, 0));
    };
    // The buckets of all peers are added up.
    let mut below = BTreeMap::<u64, f64>::new();
    for (labels, value) in values(&format!("{}_bucket", gauge.metric))? {
        *below
            .entry(count(labels.get("le")?.parse::<f64>().ok()? * 1e6))
            .or_default() += value;
    }
    // The highest bucket has all measurements, or nearly all if a pasted page ends early.
    let total = Some(below.pop_last()?.1).filter(|total| *total >= MEASUREMENTS_MIN)?;
    let shares = below
        .into_iter()
        .map(|(us, below)| (1.0 - below / total, us));
    shares
        .rev()
        .find(|(share, bound)| *bound >= count(least * 1e6) && Some(*share) >= gauge.at_least)
}

/// Returns the values in the JSON metrics of Consul, Nomad and Vault, under the names that Prometheus would give them.
/// They cover only ten seconds, so of each timer there is its mean, as `NAME_mean`.
pub fn of_json(metrics: &Value) -> Vec<(String, f64)> {
    let items = |list: &str| metrics[list].as_array().into_iter().flatten();
    let value = |item: &Value, field: &str, suffix: &str| {
        Some((
            item["Name"].as_str()?.replace(['.', '-'], "_") + suffix,
            item[field].as_f64()?,
        ))
    };
    let timers = items("Samples").filter(|timer| timer["Count"].as_f64() >= Some(MEASUREMENTS_MIN));
    let gauges = items("Gauges").filter_map(|gauge| value(gauge, "Value", ""));
    gauges
        .chain(timers.filter_map(|timer| value(timer, "Mean", "_mean")))
        .collect()
}
