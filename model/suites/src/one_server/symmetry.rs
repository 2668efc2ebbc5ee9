//! Counts states as one if they differ only in the names of the peers.

use raftlab_core::{Command, Message, Names, Progress, Role, ServerId, Span, Standing};

use super::host::Host;

/// New names for the peers that vote at the start.
struct Order<'a> {
    /// The peers, in the order in which they get the names.
    peers: &'a [ServerId],
    /// Their ids, in ascending order.
    names: &'a [ServerId],
}

/// Everything that the server and its disk know of one peer, without its name.
///
/// If this missed something, two equal states could be counted twice, and the count would depend on the order of the
/// search. No state would be lost.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Knowledge<'a> {
    progress: Option<Progress>,
    /// True for a follower's leader, for a candidate's voter, and for a follower whose reply a leader has noted.
    has_replied: bool,
    /// The promise with which the peer has confirmed the open round of heartbeats.
    confirmation: Option<Span>,
    is_successor: bool,
    has_votes: Vec<bool>,
    standings: Vec<Standing>,
    messages: Vec<(usize, &'a Message)>,
}

impl Names for Order<'_> {
    fn id(&self, id: ServerId) -> ServerId {
        let position = self.peers.iter().position(|peer| *peer == id);
        position.map_or(id, |position| self.names[position])
    }

    fn command(&self, command: &Command) -> Command {
        command.clone()
    }
}

/// Returns the same state for all that differ only in the names of the peers.
pub(super) fn representative(host: &Host) -> Host {
    let names = initial_peers(host);
    let peers = by_knowledge(host, &names);
    renamed(host, &peers, &names)
}

/// Returns the state in which each of the `peers` has the name at the same position in `names`.
fn renamed(host: &Host, peers: &[ServerId], names: &[ServerId]) -> Host {
    host.renamed(&Order { peers, names })
}

/// Returns the peers that can swap names with an earlier one, without any change to the server.
pub(super) fn twins(host: &Host) -> Vec<ServerId> {
    let names = initial_peers(host);
    let peers = by_knowledge(host, &names);
    let sorted = renamed(host, &peers, &names);

    let mut twins = Vec::new();
    for position in 1..peers.len() {
        let mut swapped = peers.clone();
        swapped.swap(position - 1, position);
        if renamed(host, &swapped, &names) == sorted {
            twins.push(peers[position]);
        }
    }
    twins
}

fn initial_peers(host: &Host) -> Vec<ServerId> {
    host.raft()
        .config()
        .initial_membership()
        .servers()
        .skip(1)
        .collect()
}

/// Sorts peers by what the server knows of them.
fn by_knowledge(host: &Host, peers: &[ServerId]) -> Vec<ServerId> {
    let mut peers = peers.to_vec();
    peers.sort_by_cached_key(|&peer| knowledge(host, peer));
    peers
}

fn knowledge(host: &Host, peer: ServerId) -> Knowledge<'_> {
    let raft = host.raft();
    let has_replied = match raft.role() {
        Role::PreCandidate { votes } | Role::Candidate { votes } => votes.contains(&peer),
        Role::Leader { quorum, .. } => quorum.heard.contains(&peer),
        Role::Follower { leader, .. } => *leader == Some(peer),
    };
    let is_successor = match raft.role() {
        Role::Leader { transfer, .. } => *transfer == Some(peer),
        _ => false,
    };
    let open_round = raft.reads().and_then(|reads| reads.open.as_ref());

    Knowledge {
        progress: raft.progress(peer),
        has_replied,
        confirmation: open_round
            .and_then(|open| open.confirmed.get(&peer))
            .copied(),
        is_successor,
        has_votes: host.votes().map(|vote| vote == Some(peer)).collect(),
        standings: host
            .configurations()
            .into_iter()
            .map(|config| config.standing(peer))
            .collect(),
        messages: host.messages_for(peer),
    }
}
