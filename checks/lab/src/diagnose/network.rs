//! Connections between servers: isolated servers, packet loss, latency.

use std::collections::BTreeMap;

use raftlab_observe::{EventLine, Role, Sample, Span};
use raftlab_units::format::float;

use super::disks::delta;
use super::series::Series;

/// A period in which a reachable server had no contact with the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Isolation {
    /// Name of the server.
    pub server: String,
    /// Period from the last contact to the last sample without contact.
    pub span: Span,
    /// True if the leader received messages of the isolated server all the time. Without another leader, any server
    /// counts.
    pub is_heard: bool,
    /// True if the isolated server received messages of the leader all the time. False if there was no other leader.
    pub hears: bool,
    /// Longest time without contact that a sample shows, in milliseconds.
    pub age_ms: u64,
    /// True if the isolated server was the leader when the period began.
    pub led: bool,
    /// Number of samples in the period.
    pub scrapes: usize,
}

/// The link from one server to another, as the receiver sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct Link {
    /// Name of the sender.
    pub from: String,
    /// Name of the receiver.
    pub to: String,
    /// Median round-trip time, in microseconds.
    pub median_us: u64,
    /// Longest round-trip time, in microseconds.
    pub worst_us: u64,
    /// Time of the sample with the longest round-trip time.
    pub worst_at_us: u64,
    /// Highest share of datagrams that were lost in any window of time, from 0 to 1.
    pub lost: f64,
    /// End of the window with the highest share of lost datagrams.
    pub lost_at_us: u64,
}

/// Minimum length of a window in which lost datagrams are counted, in microseconds.
const STRETCH_US: u64 = 1_500_000;

/// Minimum number of lost datagrams in a window. A window with fewer counts as one without losses.
const MISSING_MIN: u64 = 5;

/// A server that loses contact this often, and recovers in between, has a lossy link and is not isolated.
const FLICKERS: usize = 4;

/// Returns how often a server lost contact, if that was often enough to indicate a lossy link.
pub fn flickers(isolations: &[Isolation], server: &str) -> Option<usize> {
    let times = isolations.iter().filter(|cut| cut.server == server).count();
    (times >= FLICKERS).then_some(times)
}

/// Returns the periods in which servers were isolated, according to themselves and to the leader.
pub fn isolations(
    series: &[Series],
    election_us: u64,
    is_foreign: bool,
    leader: impl Fn(u64) -> Option<String>,
) -> Vec<Isolation> {
    let mut found: Vec<Isolation> = Vec::new();
    for own in series {
        let mut last: Option<usize> = None;
        for sample in own.answers() {
            let leads = leader(sample.at_us);
            let away = if is_foreign {
                leaderless(own, sample, series, leads.as_deref()).map(|age_ms| (false, false, age_ms))
            } else {
                out_of_touch(own, sample, series, leads.as_deref(), election_us)
            };
            let Some((is_heard, hears, age_ms)) = away else {
                last = None;
                continue;
            };
            let from_us = sample.at_us.saturating_sub(age_ms * 1000);
            if let Some(known) = last.and_then(|at| found.get_mut(at)) {
                known.span.until_us = sample.at_us;
                known.scrapes += 1;
                known.is_heard &= is_heard;
                known.hears &= hears;
                known.age_ms = known.age_ms.max(age_ms);
            } else {
                let led = own.was(Role::Leader, Span { from_us, until_us: sample.at_us });
                let span = Span { from_us, until_us: sample.at_us };
                found.push(Isolation {
                    server: own.server.clone(),
                    span,
                    is_heard,
                    hears,
                    age_ms,
                    led,
                    scrapes: 1,
                });
                last = Some(found.len() - 1);
            }
        }
    }
    // A single sample proves little: a new candidate has not received any answer yet.
    found.retain(|cut| cut.span.us() >= election_us && cut.scrapes > 1);
    found
}

