//! Connections between servers: isolated servers, packet loss, latency.

use raftlab_common::format::float;
use raftlab_monitoring::{Role, Sample, Span};

use super::server::{Pair, ServerFacts};
use super::{Facts, grouped, median, runs};

/// Minimum length of a window in which lost datagrams are counted, in microseconds.
const WINDOW_US: u64 = 1_500_000;

/// Minimum number of lost datagrams in a window. A window with fewer counts as one without losses.
const MISSING_MIN: u64 = 5;

/// A server that loses contact this often, and recovers in between, has a lossy link and is not isolated.
pub const FLICKERS: usize = 4;

/// A period in which a running server had no contact with the others.
#[derive(Clone, Copy, Debug)]
pub struct Isolation {
    /// Period from the last contact to the last sample without contact.
    pub span: Span,
    /// Longest time without contact that a sample shows, in microseconds.
    pub age_us: u64,
    /// True if the leader received messages of the isolated server all the time. Without another leader, any server
    /// counts.
    pub is_heard: bool,
    /// True if the isolated server received messages of the leader all the time. False if there was no other leader.
    pub hears: bool,
}

/// The link from one server to another, as the receiver sees it.
#[derive(Debug)]
pub struct Link<'a> {
    pub from: &'a str,
    pub to: &'a str,
    /// Median round-trip time, in microseconds.
    pub median_us: u64,
    pub slowest: RoundTrip,
    /// The window in which the highest share of datagrams was lost.
    pub worst_loss: Loss,
}

/// One measurement of a round-trip time. Measurements are ordered by their duration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoundTrip {
    pub took_us: u64,
    /// Time of the sample.
    pub at_us: u64,
}

/// The datagrams that a link lost in one window of time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Loss {
    /// Their share of all datagrams, from 0 to 1.
    pub share: f64,
    /// End of the window.
    pub at_us: u64,
}

/// A peer that was not scraped, and to which the leader has no connection.
pub struct LostPeer<'a> {
    pub leader: &'a ServerFacts,
    pub peer: &'a str,
    /// True if the peer is sure to be a member: etcd keeps the metrics of those that were removed.
    pub is_member: bool,
}

impl Isolation {
    /// Creates the isolation that a sample shows, without contact in either direction.
    fn until(sample: &Sample, age_ms: u64) -> Isolation {
        Isolation {
            span: Span::before(sample.at_us, age_ms * 1000),
            age_us: age_ms * 1000,
            is_heard: false,
            hears: false,
        }
    }

    /// Extends an isolation by that of the next sample.
    fn and(self, next: Isolation) -> Isolation {
        Isolation {
            span: Span::new(self.span.from_us, next.span.until_us),
            age_us: self.age_us.max(next.age_us),
            is_heard: self.is_heard && next.is_heard,
            hears: self.hears && next.hears,
        }
    }
}

/// Returns the periods in which a server was isolated, according to itself and to the leader.
pub fn isolations(facts: &Facts, server: &ServerFacts) -> Vec<Isolation> {
    let detect = if facts.sees_peers {
        without_contact
    } else {
        without_leader
    };
    let detected = server.answers().map(|sample| detect(facts, server, sample));

    // A single sample proves little: a new candidate has not received any answer yet.
    runs(detected)
        .into_iter()
        .filter(|run| run.len() > 1)
        .filter_map(|run| run.into_iter().reduce(Isolation::and))
        .filter(|isolation| isolation.span.us() >= facts.election_us)
        .collect()
}

/// Detects an isolation by the times since the last messages.
fn without_contact(facts: &Facts, server: &ServerFacts, sample: &Sample) -> Option<Isolation> {
    if sample.peers.as_ref()?.is_empty() {
        return None;
    }
    match facts.leader_at(sample.at_us) {
        Some(leader) if leader.name != server.name => apart_from_leader(facts, leader, sample),
        _ => apart_from_voters(facts, server, sample),
    }
}

/// Returns whether the last message came recently enough to count as contact: within three quarters of an election
/// timeout.
fn is_fresh(facts: &Facts, heard_ms: Option<u64>) -> bool {
    heard_ms.is_some_and(|ms| ms <= facts.election_us / 1000 * 3 / 4)
}

