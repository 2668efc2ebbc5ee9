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
use crate::repair::{Plan, Risk};
use crate::table::{Cause, TABLE};

/// A function that collects evidence for and against a cause.
type Examine = fn(&Facts, &mut Evidence);

/// The causes that metrics measure, with the data without which each cannot be ruled out.
///
/// Their messages count only if the metrics explain nothing. A log guesses: etcd blames its disk for any pause.
const MEASURED: &[(&str, Examine, Data)] = &[
    ("membership-bypassed", members::bypassed, Data::Metrics),
    ("rejoin-disruptive", terms::rejoin, Data::Leader),
    ("slow-shared-storage", disks::shared, Data::Fsyncs),
    ("slow-disk-of-leader", disks::of_leader, Data::Fsyncs),
    ("stalled-disk", disks::stalled, Data::Fsyncs),
    ("slow-disk", disks::slow, Data::Fsyncs),
    ("leader-cut-off", network::leader_cut_off, Data::Leader),
    ("majority-lost", network::majority_lost, Data::Metrics),
    ("leader-died", processes::leader_died, Data::Leader),
    ("leader-removed", members::leader_removed, Data::Voters),
    ("leader-paused", processes::leader_paused, Data::Leader),
    ("server-down", processes::server_down, Data::Metrics),
    ("server-cut-off", network::server_cut_off, Data::Metrics),
    ("bad-links", network::bad_links, Data::Links),
    ("wrong-clock", settings::wrong_clock, Data::Clocks),
    ("overload", settings::overload, Data::Queues),
    ("short-timeout", settings::short_timeout, Data::Timeouts),
    ("server-paused", processes::server_paused, Data::Metrics),
    ("follower-behind", members::follower_behind, Data::Metrics),
];

/// The causes whose messages say more if they are compared with others.
const COMPARED: &[(&str, Examine)] = &[
    ("majority-lost", messages::majority_lost),
    ("server-down", messages::server_down),
    ("not-bootstrapped", messages::not_bootstrapped),
    ("server-cut-off", messages::server_cut_off),
    ("unreachable", messages::unreachable),
    ("address-changed", messages::address_changed),
    ("address-unusable", messages::address_unusable),
    ("stale-voters", messages::stale_voters),
    ("slow-disk", messages::slow_disk),
    ("other-cluster", members::other_cluster),
    ("data-differs", messages::data_differs),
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
    pub follows_from: Vec<&'static str>,
    /// Advice for an operator of the diagnosed cluster. Empty unless the cause is named.
    #[serde(flatten)]
    pub plan: Plan,
    /// True if a server states the cause, in a log, an alarm or a gauge.
    #[serde(skip)]
    pub(crate) is_stated: bool,
}

/// Returns all causes with their evidence: the named ones first, and of those the roots.
pub fn assess(facts: &Facts, has_impact: bool) -> Vec<Assessment> {
    let mut all: Vec<Assessment> = TABLE
        .causes
        .iter()
        .map(|cause| Assessment::measure(cause, facts))
        .collect();
    let is_explained = all.iter().any(|one| one.is_named() && !one.is_stated);
    let needs_messages = facts.lacks(Data::Metrics).is_some() || has_impact && !is_explained;
    for one in &mut all {
        // Clocks that are apart fail no health check. But a slow link fools the servers that compare them.
        let is_clock =
            one.cause.name == "wrong-clock" && facts.lines("wrong-clock").next().is_some();
        let is_needed =
            (!facts.is_confirmed() || has_impact) && (!one.is_measured() || needs_messages);
        // The duration of fsyncs says more about a disk than any guess.
        let is_refuted = one.cause.name == "slow-disk" && facts.lacks(Data::Fsyncs).is_none();
        if is_needed && !is_refuted || is_clock && !is_explained {
            one.read_messages(facts);
        }
    }
    explain_lost_majority(&mut all, facts);
    trust_excerpt(&mut all, facts);
    for one in &mut all {
        // A weak message does not make up for missing metrics: the cause stays unknown, and is not ruled out.
        one.evidence.missing = one
            .evidence
            .missing
            .filter(|_| one.evidence.score() < STRONG);
        one.confidence = one.evidence.confidence();
    }
    plan_repairs(&mut all, facts);
    // A fatal message has one line, and a slow disk has thousands. So among the stated causes, the table's order decides.
    all.sort_by_key(|one| {
        let rank = if one.is_named() && !one.is_measured() {
            i32::MAX
        } else {
            one.evidence.score()
        };
        (!one.is_named(), one.follows_from.len(), Reverse(rank))
    });
    all
}

/// Tells the named causes from their consequences, and gives each a plan that says what it leaves to do.
fn plan_repairs(all: &mut [Assessment], facts: &Facts) {
    let named: Vec<usize> = (0..all.len())
        .filter(|index| all[*index].is_named())
        .collect();
    for &index in &named {
        let roots = named
            .iter()
            .map(|root| &all[*root])
            .filter(|root| root.explains(&all[index], facts));
        all[index].follows_from = roots.map(|root| root.cause.name.as_str()).collect();
    }

    for &index in &named {
        let Assessment {
            cause, evidence, ..
        } = &all[index];
        let mut remaining = Vec::new();
        if cause.risk.is_some_and(Risk::destroys) && cause.risk != Some(Risk::Disarm) {
            remaining.extend(
                evidence
                    .servers
                    .iter()
                    .skip(1)
                    .map(|server| format!("{} at {server}", cause.name)),
            );
        }
        for other in named
            .iter()
            .filter(|other| **other != index)
            .map(|other| &all[*other])
        {
            // The repair of a server also starts it.
            let is_started =
                other.cause.name == "server-down" && other.evidence.servers == evidence.servers;
            remaining.extend(
                (other.follows_from.is_empty() && !is_started).then(|| other.cause.name.clone()),
            );
        }

        let mut plan = Plan::of(cause, &evidence.servers, facts.system, &facts.input);
        plan.end_with_diagnosis(&remaining);
        all[index].plan = plan;
    }
}

