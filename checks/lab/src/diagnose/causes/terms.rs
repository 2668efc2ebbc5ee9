//! Causes: terms.

use raftlab_observe::Span;
use raftlab_units::format::duration;

use super::super::argument::Argument;
use super::super::elections::Deposed;
use super::super::facts::Facts;
use super::super::logs::Kind;
use super::super::network::Isolation;
use super::super::weight::{DECISIVE, STRONG, WEAK};
use super::network::{FLAPS, flaps};

/// Collects evidence for and against this cause: a server rejoined with a higher term, and deposed a healthy leader.
pub fn rejoin(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    let flaps = flaps(facts);
    if flaps >= FLAPS {
        argument
            .contra(DECISIVE, format!("leadership was lost {flaps} times, not once: the links are unstable"));
        return argument;
    }
    let has_scrapes = facts.series.iter().any(|own| !own.samples.is_empty());
    for remark in facts.remarks_of(Kind::HigherTerm).take(1) {
        if let Some((_, by)) = remark.says.split_once("higher term from ").filter(|_| !has_scrapes) {
            argument.at(by.split(' ').next().unwrap_or(by));
        }
        argument
            .pro(if has_scrapes { STRONG } else { DECISIVE }, format!("{}: {}", remark.place, remark.says));
    }
    if facts.deposed.is_empty() && facts.system.is_foreign() {
        returned(facts, &mut argument);
    }
    if facts.deposed.is_empty() && argument.pro.is_empty() {
        argument.contra(DECISIVE, "no leader was deposed by a server with a higher term");
        return argument;
    }
    for deposed in &facts.deposed {
        one(facts, deposed, &mut argument);
    }
    argument
}

/// Adds evidence for systems that do not report terms: a healthy leader lost leadership just when an isolated server was
/// back.
fn returned(facts: &Facts, argument: &mut Argument) {
    for change in facts.losses() {
        let (leader, gap) = (&change.from.server, change.gap);
        let is_healthy =
            facts.disk(leader).is_none_or(|disk| disk.slow_in(facts.before(change), 0).is_none())
                && !facts.silences().any(|silence| silence.server == *leader && silence.span.meets(gap, 0));
        // The isolation need not end exactly at the leader change: a returned server has no leader while it campaigns.
        let is_back = |cut: &&Isolation| {
            cut.server != *leader
                && cut.span.from_us + 2 * facts.election_us <= gap.from_us
                && cut.span.until_us + 3 * facts.election_us >= gap.from_us
        };
        let Some(cut) = facts.isolations.iter().find(is_back).filter(|_| is_healthy) else { continue };
        argument.at(&cut.server);
        let (server, since, lost) = (&cut.server, facts.at(cut.span.from_us), facts.at(gap.from_us));
        argument.pro(DECISIVE, format!("{server} was isolated since {since}; {leader} lost leadership at {lost}, when {server} returned"));
        argument.pro(STRONG, format!("{leader} had a fast disk and answered"));
    }
}

fn one(facts: &Facts, deposed: &Deposed, argument: &mut Argument) {
    let Deposed { leader, by, span, term, quorum_ms, pre_vote } = deposed;
    argument.at(by);
    let heard =
        quorum_ms.map_or(String::new(), |ms| format!(" (last contact with a majority {ms} ms before)"));
    argument.pro(
        STRONG,
        format!(
            "{} led term {} until {}{heard}; {by} had reached term {term}, and had been ahead for {}",
            leader.server,
            leader.term,
            facts.at(span.until_us),
            duration(span.us())
        ),
    );
    let slack_us = facts.election_us;
    let away = facts.isolations.iter().find(|cut| cut.server == *by && cut.span.meets(*span, slack_us));
    let silent =
        facts.silences().find(|silence| silence.server == *by && silence.span.meets(*span, slack_us));
    match (away, silent) {
        (Some(cut), _) => argument.pro(STRONG, format!("{by} was isolated {}", facts.span_of(cut.span))),
        (None, Some(silence)) => {
            argument.pro(STRONG, format!("{by} did not answer {}", facts.span_of(silence.span)));
        }
        (None, None) => argument.contra(STRONG, format!("{by} was neither isolated nor down")),
    }
    match pre_vote {
        Some(false) => {
            argument.pro(STRONG, format!("pre-vote is disabled on {by}"));
        }
        Some(true) => argument.contra(STRONG, format!("pre-vote is enabled on {by}")),
        None => {}
    }
    if *term > leader.term + 1 {
        argument
            .pro(WEAK, format!("{by} had lost several elections: it was {} terms ahead", term - leader.term));
    }
    let window =
        Span { from_us: span.from_us.saturating_sub(2 * facts.election_us), until_us: span.until_us };
    let disk = facts.disk(&leader.server);
    if let Some(took) = disk.and_then(|disk| disk.slow_in(window, 0)) {
        let took = duration(took);
        argument.contra(
            DECISIVE,
            format!("leader {} was not healthy: its own disk was slow (fsync {took})", leader.server),
        );
    }
}
