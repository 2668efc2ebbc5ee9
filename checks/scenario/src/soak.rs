//! Soak tests: scenarios of random faults under load.
//!
//! After each episode of faults, the cluster must have a leader and answer clients again, or the scenario fails there.
//! At the end, the journals and the clients' history show the rest: no acknowledged write was lost, and no read was
//! stale.

use std::time::Duration;

use raftlab_core::NodeId;

use super::script::Script;
use super::{Command, Expected, Fault, Faults, Load, Member, Proposal, Random, Scenario, Target};

/// Interval between two checks that all servers have caught up.
const CATCHES_UP_EVERY: Duration = Duration::from_secs(60);

/// Maximum pause between two faults, in milliseconds.
const PAUSE_MS: u64 = 1500;

/// Returns a scenario of random faults that takes about `lasts`.
pub fn soak(seed: u64, lasts: Duration, servers: u64, load: Load) -> Scenario {
    let mut faults = Faults::new(Random::new(seed), servers, false).without_rot();
    let mut script = Script::new(servers, Vec::new(), load);
    let mut caught_up = Duration::ZERO;
    while script.at() < lasts {
        faults.episode(PAUSE_MS);
        for (at, fault) in faults.take() {
            script.wait_until(at);
            add(&mut script, fault, servers);
        }
        // Half of all episodes leave their faults in force.
        faults.wait(1000, 4000);
        script.wait_until(faults.at());
        script.recover();
        if script.at() > caught_up + CATCHES_UP_EVERY {
            script.expect(Expected::AllCaughtUp);
            caught_up = script.at();
        }
    }
    script.end("soak", format!("Random faults for about {} s, from seed {seed}.", lasts.as_secs()))
}

/// Adds a fault. If it needs the simulator or might have no effect, adds a similar one instead. Servers that join are
/// removed later, and the original ones stay, so the cluster does not grow or shrink over time.
fn add(script: &mut Script, fault: Fault, servers: u64) {
    match fault {
        Fault::CutPower(Some(server)) | Fault::FailWrite(server) => script.attempt(Fault::Kill(server)),
        Fault::CutPower(None) => {
            (1..=servers).for_each(|server| script.attempt(Fault::Kill(Target::Server(NodeId(server)))));
        }
        Fault::Propose(Proposal::Add(server)) => {
            script.add(Command::Member(Member::Add(server)));
            script.expect(Expected::RequestSucceeds);
            script.add(Command::Member(Member::Remove(Target::Server(server))));
        }
        Fault::Propose(Proposal::Promote(_) | Proposal::Remove(_)) => {}
        // Use a link of the leader: followers send each other nothing, so a fault between them would never fire.
        Fault::Link { fault, .. } => {
            let (from, to) = (Target::Leader, Target::Follower);
            script.attempt(Fault::Link { from, to, fault, is_one_way: false });
        }
        fault => script.attempt(fault),
    }
}
