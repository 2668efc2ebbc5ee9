//! One server: its samples, and the periods in which it did not answer or its core was frozen.

use std::fmt::{self, Display, Formatter};

use raftlab_monitoring::{Sample, Span};

use super::disk::Disk;
use super::network::Isolation;
use super::replication::Lag;
use super::{Facts, median, runs};
use crate::input::{Input, RoleChange};

/// Samples count as missing if two are further apart than this multiple of the usual interval.
const GAP: u64 = 4;

/// Shortest time between two answers that counts as a gap, in microseconds.
const GAP_US_MIN: u64 = 700_000;

/// Facts about one server. It is formatted as its name.
#[derive(Debug, Default)]
pub struct ServerFacts {
    pub name: String,
    /// The samples in order of time, including those without an answer.
    pub samples: Vec<Sample>,
    pub role_changes: Vec<RoleChange>,
    pub silences: Vec<Silence>,
    pub isolations: Vec<Isolation>,
    pub lags: Vec<Lag>,
    pub disk: Disk,
}

/// A period in which a server did not answer, or its core was frozen.
#[derive(Clone, Copy, Debug)]
pub struct Silence {
    /// Interval from the last answer to the next one, or to the end.
    pub span: Span,
    pub end: SilenceEnd,
}

/// Way in which a silence ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
pub enum SilenceEnd {
    #[strum(to_string = "then it was restarted")]
    Restarted,
    #[strum(to_string = "then the same process continued")]
    Continued,
    #[strum(to_string = "its process still accepts connections")]
    Hangs,
    /// The server never answered again, or its metrics do not show whether it restarted.
    #[strum(to_string = "its process was not seen again")]
    Unknown,
}

impl SilenceEnd {
    /// Returns whether the process existed all the time.
    pub fn is_pause(self) -> bool {
        matches!(self, SilenceEnd::Continued | SilenceEnd::Hangs)
    }
}

/// Two consecutive answers of one process.
#[derive(Clone, Copy, Debug)]
pub struct Pair<'a> {
    pub before: &'a Sample,
    pub after: &'a Sample,
}

impl ServerFacts {
    /// Selects what the input has about one server, and finds its silences.
    pub fn of(name: String, input: &Input) -> ServerFacts {
        let samples = input
            .samples
            .iter()
            .filter(|sample| sample.server == name)
            .cloned()
            .collect();
        let role_changes = input
            .role_changes
            .iter()
            .filter(|change| change.server == name)
            .cloned()
            .collect();
        let mut server = ServerFacts {
            name,
            samples,
            role_changes,
            ..ServerFacts::default()
        };

        let are_samples_complete = input.is_recorded || input.checks.is_some();
        server.silences = server.find_silences(&input.samples, are_samples_complete);
        server
    }

    /// Returns the samples with an answer.
    pub fn answers(&self) -> impl DoubleEndedIterator<Item = &Sample> + Clone {
        self.samples.iter().filter(|sample| sample.reachable)
    }

    /// Returns the answers in a period.
    pub fn answers_in(&self, span: Span) -> impl Iterator<Item = &Sample> {
        self.answers()
            .filter(move |sample| span.covers(sample.at_us))
    }

    /// Returns the last answer until a moment.
    pub fn last_answer(&self, at_us: u64) -> Option<&Sample> {
        self.answers().rfind(|sample| sample.at_us <= at_us)
    }

    /// Returns the first answer from a moment on.
    pub fn next_answer(&self, at_us: u64) -> Option<&Sample> {
        self.answers().find(|sample| sample.at_us >= at_us)
    }

