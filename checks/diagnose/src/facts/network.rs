//! Connections between servers: isolated servers, packet loss, latency.

use raftlab_observe::{Role, Sample, Span};
use raftlab_units::format::float;

use super::server::{Pair, Server};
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
    /// Longest round-trip time in microseconds, and the time of its sample.
    pub slowest: (u64, u64),
    /// Highest share of datagrams that were lost in any window, from 0 to 1, and the end of that window.
    pub lost: (f64, u64),
}

impl Isolation {
    /// Creates the isolation that a sample shows.
    fn until(sample: &Sample, age_ms: u64, is_heard: bool, hears: bool) -> Isolation {
        Isolation {
            span: Span::before(sample.at_us, age_ms * 1000),
            age_us: age_ms * 1000,
            is_heard,
            hears,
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
pub fn isolations(facts: &Facts, server: &Server) -> Vec<Isolation> {
    let detect = if facts.sees_peers {
        without_contact
    } else {
        without_leader
    };
    // A single sample proves little: a new candidate has not received any answer yet.
    let runs = runs(server.answers().map(|sample| detect(facts, server, sample))).into_iter();
    let found = runs
        .filter(|run| run.len() > 1)
        .filter_map(|run| run.into_iter().reduce(Isolation::and));
    found
        .filter(|isolation| isolation.span.us() >= facts.election_us)
        .collect()
}

/// Detects an isolation by the times since the last messages.
fn without_contact(facts: &Facts, server: &Server, sample: &Sample) -> Option<Isolation> {
    let is_fresh = |ms: Option<u64>| ms.is_some_and(|ms| ms <= facts.election_us / 1000 * 3 / 4);
    let peers = sample.peers.as_ref().filter(|peers| !peers.is_empty())?;
    if let Some(leader) = facts
        .leader_at(sample.at_us)
        .filter(|leader| leader.name != server.name)
    {
        let of_leader = leader.at(sample.at_us)?;
        let is_voter = of_leader.voters.as_ref()?.contains(&server.name);
        // A server that hears another leader has contact, so the network is not the reason.
        let other = sample
            .leader
            .as_ref()
            .filter(|other| **other != leader.name);
        let hears_other = is_fresh(other.and_then(|other| sample.heard_ms(other)));
        let (at_leader, at_server) = (
            of_leader.heard_ms(&server.name),
            sample.heard_ms(&leader.name),
        );
        // No time of last contact does not mean isolation: a new leader has not heard from every server yet.
        let age_ms = at_leader
            .max(at_server)
            .filter(|ms| is_voter && !hears_other && !is_fresh(Some(*ms)))?;
        return Some(Isolation::until(
            sample,
            age_ms,
            is_fresh(at_leader),
            is_fresh(at_server),
        ));
    }
    // There is no other leader: the server should hear enough voters for a majority.
    let voters = sample.voters.as_ref()?;
    let hears_voter = peers
        .iter()
        .any(|peer| voters.contains(&peer.server) && is_fresh(peer.heard_ms));
    let others = || {
        facts
            .others(server)
            .filter_map(|other| other.at(sample.at_us))
    };
    let is_voter_up = others().any(|other| voters.contains(&other.server));
    let is_heard = others().any(|other| is_fresh(other.heard_ms(&server.name)));
    let age_ms = peers.iter().filter_map(|peer| peer.heard_ms).min()?;
    let is_isolated = sample.role? != Role::Follower && !hears_voter && is_voter_up;
    is_isolated.then(|| Isolation::until(sample, age_ms, is_heard, false))
}

/// Detects an isolation without such times: the server has no leader, although another server leads, or although it has
/// no connection to any other.
fn without_leader(facts: &Facts, server: &Server, sample: &Sample) -> Option<Isolation> {
    let peers = sample.peers.as_deref().unwrap_or_default();
    let is_disconnected =
        !peers.is_empty() && peers.iter().all(|peer| peer.is_connected == Some(false));
    // A leader that does not answer explains by itself why the others start elections.
    let is_leader_silent = |at_us| {
        facts
            .leader_at(at_us)
            .is_some_and(|leader| leader.is_silent(at_us))
    };
    let is_isolated = match facts.leader_at(sample.at_us) {
        Some(leader) => leader.name != server.name && !is_leader_silent(sample.at_us),
        None => {
            is_disconnected
                && facts
                    .others(server)
                    .any(|other| other.at(sample.at_us).is_some())
        }
    };
    (is_isolated && sample.role.is_some_and(campaigns)).then(|| {
        // While it was paused, it was not isolated.
        let was_otherwise = |then: &Sample| {
            then.hangs == Some(true)
                || is_leader_silent(then.at_us)
                || then.reachable && !then.role.is_some_and(campaigns)
        };
        let led = server
            .samples
            .iter()
            .rfind(|then| then.at_us < sample.at_us && was_otherwise(then));
        Isolation::until(
            sample,
            led.map_or(0, |led| sample.at_us - led.at_us) / 1000,
            false,
            false,
        )
    })
}

/// Returns whether a server with this role has no leader, and tries to become one.
pub fn campaigns(role: Role) -> bool {
    matches!(role, Role::Candidate | Role::PreCandidate)
}

/// Finds the silences in which a server started one election after the other, according to its log: it was isolated from
/// the scraper, too.
pub fn unheard(facts: &Facts, server: &Server) -> Vec<Isolation> {
    let is_running = |span: &Span| {
        let elections = server
            .role_changes
            .iter()
            .filter(|change| span.covers(change.at_us) && campaigns(change.role));
        !facts.sees_peers && elections.count() as u64 > 1 + span.us() / (4 * facts.election_us)
    };
    let spans = server
        .silences
        .iter()
        .map(|silence| silence.span)
        .filter(is_running);
    spans
        .map(|span| Isolation {
            span,
            age_us: span.us(),
            is_heard: false,
            hears: false,
        })
        .collect()
}

/// Returns the peers that were not scraped, and to which the leader has no connection at the end. Each comes after the
/// leader, and with whether it is sure to be a member: etcd keeps the metrics of those that were removed.
pub fn lost_peers(facts: &Facts) -> Vec<(&Server, &str, bool)> {
    // The list of members of a running cluster says more.
    let is_listed = facts
        .input
        .checks
        .as_ref()
        .is_some_and(|checks| checks.has_members);
    let Some(leader) = facts.leader_at(facts.span.until_us).filter(|_| !is_listed) else {
        return Vec::new();
    };
    let peers = leader
        .answers()
        .next_back()
        .into_iter()
        .flat_map(|sample| sample.peers.iter().flatten());
    let lost = peers
        .filter(|peer| peer.is_connected == Some(false) && facts.server(&peer.server).is_none());
    let members = lost.filter_map(|peer| {
        let tried = leader
            .pairs()
            .last()
            .and_then(|pair| pair.growth(|sample| sample.peer(&peer.server)?.attempts));
        (tried != Some(0)).then_some((
            leader,
            peer.server.as_str(),
            tried.is_some() || peer.attempts.is_none(),
        ))
    });
    members.collect()
}

/// Returns the round-trip times and losses of every link.
pub fn links(facts: &Facts) -> Vec<Link<'_>> {
    let mut links = Vec::new();
    for server in &facts.servers {
        let trips = server.answers().flat_map(|sample| {
            let peers = sample.peers.iter().flatten();
            peers.filter_map(|peer| {
                Some((peer.server.as_str(), (peer.round_trip_us?, sample.at_us)))
            })
        });
        links.extend(grouped(trips).into_iter().map(|(from, trips)| Link {
            from,
            to: &server.name,
            median_us: median(trips.iter().map(|(trip_us, _)| *trip_us)).unwrap_or(0),
            slowest: trips.into_iter().max().unwrap_or_default(),
            lost: lost(facts, server, from),
        }));
    }
    links
}

/// Returns the highest share of a peer's datagrams that were lost in any window, and its time.
///
/// While one of the two servers was away, all datagrams were lost. Such windows say nothing about the link, and are skipped.
fn lost(facts: &Facts, server: &Server, from: &str) -> (f64, u64) {
    let mut away: Vec<Span> = Vec::new();
    for end in facts.server(from).into_iter().chain([server]) {
        // A server with a slow disk loses contact again and again, however good its links are.
        let flickers = end.isolations.len() >= FLICKERS && end.disk.slow.is_empty();
        away.extend(
            end.isolations
                .iter()
                .filter(|_| !flickers)
                .map(|isolation| isolation.span),
        );
        away.extend(end.silences.iter().map(|silence| silence.span));
    }
    let (mut worst, mut since) = ((0.0, 0), None);
    for Pair { one, next } in server.pairs() {
        let window = Pair {
            one: since.unwrap_or(one),
            next,
        };
        since = Some(window.one);
        if window.span().us() < WINDOW_US {
            continue;
        }
        let missing = window.growth(|sample| Some(sample.peer(from)?.missing));
        let is_near = |away: &Span| {
            away.meets(window.span(), WINDOW_US)
                || (window.one.at_us..=next.at_us + WINDOW_US).contains(&away.until_us)
        };
        if let Some((missing, received)) = missing.zip(window.growth(|sample| sample.received))
            && missing >= MISSING_MIN
            && !away.iter().any(is_near)
        {
            let share = float(missing) / float(missing + received);
            worst = if share > worst.0 {
                (share, next.at_us)
            } else {
                worst
            };
        }
        since = Some(next);
    }
    worst
}
