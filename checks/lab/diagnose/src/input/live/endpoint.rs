//! One running server: how to talk to it, and what it says while it is watched.
//!
//! The password and the client certificate go only to addresses that the user named, or over TLS that is verified against
//! the user's own authority.

use std::thread;
use std::time::{Instant, SystemTime};

use raftlab_common::{Failure, micros};
use raftlab_monitoring::metrics::Page;
use raftlab_monitoring::{Role, Sample, System};

use super::api::{self, ListedMember};
use super::client::{Client, Problem, TIMEOUT};
use super::credentials::{Credentials, Options};
use crate::input::{Finding, gauges, unix_us};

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
    /// The ID by which the list of members knows it.
    pub id: Option<String>,
    pub samples: Vec<Sample>,
    pub gauges: Vec<Finding>,
    /// Requests that it refused, or that failed for want of TLS.
    pub refusals: Vec<Problem>,
    /// The reason why the latest request had no answer.
    pub silence: Option<Problem>,
    /// True if it fails its own health check.
    pub has_fault: bool,
    pub alarms: Vec<Finding>,
}

/// The clock that all scrapes share. It is monotonic, but shows the time since 1970, as Prometheus does.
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
        // Forget the errors that `recognize` provoked, because one of its requests was meant for Prometheus.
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
    /// TLS is tried first, because plain HTTP at a TLS port would leave an error in the server's log.
    pub fn find(address: &str, options: &Options) -> Result<Endpoint, Failure> {
        let is_named = true;
        let credentials = options.all_credentials();
        if address.contains("://") {
            return Endpoint::new(address, credentials, is_named);
        }

        let over_tls = Endpoint::new(&format!("https://{address}"), credentials, is_named)?;
        if over_tls.seen.silence.is_none() {
            Ok(over_tls)
        } else {
            Endpoint::new(address, Credentials::default(), is_named)
        }
    }

    /// Logs in, if the password may go to this server, and learns its ID.
    pub fn enter(&mut self, system: System, options: &Options) {
        let Credentials { user, cacert, .. } = options.all_credentials();
        let is_verified = self.client.scheme == "https" && self.tls.cacert.is_some();
        let lacks_expected_tls = self.is_guessed && cacert.is_some();
        let is_trusted = is_verified || self.is_named && !lacks_expected_tls;

        if let Some(user) = user
            && system == System::Etcd
            && is_trusted
            && self.is_open()
        {
            self.seen.note(api::log_in(&mut self.client, &user));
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

        if self.answers() {
            let health = api::health(&self.client, system);
            self.seen.has_fault = health.has_fault;
            self.seen.alarms = health.alarms;
            self.seen.refusals.extend(health.problems);
        }
    }

    /// Asks for the metrics, and for the status if the system has one. A server that refuses them has still answered.
    fn scrape(&mut self, system: System) -> Option<Sample> {
        let page = self.seen.note(self.client.text("/metrics"))?;
        let now_us = unix_us(SystemTime::now());
        self.seen.gauges = gauges::findings(&Page::new(&page));

        if system.profile().has_status {
            let document = self.seen.note(self.client.json("/status", None))?;
            let document = serde_json::from_value(document).ok()?;
            return Some(Sample::of(now_us, document, &page));
        }

        Some(Sample {
            server: self.client.address.clone(),
            reachable: true,
            ..Sample::of_page(now_us, "", Page::new(&page)).unwrap_or_default()
        })
    }

    /// Returns whether the server answers, has refused nothing, and has reported no failure of its own.
    pub fn is_healthy(&self) -> bool {
        self.answers()
            && self.seen.refusals.is_empty()
            && !self.seen.has_fault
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

    pub fn role(&self) -> Option<Role> {
        self.last()?.role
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
        self.seen.id.as_ref() == Some(&member.id)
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