/// Returns whether others receive messages of this server, whether it receives theirs, and for how many milliseconds
/// contact has been lost. `None` if it has contact.
fn out_of_touch(
    own: &Series,
    sample: &Sample,
    series: &[Series],
    leads: Option<&str>,
    election_us: u64,
) -> Option<(bool, bool, u64)> {
    let limit_ms = election_us / 1000 * 3 / 4;
    let old = |age: Option<u64>| age.is_none_or(|age| age > limit_ms);
    let others = || sample.peers.iter().flatten();
    others().next()?;
    if let Some(leads) = leads.filter(|leads| *leads != own.server) {
        let of_leader = series.iter().find(|other| other.server == leads)?.at(sample.at_us)?;
        if !is_voter(of_leader, &own.server) {
            return None;
        }
        // A server that hears another leader has contact, so the network is not the reason.
        let of_other =
            sample.leader.as_deref().filter(|other| *other != leads).and_then(|other| sample.peer(other));
        if of_other.is_some_and(|other| !old(other.heard_ms)) {
            return None;
        }
        let heard = of_leader.peer(&own.server).and_then(|peer| peer.heard_ms);
        let of_peer = sample.peer(leads).and_then(|peer| peer.heard_ms);
        // No time of last contact does not mean isolation: a new leader has not heard from every server yet.
        let is_out = old(heard) && heard.is_some() || old(of_peer) && of_peer.is_some();
        let age = heard.unwrap_or(0).max(of_peer.unwrap_or(0));
        return is_out.then_some((!old(heard), !old(of_peer), age));
    }
    // There is no other leader: the server should hear enough voters for a majority.
    let voters = sample.voters.as_ref()?;
    let reached = others().filter(|peer| voters.contains(&peer.server) && !old(peer.heard_ms)).count();
    let seeks = matches!(sample.role, Some(Role::Candidate | Role::PreCandidate | Role::Leader));
    let up = series.iter().filter(|other| other.server != own.server && voters.contains(&other.server));
    let reachable = up.filter(|other| other.at(sample.at_us).is_some()).count();
    let youngest = others().filter_map(|peer| peer.heard_ms).min()?;
    let is_heard = series.iter().filter(|other| other.server != own.server).any(|other| {
        let of_other = other.at(sample.at_us).and_then(|other| other.peer(&own.server)?.heard_ms);
        of_other.is_some_and(|age| age <= limit_ms)
    });
    (seeks && reached == 0 && reachable > 0).then_some((is_heard, false, youngest))
}

/// Returns for how many milliseconds a server has had no leader, although another server leads, or although it has no
/// connection to any other. `None` if it is not isolated. For systems that do not report when a server was last heard.
fn leaderless(own: &Series, sample: &Sample, series: &[Series], leads: Option<&str>) -> Option<u64> {
    let seeks = |sample: &Sample| matches!(sample.role, Some(Role::Candidate | Role::PreCandidate));
    let is_up = |other: &Series| other.server != own.server && other.at(sample.at_us).is_some();
    let (mut peers, is_known) =
        (sample.peers.iter().flatten(), sample.peers.iter().flatten().next().is_some());
    let is_isolated = match leads {
        Some(leads) => leads != own.server,
        None => is_known && series.iter().any(is_up) && peers.all(|peer| peer.is_connected == Some(false)),
    };
    let led =
        own.answers().take_while(|other| other.at_us < sample.at_us).filter(|other| !seeks(other)).last();
    let since_us = led.map_or(sample.at_us, |led| led.at_us);
    (seeks(sample) && is_isolated).then(|| (sample.at_us - since_us) / 1000)
}

