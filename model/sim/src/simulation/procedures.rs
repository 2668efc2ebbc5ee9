//! Procedures of an operator: backups, new clusters, and new addresses.
//!
//! Clients use one cluster at a time. The servers of earlier ones keep their disks and flags, and can be started again.
//! They then send datagrams to the addresses that they know, where servers of a later cluster may run.

use raftlab_core::{LogId, ServerId, Time};
use raftlab_replica::backup::{self, SalvageError};
use raftlab_replica::kv::Store;
use raftlab_replica::peers::Peers;
use raftlab_replica::replica::Replica;

use super::{Scheduled, Simulation};
use crate::client::AttemptResult;
use crate::host_bugs::Flaw;
use crate::server::{ClusterFlags, JoinMode, SimulatedServer, address_at};

/// A backup, and what the simulation knows about it.
#[derive(Clone, Debug)]
pub struct Backup {
    /// Contents.
    pub store: Store,
    /// Number of the cluster that it was taken from. The first has 0.
    pub cluster: usize,
    /// Last time at which its server had everything that this cluster had committed.
    pub complete_until: Time,
}

/// State of a simulation that only procedures need.
#[derive(Debug, Default)]
pub(super) struct Operator {
    /// True if servers found their cluster and log their addresses, as real ones do.
    pub is_enabled: bool,
    /// Flags of the cluster that clients use.
    pub cluster: ClusterFlags,
    /// Last entry that this cluster has committed.
    committed: LogId,
    /// True once a majority of this cluster was started with empty disks, while other servers had their data.
    has_lost_majority: bool,
    /// Last backup.
    backup: Option<Backup>,
    /// Number of moves so far. Each goes to a new network.
    moves: u8,
}

impl Simulation {
    /// Prepares the simulation for procedures and random faults: servers give their cluster a founding id, and log their addresses.
    /// Real servers always do. It is optional here, because it adds entries that no client has asked for.
    #[must_use]
    pub fn with_operator(mut self) -> Simulation {
        self.operator.is_enabled = true;
        self
    }

    /// Saves a backup, in place of the last one: of the store if the server runs and has applied an entry, and otherwise
    /// of its log.
    ///
    /// # Errors
    ///
    /// If the server has no entries, or its log is damaged.
    pub fn save_backup(&mut self, id: ServerId) -> Result<&Backup, SalvageError> {
        let server = self.servers.get(&id).ok_or(SalvageError::Empty)?;
        let has_applied = |replica: &&Replica| replica.store().applied() != LogId::ZERO;
        let (store, complete_until) = match server.replica().filter(has_applied) {
            Some(replica) => (replica.store().clone(), server.store_complete_until),
            None => (
                backup::from_log(&server.disk.process_exit())?.store,
                server.log_complete_until,
            ),
        };
        Ok(self.operator.backup.insert(Backup {
            store,
            cluster: server.cluster.number,
            complete_until,
        }))
    }

    /// Stops the cluster, and restores the last backup as a new cluster of these servers. Starts none of them. Returns
    /// false, and does nothing, if there is no backup.
    ///
    /// # Panics
    ///
    /// If the backup cannot be written to an empty disk.
    pub fn restore(&mut self, servers: &[ServerId]) -> bool {
        let Some(Backup { store, .. }) = self.operator.backup.clone() else {
            return false;
        };
        let members = self.end_cluster(servers);

        let token = backup::token(store.applied(), store.summary().checksum, &members);
        let founding_id = store
            .founding_id()
            .filter(|_| self.bugs.has(Flaw::ReusesSessionIds));
        self.operator.cluster = ClusterFlags {
            token: Some(token),
            founding_id,
            ..self.operator.cluster
        };
        self.operator.committed = store.applied();

        for id in servers {
            let now = self.now;
            let server = self.install(*id, &members);
            backup::restore(
                server.disk.clone(),
                server.identity(),
                store.clone(),
                &members,
            )
            .expect("an empty disk takes a backup");
            server.log_complete_until = now;
        }
        true
    }

    /// Stops the cluster, and gives these servers empty disks and the default token. Starts none of them. The `absent`
    /// servers are initial voters of the new cluster too, but their machines stay as they are.
    pub fn new_cluster(&mut self, servers: &[ServerId], absent: &[ServerId]) {
        let mut members = self.end_cluster(servers);
        members.extend(&self.addresses(|server| absent.contains(&server.id)));
        self.operator.has_lost_majority = !absent.is_empty();
        for id in servers {
            self.install(*id, &members);
        }
    }

