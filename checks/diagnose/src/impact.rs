//! Impact of an incident, and observations without impact. A cause from metrics is named only if there is an impact.
//!
//! A problem that goes on counts as impact. Whether one that is over did harm, the clients' results show. Without them it
//! counts if it was long.

use raftlab_observe::Span;
use raftlab_units::format::duration;

use crate::causes::silent;
use crate::facts::leaders::Reason;
use crate::facts::server::SilenceEnd;
use crate::facts::troubles::{RestartLoop, Trouble, restart_loops, troubles};
use crate::facts::{Data, Facts, clocks, disk, listed, members, network, planned};
use crate::input::logs::formats::Level;
use crate::input::logs::log::Log;

/// Minimum number of seconds with slow operations that counts as impact. A single one may be noise.
const SLOW_SECONDS_MIN: usize = 2;

/// Minimum number of lines about a server that does not answer that counts as impact.
const MISSES_MIN: usize = 3;

/// Number of patterns of lines that are described. The others are counted.
const TROUBLES_MAX: usize = 3;

/// Clock drift that leases tolerate, as a fraction of the correct speed.
const DRIFT: f64 = 0.1;

/// Everything unusual that was observed.
#[derive(Debug, Default)]
#[expect(
    clippy::struct_field_names,
    reason = "the fields have the names of the report's sections"
)]
pub struct Impact {
    /// Observations with an impact on users or operators.
    pub impact: Vec<String>,
    /// The other observations.
    pub notes: Vec<String>,
    /// Trouble that has ended.
    pub earlier: Vec<String>,
}

impl Impact {
    pub fn of(facts: &Facts) -> Impact {
        let mut impact = Impact::default();
        impact.leaders(facts);
        impact.clients(facts);
        impact.servers(facts);
        impact.disks(facts);
        impact.safety(facts);
        impact.checks(facts);
        impact.logs(facts);
        // A recording has another clock than its logs, and shows what clients saw.
        if !facts.input.is_recorded {
            impact.restart_loops(facts);
            impact.troubles(facts);
        }
        impact
    }

    fn add(&mut self, is_impact: bool, text: String) {
        if is_impact {
            &mut self.impact
        } else {
            &mut self.notes
        }
        .push(text);
    }

    fn leaders(&mut self, facts: &Facts) {
        for change in &facts.changes {
            let how = match change.reason {
                Reason::Lost => "lost leadership",
                Reason::Transferred => "transferred leadership",
                Reason::Stopped => "was stopped",
                Reason::Removed => "was removed",
            };
            let (from, to) = (facts.leader(&change.from), facts.leader(&change.to));
            // The old leader may not know yet that it has a successor: then both times are the same.
            let (lost, elected) = (
                facts.time(change.gap.from_us),
                facts.time(change.gap.until_us),
            );
            // Without scrapes, a server that follows itself may just have been started again.
            let is_other = facts.has_scrapes() || change.from.server != change.to.server;
            self.add(
                change.reason == Reason::Lost
                    && is_other
                    && !planned::is_unwitnessed(facts, change),
                format!("{from} {how} at {lost}; {to} was elected at {elected}"),
            );
        }
        if facts.leaderships.is_empty() && facts.leaderless == [facts.span] {
            return self
                .impact
                .push("no leader in all of the observed time".into());
        }
        // A past gap between two known leaders is part of the change of leadership.
        let gaps = facts
            .leaderless
            .iter()
            .filter(|gap| facts.is_ongoing(**gap) || facts.leaderships.is_empty());
        let gaps = gaps.filter(|gap| gap.us() > facts.election_us);
        self.impact
            .extend(gaps.map(|gap| format!("no leader {}", facts.period(*gap))));
    }

