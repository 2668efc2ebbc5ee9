//! Slow disks under load: the clients' timeout, the figures of each phase, and the chart of fsyncs.

use raftlab_runner::record::Fact;
use raftlab_runner::transcript::transcript;

use crate::{judge, run};

#[test]
fn only_patient_clients_complete_requests_on_slow_disks() {
    let slow_phase = |timeout: &str| {
        let script = format!(
            "up 3 --disk-io inline --election-timeout 5s\nload 4 clients reads 0:1 rate 50 {timeout}\nwait 1s\n\
             slow-disk n1 800ms\nslow-disk n2 800ms\nslow-disk n3 800ms\nwait 5s\nphase slow\nwait 20s"
        );
        let [phase] = judge(&run(&script)).analysis.phases.try_into().unwrap();
        phase.requests
    };

    assert_eq!(slow_phase("").done, 0);
    let patient = slow_phase("timeout 15s");
    assert!(
        patient.done > 10 && patient.not_done == 0 && patient.p50_us > Some(800_000),
        "{patient:?}"
    );
}

#[test]
fn each_request_and_each_election_belongs_to_one_phase() {
    let script = "up 3\nload 4 clients rate 100\nphase before\nwait 2s\nphase crash\nkill leader\nwait 5s\n\
                  phase after\nwait 2s\nstop-load\nwait 9s";
    let analysis = judge(&run(script)).analysis;

    let phases = &analysis.phases;
    let figures = phases
        .iter()
        .map(|phase| (phase.span.us() / 1_000_000, phase.leader_changes));
    assert_eq!(figures.collect::<Vec<_>>(), [(2, 0), (5, 1), (2, 0)]);
    let done: u64 = phases.iter().map(|phase| phase.requests.done).sum();
    assert!(
        analysis.clients.done - done <= 4,
        "at most one request of each client ends after `stop-load`"
    );
}

#[test]
fn the_lines_about_clients_count_every_request() {
    let run = run("up 3\nload 4 clients rate 100\nwait 12s\nstop-load");
    let lines = transcript(&run.record).into_iter();
    let texts: Vec<_> = lines
        .filter(|line| line.subject == "clients")
        .map(|line| line.text)
        .collect();

    let counts = run.record.log.iter().filter_map(|entry| match &entry.fact {
        Fact::Second(second) => Some(second.done),
        _ => None,
    });
    let counts: Vec<_> = counts.collect();
    assert_eq!(texts.len(), 3);
    for (text, seconds) in texts.iter().zip(counts.chunks(5)) {
        let done: u64 = seconds.iter().sum();
        assert!(text.contains(&format!(" s: {done} done")), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn the_chart_shows_each_stall_and_falls_after_it() {
    let stall = "stall-disk n2\nwait 3s\nheal\nwait 3s\n";
    let script = format!(
        "up 3\nmove-leader n1\nload 4 clients rate 2000\nwait 1s\n{stall}{stall}stall-disk n2\nwait 3s"
    );
    let curves = judge(&run(&script)).stream().curves;
    let of_n2 = curves
        .iter()
        .find(|curve| curve.chart.contains("fsync") && curve.name == "n2");

    // The last stall is still in progress when the run ends.
    let points = of_n2.unwrap().points.iter();
    let mut is_high: Vec<_> = points.map(|(_, ms)| *ms > Some(1000.0)).collect();
    is_high.dedup();
    assert_eq!(is_high, [false, true, false, true, false, true]);
}

#[test]
fn a_term_that_never_reached_the_disk_is_not_counted() {
    let script = "up 3 --pre-vote false\nmove-leader n1\nwait 1s\nstall-disk n3\nput x 1 to n1\nwait 100ms\ntimeout n2\nwait 500ms\n\
                  kill n3\nheal\nisolate n3\nstart n3\nwait 100ms";
    let servers = judge(&run(script)).replay.unwrap().figures.servers;

    assert_eq!(servers["n2"].terms.last(), Some(&3));
    assert_eq!(servers["n3"].terms.last(), Some(&2));
    assert_eq!(servers["n3"].falls, 0);
}