    /// Stops these servers, and gives them new addresses. All servers of the cluster get those in their flags, for their
    /// next start.
    pub fn relocate(&mut self, servers: &[ServerId]) {
        self.operator.moves = self.operator.moves.wrapping_add(1);
        for id in servers {
            self.stop(*id);
            let address = address_at(*id, self.operator.moves);
            for server in self.servers.values_mut() {
                if server.id == *id {
                    server.address = address.clone();
                }
                let is_founder = matches!(&server.join_mode, JoinMode::InitialVoters(voters) if voters.contains(id));
                let is_listed = is_founder || server.peers.get(*id).is_some();
                if is_listed && server.cluster.number == self.operator.cluster.number {
                    server.peers.insert(*id, address.clone());
                }
            }
        }
    }

    /// Stops the servers of the present cluster, and prepares an empty cluster of `founders`. Returns their addresses.
    fn end_cluster(&mut self, founders: &[ServerId]) -> Peers {
        let ending =
            self.addresses(|server| self.is_in_cluster(server) || founders.contains(&server.id));
        for id in ending.names() {
            self.stop(id);
        }

        // Drop all requests and replies that are still in flight: no connection outlasts its server.
        let is_in_flight = |event: &Scheduled| match event {
            Scheduled::Request { .. } => true,
            Scheduled::Result { result, .. } => matches!(result, AttemptResult::Reply(_)),
            _ => false,
        };
        while self.queue.take(self.now, 0, is_in_flight).is_some() {}

        for id in founders {
            if !self.servers.contains_key(id) {
                self.add(*id, JoinMode::Joining);
            }
        }
        self.clients.move_to_cluster(founders);

        let number = self.operator.cluster.number + 1;
        self.operator.cluster = ClusterFlags {
            number,
            ..ClusterFlags::default()
        };
        self.operator.committed = LogId::ZERO;
        self.operator.has_lost_majority = false;
        self.addresses(|server| founders.contains(&server.id))
    }

    /// Makes a stopped server an initial member of the present cluster, with an empty disk.
    fn install(&mut self, id: ServerId, members: &Peers) -> &mut SimulatedServer {
        let server = self.servers.get_mut(&id).expect("every founder was added");
        server.reinstall();
        server.cluster = self.operator.cluster.clone();
        server.join_mode = JoinMode::InitialVoters(members.names().collect());
        server.peers = members.clone();
        server
    }

    /// Returns the addresses of the servers for which `is_wanted` holds.
    pub(super) fn addresses(&self, is_wanted: impl Fn(&SimulatedServer) -> bool) -> Peers {
        let wanted = self.servers.values().filter(|server| is_wanted(server));
        wanted
            .map(|server| (server.id, server.address.clone()))
            .collect()
    }

    /// Returns whether a server was set up for the cluster that clients use. It may have been removed since.
    pub(super) fn is_in_cluster(&self, server: &SimulatedServer) -> bool {
        server.cluster.number == self.operator.cluster.number
    }

    /// Carries out the host bug that forgets peers, if the servers have it. Once most voters, but not all, have lost
    /// their disks, every running server accepts its members with whatever data they have.
    pub(super) fn forget_peers_if_buggy(&mut self) {
        if !self.bugs.has(Flaw::ForgetsPeersAfterLostMajority) {
            return;
        }
        let servers = || {
            self.servers
                .values()
                .filter(|server| self.is_in_cluster(server))
        };
        let wiped = servers().filter(|server| server.is_wiped).count();
        let voters = servers()
            .filter_map(SimulatedServer::replica)
            .map(|replica| replica.raft().membership().voters().len())
            .max();
        self.operator.has_lost_majority |=
            voters.is_some_and(|voters| 2 * wiped > voters && wiped < voters);

        if self.operator.has_lost_majority {
            for server in self.servers.values_mut() {
                if let Some(running) = &mut server.incarnation {
                    running.trusts_members = true;
                }
            }
        }
    }

    /// Updates the last entry that the cluster has committed from this server's commitIndex. If the server's store or
    /// log has that entry, notes that it is complete as of now, which the check of a backup needs.
    pub(super) fn note_progress(&mut self, id: ServerId) {
        let Operator {
            is_enabled,
            cluster,
            committed,
            ..
        } = &mut self.operator;
        if !*is_enabled {
            return;
        }
        let server = match self.servers.get_mut(&id) {
            Some(server) if server.cluster.number == cluster.number => server,
            _ => return,
        };
        let Some(incarnation) = &server.incarnation else {
            return;
        };

        let host = &incarnation.host;
        let raft = host.replica.raft();
        if raft.commit() > committed.index
            && let Some(term) = raft.log().term_at(raft.commit())
        {
            *committed = LogId::new(term, raft.commit());
        }
        if host.replica.store().applied().index >= committed.index {
            server.store_complete_until = self.now;
        }
        if host.has_synced(*committed) {
            server.log_complete_until = self.now;
        }
    }
}
