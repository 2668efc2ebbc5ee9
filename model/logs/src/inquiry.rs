//! The questions that are put to the solver. All share one formula, and differ only in their assumptions.

use std::ops::RangeInclusive;

use batsat::Lit;

use crate::formula::Formula;
use crate::picture::{Entry, Obstacle, Picture, Refusals, last};
use crate::{Log, Round, Server};

/// Number of future elections in which a loss is looked for.
pub(crate) const ELECTIONS_AHEAD: u64 = 4;

/// Number of conflicts that the solver may spend on the attempt to leave out one move of a history.
const SIMPLIFICATION_CONFLICTS: u64 = 20;

/// The answer to whether logs can occur.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Occurrence {
    /// This history leads from empty disks to the logs.
    Possible(Vec<Round>),
    /// No history of any length does.
    Impossible(Obstacle),
    /// No history up to this term does, if each term has at most one entry that is missing from the picture.
    NotFound(u64),
    /// The solver has run out of time.
    Undecided,
}

/// The future of the entries of a picture.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outlook {
    /// Entries that every future leader has.
    pub safe: Log,
    /// Servers that keep them, and one of whose votes every leader needs.
    pub guards: Vec<Server>,
    /// Executions that lose other entries.
    pub losses: Vec<Loss>,
    /// Entries that are not proved to be safe, but that the next few elections cannot lose.
    pub not_lost: Vec<Entry>,
    /// Entries for which the solver has run out of time.
    pub undecided: Vec<Entry>,
}

/// An execution after which no server has certain entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// The lost entries, except those that an earlier loss has named.
    pub entries: Vec<Entry>,
    /// The history of the picture.
    pub past: Vec<Round>,
    /// The terms after it.
    pub future: Vec<Round>,
}

/// The rules by which leaders act.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rules {
    /// Each leader appends a no-op, so our core can replay the history.
    Core,
    /// A leader need not append anything.
    Paper,
}

/// The search for the past and the future of a picture.
pub struct Inquiry<'a> {
    picture: &'a Picture,
    formula: Formula<'a>,
    conflicts: u64,
    is_out_of_time: bool,
    /// The last term of the history that was found, and the assumptions that lead to it.
    past: Option<(u64, Vec<Lit>)>,
}

