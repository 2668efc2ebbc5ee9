//! Benchmarks of explorations. `cargo bench --manifest-path checks/bench/tables/Cargo.toml --bench explorations`.
//!
//! In "raft, few states a row", each row is read only a few times, so most of the time goes into running actors and
//! building rows. At the greater depth it goes into expanding states and the table.

// The macro that defines a benchmark group generates undocumented items.
#![allow(missing_docs)]

#[allow(dead_code)]
#[path = "../../../../model/engine/tests/protocols/mod.rs"]
mod protocols;

use std::time::Duration;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use protocols::{paxos::paxos, raft::raft};
use raftlab_engine::{Mode, System, explore};
use stateright::actor::Network;

fn explored<S: System>(system: &S, mode: Mode, steps: Option<u32>) -> u64 {
    let exploration = explore(system).keep_going().mode(mode);
    let exploration = match steps {
        None => exploration,
        Some(steps) => exploration.max_depth(steps),
    };
    exploration.run().expect("an exploration").progress.states
}

fn explorations(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("explorations");
    group
        .sample_size(10)
        .measurement_time(Duration::from_secs(3));

    let paxos = paxos(2, 3, Network::new_unordered_nonduplicating([]));
    let raft = raft(3, Network::new_unordered_nonduplicating([]));
    let fingerprints = Mode::Fingerprints { seed: 1 };

    group.throughput(Throughput::Elements(16_668));
    group.bench_function("paxos, 2 clients, 3 servers", |bencher| {
        bencher.iter(|| assert_eq!(explored(&paxos, Mode::Exact, None), 16_668));
    });

    group.throughput(Throughput::Elements(5_332));
    group.bench_function("raft, few states a row", |bencher| {
        bencher.iter(|| assert_eq!(explored(&raft, Mode::Exact, Some(5)), 5_332));
    });

    group.throughput(Throughput::Elements(277_096));
    for (name, mode) in [
        ("raft, exact", Mode::Exact),
        ("raft, fingerprints", fingerprints),
    ] {
        group.bench_function(name, |bencher| {
            bencher.iter(|| assert_eq!(explored(&raft, mode, Some(8)), 277_096));
        });
    }

    group.bench_function("raft, symmetric", |bencher| {
        bencher.iter(|| {
            explore(&raft)
                .interchangeable(0..3)
                .keep_going()
                .max_depth(8)
                .run()
                .expect("an exploration")
        });
    });
    group.finish();
}

criterion_group!(benches, explorations);
criterion_main!(benches);
