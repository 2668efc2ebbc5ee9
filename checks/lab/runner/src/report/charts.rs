//! The charts of a run with a load: what its clients saw, and the metrics of its servers.

use raftlab_common::format::float;
use raftlab_viewer::stream::Curve;

use crate::monitoring::{Sample, Second};
use crate::record::Record;

/// Maximum number of points in a curve. In a longer curve, each point shows the highest of several values.
const POINTS_MAX: usize = 400;

/// Returns the charts of a run. Only a run with a load has any.
pub fn curves(record: &Record) -> Vec<Curve> {
    if record.monitoring.load.iter().all(Second::is_empty) {
        return Vec::new();
    }
    let mut curves = client_curves(record);
    curves.extend(server_curves(record));
    curves.iter_mut().for_each(thin);
    curves
}

fn client_curves(record: &Record) -> Vec<Curve> {
    const RATE: &str = "Requests per second";
    const LATENCY: &str = "Latency in each second";
    let curve = |chart: &str, name: &str, unit: &str, read: fn(&Second) -> Option<f64>| {
        let point = |second: &Second| (record.since_start(second.at_us), read(second));
        Curve {
            is_flag: false,
            chart: chart.into(),
            name: name.into(),
            unit: unit.into(),
            points: record.monitoring.load.iter().map(point).collect(),
        }
    };

    vec![
        curve(RATE, "done", "", |second| Some(float(second.done))),
        curve(RATE, "failed", "", |second| Some(float(second.failed))),
        curve(RATE, "unknown", "", |second| Some(float(second.unknown))),
        curve(LATENCY, "median", "ms", |second| {
            (second.done > 0).then(|| ms(second.p50_us))
        }),
        curve(LATENCY, "99th percentile", "ms", |second| {
            (second.done > 0).then(|| ms(second.p99_us))
        }),
    ]
}

/// Returns a curve for each server in each chart, unless it never rises above 0.
fn server_curves(record: &Record) -> Vec<Curve> {
    let mut curves = Vec::new();
    let mut add_chart = |chart: &str, unit: &str, read: fn(&Sample) -> Option<f64>| {
        for server in record.server_names() {
            let point = |sample: &Sample| (record.since_start(sample.at_us), read(sample));
            let points: Vec<_> = record.samples_of(&server).map(point).collect();
            if points.iter().any(|(_, value)| *value > Some(0.0)) {
                curves.push(Curve {
                    is_flag: false,
                    chart: chart.into(),
                    name: server,
                    unit: unit.into(),
                    points,
                });
            }
        }
    };

    add_chart("Slowest fsync of the last second", "ms", |sample| {
        sample.fsync_slowest_us.map(ms)
    });
    add_chart("Proposals that wait", "", |sample| {
        sample.pending.map(float)
    });
    add_chart("Term", "", |sample| sample.term.map(float));
    add_chart("Term of the leader", "", |sample| {
        sample.term.filter(|_| sample.is_leader()).map(float)
    });
    curves
}

fn ms(micros: u64) -> f64 {
    float(micros) / 1000.0
}

/// Reduces the number of points in a curve, by keeping the highest value of each group.
fn thin(curve: &mut Curve) {
    let size = curve.points.len().div_ceil(POINTS_MAX).max(1);
    let highest = |points: &[(u64, Option<f64>)]| {
        let values = points.iter().filter_map(|(_, value)| *value);
        (points[0].0, values.reduce(f64::max))
    };
    curve.points = curve.points.chunks(size).map(highest).collect();
}
