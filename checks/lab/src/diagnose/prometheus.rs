//! Ranges of metrics from a Prometheus server, queried or exported as JSON.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use raftlab_client::client::{Server, endpoints};
use raftlab_observe::Sample;
use raftlab_units::{Failure, exit};
use serde::Deserialize;

use super::input::Input;
use super::systems::{self, System};
use crate::run::clock::Moment;

/// Time that a query may take.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Time in which a Prometheus server answers the simplest query.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Length of the queried range, if the address does not contain a query.
const RANGE_S: u64 = 30 * 60;

/// Time between two values, if the address does not contain a query.
const STEP_S: u64 = 15;

/// The metrics that a diagnosis reads, as `{__name__=~"…"}`.
const QUERY: &str = "%7B__name__%3D~%22etcd_(server%7Cdisk_wal%7Cnetwork_active)_.%2B%7Cprocess_(cpu%7Cstart).%2B\
                     %7Cconsul_server_isLeader%7Cvault_core_active%7C.%2B_raft_.%2B%22%7D";

/// Labels that belong to a metric. Others describe the scraped target.
const LABELS: [&str; 5] = ["le", "quantile", "Remote", "server_id", "To"];

/// Response to a range query.
#[derive(Deserialize)]
struct Response {
    #[serde(default)]
    error: String,
    data: Option<Data>,
}

#[derive(Deserialize)]
struct Data {
    result: Vec<Curve>,
}

/// A page of metrics: values by name and labels.
type Page = BTreeMap<(String, String), String>;

/// Values of a metric over time.
#[derive(Deserialize)]
struct Curve {
    metric: BTreeMap<String, String>,
    #[serde(default)]
    values: Vec<(f64, String)>,
}

/// Queries a Prometheus server. Without a query in the address, asks for the last 30 minutes.
///
/// # Errors
///
/// Returns an error (exit 69) if the server does not answer, or (exit 65) if it has no metrics about Raft.
pub fn query(url: &str, input: &mut Input) -> Result<(), Failure> {
    let (host, path) = url.split_once("/api/").unwrap_or((url, ""));
    let address = endpoints(host).map_err(|error| Failure::data(format!("{url}: {error}")))?[0];
    let end = Moment::now().unix_us / 1_000_000;
    let default = format!("?query={QUERY}&start={}&end={end}&step={STEP_S}", end - RANGE_S);
    let path = format!("/api/{path}{}", if path.contains('?') { "" } else { &default });
    // Leaking the path is harmless: the program makes only a few queries.
    let text = get(address, path.leak(), TIMEOUT).map_err(|error| {
        let message = format!("{url}: {error}. Pass query, start, end and step, or none of them");
        Failure { exit: exit::UNREACHABLE, message }
    })?;
    input.read.push(format!("a range from {host}"));
    if !url.contains('?') {
        input.missing.push(format!(
            "whatever lasted less than {STEP_S} s: pass the address with its own query, start, end and step"
        ));
    }
    samples(url, &text, input)
}

/// Returns whether the server at this address answers queries like Prometheus.
pub fn is_at(address: SocketAddr) -> bool {
    let answer = get(address, "/api/v1/query?query=1", PROBE_TIMEOUT);
    answer.is_ok_and(|text| text.starts_with("{\"status\":\"success\""))
}

fn get(address: SocketAddr, path: &'static str, timeout: Duration) -> Result<String, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot set up network connections: {error}"))?;
    runtime.block_on(Server::new(address, timeout).get(path)).map_err(|error| error.to_string())
}

/// Adds the samples of a range to `input`. `name` is its file or address.
///
/// # Errors
///
/// Returns an error (exit 65) if the range is damaged, or has no metrics about Raft.
pub fn samples(name: &str, text: &str, input: &mut Input) -> Result<(), Failure> {
    let response: Response = serde_json::from_str(text).map_err(|error| {
        Failure::data(format!("{name}:{}: not a complete answer to a range query: {error}", error.line()))
    })?;
    let curves = response.data.map(|data| data.result).unwrap_or_default();
    // Build one metrics page for each server and time, so that the parser of scraped pages can read them.
    let mut pages = BTreeMap::<String, BTreeMap<u64, Page>>::new();
    for Curve { metric, values } in curves {
        let get = |label: &str| metric.get(label).cloned();
        let (Some(family), Some(server)) = (get("__name__"), get("instance").or_else(|| get("pod"))) else {
            return Err(Failure::data(format!(
                "{name}: a series without __name__ or instance. Export the metrics themselves, without functions: \
                 query={{__name__=~\"etcd_.+|process_.+|.+_raft_.+\"}}"
            )));
        };
        let own = metric.iter().filter(|(label, _)| LABELS.contains(&label.as_str()));
        let labels: Vec<String> = own.map(|(label, value)| format!("{label}=\"{value}\"")).collect();
        let labels = if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
        for (seconds, value) in values {
            let at_us = raftlab_observe::count(seconds * 1e6);
            let page = pages.entry(server.clone()).or_default().entry(at_us).or_default();
            page.insert((family.clone(), labels.clone()), value);
        }
    }
    let times = || pages.values().flat_map(BTreeMap::keys).copied();
    let (Some(first_us), Some(last_us)) = (times().min(), times().max()) else {
        let error = if response.error.is_empty() { "no values in it" } else { &response.error };
        return Err(Failure::data(format!("{name}: {error}. Check the time range and the query")));
    };
    let mut steps: Vec<u64> = pages
        .values()
        .flat_map(|own| own.keys().zip(own.keys().skip(1)))
        .map(|(one, next)| next - one)
        .collect();
    steps.sort_unstable();
    let step_us = steps.get(steps.len() / 2).copied().unwrap_or(last_us - first_us).max(1);
    let known = input.samples.len();
    for (server, pages) in pages {
        let read = |(at_us, page): (&u64, &Page)| {
            let lines = page.iter().map(|((family, labels), value)| format!("{family}{labels} {value}\n"));
            systems::sample(*at_us, &server, &lines.collect::<String>())
        };
        let samples: Vec<(System, Sample)> = pages.iter().filter_map(read).collect();
        // Prometheus scrapes other software, too.
        let Some((system, _)) = samples.first() else { continue };
        input.system = *system;
        let mut before_us = first_us;
        for sample in samples.into_iter().map(|(_, sample)| Some(sample)).chain([None]) {
            // Where a value is missing, the server did not answer.
            let until_us = sample.as_ref().map_or(last_us + step_us / 2, |sample| sample.at_us);
            while until_us.saturating_sub(before_us) > step_us * 7 / 4 {
                before_us += step_us;
                input.samples.push(Sample::silent(before_us, server.clone()));
            }
            before_us = until_us;
            input.samples.extend(sample);
        }
    }
    if input.samples.len() == known {
        return Err(Failure::data(format!(
            "{name}: no metrics of etcd or hashicorp/raft in it. Check the time range and the query"
        )));
    }
    Ok(())
}
