//! Contradicting configurations, and leaders that committed at the same time.

use raftlab_monitoring::roles::Leadership;
use raftlab_monitoring::{Sample, Span};

use super::Facts;
use super::server::ServerFacts;

/// Returns, for each pair of servers, the first two samples with different voters at the same log index. Only committed
/// configurations are compared: an uncommitted one may still be replaced.
pub fn conflicts(facts: &Facts) -> Vec<[&Sample; 2]> {
    pairs(&facts.servers).filter_map(first_conflict).collect()
}

fn first_conflict([server, other]: [&ServerFacts; 2]) -> Option<[&Sample; 2]> {
    for sample in server.answers().filter(|sample| is_settled(sample)) {
        if let Some(other_sample) = other.at(sample.at_us)
            && is_settled(other_sample)
            && sample.config_index == other_sample.config_index
            && sample.voters != other_sample.voters
        {
            return Some([sample, other_sample]);
        }
    }
    None
}

/// Returns whether a sample shows a committed configuration. A joining server does not know any voters yet.
fn is_settled(sample: &Sample) -> bool {
    let has_voters = sample
        .voters
        .as_ref()
        .is_some_and(|voters| !voters.is_empty());
    has_voters && sample.config_index.is_some() && sample.commit >= sample.config_index
}

/// Returns all pairs of leaders that both committed entries while they led at the same time, and that period.
pub fn concurrent_leaders(facts: &Facts) -> Vec<([&Leadership; 2], Span)> {
    let mut concurrent = Vec::new();
    for [first, second] in pairs(&facts.leaderships) {
        let overlap = first.span.overlap(second.span);
        let commits = |leader| committed(facts, leader, overlap) > 0;
        if first.server != second.server
            && overlap.us() > facts.election_us
            && commits(first)
            && commits(second)
        {
            concurrent.push(([first, second], overlap));
        }
    }
    concurrent
}

/// Returns by how much the leader's commitIndex grew in `span` while it led. When it is a follower again, its
/// commitIndex comes from another leader, and does not count.
pub fn committed(facts: &Facts, leader: &Leadership, span: Span) -> u64 {
    let Some(server) = facts.server(&leader.server) else {
        return 0;
    };
    let mut commits = server
        .answers_in(span)
        .filter(|sample| sample.is_leader() && sample.term == Some(leader.term))
        .filter_map(|sample| sample.commit);
    match (commits.next(), commits.last()) {
        (Some(first), Some(last)) => last.saturating_sub(first),
        _ => 0,
    }
}

fn pairs<T>(items: &[T]) -> impl Iterator<Item = [&T; 2]> {
    items
        .iter()
        .enumerate()
        .flat_map(|(index, item)| items[index + 1..].iter().map(move |other| [item, other]))
}
