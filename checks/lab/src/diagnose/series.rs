//! All samples of one server, and the periods without an answer.

use raftlab_observe::{Role, Sample, Span};

/// All samples of one server.
#[derive(Clone, Debug)]
pub struct Series {
    /// Name of the server.
    pub server: String,
    /// The samples in order of time, including those without an answer.
    pub samples: Vec<Sample>,
    /// Periods without an answer, or with a frozen core.
    pub silences: Vec<Silence>,
}

/// A period in which a server did not answer, or its core was frozen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Silence {
    /// Name of the server.
    pub server: String,
    /// Interval from the last answer to the next one, or to the end.
    pub span: Span,
    /// Way in which the silence ended: the same process answered again, or a new one did.
    pub then: Then,
}

/// Way in which a silence ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Then {
    /// Another process answered: the server was restarted.
    Restarted,
    /// The process did not restart: its next answer came from the same process.
    WentOn,
    /// The server never answered again, or its metrics do not show whether it restarted.
    Unknown,
}

/// Samples count as missing if two are further apart than this multiple of the usual interval.
const GAP: u64 = 4;

/// Shortest time between two answers that counts as a gap, in microseconds.
const GAP_US_MIN: u64 = 700_000;

impl Series {
    /// Selects the samples of one server from those of all, and finds its silences.
    pub fn of(server: &str, all: &[Sample]) -> Series {
        let samples: Vec<Sample> = all.iter().filter(|sample| sample.server == server).cloned().collect();
        let mut series = Series { server: server.to_string(), samples, silences: Vec::new() };
        series.silences = series.find_silences(all);
        series
    }

    /// Returns the samples with an answer.
    pub fn answers(&self) -> impl Iterator<Item = &Sample> {
        self.samples.iter().filter(|sample| sample.reachable)
    }

    /// Returns all pairs of consecutive answers from the same process.
    pub fn pairs(&self) -> impl Iterator<Item = (&Sample, &Sample)> {
        self.answers().zip(self.answers().skip(1)).filter(|(one, next)| !is_restart(one, next))
    }

    /// Returns the latest sample at a moment, if the server was reachable then.
    pub fn at(&self, at_us: u64) -> Option<&Sample> {
        let after = self.samples.partition_point(|sample| sample.at_us <= at_us);
        let sample = self.samples[..after].last()?;
        (sample.reachable && !self.is_silent(at_us)).then_some(sample)
    }

    /// Returns whether a moment lies within a silence.
    pub fn is_silent(&self, at_us: u64) -> bool {
        self.silences.iter().any(|silence| silence.span.from_us < at_us && at_us < silence.span.until_us)
    }

    /// Returns whether the server had a role at any time in `span`.
    pub fn was(&self, role: Role, span: Span) -> bool {
        let within = |sample: &&Sample| (span.from_us..=span.until_us).contains(&sample.at_us);
        self.answers().filter(within).any(|sample| sample.role == Some(role))
    }

    /// Returns the longest time in `gap` without a scrape of any server; 0 with only one server. `all` is ordered by
    /// time.
    fn pause_of_scraper(&self, gap: Span, all: &[Sample]) -> u64 {
        let within = all
            .iter()
            .map(|sample| sample.at_us)
            .filter(|at_us| (gap.from_us..=gap.until_us).contains(at_us));
        let times: Vec<u64> = within.collect();
        let longest = times.windows(2).map(|pair| pair[1] - pair[0]).max();
        longest.filter(|_| all.iter().any(|sample| sample.server != self.server)).unwrap_or(0)
    }

    fn find_silences(&self, all: &[Sample]) -> Vec<Silence> {
        let end_us = all.last().map_or(0, |last| last.at_us);
        let answers: Vec<&Sample> = self.answers().collect();
        let usual = usual_distance(&self.samples);
        let silence = |from_us, until_us, then| Silence {
            server: self.server.clone(),
            span: Span { from_us, until_us },
            then,
        };
        let mut silences = Vec::new();
        for (one, next) in answers.iter().zip(answers.iter().skip(1)) {
            let span = Span { from_us: one.at_us, until_us: next.at_us };
            let limit_us = (usual * GAP).max(GAP_US_MIN);
            // Time in which the scraper itself was paused does not count towards the server's gap.
            let pause_us = if span.us() > limit_us { self.pause_of_scraper(span, all) } else { 0 };
            let is_gap = span.us() - if pause_us > 2 * usual { pause_us } else { 0 } > limit_us;
            let has_restarted = is_restart(one, next);
            let was_asked_in_vain = self.samples.iter().any(|sample| {
                !sample.reachable && sample.at_us > span.from_us && sample.at_us < span.until_us
            });
            if is_gap || has_restarted || was_asked_in_vain {
                silences.push(silence(span.from_us, span.until_us, then(one, next)));
            }
        }
        match (answers.last(), self.samples.last()) {
            (Some(answer), Some(last)) if answer.at_us < last.at_us => {
                silences.push(silence(answer.at_us, end_us, Then::Unknown));
            }
            (None, Some(_)) => silences.push(silence(self.samples[0].at_us, end_us, Then::Unknown)),
            _ => {}
        }
        silences
    }
}

fn then(one: &Sample, next: &Sample) -> Then {
    match (is_restart(one, next), next.uptime_ms.is_some() || next.cpu_seconds.is_some_and(|cpu| cpu > 0.0)) {
        (true, _) => Then::Restarted,
        (false, true) => Then::WentOn,
        (false, false) => Then::Unknown,
    }
}

/// Returns whether the server restarted between two answers: then its uptime or CPU time decreases.
fn is_restart(one: &Sample, next: &Sample) -> bool {
    match (one.uptime_ms, next.uptime_ms, one.cpu_seconds, next.cpu_seconds) {
        (Some(before), Some(after), ..) => after < before,
        (.., Some(before), Some(after)) => after < before,
        _ => false,
    }
}

fn usual_distance(samples: &[Sample]) -> u64 {
    let mut apart: Vec<u64> =
        samples.windows(2).map(|pair| pair[1].at_us.saturating_sub(pair[0].at_us)).collect();
    apart.sort_unstable();
    apart.get(apart.len() / 2).copied().unwrap_or(0)
}
