//! One running server: how to talk to it, and what it says while it is watched.
//!
//! A token goes only to the system that it is for. It and the client certificate go only to addresses that the user named,
//! or over TLS that is verified against the user's own authority.

use std::thread;
use std::time::{Instant, SystemTime};

use raftlab_observe::metrics::Page;
use raftlab_observe::{Sample, System};
use raftlab_units::{Failure, micros};

use super::api::{self, ListedMember};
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

/// The clock that all scrapes share. It is monotonic, but shows the time since 1970, as logs do.
#[derive(Clone, Copy)]
pub struct Clock {
    start: Instant,
    start_us: u64,
}

impl Clock {
    pub fn start() -> Clock {
        Clock {
            start: Instant::now(),
            start_us: unix_us(SystemTime::now()),
        }
    }

    fn now_us(self) -> u64 {
        self.start_us + micros(self.start.elapsed())
    }
}

impl Endpoint {
    /// Creates the endpoint at a URL, and finds out what answers there.
    pub fn new(url: &str, tls: Credentials, is_named: bool) -> Result<Endpoint, Failure> {
        let client = Client::new(url, &tls, TIMEOUT)?;
        let system = api::recognize(&client);
        let mut seen = Seen::default();
        seen.note(system.clone());
        // Forget the errors that `recognize` provoked, because most of its requests were meant for other systems.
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

        let is_named = true;

        // The system is not known yet, so try the certificates of each until some are accepted.
        let mut rejected = None;
        for tls in options.for_tls() {
            let found = Endpoint::new(&url, tls, is_named)?;
            match found.system {
                Err(Problem::Tls(..)) => rejected = rejected.or(Some(found)),
                _ if found.seen.silence.is_none() => return Ok(found),
                _ if has_scheme => return Ok(rejected.unwrap_or(found)),
                _ => break,
            }
        }

        // Fall back on plain HTTP only if nothing there spoke TLS.
        match rejected {
            Some(endpoint) => Ok(endpoint),
            None => Endpoint::new(address, Credentials::default(), is_named),
        }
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

    /// Scrapes the server until the time is over, and then runs its own checks.
    pub fn follow(&mut self, system: System, options: &Options, clock: Clock) {
        let interval = system.profile().scrape_interval;
        while self.is_open() {
            let next_scrape = Instant::now() + interval;
            let asked_us = clock.now_us();
            if let Some(mut sample) = self.scrape(system) {
                sample.at_us = clock.now_us();
                self.seen.samples.push(sample);
            } else if let Some(problem) = &self.seen.silence {
                let mut sample = Sample::silent(asked_us, String::new());
                sample.hangs = Some(*problem == Problem::Hangs);
                self.seen.samples.push(sample);
            }

            if clock.start.elapsed() >= options.watch {
                break;
            }
            thread::sleep(next_scrape.saturating_duration_since(Instant::now()));
        }
        if !self.answers() {
            return;
        }

        self.seen.fault = self.first_failed_check(system);
        if self.seen.has_only_json {
            let path = system
                .profile()
                .metrics_path
                .trim_end_matches("?format=prometheus");
            let metrics = self.client.json(path, None).unwrap_or_default();
            self.seen.gauges = gauges::findings(&Page::of(&gauges::of_json(&metrics)));
        }
    }

    /// Runs the parts of the server's own health check until one fails. Notes the requests that it refuses.
    fn first_failed_check(&mut self, system: System) -> Option<&'static Check> {
        for check in &api(system).health {
            match api::ask(&self.client, &check.path) {
                Ok(answer) => {
                    let value = answer.pointer(&check.at);
                    if value.is_some_and(|value| value.to_string().contains(&check.fault)) {
                        return Some(check);
                    }
                }
                Err(problem) => self.seen.refusals.push(problem),
            }
        }
        None
    }

    /// Asks for the status and the metrics. A server that refuses either has still answered.
    fn scrape(&mut self, system: System) -> Option<Sample> {
        let status = match api::status(&self.client, system) {
            Err(problem) if is_mute(&problem) => Ok(Sample::default()),
            result => result,
        };
        let status = self.seen.note(status)?;

        let page = self.metrics_page(system)?;
        let now_us = unix_us(SystemTime::now());
        self.seen.gauges = gauges::findings(&Page::new(&page));

        if system.profile().has_status {
            let document = self.seen.note(api::ask(&self.client, "/status"))?;
            let document = serde_json::from_value(document).ok()?;
            return Some(Sample::of(now_us, document, &page));
        }

        // Where both have a value, the one from the status counts.
        let metrics = Sample::of_page(now_us, "", Page::new(&page)).unwrap_or_default();
        Some(Sample {
            server: self.client.address.clone(),
            reachable: true,
            role: status.role.or(metrics.role),
            term: status.term.or(metrics.term),
            commit: status.commit.or(metrics.commit),
            member_id: status.member_id.or(metrics.member_id.clone()),
            ..metrics
        })
    }

    /// Asks for the metrics in Prometheus' format. The page is empty if the server refuses, and `None` without an answer.
    fn metrics_page(&mut self, system: System) -> Option<String> {
        if self.seen.has_only_json {
            return Some(String::new());
        }
        match self.client.text(system.profile().metrics_path) {
            // HashiCorp's servers have Prometheus' format only if it is turned on.
            Err(Problem::Status(400 | 415, ..)) => {
                self.seen.has_only_json = true;
                Some(String::new())
            }
            Err(problem) if is_mute(&problem) => Some(String::new()),
            result => self.seen.note(result),
        }
    }

    /// Returns whether the server answers, has refused nothing, and has reported no failure of its own.
    pub fn is_healthy(&self) -> bool {
        self.answers()
            && self.seen.refusals.is_empty()
            && self.seen.fault.is_none()
            && self.client.server_errors().is_empty()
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
        let answer = self.seen.samples.iter().find(|sample| sample.reachable);
        answer
            .map_or(&self.client.address, |sample| &sample.server)
            .clone()
    }

    pub fn url(&self) -> String {
        format!("{}://{}", self.client.scheme, self.client.address)
    }

    pub fn is(&self, member: &ListedMember) -> bool {
        self.seen
            .id
            .as_ref()
            .is_some_and(|id| *id == member.id || *id == member.peer)
    }
}

impl Seen {
    /// Records whether a request was answered, refused or met with silence. Returns the request's value, the default
    /// value if the server answered with an error status, and `None` if there was no HTTP answer.
    fn note<T: Default>(&mut self, result: Result<T, Problem>) -> Option<T> {
        self.silence = None;
        let problem = match result {
            Ok(value) => return Some(value),
            Err(problem) => problem,
        };

        let is_answer = matches!(problem, Problem::Status(..));
        if problem.is_silence() {
            self.silence = Some(problem);
        } else if !self.refusals.contains(&problem) {
            self.refusals.push(problem);
        }
        is_answer.then(T::default)
    }
}

/// Returns whether a server runs but has nothing to say. A sealed Vault has no status, and its health check says why. A
/// standby refers to the leader for metrics.
fn is_mute(problem: &Problem) -> bool {
    matches!(problem, Problem::Status(307 | 500 | 503, ..))
}
