//! Scrapes live servers for a while.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use raftlab_cli::console::Console;
use raftlab_client::client::Server;
use raftlab_observe::Sample;
use raftlab_units::micros;
use raftlab_units::{Failure, exit};

use super::input::Input;
use super::systems::{self, System};
use crate::cluster::recording::SAMPLES_EVERY_US;
use crate::run::clock::Moment;

/// Timeout of a request. A slower server counts as unreachable.
const TIMEOUT: Duration = Duration::from_millis(500);

/// Time between two scrapes of other systems, whose pages are larger.
const FOREIGN_EVERY: Duration = Duration::from_secs(1);

/// Paths of metrics: raftlab and etcd, Consul, Nomad, Vault.
const PAGES: [&str; 4] = [
    "/metrics",
    "/v1/agent/metrics?format=prometheus",
    "/v1/metrics?format=prometheus",
    "/v1/sys/metrics?format=prometheus",
];

/// Scrapes servers for the given time, and adds the samples to `input`.
///
/// # Errors
///
/// Returns an error (exit 69) if no server answers.
pub fn watch(
    servers: &[SocketAddr],
    lasts: Duration,
    console: &Console,
    input: &mut Input,
) -> Result<(), Failure> {
    let count = format!("{} server{}", servers.len(), if servers.len() == 1 { "" } else { "s" });
    console.note(&format!("scraping {count} for {lasts:?}"));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime =
        runtime.map_err(|error| Failure::io(format!("cannot set up network connections: {error}")))?;
    let samples: Vec<(System, Sample)> = runtime.block_on(async {
        let mut all = tokio::task::JoinSet::new();
        for server in servers {
            all.spawn(follow(*server, lasts));
        }
        all.join_all().await.into_iter().flatten().collect()
    });
    if samples.iter().all(|(_, sample)| !sample.reachable) {
        let names: Vec<String> = servers.iter().map(ToString::to_string).collect();
        let message = format!(
            "no server answers at {}; pass the addresses for clients (--listen-http, etcd: --listen-client-urls)",
            names.join(", ")
        );
        return Err(Failure { exit: exit::UNREACHABLE, message });
    }
    input.read.push(format!("{} samples of {count}", samples.len()));
    input.missing.push("the time before: a live diagnosis shows the current state, not how it began".into());
    for (system, sample) in samples {
        input.system = if system.is_foreign() { system } else { input.system };
        input.samples.push(sample);
    }
    Ok(())
}

/// Scrapes one server repeatedly. Until the server reports its name, its address is used instead.
async fn follow(address: SocketAddr, lasts: Duration) -> Vec<(System, Sample)> {
    let mut server = Server::new(address, TIMEOUT);
    let mut every = tokio::time::interval(Duration::from_micros(SAMPLES_EVERY_US));
    every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let (mut samples, mut name, mut page) = (Vec::new(), address.to_string(), None);
    let (began, start_us) = (Instant::now(), Moment::now().unix_us);
    while began.elapsed() < lasts {
        every.tick().await;
        let at_us = start_us + micros(began.elapsed());
        let was_known = page.is_some();
        samples.push(match scrape(&mut server, at_us, &mut page).await {
            Some((system, sample)) => {
                name.clone_from(&sample.server);
                (system, sample)
            }
            None => (System::Raftlab, Sample::silent(at_us, name.clone())),
        });
        if page.is_some() && !was_known {
            every = tokio::time::interval(FOREIGN_EVERY);
            every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            every.tick().await;
        }
    }
    for (_, sample) in &mut samples {
        sample.server.clone_from(&name);
    }
    samples
}

/// Scrapes a server once. `page` is the path of its metrics, once they turned out to be those of another system.
async fn scrape(
    server: &mut Server,
    at_us: u64,
    page: &mut Option<&'static str>,
) -> Option<(System, Sample)> {
    if page.is_none()
        && let Ok(status) = server.status().await
    {
        let text = server.get(PAGES[0]).await.ok()?;
        return Some((System::Raftlab, Sample::of(at_us, status, &text)));
    }
    let name = server.address().to_string();
    for path in page.map_or_else(|| PAGES.to_vec(), |page| vec![page]) {
        let Ok(text) = server.get(path).await else { continue };
        if let Some(found) = systems::sample(at_us, &name, &text) {
            *page = Some(path);
            return Some(found);
        }
    }
    None
}
