//! Impact of an incident, and observations without impact. A cause from metrics is named only if there is an impact.
//!
//! A problem that goes on counts as impact. For one that is over, the clients' results show whether it did harm.
//! Without them, it counts if it was long.

use raftlab_common::format::duration;
use raftlab_monitoring::Span;

use crate::causes::silent;
use crate::facts::leaders::Reason;
use crate::facts::server::SilenceEnd;
use crate::facts::{Facts, clocks, disk, listed, members, network};

/// Minimum number of seconds with slow operations that counts as impact. A single one may be noise.
const SLOW_SECONDS_MIN: usize = 2;

/// Clock drift that leases tolerate, as a fraction of the correct speed.
const DRIFT: f64 = 0.1;

/// Everything unusual that was observed.
#[derive(Debug, Default)]
pub struct Impact {
    /// Observations with an impact on users or operators.
    pub impact: Vec<String>,
    /// The other observations.
    pub notes: Vec<String>,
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
        impact
    }

    fn add(&mut self, is_impact: bool, text: String) {
        if is_impact {
            self.impact.push(text);
        } else {
            self.notes.push(text);
        }
    }

    /// Adds the changes of leadership and the periods without a leader.
    fn leaders(&mut self, facts: &Facts) {
        for change in &facts.changes {
            let how = match change.reason {
                Reason::Lost => "lost leadership",
                Reason::Transferred => "transferred leadership",
                Reason::Stopped => "was stopped",
                Reason::Removed => "was removed",
            };
            let from = facts.leader(&change.from);
            let to = facts.leader(&change.to);
            // The old leader may not know yet that it has a successor: then both times are the same.
            let lost = facts.time(change.gap.from_us);
            let elected = facts.time(change.gap.until_us);
            let text = format!("{from} {how} at {lost}; {to} was elected at {elected}");
            self.add(change.reason == Reason::Lost, text);
        }

        if facts.leaderships.is_empty() && facts.leaderless == [facts.span] {
            self.impact
                .push("no leader in all of the observed time".into());
            return;
        }
        for &gap in &facts.leaderless {
            // A past gap between two known leaders was already reported above, as part of the change of leadership.
            let is_part_of_change = !facts.is_ongoing(gap) && !facts.leaderships.is_empty();
            if !is_part_of_change && gap.us() > facts.election_us {
                self.impact.push(format!("no leader {}", facts.period(gap)));
            }
        }
    }

    /// Adds the failed, missing and slow operations of clients.
    fn clients(&mut self, facts: &Facts) {
        let load = &facts.input.load;
        let total = load.len();

        let failed: u64 = load.iter().map(|second| second.failed).sum();
        let unknown: u64 = load.iter().map(|second| second.unknown).sum();
        if failed + unknown > 0 {
            self.impact.push(format!(
                "clients: {failed} operations failed, {unknown} have an unknown outcome"
            ));
        }

        let idle = load.iter().filter(|second| second.done == 0).count();
        if idle > 0 {
            self.impact.push(format!(
                "clients: no successful operation in {idle} of {total} seconds"
            ));
        }

        let slow = load
            .iter()
            .filter(|second| second.done > 0 && second.p50_us >= facts.heartbeat_us)
            .count();
        if slow >= SLOW_SECONDS_MIN {
            let heartbeat = duration(facts.heartbeat_us);
            self.impact.push(format!(
                "clients: median latency above {heartbeat} in {slow} of {total} seconds"
            ));
        }

        if let Some(backlog) = &facts.backlog {
            let wait = duration(backlog.wait_us);
            self.impact.push(format!("a write took about {wait}"));
        }
    }

    /// Adds the servers that were silent, unreachable, isolated or lagging.
    fn servers(&mut self, facts: &Facts) {
        let may_have_done_harm = |span: Span, least_us| {
            !facts.sees_clients() && !facts.is_ongoing(span) && span.us() >= least_us
        };

        for (server, silence) in facts.each(|server| &server.silences) {
            // A silence that ends in a restart is not an impact in itself. If the restart did harm, other observations
            // show it.
            let is_long_pause = silence.end != SilenceEnd::Restarted
                && may_have_done_harm(silence.span, facts.election_us * 3 / 2);
            let is_impact = facts.is_down(server, silence.span) || is_long_pause;
            self.add(is_impact, silent(facts, server, silence));
        }

        for network::LostPeer { leader, peer, .. } in network::lost_peers(facts) {
            self.impact
                .push(format!("leader {leader} has no connection to {peer}"));
        }

        for (server, isolation) in facts.each(|server| &server.isolations) {
            let span = isolation.span;
            let is_impact =
                facts.is_ongoing(span) || may_have_done_harm(span, facts.election_us * 2);
            let text = format!("{server} was isolated {}", facts.period(span));
            self.add(is_impact, text);
        }

        for (server, lag) in facts.each(|server| &server.lags) {
            let behind = duration(lag.behind_us);
            let entries = lag.entries;
            let text =
                format!("{server} was up to {behind} and {entries} entries behind the leader");
            self.add(!facts.sees_clients(), text);
        }
    }

    /// Adds the stalled and slow disks.
    fn disks(&mut self, facts: &Facts) {
        for (server, stall) in facts.each(|server| &server.disk.stalls) {
            let text = format!("{server}: no fsync returned {}", facts.period(*stall));
            self.add(facts.is_ongoing(*stall), text);
        }

        for server in &facts.servers {
            if let Some(slow) = server.disk.slowest() {
                let text = format!("{server}: fsync took up to {}", duration(slow.fsync_us));
                self.add(!facts.sees_clients(), text);
            }
        }

        // The disks of a majority may be slow at the same time, but too briefly to matter.
        let spikes = disk::slow_together(facts, |server| &server.disk.spikes);
        let were_brief = spikes.iter().all(|(server, _)| server.disk.slow.is_empty());
        let moments = spikes
            .iter()
            .flat_map(|(_, spike)| [spike.span.from_us, spike.span.until_us]);
        if were_brief && let Some(span) = Span::around(moments) {
            let servers = listed(spikes.iter().map(|(server, _)| server));
            let period = facts.period(span);
            self.notes
                .push(format!("the disks of {servers} were briefly slow {period}"));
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
            self.notes
                .push(format!("{address} does not answer, and is no member"));
        }
    }
}
