//! What a cluster could do at each moment: who answers, who leads, whom the leader hears, and what is committed.
//!
//! All of it is observed. Nothing here reads a fault, so a server that is frozen from outside counts like any other.
//!
//! A frozen server still calls itself leader. So a cluster works only while there are *signs* of that: a write is confirmed, or
//! a leader hears from a majority that follows it, and commits what it has appended. Signs come only now and then, so a
//! silence counts only if it is longer than the [resolution](Record::resolution_us). It then counts from the last sign on.
//! A [gap](Record::gaps) in the observation is no silence.

use std::collections::BTreeMap;

use raftlab_core::ServerId;
use raftlab_viewer::quorum::Inability;
use raftlab_workload::operation::{Action, Operation};

use super::configurations::Members;
use crate::monitoring::roles::{
    Leadership, Observation, State, Timeline, leader_at, leaderless, leaderships,
};
use crate::monitoring::{EventLine, SAMPLES_EVERY_US, Sample, Span, joined};
use crate::record::{Record, Samples};

/// Time within which the samples show a change: a round for the leader, one for its followers, and one that is late.
pub(super) const SHOWN_WITHIN_US: u64 = 3 * SAMPLES_EVERY_US;

/// Number of election timeouts after which clients that get no write confirmed outweigh what the servers say.
const CLIENTS_WAIT_TIMEOUTS: u64 = 3;

/// What was observed of a cluster.
#[derive(Debug)]
pub struct ClusterTimeline {
    /// Role and term of each server over time.
    pub roles: Vec<Timeline>,
    /// All leaderships, ordered by start.
    pub leaderships: Vec<Leadership>,
    /// The periods without a working leader, in order. They lie between the first election and the stop of the servers.
    pub outages: Vec<Span>,
    /// The periods in which a server took no part.
    pub(super) troubles: Vec<Trouble>,
    /// Each list of voters that a server has adopted, in order, with the time and the server.
    pub(super) adopted: Vec<(u64, String, Vec<String>)>,
    initial_voters: Vec<String>,
}

/// A period in which a server took no part.
#[derive(Debug)]
pub(super) struct Trouble {
    pub server: String,
    pub seen: Inability,
    pub span: Span,
}

/// The times at which the samples show work.
#[derive(Default)]
struct Signs<'a> {
    of_cluster: Vec<u64>,
    /// Times at which a server has followed its leader, was heard, and stored what it was sent.
    of_followers: BTreeMap<&'a str, Vec<u64>>,
}

impl ClusterTimeline {
    /// Reads the timeline from the events, the samples and the clients' history.
    pub fn of(record: &Record) -> ClusterTimeline {
        let names = record.server_names();
        let roles: Vec<_> = names.iter().map(|name| roles(record, name)).collect();
        let leaderships = leaderships(&roles);

        // Without all samples, only the events and the clients tell anything.
        let is_sampled = record.setup.samples == Samples::All;
        let signs = is_sampled.then(|| Signs::of(&record.monitoring.samples));
        let troubles = roles
            .iter()
            .flat_map(|roles| troubles(record, roles, &leaderships, signs.as_ref()));

        let adopted = record.monitoring.events.iter().filter_map(|line| {
            let voters = Members::of(&line.event)?.voters;
            Some((line.at_us, line.event.server.clone(), voters))
        });
        ClusterTimeline {
            troubles: troubles.collect(),
            outages: outages(record, &leaderships, signs.as_ref()),
            adopted: adopted.collect(),
            initial_voters: Members::initial((1..=record.setup.initial_voters).map(ServerId))
                .voters,
            roles,
            leaderships,
        }
    }

    /// Returns the leader that works at a moment, if one does.
    pub fn working_leader(&self, at_us: u64) -> Option<&Leadership> {
        let is_out = self.outages.iter().any(|outage| outage.contains(at_us));
        leader_at(&self.leaderships, at_us).filter(|_| !is_out)
    }

    /// Returns the voters at a moment, according to the latest leader.
    pub(super) fn voters(&self, at_us: u64) -> &[String] {
        let mut leaderships = self.leaderships.iter();
        let latest = leaderships.rfind(|led| led.span.from_us <= at_us);
        let adopted = self.adopted.iter().rfind(|(adopted_us, server, _)| {
            *adopted_us <= at_us && latest.is_some_and(|led| led.server == *server)
        });
        adopted.map_or(&self.initial_voters, |(.., voters)| voters)
    }

    /// Returns the voters that take no part at a moment, each with the most basic thing that is seen of it.
    pub(super) fn unable(&self, at_us: u64) -> BTreeMap<String, Inability> {
        let voters = self.voters(at_us);
        let mut unable = BTreeMap::new();
        for Trouble { server, seen, span } in &self.troubles {
            if span.contains(at_us) && voters.contains(server) {
                let named = unable.entry(server.clone()).or_insert(*seen);
                *named = (*named).min(*seen);
            }
        }
        unable
    }