    /// Returns all pairs of consecutive answers from the same process.
    pub fn pairs(&self) -> impl Iterator<Item = Pair<'_>> {
        self.all_pairs().filter(|pair| !pair.is_restart())
    }

    fn all_pairs(&self) -> impl Iterator<Item = Pair<'_>> {
        self.answers()
            .zip(self.answers().skip(1))
            .map(|(before, after)| Pair { before, after })
    }

    /// Returns the growth of a counter over the observed time.
    pub fn growth(&self, read: fn(&Sample) -> Option<u64>) -> u64 {
        self.pairs().filter_map(|pair| pair.growth(read)).sum()
    }

    /// Returns the latest sample at a moment, if the server was reachable then.
    pub fn at(&self, at_us: u64) -> Option<&Sample> {
        let after = self.samples.partition_point(|sample| sample.at_us <= at_us);
        self.samples[..after]
            .last()
            .filter(|sample| sample.reachable && !self.is_silent(at_us))
    }

    /// Returns whether the server was silent at this time.
    pub fn is_silent(&self, at_us: u64) -> bool {
        self.silences
            .iter()
            .any(|silence| silence.span.from_us < at_us && at_us < silence.span.until_us)
    }

    /// Returns whether the server accepted a connection in this period, and then did not answer.
    pub fn hangs_in(&self, span: Span) -> bool {
        self.samples
            .iter()
            .any(|sample| sample.hangs == Some(true) && span.covers(sample.at_us))
    }

    /// Returns the first silence that overlaps `span`.
    pub fn silence_in(&self, span: Span) -> Option<&Silence> {
        self.silences
            .iter()
            .find(|silence| silence.span.meets(span, 0))
    }

    /// Replaces silences by the isolations that they turned out to be.
    pub fn was_isolated_not_silent(&mut self, isolations: Vec<Isolation>) {
        self.silences.retain(|silence| {
            isolations
                .iter()
                .all(|isolation| isolation.span != silence.span)
        });
        self.isolations = isolations;
    }

    /// Finds the periods in which this server did not answer. `all_samples` has the samples of all servers, ordered by
    /// time. A long gap between two samples counts only if `are_complete` is true, because with saved files some may
    /// simply be missing.
    fn find_silences(&self, all_samples: &[Sample], are_complete: bool) -> Vec<Silence> {
        let intervals = self
            .samples
            .windows(2)
            .map(|pair| pair[1].at_us - pair[0].at_us);
        let usual_us = median(intervals).unwrap_or(0);

        let mut silences = Vec::new();
        for pair in self.all_pairs() {
            let span = pair.span();
            let is_unanswered = |sample: &Sample| {
                !sample.reachable && span.from_us < sample.at_us && sample.at_us < span.until_us
            };
            let is_gap = are_complete && self.is_gap(span, usual_us, all_samples);
            if is_gap || pair.is_restart() || self.samples.iter().any(is_unanswered) {
                silences.push(Silence {
                    span,
                    end: self.silence_end(pair),
                });
            }
        }

        silences.extend(self.final_silence(all_samples));
        silences
    }

    /// Returns whether two answers are much further apart than the usual interval.
    fn is_gap(&self, span: Span, usual_us: u64, all_samples: &[Sample]) -> bool {
        let limit_us = (usual_us * GAP).max(GAP_US_MIN);
        if span.us() <= limit_us {
            return false;
        }

        // Time in which no server at all was scraped is a pause of the scraper, and does not count.
        let times: Vec<u64> = all_samples
            .iter()
            .map(|sample| sample.at_us)
            .filter(|at_us| span.covers(*at_us))
            .collect();
        let pause_us = times
            .windows(2)
            .map(|pair| pair[1] - pair[0])
            .max()
            .unwrap_or(0);
        let has_other_servers = all_samples.len() > self.samples.len();
        let has_scraper_paused = has_other_servers && pause_us > 2 * usual_us;
        !has_scraper_paused || span.us() - pause_us > limit_us
    }

    /// Returns the silence from the last answer to the end, if a later scrape had no answer.
    fn final_silence(&self, all_samples: &[Sample]) -> Option<Silence> {
        let since = self.answers().next_back().or(self.samples.first())?;
        let last = self.samples.last()?;
        if since.reachable && since.at_us >= last.at_us {
            return None;
        }

        let span = Span::new(since.at_us, all_samples.last()?.at_us);
        let end = if last.hangs == Some(true) {
            SilenceEnd::Hangs
        } else {
            SilenceEnd::Unknown
        };
        Some(Silence { span, end })
    }

    fn silence_end(&self, pair: Pair<'_>) -> SilenceEnd {
        if pair.is_restart() {
            return SilenceEnd::Restarted;
        }
        let would_show_restart =
            pair.after.uptime_ms.is_some() || pair.after.cpu_seconds.is_some_and(|cpu| cpu > 0.0);
        if would_show_restart {
            return SilenceEnd::Continued;
        }

        // Without an uptime, the port decides. If it accepted connections at every failed scrape, the process still
        // existed. The minimum of the booleans is true only if all of them are.
        let stayed_open = self
            .samples
            .iter()
            .filter(|sample| pair.span().covers(sample.at_us))
            .filter_map(|sample| sample.hangs)
            .min();
        match stayed_open {
            Some(true) => SilenceEnd::Continued,
            Some(false) => SilenceEnd::Restarted,
            None => SilenceEnd::Unknown,
        }
    }
}

