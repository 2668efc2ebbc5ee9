//! Facts about an incident, derived once from the input. The evidence for and against each cause comes from them.

pub mod clocks;
pub mod disk;
pub mod leaders;
pub mod members;
pub mod network;
pub mod planned;
pub mod replication;
pub mod server;
pub mod troubles;

use jiff::Timestamp;
use raftlab_observe::roles::{self, Leadership};
use raftlab_observe::{Sample, Span, System};
use raftlab_units::format::seconds;
use raftlab_units::micros;

use self::disk::Disk;
use self::leaders::{Change, Deposed, Reason};
use self::replication::Backlog;
pub use self::server::Server;
use crate::input::logs::log::LogLine;
use crate::input::{Input, Terms};

/// Heartbeat interval, in microseconds, if the servers do not report theirs.
const HEARTBEAT_US: u64 = 100_000;
/// Time before the first scrape, in microseconds, from which on an event in a log belongs to the incident.
const RECENT_US: u64 = 60_000_000;
/// Time before the first scrape from which on a message states a cause. Servers repeat those at long intervals.
const STATED_US: u64 = 3_600_000_000;
/// Number of lines up to which a log counts as an excerpt. A server writes more than that when it starts.
const EXCERPT_LINES: u64 = 25;

/// Facts about a cluster during the observed time.
#[derive(Default)]
pub struct Facts {
    pub input: Input,
    /// Interval from the first scrape to the last, or that of the logs if no server was scraped.
    pub span: Span,
    pub system: System,
    /// True if the samples show each server's voters, and when it last heard its peers. Otherwise the state of the
    /// network has to be inferred from elections.
    pub sees_peers: bool,
    pub servers: Vec<Server>,
    /// Heartbeat interval of the servers, in microseconds.
    pub heartbeat_us: u64,
    /// Minimum election timeout of the servers, in microseconds.
    pub election_us: u64,
    /// All leaderships, ordered by start.
    pub leaderships: Vec<Leadership>,
    /// Changes from one leader to the next, planned or not, ordered by term.
    pub changes: Vec<Change>,
    /// Periods without a leader, after the first leader was elected. Periods shorter than a heartbeat interval are left
    /// out. Without any leader, the whole observed time.
    pub leaderless: Vec<Span>,
    /// Healthy leaders that were deposed by a higher term.
    pub deposed: Vec<Deposed>,
    /// Writes that waited although nothing was broken.
    pub backlog: Option<Backlog>,
}

/// Data that the evidence about a cause comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Data {
    /// Metrics of the servers, including the leader.
    Metrics,
    /// Metrics or logs of a server while it was the leader.
    Leader,
    /// Voters of a leader.
    Voters,
    /// Number and total duration of fsyncs, from at least two scrapes.
    Fsyncs,
    /// Round-trip times and lost datagrams, or elections from which to infer them.
    Links,
    /// Waiting and rejected requests.
    Queues,
    /// Readings of the servers' clocks.
    Clocks,
    /// Heartbeat interval and election timeout.
    Timeouts,
    /// Logs of the servers.
    Logs,
}

impl Facts {
    /// Derives the facts from the input. Each step builds on those before it.
    pub fn of(input: Input) -> Facts {
        let reported_us = |read: fn(&Sample) -> Option<u64>| {
            input
                .samples
                .iter()
                .filter_map(read)
                .max()
                .filter(|ms| *ms > 0)
                .map(|ms| ms * 1000)
        };
        let scraped = Span::around(input.samples.iter().map(|sample| sample.at_us));
        let times = input.role_changes.iter().map(|change| change.at_us);
        let times = times.chain(input.lines.iter().map(LogLine::at_us));
        let times = times
            .chain(input.logs.iter().map(|log| log.last.at_us))
            .filter(|at_us| *at_us > 0);
        let system = input.system.unwrap_or_default();
        let usual_us = micros(system.profile().election_timeout);
        let mut facts = Facts {
            span: scraped.or(Span::around(times)).unwrap_or_default(),
            system,
            sees_peers: input.samples.iter().any(|sample| sample.voters.is_some()),
            servers: input
                .servers()
                .into_iter()
                .map(|name| Server::of(name, &input))
                .collect(),
            heartbeat_us: reported_us(|sample| sample.heartbeat_ms).unwrap_or(HEARTBEAT_US),
            election_us: reported_us(|sample| sample.election_ms).unwrap_or(usual_us),
            input,
            ..Facts::default()
        };
        facts.update(server::stalled, |server, stalled| {
            server.silences.extend(stalled)
        });
        facts.update(network::unheard, Server::was_isolated_not_silent);
        facts.leaderships = leaders::leaderships(&facts);
        facts.changes = leaders::changes(&facts);
        facts.leaderless = leaders::leaderless(&facts);
        // Ignore short gaps: every change of leader has a moment without one.
        facts
            .leaderless
            .retain(|gap| gap.us() >= facts.heartbeat_us || *gap == facts.span);
        facts.forget_the_past();
        facts.update(Disk::of, |server, disk| server.disk = disk);
        facts.update(network::isolations, |server, found| {
            server.isolations.extend(found)
        });
        facts.update(replication::lags, |server, lags| server.lags = lags);
        for at in 0..facts.changes.len() {
            facts.changes[at].reason =
                planned::reason(&facts, &facts.changes[at]).unwrap_or(Reason::Lost);
        }
        facts.deposed = facts
            .leaderships
            .iter()
            .filter_map(|led| leaders::deposed(&facts, led))
            .collect();
        facts.backlog = replication::backlog(&facts).filter(|_| !facts.sees_clients());
        facts
    }

