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
    let mut findings = Vec::new();
    for cause in &TABLE.causes {
        for gauge in &cause.gauges {
            let Some(reading) = measure(page, gauge) else {
                continue;
            };
            let is_too_high = reading.value >= gauge.at_least.unwrap_or(f64::MAX);
            let is_too_low = gauge.at_most.is_some_and(|limit| reading.value <= limit);
            if is_too_high || is_too_low {
                findings.push(Finding {
                    cause: cause.name,
                    server: String::new(),
                    weight: gauge.weight.of(1),
                    text: describe(gauge, reading),
                    is_cumulative: gauge.slower_than.is_some(),
                });
            }
        }
    }
    findings
}

/// The value that a gauge limits.
#[derive(Clone, Copy)]
struct Reading {
    /// The value of the metric, or its share of another one. For a histogram, the share of measurements above the bound.
    value: f64,
    /// The bound of a histogram's bucket, in microseconds. 0 for other metrics.
    bound_us: u64,
}

/// Puts a reading into the words of its gauge.
fn describe(gauge: &Gauge, reading: Reading) -> String {
    let mut value = reading.value;
    let is_share = gauge.of.is_some() || gauge.slower_than.is_some();
    if is_share {
        value *= 100.0;
    }
    // Round a warning's value down, so that servers with nearly the same value get the same text and share one warning.
    if gauge.weight == Weight::Warning {
        value = value.floor();
    }

    let rounded = (value * 100.0).round() / 100.0;
    gauge
        .say
        .replace("{value}", &rounded.to_string())
        .replace("{bound}", &duration(reading.bound_us))
}

/// Reads the value that a gauge limits, if the page has it.
fn measure(page: &Page<'_>, gauge: &Gauge) -> Option<Reading> {
    if let Some(least_s) = gauge.slower_than {
        return slow_share(page, gauge, count(least_s * 1e6));
    }

    // A gauge whose labels have changed keeps its old value under the old labels, so the highest one counts.
    let highest = |ending: &str| {
        let name = page.names().find(|name| name.ends_with(ending))?;
        page.values(name).map(|(_, value)| value).reduce(f64::max)
    };
    let whole = match &gauge.of {
        Some(metric) => highest(metric).filter(|whole| *whole > 0.0)?,
        None => 1.0,
    };
    Some(Reading {
        value: highest(&gauge.metric)? / whole,
        bound_us: 0,
    })
}

/// Finds the highest bucket bound of a histogram that at least the share `gauge.at_least` of the measurements exceed.
/// Bounds below `least_us` are not considered.
fn slow_share(page: &Page<'_>, gauge: &Gauge, least_us: u64) -> Option<Reading> {
    let ending = format!("{}_bucket", gauge.metric);
    let name = page.names().find(|name| name.ends_with(&ending))?;

    // The buckets of all peers are added up.
    let mut buckets = BTreeMap::<u64, f64>::new();
    for (labels, measurements) in page.values(name) {
        let bound_s: f64 = labels.get("le")?.parse().ok()?;
        *buckets.entry(count(bound_s * 1e6)).or_default() += measurements;
    }

    // The highest bucket has all measurements, or nearly all if a pasted page ends early.
    let (_, total) = buckets
        .pop_last()
        .filter(|(_, total)| *total >= MEASUREMENTS_MIN)?;
    buckets
        .into_iter()
        .rev()
        .map(|(bound_us, below)| Reading {
            value: 1.0 - below / total,
            bound_us,
        })
        .find(|reading| reading.bound_us >= least_us && Some(reading.value) >= gauge.at_least)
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
