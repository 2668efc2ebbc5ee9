//! Fault injection in a simulation.

use raftlab_api::chaos::Damage;
use raftlab_api::chaos::{Direction, DiskFault, LinkFault};
use raftlab_common::{Failure, micros};
use raftlab_core::{Change, ServerId, Span};
use raftlab_scenario::{DataFault, Injection, Proposal};
use raftlab_sim::{ClientId, ClientRequest, JoinMode, Simulation};

/// Timeout of a membership change whose outcome is ignored.
const PROPOSAL_TIMEOUT: Span = Span(1_000_000);

/// Injects a fault, and returns details for people if there are any. Fails if the fault had no effect.
///
/// The client `operator` requests membership changes and leadership transfers.
pub fn inject(
    simulation: &mut Simulation,
    operator: ClientId,
    injection: &Injection,
) -> Result<Option<String>, Failure> {
    let mut had_effect = true;
    let mut details = None;
    match *injection {
        Injection::Kill(server) => had_effect = simulation.kill(server),
        // A power cut reaches the disk even if the server is not running, so it never counts as having no effect.
        Injection::CutPower(server) => _ = simulation.cut_power(server),
        Injection::Pause(server, duration) => {
            had_effect = simulation.pause(server, Span(micros(duration)));
        }

        Injection::Link(from, to, fault) => set_link(simulation, from, to, fault),
        // A scenario counts the messages in flight from 1, and the simulation from 0.
        Injection::Deliver(from, to, place) => {
            had_effect = simulation.deliver_early(from, to, place - 1);
        }
        Injection::Drop(from, to, place) => had_effect = simulation.lose(from, to, place - 1),

        Injection::Disk(server, fault) => simulation.set_disk(server, fault),
        Injection::FailWrite(server) => simulation.fail_write(server),
        // The only effect of a move in the simulator is that the new disk has no faults. The files stay where they are.
        Injection::MoveLog(server, _) => simulation.set_disk(server, DiskFault::default()),
        Injection::Data(server, DataFault::Rot(damage)) => {
            match simulation.damage_log(server, damage) {
                Some((file, offset)) => details = Some(format!("{file}, byte {offset}")),
                None => had_effect = false,
            }
        }
        Injection::Data(server, DataFault::Wipe) => had_effect = simulation.wipe_disk(server),
        Injection::Data(server, DataFault::Copy) => simulation.copy_disk(server),
        Injection::Data(server, DataFault::Restore) => had_effect = simulation.restore_disk(server),

        Injection::ClockRate(server, percent) => {
            simulation.set_clock(server, parts_per_million(percent));
        }
        Injection::ClockJump(server, ms) => simulation.jump_clock(server, ms.saturating_mul(1000)),
        Injection::Timeout(server) => had_effect = simulation.fire_election_timer(server),

        Injection::Propose(proposal) => propose(simulation, operator, proposal),
        Injection::Heal => simulation.heal(),
    }

    if !had_effect {
        return Err(Failure::data(why_no_effect(injection)));
    }
    Ok(details)
}

/// Sets the faults of a link. A cut is also made or repaired at the receiver, so that messages which are already on their
/// way are lost, as they are between real processes.
fn set_link(simulation: &mut Simulation, from: ServerId, to: ServerId, fault: LinkFault) {
    simulation.set_link(from, to, fault);
    if let Some(receiver) = simulation.server(to) {
        let only_cut = LinkFault {
            cut: fault.cut,
            ..LinkFault::default()
        };
        receiver.links.set(from, Direction::In, only_cut);
    }
}

/// Returns the request for a proposal.
pub fn change_request(proposal: Proposal) -> ClientRequest {
    match proposal {
        Proposal::Add(server) => ClientRequest::Change(Change::AddLearner(server)),
        Proposal::Promote(server) => ClientRequest::Change(Change::Promote(server)),
        Proposal::Demote(server) => ClientRequest::Change(Change::Demote(server)),
        Proposal::Remove(server) => ClientRequest::Change(Change::Remove(server)),
        Proposal::ForceRemove(server) => ClientRequest::ForceRemoval(server),
        Proposal::MoveLeader(server) => ClientRequest::Transfer(server),
    }
}

/// Sends a proposal, without waiting for the response. A server that is to be added is started first.
fn propose(simulation: &mut Simulation, operator: ClientId, proposal: Proposal) {
    if let Proposal::Add(server) = proposal {
        if simulation.server(server).is_none() {
            simulation.add(server, JoinMode::Joining);
        }
        // Adding the server is proposed even if it fails to start.
        let _ = simulation.start(server);
    }
    simulation.request_with_timeout(operator, change_request(proposal), PROPOSAL_TIMEOUT);
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "at most 10,000 percent"
)]
fn parts_per_million(percent: f64) -> u64 {
    (percent.max(0.0) * 10_000.0).round() as u64
}

fn why_no_effect(injection: &Injection) -> String {
    match injection {
        Injection::Deliver(from, to, place) | Injection::Drop(from, to, place) => {
            let messages = if *place == 1 {
                "no message".into()
            } else {
                format!("fewer than {place} messages")
            };
            format!(
                "{messages} in flight from {from} to {to}: change the `wait` before this line, or keep messages in \
                 flight for longer with `link {from} {to} delay 300ms`"
            )
        }
        Injection::Data(server, DataFault::Restore) => {
            format!("there is no copy: `copy-disk {server}` first")
        }
        Injection::Data(server, DataFault::Rot(Damage::Snapshot)) => {
            format!("{server} has no snapshot yet: write more, or lower `--snapshot-count`")
        }
        Injection::Timeout(server) => format!("the election timer of {server} is not running"),
        Injection::Kill(_)
        | Injection::CutPower(_)
        | Injection::Pause(..)
        | Injection::Link(..)
        | Injection::Disk(..)
        | Injection::FailWrite(_)
        | Injection::ClockRate(..)
        | Injection::ClockJump(..)
        | Injection::MoveLog(..)
        | Injection::Data(..)
        | Injection::Propose(_)
        | Injection::Heal => {
            "this fault had no effect: the server is not running, or has no log yet".to_string()
        }
    }
}