    /// Drops the elections that only logs show, long before the scrapes.
    fn forget_the_past(&mut self) {
        let since_us = self.since_us(if self.input.checks.is_some() {
            0
        } else {
            RECENT_US
        });
        self.changes
            .retain(|change| change.gap.until_us >= since_us);
        // Without scrapes, the leader may just be a server whose log is missing.
        let has_scrapes = self.has_scrapes();
        self.leaderless
            .retain(|gap| gap.until_us >= since_us && has_scrapes);
    }

    /// Returns the moment that is some time before the first scrape. Without scrapes, all of a log counts.
    fn since_us(&self, before_us: u64) -> u64 {
        if self.has_scrapes() && !self.input.is_recorded {
            self.span.from_us.saturating_sub(before_us)
        } else {
            0
        }
    }

    /// Returns whether there is positive evidence of health: the system's own checks, or a recording of all its voters.
    pub fn is_confirmed(&self) -> bool {
        let is_recorded = self.input.is_recorded && self.sees_peers && self.unseen().is_none();
        self.input.checks.as_ref().map_or(is_recorded, |checks| {
            checks.failed.is_empty() && checks.open.is_empty()
        })
    }

    /// Derives something for each server from the facts so far, and then stores it there.
    fn update<T>(&mut self, derive: fn(&Facts, &Server) -> T, store: fn(&mut Server, T)) {
        let derived: Vec<T> = self
            .servers
            .iter()
            .map(|server| derive(self, server))
            .collect();
        self.servers
            .iter_mut()
            .zip(derived)
            .for_each(|(server, value)| store(server, value));
    }

