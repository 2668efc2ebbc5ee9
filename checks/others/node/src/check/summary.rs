//! The verdict of a check, and the lines above it that say what was tried.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use raftlab_common::Verdict;
use raftlab_common::format::{counted, grouped};
use raftlab_engine::{Limit, RESTART, Vacuity};

use super::properties::{self, NEED_PROGRESS, NEED_VOTE, ONLY_IN_WALKS, SAFETY};
use super::search::{REQUIRED, Search};
use super::walks::{WALKS_REQUIRED, Walked};
use super::{Check, Names, Violation, violation};
use crate::actor::Shown;
use crate::raft::{
    DURABLE, LINEARIZABLE_READS, NEXT_ABOVE_MATCH, PROGRESS, Purpose, READ_IS_TESTED, READ_QUORUM,
    Raft, STALE_IS_IGNORED,
};
use crate::situations::{self, ESSENTIAL, OF_WALKS, Situation};

/// The results of a [`Check`].
pub struct Summary<N: Raft> {
    /// The violations, the gravest first.
    pub violations: Vec<Violation>,
    /// Number of servers in the search.
    pub servers: u64,
    /// The search of [`Check::max`], or the last stage that has finished.
    pub search: Option<Search<N>>,
    /// The walks, unless [`Check::max`] rules them out.
    pub walked: Option<Walked>,
    pub(super) options: Check,
    pub(super) names: Names,
    /// The required stage that has too many states to be finished, if any.
    pub(super) too_large: Option<Search<N>>,
    /// Names of the inputs that the servers have offered.
    pub(super) offered: BTreeSet<String>,
    pub(super) shown: Arc<Shown>,
    /// Text of an error that came after a violation, if any.
    pub(super) failure: Option<String>,
}

