//! Facts about an incident, derived once from the input. The evidence for and against each cause comes from them.

use raftlab_observe::roles::{self, Leadership};
use raftlab_observe::{Sample, Second, Span};
use raftlab_units::format::seconds;

use super::clocks::{self, ClockError};
use super::disks::Disk;
use super::elections::{self, Deposed};
use super::frozen;
use super::input::Input;
use super::leaders::{self, Change};
use super::logs::{Kind, Remark};
use super::members::{self, ConcurrentLeaders, Conflict};
use super::network::{self, Isolation, Link};
use super::replication::{self, Backlog, Lag};
use super::series::{Series, Silence};
use super::systems::System;
use crate::run::read::sort_names;

/// Heartbeat interval, in microseconds, if the servers do not report theirs.
const HEARTBEAT_US: u64 = 100_000;
/// Election timeout, in microseconds, if the servers do not report theirs.
const ELECTION_US: u64 = 1_000_000;

/// Facts about a cluster during the observed time.
#[derive(Debug)]
pub struct Facts {
    /// Interval from the first scrape to the last.
    pub span: Span,
    /// Samples of each server, and the periods in which it did not answer.
    pub series: Vec<Series>,
    /// Heartbeat interval of the servers, in microseconds.
    pub heartbeat_us: u64,
    /// Minimum election timeout of the servers, in microseconds.
    pub election_us: u64,
    /// True if servers reported their heartbeat interval and election timeout. Otherwise, missing ones are defaults.
    pub is_timing_said: bool,
    /// All leaderships, ordered by start.
    pub leaderships: Vec<Leadership>,
    /// Changes from one leader to the next, planned or not, ordered by term.
    pub changes: Vec<Change>,
    /// Periods without a leader, after the first leader was elected. Periods shorter than a heartbeat interval are left
    /// out. Without any leader, the whole observed time.
    pub leaderless: Vec<Span>,
    /// Fsyncs of each server's disk.
    pub disks: Vec<Disk>,
    /// Periods in which a server answered its scrapes, but had no contact with the others.
    pub isolations: Vec<Isolation>,
    /// Latency and packet loss of each link, separately for each direction.
    pub links: Vec<Link>,
    /// Healthy leaders that were deposed by a higher term.
    pub deposed: Vec<Deposed>,
    /// Pairs of servers that committed different voters at the same log index.
    pub conflicts: Vec<Conflict>,
    /// Pairs of leaders that committed entries at the same time.
    pub concurrent_leaders: Vec<ConcurrentLeaders>,
    /// Periods in which a server's clock was wrong.
    pub clock_errors: Vec<ClockError>,
    /// The system that the diagnosis is about.
    pub system: System,
    /// True if the servers' real terms are known. Otherwise, each new leadership gets the next number as its term.
    pub has_terms: bool,
    /// Lines of logs that are evidence, ordered by time.
    pub remarks: Vec<Remark>,
    /// Periods in which followers lagged behind. Only for systems that do not report it.
    pub lags: Vec<Lag>,
    /// Writes that waited although nothing was broken. Only for other systems, which provide no results of clients.
    pub backlog: Option<Backlog>,
    /// Results of the clients' operations, one entry per second.
    pub load: Vec<Second>,
}

/// Data that the evidence about a cause comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Data {
    /// Metrics of the servers, including the leader.
    Metrics,
    /// Metrics or logs of a server while it was the leader.
    Leader,
    /// Number and total duration of fsyncs, from at least two scrapes.
    Fsyncs,
    /// Round-trip times and lost datagrams.
    Links,
    /// Waiting and rejected requests.
    Queues,
    /// Readings of the servers' clocks.
    Clocks,
    /// Logs of the servers.
    Logs,
}

