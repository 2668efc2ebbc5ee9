//! Samples of simulated servers, which are made from values, are the same as those of real ones, which are made from text.

use raftlab_core::{ServerId, Time};
use raftlab_replica::telemetry::metrics::page;
use raftlab_runner::monitoring::Sample;
use raftlab_runner::simulated::spec;
use raftlab_sim::{JoinMode, NoObserver, Simulation};

#[test]
fn a_sample_from_values_equals_the_one_from_their_page() {
    let settings = spec::settings(&[]).unwrap();
    let mut simulation =
        Simulation::new(1, settings.spec, settings.durations, Box::new(NoObserver));
    // In alphabetical order, n10 comes before n2.
    let ids = [1, 2, 10].map(ServerId);
    for id in ids {
        simulation.add(id, JoinMode::InitialVoters(ids.to_vec()));
        simulation.start(id).unwrap();
    }

    let mut leader_samples = 0;
    for round in 0..60 {
        let now = Time(round * 123_500);
        assert_eq!(simulation.run(now), None);
        if round == 40 {
            simulation.kill(ids[0]);
            simulation.start(ids[0]).unwrap();
        }

        for server in simulation.servers() {
            let metrics = server.metrics(now).unwrap();
            let from_values = Sample::of_metrics(now.0, &metrics);
            let from_text = Sample::of(now.0, metrics.document(), &page(metrics).unwrap());
            assert_eq!(from_values, from_text);
            leader_samples += usize::from(from_values.is_leader());
        }
    }
    assert!(leader_samples > 0);
}
