//! Contradicting configurations, and leaders that committed at the same time.

use raftlab_observe::roles::Leadership;
use raftlab_observe::{Sample, Span};

use super::Facts;
use super::server::Server;

/// Returns, for each pair of servers, the first two samples with different voters at the same log index. Only committed
/// configurations are compared: an uncommitted one may still be replaced.
pub fn conflicts(facts: &Facts) -> Vec<[&Sample; 2]> {
    // A joining server does not know any voters yet.
    let is_settled = |sample: &&Sample| {
        let has_voters = sample
            .voters
            .as_ref()
            .is_some_and(|voters| !voters.is_empty());
        has_voters && sample.config_index.is_some() && sample.commit >= sample.config_index
    };
    let conflict = |[one, other]: [_; 2]| {
        Server::answers(one).filter(is_settled).find_map(|one| {
            let other = Server::at(other, one.at_us).filter(is_settled)?;
            (one.config_index == other.config_index && one.voters != other.voters)
                .then_some([one, other])
        })
    };
    pairs(&facts.servers).filter_map(conflict).collect()
}

/// Returns all pairs of leaders that both committed entries while they led at the same time, and that period.
pub fn concurrent_leaders(facts: &Facts) -> Vec<([&Leadership; 2], Span)> {
    let both =
        pairs(&facts.leaderships).map(|[one, other]| ([one, other], one.span.overlap(other.span)));
    let long = both
        .filter(|([one, other], span)| one.server != other.server && span.us() > facts.election_us);
    long.filter(|(both, span)| {
        both.iter()
            .all(|leader| committed(facts, leader, *span) > 0)
    })
    .collect()
}

/// Returns by how much the leader's commitIndex grew in `span` while it led. When it is a follower again, its
/// commitIndex comes from another leader, and does not count.
pub fn committed(facts: &Facts, leader: &Leadership, span: Span) -> u64 {
    let answers = facts
        .server(&leader.server)
        .into_iter()
        .flat_map(|server| server.answers_in(span));
    let led = answers.filter(|sample| sample.is_leader() && sample.term == Some(leader.term));
    let mut commits = led.filter_map(|sample| sample.commit);
    commits
        .next()
        .zip(commits.last())
        .map_or(0, |(first, last)| last.saturating_sub(first))
}

fn pairs<T>(items: &[T]) -> impl Iterator<Item = [&T; 2]> {
    items
        .iter()
        .enumerate()
        .flat_map(|(at, one)| items[at + 1..].iter().map(move |other| [one, other]))
}
