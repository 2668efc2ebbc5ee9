//! Log lines about datagrams that are ignored, and about peers whose settings differ.

use raftlab_core::ServerId;
use raftlab_replica::network::endpoint::Notice;
use raftlab_replica::network::wire::{Dropped, VERSION};
use tracing::{info, warn};

/// Logs a notice of the server `own`: something about a peer that the operator should know, with advice on what to do.
pub fn log(own: ServerId, notice: &Notice) {
    match notice {
        // A stranger is a server of another cluster. `is_founded` says that this server knows the founding id of its
        // own cluster: the random number that tells clusters apart.
        Notice::Stranger {
            server,
            source,
            is_founded: true,
        } => warn!(
            "ignoring {server} at {source}: it has this cluster's token and key, but belongs to another cluster. Either \
             it is left over from an earlier cluster, or servers were started on empty disks and have formed a new, \
             empty cluster, which may be this one. Compare `founding_id` and `keys` in /status of all servers, and \
             stop those that lack your data. Delete no directory"
        ),
        // This server is new, and does not know its founding id yet.
        Notice::Stranger { server, source, .. } => warn!(
            "ignoring {server} at {source}: it belongs to a cluster that has run before, and --initial-cluster does \
             not list it. If this server has lost its directory, follow the steps in the log of {server}. If {server} is \
             left over from an earlier cluster, stop it: this server may start no election until then"
        ),
        Notice::LaterStart(server) => warn!(
            "{server} refuses datagrams of this server, because it knows a later start of {own}: either two \
             servers run as {own}, or {own} lost its data directory and its clock was set back. Stop the other \
             {own}, or correct the clock and restart this server"
        ),
        Notice::LongTimeout(server, timeout) => warn!(
            "{server} has an election timeout of {} ms, more than twice that of {own}. After the loss of a leader, it may \
             refuse to vote for that long. Give all servers the same --election-timeout",
            timeout.0 / 1000
        ),
        // A peer announces another address than the flags have. If it seems to send through a relay, the address from
        // the flags stays in use.
        Notice::Moved {
            server,
            announced,
            listed,
            relay: Some(source),
        } => info!(
            "{server} announces {announced}, but sends from {source}, so this server keeps sending to {listed}. If \
             {server} has moved, update --initial-cluster"
        ),
        Notice::Moved {
            server,
            announced,
            listed,
            ..
        } => info!(
            "{server} is at {announced}, although --initial-cluster has it at {listed}: if it has moved, update its \
             address there. If not, correct its --advertise-peer"
        ),
    }
}

/// Explains why a datagram of a peer cannot be decoded, if an operator can fix the cause.
pub fn explain(from: ServerId, reason: Dropped, datagram: &[u8]) -> Option<String> {
    Some(match reason {
        Dropped::OtherVersion => format!(
            "{from} uses version {} of the wire format, and this server uses version {VERSION}: they refuse each \
             other. Run the same release on all servers",
            datagram[4]
        ),
        Dropped::OtherCluster => format!(
            "ignoring a server named {from}: it has another --initial-cluster-token. If it is left over from an \
             earlier cluster, stop it"
        ),
        Dropped::WrongSeal => format!(
            "dropped a datagram from {from}: it is not sealed with the cluster's key. It is forged, or {from} \
             has another key. Use the same --cluster-key-file on all servers"
        ),
        _ => return None,
    })
}
