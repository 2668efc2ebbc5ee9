//! Facts about an incident, derived once from the input. The evidence for and against each cause comes from them.

pub mod clocks;
pub mod disk;
pub mod leaders;
pub mod members;
pub mod network;
pub mod planned;
pub mod replication;
pub mod server;

use raftlab_common::format::seconds;
use raftlab_common::micros;
use raftlab_monitoring::roles::{self, Leadership};
use raftlab_monitoring::{Sample, Span, System};

use self::disk::Disk;
use self::leaders::{Change, Deposed, Reason};
use self::replication::Backlog;
pub use self::server::ServerFacts;
use crate::input::{Input, Terms};

/// Heartbeat interval, in microseconds, if the servers do not report theirs.
const HEARTBEAT_US: u64 = 100_000;

/// Facts about a cluster during the observed time.
#[derive(Default)]
pub struct Facts {
    pub input: Input,
    /// Interval from the first scrape to the last.
    pub span: Span,
    pub system: System,
    /// True if the samples show each server's voters, and when it last heard its peers. Otherwise the state of the
    /// network has to be inferred from elections.
    pub sees_peers: bool,
    pub servers: Vec<ServerFacts>,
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
    /// Metrics of a server while it was the leader.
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
    /// Answers of running servers, with their alarms.
    Alarms,
}

impl Facts {
    /// Derives the facts from the input. Each step builds on those before it.
    pub fn of(input: Input) -> Facts {
        let mut facts = Facts::from_samples(input);

        // Correct the silences first, because a leadership ends when its server falls silent.
        facts.update(server::stalled, |server, stalled| {
            server.silences.extend(stalled);
        });
        // Where a server only seemed silent because it was cut off, replace the silence by an isolation.
        facts.update(network::unheard, ServerFacts::was_isolated_not_silent);

        facts.leaderships = leaders::leaderships(&facts);
        facts.changes = leaders::changes(&facts);
        facts.leaderless = leaders::leaderless(&facts);
        // Ignore gaps shorter than a heartbeat: every change of leader has a moment without one. But keep a gap that
        // covers the whole input, however short, because then no leader was seen at all.
        facts
            .leaderless
            .retain(|gap| gap.us() >= facts.heartbeat_us || *gap == facts.span);
        if facts.servers.is_empty() {
            facts.leaderless.clear();
        }

        // Stalls, isolations and lags are judged against the leader of the moment.
        facts.update(Disk::of, |server, disk| server.disk = disk);
        facts.update(network::isolations, |server, isolations| {
            server.isolations.extend(isolations);
        });
        facts.update(replication::lags, |server, lags| server.lags = lags);

        // Only now that all troubles are known can a change of leadership be called planned.
        for index in 0..facts.changes.len() {
            let reason = planned::reason(&facts, &facts.changes[index]);
            facts.changes[index].reason = reason.unwrap_or(Reason::Lost);
        }
        facts.deposed = facts
            .leaderships
            .iter()
            .filter_map(|leadership| leaders::deposed(&facts, leadership))
            .collect();
        if !facts.sees_clients() {
            facts.backlog = replication::backlog(&facts);
        }
        facts
    }

    /// Creates the facts that need no analysis: the observed time, the servers, and their timeouts.
    fn from_samples(input: Input) -> Facts {
        let times = input.samples.iter().map(|sample| sample.at_us);
        let span = Span::around(times).unwrap_or_default();

        let system = input.system.unwrap_or_default();
        let default_election_us = micros(system.profile().election_timeout);
        let reported_us = |read_ms: fn(&Sample) -> Option<u64>| {
            let ms = input.samples.iter().filter_map(read_ms).max()?;
            (ms > 0).then(|| ms * 1000)
        };

        Facts {
            span,
            system,
            sees_peers: input.samples.iter().any(|sample| sample.voters.is_some()),
            servers: input
                .servers()
                .into_iter()
                .map(|name| ServerFacts::of(name, &input))
                .collect(),
            heartbeat_us: reported_us(|sample| sample.heartbeat_ms).unwrap_or(HEARTBEAT_US),
            election_us: reported_us(|sample| sample.election_ms).unwrap_or(default_election_us),
            input,
            ..Facts::default()
        }
    }

    /// Returns whether there is positive evidence of health: the system's own checks, or a recording of all its voters.
    pub fn is_confirmed(&self) -> bool {
        match &self.input.checks {
            Some(checks) => checks.failed.is_empty() && checks.open.is_empty(),
            None => self.input.is_recorded && self.sees_peers && self.unseen().is_none(),
        }
    }

    /// Derives something for each server from the facts so far, and then stores it there.
    fn update<T>(&mut self, derive: fn(&Facts, &ServerFacts) -> T, store: fn(&mut ServerFacts, T)) {
        let derived: Vec<T> = self
            .servers
            .iter()
            .map(|server| derive(self, server))
            .collect();
        for (server, value) in self.servers.iter_mut().zip(derived) {
            store(server, value);
        }
    }

