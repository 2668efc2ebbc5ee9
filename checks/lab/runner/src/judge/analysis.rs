//! The one analysis of a run: its [timeline](ClusterTimeline), with the faults that account for it, and its figures.

use std::collections::BTreeMap;

use raftlab_api::role::{Role, RoleReason};
use raftlab_common::format::{duration, enumerated};
use raftlab_viewer::quorum::{Inability, Quorum};
use raftlab_workload::operation::Operation;
use serde::Serialize;

use super::configurations::{Configuration, configurations};
use super::explain::{Cause, Effect, Obstacles, names};
use super::figures::Clients;
use super::phases::{Phase, phases};
use super::timeline::{ClusterTimeline, SHOWN_WITHIN_US};
use crate::monitoring::roles::{Leadership, leader_at};
use crate::monitoring::{EventLine, SAMPLES_EVERY_US, Span};
use crate::record::Record;
use crate::record::fault_windows::{FaultWindow, fault_windows};

/// Maximum number of single requests that are shown of a run without a scenario.
const REQUESTS_MAX: usize = 50;

/// Everything that is derived from a [`Record`].
#[derive(Debug)]
pub struct Analysis {
    /// What was observed.
    pub timeline: ClusterTimeline,
    /// Periods in which faults were in force.
    pub fault_windows: Vec<FaultWindow>,
    /// Changes of leader, ordered by term.
    pub failovers: Vec<Failover>,
    /// The outages of the timeline, each with its cause.
    pub outages: Vec<Outage>,
    /// Figures of the clients' load.
    pub clients: Clients,
    /// Figures of each phase of the scenario.
    pub phases: Vec<Phase>,
    /// Single requests, each with the name that `expect` uses for it.
    pub requests: Vec<(String, Operation)>,
    /// Configurations, ordered by their index in the log.
    pub configurations: Vec<Configuration>,
}

/// A period without a working leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Outage {
    /// The period.
    #[serde(flatten)]
    pub span: Span,
    /// The faults that account for it, if any do.
    pub cause: Option<Cause>,
    /// The cause in words, and what was seen where no fault accounts for it.
    pub why: String,
}

/// A change of leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Failover {
    /// Name of the old leader.
    pub server: String,
    /// Term of the old leader.
    pub term: u64,
    /// Time at which it last worked, in microseconds on the clock of the run.
    pub at_us: u64,
    /// Indexes in [`Record::changes`] of the faults that account for its end.
    pub faults: Vec<usize>,
    /// True if it was removed, or if the target of its transfer has won the election that the transfer started.
    pub is_planned: bool,
    /// The faults in words, or else the reason that the servers gave.
    pub cause: String,
    /// The next leader, which can be the same server in a later term.
    pub next: Leadership,
    /// Time at which the old leader stepped down or ended, or at which the next one was elected if that was earlier.
    #[serde(skip)]
    ended_us: u64,
    /// What the faults have blocked.
    #[serde(skip)]
    effect: Option<Effect>,
}

impl Analysis {
    /// Derives from the facts of a run what its report shows.
    pub fn of(record: &Record) -> Analysis {
        let timeline = ClusterTimeline::of(record);
        let fault_windows = fault_windows(record);
        let obstacles = Obstacles::new(record, &timeline, &fault_windows);

        // With slow disks, a candidate can win its term after another has won the next.
        let mut by_term: Vec<_> = timeline.leaderships.iter().collect();
        by_term.sort_by_key(|led| led.term);
        by_term.dedup_by_key(|led| led.term);
        let failovers: Vec<_> = by_term
            .array_windows()
            .map(|[old, next]| Failover::of(record, &timeline, &obstacles, old, next))
            .collect();
        let outages = timeline.outages.iter();
        let outages =
            outages.map(|span| Outage::of(record, &timeline, &obstacles, &failovers, *span));

        // A scenario's expectations refer to its single requests, so all are kept.
        let mut requests = record.requests();
        if record.setup.scenario.is_none() {
            requests.truncate(REQUESTS_MAX);
        }
        Analysis {
            outages: outages.collect(),
            clients: Clients::of(record),
            phases: phases(record, &timeline.leaderships),
            configurations: configurations(record),
            timeline,
            fault_windows,
            failovers,
            requests,
        }
    }

    /// Returns the strength of the cluster over time, for a page.
    pub fn quorums(&self, record: &Record) -> Vec<Quorum> {
        let timeline = &self.timeline;
        let ends = timeline
            .outages
            .iter()
            .flat_map(|span| [span.from_us, span.until_us]);
        let whole = Span::new(record.start_us, record.stopping_us());

        let mut quorums = Vec::new();
        for Span { from_us, .. } in whole.cut_at(timeline.turns().chain(ends)) {
            let leader = timeline
                .working_leader(from_us)
                .map(|led| led.server.clone());
            let outage = self
                .outages
                .iter()
                .find(|outage| outage.span.contains(from_us));
            let mut quorum = Quorum::new(
                record.since_start(from_us),
                timeline.voters(from_us),
                timeline.unable(from_us),
            );
            // A leader that works has a majority, even if one of them only just keeps up.
            quorum.tolerates = leader.as_ref().map(|_| quorum.tolerates.unwrap_or(0));
            quorum.leader = leader;
            quorum.outage =
                outage.map(|outage| (record.since_start(outage.span.from_us), outage.why.clone()));
            quorum.add_to(&mut quorums);
        }
        quorums
    }

