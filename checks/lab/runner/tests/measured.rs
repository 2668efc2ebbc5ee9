//! Measurements: their means, and the cost of reads in the simulator.

use raftlab_runner::record::measured::{Costs, Interval, Measured, Measurement, Sample};
use raftlab_scenario::{Load, Measure};

fn speed(row: &Measurement) -> Interval {
    row.interval(|sample| Some(sample.operations_per_second))
        .unwrap()
}

#[test]
fn measurements_with_equal_parameters_are_pooled() {
    let mut measured = Measured::default();
    assert!(measured.table(100).is_empty());

    // Add four samples. Only the first and the last have the same name and number of clients, so they share a row.
    for (name, clients, operations_per_second) in [
        ("log", 8, 90.0),
        ("index", 8, 200.0),
        ("log", 1, 10.0),
        ("log", 8, 110.0),
    ] {
        let measure = Measure {
            name: name.into(),
            load: Load {
                clients,
                ..Load::default()
            },
        };
        let sample = Sample {
            operations_per_second,
            // The table must round this to 0, and not to -0.
            read_p50_ms: -0.0001,
            ..Sample::default()
        };
        measured.add(measure, sample);
    }

    let rows = measured
        .rows
        .iter()
        .map(|row| (row.name.as_str(), row.load.clients, row.samples.len()));
    assert_eq!(
        rows.collect::<Vec<_>>(),
        [("log", 8, 2), ("index", 8, 1), ("log", 1, 1)]
    );

    // The table has two lines of headings and the three rows. The first row pools 90 and 110: their mean is 100, their
    // standard deviation √200, and half of the confidence interval 12.706 · √200 / √2 = 127 (Student's t at 95 %).
    let table = measured.table(usize::MAX);
    assert!(
        table.len() == 5 && table[2].contains("100 ± 127") && !table[3].contains("-0"),
        "{table:#?}"
    );

    // The table also fits a narrow terminal.
    let narrow = measured.table(80);
    assert!(narrow.iter().all(|line| line.chars().count() <= 80));
}

#[test]
fn a_confidence_interval_follows_students_t_distribution() {
    // Mean 3, standard deviation √2.5, standard error √0.5; t with 4 degrees of freedom is 2.776.
    let Interval { mean, half } = Interval::of(&[1.0, 2.0, 3.0, 4.0, 5.0]).unwrap();
    assert!(
        (mean - 3.0).abs() < 1e-9 && (1.962..1.964).contains(&half.unwrap()),
        "{mean} {half:?}"
    );
    let many = Interval::of(&(0..100).map(|at| f64::from(at % 2)).collect::<Vec<_>>()).unwrap();
    assert!((0.102..0.103).contains(&many.half.unwrap()), "{many:?}");
    assert_eq!(
        Interval::of(&[7.0]),
        Some(Interval {
            mean: 7.0,
            half: None
        })
    );
    assert_eq!(Interval::of(&[]), None);
}

#[test]
#[ignore = "slow"]
fn read_modes_cost_what_theory_predicts() {
    // The scenario measures three read modes under five loads, ten times each. Measured operations stay out of the
    // history, which has only the scenario's first write and last read.
    let record = crate::run(crate::built_in("reads")).record;
    assert_eq!((record.measured.rows.len(), record.history.len()), (15, 2));

    // Every row has ten plausible samples. Their speeds vary, so the confidence interval has a width.
    for row in &record.measured.rows {
        assert!(
            row.samples.len() == 10 && speed(row).half > Some(0.0),
            "{row:?}"
        );
        for sample in &row.samples {
            assert!(
                0.0 < sample.read_p50_ms && sample.read_p50_ms < sample.read_p99_ms,
                "{row:?}"
            );
            assert_eq!(sample.failed, 0, "{row:?}");
            // With writes in the mix, the rounds of reads cannot be counted separately.
            let (_read_share, write_share) = row.load.reads;
            assert_eq!(sample.costs.is_some(), write_share == 0, "{row:?}");
        }
    }

    // In theory, a read through the log costs a round of messages and an fsync, ReadIndex only a round, and a lease
    // nothing. Several clients can share these costs, but a single client pays them in full for each read.
    for clients in [1, 8] {
        let log = mean_costs(&record.measured, "log", clients);
        let index = mean_costs(&record.measured, "index", clients);
        let lease = mean_costs(&record.measured, "lease", clients);

        assert!(
            lease.rounds_per_read < index.rounds_per_read && index.rounds_per_read <= 1.01,
            "rounds: lease {lease:?} index {index:?}"
        );
        assert!(
            lease.rounds_per_read.abs() < 0.01,
            "a lease needs no round: {lease:?}"
        );
        assert!(
            log.fsyncs_per_read > 0.1
                && index.fsyncs_per_read.abs() < 0.01
                && lease.fsyncs_per_read.abs() < 0.01,
            "fsyncs: {log:?} {index:?} {lease:?}"
        );
        assert!(
            clients > 1 || (index.rounds_per_read > 0.9 && log.fsyncs_per_read > 0.9),
            "one client shares no costs: {log:?} {index:?}"
        );
    }
}

/// Returns the mean costs in the read-only measurement with this name and number of clients.
fn mean_costs(measured: &Measured, name: &str, clients: u32) -> Costs {
    let is_wanted = |row: &&Measurement| {
        row.name == name && row.load.reads == (1, 0) && row.load.clients == clients
    };
    let row = measured.rows.iter().find(is_wanted).unwrap();
    let rounds = row.interval(|sample| Some(sample.costs?.rounds_per_read));
    let fsyncs = row.interval(|sample| Some(sample.costs?.fsyncs_per_read));
    Costs {
        rounds_per_read: rounds.unwrap().mean,
        fsyncs_per_read: fsyncs.unwrap().mean,
    }
}