impl Display for ServerFacts {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl Pair<'_> {
    pub fn span(self) -> Span {
        Span::new(self.before.at_us, self.after.at_us)
    }

    /// Returns the growth of a counter, if both answers have it.
    pub fn growth(self, read: impl Fn(&Sample) -> Option<u64>) -> Option<u64> {
        Some(read(self.after)?.saturating_sub(read(self.before)?))
    }

    /// Returns the CPU time that the process used in between, in seconds.
    pub fn cpu_seconds(self) -> Option<f64> {
        Some(self.after.cpu_seconds? - self.before.cpu_seconds?)
    }

    /// Returns whether the server restarted in between: then its uptime or CPU time decreases.
    fn is_restart(self) -> bool {
        match (self.before.uptime_ms, self.after.uptime_ms) {
            (Some(before_ms), Some(after_ms)) => after_ms < before_ms,
            _ => self.cpu_seconds().is_some_and(|used| used < 0.0),
        }
    }
}

/// Returns the periods in which the core of a server was frozen: the process answers its scrapes, but does not follow a
/// new leader whose messages it receives.
///
/// This happens if the core's thread is stopped and the others run. A machine that stops completely does not answer at all.
pub fn stalled(facts: &Facts, server: &ServerFacts) -> Vec<Silence> {
    let ignores_leader = |sample: &Sample| {
        facts
            .others(server)
            .any(|other| ignores(facts, sample, other))
    };
    let suspects = server
        .answers()
        .map(|sample| ignores_leader(sample).then_some(sample));

    // A core that waits for its disk looks frozen too, so leave out the periods in which the disk was slow or stalled.
    let disk = Disk::of(facts, server);
    runs(suspects)
        .iter()
        .filter_map(|run| frozen_period(facts, server, run))
        .filter(|span| disk.blocked_in(*span).is_none())
        .map(|span| Silence {
            span,
            end: SilenceEnd::Continued,
        })
        .collect()
}

/// Returns whether a sample shows recent messages of another server that leads in a higher term.
fn ignores(facts: &Facts, sample: &Sample, other: &ServerFacts) -> bool {
    let leads = other
        .at(sample.at_us)
        .is_some_and(|other| other.is_leader() && other.term > sample.term);
    let is_heard = sample
        .heard_ms(&other.name)
        .is_some_and(|ms| ms * 1000 < facts.election_us / 2);
    leads && is_heard
}

/// Returns the period in which a core stood still, given consecutive samples in which it ignored a leader. `None` if
/// that was no longer than an election timeout.
fn frozen_period(facts: &Facts, server: &ServerFacts, run: &[&Sample]) -> Option<Span> {
    let first = run.first()?;
    let last_us = run.last()?.at_us;

    // The core froze before there was a new leader to ignore, so go back to the first sample that has the same state.
    let state = |sample: &Sample| {
        (
            sample.role,
            sample.term,
            sample.last,
            sample.commit,
            sample.fsyncs,
        )
    };
    let from_us = server
        .answers()
        .rev()
        .skip_while(|sample| sample.at_us > first.at_us)
        .take_while(|sample| state(sample) == state(first))
        .last()?
        .at_us;
    if last_us - from_us <= facts.election_us {
        return None;
    }

    // The core continues between the last of these scrapes and the next.
    let until_us = server
        .next_answer(last_us + 1)
        .map_or(last_us, |next| next.at_us);
    Some(Span::new(from_us, until_us))
}
