//! One server: its samples, and the periods in which it did not answer or its core was frozen.

use std::fmt::{self, Display, Formatter};

use raftlab_observe::{Sample, Span};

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
pub struct Server {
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
    pub one: &'a Sample,
    pub next: &'a Sample,
}

impl Server {
    /// Selects what the input has about one server, and finds its silences.
    pub fn of(name: String, input: &Input) -> Server {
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
        let server = Server {
            name,
            samples,
            role_changes,
            ..Server::default()
        };
        Server {
            silences: server
                .find_silences(&input.samples, input.is_recorded || input.checks.is_some()),
            ..server
        }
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
            .map(|(one, next)| Pair { one, next })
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

    /// Finds the silences. `all` has the samples of all servers, ordered by time. A gap between two counts only if
    /// the samples are complete: saved files may just be missing.
    fn find_silences(&self, all: &[Sample], are_complete: bool) -> Vec<Silence> {
        let usual_us = median(
            self.samples
                .windows(2)
                .map(|pair| pair[1].at_us - pair[0].at_us),
        )
        .unwrap_or(0);
        let is_silence = |pair: &Pair<'_>| {
            let (span, limit_us) = (pair.span(), (usual_us * GAP).max(GAP_US_MIN));
            // Time in which no server at all was scraped is a pause of the scraper, and does not count.
            let pause_us = || {
                let times: Vec<u64> = all
                    .iter()
                    .map(|sample| sample.at_us)
                    .filter(|at| span.covers(*at))
                    .collect();
                let longest = times.windows(2).map(|pair| pair[1] - pair[0]).max();
                longest
                    .filter(|us| *us > 2 * usual_us && all.len() > self.samples.len())
                    .unwrap_or(0)
            };
            let is_unanswered = |sample: &Sample| {
                !sample.reachable && span.from_us < sample.at_us && sample.at_us < span.until_us
            };
            let is_gap = are_complete && span.us() > limit_us && span.us() - pause_us() > limit_us;
            is_gap || pair.is_restart() || self.samples.iter().any(is_unanswered)
        };
        let silences = self.all_pairs().filter(is_silence);
        let mut silences: Vec<_> = silences
            .map(|pair| Silence {
                span: pair.span(),
                end: self.silence_end(pair),
            })
            .collect();
        let since = self.answers().next_back().or(self.samples.first());
        if let (Some(since), Some(last), Some(end)) = (since, self.samples.last(), all.last())
            && (since.at_us < last.at_us || !since.reachable)
        {
            let (span, hangs) = (Span::new(since.at_us, end.at_us), last.hangs == Some(true));
            silences.push(Silence {
                span,
                end: if hangs {
                    SilenceEnd::Hangs
                } else {
                    SilenceEnd::Unknown
                },
            });
        }
        silences
    }

    fn silence_end(&self, pair: Pair<'_>) -> SilenceEnd {
        let would_show =
            pair.next.uptime_ms.is_some() || pair.next.cpu_seconds.is_some_and(|cpu| cpu > 0.0);
        let between = self
            .samples
            .iter()
            .filter(|sample| pair.span().covers(sample.at_us));
        // Without an uptime, a port that stayed open shows that the process did.
        match (
            pair.is_restart(),
            would_show,
            between.filter_map(|sample| sample.hangs).min(),
        ) {
            (true, ..) | (_, false, Some(false)) => SilenceEnd::Restarted,
            (_, true, _) | (.., Some(true)) => SilenceEnd::Continued,
            (_, false, None) => SilenceEnd::Unknown,
        }
    }
}

impl Display for Server {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl Pair<'_> {
    pub fn span(self) -> Span {
        Span::new(self.one.at_us, self.next.at_us)
    }

    /// Returns the growth of a counter, if both answers have it.
    pub fn growth(self, read: impl Fn(&Sample) -> Option<u64>) -> Option<u64> {
        Some(read(self.next)?.saturating_sub(read(self.one)?))
    }

    /// Returns the CPU time that the process used in between, in seconds.
    pub fn cpu_seconds(self) -> Option<f64> {
        Some(self.next.cpu_seconds? - self.one.cpu_seconds?)
    }

    /// Returns whether the server restarted in between: then its uptime or CPU time decreases.
    fn is_restart(self) -> bool {
        let by_uptime = self
            .one
            .uptime_ms
            .zip(self.next.uptime_ms)
            .map(|(before, after)| after < before);
        by_uptime.unwrap_or(self.cpu_seconds().is_some_and(|used| used < 0.0))
    }
}

/// Returns the periods in which the core of a server was frozen: the process answers its scrapes, but does not follow a
/// new leader whose messages it receives.
///
/// This happens if the core's thread is stopped and the others run. A machine that stops completely does not answer at all.
pub fn stalled(facts: &Facts, server: &Server) -> Vec<Silence> {
    let ignores = |sample: &Sample, other: &Server| {
        let leads = other
            .at(sample.at_us)
            .is_some_and(|other| other.is_leader() && other.term > sample.term);
        leads
            && sample
                .heard_ms(&other.name)
                .is_some_and(|ms| ms * 1000 < facts.election_us / 2)
    };
    let is_frozen = |sample: &&Sample| facts.others(server).any(|other| ignores(sample, other));
    let state = |sample: &Sample| {
        (
            sample.role,
            sample.term,
            sample.last,
            sample.commit,
            sample.fsyncs,
        )
    };
    // A core that waits for its disk looks frozen too, but its fsync counters show the reason.
    let disk = Disk::of(facts, server);
    let silence = |run: Vec<&Sample>| {
        let before = server
            .answers()
            .rev()
            .skip_while(|sample| sample.at_us > run[0].at_us);
        let from_us = before
            .take_while(|sample| state(sample) == state(run[0]))
            .last()?
            .at_us;
        let last_us = run.last()?.at_us;
        // The core continues between the last of these scrapes and the next.
        let span = Span::new(
            from_us,
            server
                .next_answer(last_us + 1)
                .map_or(last_us, |next| next.at_us),
        );
        let is_frozen = last_us - from_us > facts.election_us && disk.blocked_in(span).is_none();
        is_frozen.then_some(Silence {
            span,
            end: SilenceEnd::Continued,
        })
    };
    runs(
        server
            .answers()
            .map(|sample| Some(sample).filter(is_frozen)),
    )
    .into_iter()
    .filter_map(silence)
    .collect()
}
