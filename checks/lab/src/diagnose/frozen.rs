//! Frozen cores: the process answers its scrapes, but does not follow a new leader whose messages it receives.
//!
//! This happens if the core's thread is stopped and the others run. A machine that stops completely does not answer at all,
//! which is an ordinary [`Silence`].

use raftlab_observe::{Role, Sample, Span};

use super::series::{Series, Silence, Then};

/// Returns the periods in which the core of a server was frozen.
pub fn frozen(own: &Series, all: &[Series], election_us: u64) -> Vec<Silence> {
    let mut found: Vec<Silence> = Vec::new();
    let mut last_us = None;
    for sample in own.answers() {
        if !is_deaf(sample, all, election_us) {
            last_us = None;
            continue;
        }
        match found.last_mut() {
            Some(known) if last_us.is_some() => known.span.until_us = sample.at_us,
            _ => found.push(Silence {
                server: own.server.clone(),
                span: Span { from_us: frozen_since(own, sample), until_us: sample.at_us },
                then: Then::WentOn,
            }),
        }
        last_us = Some(sample.at_us);
    }
    found.retain(|known| known.span.us() > election_us);
    // The core continues between this scrape and the next.
    for known in &mut found {
        let next = own.answers().find(|sample| sample.at_us > known.span.until_us);
        known.span.until_us = next.map_or(known.span.until_us, |next| next.at_us);
    }
    found
}

/// Returns whether the server receives messages of a leader with a higher term, and does not follow it.
fn is_deaf(sample: &Sample, all: &[Series], election_us: u64) -> bool {
    all.iter().filter(|other| other.server != sample.server).any(|other| {
        let leads = other
            .at(sample.at_us)
            .filter(|other| other.role == Some(Role::Leader) && other.term > sample.term);
        let heard = sample.peer(&other.server).and_then(|peer| peer.heard_ms);
        leads.is_some() && heard.is_some_and(|ms| ms * 1000 < election_us / 2)
    })
}

/// Returns since when the role, term, log and fsync count of a server have not changed.
fn frozen_since(own: &Series, sample: &Sample) -> u64 {
    let stands = |sample: &Sample| (sample.role, sample.term, sample.last, sample.commit, sample.fsyncs);
    let before = own.answers().filter(|other| other.at_us <= sample.at_us);
    let moved = before.filter(|other| stands(other) != stands(sample)).last().map(|other| other.at_us);
    let same =
        |other: &&Sample| stands(other) == stands(sample) && moved.is_none_or(|moved| other.at_us > moved);
    own.answers().find(same).map_or(sample.at_us, |first| first.at_us)
}
