//! Means over several measurements.

use std::time::Duration;

use raftlab_runner::record::measured::{Interval, Measured, Sample};
use raftlab_scenario::Measure;

fn sample(per_second: f64) -> Sample {
    Sample {
        operations_per_second: per_second,
        read_p50_us: 400.0,
        read_p99_us: 900.0,
        fsync_p50_us: 250.0,
        costs: None,
        failed: 1,
    }
}

#[test]
fn measurements_with_equal_parameters_are_pooled() {
    let measure = |name: &str, reads, clients| Measure {
        name: name.into(),
        reads,
        clients,
        keys: 64,
        lasts: Duration::from_secs(1),
    };
    let mut measured = Measured::default();
    assert_eq!(measured.document(), None);
    measured.add(&measure("log", (1, 1), 8), sample(90.0));
    measured.add(&measure("index", (1, 1), 8), sample(200.0));
    measured.add(&measure("log", (1, 1), 1), sample(10.0));
    measured.add(&measure("log", (1, 1), 8), sample(110.0));
    let document = measured.document().expect("rows");
    let rows: Vec<_> = document.rows.iter().map(|row| (row.name.as_str(), row.clients)).collect();
    assert_eq!(rows, [("log", 8), ("index", 8), ("log", 1)]);
    let first = &document.rows[0];
    let Interval { mean, low, high, n } = first.operations_per_second;
    assert_eq!((mean, n, first.failed), (100.0, 2, 2));
    // The standard deviation is √200, and the confidence interval 12.706 · √200 / √2.
    assert_eq!((low, high), (Some(-27.06), Some(227.06)));
    assert_eq!(first.rounds_per_read, None);
    let table = document.to_string();
    assert!(table.contains("100 ± 127") && table.lines().count() == 4, "{table}");
}

#[test]
fn a_confidence_interval_follows_students_t_distribution() {
    // Mean 3, standard deviation √2.5, standard error √0.5; t with 4 degrees of freedom is 2.776.
    let Interval { mean, low, high, n } = Interval::of([1.0, 2.0, 3.0, 4.0, 5.0]);
    assert_eq!((mean, low, high, n), (3.0, Some(1.037), Some(4.963), 5));
    let many = Interval::of((0..100).map(|at| f64::from(at % 2)));
    assert_eq!((many.mean, many.n), (0.5, 100));
    assert!(many.half().is_some_and(|half| (0.102..0.103).contains(&half)), "{many:?}");
}

#[test]
fn one_sample_has_no_interval_and_zero_is_printed_without_a_sign() {
    assert_eq!(Interval::of([7.0]), Interval { mean: 7.0, low: None, high: None, n: 1 });
    assert_eq!(Interval::of([-0.0001]).mean.to_string(), "0");
    assert_eq!(Interval::of([]).n, 0);
}
