//! Fuzz tests of input from the network and from disk. `impl/testing/src/fuzz.rs` says how to run them.

mod body;
mod datagram;
mod log;
mod store;

use raftlab_testing::fuzz_target;

fuzz_target!(datagram, 20_000, ["accepted datagrams" 1000, "authenticated datagrams with invalid content" 300,
    "steps of a follower" 4000, "steps of a pre-candidate" 1000, "steps of a candidate" 1000, "steps of a leader" 2000,
    "committed entries" 100, "installed snapshots" 250]);
fuzz_target!(log, 4_000, ["opened" 200, "opened, without a torn record" 40, "rejected as damaged" 200,
    "rejected as inconsistent" 100, "rejected as incomplete" 30, "rejected as another server's log" 30]);
fuzz_target!(body, 20_000, ["JSON" 120, "bodies" 60, "requests to the store" 10, "fault requests" 8,
    "membership requests" 4, "lists of servers" 3]);
fuzz_target!(store, 20_000, ["commands" 40, "snapshots" 50, "invalid commands" 200, "invalid snapshots" 200]);
