//! Evidence on a single page of metrics: alarms, and gauges and histograms that are beyond their limits.

use std::collections::BTreeMap;

use raftlab_common::format::duration;
use raftlab_monitoring::metrics::{Page, count};

use super::{Finding, Input};
use crate::evidence::{DECISIVE, STRONG};
use crate::table::CauseName;

/// Least number of measurements from which a share is taken.
const MEASUREMENTS_MIN: f64 = 5.0;

/// Weight of a finding that is no evidence of a fault, but a sign that one is near.
pub const WARNING: i32 = 0;

/// A limit on the share of slow measurements in a histogram.
struct SlowShare {
    cause: CauseName,
    weight: i32,
    /// End of the histogram's name.
    histogram: &'static str,
    /// Name of the measured operations, in the plural.
    what: &'static str,
    slow_us: u64,
    share: f64,
}

const SLOW_SHARES: [SlowShare; 4] = [
    SlowShare {
        cause: CauseName::SlowDisk,
        weight: DECISIVE,
        histogram: "wal_fsync_duration_seconds",
        what: "fsyncs",
        slow_us: 30_000,
        share: 0.05,
    },
    // Even a few fsyncs of this length delay heartbeats.
    SlowShare {
        cause: CauseName::SlowDisk,
        weight: STRONG,
        histogram: "wal_fsync_duration_seconds",
        what: "fsyncs",
        slow_us: 250_000,
        share: 0.0001,
    },
    SlowShare {
        cause: CauseName::SlowDisk,
        weight: DECISIVE,
        histogram: "backend_commit_duration_seconds",
        what: "database's commits",
        slow_us: 100_000,
        share: 0.05,
    },
    SlowShare {
        cause: CauseName::BadLinks,
        weight: DECISIVE,
        histogram: "peer_round_trip_time_seconds",
        what: "round trips",
        slow_us: 200_000,
        share: 0.1,
    },
];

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

impl Finding {
    /// Creates a finding about the present state of a server that is named later.
    fn now(cause: CauseName, weight: i32, text: String) -> Finding {
        Finding {
            cause,
            server: String::new(),
            weight,
            text,
            is_cumulative: false,
        }
    }

    /// Returns the evidence that one of etcd's alarms gives, if `text` names one that is known.
    pub fn of_alarm(text: &str) -> Option<Finding> {
        let alarms = [
            ("NOSPACE", CauseName::QuotaExceeded),
            ("CORRUPT", CauseName::DataCorrupt),
        ];
        let (alarm, cause) = alarms.into_iter().find(|(alarm, _)| text.contains(alarm))?;
        Some(Finding::now(
            cause,
            DECISIVE,
            format!("the alarm {alarm} is raised"),
        ))
    }
}

/// Returns the metrics of a page that are beyond their limits.
pub fn findings(page: &Page<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    findings.extend(quota(page));
    findings.extend(open_files(page));
    findings.extend(SLOW_SHARES.iter().filter_map(|limit| limit.finding(page)));

    // Only recent versions of etcd have this gauge.
    for (labels, raised) in page.values("etcd_debugging_server_alarms") {
        let alarm = labels.get("alarm_type").filter(|_| raised > 0.0);
        findings.extend(alarm.and_then(Finding::of_alarm));
    }
    findings
}

fn quota(page: &Page<'_>) -> Option<Finding> {
    let used = percent(
        page,
        "mvcc_db_total_size_in_bytes",
        "etcd_server_quota_backend_bytes",
    )?;

    // Rounded down, servers with nearly the same value get the same text, and share one warning.
    let text = format!("the database has {} % of its quota", used.floor());
    if used >= 99.9 {
        Some(Finding::now(CauseName::QuotaExceeded, DECISIVE, text))
    } else {
        let text = format!("{text}, so compact and defragment it before writes fail");
        (used >= 80.0).then(|| Finding::now(CauseName::QuotaExceeded, WARNING, text))
    }
}

fn open_files(page: &Page<'_>) -> Option<Finding> {
    let used = percent(page, "process_open_fds", "process_max_fds")?;
    let text = format!("{} % of the allowed files are open", used.floor());
    (used >= 98.0).then(|| Finding::now(CauseName::TooManyFiles, DECISIVE, text))
}

/// Returns one metric in percent of another. Each is given by the end of its name.
fn percent(page: &Page<'_>, part: &str, whole: &str) -> Option<f64> {
    let value = |ending: &str| {
        let name = page.names().find(|name| name.ends_with(ending))?;
        page.value(name, &[])
    };
    let whole = value(whole).filter(|whole| *whole > 0.0)?;
    Some(100.0 * value(part)? / whole)
}

impl SlowShare {
    /// Describes the highest bound of a bucket that is slow, and that too many measurements exceed.
    fn finding(&self, page: &Page<'_>) -> Option<Finding> {
        let ending = format!("{}_bucket", self.histogram);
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
        let (bound_us, share) = buckets
            .into_iter()
            .rev()
            .map(|(bound_us, below)| (bound_us, 1.0 - below / total))
            .find(|(bound_us, share)| *bound_us >= self.slow_us && *share >= self.share)?;

        let percent = (share * 10_000.0).round() / 100.0;
        let bound = duration(bound_us);
        let text = format!(
            "{percent} % of the {} since the start took over {bound}",
            self.what
        );
        Some(Finding {
            is_cumulative: true,
            ..Finding::now(self.cause, self.weight, text)
        })
    }
}