    fn clients(&mut self, facts: &Facts) {
        let (all, heartbeat) = (facts.input.load.len(), duration(facts.heartbeat_us));
        let failed: u64 = facts.input.load.iter().map(|second| second.failed).sum();
        let unknown: u64 = facts.input.load.iter().map(|second| second.unknown).sum();
        let idle = facts
            .input
            .load
            .iter()
            .filter(|second| second.done == 0)
            .count();
        let slow = facts
            .input
            .load
            .iter()
            .filter(|second| second.done > 0 && second.p50_us >= facts.heartbeat_us)
            .count();
        let lines = [
            (
                failed + unknown > 0,
                format!("{failed} operations failed, {unknown} have an unknown outcome"),
            ),
            (
                idle > 0,
                format!("no successful operation in {idle} of {all} seconds"),
            ),
            (
                slow >= SLOW_SECONDS_MIN,
                format!("median latency above {heartbeat} in {slow} of {all} seconds"),
            ),
        ];
        self.impact.extend(
            lines
                .iter()
                .filter(|(is_so, _)| *is_so)
                .map(|(_, line)| format!("clients: {line}")),
        );
        self.impact.extend(
            facts
                .backlog
                .iter()
                .map(|backlog| format!("a write took about {}", duration(backlog.wait_us))),
        );
    }

    fn servers(&mut self, facts: &Facts) {
        let is_risk = |span: Span, least_us| {
            !facts.sees_clients() && !facts.is_ongoing(span) && span.us() >= least_us
        };
        for (server, silence) in facts.each(|server| &server.silences) {
            // A restart shows its impact in other ways, if it has any.
            let is_pause = silence.end != SilenceEnd::Restarted
                && is_risk(silence.span, facts.election_us * 3 / 2);
            self.add(
                facts.is_down(server, silence.span) || is_pause,
                silent(facts, server, silence),
            );
        }
        let lost = network::lost_peers(facts).into_iter();
        self.impact.extend(
            lost.map(|(leader, peer, _)| format!("leader {leader} has no connection to {peer}")),
        );
        for (server, isolation) in facts.each(|server| &server.isolations) {
            let is_impact =
                facts.is_ongoing(isolation.span) || is_risk(isolation.span, facts.election_us * 2);
            self.add(
                is_impact,
                format!("{server} was isolated {}", facts.period(isolation.span)),
            );
        }
        for (server, lag) in facts.each(|server| &server.lags) {
            let (behind, entries) = (duration(lag.behind_us), lag.entries);
            self.add(
                !facts.sees_clients(),
                format!("{server} was up to {behind} and {entries} entries behind the leader"),
            );
        }
    }

    fn disks(&mut self, facts: &Facts) {
        for (server, stall) in facts.each(|server| &server.disk.stalls) {
            let period = facts.period(*stall);
            self.add(
                facts.is_ongoing(*stall),
                format!("{server}: no fsync returned {period}"),
            );
        }
        for server in &facts.servers {
            let Some(took) = server.disk.slowest().map(|slow| duration(slow.fsync_us)) else {
                continue;
            };
            self.add(
                !facts.sees_clients(),
                format!("{server}: fsync took up to {took}"),
            );
        }
        // The disks of a majority may be slow at the same time, but too briefly to matter.
        let brief = disk::slow_together(facts, |server| &server.disk.spikes);
        let span = Span::around(
            brief
                .iter()
                .flat_map(|(_, spike)| [spike.span.from_us, spike.span.until_us]),
        );
        if let Some(span) =
            span.filter(|_| brief.iter().all(|(server, _)| server.disk.slow.is_empty()))
        {
            let servers = listed(brief.iter().map(|(server, _)| server));
            self.notes.push(format!(
                "the disks of {servers} were briefly slow {}",
                facts.period(span)
            ));
        }
    }

    /// Adds what threatens consistency, even if no client has noticed.
    fn safety(&mut self, facts: &Facts) {
        if !members::conflicts(facts).is_empty() {
            self.impact
                .push("servers have different voters at the same log index".into());
        }
        if !members::concurrent_leaders(facts).is_empty() {
            self.impact
                .push("two leaders committed entries at the same time".into());
        }
        for server in &facts.servers {
            if clocks::errors(server)
                .iter()
                .any(|error| error.is_jump || error.drift().abs() > DRIFT)
            {
                self.impact.push(format!(
                    "{server}: the clock is off by more than leases tolerate"
                ));
            }
        }
    }

