//! Measures the speed of the simulator: simulated seconds per second on one core, with three servers and 100 requests/s.

mod support;

use std::sync::Arc;
use std::time::Instant;

use raftlab_core::Time;
use raftlab_replica::kv::Operation;
use raftlab_sim::{ClientRequest, NoBugs};

fn main() {
    let mut simulation = support::start_cluster(1, 3, support::spec(), Arc::new(NoBugs));
    support::elect_leader(&mut simulation);
    let seconds = 200;
    let began = Instant::now();
    let start = simulation.now();
    let clients: Vec<_> = (0..8).map(|_| simulation.client(None)).collect();

    // Every 10 ms, the next client in turn sends a request.
    let mut done = 0;
    for tick in 0..seconds * 100 {
        let client = clients[usize::try_from(tick % 8).unwrap()];
        if !simulation.is_busy(client) {
            simulation.request(client, request(tick));
        }
        while simulation.run(Time(start.0 + tick * 10_000)).is_some() {
            done += 1;
        }
    }

    let took = began.elapsed().as_secs_f64();
    println!(
        "simulated {seconds} s in {took:.3} s: {} events, {done} responses, {:.0} times real time",
        simulation.events(),
        f64::from(u32::try_from(seconds).unwrap()) / took
    );
}

/// Returns reads and writes in turn, on 16 keys.
fn request(tick: u64) -> ClientRequest {
    let key = (tick % 16).to_string().as_str().into();
    if tick.is_multiple_of(2) {
        return ClientRequest::Get(key);
    }
    let value = tick.to_string().as_str().into();
    ClientRequest::Execute(Operation::Put { key, value })
}
