//! Weighs the evidence about each cause of the table, and tells causes from their consequences.
//!
//! Most causes show only in the course of metrics: each has a function in [`MEASURED`]. The others are stated by an alarm or
//! a gauge.

mod disks;
mod members;
mod network;
mod processes;
mod settings;
mod terms;

use std::cmp::Reverse;
use std::fmt::{self, Display, Formatter};

use serde::Serialize;

pub use self::network::FLAPS;
pub use self::processes::silent;
use crate::evidence::{Confidence, Evidence, STRONG};
use crate::facts::{Data, Facts};
use crate::table::{CAUSES, Cause, CauseName};

/// A function that collects evidence for and against a cause.
type Examine = fn(&Facts, &mut Evidence);

/// The causes that metrics measure, with the data without which each cannot be ruled out.
const MEASURED: &[(CauseName, Examine, Data)] = &[
    (
        CauseName::MembershipBypassed,
        members::bypassed,
        Data::Metrics,
    ),
    (CauseName::RejoinDisruptive, terms::rejoin, Data::Leader),
    (CauseName::SlowSharedStorage, disks::shared, Data::Fsyncs),
    (CauseName::SlowDiskOfLeader, disks::of_leader, Data::Fsyncs),
    (CauseName::StalledDisk, disks::stalled, Data::Fsyncs),
    (CauseName::SlowDisk, disks::slow, Data::Fsyncs),
    (
        CauseName::LeaderCutOff,
        network::leader_cut_off,
        Data::Leader,
    ),
    (
        CauseName::MajorityLost,
        network::majority_lost,
        Data::Metrics,
    ),
    (CauseName::LeaderDied, processes::leader_died, Data::Leader),
    (
        CauseName::LeaderRemoved,
        members::leader_removed,
        Data::Voters,
    ),
    (
        CauseName::LeaderPaused,
        processes::leader_paused,
        Data::Leader,
    ),
    (CauseName::ServerDown, processes::server_down, Data::Metrics),
    (
        CauseName::ServerCutOff,
        network::server_cut_off,
        Data::Metrics,
    ),
    (CauseName::BadLinks, network::bad_links, Data::Links),
    (CauseName::WrongClock, settings::wrong_clock, Data::Clocks),
    (CauseName::Overload, settings::overload, Data::Queues),
    (
        CauseName::ShortTimeout,
        settings::short_timeout,
        Data::Timeouts,
    ),
    (
        CauseName::ServerPaused,
        processes::server_paused,
        Data::Metrics,
    ),
    (
        CauseName::FollowerBehind,
        members::follower_behind,
        Data::Metrics,
    ),
];

/// A cause and the evidence about it.
#[derive(Debug, Serialize)]
pub struct Assessment {
    /// The cause.
    #[serde(flatten)]
    pub cause: &'static Cause,
    /// Confidence that follows from the evidence.
    pub confidence: Confidence,
    /// The evidence.
    #[serde(flatten)]
    pub evidence: Evidence,
    /// Names of the other named causes of which this one is a consequence.
    pub follows_from: Vec<CauseName>,
    /// True if a server states the cause, in an alarm, a gauge or its list of members.
    #[serde(skip)]
    pub(crate) is_stated: bool,
}

/// Returns all causes with their evidence. The named ones come first, and among them the roots.
pub fn assess(facts: &Facts) -> Vec<Assessment> {
    let measure = |cause| Assessment::measure(cause, facts);
    let mut assessments: Vec<Assessment> = CAUSES.iter().map(measure).collect();

    for index in 0..assessments.len() {
        let consequence = &assessments[index];
        let roots = assessments.iter().filter(|root| root.explains(consequence));
        assessments[index].follows_from = roots.map(|root| root.cause.name).collect();
    }

    // An alarm is one piece of evidence, however certain it is. So the named causes that metrics do not measure all get
    // the top rank, and the stable sort keeps them in the table's order.
    assessments.sort_by_key(|assessment| {
        let is_named = assessment.is_named();
        let rank = if is_named && !assessment.is_measured() {
            i32::MAX
        } else {
            assessment.evidence.score()
        };
        (!is_named, assessment.follows_from.len(), Reverse(rank))
    });
    assessments
}

impl Assessment {
    /// Collects the evidence from metrics and from the checks of running servers.
    fn measure(cause: &'static Cause, facts: &Facts) -> Assessment {
        let mut evidence = Evidence::default();
        let measured = MEASURED.iter().find(|(name, ..)| *name == cause.name);
        let needed_data = if let Some((_, examine, data)) = measured {
            examine(facts, &mut evidence);
            *data
        } else {
            evidence.contra(STRONG, "no server states it");
            Data::Alarms
        };

        // A cause is not ruled out if the data that would show it is missing.
        if evidence.pro.is_empty() {
            evidence.missing = facts.lacks(needed_data);
        }
        if evidence.missing.is_some() {
            evidence.contra.clear();
        }

        // What a server states replaces the reasons why nothing was found.
        let stated = findings_about(cause.name, facts);
        let is_stated = !stated.pro.is_empty();
        if is_stated && evidence.pro.is_empty() {
            evidence.contra.clear();
        }
        evidence.at(&stated.servers).pro.extend(stated.pro);
        if evidence.score() >= STRONG {
            evidence.missing = None;
        }

        Assessment {
            cause,
            confidence: evidence.confidence(),
            evidence,
            follows_from: Vec::new(),
            is_stated,
        }
    }

    /// Returns whether both causes are named, and the other one is a consequence of this one.
    fn explains(&self, other: &Assessment) -> bool {
        // A fault at one server does not explain why a different one is down.
        let servers = &other.evidence.servers;
        let is_elsewhere = matches!(
            other.cause.name,
            CauseName::ServerDown | CauseName::LeaderDied
        ) && !self
            .evidence
            .servers
            .iter()
            .any(|server| servers.contains(server));

        let can_follow = self.cause.leads_to.contains(&other.cause.name) && !is_elsewhere;
        self.is_named() && other.is_named() && can_follow
    }

    pub(crate) fn is_named(&self) -> bool {
        self.evidence.confidence() >= Confidence::Likely
    }

    pub(crate) fn is_measured(&self) -> bool {
        MEASURED.iter().any(|(name, ..)| *name == self.cause.name)
    }

    /// Returns the strongest evidence against the cause, or the data that is missing.
    pub(crate) fn why_not(&self) -> String {
        if let Some(missing) = self.evidence.missing {
            return format!("{missing} would show it");
        }
        let signs = self.evidence.contra.iter();
        match signs.rev().max_by_key(|sign| sign.weight) {
            Some(strongest) => strongest.text.clone(),
            None => "too little evidence for it".into(),
        }
    }
}

/// Returns the evidence for a cause from gauges, alarms and the list of members.
fn findings_about(cause: CauseName, facts: &Facts) -> Evidence {
    let mut evidence = Evidence::default();
    let findings = facts.input.findings.iter();
    for finding in findings.filter(|finding| finding.cause == cause) {
        if finding.server.is_empty() {
            evidence.pro(finding.weight, &finding.text);
        } else {
            let text = format!("{}: {}", finding.server, finding.text);
            evidence.at([&finding.server]).pro(finding.weight, text);
        }
    }
    evidence
}

/// Formats the cause as `slow-disk at n1 (likely)`.
impl Display for Assessment {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}{} ({})",
            self.cause.name,
            self.evidence.place(),
            self.confidence
        )
    }
}