impl<'a> Inquiry<'a> {
    /// Prepares a search. Its limit of time is the number of `conflicts` that each call of the solver may take.
    pub fn new(picture: &'a Picture, conflicts: u64) -> Inquiry<'a> {
        Inquiry {
            picture,
            formula: Formula::new(picture),
            conflicts,
            is_out_of_time: false,
            past: None,
        }
    }

    /// Decides whether the logs can occur. Prefers a history that our core can replay.
    pub fn occurrence(&mut self) -> Occurrence {
        if let Some(obstacle) = self.picture.visible_obstacle() {
            return Occurrence::Impossible(obstacle);
        }

        let last_term = self.picture.last_term().max(1);
        if let Some(history) = self.history(Rules::Core, last_term) {
            return Occurrence::Possible(history);
        }

        if self.is_refuted(&[]) {
            return Occurrence::Impossible(self.blame());
        }

        let horizon = self.picture.horizon();
        let with_no_ops = (last_term + 1..=horizon).filter(|_| self.picture.has_unknown_log());
        let mut attempts: Vec<_> = with_no_ops.map(|term| (Rules::Core, term)).collect();
        attempts.extend((last_term..=horizon).map(|term| (Rules::Paper, term)));

        match attempts
            .into_iter()
            .find_map(|(rules, term)| self.history(rules, term))
        {
            Some(history) => Occurrence::Possible(history),
            None if self.is_out_of_time => Occurrence::Undecided,
            None => Occurrence::NotFound(horizon),
        }
    }

    /// Decides which entries can be lost. Returns `None` unless [`occurrence`](Self::occurrence) has found a history.
    pub fn outlook(&mut self) -> Option<Outlook> {
        // The history that leads to the given logs ends in the term `now`. `past_assumptions` are the SAT literals that
        // make the solver start with such a history.
        let (now, past_assumptions) = self.past.clone()?;

        // Some entries are safe without a search: every majority includes one of the `guards`, which are servers that
        // have these entries. Only the other entries remain open for the solver.
        let (safe, guards) = self.picture.safe_log();
        let mut open: Vec<_> = self
            .picture
            .prefixes()
            .into_keys()
            .filter(|entry| !entry.is_in(&safe))
            .collect();
        let mut outlook = Outlook {
            safe,
            guards,
            ..Outlook::default()
        };

        // If an entry is lost, so are all entries that follow it in a log. So start with the earliest entry.
        while let Some(&entry) = open.first() {
            // Any call of the solver may set this flag. Only the calls for this entry count.
            self.is_out_of_time = false;

            // First try to continue the history that ends in `now`. A log that the user has left unknown may have
            // entries of later terms, so the past may also end later, in the term `past_end`.
            let found = self.loss(entry, now, &past_assumptions);
            match found.or_else(|| self.loss_after_newer_log(entry, now)) {
                Some((past_end, history)) => {
                    // This history settles `entry`, and every other open entry that is missing from all its final logs.
                    let logs = &history.last()?.logs;
                    let is_lost = |entry: &mut Entry| !logs.iter().any(|log| entry.is_in(log));
                    let entries = open.extract_if(.., is_lost).collect();
                    let (past, future) = history
                        .into_iter()
                        .partition(|round| round.term <= past_end);
                    outlook.losses.push(Loss {
                        entries,
                        past,
                        future,
                    });
                }
                None if self.is_out_of_time => outlook.undecided.push(open.remove(0)),
                // The next few elections cannot lose the entry, but that does not prove that it is safe.
                None => outlook.not_lost.push(open.remove(0)),
            }
        }
        Some(outlook)
    }

    /// Returns a history that shows the picture at the end of the term `now`.
    fn history(&mut self, rules: Rules, now: u64) -> Option<Vec<Round>> {
        let assumptions = self.leads_to_picture(rules, now);
        let simplified = self.simplest(&assumptions, 1..=now)?;

        // A loss continues this history, unless it may need other contents in the unknown logs.
        let past = if self.picture.has_unknown_log() {
            assumptions
        } else {
            simplified
        };
        self.past = Some((now, past));
        Some(self.formula.history(now))
    }

    /// Returns the assumptions that the terms up to `now` follow the rules, and end with the picture.
    fn leads_to_picture(&mut self, rules: Rules, now: u64) -> Vec<Lit> {
        let mut assumptions = self.formula.shows_picture(now);
        assumptions.extend(self.leader_stays(now));
        assumptions.extend(self.follows(rules, 1..=now));
        assumptions
    }

    /// Returns a loss that needs another past than the one that ends in the term `first`: an unknown log can have entries
    /// of later terms than any known one.
    fn loss_after_newer_log(&mut self, entry: Entry, first: u64) -> Option<(u64, Vec<Round>)> {
        if !self.picture.has_unknown_log() {
            return None;
        }

        // A term may pass without a leader, so the longest history includes all others. One call can rule them out.
        let horizon = self.picture.horizon();
        let mut longest = self.leads_to_picture(Rules::Paper, horizon);
        longest.extend(self.follows(Rules::Paper, horizon + 1..=horizon + ELECTIONS_AHEAD));
        longest.extend(self.formula.loses(entry, horizon + ELECTIONS_AHEAD));
        if self.solve(&longest) == Some(false) {
            return None;
        }

        let pasts =
            [Rules::Core, Rules::Paper].map(|rules| (first..=horizon).map(move |now| (rules, now)));
        pasts.into_iter().flatten().find_map(|(rules, now)| {
            let past = self.leads_to_picture(rules, now);
            self.loss(entry, now, &past)
        })
    }

    /// Returns a history that continues the `past`, and ends without this entry. It comes with `now`, the last term of the past.
    fn loss(&mut self, entry: Entry, now: u64, past: &[Lit]) -> Option<(u64, Vec<Round>)> {
        for rules in [Rules::Core, Rules::Paper] {
            for end in now + 1..=now + ELECTIONS_AHEAD {
                let mut assumptions = past.to_vec();
                assumptions.extend(self.follows(rules, now + 1..=end));
                assumptions.extend(self.formula.loses(entry, end));
                if self.simplest(&assumptions, now + 1..=end).is_some() {
                    return Some((now, self.formula.history(end)));
                }
            }
        }
        None
    }

    /// Returns whether no history can lead to the picture, even if the leaders of the `waived` terms need no votes.
    ///
    /// This needs no bound. Any number of terms may follow the last one of the picture, but they cannot create its
    /// entries. So all of those exist at the end of that term, which is all that the formula itself demands.
    fn is_refuted(&mut self, waived: &[u64]) -> bool {
        self.is_refuted_if(waived, &[])
    }

    /// Returns the same as [`is_refuted`](Self::is_refuted), for the histories that make the `given` assumptions true.
    fn is_refuted_if(&mut self, waived: &[u64], given: &[Lit]) -> bool {
        let last_term = self.picture.last_term();
        let mut assumptions = [given, &[self.formula.is_relaxed]].concat();
        assumptions.extend(self.leader_stays(last_term));
        if self.picture.names_latest_leader() {
            assumptions.extend(self.formula.shows_picture(last_term));
        }
        for term in (1..=last_term).filter(|term| !waived.contains(term)) {
            assumptions.push(self.formula.layer(term).needs_majority);
        }
        self.solve(&assumptions) == Some(false)
    }

    /// Returns the first election of the picture that cannot have happened after the earlier ones.
    fn blame(&mut self) -> Obstacle {
        let mut terms: Vec<_> = self
            .picture
            .prefixes()
            .keys()
            .map(|entry| entry.term)
            .collect();
        terms.extend(self.picture.leader.map(|(_, term)| term));
        terms.sort_unstable();
        terms.dedup();

        let enforced = (0..terms.len()).find(|count| self.is_refuted(&terms[*count..]));
        match enforced.unwrap_or(terms.len()).checked_sub(1) {
            Some(blamed) => Obstacle::NoMajority(terms[blamed], self.refusals(&terms[blamed..])),
            None => Obstacle::NoHistory,
        }
    }

    /// Returns the servers that refuse their vote in the first of the `waived` terms, whose leaders need no votes.
    fn refusals(&mut self, waived: &[u64]) -> Refusals {
        let term = waived[0];
        let roles = self.formula.layer(term).roles.clone();

        // Let as many servers vote as possible. Those whose logs are oldest in the picture go first, because a reader
        // would expect their votes.
        let earlier_entries = |log: &Log| last(&log[..log.partition_point(|other| *other < term)]);
        let mut candidates: Vec<_> = (0..roles.len()).collect();
        candidates.sort_by_key(|server| self.picture.logs[*server].as_ref().map(earlier_entries));

        let mut votes = Vec::new();
        let mut servers = Vec::new();
        for server in candidates {
            votes.push(roles[server].votes);
            if self.is_refuted_if(waived, &votes) {
                votes.pop();
                servers.push(server);
            }
        }

        servers.sort_unstable();
        let are_certain = servers
            .iter()
            .all(|server| self.is_refuted_if(waived, &[roles[*server].votes]));
        Refusals {
            servers,
            are_certain,
        }
    }

    /// Returns the assumptions that these terms follow the rules.
    fn follows(&mut self, rules: Rules, terms: RangeInclusive<u64>) -> Vec<Lit> {
        let mut assumptions = vec![!self.formula.is_relaxed];
        for term in terms {
            let layer = self.formula.layer(term);
            assumptions.push(layer.needs_majority);
            if rules == Rules::Core {
                assumptions.push(layer.needs_no_op);
            }
        }
        assumptions
    }

    /// Returns the assumptions that the named leader takes no part in any later term up to `now`.
    fn leader_stays(&mut self, now: u64) -> Vec<Lit> {
        let mut assumptions = Vec::new();
        if let Some((leader, own_term)) = self.picture.leader {
            for term in own_term + 1..=now {
                let role = &self.formula.layer(term).roles[leader];
                assumptions.extend([!role.votes, !role.receives]);
            }
        }
        assumptions
    }

    /// Finds a solution without needless elections, entries or messages in these terms, and without needless future votes
    /// of servers that are down. Returns the assumptions that lead to it.
    fn simplest(&mut self, required: &[Lit], terms: RangeInclusive<u64>) -> Option<Vec<Lit>> {
        if self.solve(required) != Some(true) {
            return None;
        }

        let mut moves = Vec::new();
        let mut deliveries = Vec::new();
        for term in terms {
            let layer = self.formula.layer(term);
            moves.extend([layer.has_leader, layer.appends_hidden]);
            if self.past.is_some() {
                moves.extend(
                    self.picture
                        .down
                        .iter()
                        .map(|server| layer.roles[*server].votes),
                );
            }
            deliveries.extend(layer.roles.iter().map(|role| role.receives));
        }
        moves.extend(deliveries.into_iter().rev());

        let mut assumptions = required.to_vec();
        for optional in moves {
            assumptions.push(!optional);
            let is_needed = self.formula.is_true(optional)
                && self.formula.solve(&assumptions, SIMPLIFICATION_CONFLICTS) != Some(true);
            if is_needed {
                assumptions.pop();
            }
        }
        Some(assumptions)
    }

    fn solve(&mut self, assumptions: &[Lit]) -> Option<bool> {
        let result = self.formula.solve(assumptions, self.conflicts);
        self.is_out_of_time |= result.is_none();
        result
    }
}