    fn checks(&mut self, facts: &Facts) {
        let Some(checks) = &facts.input.checks else {
            return;
        };
        self.impact.extend_from_slice(&checks.failed);
        for address in &checks.strangers {
            let is_missed = facts
                .lines("member-removed")
                .any(|line| !planned::is_removal(facts, line));
            self.add(
                is_missed,
                format!("{address} does not answer, and is no member"),
            );
        }
    }

    /// Adds fatal lines and lost peers from which a server did not recover, and contradicts a log that blames a fast disk.
    fn logs(&mut self, facts: &Facts) {
        let has_metrics = facts.lacks(Data::Metrics).is_none();
        for Log {
            server,
            fatal,
            recovered,
            ..
        } in facts.input.logs.iter().filter(|_| !facts.is_confirmed())
        {
            let ended = fatal
                .as_ref()
                .map(|line| line.moment)
                .filter(|moment| Some(*moment) > *recovered);
            self.impact.extend(
                ended.map(|at| format!("{server} had a fatal error at {}", facts.time(at.at_us))),
            );
            let misses = facts
                .current("server-down")
                .filter(|line| line.server == *server)
                .count();
            let has_lost_peer = misses >= MISSES_MIN && !has_metrics;
            self.impact.extend(
                has_lost_peer.then(|| format!("{server} logs that a peer does not answer")),
            );
        }
        self.notes
            .extend(facts.lines("blames-disk").find_map(|line| {
                let worst_us = facts.server(&line.server)?.disk.worst_us();
                let why = format!(
                    "99 % of its fsyncs took less than {}. The process itself was late",
                    duration(worst_us)
                );
                let text = format!(
                    "{}: the log blames a slow disk. That is wrong: {why}",
                    line.quote.place
                );
                (1..facts.heartbeat_us).contains(&worst_us).then_some(text)
            }));
    }

    fn restart_loops(&mut self, facts: &Facts) {
        for RestartLoop {
            server,
            runs,
            span,
            is_ongoing,
        } in restart_loops(facts)
        {
            let from = facts.time(span.from_us);
            let until = facts.time(span.until_us);
            let text = format!("a restart loop of {server}: {runs} runs from {from} to {until}");
            if is_ongoing {
                &mut self.impact
            } else {
                &mut self.earlier
            }
            .push(text);
        }
    }

    /// Adds errors, repeated warnings and slow requests, whether the table knows them or not.
    fn troubles(&mut self, facts: &Facts) {
        let (present, past): (Vec<_>, Vec<_>) = troubles(facts)
            .into_iter()
            .partition(|found| found.is_present);
        self.notes.extend(
            past.iter()
                .take(TROUBLES_MAX)
                .map(|found| describe(facts, found)),
        );

        // A fatal line at the end of a log has its own sentence.
        let is_told = |found: &Trouble<'_>| {
            let sentence = format!("{} had a fatal error", found.server);
            found.errors.level == Level::Fatal
                && self.impact.iter().any(|line| line.starts_with(&sentence))
        };
        let present: Vec<_> = present
            .into_iter()
            .filter(|found| !is_told(found))
            .collect();
        self.impact.extend(
            present
                .iter()
                .take(TROUBLES_MAX)
                .map(|found| describe(facts, found)),
        );
        if present.len() > TROUBLES_MAX {
            self.impact.push(format!(
                "other kinds of errors and warnings: {}",
                present.len() - TROUBLES_MAX
            ));
        }
    }
}

fn describe(
    facts: &Facts,
    Trouble {
        server,
        errors,
        last_us,
        ..
    }: &Trouble<'_>,
) -> String {
    let what = match (errors.slowest_us, errors.level, errors.count) {
        (Some(took_us), ..) => format!("a request that took {}", duration(took_us)),
        (_, Level::Fatal, 1) => "a fatal error".to_string(),
        (_, Level::Error, 1) => "an error".to_string(),
        (_, Level::Warning, count) => format!("a warning {count} times"),
        (.., count) => format!("an error {count} times"),
    };
    format!(
        "{server} logged {what}, last at {} ({})",
        facts.time(*last_us),
        errors.first
    )
}
