//! The incidents at the end of the course. These tests read the charts as a learner does, and never the templates.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_course::Cancel;
use raftlab_course::incident::causes::{CAUSES, REMEDIES};
use raftlab_course::incident::{Effect, Incident, ROUND, cause_of};
use raftlab_testing::{Share, long_test};
use raftlab_viewer::stream::Curve;

const SEEDS: u64 = 200;
const SECOND_US: u64 = 1_000_000;

const SLOW_DISK: &str = "A slow disk";
const PAUSE: &str = "A paused leader";
const RETURN: &str = "A disruptive return";
const CRASH: &str = "A crashed leader";
const BYPASS: &str = "A bypassed membership";
const PARTITION: &str = "A partition";

/// The charts of a run. Times are whole seconds.
struct Charts<'a>(&'a [Curve]);

impl Charts<'_> {
    fn end(&self) -> u64 {
        self.0[0].points.len() as u64
    }

    /// Returns what a chart draws at a time, by the names of its lines.
    fn at(&self, title: &str, second: u64) -> BTreeMap<&str, f64> {
        let mut values = BTreeMap::new();
        for curve in self.0.iter().filter(|curve| curve.chart.starts_with(title)) {
            let next = curve
                .points
                .iter()
                .position(|(at_us, _)| at_us / SECOND_US >= second);
            if let Some(index @ 1..) = next
                && let (_, Some(value)) = curve.points[index]
            {
                values.insert(curve.name.as_str(), value);
            }
        }
        values
    }

    fn leaders(&self, second: u64) -> Vec<&str> {
        self.at("Who claims", second).into_keys().collect()
    }

    fn answers(&self, server: &str, second: u64) -> bool {
        self.at("Who answers", second).contains_key(server)
    }

    fn is_slow(&self, server: &str, second: u64) -> bool {
        self.at("Slowest write", second).get(server) > Some(&200.0)
    }

    fn commits(&self, server: &str, second: u64) -> bool {
        let index = |second| self.at("commitIndex", second).remove(server);
        index(second + 1) > index(second)
    }

    /// Diagnoses one second of the charts as a learner would. Returns each cause whose evidence shows then, with the
    /// server that the learner would name.
    fn evidence(&self, second: u64) -> Vec<(&'static str, &str)> {
        let mut found = Vec::new();
        let terms = self.at("Term", second);
        let mut leaders = self.leaders(second);
        leaders.sort_by(|a, b| terms[a].total_cmp(&terms[b]));

        // A leader that does not answer monitoring for three seconds was paused if it is back in the end, and has
        // crashed otherwise.
        for leader in self.leaders(second - 1) {
            let is_silent = (second..second + 3).all(|later| !self.answers(leader, later));
            if is_silent {
                let returns = self.answers(leader, self.end());
                found.push((if returns { PAUSE } else { CRASH }, leader));
            }
        }

        // A single leader may have a slow disk. Or it goes on committing while the term of another server climbs: that
        // server is cut off, and will depose the leader when it returns.
        if let [leader] = leaders[..] {
            // Each point of the disk chart covers the second before it.
            if self.is_slow(leader, second + 1) {
                found.push((SLOW_DISK, leader));
            }
            for (server, term) in &terms {
                if *term >= terms[leader] + 2.0 && self.commits(leader, second) {
                    found.push((RETURN, *server));
                }
            }
        }

        // Two servers claim to lead for three seconds, and no slow disk explains that. If both commit, each has a
        // majority of its own, so the membership was bypassed. Otherwise the older leader is cut off.
        if let [older, newer] = leaders[..]
            && self.leaders(second + 3).len() == 2
            && self.commits(newer, second + 1)
            && !self.is_slow(older, second)
        {
            let both_commit = self.commits(older, second + 1);
            found.push(if both_commit {
                (BYPASS, newer)
            } else {
                (PARTITION, older)
            });
        }
        found
    }

    /// Returns whether the charts show the symptom that a cause shares with its look-alike.
    fn has_symptom(&self, cause: &str) -> bool {
        let highest = |title, second| self.at(title, second).into_values().fold(0.0, f64::max);
        let new_terms = highest("Term", self.end()) - highest("Term", 4);
        let seconds = 4..=self.end();
        match cause {
            SLOW_DISK | PAUSE => {
                let slowest = seconds.map(|second| highest("Slowest write", second));
                slowest.fold(0.0, f64::max) > 2000.0 && new_terms >= 1.0
            }
            RETURN | CRASH => new_terms >= 3.0,
            _ => {
                seconds
                    .filter(|second| self.leaders(*second).len() == 2)
                    .count()
                    >= 4
            }
        }
    }

    /// Returns whether one leader serves the clients in the last seconds, and at least three fast servers commit.
    fn has_recovered(&self) -> bool {
        let leaders = self.leaders(self.end());
        (self.end() - 2..self.end()).all(|second| {
            let servers = self.at("Who answers", second);
            let works =
                |server: &&str| self.commits(server, second) && !self.is_slow(server, second);
            leaders.len() == 1
                && self.leaders(second) == leaders
                && servers.len() >= 3
                && servers.keys().all(works)
        })
    }
}

