//! Weighs the evidence about each cause of the table, and tells causes from their consequences.
//!
//! Most causes are stated in a log, an alarm or a gauge, and need no code. The others show only in the course of metrics:
//! each has a function in [`MEASURED`].

mod disks;
mod members;
mod messages;
mod network;
mod processes;
mod settings;
mod terms;

use std::cmp::Reverse;
use std::fmt::{self, Display, Formatter};

use serde::Serialize;

pub use self::messages::earlier;
pub use self::network::FLAPS;
pub use self::processes::silent;
use crate::evidence::{Confidence, Evidence, STRONG, Sign};
use crate::facts::{Data, Facts};
use crate::names::CauseName;
use crate::repair::{Plan, Risk};
use crate::table::{Cause, TABLE};

/// A function that collects evidence for and against a cause.
type Examine = fn(&Facts, &mut Evidence);

/// The causes that metrics measure, with the data without which each cannot be ruled out.
///
/// Log messages about these causes count only if the metrics explain nothing, because a server can only guess at them:
/// etcd blames its disk for any pause.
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

/// The causes with a function that adjusts the evidence from their messages, by comparing it with the rest of the
/// input.
const COMPARED: &[(CauseName, Examine)] = &[
    (CauseName::MajorityLost, messages::majority_lost),
    (CauseName::ServerDown, messages::server_down),
    (CauseName::NotBootstrapped, messages::not_bootstrapped),
    (CauseName::ServerCutOff, messages::server_cut_off),
    (CauseName::Unreachable, messages::unreachable),
    (CauseName::AddressChanged, messages::address_changed),
    (CauseName::AddressUnusable, messages::address_unusable),
    (CauseName::StaleVoters, messages::stale_voters),
    (CauseName::SlowDisk, messages::slow_disk),
    (CauseName::OtherCluster, members::other_cluster),
    (CauseName::DataDiffers, messages::data_differs),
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
    /// Advice for an operator of the diagnosed cluster. Empty unless the cause is named.
    #[serde(flatten)]
    pub plan: Plan,
    /// True if a server states the cause, in a log, an alarm or a gauge.
    #[serde(skip)]
    pub(crate) is_stated: bool,
}