    /// Returns the name of the basic data that is missing, if any. Without that data, metrics cannot rule out any
    /// cause.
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
        let has_leader = !self.leaderships.is_empty();
        let has_fsyncs = self.servers.iter().any(|server| server.disk.is_measured);
        let has_queues =
            has(|sample| sample.rejected) || !self.sees_clients() && has(|sample| sample.pending);
        let has_trips = has(|sample| {
            let mut peers = sample.peers.iter().flatten();
            peers.find_map(|peer| peer.round_trip_us)
        });

        let (is_there, name) = match data {
            Data::Alarms => return self.input.checks.is_none().then_some("the running servers"),
            Data::Metrics => return self.unseen(),
            Data::Leader => (has_leader, "a period with a leader"),
            Data::Voters => (self.sees_peers && has_leader, "the voters of a leader"),
            Data::Fsyncs => (has_fsyncs, "the number and duration of fsyncs"),
            Data::Links => (
                !self.sees_peers || has_trips,
                "round-trip times and lost datagrams",
            ),
            Data::Queues => (has_queues, "pending and rejected requests"),
            Data::Clocks => (has(|sample| sample.timers_ms), "the servers' clocks"),
            Data::Timeouts => (has(|sample| sample.election_ms), "the servers' timeouts"),
        };
        self.unseen().or((!is_there).then_some(name))
    }

    /// Returns whether the clients' results are known. Without them, a problem that is over may have done harm.
    pub fn sees_clients(&self) -> bool {
        !self.input.load.is_empty()
    }

    /// Returns the answers of all servers.
    pub fn answers(&self) -> impl Iterator<Item = &Sample> {
        self.servers.iter().flat_map(ServerFacts::answers)
    }

    pub fn server(&self, name: &str) -> Option<&ServerFacts> {
        self.servers.iter().find(|server| server.name == name)
    }

    /// Returns all servers except one.
    pub fn others<'a>(&'a self, server: &'a ServerFacts) -> impl Iterator<Item = &'a ServerFacts> {
        self.servers
            .iter()
            .filter(move |other| other.name != server.name)
    }

    /// Returns all items of one list that every server has, such as its silences, each together with its server. `read`
    /// selects the list.
    pub fn each<'a, T: 'a>(
        &'a self,
        read: fn(&ServerFacts) -> &Vec<T>,
    ) -> impl Iterator<Item = (&'a ServerFacts, &'a T)> {
        self.servers
            .iter()
            .flat_map(move |server| read(server).iter().map(move |item| (server, item)))
    }

    /// Returns the leader at a moment.
    pub fn leader_at(&self, at_us: u64) -> Option<&ServerFacts> {
        self.server(&roles::leader_at(&self.leaderships, at_us)?.server)
    }

    /// Returns the unplanned changes of leadership, each with the old leader.
    pub fn losses(&self) -> impl Iterator<Item = (&ServerFacts, &Change)> {
        let losses = self
            .changes
            .iter()
            .filter(|change| change.reason == Reason::Lost);
        losses.filter_map(|change| Some((self.server(&change.from.server)?, change)))
    }

    /// Returns the changes in which one server lost leadership.
    pub fn losses_of(&self, server: &ServerFacts) -> impl Iterator<Item = &Change> {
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
        if let Some(voters) = self.reported_voters(at_us)
            && !voters.is_empty()
        {
            return voters.iter().map(String::as_str).collect();
        }

        // Otherwise every known server counts. If only one was scraped, its peers are the others.
        let mut voters: Vec<&str> = self.servers.iter().map(|server| &*server.name).collect();
        if self.servers.len() == 1
            && let Some(last) = self.answers().last()
        {
            voters.extend(last.peers.iter().flatten().map(|peer| &*peer.server));
        }
        voters
    }

    fn reported_voters(&self, at_us: u64) -> Option<&[String]> {
        let leadership = self
            .leaderships
            .iter()
            .rfind(|leadership| leadership.span.from_us <= at_us)?;
        let answer = self.server(&leadership.server)?.last_answer(at_us)?;
        answer.voters.as_deref()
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
    pub fn is_down(&self, server: &ServerFacts, silence: Span) -> bool {
        let end_us = self.span.until_us;
        let is_voter = self.voters_at(end_us).contains(&server.name.as_str());

        // A server that never answered may only be out of the scraper's reach.
        let leader_peers = self
            .leader_at(end_us)
            .and_then(|leader| leader.answers().next_back()?.peers.as_deref())
            .unwrap_or_default();
        let leader_reaches_all = !leader_peers.is_empty()
            && leader_peers
                .iter()
                .all(|peer| peer.is_connected == Some(true));
        let is_out_of_reach = leader_reaches_all && server.answers().next().is_none();

        is_voter && !is_out_of_reach && self.is_ongoing(silence) && silence.us() > self.election_us
    }

    /// Formats a moment as the time since the first scrape.
    pub fn time(&self, at_us: u64) -> String {
        seconds(at_us.saturating_sub(self.span.from_us))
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
