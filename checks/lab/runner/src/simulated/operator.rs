//! Procedures of an operator, on simulated machines.

use raftlab_common::Failure;
use raftlab_core::ServerId;
use raftlab_replica::kv::{Bytes, SESSIONS_MAX};
use raftlab_scenario::Procedure;
use raftlab_sim::Simulation;

use super::Simulated;
use crate::backend::Operator;
use crate::record::Fact;
use crate::record::clusters::Backup;

impl Operator for Simulated {
    fn carry_out(&self, procedure: &Procedure) -> Result<(), Failure> {
        let inner = &mut *self.inner();
        let simulation = &mut inner.simulation;
        match procedure {
            Procedure::SaveBackup(server) => {
                let backup = save_backup(simulation, *server)?;
                self.run.add(Fact::Backup(backup));
            }
            Procedure::Restore(servers) => {
                if !simulation.restore(servers) {
                    return Err(Failure::data("there is no backup: `save-backup` first"));
                }
            }
            Procedure::NewCluster { servers, absent } => simulation.new_cluster(servers, absent),
            Procedure::Relocate(servers) => simulation.relocate(servers),
            // An old machine may have good reasons not to start, so a failure is only noted. If no fault explains it,
            // the simulator reports that by itself.
            Procedure::Boot(server) => {
                if let Err(error) = simulation.start(*server) {
                    self.run.add(Fact::Note(format!("skipped: {error}")));
                }
            }
            Procedure::Halt(server) => _ = simulation.stop(*server),
        }

        // Each cluster has its own journals.
        if procedure.founders().is_some() {
            inner.earlier_journals.push(inner.recorder.take());
        }
        Ok(())
    }
}

/// Takes a backup of a server, and returns it as the record keeps it, with keys and values as text.
fn save_backup(simulation: &mut Simulation, server: ServerId) -> Result<Backup, Failure> {
    // The backup of a stopped server is made by applying the entries in its log. A log does not record the maximum
    // number of sessions, so that uses the default, and could give another store than the servers have if their maximum
    // differs.
    if simulation.spec().sessions_max != SESSIONS_MAX {
        return Err(Failure::usage(
            "a backup needs the sessions of real servers: leave out `--max-sessions`",
        ));
    }
    let backup = simulation.save_backup(server).map_err(|error| {
        Failure::data(format!(
            "the directory of {server} gives no backup: {error}"
        ))
    })?;

    let text = |bytes: &Bytes| String::from_utf8_lossy(&bytes.0).into_owned();
    let values = backup
        .store
        .pairs()
        .map(|(key, pair)| (text(key), text(&pair.value)))
        .collect();
    Ok(Backup {
        server,
        cluster: backup.cluster,
        complete_until_us: backup.complete_until.0,
        values,
    })
}
