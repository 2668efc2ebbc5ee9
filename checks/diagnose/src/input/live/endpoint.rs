//! One running server: how to talk to it, and what it says while it is watched.
//!
//! A token goes only to the system that it is for. It and the client certificate go only to addresses that the user named,
//! or over TLS that is verified against the user's own authority.

use std::thread;
use std::time::{Instant, SystemTime};

use raftlab_observe::metrics::Page;
use raftlab_observe::{Sample, System};
use raftlab_units::{Failure, micros};

use super::api::{self, Member};
use super::client::{Client, Problem, TIMEOUT};
use super::credentials::{Credentials, Options};
use crate::input::{Finding, gauges, unix_us};
use crate::systems::{Check, api};

/// A server that is watched.
pub struct Endpoint {
    pub client: Client,
    /// The settings for TLS with which it is asked.
    pub tls: Credentials,
    /// True if the user named it, and false if the list of members did.
    pub is_named: bool,
    /// True if the user gave no scheme, so that plain HTTP is only a guess.
    pub is_guessed: bool,
    /// Its system, `None` for Prometheus, or why that is not known.
    pub system: Result<Option<System>, Problem>,
    pub seen: Seen,
}

/// The answers of a server so far.
#[derive(Default)]
pub struct Seen {
    /// The name by which the list of members knows it: an ID, or the address for peers.
    pub id: Option<String>,
    pub samples: Vec<Sample>,
    pub gauges: Vec<Finding>,
    /// Requests that it refused, or that failed for want of TLS.
    pub refusals: Vec<Problem>,
    /// The reason why the latest request had no answer.
    pub silence: Option<Problem>,
    /// True once it has refused to give metrics in Prometheus' format.
    pub has_only_json: bool,
    /// The first part of its own health check that fails.
    pub fault: Option<&'static Check>,
}

impl Endpoint {
    /// Creates the endpoint at a URL, and finds out what answers there.
    pub fn new(url: &str, tls: Credentials, is_named: bool) -> Result<Endpoint, Failure> {
        let (client, mut seen) = (Client::new(url, &tls, TIMEOUT)?, Seen::default());
        let system = api::recognize(&client);
        seen.note(system.clone());
        // Most of those requests were meant for other systems.
        client.server_errors().clear();
        Ok(Endpoint {
            client,
            tls,
            is_named,
            is_guessed: !url.contains("://"),
            system,
            seen,
        })
    }

    /// Finds out how to talk to an address that the user named.
    ///
    /// TLS is tried first: plain HTTP at a TLS port would leave an error in the very log that is diagnosed.
    pub fn find(address: &str, options: &Options) -> Result<Endpoint, Failure> {
        let has_scheme = address.contains("://");
        let url = if has_scheme {
            address.to_string()
        } else {
            format!("https://{address}")
        };
        let mut rejected = None;
        for tls in options.for_tls() {
            let found = Endpoint::new(&url, tls, true)?;
            match found.system {
                Err(Problem::Tls(..)) => rejected = rejected.or(Some(found)),
                _ if found.seen.silence.is_none() => return Ok(found),
                _ if has_scheme => return Ok(rejected.unwrap_or(found)),
                _ => break,
            }
        }
        rejected.map_or_else(|| Endpoint::new(address, Credentials::default(), true), Ok)
    }

    /// Logs in, if credentials may go to this server, and learns its ID.
    pub fn enter(&mut self, system: System, options: &Options) {
        let is_verified = self.client.scheme == "https" && self.tls.cacert.is_some();
        let is_trusted =
            is_verified || self.is_named && !(self.is_guessed && options.expects_tls(system));
        if is_trusted && self.is_open() {
            self.seen.note(api::log_in(
                &mut self.client,
                system,
                options.credentials(system),
            ));
        }
        if self.is_named && self.system.is_ok() {
            // A server of raftlab has a name, and no other ID.
            let sample = self.scrape(system).unwrap_or_default();
            self.seen.id = sample.member_id.or(sample.voters.map(|_| sample.server));
        }
    }

