//! `report.json`: the report for programs. Published fields are never renamed.

use raftlab_observe::{Span, seconds};
use raftlab_units::format::float;
use raftlab_viewer::Verdict;
use serde::{Deserialize, Serialize};

use super::Sources;
use super::configurations::Configuration;
use super::failovers::Failover;
use super::findings::ServerFigures;
use crate::run::measured;
use crate::run::read::FileState;
use raftlab_judge::journals::Figures;

/// Schema of `report.json`.
pub const SCHEMA: &str = "raftlab-lab/1";

#[derive(Serialize, Deserialize)]
pub struct Document {
    pub schema: String,
    /// Version of the program that wrote the report.
    pub version: String,
    /// Name of the scenario. `None` for a cluster that is controlled by hand.
    pub scenario: Option<String>,
    pub on: String,
    pub seed: Option<u64>,
    pub verdict: Verdict,
    pub exit: u8,
    pub says: String,
    pub faults: Vec<FaultLine>,
    pub expectations: Vec<Expectation>,
    pub evidence: String,
    pub command: Option<String>,
    pub seconds: f64,
    pub is_ended: bool,
    pub servers: Vec<ServerLine>,
    pub failovers: Vec<FailoverLine>,
    pub leadership: Leadership,
    pub clients: Clients,
    pub configurations: Vec<ConfigurationLine>,
    /// Results of the scenario's measurements of reads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reads: Option<Vec<measured::Row>>,
    pub validation: Option<Validation>,
    /// Terms and applied entries of each server, and every advance of commitIndex.
    pub figures: Option<Figures>,
    pub linearizability: Option<Linearizability>,
    pub files: Vec<FileLine>,
    pub rerun: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub struct FaultLine {
    name: String,
    fired: u64,
}

#[derive(Serialize, Deserialize)]
pub struct Expectation {
    text: String,
    holds: bool,
    verdict: Verdict,
    says: String,
}

#[derive(Serialize, Deserialize)]
pub struct ServerLine {
    pub server: String,
    pub restarts: usize,
    pub terms_led: Vec<u64>,
    pub led_seconds: f64,
    pub fsync_p50_us: Option<u64>,
    pub fsync_p99_us: Option<u64>,
    pub fsync_max_us: Option<u64>,
    pub rss_first_bytes: Option<u64>,
    pub rss_last_bytes: Option<u64>,
    pub rss_slope_bytes_per_hour: Option<f64>,
    pub cpu_seconds: f64,
    pub commit: Option<u64>,
    pub unanswered: usize,
}

#[derive(Serialize, Deserialize)]
pub struct FailoverLine {
    fault: String,
    cause: String,
    server: String,
    term: u64,
    at_seconds: f64,
    next_leader: Option<String>,
    next_term: Option<u64>,
    took_ms: Option<f64>,
    election_timeouts: Option<f64>,
}

#[derive(Serialize, Deserialize)]
pub struct Leadership {
    /// Time of the first election.
    pub first_at_seconds: Option<f64>,
    pub led_seconds: f64,
    pub longest_without_seconds: f64,
    pub election_timeout_ms: f64,
}

#[derive(Serialize, Deserialize)]
pub struct Clients {
    pub seconds: usize,
    pub done: u64,
    pub failed: u64,
    pub unknown: u64,
    pub done_per_second_max: u64,
    pub seconds_without: usize,
    pub p50_us: Option<u64>,
    pub p99_us: Option<u64>,
    pub p99_max_us: Option<u64>,
    /// Longest time without a successful operation.
    pub longest_without_ms: Option<f64>,
}

#[derive(Serialize, Deserialize)]
pub struct ConfigurationLine {
    since: Option<u64>,
    at_seconds: f64,
    first_at: String,
    term: u64,
    members: String,
    servers: usize,
    quorum: usize,
    tolerates: usize,
    /// Least number of servers that a majority of the previous configuration and one of this one have in common.
    shares_with_previous: Option<usize>,
}

#[derive(Serialize, Deserialize)]
pub struct Validation {
    verdict: Verdict,
    exit: u8,
    lines: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub struct Linearizability {
    verdict: Verdict,
    exit: u8,
    says: String,
    operations: u64,
    writes: u64,
}

#[derive(Serialize, Deserialize)]
pub struct FileLine {
    name: String,
    necessary: bool,
    lines: u64,
    defects: Vec<String>,
    more_defects: usize,
}

/// Returns the text of `report.json`.
///
/// # Panics
///
/// Never: plain data can always be serialized.
pub(super) fn draw(sources: &Sources) -> String {
    let (run, findings, verdict) = (sources.run, sources.findings, sources.verdict);
    let faults = sources.judgements.faults.iter().flatten();
    let configurations =
        findings.configurations.iter().enumerate().map(|(at, own)| configuration(sources, at, own));
    let document = Document {
        schema: SCHEMA.into(),
        version: env!("CARGO_PKG_VERSION").into(),
        scenario: run.document.as_ref().and_then(|own| own.scenario.clone()),
        on: run.document.as_ref().map_or(String::new(), |document| document.on.clone()),
        seed: run.document.as_ref().map(|document| document.seed),
        verdict: verdict.verdict,
        exit: verdict.exit,
        says: verdict.says.clone(),
        faults: faults.map(|own| FaultLine { name: own.fault.clone(), fired: own.fired }).collect(),
        expectations: expectations(sources),
        evidence: sources.dir.display().to_string(),
        command: run.document.as_ref().map(|document| document.command.clone()),
        seconds: run.duration(),
        is_ended: run.is_ended(),
        servers: findings.servers.iter().map(server).collect(),
        failovers: findings.failovers.iter().filter_map(|own| failover(sources, own)).collect(),
        leadership: leadership(sources),
        clients: clients(sources),
        configurations: configurations.collect(),
        reads: run.measured.as_ref().map(|own| own.rows.clone()),
        validation: sources.judgements.validation.as_ref().map(|own| Validation {
            verdict: own.verdict,
            exit: own.exit,
            lines: own.lines.clone(),
        }),
        figures: sources.judgements.validation.as_ref().map(|own| own.figures.clone()),
        linearizability: sources.judgements.linearizability.as_ref().map(|own| Linearizability {
            verdict: own.verdict,
            exit: own.exit,
            says: own.says.clone(),
            operations: own.operations,
            writes: own.writes,
        }),
        files: run.files.iter().map(file).collect(),
        rerun: sources.rerun(),
    };
    serde_json::to_string_pretty(&document).expect("plain data is JSON") + "\n"
}

fn expectations(sources: &Sources) -> Vec<Expectation> {
    let reasons = sources.verdict.reasons.iter();
    let one = |own: &super::Reason| Expectation {
        text: own.what.clone(),
        holds: own.is_good(),
        verdict: own.verdict,
        says: own.says.clone(),
    };
    reasons.map(one).collect()
}

fn server(own: &ServerFigures) -> ServerLine {
    ServerLine {
        server: own.server.clone(),
        restarts: own.restarts,
        terms_led: own.terms_led.clone(),
        led_seconds: seconds(own.led_us),
        fsync_p50_us: own.fsync_p50_us,
        fsync_p99_us: own.fsync_p99_us,
        fsync_max_us: own.fsync_max_us,
        rss_first_bytes: own.rss_first,
        rss_last_bytes: own.rss_last,
        rss_slope_bytes_per_hour: own.rss_slope.map(f64::round),
        cpu_seconds: rounded(own.cpu_seconds),
        commit: own.commit,
        unanswered: own.unanswered,
    }
}

/// Returns a change of leader, if its cause is a fault.
fn failover(sources: &Sources, own: &Failover) -> Option<FailoverLine> {
    let took = own.took_us().map(float);
    Some(FailoverLine {
        fault: sources.run.faults.get(own.fault?)?.verb.clone(),
        cause: own.cause.clone(),
        server: own.server.clone(),
        term: own.term,
        at_seconds: sources.run.seconds(own.at_us),
        next_leader: own.next.as_ref().map(|next| next.server.clone()),
        next_term: own.next.as_ref().map(|next| next.term),
        took_ms: took.map(|us| us / 1e3),
        election_timeouts: took.map(|us| rounded(us / float(sources.findings.election_timeout_us.max(1)))),
    })
}

fn leadership(sources: &Sources) -> Leadership {
    let longest = sources.findings.leaderless.map_or(0, Span::us);
    Leadership {
        first_at_seconds: sources
            .findings
            .leaderships
            .first()
            .map(|own| sources.run.seconds(own.span.from_us)),
        led_seconds: seconds(sources.findings.led_us),
        longest_without_seconds: seconds(longest),
        election_timeout_ms: float(sources.findings.election_timeout_us) / 1e3,
    }
}

fn clients(sources: &Sources) -> Clients {
    let own = &sources.findings.clients;
    Clients {
        seconds: own.seconds,
        done: own.done,
        failed: own.failed,
        unknown: own.unknown,
        done_per_second_max: own.done_max,
        seconds_without: own.idle,
        p50_us: own.p50_us,
        p99_us: own.p99_us,
        p99_max_us: own.p99_max_us,
        longest_without_ms: sources.run.longest_pause_us.map(|us| float(us) / 1e3),
    }
}

fn configuration(sources: &Sources, at: usize, own: &Configuration) -> ConfigurationLine {
    let electorate = own.electorate();
    let before = at.checked_sub(1).and_then(|before| sources.findings.configurations.get(before));
    ConfigurationLine {
        since: own.since,
        at_seconds: sources.run.seconds(own.at_us),
        first_at: own.server.clone(),
        term: own.term,
        members: own.members.clone(),
        servers: own.followed,
        quorum: electorate.quorum(),
        tolerates: electorate.tolerates(),
        shares_with_previous: before.map(|before| before.electorate().min_overlap(&electorate)),
    }
}

fn file(own: &FileState) -> FileLine {
    FileLine {
        name: own.name.clone(),
        necessary: own.is_necessary,
        lines: own.lines,
        defects: own.defects.clone(),
        more_defects: own.more,
    }
}

/// Rounds to three decimals.
fn rounded(value: f64) -> f64 {
    (value * 1000.0).round() / 1000.0
}
