//! The end of the course: incidents that the learner diagnoses from their charts, and then remedies.
//!
//! The learner's seed and the incident's number choose a cause, one of its templates, and the details. A template is a
//! scenario in which `$a`, `$b` and `$c` are the first three servers in some order, and `$a` is the one to be named.
//! Comments mark the period of the evidence, and the place of the remedy. No template says which remedy is right: the
//! simulator carries out the learner's choice, and the result is measured.

pub mod causes;
mod dashboard;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use raftlab_runner::Record;
use raftlab_runner::cluster::Cluster;
use raftlab_runner::record::Samples;
use raftlab_scenario::template::fill;
use raftlab_viewer::stream::Curve;
use raftlab_workload::operation::{Action, Outcome};
use serde::Serialize;

use self::causes::{CAUSES, Cause, DO_NOTHING, REMEDIES, Remedy};
use crate::puzzle::Puzzle;
use crate::{Cancel, Refused, seed, session};

/// Number of incidents in a round. It has every cause, and some twice, so that the last cannot be told by elimination.
/// The course tracks the learner's progress through the first round.
pub const ROUND: usize = 8;

// The comments that divide a template.
const EVIDENCE_BEGINS: &str = "# evidence begins";
const EVIDENCE_ENDS: &str = "# evidence ends";
const REMEDY: &str = "# remedy";

/// Line that gives a remedy time to work. The cluster must be healthy from then on.
const SETTLE: &str = "wait 4s # for the remedy to work";

/// The clients for which `$load` stands. They have so many keys that a lost write leaves its key missing.
const LOAD: &str = "load 3 clients reads 0:1 keys 10000 rate 6";

/// A write to the newest leader, which the clients of the load do not find while an older one serves them. In a template,
/// `$writes` stands for four seconds of these.
const WRITE: &str = "put k{1..999999} 1 to leader\nwait 250ms\n";

/// Time by which the learner may miss the evidence, in microseconds. A chart can show a change a second early.
const MARGIN_US: u64 = 1_500_000;

/// An incident up to the moment at which the learner is called, with its diagnosis. Times are microseconds since its start.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Incident {
    /// Lines of the charts.
    #[cfg_attr(test, ts(type = "Curve[]"))]
    pub curves: Vec<Curve>,
    causes: &'static [Cause],
    remedies: &'static [Remedy],
    /// Position of the true cause in [`CAUSES`].
    pub cause: usize,
    /// Server that the learner must name.
    pub server: String,
    /// Period in which the learner must point to the evidence.
    pub evidence: RangeInclusive<u64>,
    /// Time at which a remedy is applied.
    pub now: u64,
    /// Account of what has happened.
    pub story: String,
    /// Whole scenario, without a remedy.
    #[serde(skip)]
    scenario: String,
    #[serde(skip)]
    record: Record,
}

/// The run of an incident with a remedy.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Aftermath {
    /// Lines of the charts, from the start of the incident.
    #[cfg_attr(test, ts(type = "Curve[]"))]
    pub curves: Vec<Curve>,
    /// Effect of the remedy.
    pub effect: Effect,
    /// Number of confirmed writes that are in the store of no running server in the end.
    pub lost_writes: usize,
    /// Scenario that replays the run.
    pub scenario: String,
}

/// Effect of a remedy.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", content = "trouble", rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Effect {
    /// The cluster is healthy, and nothing needless was done to it.
    Right,
    /// The cluster is healthy, but so it is without the remedy.
    Needless,
    /// The cluster is not healthy. The clause says why.
    Useless(String),
}

/// Returns the incidents of the first round.
pub(crate) fn puzzles() -> Vec<Puzzle> {
    let puzzle = |number| Puzzle {
        name: format!("incident-{number}"),
        title: format!("Be on call: incident {number}"),
        lesson: "bypassed",
    };
    (1..=ROUND).map(puzzle).collect()
}

/// Returns the position in [`CAUSES`] of the cause of a learner's incident. Numbers begin at 1.
pub fn cause_of(seed: u64, number: usize) -> usize {
    let position = number.saturating_sub(1);
    let round = position / ROUND;

    // Shuffle a deck with one card for each incident. The offset decides which causes have two cards.
    let mut deck: Vec<_> = (0..ROUND).collect();
    deck.sort_by_key(|card| draw(seed, &format!("round{round}card{card}")));
    let offset = draw(seed, &format!("round{round}"));
    (deck[position % ROUND] + offset) % CAUSES.len()
}

/// Returns a random number that depends only on a seed and on its purpose.
#[expect(clippy::cast_possible_truncation, reason = "a seed has nine digits")]
fn draw(seed: u64, purpose: &str) -> usize {
    seed::from_text(&format!("{seed}{purpose}")) as usize
}

/// Chooses one of the templates of a cause, and fills it in. `servers` take the places of `$a`, `$b` and `$c`.
fn draw_scenario(cause: &Cause, seed: usize, servers: [&str; 3]) -> String {
    // The templates are separated by blank lines. A checkout on Windows may have added carriage returns.
    let templates = cause.templates.replace('\r', "");
    let templates: Vec<_> = templates.split("\n\n").collect();

    // At 250 ms each, 16 writes take the four seconds that `$writes` stands for. They are inserted before `fill`
    // replaces ranges such as `{1..9}` by random numbers, so that each write gets a key of its own.
    let template = templates[seed % templates.len()].replace("$writes\n", &WRITE.repeat(16));
    fill(&template, seed as u64)
        .replace(EVIDENCE_BEGINS, &format!("seed {seed}\n{EVIDENCE_BEGINS}"))
        .replace("$load", LOAD)
        .replace("$a", servers[0])
        .replace("$b", servers[1])
        .replace("$c", servers[2])
}

