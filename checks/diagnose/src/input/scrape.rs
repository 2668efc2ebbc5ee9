//! Scrapes running servers for a while.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use raftlab_client::client::Server;
use raftlab_observe::metrics::Page;
use raftlab_observe::{Sample, System};
use raftlab_units::{Failure, exit, micros};
use tokio::time::{Instant, sleep_until};

use super::{Input, unix_us};

/// Timeout of a request. A slower server counts as unreachable.
const TIMEOUT: Duration = Duration::from_millis(500);

impl Input {
    /// Scrapes servers for the time `watch`, and adds the samples.
    pub(super) async fn scrape(
        &mut self,
        servers: &[SocketAddr],
        watch: Duration,
        progress: impl Fn(&str),
    ) -> Result<(), Failure> {
        if servers.is_empty() {
            return Ok(());
        }
        let names = servers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        progress(&format!("scraping {names} for {watch:?}"));
        let samples = join_all(servers.iter().map(|server| follow(*server, watch))).await.concat();
        if !samples.iter().any(|sample| sample.reachable) {
            let advice = "pass the addresses for clients (--listen-http, etcd: --listen-client-urls)";
            return Err(Failure {
                exit: exit::UNREACHABLE,
                message: format!("no server answers at {names}; {advice}"),
            });
        }
        self.read.push(format!("{} samples of {names}", samples.len()));
        self.missing
            .push("the time before: a live diagnosis shows the current state, not how it began".into());
        self.samples.extend(samples);
        Ok(())
    }
}

/// Scrapes one server repeatedly. If the server does not report its name, its address is used instead.
async fn follow(address: SocketAddr, watch: Duration) -> Vec<Sample> {
    let mut server = Server::new(address, TIMEOUT);
    let mut paths: Vec<_> = System::ALL.iter().map(|system| system.profile().metrics_path).collect();
    paths.dedup();
    let (mut samples, mut name, mut system) = (Vec::new(), address.to_string(), System::default());
    let (start, start_us) = (Instant::now(), unix_us(SystemTime::now()));
    while start.elapsed() < watch {
        let (now, at_us) = (Instant::now(), start_us + micros(start.elapsed()));
        let sample = scrape(&mut server, at_us, &mut paths).await;
        if let Some(sample) = &sample {
            (name, system) = (sample.server.clone(), sample.system.unwrap_or(system));
        }
        samples.push(sample.unwrap_or(Sample::silent(at_us, String::new())));
        sleep_until(now + system.profile().scrape_interval).await;
    }
    samples.into_iter().map(|sample| Sample { server: name.clone(), ..sample }).collect()
}

/// Scrapes a server once. Of the `paths` at which its metrics may be, only the right one is kept.
async fn scrape(server: &mut Server, at_us: u64, paths: &mut Vec<&'static str>) -> Option<Sample> {
    for path in paths.clone() {
        let text = server.get(path).await.unwrap_or_default();
        let Some(sample) = Sample::of_page(at_us, &server.address().to_string(), Page::new(&text)) else {
            continue;
        };
        *paths = vec![path];
        let has_status = sample.system?.profile().has_status;
        return Some(if has_status { Sample::of(at_us, server.status().await.ok()?, &text) } else { sample });
    }
    None
}