/// Finds servers that did not answer, but started one election after the other, according to their logs: they were
/// isolated from the scraper, too. Removes these silences.
pub fn unheard(series: &mut [Series], events: &[EventLine], election_us: u64) -> Vec<Isolation> {
    let mut found = Vec::new();
    for own in series {
        let led = |span: Span| {
            own.samples.iter().any(|sample| sample.at_us == span.from_us && sample.role == Some(Role::Leader))
        };
        let is_running = |span: Span| {
            let seeks = |event: &&EventLine| {
                event.event.server == own.server
                    && span.covers(event.at_us)
                    && matches!(event.role(), Some(Role::Candidate | Role::PreCandidate))
            };
            events.iter().filter(seeks).count() as u64 > 1 + span.us() / (4 * election_us)
        };
        let running: Vec<Span> =
            own.silences.iter().map(|silence| silence.span).filter(|span| is_running(*span)).collect();
        found.extend(running.iter().map(|span| Isolation {
            server: own.server.clone(),
            span: *span,
            is_heard: false,
            hears: false,
            age_ms: span.us() / 1000,
            led: led(*span),
            scrapes: 0,
        }));
        own.silences.retain(|silence| !running.contains(&silence.span));
    }
    found
}

fn is_voter(leader: &Sample, server: &str) -> bool {
    leader.voters.as_ref().is_some_and(|voters| voters.iter().any(|voter| voter == server))
}

/// Returns the round-trip times and losses of every link. `flickers` returns whether a server loses contact only
/// because of a lossy link.
pub fn links(series: &[Series], isolations: &[Isolation], flickers: impl Fn(&str) -> bool) -> Vec<Link> {
    let mut links = Vec::new();
    for own in series {
        let mut trips = BTreeMap::<&str, Vec<(u64, u64)>>::new();
        for sample in own.answers() {
            for peer in sample.peers.iter().flatten() {
                if let Some(trip) = peer.round_trip_us {
                    trips.entry(&peer.server).or_default().push((trip, sample.at_us));
                }
            }
        }
        for (from, mut trips) in trips {
            let (worst_us, worst_at_us) = trips.iter().copied().max().unwrap_or_default();
            trips.sort_unstable();
            let others =
                series.iter().find(|other| other.server == from).map_or(&[][..], |other| &other.silences[..]);
            let is_cut =
                |cut: &&Isolation| (cut.server == from || cut.server == own.server) && !flickers(&cut.server);
            let away = isolations.iter().filter(is_cut).map(|cut| cut.span);
            let silences = others.iter().chain(&own.silences).map(|silence| silence.span);
            let away: Vec<Span> = away.chain(silences).collect();
            let (lost, lost_at_us) = lost(own, from, &away);
            links.push(Link {
                from: from.to_string(),
                to: own.server.clone(),
                median_us: trips.get(trips.len() / 2).map_or(0, |(trip, _)| *trip),
                worst_us,
                worst_at_us,
                lost,
                lost_at_us,
            });
        }
    }
    links
}

/// Returns the highest share of a peer's datagrams that were lost in any window, and its time.
///
/// While one of the two servers was away, all datagrams were lost. Such windows say nothing about the link, and are skipped.
fn lost(own: &Series, from: &str, away: &[Span]) -> (f64, u64) {
    let missing = |sample: &Sample| sample.peer(from).map(|peer| peer.missing);
    let (mut worst, mut since): ((f64, u64), Option<&Sample>) = ((0.0, 0), None);
    for (one, next) in own.pairs() {
        let first = *since.get_or_insert(one);
        if next.at_us.saturating_sub(first.at_us) < STRETCH_US {
            continue;
        }
        let (gone, came) = (delta(missing(first), missing(next)), delta(first.received, next.received));
        if let (Some(gone), Some(came)) = (gone, came)
            && gone >= MISSING_MIN
            && !away.iter().any(|span| {
                span.meets(Span { from_us: first.at_us, until_us: next.at_us }, STRETCH_US)
                    || (first.at_us..=next.at_us + STRETCH_US).contains(&span.until_us)
            })
        {
            let share = float(gone) / float(gone + came);
            worst = if share > worst.0 { (share, next.at_us) } else { worst };
        }
        since = Some(next);
    }
    worst
}