impl Incident {
    /// Simulates the incident with this number, for the learner with this seed.
    ///
    /// An incident is a run with a hidden fault. From its charts, the learner must name the cause and the server, point
    /// to the time of the evidence, and then choose a remedy.
    ///
    /// # Errors
    ///
    /// If the call is cancelled.
    pub fn new(seed: u64, number: usize, cancel: &Cancel) -> Result<Incident, Refused> {
        let cause = cause_of(seed, number);
        let incident_seed = draw(seed, &format!("incident{number}"));

        // Shuffle the servers, so that any of them can come first. The first is the one that the learner must name.
        let mut servers = ["n1", "n2", "n3"];
        servers.sort_by_key(|server| draw(incident_seed as u64, server));
        let scenario = draw_scenario(&CAUSES[cause], incident_seed, servers);

        // Simulate only up to the place of the remedy, which is the moment at which the learner is called.
        let (past, _) = scenario.split_once(REMEDY).unwrap_or_default();
        let past = session::parse(past)?;
        let run = session::simulate(&past, Samples::Status, cancel, async |cluster| {
            cluster.finish()
        })?;

        // Two comments in the scenario enclose the period in which the charts show the evidence.
        let record = run.record;
        let begins = time_after(EVIDENCE_BEGINS, &scenario, &record)?;
        let ends = time_after(EVIDENCE_ENDS, &scenario, &record)?;
        Ok(Incident {
            curves: dashboard::curves(&record),
            causes: CAUSES,
            remedies: REMEDIES,
            cause,
            server: servers[0].into(),
            evidence: begins - MARGIN_US..=ends + MARGIN_US,
            now: record.end_us,
            story: past.about,
            scenario,
            record,
        })
    }

    /// Carries out the remedy with this position in [`REMEDIES`], and lets the cluster run on.
    ///
    /// # Errors
    ///
    /// If there is no such remedy, or the call is cancelled.
    pub fn apply(&self, remedy: usize, cancel: &Cancel) -> Result<Aftermath, Refused> {
        let chosen = REMEDIES
            .get(remedy)
            .ok_or_else(|| Refused::new("there is no such remedy"))?;
        let lines = format!("{REMEDY}\n{}\n{SETTLE}", self.commands(chosen));
        let scenario = self.scenario.replace(REMEDY, &lines);

        let mut lost = Vec::new();
        let parsed = session::parse(&scenario)?;
        let run = session::simulate(&parsed, Samples::Status, cancel, async |cluster| {
            lost = lost_writes(cluster).await;
            cluster.finish()
        })?;
        let record = &run.record;

        let settled = time_after(SETTLE, &scenario, record)?;
        let effect = if let Err(trouble) = dashboard::check_health(record, settled) {
            Effect::Useless(trouble)
        } else if remedy != DO_NOTHING && self.apply(DO_NOTHING, cancel)?.effect == Effect::Right {
            Effect::Needless
        } else {
            Effect::Right
        };

        let mut curves = dashboard::curves(record);
        curves.push(dashboard::per_second(dashboard::LOST, &lost, record));
        Ok(Aftermath {
            curves,
            effect,
            lost_writes: lost.len(),
            scenario,
        })
    }

    /// Returns the lines that carry out a remedy on this cluster.
    fn commands(&self, remedy: &Remedy) -> String {
        let record = &self.record;
        let newest = dashboard::newest_leader(record).map_or(&self.server, |leader| &leader.server);

        let added = record
            .servers
            .keys()
            .filter(|server| server.0 > record.setup.initial_voters);
        let kill_added: Vec<_> = added.map(|server| format!("try kill {server}")).collect();

        // The command `heal` repairs disks, too. No incident has both a slow disk and a cut link.
        let has_slow_disk = self.scenario.contains("slow-disk");

        remedy
            .commands
            .replace("$reconnect", if has_slow_disk { "" } else { "heal" })
            .replace("$kill-added", &kill_added.join("\n"))
            .replace("$newest", newest)
            .replace("$a", &self.server)
    }
}

/// Returns the time at which the run of a scenario has passed one of its lines, in microseconds.
fn time_after(line: &str, scenario: &str, record: &Record) -> Result<u64, Refused> {
    let passed = scenario.split_inclusive(line).next().unwrap_or_default();
    let steps = session::parse(passed)?.statements.len();
    Ok(record.steps[steps - 1].until_us)
}

/// Returns the times at which those writes were confirmed that no running server has, in microseconds.
async fn lost_writes(cluster: &Cluster) -> Vec<u64> {
    let history = cluster.run.record().history.clone();
    let deleted_keys: BTreeSet<_> = history
        .iter()
        .filter(|request| {
            matches!(
                request.action,
                Action::Delete | Action::Cas { value: None, .. }
            )
        })
        .map(|request| &request.key)
        .collect();

    let servers = cluster.running();
    let mut times = Vec::new();
    'writes: for write in &history {
        let is_confirmed = matches!(write.outcome, Outcome::Done | Outcome::Swapped);
        if !is_confirmed || deleted_keys.contains(&write.key) {
            continue;
        }
        for server in &servers {
            if let Some(Some(_)) = cluster.backend.read(*server, &write.key).await {
                continue 'writes;
            }
        }
        times.extend(write.end_us);
    }
    times
}