impl<N: Raft> Summary<N> {
    /// Returns the lines about the search and the walks, and about what they leave open.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(search) = &self.search {
            lines.push(format!(
                "bounds  {} · {}",
                counted(self.servers, "server"),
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
                "walks   {} random walks · {} steps · {}",
                grouped(walked.walks),
                grouped(walked.steps),
                counted(sizes.join(", "), "server")
            ));
            lines.push(format!(
                "        all inputs and restarts, up to term {} and logs of {} entries",
                walked.highest_term, walked.longest_log
            ));
            lines.push(format!("seed    {}", self.options.seed));
        }

        lines.extend(self.unseen_lines());
        if self.violations.is_empty() {
            lines.extend(self.caveats());
        } else {
            lines.extend(
                self.failure
                    .iter()
                    .map(|why| format!("note    the check has ended early: {why}")),
            );
            lines.extend(violation::caveats(&self.violations, self.names.skip));
        }
        lines
    }

    /// Returns the lines about the situations that never occurred.
    fn unseen_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut unseen = self.unseen();
        if self.walked.is_none() {
            let needs_walks =
                |name| name != RESTART && OF_WALKS.iter().any(|other| other.name == name);
            unseen.retain(|situation| !needs_walks(situation.name));
            lines.push(
                "note    only walks notice split or repeated batches, and unfinished writes".into(),
            );
        }
        if !unseen.is_empty() {
            lines.push("never   these did not occur, so a bug that needs one stays hidden:".into());
        }
        for Situation { name, advice, .. } in unseen {
            // Within given bounds, the cause is rarely the adapter.
            lines.push(match self.walked {
                Some(_) => format!("        - {name}: {advice}"),
                None => format!("        - {name}"),
            });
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

    /// Returns the limits of a search. They include the inputs that the servers offer, but that could never happen.
    fn limits(&self, search: &Search<N>) -> String {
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
    fn caveats(&self) -> Vec<String> {
        let Names { max, skip, .. } = self.names;
        let skipped = properties::named(&self.options.skip);
        let mut lines = Vec::new();
        if !skipped.is_empty() {
            let names = skipped.join("; ");
            lines.push(format!("note    not checked, because of {skip}: {names}"));
        }
        let report = self.finished().map(|search| &search.report);
        if report.is_none() {
            let growing = self.search.iter().flat_map(|search| &search.report.growing);
            lines.extend(growing.map(|field| format!("note    {field}")));
            if self.walked.is_none() {
                return lines;
            }
        }

        let mut without_data: BTreeSet<_> = report
            .iter()
            .flat_map(|report| &report.unchecked)
            .copied()
            .collect();
        if !self.shown.progress.load(Relaxed) {
            without_data.extend(NEED_PROGRESS);
        }
        let misses_reads = without_data.remove(LINEARIZABLE_READS) && self.has_reads();
        if self.has_reads() && without_data.contains(NEXT_ABOVE_MATCH) {
            without_data.insert(READ_QUORUM);
        }
        if !self.shown.votes.load(Relaxed) {
            without_data.extend(NEED_VOTE);
        }
        if self
            .walked
            .as_ref()
            .is_some_and(|walked| walked.recoveries == 0)
        {
            without_data.insert(PROGRESS);
        }
        if self
            .offered
            .iter()
            .any(|name| Purpose::named(name).is_none())
        {
            without_data.extend([DURABLE, PROGRESS]);
        }
        without_data.retain(|name| !skipped.contains(name));

        let in_walks = match self.walked {
            Some(_) => "checked only by the walks",
            None => &format!("not checked with {max}"),
        };
        let mut only_in_walks = ONLY_IN_WALKS.to_vec();
        only_in_walks.extend(self.has_reads().then_some(READ_QUORUM));
        if misses_reads && (self.walked.is_none() || self.walks_have_tested_read()) {
            only_in_walks.insert(0, LINEARIZABLE_READS);
        }
        only_in_walks.retain(|name| !skipped.contains(name) && !without_data.contains(name));

        for (why, names) in [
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

        let termless = Vec::from_iter(self.shown.termless.read().clone());
        if !termless.is_empty() {
            let kinds = termless.join(", ");
            lines.push(format!(
                "note    not checked for messages without a term ({kinds}): {STALE_IS_IGNORED}"
            ));
        }
        if self.walked.is_some() && self.servers < 5 {
            lines.push(
                "note    not searched: five servers, which some bugs need to lose a write".into(),
            );
        }
        for assumption in report.iter().flat_map(|report| &report.assumptions) {
            lines.push(format!("assumes {assumption}"));
        }
        lines
    }

    /// Returns the verdict, and the sentences that explain it.
    pub fn conclude(&self) -> (Verdict, Vec<String>) {
        if !self.violations.is_empty() {
            let sentences = self.violations.iter().map(Violation::describe);
            return (Verdict::Violated, sentences.collect());
        }

        let only = |verdict, why: &str| (verdict, vec![why.to_string()]);
        if self.options.interrupted.load(Relaxed) {
            return only(Verdict::Incomplete, "no violation before the interrupt");
        }
        if let Some(why) = self.why_vacuous().filter(|_| self.is_well_sampled()) {
            return only(Verdict::Vacuous, &why);
        }
        let Some(search) = self.finished() else {
            return only(Verdict::Incomplete, &self.why_unfinished());
        };
        if let Some(why) = self.why_too_little(search) {
            return only(Verdict::Incomplete, &why);
        }
        if let Some(stage) = &self.too_large {
            let states = grouped(stage.report.progress.states);
            let why = format!(
                "no violation, but VERIFIED needs larger bounds, whose search was given up after {states} states"
            );
            return only(Verdict::Incomplete, &why);
        }
        match self.why_search_is_vacuous(search).or(self.why_vacuous()) {
            Some(why) => only(Verdict::Vacuous, &why),
            None => (Verdict::Verified, self.describe_success(search)),
        }
    }

    /// Returns the sentences of `VERIFIED`.
    fn describe_success(&self, search: &Search<N>) -> Vec<String> {
        let limits = self.limits(search);
        let mut sentences = vec![format!(
            "no execution of {} within {limits} violates a property",
            counted(self.servers, "server")
        )];

        let skipped = properties::named(&self.options.skip);
        if !skipped.is_empty() {
            sentences.push(format!(
                "except perhaps for those of {}: {}",
                self.names.skip,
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
        sentences
    }

    /// Returns whether a test should pass: the check has finished a fixed amount of work, and has found nothing. Most real
    /// libraries have too many states for `VERIFIED`, so a search may end at its limit of states, but never at that of time.
    pub fn passes(&self) -> bool {
        let mut searches = self.search.iter().chain(&self.too_large);
        let is_too_large = searches.any(|search| search.report.limit == Some(Limit::States));
        let is_fixed = self.options.walks.is_some() || self.walked.is_none();
        match self.conclude().0 {
            Verdict::Verified => is_fixed,
            Verdict::Incomplete => is_fixed && is_too_large && self.is_well_sampled(),
            _ => false,
        }
    }

    fn is_well_sampled(&self) -> bool {
        let has_enough_walks = self.walked.iter().any(|walked| walked.are_enough);
        has_enough_walks && self.servers >= 3 && !self.options.interrupted.load(Relaxed)
    }

    fn finished(&self) -> Option<&Search<N>> {
        self.search
            .as_ref()
            .filter(|search| search.report.is_complete())
    }

    fn why_unfinished(&self) -> String {
        let Names { timeout, max, .. } = self.names;
        let limit = self.search.as_ref().and_then(|search| search.report.limit);
        if self.walked.is_some() {
            format!(
                "no violation, but not even the smallest search has finished. Keep counters and message ids out of views \
             and messages, or raise {timeout}"
            )
        } else if limit == Some(Limit::Interrupt) {
            format!("no violation before the time was up. Lower {max}, or raise {timeout}")
        } else {
            format!("no violation before the memory was full. Lower {max}")
        }
    }

    /// Returns the work that stages and walks have left undone, if any. `VERIFIED` must not mean less on a slow or busy
    /// machine, so it needs a fixed amount of work.
    fn why_too_little(&self, search: &Search<N>) -> Option<String> {
        let walked = self.walked.as_ref()?;
        let timeout = self.names.timeout;
        let mut missing = Vec::new();

        let mut required = REQUIRED.to_vec();
        required.retain(|(name, _)| *name == "restart" || self.offered.contains(*name));
        let is_too_low = |(name, _): &(&str, u32)| search.bounds.is_too_low(name);
        if required.iter().any(is_too_low) && self.too_large.is_none() {
            let limits: Vec<_> = required
                .iter()
                .map(|(name, max)| format!("{name}={max}"))
                .collect();
            missing.push(format!("a stage with {}", limits.join(" ")));
        }
        if !walked.are_enough {
            let required = self.options.walks.unwrap_or(WALKS_REQUIRED);
            missing.push(format!("{} random walks", grouped(required)));
        }

        (!missing.is_empty()).then(|| {
            format!(
                "no violation, but the time ran out before the required work was done: {}. Raise {timeout}",
                missing.join(", and ")
            )
        })
    }

    /// Returns the reason why a finished search shows less than it should, if it does.
    fn why_search_is_vacuous(&self, search: &Search<N>) -> Option<String> {
        let max = self.names.max;

        // A limit for an input that no server offers is probably a typo.
        for (name, count) in &self.options.max {
            let is_background = Purpose::named(name).is_some_and(Purpose::is_background);
            if name != "restart"
                && !is_background
                && *count > 0
                && !self.offered.contains(&name.to_ascii_lowercase())
            {
                return Some(format!("no view offers the input `{name}` of {max}"));
            }
        }
        if self.walked.is_none() && search.bounds.0["restart"] > 0 && !search.has_reached(RESTART) {
            return Some(Vacuity::IdleRestarts.to_string());
        }
        let vacuity = search.vacuity()?;
        Some(format!(
            "{vacuity}. Offer `timeout`, `propose` and `heartbeat`, or try other limits with {max}"
        ))
    }

    /// Returns the reason why the search and the walks together show less than they should, if they do.
    fn why_vacuous(&self) -> Option<String> {
        let Names {
            timeout, max, skip, ..
        } = self.names;
        let skipped = properties::named(&self.options.skip);
        if SAFETY.iter().all(|name| skipped.contains(name)) {
            return Some(format!(
                "{skip} leaves out all safety properties. Skip fewer"
            ));
        }
        if !skipped.contains(&LINEARIZABLE_READS) && self.has_untested_reads() {
            return Some(format!(
                "never reached: {READ_IS_TESTED}. List the answers in the view's `reads`, or try other limits with {max}"
            ));
        }

        // A whole Raft with three servers can reach the essential situations. If not even the walks do, a part of it does not work.
        let mut unreached: Vec<_> = self.unseen().iter().map(|unseen| unseen.name).collect();
        unreached.retain(|name| ESSENTIAL.iter().any(|essential| essential.name == *name));
        (self.is_well_sampled() && !unreached.is_empty()).then(|| {
            format!(
                "never reached, not even by a walk: {}. Look for the part of Raft that is missing, or raise {timeout}",
                unreached.join("; ")
            )
        })
    }

    fn has_reads(&self) -> bool {
        self.shown.reads.load(Relaxed) || self.offered.contains("read")
    }

    fn walks_have_tested_read(&self) -> bool {
        self.walked
            .as_ref()
            .is_some_and(|walked| walked.has_tested_read)
    }

    /// Returns whether reads were allowed, but none could have been found stale.
    fn has_untested_reads(&self) -> bool {
        let mut searches = self.search.iter();
        if self.walked.is_none() {
            let untested = Vacuity::Unreached(READ_IS_TESTED);
            return searches.any(|search| search.report.vacuities().contains(&untested));
        }
        let is_tested = searches.any(|search| search.has_reached(READ_IS_TESTED))
            || self.walks_have_tested_read();
        self.has_reads() && !is_tested
    }
}