    /// Returns the moments at which the leader, the voters or a trouble may change.
    pub(super) fn turns(&self) -> impl Iterator<Item = u64> {
        let troubles = self.troubles.iter().map(|trouble| trouble.span);
        let spans = troubles.chain(self.leaderships.iter().map(|led| led.span));
        let ends = spans.flat_map(|span| [span.from_us, span.until_us]);
        ends.chain(self.adopted.iter().map(|(at_us, ..)| *at_us))
    }
}

impl Signs<'_> {
    fn of(samples: &[Sample]) -> Signs<'_> {
        let mut signs = Signs::default();
        let mut latest: BTreeMap<&str, &Sample> = BTreeMap::new();
        let mut highest_commit = None;
        for sample in samples {
            let before = latest.insert(&sample.server, sample);
            if sample.commit > highest_commit {
                highest_commit = sample.commit;
                signs
                    .of_cluster
                    .extend(before.and_then(|before| committed_us(before, sample)));
            }

            let before = before.filter(|before| before.is_leader() && before.term == sample.term);
            let Some(heard_us) = sample.majority_heard_us() else {
                continue;
            };
            let is_stuck = |index: &dyn Fn(&Sample) -> Option<u64>| {
                before.is_some_and(|before| {
                    index(sample) == index(before) && index(sample) < before.last
                })
            };
            // A leader also hears a server that asks for votes, so ask each one whom it follows.
            let dissents = |server: &str| {
                let other = latest
                    .get(server)
                    .filter(|other| other.reachable && server != sample.server);
                other.is_some_and(|other| {
                    other.term != sample.term || other.leader.as_ref() != Some(&sample.server)
                })
            };

            let voters = sample.voters.as_deref().unwrap_or_default();
            let dissenting = voters.iter().filter(|voter| dissents(voter)).count();
            if 2 * dissenting < voters.len().max(1) && !is_stuck(&|sample| sample.commit) {
                signs.of_cluster.push(heard_us);
            }

            for peer in sample.peers.iter().flatten() {
                let matched =
                    |sample: &Sample| sample.last?.checked_sub(sample.peer(&peer.server)?.lag);
                if !dissents(&peer.server) && !is_stuck(&matched) {
                    let ago_us = peer.heard_ms_ago.unwrap_or(0).saturating_mul(1000);
                    let of_peer = signs.of_followers.entry(&peer.server).or_default();
                    of_peer.push(sample.at_us.saturating_sub(ago_us));
                }
            }
        }
        signs.of_cluster.sort_unstable();
        signs
    }
}

/// Returns about when a server has committed entries that no server knew of, between two of its samples. After a longer silence,
/// a former leader may only have learnt what its successor has committed.
fn committed_us(before: &Sample, sample: &Sample) -> Option<u64> {
    let has_just_led = before.is_leader() && sample.at_us <= before.at_us + SHOWN_WITHIN_US;
    // It may have heard nobody since, and have waited for its own disk.
    let at_us = sample.majority_heard_us().unwrap_or(0).max(before.at_us);
    (sample.is_leader() || has_just_led).then_some(at_us)
}

/// Returns the roles of a server over time. Besides events and samples, it uses the starts and ends of its process.
fn roles(record: &Record, server: &str) -> Timeline {
    let mut observations = Vec::new();
    for change in record.changes.iter().filter(|change| change.is_at(server)) {
        if change.is_down() {
            observations.push(Observation::Ended(change.at_us));
        } else if change.is_start() {
            observations.push(Observation::Started(change.at_us));
        }
    }
    let of_event = |line: &EventLine| {
        Some(Observation::Role(
            line.at_us,
            line.event.role()?,
            line.event.term,
        ))
    };
    observations.extend(record.events_of(server).filter_map(of_event));
    observations.extend(record.samples_of(server).map(Observation::Sample));
    Timeline::new(
        server,
        Span::new(record.start_us, record.end_us),
        observations,
    )
}

/// Returns the parts of a `period` that are longer than the resolution, and contain none of the `signs`.
fn silences(record: &Record, period: Span, signs: impl Iterator<Item = Span>) -> Vec<Span> {
    let first_sample = record.monitoring.samples.first();
    let from_us = period
        .from_us
        .max(first_sample.map_or(u64::MAX, |first| first.at_us));
    let known = signs.chain(record.gaps.iter().copied());
    let mut silences = Span::new(from_us, period.until_us).without(&joined(known, 0));
    silences.retain(|silence| silence.us() > record.resolution_us(silence.from_us));
    silences
}

