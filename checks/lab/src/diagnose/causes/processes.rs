//! Causes: processes.

use raftlab_observe::Span;
use raftlab_units::format::duration;

use super::super::argument::Argument;
use super::super::facts::Facts;
use super::super::leaders::Change;
use super::super::logs::Kind;
use super::super::series::{Silence, Then};
use super::super::weight::{DECISIVE, STRONG, WEAK};

/// Collects evidence for and against this cause: a leader crashed. It stopped answering, and then a new process
/// answered, or none.
pub fn died(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    for change in facts.losses() {
        let Some(silence) = silence(facts, change) else { continue };
        let leader = &change.from.server;
        let said = format!("{} did not answer {}", facts.leader(&change.from), facts.span_of(silence.span));
        match silence.then {
            Then::Restarted => {
                argument.pro(DECISIVE, format!("{said}, and was then restarted"));
            }
            Then::Unknown => argument.pro(DECISIVE, format!("{said}, and never again")),
            Then::WentOn => {
                argument.contra(
                    DECISIVE,
                    format!("{leader} did not answer for a while, but its process continued"),
                );
                continue;
            }
        }
        argument.at(leader);
        argument.pro(
            STRONG,
            format!(
                "{} was elected{} after {}",
                change.to.server,
                facts.term("in", change.to.term),
                duration(change.to.span.from_us.saturating_sub(silence.span.from_us))
            ),
        );
        let mut ends = facts.remarks.iter().filter(|own| matches!(own.kind, Kind::Panic | Kind::Shutdown));
        if let Some(end) = ends.find(|end| end.server == *leader) {
            let weight = if end.kind == Kind::Shutdown { WEAK } else { STRONG };
            argument.pro(weight, format!("{}: {}", end.place, end.says));
        }
    }
    if argument.pro.is_empty() && argument.contra.is_empty() {
        argument.contra(DECISIVE, "every leader answered its scrapes until the next one was elected");
    }
    argument
}

/// Collects evidence for and against this cause: a leader was paused. It stopped answering, and later the same process
/// continued.
pub fn paused(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    for change in facts.losses() {
        let Some(silence) = silence(facts, change) else {
            paused_between_scrapes(facts, change, &mut argument);
            continue;
        };
        let leader = &change.from.server;
        if silence.then != Then::WentOn {
            argument.contra(DECISIVE, format!("{leader} did not continue: its process ended"));
            continue;
        }
        if let Some(why) = blocked(facts, silence) {
            argument.contra(DECISIVE, why);
            continue;
        }
        argument.at(leader);
        argument.pro(
            DECISIVE,
            format!(
                "{} was frozen {}; then the same process continued",
                facts.leader(&change.from),
                facts.span_of(silence.span)
            ),
        );
        argument
            .pro(STRONG, format!("{} was elected at {}", change.to.server, facts.at(change.to.span.from_us)));
    }
    if argument.pro.is_empty() && argument.contra.is_empty() {
        argument.contra(DECISIVE, "every leader answered its scrapes until the next one was elected");
    }
    argument
}

/// Adds evidence of a pause between two scrapes: the old leader logs or counts late heartbeats, but no slow fsync.
fn paused_between_scrapes(facts: &Facts, change: &Change, argument: &mut Argument) {
    let (leader, window) = (&change.from.server, facts.before(change));
    let until_us = change.from.span.until_us.max(window.until_us) + facts.election_us;
    let mut lines = facts
        .remarks
        .iter()
        .filter(|own| own.server == *leader && (window.from_us..=until_us).contains(&own.at_us));
    let is_slow = lines.clone().any(|own| own.kind == Kind::SlowFsync)
        || facts.disk(leader).is_some_and(|disk| disk.worst_in(window) >= facts.election_us / 4);
    if let Some((place, late)) = lines.find_map(|own| Some((&own.place, own.late_by()?))).filter(|_| !is_slow)
    {
        argument.at(leader);
        argument.pro(
            DECISIVE,
            format!("{place}: a heartbeat of {leader} was {late} late, but none of its fsyncs was that slow"),
        );
    } else if let Some(late) = late_heartbeats(facts, leader, window).filter(|_| !is_slow) {
        argument.at(leader);
        argument.pro(
            DECISIVE,
            format!("{leader} sent {late} heartbeats too late, but none of its fsyncs was slow"),
        );
    }
}