impl Facts {
    /// Derives the facts from the input.
    pub fn of(input: &Input) -> Facts {
        let span = observed(input);
        let end_us = span.until_us;
        let mut series: Vec<Series> =
            servers(input).iter().map(|server| Series::of(server, &input.samples)).collect();
        let said = |read: fn(&Sample) -> Option<u64>| input.samples.iter().filter_map(read).max();
        let heartbeat = said(|sample| sample.heartbeat_ms).filter(|ms| *ms > 0);
        let election = said(|sample| sample.election_ms).filter(|ms| *ms > 0);
        let heartbeat_us = heartbeat.map_or(HEARTBEAT_US, |ms| ms * 1000);
        let election_us = election.map_or(ELECTION_US, |ms| ms * 1000);
        let frozen: Vec<_> = series.iter().map(|own| frozen::frozen(own, &series, election_us)).collect();
        for (own, mut frozen) in series.iter_mut().zip(frozen) {
            // A core that waits for its disk looks frozen too, but its fsync counters show the reason.
            let disk = Disk::of(own, heartbeat_us, election_us, |_| None);
            frozen.retain(|silence| {
                disk.slow_in(silence.span, 0).is_none() && !disk.stalled_in(silence.span, 0)
            });
            own.silences.append(&mut frozen);
        }
        let is_foreign = input.system.is_foreign();
        let unheard =
            if is_foreign { network::unheard(&mut series, &input.events, election_us) } else { Vec::new() };
        let leaderships = leaders::leaderships(input, &series, end_us);
        let changes = leaders::changes(&leaderships, &series, &input.events);
        let leads = |at_us: u64| roles::leader_at(&leaderships, at_us);
        let said_leader = |at_us: u64| {
            let leader = leads(at_us)?;
            series.iter().find(|own| own.server == leader.server)?.at(at_us)
        };
        let disks: Vec<Disk> =
            series.iter().map(|own| Disk::of(own, heartbeat_us, election_us, said_leader)).collect();
        let leader = |at_us| leads(at_us).map(|own| own.server.clone());
        let mut isolations = network::isolations(&series, election_us, is_foreign, leader);
        isolations.extend(unheard);
        let lags = if is_foreign { replication::lags(&series, election_us, leader) } else { Vec::new() };
        // A server with a slow disk loses contact again and again, however good its links are.
        let is_slow = |server: &str| disks.iter().any(|disk| disk.server == server && !disk.slow.is_empty());
        let flickers = |server: &str| network::flickers(&isolations, server).is_some() && !is_slow(server);
        let links = network::links(&series, &isolations, flickers);
        let mut deposed = elections::deposed(&leaderships, &series, &input.events, election_us);
        // A leader that transfers its leadership steps down on purpose.
        deposed.retain(|own| !changes.iter().any(|change| change.is_planned() && change.from == own.leader));
        let mut facts = Facts {
            span,
            heartbeat_us,
            election_us,
            is_timing_said: heartbeat.is_some() && election.is_some(),
            leaderless: {
                let mut gaps = leaders::leaderless(&leaderships, &series, input.system, span);
                // Ignore short gaps: every change of leader has a moment without one.
                gaps.retain(|gap| gap.us() >= heartbeat_us || *gap == span);
                gaps
            },
            disks,
            links,
            deposed,
            isolations,
            conflicts: members::conflicts(&series),
            concurrent_leaders: members::concurrent_leaders(&leaderships, &series, election_us),
            clock_errors: series.iter().flat_map(clocks::clock_errors).collect(),
            system: input.system,
            has_terms: input.has_terms,
            remarks: input.remarks.clone(),
            backlog: None,
            lags,
            load: input.load.clone(),
            changes,
            leaderships,
            series,
        };
        facts.backlog = facts.find_backlog().filter(|_| is_foreign);
        facts
    }

    /// Returns the backlog of writes while nothing else made them wait.
    fn find_backlog(&self) -> Option<Backlog> {
        let is_calm = |span: Span| {
            let silences = self.silences().map(|own| own.span);
            let slow = self.disks.iter().flat_map(|disk| &disk.slow).map(|(span, _)| *span);
            let isolations = self.isolations.iter().map(|cut| cut.span);
            let lags = self.lags.iter().map(|lag| lag.span);
            !silences.chain(slow).chain(isolations).chain(lags).any(|own| own.meets(span, 0))
        };
        replication::backlog(&self.series, self.heartbeat_us, self.election_us, is_calm)
    }

