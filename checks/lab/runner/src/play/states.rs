//! Compares held servers with the states that a scenario expects of them.

use std::collections::BTreeMap;

use raftlab_core::ServerId;
use raftlab_scenario::{Expect, Expected};

use crate::cluster::Cluster;
use crate::record::Checked;

/// Checks that a server has this `state`, and that each other running one still has the last state that was expected of it.
pub(super) async fn check(
    cluster: &Cluster,
    expect: &Expect,
    server: ServerId,
    state: &str,
) -> Checked {
    let mut expected = BTreeMap::new();
    for checked in &cluster.run.record().expectations {
        if let Expected::State(server, state) = &checked.expect.what {
            expected.insert(*server, state.clone());
        }
    }
    expected.retain(|server, _| cluster.backend.is_up(*server));
    expected.insert(server, state.into());

    let mut details = Vec::new();
    for (server, state) in expected {
        match cluster.held().settled(server).await {
            Ok(held) if held.state == state => {}
            Ok(held) => details.push(format!("{server} has {}, and not {state}", held.state)),
            Err(failure) => details.push(failure.message),
        }
    }
    Checked {
        expect: expect.clone(),
        holds: details.is_empty(),
        after_ms: 0,
        differs: None,
        details,
    }
}
