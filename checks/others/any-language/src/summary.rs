//! The verdict of a check, and the lines above it that say what was tried.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;

use raftlab_common::Verdict;
use raftlab_common::format::grouped;
use raftlab_engine::raft::situations::{self, OF_WALKS, Situation};
use raftlab_engine::raft::{
    DURABLE, LINEARIZABLE_READS, NEXT_ABOVE_MATCH, PROGRESS, Purpose, READ_IS_TESTED,
};
use raftlab_engine::{Limit, RESTART, Vacuity};
use serde_json::{Value, json};

use crate::Options;
use crate::properties::{self, NEED_PROGRESS, NEED_VOTE, ONLY_IN_WALKS, SAFETY};
use crate::protocol::READ;
use crate::search::{REQUIRED, Search};
use crate::walks::{WALKS_REQUIRED, Walked};

/// The searches and walks that a check has carried out.
pub struct Summary<'a> {
    pub(crate) options: &'a Options,
    /// Number of servers in the search.
    pub(crate) servers: u64,
    /// The search of `--max`, or the last stage that has finished.
    pub(crate) search: Option<Search>,
    /// The walks, unless `--max` rules them out.
    pub(crate) walked: Option<Walked>,
    /// Names of the inputs that the program has offered.
    pub(crate) offered: BTreeSet<String>,
    /// True if the checker does not know the meaning of one of them.
    pub(crate) has_unusual_inputs: bool,
    /// True if a view has listed a read.
    pub(crate) shows_reads: bool,
    /// True if a view has had a `vote`.
    pub(crate) shows_votes: bool,
}