    /// Returns the data without which a cluster cannot be called healthy, if it is missing.
    pub fn unseen(&self) -> Option<&'static str> {
        let has_answers = self.series.iter().any(|own| own.answers().next().is_some());
        if !has_answers {
            return Some("metrics");
        }
        // The counters of other systems say nothing until they are compared.
        if self.system.is_foreign() && self.series.iter().all(|own| own.pairs().next().is_none()) {
            return Some("metrics of a second moment");
        }
        // A follower's metrics show that there is a leader, but not whether that leader is healthy.
        (self.leaderships.is_empty() && self.leaderless.is_empty()).then_some("the leader's metrics")
    }

    /// Returns whether no server ever had a leader.
    pub fn was_never_led(&self) -> bool {
        self.leaderships.is_empty() && self.leaderless.first() == Some(&self.span)
    }

    /// Returns the name of this data, if it is missing.
    pub fn lacks(&self, data: Data) -> Option<&'static str> {
        let has = |is_there: fn(&Sample) -> bool| self.series.iter().any(|own| own.answers().any(is_there));
        let is_foreign = self.system.is_foreign();
        let (is_there, name) = match data {
            Data::Metrics => (true, ""),
            Data::Leader => (!self.leaderships.is_empty(), "a period with a leader"),
            Data::Fsyncs => {
                (self.disks.iter().any(|disk| disk.is_measured), "the number and duration of fsyncs")
            }
            Data::Links => {
                let is_measured =
                    |sample: &Sample| sample.peers.iter().flatten().any(|peer| peer.round_trip_us.is_some());
                (is_foreign || has(is_measured), "round-trip times and lost datagrams")
            }
            Data::Queues if is_foreign => (has(|sample| sample.pending.is_some()), "pending writes"),
            Data::Queues => (has(|sample| sample.rejected.is_some()), "rejected requests"),
            Data::Clocks => (has(|sample| sample.timers_ms.is_some()), "the servers' clocks"),
            Data::Logs => {
                return (!self.has_terms && self.remarks.is_empty()).then_some("logs");
            }
        };
        self.unseen().or((!is_there).then_some(name))
    }

    /// Returns the lines of logs with this meaning.
    pub fn remarks_of(&self, kind: Kind) -> impl Iterator<Item = &Remark> {
        self.remarks.iter().filter(move |remark| remark.kind == kind)
    }

    /// Formats a term after a preposition, as ` in term 3`. Empty if terms are not known.
    pub fn term(&self, preposition: &str, term: u64) -> String {
        if self.has_terms { format!(" {preposition} term {term}") } else { String::new() }
    }

    /// Formats the name of a leader and its term, as `n1 (leader of term 3)`.
    pub fn leader(&self, leadership: &Leadership) -> String {
        format!("{} (leader{})", leadership.server, self.term("of", leadership.term))
    }

    /// Returns the unplanned changes of leadership.
    pub fn losses(&self) -> impl Iterator<Item = &Change> {
        self.changes.iter().filter(|change| !change.is_planned())
    }

    /// Returns the period in which the reason for a leader change must lie: from two election timeouts before the old
    /// leader was lost until the new one was elected.
    pub fn before(&self, change: &Change) -> Span {
        let from_us = change.gap.from_us.saturating_sub(2 * self.election_us);
        // Some logs of etcd have only whole seconds.
        let late_us = if self.system.is_foreign() { self.election_us } else { 0 };
        Span { from_us, until_us: change.gap.until_us + late_us }
    }

    /// Counts the seconds without a successful operation. A second counts if more than half of it is in `span`.
    pub fn idle_in(&self, span: Span) -> usize {
        let is_most = |load: &&Second| {
            let from_us = load.at_us.saturating_sub(1_000_000).max(span.from_us);
            load.at_us.min(span.until_us).saturating_sub(from_us) > 500_000
        };
        self.load.iter().filter(|load| load.done == 0).filter(is_most).count()
    }

    /// Returns all periods in which a server did not answer, or its core was frozen.
    pub fn silences(&self) -> impl Iterator<Item = &Silence> {
        self.series.iter().flat_map(|own| &own.silences)
    }

    /// Returns the disk of a server.
    pub fn disk(&self, server: &str) -> Option<&Disk> {
        self.disks.iter().find(|disk| disk.server == server)
    }

    /// Returns the names of the voters at the end of the observed time, according to the last leader.
    pub fn voters(&self) -> Vec<String> {
        self.voters_at(self.span.until_us)
    }

    /// Returns the names of the voters at a moment, according to the last leader until then.
    pub fn voters_at(&self, at_us: u64) -> Vec<String> {
        let last = self.leaderships.iter().rfind(|leader| leader.span.from_us <= at_us).and_then(|leader| {
            let own = self.series.iter().find(|own| own.server == leader.server)?;
            own.answers().take_while(|sample| sample.at_us <= at_us).last()?.voters.clone()
        });
        let all = || {
            let mut all: Vec<String> = self.series.iter().map(|own| own.server.clone()).collect();
            if let [own] = self.series.as_slice() {
                let peers = own.answers().last().and_then(|sample| sample.peers.as_ref());
                all.extend(peers.into_iter().flatten().map(|peer| peer.server.clone()));
            }
            all
        };
        last.filter(|voters| !voters.is_empty()).unwrap_or_else(all)
    }

    /// Returns the number of servers that are a majority of the voters at the end of the observed time.
    pub fn majority(&self) -> usize {
        self.voters().len() / 2 + 1
    }

    /// Formats a moment as the time since the first scrape.
    pub fn at(&self, at_us: u64) -> String {
        seconds(at_us.saturating_sub(self.span.from_us))
    }

    /// Formats a period, with times since the first scrape.
    pub fn span_of(&self, span: Span) -> String {
        format!("from {} to {}", self.at(span.from_us), self.at(span.until_us))
    }

    /// Returns whether a period lasts until the end of the observed time.
    pub fn lasts(&self, span: Span) -> bool {
        span.until_us + self.election_us / 2 >= self.span.until_us
    }
}

/// Returns the interval from the first scrape to the last, or that of the logs if no server was scraped.
fn observed(input: &Input) -> Span {
    let ends = |mut times: Vec<u64>| {
        times.sort_unstable();
        Some(Span { from_us: *times.first()?, until_us: *times.last()? })
    };
    let scrapes = ends(input.samples.iter().map(|sample| sample.at_us).collect());
    let logs = || ends(input.events.iter().map(|event| event.at_us).collect());
    scrapes.or_else(logs).unwrap_or(Span { from_us: 0, until_us: 0 })
}

/// Returns the servers' names, in the order of their numbers.
fn servers(input: &Input) -> Vec<String> {
    let mut names: Vec<String> = input.samples.iter().map(|sample| sample.server.clone()).collect();
    if names.is_empty() {
        names.extend(input.events.iter().map(|event| event.event.server.clone()));
    }
    sort_names(&mut names);
    names
}