    /// Returns the length of the longest outage in microseconds, or 0 if there was none.
    pub fn longest_outage_us(&self) -> u64 {
        let lengths = self.outages.iter().map(|outage| outage.span.us());
        lengths.max().unwrap_or(0)
    }

    /// Returns the outage in which the run ends, or in which a running cluster is.
    pub fn final_outage(&self, record: &Record) -> Option<&Outage> {
        self.outages.last().filter(|outage| outage.is_final(record))
    }

    /// Returns the outages that have ended, and are worth telling.
    pub(super) fn past_outages(&self, record: &Record) -> impl Iterator<Item = &Outage> {
        let outages = self.outages.iter();
        outages.filter(|outage| outage.is_notable(record) && !outage.is_final(record))
    }

    /// Returns the longest outage that has ended, if it is worth telling.
    pub fn longest_past_outage(&self, record: &Record) -> Option<&Outage> {
        self.past_outages(record)
            .max_by_key(|outage| outage.span.us())
    }

    /// Returns the voters of a working cluster at the end of the run, if it has begun with others.
    pub(super) fn changed_voters(&self, record: &Record) -> Option<&[String]> {
        let end_us = record.stopping_us().saturating_sub(1);
        self.timeline.working_leader(end_us)?;
        let voters = self.timeline.voters(end_us);
        (voters != self.timeline.voters(record.start_us)).then_some(voters)
    }

    /// Returns the voters that a working cluster was last seen to do without.
    pub(super) fn absent_voters(&self, record: &Record) -> BTreeMap<String, Inability> {
        let end_us = record.stopping_us().saturating_sub(1);
        let leader = self.timeline.working_leader(end_us);
        leader.map_or_default(|_| self.timeline.unable(end_us))
    }
}

impl Outage {
    fn of(
        record: &Record,
        timeline: &ClusterTimeline,
        obstacles: &Obstacles<'_>,
        failovers: &[Failover],
        span: Span,
    ) -> Outage {
        // A reply can still arrive when its leader is gone, and so begin the outage a moment late.
        let ends = timeline.leaderships.iter().map(|led| led.span.until_us);
        let just_before = Span::new(span.from_us.saturating_sub(SHOWN_WITHIN_US), span.from_us);
        let is_leaderless = leader_at(&timeline.leaderships, span.from_us).is_none();
        let ended_us = ends
            .filter(|at_us| is_leaderless && just_before.covers(*at_us))
            .max();
        let period = Span::new(ended_us.unwrap_or(span.from_us), span.until_us);

        let mut account = obstacles.account(period, None);
        let within = failovers
            .iter()
            .filter(|failover| period.covers(failover.ended_us));
        let mut is_planned = false;
        for failover in within {
            is_planned |= failover.is_planned;
            if failover.is_planned || failover.effect.is_some() {
                account.allow_recovery(record, Span::at(failover.ended_us));
            }
            if let Some(effect) = failover.effect {
                account.blame(Cause {
                    effect,
                    faults: failover.faults.clone(),
                });
            }
        }

        let mut reasons =
            Vec::from_iter(account.cause.as_ref().map(|cause| cause.describe(record)));
        reasons.extend(described(&account.troubles));
        if reasons.is_empty() && is_planned {
            reasons.push("a planned change of leader".into());
        }
        // Held servers elect and commit only as their scenario says.
        let is_held = record.is_held_at(span.from_us);
        reasons.extend(is_held.then(|| "the servers were held".into()));

        let mut why = reasons.join(", while ");
        if let Some(rest) = account.rest(span).filter(|_| !is_held) {
            let unexplained = format!(
                "{}, and no injected fault accounts for that",
                seen(timeline, rest)
            );
            why = if why.is_empty() {
                unexplained
            } else {
                format!("{why}. For {} of it, {unexplained}", duration(rest.us()))
            };
        }
        Outage {
            span,
            cause: account.cause,
            why,
        }
    }

    /// Describes the outage without a full stop at the end.
    pub fn describe(&self, record: &Record) -> String {
        let start = if self.is_final(record) {
            "The run ends in an outage"
        } else {
            "An outage"
        };
        format!("{start} of {}: {}", duration(self.span.us()), self.why)
    }

    /// Returns whether the outage lasts until the run stops its servers, or until now if it is still going on.
    pub fn is_final(&self, record: &Record) -> bool {
        self.span.until_us == record.stopping_us()
    }

    /// Returns whether the outage is worth telling. A hand-over, for example, takes only milliseconds.
    pub fn is_notable(&self, record: &Record) -> bool {
        self.span.us() > SAMPLES_EVERY_US || self.is_final(record)
    }
}