/// Returns a learner's first incident with a cause.
fn incident_with(cause: &str, seed: u64) -> Incident {
    let has_cause = |number: &usize| CAUSES[cause_of(seed, *number)].name == cause;
    let number = (1..=ROUND).find(has_cause).expect("a round has all causes");
    Incident::new(seed, number, &Cancel::default()).expect("an incident")
}

/// Returns the position of the remedy that an expert would choose.
fn right_remedy(incident: &Incident) -> usize {
    let charts = Charts(&incident.curves);
    let name = match CAUSES[incident.cause].name {
        SLOW_DISK => "Give $a a new disk",
        RETURN => "Switch on pre-vote",
        CRASH => "Restart $a",
        BYPASS => "Discard the new leader",
        PARTITION if charts.leaders(charts.end()).len() == 2 => "Reconnect the network",
        _ => "Do nothing",
    };
    REMEDIES
        .iter()
        .position(|remedy| remedy.name == name)
        .expect("a remedy")
}

/// Returns what is wrong with the charts of an incident, or with the effect of its right remedy.
fn flaws(incident: &Incident) -> Vec<String> {
    let cause = CAUSES[incident.cause].name;
    let charts = Charts(&incident.curves);
    let mut flaws = Vec::new();

    // The charts show that something is wrong. No fault begins before second 4, so until then the clients are served.
    if !charts.has_symptom(cause) {
        flaws.push("no symptom".into());
    }
    if charts.at("Successful requests", 4)["clients"] < 1.0 {
        flaws.push("no requests before the fault".into());
    }

    // The charts have the evidence of this cause and of no other. `evidence` looks three seconds ahead, so stop early.
    let mut seconds = 4..charts.end() - 2;
    let found: BTreeSet<_> = seconds
        .clone()
        .flat_map(|second| charts.evidence(second))
        .collect();
    if found != BTreeSet::from([(cause, incident.server.as_str())]) {
        flaws.push(format!("evidence of {found:?}"));
    }

    // The learner's click on a chart is accepted where the evidence first shows, but neither nine seconds later, nor
    // before any fault.
    let first = seconds
        .find(|second| !charts.evidence(*second).is_empty())
        .unwrap_or(0);
    let is_accepted = |second: u64| incident.evidence.contains(&(second * SECOND_US));
    if !is_accepted(first) || is_accepted(first + 9) || is_accepted(3) {
        flaws.push(format!(
            "evidence at {first} s, but a click counts in {:?}",
            incident.evidence
        ));
    }

    // The right remedy heals the cluster, and leaves the earlier part of the charts as it was. Confirmed writes are
    // lost only after a bypassed membership, whose remedy discards one of the two leaders.
    let aftermath = incident
        .apply(right_remedy(incident), &Cancel::default())
        .expect("a run");
    let after = Charts(&aftermath.curves);
    if aftermath.effect != Effect::Right || !after.has_recovered() {
        flaws.push(format!("no recovery: {:?}", aftermath.effect));
    }
    if (aftermath.lost_writes > 0) != (cause == BYPASS) {
        flaws.push(format!("{} lost writes", aftermath.lost_writes));
    }
    if after.at("commitIndex", charts.end()) != charts.at("commitIndex", charts.end()) {
        flaws.push("the remedy changes the past".into());
    }
    flaws
}

long_test!(
    #[ignore = "slow"]
    each_incident_shows_its_symptom_and_only_its_evidence_and_its_remedy_helps
);
fn each_incident_shows_its_symptom_and_only_its_evidence_and_its_remedy_helps(share: Share) {
    let mut all = Vec::new();
    for seed in share.of_many(0..SEEDS) {
        for cause in CAUSES {
            let incident = incident_with(cause.name, seed);
            for flaw in flaws(&incident) {
                all.push(format!("seed {seed}: {flaw}: {}", incident.story));
            }
        }
    }
    assert!(all.is_empty(), "{}", all.join("\n"));
}

long_test!(
    #[ignore = "slow"]
    every_other_remedy_is_carried_out_and_replayed_but_does_not_help
);
fn every_other_remedy_is_carried_out_and_replayed_but_does_not_help(share: Share) {
    for seed in share.of_many(0..20) {
        for cause in CAUSES {
            let incident = incident_with(cause.name, seed);
            for remedy in 0..REMEDIES.len() {
                let aftermath = incident.apply(remedy, &Cancel::default()).expect("a run");
                let scenario = &aftermath.scenario;
                let is_right = remedy == right_remedy(&incident);
                assert_eq!(aftermath.effect == Effect::Right, is_right, "{scenario}");
                if !is_right && share != Share::All {
                    continue;
                }

                // The replay opens, and only a bypassed membership breaks a guarantee.
                let verdict = crate::verdict(&crate::play(scenario));
                assert_eq!(verdict.is_some(), cause.name == BYPASS, "{scenario}");
            }
        }
    }
}

#[test]
fn each_learner_meets_all_causes_and_no_number_tells_one() {
    for seed in 0..SEEDS {
        let causes: BTreeSet<_> = (1..=ROUND).map(|number| cause_of(seed, number)).collect();
        assert_eq!(causes.len(), CAUSES.len());
    }
    for number in 1..=ROUND {
        let causes: BTreeSet<_> = (0..SEEDS).map(|seed| cause_of(seed, number)).collect();
        assert_eq!(causes.len(), CAUSES.len());
    }
}