/// Returns how many heartbeats a server with fast fsyncs sent too late, between two scrapes around `window`. Only scrapes
/// that are far apart count: others would show a pause themselves.
fn late_heartbeats(facts: &Facts, server: &str, window: Span) -> Option<u64> {
    facts.series.iter().find(|own| own.server == server)?.pairs().find_map(|(before, after)| {
        let span = Span { from_us: before.at_us, until_us: after.at_us };
        let late = after.late_heartbeats?.checked_sub(before.late_heartbeats?)?;
        let is_fast = after.slow_fsyncs? == before.slow_fsyncs?;
        (late > 0 && is_fast && span.us() > 3 * facts.election_us && span.meets(window, 0)).then_some(late)
    })
}

/// Collects evidence for and against this cause: a follower was paused. It did not answer, and later the same process
/// continued.
pub fn server_paused(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    let has_lost = |own: &Silence| {
        facts
            .losses()
            .any(|change| change.from.server == own.server && own.span.meets(facts.before(change), 0))
    };
    let is_pause = |own: &&Silence| own.then == Then::WentOn && own.span.us() >= facts.election_us * 3 / 2;
    for silence in facts.silences().filter(is_pause).filter(|own| !has_lost(own)) {
        argument.at(&silence.server);
        let (server, span) = (&silence.server, facts.span_of(silence.span));
        argument.pro(DECISIVE, format!("{server} did not answer {span}; then the same process continued"));
        if let Some(why) = blocked(facts, silence) {
            argument.contra(DECISIVE, why);
        }
    }
    if argument.pro.is_empty() {
        argument.contra(STRONG, "no follower stopped answering and continued later");
    }
    argument
}

/// Returns the reason why a server did not answer although its process ran, if there is one.
fn blocked(facts: &Facts, silence: &Silence) -> Option<String> {
    let Silence { server, span, .. } = silence;
    let took = facts.disk(server).and_then(|disk| disk.slow_in(*span, 0));
    let by_disk = took.map(|took| format!("{server} waited for its disk (fsync {})", duration(took)));
    by_disk.or_else(|| {
        let backlog = facts.backlog.as_ref().filter(|backlog| backlog.span.meets(*span, 0))?;
        Some(format!("{server} was busy: {} writes were pending", backlog.pending))
    })
}

/// Collects evidence for and against this cause: a follower is down until the end.
pub fn server_down(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    let voters = facts.voters();
    let has_lost = |server: &str| facts.losses().any(|change| change.from.server == server);
    let is_led = !facts.leaderless.iter().any(|gap| facts.lasts(*gap));
    let lasting = facts
        .silences()
        .filter(|_| is_led)
        .filter(|own| facts.lasts(own.span) && own.span.us() > facts.election_us);
    for silence in lasting.filter(|own| voters.contains(&own.server) && !has_lost(&own.server)) {
        argument.at(&silence.server);
        argument.pro(
            DECISIVE,
            format!("{} has not answered since {}", silence.server, facts.at(silence.span.from_us)),
        );
    }
    if argument.pro.is_empty() {
        let why =
            if is_led { "every other voter answers at the end" } else { "there is no leader at the end" };
        argument.contra(STRONG, why);
    }
    argument
}

/// Returns the period in which the old leader did not answer and lost leadership, if there is one.
fn silence<'a>(facts: &'a Facts, change: &Change) -> Option<&'a Silence> {
    let window = facts.before(change);
    facts.silences().find(|silence| silence.server == change.from.server && silence.span.meets(window, 0))
}
