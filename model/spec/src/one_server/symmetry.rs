//! Counts states as one if they differ only in the names of the peers.

use raftlab_core::{Command, Message, Names, NodeId, Progress, Role, Standing};

use super::Host;

/// New names for the peers that vote at the start: the first of the list becomes n2, and so on.
struct Order(Vec<NodeId>);

/// Everything that the server and its disk know of one peer, without its name.
///
/// If this missed something, two equal states could be counted twice, and the count would depend on the order of the
/// search. No state would be lost.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Knowledge<'a> {
    progress: Option<Progress>,
    /// True for a follower's leader, for a candidate's voter, and for a follower whose reply a leader has noted.
    has_replied: bool,
    has_confirmed_round: bool,
    is_successor: bool,
    has_votes: Vec<bool>,
    standings: Vec<Standing>,
    messages: Vec<(usize, &'a Message)>,
}

impl Names for Order {
    fn node(&self, id: NodeId) -> NodeId {
        let position = self.0.iter().position(|old| *old == id);
        position.map_or(id, |position| NodeId(position as u64 + 2))
    }

    fn command(&self, command: &Command) -> Command {
        command.clone()
    }
}

/// Returns the same state for all that differ only in the names of the peers.
pub(super) fn representative(host: &Host) -> Host {
    host.renamed(&Order(sorted_peers(host)))
}

/// Returns the peers that can swap names with an earlier one, without any change to the server.
pub(super) fn twins(host: &Host) -> Vec<NodeId> {
    let peers = sorted_peers(host);
    let sorted = host.renamed(&Order(peers.clone()));

    let mut twins = Vec::new();
    for position in 1..peers.len() {
        let mut swapped = peers.clone();
        swapped.swap(position - 1, position);
        if host.renamed(&Order(swapped)) == sorted {
            twins.push(peers[position]);
        }
    }
    twins
}

fn sorted_peers(host: &Host) -> Vec<NodeId> {
    let mut peers: Vec<NodeId> = host.raft().config().initial_membership().servers().skip(1).collect();
    peers.sort_by_cached_key(|&peer| knowledge(host, peer));
    peers
}

fn knowledge(host: &Host, peer: NodeId) -> Knowledge<'_> {
    let raft = host.raft();
    let has_replied = match raft.role() {
        Role::PreCandidate { votes } | Role::Candidate { votes } => votes.contains(&peer),
        Role::Leader { quorum, .. } => quorum.heard.contains(&peer),
        Role::Follower { leader, .. } => *leader == Some(peer),
    };
    let open_round = raft.reads().and_then(|reads| reads.open.as_ref());

    Knowledge {
        progress: raft.progress(peer),
        has_replied,
        has_confirmed_round: open_round.is_some_and(|open| open.confirmed.contains_key(&peer)),
        is_successor: matches!(raft.role(), Role::Leader { transfer: Some(successor), .. } if *successor == peer),
        has_votes: host.votes().map(|vote| vote == Some(peer)).collect(),
        standings: host.configurations().into_iter().map(|config| config.standing(peer)).collect(),
        messages: host.messages_for(peer),
    }
}