    /// Returns the data without which metrics rule nothing out, if it is missing.
    fn unseen(&self) -> Option<&'static str> {
        if self.answers().next().is_none() {
            Some("metrics")
        } else if !self.sees_peers
            && self
                .servers
                .iter()
                .all(|server| server.pairs().next().is_none())
        {
            // Counters say nothing until they are compared.
            Some("metrics of a second moment")
        } else {
            // A follower's metrics show that there is a leader, but not whether that leader is healthy.
            (self.leaderships.is_empty() && self.leaderless.is_empty())
                .then_some("the leader's metrics")
        }
    }

    /// Returns the name of this data, if it is missing.
    pub fn lacks(&self, data: Data) -> Option<&'static str> {
        let has =
            |read: fn(&Sample) -> Option<u64>| self.answers().any(|sample| read(sample).is_some());
        let has_trips = has(|sample| {
            sample
                .peers
                .iter()
                .flatten()
                .find_map(|peer| peer.round_trip_us)
        });
        let has_queues =
            has(|sample| sample.rejected) || !self.sees_clients() && has(|sample| sample.pending);
        let has_fsyncs = self.servers.iter().any(|server| server.disk.is_measured);
        let (is_there, name) = match data {
            Data::Metrics => (true, ""),
            Data::Leader => (!self.leaderships.is_empty(), "a period with a leader"),
            Data::Voters => (
                self.sees_peers && !self.leaderships.is_empty(),
                "the voters of a leader",
            ),
            Data::Fsyncs => (has_fsyncs, "the number and duration of fsyncs"),
            Data::Links => (
                !self.sees_peers || has_trips,
                "round-trip times and lost datagrams",
            ),
            Data::Queues => (has_queues, "pending and rejected requests"),
            Data::Clocks => (has(|sample| sample.timers_ms), "the servers' clocks"),
            Data::Timeouts => (has(|sample| sample.election_ms), "the servers' timeouts"),
            Data::Logs => return self.input.logs.is_empty().then_some("logs"),
        };
        self.unseen().or((!is_there).then_some(name))
    }

    /// Returns whether the clients' results are known. Without them, a problem that is over may have done harm.
    pub fn sees_clients(&self) -> bool {
        !self.input.load.is_empty()
    }

    /// Returns whether the input is only a few lines of logs.
    pub fn is_excerpt(&self) -> bool {
        self.input
            .logs
            .iter()
            .all(|log| log.last.number <= EXCERPT_LINES)
            && !self.has_scrapes()
    }

    /// Returns whether any server was scraped, with or without an answer.
    pub fn has_scrapes(&self) -> bool {
        self.servers.iter().any(|server| !server.samples.is_empty())
    }

    /// Returns the answers of all servers.
    pub fn answers(&self) -> impl Iterator<Item = &Sample> {
        self.servers.iter().flat_map(Server::answers)
    }

    /// Returns the recent lines of logs with a message of this cause or event.
    pub fn lines(&self, topic: &'static str) -> impl Iterator<Item = &LogLine> {
        let since_us = self.since_us(RECENT_US);
        self.input
            .lines
            .iter()
            .filter(move |line| line.is(topic) && line.at_us() >= since_us)
    }

    /// Returns the lines with the messages of a cause, if it has not ended. The last words of a server count at any age.
    pub fn current<'a>(&'a self, cause: &'a str) -> impl Iterator<Item = &'a LogLine> {
        let since_us = self.since_us(STATED_US);
        let is_last = |line: &LogLine| {
            let mut logs = self
                .input
                .logs
                .iter()
                .filter(|log| log.server == line.server);
            logs.all(|log| log.last.at_us <= line.at_us() + RECENT_US)
        };
        let lines = self
            .input
            .lines
            .iter()
            .filter(move |line| line.rule.topic == cause && !line.is_over);
        lines.filter(move |line| line.at_us() >= since_us || is_last(line))
    }

    pub fn server(&self, name: &str) -> Option<&Server> {
        self.servers.iter().find(|server| server.name == name)
    }

    /// Returns all servers except one.
    pub fn others<'a>(&'a self, server: &'a Server) -> impl Iterator<Item = &'a Server> {
        self.servers
            .iter()
            .filter(move |other| other.name != server.name)
    }

    /// Returns what `read` selects of each server, together with that server.
    pub fn each<'a, T: 'a>(
        &'a self,
        read: fn(&Server) -> &Vec<T>,
    ) -> impl Iterator<Item = (&'a Server, &'a T)> {
        self.servers
            .iter()
            .flat_map(move |server| read(server).iter().map(move |item| (server, item)))
    }

    /// Returns the leader at a moment.
    pub fn leader_at(&self, at_us: u64) -> Option<&Server> {
        self.server(&roles::leader_at(&self.leaderships, at_us)?.server)
    }

    /// Returns the unplanned changes of leadership, each with the old leader.
    pub fn losses(&self) -> impl Iterator<Item = (&Server, &Change)> {
        let losses = self
            .changes
            .iter()
            .filter(|change| change.reason == Reason::Lost);
        losses.filter_map(|change| Some((self.server(&change.from.server)?, change)))
    }

    /// Returns the changes in which one server lost leadership.
    pub fn losses_of(&self, server: &Server) -> impl Iterator<Item = &Change> {
        self.losses()
            .filter(|(leader, _)| leader.name == server.name)
            .map(|(_, change)| change)
    }

    /// Counts the seconds without a successful operation. A second counts if more than half of it is in `span`.
    pub fn idle_in(&self, span: Span) -> usize {
        let idle = self.input.load.iter().filter(|second| second.done == 0);
        idle.filter(|second| Span::before(second.at_us, 1_000_000).overlap(span).us() > 500_000)
            .count()
    }

    /// Returns the names of the voters at a moment, according to the last leader until then.
    pub fn voters_at(&self, at_us: u64) -> Vec<&str> {
        let leader = self
            .leaderships
            .iter()
            .rfind(|leader| leader.span.from_us <= at_us);
        let reported = leader.and_then(|leader| {
            self.server(&leader.server)?
                .last_answer(at_us)?
                .voters
                .as_ref()
        });
        if let Some(voters) = reported.filter(|voters| !voters.is_empty()) {
            return voters.iter().map(String::as_str).collect();
        }
        // If only one server was scraped, its peers are the others.
        let last = self.answers().last().filter(|_| self.servers.len() == 1);
        let peers = last
            .into_iter()
            .flat_map(|sample| sample.peers.iter().flatten())
            .map(|peer| &*peer.server);
        self.servers
            .iter()
            .map(|server| &*server.name)
            .chain(peers)
            .collect()
    }

    /// Returns the number of servers that are a majority of the voters at the end of the observed time.
    pub fn majority(&self) -> usize {
        self.voters_at(self.span.until_us).len() / 2 + 1
    }

    /// Returns whether a period goes on until the end of the observed time.
    pub fn is_ongoing(&self, span: Span) -> bool {
        span.until_us + self.election_us / 2 >= self.span.until_us
    }

    /// Returns whether a silence means that a voter is down. A server that is joining, or was removed, need not answer.
    pub fn is_down(&self, server: &Server, silence: Span) -> bool {
        let is_voter = self
            .voters_at(self.span.until_us)
            .contains(&server.name.as_str());
        // A server that never answered may only be out of the scraper's reach.
        let peers = self
            .leader_at(self.span.until_us)
            .and_then(|leader| leader.answers().next_back()?.peers.as_ref());
        let is_vouched = peers.is_some_and(|peers| {
            !peers.is_empty() && peers.iter().all(|peer| peer.is_connected == Some(true))
        });
        is_voter
            && !(is_vouched && server.answers().next().is_none())
            && self.is_ongoing(silence)
            && silence.us() > self.election_us
    }

    /// Formats a moment as the time since the first scrape. One that only a log shows gets its date, in UTC.
    pub fn time(&self, at_us: u64) -> String {
        let date = i64::try_from(at_us)
            .ok()
            .and_then(|us| Timestamp::from_microsecond(us).ok());
        match date.filter(|_| {
            !self.input.is_recorded && (!self.has_scrapes() || at_us < self.span.from_us)
        }) {
            Some(_) if at_us == 0 => "an unknown time".into(),
            Some(date) => date.strftime("%F %T").to_string(),
            None => seconds(at_us.saturating_sub(self.span.from_us)),
        }
    }

    /// Formats a period as `from 1.00 s to 2.00 s`, or `from 1.00 s to the end`.
    pub fn period(&self, span: Span) -> String {
        let end = if self.is_ongoing(span) {
            "the end".into()
        } else {
            self.time(span.until_us)
        };
        format!("from {} to {end}", self.time(span.from_us))
    }

    /// Formats a leader as `n1 (term 3)`, or `n1` if terms are not known.
    pub fn leader(&self, Leadership { server, term, .. }: &Leadership) -> String {
        if self.input.terms == Terms::Counted {
            server.clone()
        } else {
            format!("{server} (term {term})")
        }
    }
}