/// Detects that a voter and its leader have lost contact, in at least one direction.
fn apart_from_leader(facts: &Facts, leader: &ServerFacts, sample: &Sample) -> Option<Isolation> {
    let leader_sample = leader.at(sample.at_us)?;
    if !leader_sample.voters.as_ref()?.contains(&sample.server) {
        return None;
    }

    // A server that hears another leader has contact, so the network is not the reason.
    if let Some(other) = &sample.leader
        && *other != leader.name
        && is_fresh(facts, sample.heard_ms(other))
    {
        return None;
    }

    // Take the direction that has been silent for longer. A direction without any contact so far is ignored, because a
    // new leader has not heard from every server yet.
    let to_leader_ms = leader_sample.heard_ms(&sample.server);
    let from_leader_ms = sample.heard_ms(&leader.name);
    let age_ms = to_leader_ms.max(from_leader_ms)?;
    if is_fresh(facts, Some(age_ms)) {
        return None;
    }

    Some(Isolation {
        is_heard: is_fresh(facts, to_leader_ms),
        hears: is_fresh(facts, from_leader_ms),
        ..Isolation::until(sample, age_ms)
    })
}

/// Detects that a leader or candidate hears no voter, although one is running.
fn apart_from_voters(facts: &Facts, server: &ServerFacts, sample: &Sample) -> Option<Isolation> {
    let peers = sample.peers.as_ref()?;
    let voters = sample.voters.as_ref()?;
    let others = || {
        facts
            .others(server)
            .filter_map(|other| other.at(sample.at_us))
    };

    let hears_voter = peers
        .iter()
        .any(|peer| voters.contains(&peer.server) && is_fresh(facts, peer.heard_ms));
    // A voter whose disk has stalled cannot answer, so its silence says nothing about the network.
    let can_answer = |other: &ServerFacts| {
        other.at(sample.at_us).is_some() && !other.disk.is_stalled_at(sample.at_us)
    };
    let mut other_voters = facts
        .others(server)
        .filter(|other| voters.contains(&other.name));
    let is_voter_up = other_voters.any(can_answer);
    if sample.role? == Role::Follower || hears_voter || !is_voter_up {
        return None;
    }

    let age_ms = peers.iter().filter_map(|peer| peer.heard_ms).min()?;
    Some(Isolation {
        is_heard: others().any(|other| is_fresh(facts, other.heard_ms(&server.name))),
        ..Isolation::until(sample, age_ms)
    })
}

/// Detects an isolation in a system that does not report when it last heard its peers. A server counts as isolated if
/// it campaigns while another server leads, or while it has no connection to any peer and another server runs.
fn without_leader(facts: &Facts, server: &ServerFacts, sample: &Sample) -> Option<Isolation> {
    if !sample.role.is_some_and(campaigns) {
        return None;
    }

    // A leader that does not answer explains by itself why the others start elections.
    let is_leader_silent = |at_us| {
        facts
            .leader_at(at_us)
            .is_some_and(|leader| leader.is_silent(at_us))
    };
    let is_isolated = if let Some(leader) = facts.leader_at(sample.at_us) {
        leader.name != server.name && !is_leader_silent(sample.at_us)
    } else {
        let peers = sample.peers.as_deref().unwrap_or_default();
        let is_disconnected =
            !peers.is_empty() && peers.iter().all(|peer| peer.is_connected == Some(false));
        is_disconnected
            && facts
                .others(server)
                .any(|other| other.at(sample.at_us).is_some())
    };
    if !is_isolated {
        return None;
    }

    // The isolation began after the last sample in which the server was not campaigning, was paused, or had a silent
    // leader.
    let shows_no_isolation = |earlier: &Sample| {
        earlier.hangs == Some(true)
            || is_leader_silent(earlier.at_us)
            || (earlier.reachable && !earlier.role.is_some_and(campaigns))
    };
    let start = server
        .samples
        .iter()
        .rfind(|earlier| earlier.at_us < sample.at_us && shows_no_isolation(earlier));
    let age_us = start.map_or(0, |start| sample.at_us - start.at_us);
    Some(Isolation::until(sample, age_us / 1000))
}

/// Returns whether a server with this role has no leader, and tries to become one.
pub fn campaigns(role: Role) -> bool {
    matches!(role, Role::Candidate | Role::PreCandidate)
}

/// Returns the silences that were really isolations. If a server's events show one election after another during a
/// silence, the server was running, and was cut off from the scraper as well as from its peers.
pub fn unheard(facts: &Facts, server: &ServerFacts) -> Vec<Isolation> {
    if facts.sees_peers {
        return Vec::new();
    }

    let mut isolations = Vec::new();
    for silence in &server.silences {
        let span = silence.span;
        let elections = server
            .role_changes
            .iter()
            .filter(|change| span.covers(change.at_us) && campaigns(change.role))
            .count();
        // Require two elections, and one more for every four election timeouts that the silence lasted.
        if elections as u64 > 1 + span.us() / (4 * facts.election_us) {
            isolations.push(Isolation {
                span,
                age_us: span.us(),
                is_heard: false,
                hears: false,
            });
        }
    }
    isolations
}

