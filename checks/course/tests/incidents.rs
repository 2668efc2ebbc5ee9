//! The incidents at the end of the course: their charts must tell the cause, whatever the seed.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_course::Cancel;
use raftlab_course::incident::{Incident, incident};

const SEEDS: u32 = 40;

/// Returns the values of all lines of a chart, for each time.
fn chart(incident: &Incident, title: &str) -> Vec<Vec<f64>> {
    let mut by_time = BTreeMap::<_, Vec<_>>::new();
    for curve in incident
        .curves
        .iter()
        .filter(|curve| curve.chart.starts_with(title))
    {
        for (at, value) in &curve.points {
            by_time.entry(*at).or_default().extend(*value);
        }
    }
    assert!(by_time.len() > 15, "{title}");
    by_time.into_values().collect()
}

/// Returns the number of samples in which two servers differ by at least `difference`.
fn disagreements(chart: &[Vec<f64>], difference: f64) -> usize {
    let differs = |values: &&Vec<f64>| {
        let exceeds = |high: &f64| values.iter().any(|low| high - low >= difference);
        values.iter().any(exceeds)
    };
    chart.iter().filter(differs).count()
}

/// Returns each cause whose sign the charts show, as the page describes it.
fn signs(incident: &Incident) -> Vec<&'static str> {
    let mut signs = Vec::new();
    if chart(incident, "Slowest writes")
        .concat()
        .iter()
        .any(|ms| *ms > 100.0)
    {
        signs.push("A slow disk");
    }
    if disagreements(&chart(incident, "Voters"), 2.0) > 5 {
        signs.push("A bypassed membership");
    }
    if signs.is_empty() && disagreements(&chart(incident, "Term"), 2.0) > 1 {
        signs.push("No pre-vote");
    }
    if signs.is_empty() {
        signs.push("Nothing");
    }
    signs
}

#[test]
#[ignore = "slow"]
fn the_charts_show_the_sign_of_the_true_cause_and_of_no_other() {
    let mut titles = BTreeSet::new();
    for seed in 0..SEEDS {
        let incident = incident(seed, &Cancel::default()).expect("an incident");
        let cause = incident.causes[incident.cause].name;
        assert_eq!(signs(&incident), [cause], "{}", incident.scenario);

        // The replay opens, and only a bypassed membership breaks a guarantee.
        let verdict = crate::verdict(&crate::play(&incident.scenario));
        assert_eq!(
            verdict.is_some(),
            cause == "A bypassed membership",
            "{}",
            incident.scenario
        );
        titles.insert(cause);
    }
    assert_eq!(titles.len(), 4);
}
