//! Single requests at random times: the operations of the API that the clients of a load do not send.

use std::time::Duration;

use raftlab_api::Consistency;
use raftlab_core::ServerId;
use raftlab_workload::operation::Action;

use super::random::Random;
use crate::{Command, KEY_PREFIX, Load, Operate, Target};

/// Longest pause between two requests, in milliseconds.
const PAUSE_MAX_MS: u64 = 6000;

/// Returns requests within `duration`, each with its time. They read the keys of `load`, and name only the initial
/// `servers`.
pub fn draw(
    random: &mut Random,
    duration: Duration,
    servers: u64,
    load: &Load,
) -> Vec<(Duration, Command)> {
    let mut requests = Vec::new();
    let mut time = Duration::ZERO;
    loop {
        time += Duration::from_millis(random.between(1, PAUSE_MAX_MS));
        if time >= duration {
            return requests;
        }

        let key = format!("{KEY_PREFIX}{}", random.below(load.keys.into()));
        let to = Some(Target::Server(ServerId(random.between(1, servers))));
        let read = |consistency, to| {
            Command::Operate(Operate {
                name: key.clone(),
                key,
                action: Action::Get,
                consistency,
                to,
            })
        };
        let request = match random.below(3) {
            0 => read(Consistency::Stale, to),
            1 => read(Consistency::Lease, to),
            // Whichever server answers first.
            _ => read(Consistency::Stale, None),
        };
        requests.push((time, request));
    }
}