/// Describes what was seen in the middle of a part of an outage.
fn seen(timeline: &ClusterTimeline, part: Span) -> String {
    let at_us = part.from_us.midpoint(part.until_us);
    let lead = match leader_at(&timeline.leaderships, at_us) {
        Some(led) => format!("{} leads, but confirms no write", led.server),
        None => "no leader is elected".into(),
    };
    let mut clauses = vec![lead];
    clauses.extend(described(&timeline.unable(at_us)));
    clauses.join(", while ")
}

/// Describes the troubles of servers, if there are any.
fn described(troubles: &BTreeMap<String, Inability>) -> Option<String> {
    let clauses = troubles.iter().map(|(server, seen)| match seen {
        Inability::Down => format!("{server} is down"),
        Inability::Paused | Inability::Silent => format!("{server} does not answer"),
        Inability::Stalled => format!("{server} waits for its disk"),
        Inability::OutOfTouch => format!("{server} is out of touch"),
    });
    (!troubles.is_empty()).then(|| enumerated(clauses))
}

impl Failover {
    fn of(
        record: &Record,
        timeline: &ClusterTimeline,
        obstacles: &Obstacles<'_>,
        old: &Leadership,
        next: &Leadership,
    ) -> Failover {
        let elected_us = next.span.from_us;
        let ended_us = old.span.until_us.min(elected_us);
        let mut later = record
            .events_of(&old.server)
            .filter(|line| old.span.from_us < line.at_us && line.at_us <= elected_us);
        let resignation = later.find(|line| line.event.role().is_some());
        let reason = resignation.and_then(|line| line.event.role_reason());
        let reason =
            reason.filter(|reason| ![RoleReason::Unknown, RoleReason::Started].contains(reason));

        let candidacy = deposing_election(record, old, next);
        let deposer = candidacy.map_or(&next.server, |line| &line.event.server);
        let is_transfer = candidacy.is_some_and(|line| line.event.is_transfer());
        let has_won =
            candidacy.is_some_and(|line| line.event.term == next.term && *deposer == next.server);
        let is_planned = (is_transfer && has_won) || reason == Some(RoleReason::Removed);

        let outage = timeline
            .outages
            .iter()
            .find(|outage| outage.covers(ended_us));
        let at_us = outage.map_or(ended_us, |outage| outage.from_us.max(old.span.from_us));
        let since = |from_us: u64| Span::new(from_us.max(old.span.from_us), ended_us + 1);
        let period = since(at_us.saturating_sub(SHOWN_WITHIN_US));
        // A follower waits for up to two election timeouts before it campaigns. The target of a transfer matters until it has lost.
        let mut of_deposer =
            since(ended_us.saturating_sub(2 * record.timing(ended_us).election_us));
        if is_transfer {
            of_deposer.until_us = elected_us;
        }
        let cause = if is_planned {
            None
        } else {
            obstacles.account(period, Some((deposer, of_deposer))).cause
        };

        let given = match reason {
            _ if is_transfer && has_won => format!("it transfers leadership to {deposer}"),
            _ if is_transfer => format!("its transfer to {deposer} fails"),
            Some(reason) => reason.to_string(),
            None => format!("{deposer} hears from no leader (§5.2)"),
        };
        let (effect, words) = match &cause {
            None => (None, given),
            Some(Cause {
                effect: Effect::Election,
                faults,
            }) => {
                let effect = if is_transfer {
                    Effect::Transfer
                } else {
                    Effect::Election
                };
                (
                    Some(effect),
                    format!("{given}, after {}", names(record, faults)),
                )
            }
            Some(Cause { effect, faults }) => (Some(*effect), names(record, faults)),
        };
        Failover {
            server: old.server.clone(),
            term: old.term,
            at_us,
            faults: cause.map_or_default(|cause| cause.faults),
            is_planned,
            cause: words,
            next: next.clone(),
            ended_us,
            effect,
        }
    }

    /// Returns the time until the election of the next leader, in microseconds.
    pub fn took_us(&self) -> u64 {
        self.next.span.from_us.saturating_sub(self.at_us)
    }
}

/// Returns the start of the election that has ended the leadership `old`.
///
/// That need not be the one that `next` has won. For example, n3 stands in term 5, which deposes n1, but loses, and n2 wins
/// term 6. So the term that counts is the first newer one that the old leader has adopted.
fn deposing_election<'a>(
    record: &'a Record,
    old: &Leadership,
    next: &Leadership,
) -> Option<&'a EventLine> {
    let mut events = record.events_of(&old.server);
    let adoption =
        events.find(|line| line.event.term > old.term && line.at_us <= next.span.from_us);
    let term = adoption.map_or(next.term, |line| line.event.term);
    let named = match adoption.and_then(|line| line.event.role_reason()) {
        Some(RoleReason::NewerTerm(Some(server), _)) => server.to_string(),
        _ => next.server.clone(),
    };

    let events = record.monitoring.events.iter();
    let candidacies =
        events.filter(|line| line.event.term == term && line.event.role() == Some(Role::Candidate));
    candidacies.min_by_key(|line| (line.event.server != named, line.event.server != next.server))
}
