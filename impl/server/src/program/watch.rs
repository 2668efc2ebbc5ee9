//! A thread that prepares for the worst: it saves the other servers' addresses, and notices a lost majority.

use std::thread;
use std::time::Duration;

use raftlab_core::{LogId, ServerId, Span, Standing};
use raftlab_replica::peers::AddressBook;
use tracing::warn;

use super::flags::LogFormat;
use super::remedy::{LostMajority, Remedies};
use crate::process::Handle;

/// Time between two looks at the server.
const INTERVAL: Duration = Duration::from_millis(100);

/// Number of election timeouts without a datagram after which a member counts as silent.
const SILENCE_TIMEOUTS: u64 = 2;

/// Number of election timeouts for which the majority must then stay silent, before the recovery is logged.
const PATIENCE_TIMEOUTS: u64 = 3;

/// Starts the thread. It ends with the server, or with its removal: a recovery from an outdated log would lose data.
pub fn spawn(server: Handle, remedies: Remedies, log_format: LogFormat) {
    if remedies.was_removed() {
        warn!("this server was removed from its cluster, and can be stopped");
    } else {
        thread::spawn(move || watch(&server, &remedies, log_format));
    }
}

/// Watches the server until it stops or is removed. Saves the addresses of its peers when they change, and logs the
/// steps for recovery if a majority stays silent for too long.
fn watch(server: &Handle, remedies: &Remedies, log_format: LogFormat) {
    let patience = Duration::from_micros(server.status().timing.election().0 * PATIENCE_TIMEOUTS);
    let mut saved = AddressBook::default();
    // How long the majority has been missing. This adds up rounds of the loop instead of reading a clock, so that a
    // pause of the whole process does not count.
    let mut waited = Duration::ZERO;
    let mut reported = None;

    while !server.shared().is_stopping() {
        if server.status().is_removed {
            remedies.save_removal();
            return;
        }

        let addresses = server.address_book();
        if addresses != saved {
            remedies.save_addresses(&addresses);
            saved = addresses;
        }

        match lost_majority(server) {
            None => {
                waited = Duration::ZERO;
                reported = None;
            }
            Some(_) if waited < patience => waited += INTERVAL,
            Some(lost) if reported.as_ref() != Some(&lost) => {
                let recovery = remedies.recovery(&lost, &saved);
                match log_format {
                    LogFormat::Text => warn!("{recovery}"),
                    LogFormat::Json => warn!("{}", remedies.move_to_file(recovery)),
                }
                reported = Some(lost);
            }
            Some(_) => {}
        }
        thread::sleep(INTERVAL);
    }
}

/// Returns which voters are silent, and which survivor has the latest log, if this server no longer hears a majority of
/// the voters. Returns `None` if it does, or if the cluster has never run.
fn lost_majority(server: &Handle) -> Option<LostMajority> {
    let status = server.status();
    // Without a founding id, the cluster has never run, and has nothing to recover.
    server.founding_id()?;

    let mut heard = server.heard_from(Span(status.timing.election().0 * SILENCE_TIMEOUTS));
    let own_last = LogId::new(status.last_term, status.last);
    heard.insert(status.server, own_last);

    let is_voter = |member: &ServerId| status.membership.standing(*member) == Standing::Voter;
    let voters: Vec<ServerId> = status.membership.servers().filter(is_voter).collect();
    let silent: Vec<ServerId> = voters
        .iter()
        .copied()
        .filter(|voter| !heard.contains_key(voter))
        .collect();
    let hears_majority = 2 * silent.len() < voters.len();
    if voters.is_empty() || hears_majority {
        return None;
    }

    // If several servers have the latest log, choose the lowest name, so that all survivors point to the same server.
    let latest = heard.values().copied().max()?;
    let (best, _) = heard.into_iter().find(|(_, last)| *last == latest)?;
    Some(LostMajority {
        voters,
        silent,
        best,
    })
}