/// Returns all causes with their evidence. The named ones come first, and among them the roots.
pub fn assess(facts: &Facts, has_impact: bool) -> Vec<Assessment> {
    let mut assessments: Vec<Assessment> = TABLE
        .causes
        .iter()
        .map(|cause| Assessment::measure(cause, facts))
        .collect();
    add_messages(&mut assessments, facts, has_impact);
    explain_lost_majority(&mut assessments, facts);
    trust_excerpt(&mut assessments, facts);

    for assessment in &mut assessments {
        // A weak message does not make up for missing metrics: the cause stays unknown, and is not ruled out.
        if assessment.evidence.score() >= STRONG {
            assessment.evidence.missing = None;
        }
        assessment.confidence = assessment.evidence.confidence();
    }
    plan_repairs(&mut assessments, facts);

    // Scores would rank stated causes unfairly: a fatal error is logged once, and a slow disk thousands of times. So
    // the named causes that metrics do not measure all get the top rank, and the stable sort keeps them in the table's
    // order.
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

/// Adds the evidence from logs, except where metrics or health checks have already given a better answer.
fn add_messages(assessments: &mut [Assessment], facts: &Facts, has_impact: bool) {
    let metrics_explain = assessments
        .iter()
        .any(|assessment| assessment.is_named() && !assessment.is_stated);
    let metrics_fall_short = facts.lacks(Data::Metrics).is_some() || has_impact && !metrics_explain;
    let may_have_fault = !facts.is_confirmed() || has_impact;

    for assessment in assessments {
        let name = assessment.cause.name;
        let is_needed = may_have_fault && (!assessment.is_measured() || metrics_fall_short);
        // If the duration of fsyncs was measured, a log's guess that the disk is slow is ignored.
        let is_refuted = name == CauseName::SlowDisk && facts.lacks(Data::Fsyncs).is_none();
        // A wrong clock fails no health check, so its messages are read even if the cluster seems healthy. They are
        // ignored if the metrics show a cause, because a slow link also makes servers report a clock difference.
        let reports_wrong_clock = name == CauseName::WrongClock && facts.has_line(name);
        if (is_needed && !is_refuted) || (reports_wrong_clock && !metrics_explain) {
            assessment.read_messages(facts);
        }
    }
}

/// Finds out which named causes follow from others, and gives each named cause a plan for its repair.
fn plan_repairs(assessments: &mut [Assessment], facts: &Facts) {
    let named: Vec<usize> = (0..assessments.len())
        .filter(|index| assessments[*index].is_named())
        .collect();
    for &index in &named {
        let roots = named
            .iter()
            .map(|root| &assessments[*root])
            .filter(|root| root.explains(&assessments[index], facts));
        assessments[index].follows_from = roots.map(|root| root.cause.name).collect();
    }

    for &index in &named {
        let assessment = &assessments[index];
        let servers = &assessment.evidence.servers;
        let mut plan = Plan::of(assessment.cause, servers, facts.system, &facts.input);
        plan.end_with_diagnosis(&faults_left_after(assessment, assessments));
        assessments[index].plan = plan;
    }
}

/// Describes the faults that remain after the repair of one cause.
fn faults_left_after(repaired: &Assessment, assessments: &[Assessment]) -> Vec<String> {
    let cause = repaired.cause;
    let servers = &repaired.evidence.servers;
    let mut faults = Vec::new();

    // A repair that destroys data covers only the first of the affected servers.
    if cause.risk.is_some_and(Risk::destroys) && cause.risk != Some(Risk::Disarm) {
        for server in servers.iter().skip(1) {
            faults.push(format!("{} at {server}", cause.name));
        }
    }

    for other in assessments {
        let is_root = other.is_named() && other.follows_from.is_empty();
        // Repairing a server also starts it, so it does not count as a remaining fault that the same server is down.
        let is_started =
            other.cause.name == CauseName::ServerDown && other.evidence.servers == *servers;
        if is_root && other.cause.name != cause.name && !is_started {
            faults.push(other.cause.name.to_string());
        }
    }
    faults
}

/// Strengthens the possible causes that would explain a lost majority, unless servers that are down explain it.
fn explain_lost_majority(assessments: &mut [Assessment], facts: &Facts) {
    let is_majority_lost = assessments.iter().any(|assessment| {
        assessment.cause.name == CauseName::MajorityLost
            && assessment.is_stated
            && assessment.evidence.score() >= STRONG
    });
    let has_dead_server = facts
        .current(CauseName::ServerDown)
        .any(|line| line.matcher.message.weight.of(1) > STRONG);
    if !is_majority_lost || has_dead_server {
        return;
    }

    for assessment in assessments {
        let evidence = &mut assessment.evidence;
        let would_explain = assessment.cause.leads_to.contains(&CauseName::MajorityLost);
        let is_plausible =
            evidence.contra.is_empty() && evidence.confidence() == Confidence::Possible;
        if assessment.is_stated && would_explain && is_plausible {
            evidence.pro(STRONG, "it would explain why there is no leader");
        }
    }
}

/// Strengthens the best of the possible causes if the input is only a few lines of a log, because the user then picked
/// those lines as the ones that show the problem.
fn trust_excerpt(assessments: &mut [Assessment], facts: &Facts) {
    if !facts.is_excerpt() {
        return;
    }
    let all_texts: Vec<String> = assessments
        .iter()
        .flat_map(|assessment| &assessment.evidence.pro)
        .map(|sign| sign.text.clone())
        .collect();

    // `max_by_key` takes the last of equal causes, but the first in the table should win.
    let best = assessments
        .iter_mut()
        .rev()
        .filter(|assessment| assessment.is_stated || assessment.is_named())
        .map(|assessment| &mut assessment.evidence)
        .max_by_key(|evidence| evidence.score());
    let Some(best) = best else {
        return;
    };

    // The best cause is not strengthened if all its strong evidence also supports another cause.
    let is_shared = |sign: &Sign| all_texts.iter().filter(|text| **text == sign.text).count() > 1;
    let is_ambiguous = best
        .pro
        .iter()
        .filter(|sign| sign.weight >= STRONG)
        .all(is_shared);
    if best.contra.is_empty() && !is_ambiguous && best.confidence() == Confidence::Possible {
        best.pro(
            STRONG,
            "no other known cause shows as clearly in this excerpt",
        );
    }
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
            Data::Logs
        };

        // A cause is not ruled out if the data that would show it is missing.
        if evidence.pro.is_empty() {
            evidence.missing = facts.lacks(needed_data);
        }
        if evidence.missing.is_some() {
            evidence.contra.clear();
        }

        let mut assessment = Assessment {
            cause,
            confidence: Confidence::RuledOut,
            evidence,
            follows_from: Vec::new(),
            plan: Plan::default(),
            is_stated: false,
        };
        assessment.add(findings_about(cause.name, facts));
        assessment
    }

    fn read_messages(&mut self, facts: &Facts) {
        let mut stated = messages::weigh(self.cause, facts);
        if let Some((_, compare)) = COMPARED.iter().find(|(name, _)| *name == self.cause.name) {
            compare(facts, &mut stated);
        }
        self.add(stated);
    }

    /// Adds evidence that servers state themselves. If nothing spoke for the cause so far, the earlier evidence against
    /// it is dropped.
    fn add(&mut self, stated: Evidence) {
        if stated.pro.is_empty() {
            return;
        }
        if self.evidence.pro.is_empty() {
            self.evidence.contra.clear();
        }
        self.evidence.at(&stated.servers).pro.extend(stated.pro);
        self.evidence.contra.extend(stated.contra);
        self.is_stated = true;
    }

    /// Returns whether another cause is a consequence of this one.
    fn explains(&self, other: &Assessment, facts: &Facts) -> bool {
        if !self.cause.leads_to.contains(&other.cause.name) {
            return false;
        }
        if !matches!(
            other.cause.name,
            CauseName::ServerDown | CauseName::LeaderDied
        ) {
            return true;
        }

        // A member whose data differs normally keeps running. So different data explains a dead server only if the
        // server's last fatal line reports it.
        if self.cause.name == CauseName::DataDiffers {
            return facts
                .current(CauseName::DataDiffers)
                .any(|line| messages::is_last_word(facts, line));
        }

        // A fault at one member does not explain why a different member is down. But two names may stand for the same
        // server, so they count as different only if both are in the list of members.
        let is_member = |name: &String| {
            facts
                .input
                .cluster
                .listed()
                .any(|member| member.alias == *name)
        };
        let are_members = |servers: &[String]| !servers.is_empty() && servers.iter().all(is_member);
        let are_apart = self
            .evidence
            .servers
            .iter()
            .all(|server| !other.evidence.servers.contains(server));
        let are_different_members = are_apart
            && are_members(&self.evidence.servers)
            && are_members(&other.evidence.servers);
        !are_different_members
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
