//! Ranges of metrics from a Prometheus server, queried or exported as JSON.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use raftlab_client::client::{Server, endpoints};
use raftlab_observe::Sample;
use raftlab_observe::metrics::{Page, count};
use raftlab_units::{Failure, exit};
use serde::Deserialize;

use super::{Input, unix_us};
use crate::facts::median;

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

/// Splits addresses into the URLs of Prometheus servers, and the other addresses.
pub async fn partition(addresses: Vec<SocketAddr>) -> (Vec<String>, Vec<SocketAddr>) {
    let (mut urls, mut others) = (Vec::new(), Vec::new());
    for address in addresses {
        let answer = Server::new(address, PROBE_TIMEOUT).get("/api/v1/query?query=1").await;
        if answer.is_ok_and(|text| text.starts_with("{\"status\":\"success\"")) {
            urls.push(format!("http://{address}/api/v1/query_range"));
        } else {
            others.push(address);
        }
    }
    (urls, others)
}

impl Input {
    /// Queries Prometheus servers. Without a query in the URL, asks for the last 30 minutes.
    pub(super) async fn query(&mut self, urls: impl Iterator<Item = &String>) -> Result<(), Failure> {
        for url in urls {
            let (host, path) = url.split_once("/api/").unwrap_or((url, ""));
            let address = endpoints(host).map_err(|error| Failure::data(format!("{url}: {error}")))?[0];
            let (mut path, end) = (format!("/api/{path}"), unix_us(SystemTime::now()) / 1_000_000);
            if !path.contains('?') {
                path = format!("{path}?query={QUERY}&start={}&end={end}&step={STEP_S}", end - RANGE_S);
                let advice = "pass the address with its own query, start, end and step";
                self.missing.push(format!("whatever lasted less than {STEP_S} s: {advice}"));
            }
            // Leaking the path is harmless: the program makes only a few queries.
            let text = Server::new(address, TIMEOUT).get(path.leak()).await.map_err(|error| Failure {
                exit: exit::UNREACHABLE,
                message: format!("{url}: {error}. Pass query, start, end and step, or none of them"),
            })?;
            self.read.push(format!("a range from {host}"));
            self.add_range(url, &text)?;
        }
        Ok(())
    }

    /// Adds the samples of a range. `name` is its file or address.
    pub(super) fn add_range(&mut self, name: &str, text: &str) -> Result<(), Failure> {
        let Response { error, data } = serde_json::from_str(text).map_err(|error| {
            Failure::data(format!("{name}:{}: not a complete answer to a range query: {error}", error.line()))
        })?;
        let pages = pages(data.map(|data| data.result).unwrap_or_default()).ok_or_else(|| {
            Failure::data(format!(
                "{name}: a series without __name__ or instance. Export the metrics themselves, without functions: \
                 query={{__name__=~\"etcd_.+|process_.+|.+_raft_.+\"}}"
            ))
        })?;
        let times = || pages.values().flat_map(BTreeMap::keys).copied();
        let (first_us, last_us) = (times().min().unwrap_or(0), times().max().unwrap_or(0));
        let pairs = pages.values().flat_map(|pages| pages.keys().zip(pages.keys().skip(1)));
        let step_us = median(pairs.map(|(one, next)| next - one)).unwrap_or(last_us - first_us).max(1);
        let known = self.samples.len();
        for (server, pages) in &pages {
            let samples =
                pages.iter().filter_map(|(at_us, page)| Sample::of_page(*at_us, server, Page::new(page)));
            let samples: Vec<Sample> = samples.collect();
            // Where a value is missing, the server did not answer. A target without samples is other software.
            let mut before_us = first_us;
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
            let error = error.as_deref().unwrap_or("no metrics of a Raft server in it");
            return Err(Failure::data(format!("{name}: {error}. Check the time range and the query")));
        }
        Ok(())
    }
}

/// Restores the pages that Prometheus has scraped, by server and time. `None` if a series lacks its name or server.
fn pages(all: Vec<Series>) -> Option<BTreeMap<String, BTreeMap<u64, String>>> {
    let mut pages = BTreeMap::<String, BTreeMap<u64, String>>::new();
    for Series { metric, values } in all {
        let (name, server) = (metric.get("__name__")?, metric.get("instance").or(metric.get("pod"))?);
        let labels: Vec<String> = metric.iter().map(|(label, value)| format!("{label}={value:?}")).collect();
        for (seconds, value) in values {
            let page = pages.entry(server.clone()).or_default().entry(count(seconds * 1e6)).or_default();
            page.extend([name, "{", &labels.join(","), "} ", &value, "\n"]);
        }
    }
    Some(pages)
}