fn outages(record: &Record, leaderships: &[Leadership], signs: Option<&Signs<'_>>) -> Vec<Span> {
    let Some(first) = leaderships.first() else {
        return Vec::new();
    };
    let observed = Span::new(first.span.from_us, record.stopping_us());
    let writes = record
        .history
        .iter()
        .filter(|operation| operation.action != Action::Get);
    let ends = writes
        .clone()
        .filter(|write| write.is_done())
        .filter_map(|write| write.end_us);
    let confirmed = joined(ends.map(Span::at), 0);

    let mut outages = leaderless(leaderships, observed.until_us);
    if let Some(Signs { of_cluster, .. }) = signs {
        let bounds = leaderships
            .iter()
            .flat_map(|led| working_bounds(led.span, of_cluster));
        let moments = of_cluster.iter().copied().chain(bounds).map(Span::at);
        outages.extend(silences(
            record,
            observed,
            moments.chain(confirmed.iter().copied()),
        ));
    }

    // A leader can commit, and still be too slow for its clients, or refuse them.
    let of_all_servers = writes.filter(|write| !record.recipients.contains_key(&write.client));
    let waits = waits(record, of_all_servers, &confirmed);
    outages.extend(waits.filter(|wait| {
        wait.us() > CLIENTS_WAIT_TIMEOUTS * record.timing(wait.from_us).election_us
    }));

    joined(
        outages
            .into_iter()
            .filter_map(|outage| outage.within(observed)),
        0,
    )
    .into_iter()
    .flat_map(|outage| outage.without(&confirmed))
    .flat_map(|outage| outage.without(&record.gaps))
    .collect()
}

/// Returns the periods between two `successes` in which a client was waiting for one of these `operations`.
pub(super) fn waits<'a>(
    record: &Record,
    operations: impl Iterator<Item = &'a Operation>,
    successes: &[Span],
) -> impl Iterator<Item = Span> {
    let attempts = operations.filter_map(|operation| {
        // A client that has failed sends its next request a moment later.
        let pause_us = if operation.is_done() {
            0
        } else {
            SAMPLES_EVERY_US
        };
        let until_us = operation.end_us.or(operation.gave_up_us)? + pause_us;
        Some(Span::new(operation.start_us, until_us))
    });
    joined(attempts, 0)
        .into_iter()
        .flat_map(|trying| trying.without(successes))
        .flat_map(|wait| wait.without(&record.gaps))
}

/// Returns the start and the end of a leadership, each only if the samples had no time to show that it did not work then.
fn working_bounds(led: Span, signs: &[u64]) -> impl Iterator<Item = u64> {
    let until = &signs[..signs.partition_point(|at_us| *at_us <= led.until_us)];
    let within = &until[until.partition_point(|at_us| *at_us < led.from_us)..];
    let nearest = [
        (led.from_us, *within.first().unwrap_or(&led.until_us)),
        (led.until_us, *within.last().unwrap_or(&led.from_us)),
    ];
    let is_near = |(bound_us, sign_us): &(u64, u64)| bound_us.abs_diff(*sign_us) <= SHOWN_WITHIN_US;
    nearest
        .into_iter()
        .filter(is_near)
        .map(|(bound_us, _)| bound_us)
}

/// Returns the writes that a server's samples show, each as far as it had come. A sample has the slowest write of the last second.
/// If that has grown, the write is in progress, or has only just ended.
pub(super) fn slow_writes<'a>(record: &'a Record, server: &'a str) -> impl Iterator<Item = Span> {
    let mut previous_us = 0;
    record.samples_of(server).filter_map(move |sample| {
        let took_us = sample.fsync_slowest_us?;
        let has_grown = took_us > std::mem::replace(&mut previous_us, took_us);
        has_grown.then(|| Span::new(sample.at_us.saturating_sub(took_us), sample.at_us))
    })
}

/// Returns the periods in which the server with these `roles` took no part.
fn troubles(
    record: &Record,
    roles: &Timeline,
    leaderships: &[Leadership],
    signs: Option<&Signs<'_>>,
) -> Vec<Trouble> {
    let server = &roles.server;
    let intervals = roles
        .intervals
        .iter()
        .filter(|interval| interval.state == State::Down);
    let down: Vec<_> = intervals.map(|interval| interval.span).collect();
    let mut seen = vec![(Inability::Down, down.clone())];

    if let (Some(signs), Some(first)) = (signs, record.samples_of(server).next()) {
        let answers = record.samples_of(server).filter(|sample| sample.reachable);
        let asked = Span::new(first.at_us, record.stopping_us());
        let answered = answers.map(|sample| Span::at(sample.at_us)).chain(down);
        seen.push((Inability::Silent, silences(record, asked, answered)));

        let writes = slow_writes(record, server);
        let stalls = writes.filter(|write| write.us() > record.resolution_us(write.from_us));
        seen.push((Inability::Stalled, joined(stalls, 0)));

        // Only another server's leadership shows whether this one is in touch.
        let led = joined(
            leaderships
                .iter()
                .filter(|led| led.server != *server)
                .map(|led| led.span),
            0,
        );
        let own = leaderships.iter().filter(|led| led.server == *server);
        let moments = signs
            .of_followers
            .get(server.as_str())
            .into_iter()
            .flatten();
        let in_touch = moments
            .copied()
            .map(Span::at)
            .chain(own.map(|led| led.span));
        let unheard = silences(record, asked, in_touch.chain(asked.without(&led)));
        seen.push((Inability::OutOfTouch, unheard));
    }

    let trouble = |seen, span| Trouble {
        server: server.clone(),
        seen,
        span,
    };
    seen.into_iter()
        .flat_map(|(seen, spans)| spans.into_iter().map(move |span| trouble(seen, span)))
        .collect()
}
