//! Whatever a user clicks on the live page, correct servers are never accused, and the run gets a verdict.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raftlab::live::directory;
use raftlab_common::format::enumerated;
use raftlab_common::random::Rng;
use raftlab_runner::judge::{Check, Failover};
use raftlab_runner::{Report, Setup, Verdict, simulate};
use raftlab_scenario::Scenario;

use crate::support::{Lab, in_parallel, page_of};

/// The lines that the page's buttons send. `S` and `T` stand for servers, `N` for a new one, and `V` for a new value.
const BUTTONS: [&str; 17] = [
    "put x V as write-V",
    "put x V as write-V",
    "put x V to S as write-V",
    "get x to S",
    "kill S",
    "start S",
    "start S",
    "isolate S",
    "isolate S\nput x V to S as write-V",
    "partition S | T",
    "heal",
    "slow-disk S 200ms",
    "slow-disk S 2500ms",
    "stall-disk S",
    "move-log S",
    "add N",
    "remove S",
];

/// Returns the clicks of a user, each with the pause before it. Most are about one server, so that they interact.
fn clicks(seed: u64) -> Vec<(Duration, String)> {
    let mut random = Rng::for_walk(seed, 0);
    let favourite = 1 + random.below(3);
    let mut servers = 3;
    let click = |value: u64| {
        let button = random.one_of(&BUTTONS);
        servers += usize::from(button == "add N");
        let first = if random.one_in(3) {
            1 + random.below(servers)
        } else {
            favourite
        };
        let line = button
            .replace('S', &format!("n{first}"))
            .replace('T', &format!("n{}", first % servers + 1))
            .replace('N', &format!("n{servers}"))
            .replace('V', &value.to_string());
        (
            Duration::from_millis(random.one_of(&[0, 30, 300, 1200])),
            line,
        )
    };
    (1..=10).map(click).collect()
}

/// Sends the clicks to the page of a new cluster, presses "Finish", and returns the report. Like a user, it does not wait
/// until the cluster has carried out a click.
fn play(name: &str, clicks: &[(Duration, String)]) -> Report {
    let mut lab = Lab::start(name, &["up"]);
    let (address, token) = page_of(&mut lab);
    let mut connections = Vec::new();
    for (pause, lines) in clicks {
        std::thread::sleep(*pause);
        for line in lines.lines() {
            let mut page = TcpStream::connect(&address).expect("a server");
            let headers = format!(
                "Host: {address}\r\nAuthorization: Bearer {token}\r\nContent-Length: {}",
                line.len()
            );
            write!(page, "POST /api/live HTTP/1.0\r\n{headers}\r\n\r\n{line}").expect("a request");
            connections.push(page);
        }
    }

    lab.run(&["down"]);
    lab.read_until("VERDICT");
    directory::judge(&lab.dir).expect("a run")
}

/// Plays these seeds, and returns how often each reason has kept a run with a confirmed write from passing.
fn play_seeds(seeds: std::ops::Range<u64>) -> BTreeMap<String, u64> {
    let verdicts = in_parallel(seeds, |seed| {
        (seed, play(&format!("clicks-{seed}"), &clicks(seed)).verdict)
    });

    let mut reasons = BTreeMap::new();
    let mut accusations = Vec::new();
    for (seed, verdict) in verdicts {
        if matches!(verdict.verdict, Verdict::Violated | Verdict::Error) {
            accusations.push(format!("seed {seed}: {}", verdict.summary()));
        }
        if verdict.of_check(&Check::ConfirmedWrites).is_some() {
            let failed = verdict.checks.iter().find(|check| !check.is_good());
            let reason = failed.map_or("passed".into(), |failed| failed.check.to_string());
            *reasons.entry(reason).or_default() += 1;
        }
    }
    assert!(
        accusations.is_empty(),
        "{}\n{reasons:?}",
        accusations.join("\n")
    );
    reasons
}

#[test]
#[ignore = "slow"]
fn random_clicks_accuse_no_server() {
    assert!(play_seeds(0..6).contains_key("passed"));
}

#[test]
#[ignore = "takes ten minutes"]
fn most_of_300_runs_with_random_clicks_pass() {
    let mut reasons = play_seeds(1000..1150);

    let is_busy = AtomicBool::new(true);
    let when_busy = std::thread::scope(|scope| {
        for _ in 0..2 * rayon::current_num_threads() {
            scope.spawn(|| {
                while is_busy.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        let played = scope.spawn(|| play_seeds(1150..1300)).join();
        is_busy.store(false, Ordering::Relaxed);
        played.expect("no run is accused")
    });
    for (reason, count) in when_busy {
        *reasons.entry(reason).or_default() += count;
    }

    println!("{reasons:?}");
    assert!(
        10 * reasons["passed"] >= 9 * reasons.values().sum::<u64>(),
        "{reasons:?}"
    );
}

#[test]
#[ignore = "slow"]
fn a_server_that_is_stopped_while_it_starts_needs_no_journal() {
    let lines = [
        "put x 1 as first",
        "stall-disk n2",
        "put x 2 as second",
        "kill n2",
        "start n2",
    ];
    let clicks = lines.map(|line| (Duration::from_millis(300), line.to_string()));
    let verdict = play("stalled-start", &clicks).verdict;
    assert_ne!(verdict.verdict, Verdict::Error, "{}", verdict.summary());
}

/// Returns the changes of leader that faults have caused: the old leader, and the faults.
fn caused_changes(report: &Report) -> Vec<String> {
    let caused = report
        .analysis
        .failovers
        .iter()
        .filter(|failover| !failover.faults.is_empty());
    let describe = |failover: &Failover| {
        let faults = failover
            .faults
            .iter()
            .filter_map(|index| report.record.changes[*index].fault());
        format!("{}: {}", failover.server, enumerated(faults))
    };
    caused.map(describe).collect()
}

/// Plays sessions at the pace of a person, and repeats each in the simulator. Returns those whose leaders then change differently.
fn sessions_that_differ(seeds: std::ops::Range<u64>) -> Vec<String> {
    let differences = in_parallel(seeds, |seed| {
        let paced = clicks(seed)
            .into_iter()
            .map(|(pause, line)| (2 * pause + Duration::from_secs(2), line));
        let mut paced: Vec<_> = paced.collect();
        paced.push((Duration::from_secs(4), String::new()));
        let first = play(&format!("repeated-{seed}"), &paced);

        let script = first.repetition().join("\n");
        let run = simulate(Setup::new(Scenario::parse("repeated", &script).unwrap())).unwrap();
        let again = Report::new(run.record, &run.journals);
        let changes = [&first, &again].map(caused_changes);
        println!("seed {seed}: {}, {changes:?}", again.verdict.verdict);
        let stopped = &again.record.stopped;
        (stopped.is_some() || changes[0] != changes[1])
            .then(|| format!("seed {seed}: {stopped:?} {changes:?}\n{script}"))
    });
    differences.into_iter().flatten().collect()
}

#[test]
#[ignore = "takes two minutes"]
fn most_sessions_repeat_with_the_same_changes_of_leader() {
    let different = sessions_that_differ(2000..2020);
    println!("{}", different.join("\n\n"));
    assert!(different.len() <= 2);
}