/// Splits a sequence at each `None`, and returns the runs of values in between.
pub fn runs<T>(items: impl Iterator<Item = Option<T>>) -> Vec<Vec<T>> {
    let mut runs = vec![Vec::new()];
    for item in items {
        match (item, runs.last_mut()) {
            (Some(item), Some(run)) => run.push(item),
            _ => runs.push(Vec::new()),
        }
    }
    runs.into_iter().filter(|run| !run.is_empty()).collect()
}

/// Groups values by their keys, in the order in which they first appear. Repeated values are left out.
pub fn grouped<K: PartialEq, V: PartialEq>(
    pairs: impl Iterator<Item = (K, V)>,
) -> Vec<(K, Vec<V>)> {
    let mut groups: Vec<(K, Vec<V>)> = Vec::new();
    for (key, value) in pairs {
        match groups.iter_mut().find(|(known, _)| *known == key) {
            Some((_, values)) if values.contains(&value) => {}
            Some((_, values)) => values.push(value),
            None => groups.push((key, vec![value])),
        }
    }
    groups
}

pub fn median(values: impl Iterator<Item = u64>) -> Option<u64> {
    let mut values: Vec<u64> = values.collect();
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}

/// Formats items as `a, b, c`.
pub fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    items
        .into_iter()
        .map(|item| item.to_string())
        .collect::<Vec<_>>()
        .join(", ")
}
