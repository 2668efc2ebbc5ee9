//! Ranges of metrics from a Prometheus server, queried or exported as JSON.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use raftlab_observe::Sample;
use raftlab_observe::metrics::{Page, count};
use raftlab_units::{Failure, exit};
use serde::Deserialize;

use super::live::client::{Client, authority};
use super::live::credentials::Credentials;
use super::{Input, gauges, unix_us};
use crate::facts::median;

/// Time that a query may take.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Path of range queries.
pub const PATH: &str = "/api/v1/query_range";

/// Length of the queried range, if the address does not contain a query.
const RANGE_S: u64 = 30 * 60;

/// Time between two values, if the address does not contain a query.
const STEP_S: u64 = 15;

/// The metrics that a diagnosis reads, as `{__name__=~"…"}`.
const QUERY: &str = "%7B__name__%3D~%22etcd_(server%7Cdisk_wal%7Cnetwork_active%7Cmvcc_db)_.%2B\
                     %7Cetcd_network_peer_sent_.%2B%7Cprocess_(cpu%7Cstart%7Copen%7Cmax).%2B\
                     %7Cconsul_server_isLeader%7Cvault_core_(active%7Cunsealed)%7C.%2B_raft_.%2B%22%7D";

/// Response to a range query.
#[derive(Deserialize)]
struct Response {
    error: Option<String>,
    data: Option<Data>,
}

#[derive(Deserialize)]
struct Data {
    result: Vec<Series>,
}

/// Values of a metric over time.
#[derive(Deserialize)]
struct Series {
    metric: BTreeMap<String, String>,
    #[serde(default)]
    values: Vec<(f64, String)>,
}

impl Input {
    /// Queries a Prometheus server. Without a query in the URL, asks for the last 30 minutes.
    pub(super) fn query(&mut self, url: &str, credentials: &Credentials) -> Result<(), Failure> {
        let (_, path) = url.split_once(authority(url)).unwrap_or_default();
        let mut client = Client::new(url, credentials, TIMEOUT)?;
        client.header = credentials
            .token
            .as_ref()
            .map(|it| ("Authorization".into(), format!("Bearer {it}")));
        let (mut path, end) = (path.to_string(), unix_us(SystemTime::now()) / 1_000_000);
        if !path.contains('?') {
            path = format!(
                "{path}?query={QUERY}&start={}&end={end}&step={STEP_S}",
                end - RANGE_S
            );
            let advice = "pass the address with its own query, start, end and step";
            self.missing
                .push(format!("whatever lasted less than {STEP_S} s: {advice}"));
        }
        let text = client.text(&path).map_err(|problem| Failure {
            exit: exit::UNREACHABLE,
            message: format!(
                "{}: {problem}. Pass query, start, end and step, or none of them",
                client.address
            ),
        })?;
        self.read.push(format!("a range from {}", client.address));
        self.add_range(&text)
            .map_err(|problem| Failure::data(format!("{}: {problem}", client.address)))
    }

    /// Adds the samples of a range.
    pub(super) fn add_range(&mut self, text: &str) -> Result<(), String> {
        let incomplete = |error| format!("not a complete answer to a range query: {error}");
        let Response { error, data } = serde_json::from_str(text).map_err(incomplete)?;
        let pages = pages(data.map(|data| data.result).unwrap_or_default()).ok_or(
            "a series without __name__ or instance. Export the metrics themselves, without functions: \
             query={__name__=~\"etcd_.+|process_.+|.+_raft_.+\"}",
        )?;
        let times = || pages.values().flat_map(BTreeMap::keys).copied();
        let (first_us, last_us) = (times().min().unwrap_or(0), times().max().unwrap_or(0));
        let pairs = pages
            .values()
            .flat_map(|pages| pages.keys().zip(pages.keys().skip(1)));
        let step_us = median(pairs.map(|(one, next)| next - one))
            .unwrap_or(last_us - first_us)
            .max(1);
        let known = self.samples.len();
        for (server, pages) in &pages {
            let samples = pages
                .iter()
                .filter_map(|(at_us, page)| Sample::of_page(*at_us, server, Page::new(page)));
            let samples: Vec<Sample> = samples.collect();
            if let Some((at_us, page)) = pages.last_key_value().filter(|_| !samples.is_empty()) {
                self.add_gauges(*at_us, server.clone(), gauges::findings(&Page::new(page)));
            }
            // Where a value is missing, Prometheus had no answer. Before its first one, the server may not have existed.
            let mut before_us = samples.first().map_or(first_us, |first| first.at_us);
            let end_us = samples.last().map(|_| last_us + step_us / 2);
            for until_us in samples.iter().map(|sample| sample.at_us).chain(end_us) {
                while until_us.saturating_sub(before_us) > step_us * 7 / 4 {
                    before_us += step_us;
                    self.samples.push(Sample::silent(before_us, server.clone()));
                }
                before_us = until_us;
            }
            self.samples.extend(samples);
        }
        if self.samples.len() == known {
            let error = error
                .as_deref()
                .unwrap_or("no metrics of a Raft server in it");
            return Err(format!("{error}. Check the time range and the query"));
        }
        Ok(())
    }
}

/// Restores the pages that Prometheus has scraped, by server and time. `None` if a series lacks its name or server.
fn pages(all: Vec<Series>) -> Option<BTreeMap<String, BTreeMap<u64, String>>> {
    let mut pages = BTreeMap::<String, BTreeMap<u64, String>>::new();
    for Series { metric, values } in all {
        let (name, server) = (
            metric.get("__name__")?,
            metric.get("instance").or(metric.get("pod"))?,
        );
        let labels: Vec<String> = metric
            .iter()
            .map(|(label, value)| format!("{label}={value:?}"))
            .collect();
        for (seconds, value) in values {
            let page = pages
                .entry(server.clone())
                .or_default()
                .entry(count(seconds * 1e6))
                .or_default();
            page.extend([name, "{", &labels.join(","), "} ", &value, "\n"]);
        }
    }
    Some(pages)
}