/// Returns the peers that were not scraped, and to which the leader has no connection at the end.
pub fn lost_peers(facts: &Facts) -> Vec<LostPeer<'_>> {
    // If the running cluster has listed its members, the checks of that list already report the missing ones.
    if facts.input.has_member_list() {
        return Vec::new();
    }
    let Some(leader) = facts.leader_at(facts.span.until_us) else {
        return Vec::new();
    };
    let Some(last_answer) = leader.answers().next_back() else {
        return Vec::new();
    };

    let last_pair = leader.pairs().last();
    let mut lost = Vec::new();
    for peer in last_answer.peers.iter().flatten() {
        if peer.is_connected != Some(false) || facts.server(&peer.server).is_some() {
            continue;
        }

        // If the leader made no attempt to reach the peer between its last two scrapes, it has removed that peer.
        let new_attempts =
            last_pair.and_then(|pair| pair.growth(|sample| sample.peer(&peer.server)?.attempts));
        if new_attempts != Some(0) {
            lost.push(LostPeer {
                leader,
                peer: &peer.server,
                is_member: new_attempts.is_some(),
            });
        }
    }
    lost
}

/// Returns the round-trip times and losses of every link.
pub fn links(facts: &Facts) -> Vec<Link<'_>> {
    let mut links = Vec::new();
    for server in &facts.servers {
        let mut measurements = Vec::new();
        for sample in server.answers() {
            let at_us = sample.at_us;
            for peer in sample.peers.iter().flatten() {
                if let Some(took_us) = peer.round_trip_us {
                    measurements.push((peer.server.as_str(), RoundTrip { took_us, at_us }));
                }
            }
        }

        for (from, trips) in grouped(measurements.into_iter()) {
            links.push(Link {
                from,
                to: &server.name,
                median_us: median(trips.iter().map(|trip| trip.took_us)).unwrap_or(0),
                slowest: trips.into_iter().max().unwrap_or_default(),
                worst_loss: worst_loss(facts, server, from),
            });
        }
    }
    links
}

/// Returns the window in which the highest share of a peer's datagrams was lost.
fn worst_loss(facts: &Facts, server: &ServerFacts, from: &str) -> Loss {
    // While one of the two servers was away, all datagrams were lost. Such windows say nothing about the link.
    let ends = facts.server(from).into_iter().chain([server]);
    let away_periods: Vec<Span> = ends.flat_map(absences).collect();

    let mut worst = Loss::default();
    let mut window_start = None;
    for pair in server.pairs() {
        // Join consecutive scrapes until the window is long enough.
        let window = Pair {
            before: window_start.unwrap_or(pair.before),
            after: pair.after,
        };
        window_start = Some(window.before);
        let span = window.span();
        if span.us() < WINDOW_US {
            continue;
        }
        window_start = Some(pair.after);

        let missing = window.growth(|sample| Some(sample.peer(from)?.missing));
        let received = window.growth(|sample| sample.received);
        let (Some(missing), Some(received)) = (missing, received) else {
            continue;
        };
        let is_near = |absence: &Span| {
            absence.meets(span, WINDOW_US)
                || (span.from_us..=span.until_us + WINDOW_US).contains(&absence.until_us)
        };
        if missing < MISSING_MIN || away_periods.iter().any(is_near) {
            continue;
        }

        let share = float(missing) / float(missing + received);
        if share > worst.share {
            worst = Loss {
                share,
                at_us: span.until_us,
            };
        }
    }
    worst
}

/// Returns the periods in which a server was silent or isolated, except those that a lossy link explains.
fn absences(server: &ServerFacts) -> Vec<Span> {
    let mut spans: Vec<Span> = server.silences.iter().map(|silence| silence.span).collect();
    // Frequent isolations indicate a lossy link only if the disk is fast. A server with a slow disk loses contact again
    // and again, however good its links are.
    let has_lossy_link = server.isolations.len() >= FLICKERS && server.disk.slow.is_empty();
    if !has_lossy_link {
        spans.extend(server.isolations.iter().map(|isolation| isolation.span));
    }
    spans
}