impl Summary<'_> {
    /// Returns the lines about the search and the walks.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(search) = &self.search {
            lines.push(format!(
                "bounds  {} servers · {}",
                self.servers,
                self.limits(search)
            ));

            let states = grouped(search.report.progress.states);
            let seconds = search.duration.as_secs_f64();
            let mut line = format!("search  {states} states · {seconds:.1} s");
            if search.report.reductions.term_order {
                line += " · in term order";
            }
            if !search.report.is_complete() {
                line += " · not finished";
            }
            lines.push(line);
        }

        if let Some(walked) = &self.walked {
            let sizes: Vec<_> = walked.servers.iter().map(u64::to_string).collect();
            lines.push(format!(
                "walks   {} random walks · {} steps · {} servers",
                grouped(walked.walks),
                grouped(walked.steps),
                sizes.join(", ")
            ));
            lines.push(format!(
                "        all inputs and restarts, up to term {} and logs of {} entries",
                walked.highest_term, walked.longest_log
            ));
            lines.push(format!("seed    {}", self.options.seed));
        }

        let mut unseen = self.unseen();
        if self.walked.is_none() {
            let needs_walks =
                |name| name != RESTART && OF_WALKS.iter().any(|other| other.name == name);
            unseen.retain(|situation| !needs_walks(situation.name));
            lines.push(
                "note    only walks tell whether batches are split or repeated, or writes lost"
                    .into(),
            );
        }
        if !unseen.is_empty() {
            lines.push("never   these did not occur, so a bug that needs one stays hidden:".into());
        }
        for Situation { name, advice, .. } in unseen {
            lines.push(format!("        - {name}: {advice}"));
        }
        lines
    }

    /// Returns the situations that neither the search nor a walk has noticed.
    fn unseen(&self) -> Vec<&'static Situation> {
        let is_unseen = |Situation { name, .. }: &&Situation| {
            let is_searched = self.search.iter().any(|search| search.has_reached(name));
            !is_searched
                && self
                    .walked
                    .iter()
                    .all(|walked| walked.unreached.contains(name))
        };
        situations::all().filter(is_unseen).collect()
    }

    /// Returns the limits of a search. They include the inputs that the program offers, but that could never happen.
    fn limits(&self, search: &Search) -> String {
        let mut limits = search.bounds.0.clone();
        for name in &self.offered {
            limits.entry(name.clone()).or_insert(0);
        }
        let limits: Vec<_> = limits
            .iter()
            .map(|(name, max)| format!("{name}={max}"))
            .collect();
        limits.join(" ")
    }

    /// Returns lines about a check without a violation: why its search may not have ended, or what its verdict leaves out.
    pub fn caveats(&self) -> Vec<String> {
        let Some(Search { report, .. }) = &self.search else {
            return Vec::new();
        };
        if !report.is_complete() {
            let growing = report.growing.iter();
            return growing.map(|field| format!("note    {field}")).collect();
        }

        let skipped = properties::named(&self.options.skip);
        let mut without_data: BTreeSet<_> = report.unchecked.iter().copied().collect();
        if without_data.contains(NEXT_ABOVE_MATCH) {
            without_data.extend(NEED_PROGRESS);
        }
        let misses_reads = without_data.remove(LINEARIZABLE_READS) && self.has_reads();
        if !self.shows_votes {
            without_data.extend(NEED_VOTE);
        }
        if self
            .walked
            .as_ref()
            .is_some_and(|walked| walked.recoveries == 0)
        {
            without_data.insert(PROGRESS);
        }
        if self.has_unusual_inputs {
            without_data.extend([DURABLE, PROGRESS]);
        }
        without_data.retain(|name| !skipped.contains(name));

        let in_walks = match self.walked {
            Some(_) => "checked only by the walks",
            None => "not checked with --max",
        };
        let mut only_in_walks = ONLY_IN_WALKS.to_vec();
        if misses_reads && (self.walked.is_none() || self.walks_have_tested_read()) {
            only_in_walks.insert(0, LINEARIZABLE_READS);
        }
        only_in_walks.retain(|name| !skipped.contains(name) && !without_data.contains(name));

        let mut lines = Vec::new();
        for (why, names) in [
            ("not checked, because of --skip", skipped),
            (
                "not checked, for lack of data",
                Vec::from_iter(without_data),
            ),
            (in_walks, only_in_walks),
        ] {
            if !names.is_empty() {
                lines.push(format!("note    {why}: {}", names.join("; ")));
            }
        }
        for assumption in &report.assumptions {
            lines.push(format!("assumes {assumption}"));
        }
        lines
    }

    /// Returns the verdict of a check without a violation, and the sentences that explain it.
    pub fn conclude(&self) -> (Verdict, Vec<String>) {
        let only = |verdict, why: &str| (verdict, vec![why.to_string()]);
        if self.options.interrupted.load(Relaxed) {
            return only(Verdict::Incomplete, "no violation before the interrupt");
        }
        let Some(search) = self.finished() else {
            return only(Verdict::Incomplete, self.why_unfinished());
        };
        if let Some(why) = self.why_too_little(search) {
            return only(Verdict::Incomplete, &why);
        }
        if let Some(why) = self.why_vacuous(search) {
            return only(Verdict::Vacuous, &why);
        }

        let limits = self.limits(search);
        let mut sentences = vec![format!(
            "no execution of {} servers within {limits} violates a property",
            self.servers
        )];
        let skipped = properties::named(&self.options.skip);
        if !skipped.is_empty() {
            sentences.push(format!(
                "except perhaps for those of --skip: {}",
                skipped.join("; ")
            ));
        }
        let unreached = search.unreached();
        if !unreached.is_empty() {
            sentences.push(format!(
                "never reached within these bounds: {}",
                unreached.join("; ")
            ));
        }
        if let Some(walked) = &self.walked {
            sentences.push(format!(
                "beyond these bounds, {} random walks found no violation, which proves nothing",
                grouped(walked.walks)
            ));
        }
        (Verdict::Verified, sentences)
    }

    fn finished(&self) -> Option<&Search> {
        self.search
            .as_ref()
            .filter(|search| search.report.is_complete())
    }

    fn why_unfinished(&self) -> &'static str {
        let limit = self.search.as_ref().and_then(|search| search.report.limit);
        if self.walked.is_some() {
            "no violation, but not even the smallest search has finished. Keep counters and message ids out of views \
             and messages (see checks/others/any-language/README.md), or raise --for"
        } else if limit == Some(Limit::Interrupt) {
            "no violation before the time was up. Lower --max, or raise --for"
        } else {
            "no violation before the memory was full. Lower --max"
        }
    }

    /// Returns the work that stages and walks have left undone, if any. `VERIFIED` must not mean less on a slow or busy
    /// machine, so it needs a fixed amount of work.
    fn why_too_little(&self, search: &Search) -> Option<String> {
        let walked = self.walked.as_ref()?;
        let mut missing = Vec::new();

        let mut required = REQUIRED.to_vec();
        required.retain(|(name, _)| *name == "restart" || self.offered.contains(*name));
        if required
            .iter()
            .any(|(name, _)| search.bounds.is_too_low(name))
        {
            let limits: Vec<_> = required
                .iter()
                .map(|(name, max)| format!("{name}={max}"))
                .collect();
            missing.push(format!("a stage with {}", limits.join(" ")));
        }
        if walked.walks < WALKS_REQUIRED {
            missing.push(format!("{} random walks", grouped(WALKS_REQUIRED)));
        }

        (!missing.is_empty()).then(|| {
            format!(
                "no violation, but the time was up before the least that a verdict needs: {}. Raise --for",
                missing.join(", and ")
            )
        })
    }

    /// Returns the reason why a finished search shows less than it should, if it does.
    fn why_vacuous(&self, search: &Search) -> Option<String> {
        // A limit for an input that the program never offers is probably a typo.
        for (name, max) in &self.options.max {
            let is_background = Purpose::named(name).is_some_and(Purpose::is_background);
            if name != "restart" && !is_background && *max > 0 && !self.offered.contains(name) {
                return Some(format!("no view offers the input `{name}` of --max"));
            }
        }
        if self.walked.is_none() && search.bounds.0["restart"] > 0 && !search.has_reached(RESTART) {
            return Some(Vacuity::IdleRestarts.to_string());
        }
        if let Some(vacuity) = search.vacuity() {
            return Some(format!("{vacuity}. Try other limits with --max"));
        }

        let skipped = properties::named(&self.options.skip);
        if SAFETY.iter().all(|name| skipped.contains(name)) {
            return Some("--skip leaves out all safety properties. Skip fewer".to_string());
        }
        if !skipped.contains(&LINEARIZABLE_READS) && self.has_untested_reads(search) {
            return Some(format!(
                "never reached: {READ_IS_TESTED}. List the answers in the view's `reads`, or try other limits with --max"
            ));
        }

        // A whole Raft with three servers can reach the essential situations. If not even the walks do, a part of it does not work.
        let walked = self.walked.as_ref().filter(|_| self.servers >= 3)?;
        let mut unreached = search.unreached();
        unreached.retain(|name| *name != RESTART && walked.unreached.contains(name));
        (!unreached.is_empty()).then(|| {
            format!(
                "never reached, not even by a walk: {}. Look for the part of Raft that is missing, or raise --for",
                unreached.join("; ")
            )
        })
    }

    fn has_reads(&self) -> bool {
        self.shows_reads || self.offered.contains(READ)
    }

    fn walks_have_tested_read(&self) -> bool {
        self.walked
            .as_ref()
            .is_some_and(|walked| walked.has_tested_read)
    }

    /// Returns whether reads were allowed, but none could have been found stale.
    fn has_untested_reads(&self, search: &Search) -> bool {
        let report = &search.report;
        if self.walked.is_none() {
            return report
                .vacuities()
                .contains(&Vacuity::Unreached(READ_IS_TESTED));
        }
        let is_tested = report.discovery(READ_IS_TESTED).is_some() || self.walks_have_tested_read();
        self.has_reads() && !is_tested
    }

    /// Returns the searches and walks for `report.json`.
    pub fn json(&self) -> Value {
        let mut json = json!({"schema": "raftlab-node/1", "walks": self.walked});
        if self.walked.is_some() {
            json["seed"] = json!(self.options.seed);
        }
        if let Some(search) = &self.search {
            json["servers"] = json!(self.servers);
            json["bounds"] = json!(search.bounds.0);
            json["finished"] = json!(search.report.is_complete());
            json["states"] = json!(search.report.progress.states);
            json["reductions"] = json!(search.report.reductions);
            json["unreached"] = json!(search.unreached());
        }
        json
    }
}
