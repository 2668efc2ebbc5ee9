//! The transport's memory of other servers, besides their addresses. Times are microseconds since the start.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use raftlab_core::{LogId, ServerId};
use raftlab_replica::quota::{DiskId, Quota};
use raftlab_replica::wire::Announcement;

/// Minimum time between two challenges of one process. Two servers that doubt each other would never stop otherwise.
const CHALLENGE_INTERVAL_US: u64 = 20_000;

/// Minimum time between two log lines about one stranger.
const REPORT_INTERVAL_US: u64 = 60_000_000;

/// Latest contacts with other servers.
#[derive(Debug, Default)]
pub struct Contacts(Mutex<BTreeMap<ServerId, Contact>>);

#[derive(Debug, Default)]
struct Contact {
    /// Last greeting that was accepted.
    greeting: Option<Greeting>,
    /// Last challenge that was sent.
    challenge: Option<Challenge>,
    /// Time at which a stranger of this name was last logged.
    reported_at: Option<u64>,
}

#[derive(Debug)]
struct Greeting {
    received_at: u64,
    announcement: Announcement,
}

#[derive(Clone, Copy, Debug)]
struct Challenge {
    sent_at: u64,
    /// Incarnation of the server that was challenged.
    incarnation: u64,
}

impl Contacts {
    /// Notes a greeting from a server of this cluster.
    pub fn note_greeting(&self, server: ServerId, announcement: Announcement, now: u64) {
        let greeting = Greeting {
            received_at: now,
            announcement,
        };
        self.0.lock().entry(server).or_default().greeting = Some(greeting);
    }

    /// Returns the quota that each server has last announced, however long ago: one that is down must catch up later.
    pub fn quotas(&self) -> BTreeMap<ServerId, Quota> {
        let mut quotas = BTreeMap::new();
        for (server, contact) in self.0.lock().iter() {
            if let Some(greeting) = &contact.greeting {
                quotas.insert(*server, greeting.announcement.quota);
            }
        }
        quotas
    }

    /// Returns the disk that a server has last announced.
    pub fn disk_of(&self, server: ServerId) -> Option<DiskId> {
        let contacts = self.0.lock();
        let greeting = contacts.get(&server)?.greeting.as_ref()?;
        Some(greeting.announcement.disk)
    }

    /// Returns the servers that have greeted this one at `since` or later, each with its last entry.
    pub fn greetings_since(&self, since: u64) -> BTreeMap<ServerId, LogId> {
        let mut greetings = BTreeMap::new();
        for (server, contact) in self.0.lock().iter() {
            if let Some(greeting) = &contact.greeting
                && greeting.received_at >= since
            {
                greetings.insert(*server, greeting.announcement.last);
            }
        }
        greetings
    }

    /// Returns whether to challenge this incarnation of a server now, and notes it if so.
    pub fn may_challenge(&self, server: ServerId, incarnation: u64, now: u64) -> bool {
        let mut contacts = self.0.lock();
        let challenge = &mut contacts.entry(server).or_default().challenge;
        let is_due = challenge.is_none_or(|last| {
            last.incarnation < incarnation || last.sent_at + CHALLENGE_INTERVAL_US <= now
        });
        if is_due {
            *challenge = Some(Challenge {
                sent_at: now,
                incarnation,
            });
        }
        is_due
    }

    /// Returns whether to log a stranger of this name now, and notes it if so.
    pub fn may_report(&self, server: ServerId, now: u64) -> bool {
        let mut contacts = self.0.lock();
        let reported_at = &mut contacts.entry(server).or_default().reported_at;
        let is_due = reported_at.is_none_or(|last| last + REPORT_INTERVAL_US <= now);
        if is_due {
            *reported_at = Some(now);
        }
        is_due
    }
}