    /// Scrapes the server until the time is over, and then runs its own checks. `clock` is the start, twice.
    pub fn follow(&mut self, system: System, options: &Options, (start, start_us): (Instant, u64)) {
        let profile = system.profile();
        while self.is_open() {
            let asked = start.elapsed();
            let answer = self.scrape(system).map(|one| Sample {
                at_us: start_us + micros(start.elapsed()),
                ..one
            });
            let hangs = self
                .seen
                .silence
                .as_ref()
                .map(|problem| *problem == Problem::Hangs);
            let silent = Sample {
                hangs,
                ..Sample::silent(start_us + micros(asked), String::new())
            };
            self.seen.samples.extend(answer.or(hangs.map(|_| silent)));
            if start.elapsed() >= options.watch {
                break;
            }
            thread::sleep((asked + profile.scrape_interval).saturating_sub(start.elapsed()));
        }
        if !self.answers() {
            return;
        }
        let (client, seen) = (&self.client, &mut self.seen);
        let fault = api(system).health.iter().find(|check| {
            let answer = api::ask(client, &check.path)
                .inspect_err(|problem| seen.refusals.push(problem.clone()));
            answer.is_ok_and(|json| {
                json.pointer(&check.at)
                    .is_some_and(|it| it.to_string().contains(&check.fault))
            })
        });
        seen.fault = fault;
        if seen.has_only_json {
            let metrics = client.json(
                profile.metrics_path.trim_end_matches("?format=prometheus"),
                None,
            );
            seen.gauges =
                gauges::findings(&Page::of(&gauges::of_json(&metrics.unwrap_or_default())));
        }
    }

    /// Asks for the status and the metrics. A server that refuses either has still answered.
    fn scrape(&mut self, system: System) -> Option<Sample> {
        let (client, seen, profile) = (&self.client, &mut self.seen, system.profile());
        // A sealed Vault has no status, and its health check says why. A standby refers to the leader for metrics.
        let is_mute = |problem: &Problem| matches!(problem, Problem::Status(307 | 500 | 503, ..));
        let status = api::status(client, system);
        let status = seen.note(if status.as_ref().is_err_and(is_mute) {
            Ok(Sample::default())
        } else {
            status
        })?;
        let page = match (!seen.has_only_json).then(|| client.text(profile.metrics_path)) {
            // HashiCorp's servers have Prometheus' format only if it is turned on.
            None | Some(Err(Problem::Status(400 | 415, ..))) => None,
            Some(Err(problem)) if is_mute(&problem) => Some(String::new()),
            Some(page) => Some(seen.note(page)?),
        };
        seen.has_only_json = page.is_none();
        let (now_us, page) = (unix_us(SystemTime::now()), page.unwrap_or_default());
        seen.gauges = gauges::findings(&Page::new(&page));
        if profile.has_status {
            let status = serde_json::from_value(seen.note(api::ask(client, "/status"))?).ok()?;
            return Some(Sample::of(now_us, status, &page));
        }
        let metrics = Sample::of_page(now_us, "", Page::new(&page)).unwrap_or_default();
        Some(Sample {
            server: client.address.clone(),
            reachable: true,
            role: status.role.or(metrics.role),
            term: status.term.or(metrics.term),
            commit: status.commit.or(metrics.commit),
            member_id: status.member_id.or(metrics.member_id.clone()),
            ..metrics
        })
    }

    /// Returns false once TLS has failed. Every further attempt would only add an error to the server's log.
    pub fn is_open(&self) -> bool {
        !self
            .seen
            .refusals
            .iter()
            .any(|problem| matches!(problem, Problem::Tls(..) | Problem::Expired))
    }

    /// Returns the latest sample, if the server answered.
    pub fn last(&self) -> Option<&Sample> {
        self.seen.samples.last().filter(|sample| sample.reachable)
    }

    pub fn answers(&self) -> bool {
        self.last().is_some()
    }

    /// Returns the name that the server gives itself, or else its address.
    pub fn name(&self) -> String {
        let own = self.seen.samples.iter().find(|sample| sample.reachable);
        own.map_or(&self.client.address, |sample| &sample.server)
            .clone()
    }

    pub fn url(&self) -> String {
        format!("{}://{}", self.client.scheme, self.client.address)
    }

    pub fn is(&self, member: &Member) -> bool {
        self.seen
            .id
            .as_ref()
            .is_some_and(|id| *id == member.id || *id == member.peer)
    }
}

impl Seen {
    /// Notes how a request went. Returns its value, an empty one if it was refused, and `None` without an answer.
    fn note<T: Default>(&mut self, result: Result<T, Problem>) -> Option<T> {
        self.silence = result
            .as_ref()
            .err()
            .filter(|problem| problem.is_silence())
            .cloned();
        let Err(problem) = result else {
            return result.ok();
        };
        let is_answer = matches!(problem, Problem::Status(..));
        self.refusals
            .extend(Some(problem).filter(|new| !new.is_silence() && !self.refusals.contains(new)));
        is_answer.then(T::default)
    }
}
