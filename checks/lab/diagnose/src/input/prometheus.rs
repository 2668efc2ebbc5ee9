//! Ranges of metrics from a Prometheus server, queried or exported as JSON.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use raftlab_common::{Failure, exit};
use raftlab_monitoring::metrics::{Page, count};
use raftlab_monitoring::{Sample, Span};
use serde::Deserialize;

use super::live::client::{Client, authority};
use super::live::credentials::Credentials;
use super::{Input, gauges, system_of, unix_us};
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
                     %7Cetcd_network_peer_sent_.%2B%7Cetcd_debugging_server_alarms\
                     %7Cprocess_(cpu%7Cstart%7Copen%7Cmax).%2B%7Craftlab_.%2B%22%7D";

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
        let mut client = Client::new(url, credentials, TIMEOUT)?;
        if let Some(token) = &credentials.token {
            client.authorization = Some(format!("Bearer {token}"));
        }

        let (_, path) = url.split_once(authority(url)).unwrap_or_default();
        let mut path = path.to_string();
        if !path.contains('?') {
            let end = unix_us(SystemTime::now()) / 1_000_000;
            let start = end - RANGE_S;
            path = format!("{path}?query={QUERY}&start={start}&end={end}&step={STEP_S}");
            let advice = "pass the address with its own query, start, end and step";
            self.missing
                .push(format!("whatever lasted less than {STEP_S} s: {advice}"));
        }

        let address = &client.address;
        let text = client.text(&path).map_err(|problem| Failure {
            exit: exit::UNREACHABLE,
            message: format!(
                "{address}: {problem}. Pass query, start, end and step, or none of them"
            ),
        })?;
        self.read.push(format!("a range from {address}"));
        self.add_range(&text)
            .map_err(|problem| Failure::data(format!("{address}: {problem}")))
    }

    /// Adds the samples of a range.
    pub(super) fn add_range(&mut self, text: &str) -> Result<(), String> {
        let incomplete = |error| format!("not a complete answer to a range query: {error}");
        let Response { error, data } = serde_json::from_str(text).map_err(incomplete)?;
        let series = data.map(|data| data.result).unwrap_or_default();
        let pages_by_server = pages(series).ok_or(
            "a series without __name__ or instance. Export the metrics themselves, without \
             functions: query={__name__=~\"etcd_.+|process_.+|raftlab_.+\"}",
        )?;

        // The answer does not state the step of the query, so take the usual time between two values.
        let times = pages_by_server.values().flat_map(BTreeMap::keys).copied();
        let range = Span::around(times).unwrap_or_default();
        let intervals = pages_by_server
            .values()
            .flat_map(|pages| pages.keys().zip(pages.keys().skip(1)))
            .map(|(at_us, next_us)| next_us - at_us);
        let step_us = median(intervals).unwrap_or(range.us()).max(1);

        let samples_before = self.samples.len();
        for (server, pages) in &pages_by_server {
            let samples: Vec<Sample> = pages
                .iter()
                .filter(|(_, page)| system_of(&Page::new(page)).is_some())
                .filter_map(|(at_us, page)| Sample::of_page(*at_us, server, Page::new(page)))
                .collect();
            if !samples.is_empty()
                && let Some((at_us, page)) = pages.last_key_value()
            {
                self.add_gauges(*at_us, server.clone(), gauges::findings(&Page::new(page)));
            }
            for at_us in missed_scrapes(&samples, step_us, range.until_us) {
                self.samples.push(Sample::silent(at_us, server.clone()));
            }
            self.samples.extend(samples);
        }

        if self.samples.len() == samples_before {
            let error = error
                .as_deref()
                .unwrap_or("no metrics of etcd or raftlab in it");
            return Err(format!("{error}. Check the time range and the query"));
        }
        Ok(())
    }
}

/// Returns the times at which a server has no value, because Prometheus had no answer. Times before its first value do
/// not count: the server may not have existed yet.
fn missed_scrapes(samples: &[Sample], step_us: u64, end_us: u64) -> Vec<u64> {
    let mut missed = Vec::new();
    for (index, sample) in samples.iter().enumerate() {
        let next_us = samples
            .get(index + 1)
            .map_or(end_us + step_us / 2, |next| next.at_us);
        let mut at_us = sample.at_us;
        // A scrape was missed if the next value is nearly two steps away, or more.
        while next_us.saturating_sub(at_us) > step_us * 7 / 4 {
            at_us += step_us;
            missed.push(at_us);
        }
    }
    missed
}

/// Restores the pages that Prometheus has scraped, by server and time. `None` if a series lacks its name or server.
fn pages(series: Vec<Series>) -> Option<BTreeMap<String, BTreeMap<u64, String>>> {
    let mut pages = BTreeMap::<String, BTreeMap<u64, String>>::new();
    for Series { metric, values } in series {
        let name = metric.get("__name__")?;
        let server = metric.get("instance").or(metric.get("pod"))?;
        let labels: Vec<String> = metric
            .iter()
            .map(|(label, value)| format!("{label}={value:?}"))
            .collect();

        for (seconds, value) in values {
            let pages_of_server = pages.entry(server.clone()).or_default();
            let page = pages_of_server.entry(count(seconds * 1e6)).or_default();
            page.extend([name, "{", &labels.join(","), "} ", &value, "\n"]);
        }
    }
    Some(pages)
}
