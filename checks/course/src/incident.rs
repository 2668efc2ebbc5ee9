//! The end of the course: an incident that the learner diagnoses from its metrics.
//!
//! A seed chooses the cause and the details. The charts show only what monitoring has sampled, and never the faults.

use raftlab_common::format::float;
use raftlab_monitoring::{Sample, Second};
use raftlab_runner::Record;
use raftlab_runner::record::Samples;
use raftlab_scenario::template::fill;
use raftlab_viewer::stream::Curve;
use serde::Serialize;

use crate::{Cancel, Refused, session};

/// A cause from which the learner chooses.
#[derive(Debug, Serialize)]
pub struct Cause {
    /// Name on its button.
    pub name: &'static str,
    /// What the name means.
    meaning: &'static str,
    /// Response to a learner who chooses it wrongly: what the charts would show then.
    otherwise: &'static str,
    /// Titles of the charts that tell it from the other causes, each with what it shows.
    evidence: &'static [(&'static str, &'static str)],
}

/// An incident, with its answer. The page shows the answer last.
#[derive(Debug, Serialize)]
pub struct Incident {
    /// The lines of the dashboard, with times in microseconds since the start.
    pub curves: Vec<Curve>,
    /// All causes.
    pub causes: &'static [Cause],
    /// Position of the true cause among them.
    pub cause: usize,
    /// Time before which nothing unusual has happened, in microseconds.
    pub onset: u64,
    /// Scenario that replays the incident. Its comment says what has happened.
    pub scenario: String,
    /// That comment.
    story: String,
}

const REQUESTS: &str = "Requests per second";
const LEADER: &str = "Who claims to be the leader";
const TERM: &str = "Term";
const FSYNC: &str = "Slowest writes to disk";
const COMMIT: &str = "commitIndex";
const VOTERS: &str = "Voters that each server counts";

const CAUSES: [Cause; 4] = [
    Cause {
        name: "A slow disk",
        meaning: "Writes to a log take far too long.",
        otherwise: "Then some server's writes to disk would have become much slower than before.",
        evidence: &[(
            FSYNC,
            "Writes to disk take many times longer than before, and no other cause does that.",
        )],
    },
    Cause {
        name: "No pre-vote",
        meaning: "A server that was cut off returns, and deposes the leader.",
        otherwise: "Then one server's term would have climbed alone for seconds, until the others jumped up to it.",
        evidence: &[(
            TERM,
            "One server's term climbs alone, and then the others jump up to it. With pre-vote, it would stay flat.",
        )],
    },
    Cause {
        name: "A bypassed membership",
        meaning: "Servers were added by editing files, not through the log.",
        otherwise: "Then the servers would go on disagreeing about the number of voters.",
        evidence: &[
            (
                VOTERS,
                "Some servers count three voters and others five, for good. Through the log, all would have gone from three to four to five.",
            ),
            (
                LEADER,
                "Two servers lead at once, and neither steps down, because each has a majority of the voters that it counts.",
            ),
            (
                TERM,
                "Two groups stay in different terms, and the one in the older term goes on working as if it were the cluster.",
            ),
        ],
    },
    Cause {
        name: "Nothing",
        meaning: "The cluster is healthy, whatever has changed.",
        otherwise: "Then all disks would stay fast, and the servers would agree about the term and the voters.",
        evidence: &[
            (
                LEADER,
                "One server leads at a time. A gap of one sample only means that it was taken during a handover.",
            ),
            (
                TERM,
                "The servers agree about the term, and no term climbs alone.",
            ),
            (FSYNC, "All disks stay fast."),
            (
                COMMIT,
                "All servers commit the same entries at the same pace.",
            ),
            (VOTERS, "The servers agree about the voters."),
        ],
    },
];

/// For each cause, the templates of its scenarios. An empty line separates two of them.
const TEMPLATES: [&str; 4] = [
    include_str!("../incidents/slow-disk.txt"),
    include_str!("../incidents/no-pre-vote.txt"),
    include_str!("../incidents/bypassed.txt"),
    include_str!("../incidents/nothing.txt"),
];

/// The line of a template after which the incident begins.
const ONSET: &str = "# onset";

/// Simulates the incident that a seed chooses.
///
/// # Errors
///
/// If the call is cancelled.
pub fn incident(seed: u32, cancel: &Cancel) -> Result<Incident, Refused> {
    // The seed is in the page's address, so its last digit must not give away the cause.
    let choice = crate::hand_in::seed(&seed.to_string());
    let choice = usize::try_from(choice).map_err(Refused::bug)?;
    let cause = choice % CAUSES.len();
    let templates = TEMPLATES[cause].replace('\r', "");
    let templates: Vec<_> = templates.trim().split("\n\n").collect();
    let template = templates[choice / CAUSES.len() % templates.len()];

    let text = format!("{}\nseed {seed}\n", fill(template, seed.into()));
    let (calm, _) = text.split_once(ONSET).unwrap_or_default();
    let calm_steps = session::parse(calm)?.statements.len();

    let scenario = session::parse(&text)?;
    let run = session::simulate(&scenario, Samples::Status, cancel, async |cluster| {
        cluster.finish()
    })?;
    Ok(Incident {
        curves: dashboard(&run.record),
        causes: &CAUSES,
        cause,
        onset: run.record.steps[calm_steps - 1].until_us,
        story: scenario.about.replace('\n', " "),
        scenario: text,
    })
}

fn dashboard(record: &Record) -> Vec<Curve> {
    // The run ends in the middle of a second, whose count would look like a drop.
    let load = &record.monitoring.load;
    let whole_seconds = &load[..load.len().saturating_sub(1)];
    let of_clients = |name: &str, read: fn(&Second) -> u64| {
        let seconds = whole_seconds.iter();
        let points = seconds.map(|second| (second.at_us, Some(float(read(second)))));
        Curve {
            chart: REQUESTS.into(),
            name: name.into(),
            unit: String::new(),
            points: points.collect(),
        }
    };
    let mut curves = vec![
        of_clients("succeeded", |second| second.done),
        of_clients("failed or timed out", |second| {
            second.failed + second.unknown
        }),
    ];

    let mut add_chart = |chart: &str, unit: &str, read: fn(&Sample) -> Option<f64>| {
        for name in record.server_names() {
            let samples = record.monitoring.samples.iter();
            let own = samples.filter(|sample| sample.server == name);
            curves.push(Curve {
                points: own.map(|sample| (sample.at_us, read(sample))).collect(),
                chart: chart.into(),
                name,
                unit: unit.into(),
            });
        }
    };
    add_chart(LEADER, "", |sample| sample.is_leader().then_some(1.0));
    add_chart(TERM, "", |sample| sample.term.map(float));
    add_chart(FSYNC, "ms", |sample| {
        Some(float(sample.fsync_p99_us?) / 1000.0)
    });
    add_chart(COMMIT, "", |sample| sample.commit.map(float));
    add_chart(VOTERS, "", |sample| {
        // A server that is still joining knows no voters.
        let voters = sample.voters.as_ref()?.len() as u64;
        (voters > 0).then(|| float(voters))
    });
    curves
}