/// Strengthens the possible causes that would explain a lost majority, unless servers that are down explain it.
fn explain_lost_majority(all: &mut [Assessment], facts: &Facts) {
    let is_lost =
        |one: &Assessment| one.cause.name == "majority-lost" && one.evidence.score() >= STRONG;
    let has_dead = facts
        .current("server-down")
        .any(|line| line.rule.message.weight.of(1) > STRONG);
    let is_open = all.iter().filter(|one| one.is_stated).any(is_lost) && !has_dead;
    for one in all
        .iter_mut()
        .filter(|one| is_open && one.is_stated && one.evidence.contra.is_empty())
    {
        let would_explain = one
            .cause
            .leads_to
            .iter()
            .any(|name| name == "majority-lost");
        if would_explain && one.evidence.confidence() == Confidence::Possible {
            one.evidence
                .pro(STRONG, "it would explain why there is no leader");
        }
    }
}

/// Strengthens the best of the possible causes if the input is only a few lines: a person chose them as the problem.
fn trust_excerpt(all: &mut [Assessment], facts: &Facts) {
    let is_excerpt = facts.is_excerpt();
    let signs: Vec<String> = all
        .iter()
        .flat_map(|cause| &cause.evidence.pro)
        .map(|sign| sign.text.clone())
        .collect();
    let best = all
        .iter_mut()
        .rev()
        .filter(|one| one.is_stated || one.is_named())
        .max_by_key(|it| it.evidence.score());

    // A line that fits several causes does not choose between them.
    let is_shared = |sign: &Sign| signs.iter().filter(|text| **text == sign.text).count() > 1;
    let is_ambiguous = |evidence: &Evidence| {
        evidence
            .pro
            .iter()
            .filter(|sign| sign.weight >= STRONG)
            .all(is_shared)
    };
    let best = best.filter(|best| best.evidence.contra.is_empty() && !is_ambiguous(&best.evidence));
    if let Some(one) =
        best.filter(|one| is_excerpt && one.evidence.confidence() == Confidence::Possible)
    {
        one.evidence.pro(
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
        let (_, examine, needs) = measured.copied().unwrap_or(("", unstated, Data::Logs));
        examine(facts, &mut evidence);
        // A cause is not ruled out if the data that would show it is missing.
        evidence.missing = facts.lacks(needs).filter(|_| evidence.pro.is_empty());
        if evidence.missing.is_some() {
            evidence.contra.clear();
        }
        let confidence = Confidence::RuledOut;
        let plan = Plan::default();
        let mut one = Assessment {
            cause,
            confidence,
            evidence,
            follows_from: Vec::new(),
            plan,
            is_stated: false,
        };
        let mut stated = Evidence::default();
        for finding in facts
            .input
            .findings
            .iter()
            .filter(|finding| finding.cause == cause.name)
        {
            let server = Some(&finding.server).filter(|server| !server.is_empty());
            let text = server.map_or(finding.text.clone(), |server| {
                format!("{server}: {}", finding.text)
            });
            stated.at(server).pro(finding.weight, text);
        }
        one.add(stated);
        one
    }

    fn read_messages(&mut self, facts: &Facts) {
        let mut stated = messages::weigh(self.cause, facts);
        if let Some((_, compare)) = COMPARED.iter().find(|(name, _)| *name == self.cause.name) {
            compare(facts, &mut stated);
        }
        self.add(stated);
    }

    /// Adds what servers state. It replaces the mere absence of other evidence.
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
        if !["server-down", "leader-died"].contains(&other.cause.name.as_str()) {
            return true;
        }

        // A member runs on with different data, unless its log says otherwise.
        if self.cause.name == "data-differs" {
            return facts
                .current("data-differs")
                .any(|line| messages::is_last_word(facts, line));
        }

        // One member's fault does not stop another. Only the list of members shows that two names are not the same server.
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
        !(are_apart && are_members(&self.evidence.servers) && are_members(&other.evidence.servers))
    }

    pub(crate) fn is_named(&self) -> bool {
        self.evidence.confidence() >= Confidence::Likely
    }

    pub(crate) fn is_measured(&self) -> bool {
        MEASURED.iter().any(|(name, ..)| *name == self.cause.name)
    }

    /// Returns the strongest evidence against the cause, or the data that is missing.
    pub(crate) fn why_not(&self) -> String {
        let strongest = self
            .evidence
            .contra
            .iter()
            .rev()
            .max_by_key(|sign| sign.weight);
        let missing = self
            .evidence
            .missing
            .map(|missing| format!("{missing} would show it"));
        missing
            .or(strongest.map(|sign| sign.text.clone()))
            .unwrap_or("too little evidence for it".into())
    }
}

fn unstated(_: &Facts, evidence: &mut Evidence) {
    evidence.contra(STRONG, "no server states it");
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
