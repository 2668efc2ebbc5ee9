//! Generates scenarios, and checks a report against the record of its run. It knows nothing of the analysis.

use raftlab_api::role::{Role, RoleReason};
use raftlab_common::random::Rng;
use raftlab_runner::judge::Failover;
use raftlab_runner::record::Change;
use raftlab_runner::{Record, Report};
use raftlab_scenario::Fault;
use raftlab_workload::operation::{Action, Operation};

const SECOND: u64 = 1_000_000;

/// Time without a confirmed write after which a report must have an outage: five election timeouts.
const NOTICED_AFTER: u64 = 5 * SECOND;

/// Time by which an outage may follow the end of its cause, such as the election that a returning server starts.
const AFTERMATH: u64 = 3 * SECOND;

/// `S`, `T` and `U` stand for three different servers, and `N` for a new one.
const HARMFUL: [&str; 27] = [
    "kill S",
    "kill S",
    "stop S",
    "cut-power S",
    "cut-power all",
    "pause S 1500ms",
    "pause S 7s",
    "isolate S",
    "partition S | T",
    "partition S | T,U",
    "partition S | T,U one-way",
    "partition T,U | S one-way",
    "link S T drop 80%",
    "link S T delay 900ms jitter 400ms",
    "slow-disk S 2500ms",
    "slow-disk S 600ms jitter 1s",
    "stall-disk S",
    "fail-write S",
    "move-log S",
    "skew S 2%",
    "skew S 3000%",
    "jump S -6s",
    "jump S +5s",
    "timeout S",
    "propose move-leader S",
    "propose remove S",
    "propose add N\nwait 1s\ntry propose promote N",
];

/// Faults that no cluster notices.
const HARMLESS: [&str; 8] = [
    "skew S 105%",
    "jump S +30ms",
    "pause S 20ms",
    "slow-disk S 10ms",
    "link S T delay 10ms jitter 5ms",
    "link S T drop 2%",
    "link S T duplicate 20%",
    "copy-disk S",
];

/// Returns a scenario with this many episodes. Each has a few faults, and most end with a repair.
pub fn scenario(seed: u64, episodes: usize) -> String {
    let mut random = Rng::for_walk(seed, 0);
    let servers = random.one_of(&[3, 3, 5]);
    let flags = random.one_of(&[
        "",
        "",
        "--pre-vote false",
        "--check-quorum false",
        "--disk-io inline",
    ]);
    let load = random.one_of(&[
        "load 3 clients rate 30",
        "load 2 clients reads 0:1 rate 20",
        "put x 1",
    ]);
    let mut lines = vec![format!(
        "up {servers} {flags}\nseed {seed}\nmove-leader n1\n{load}\nwait 2s"
    )];

    let mut added = servers;
    for _ in 0..episodes {
        for _ in 0..=random.below(4) {
            let kinds: &[&str] = if random.one_in(4) {
                &HARMLESS
            } else {
                &HARMFUL
            };
            let mut fault = random.one_of(kinds).to_string();
            // The first leader is hit more often than the others.
            let first = if random.one_in(3) {
                0
            } else {
                random.below(servers)
            };
            for (offset, name) in ['S', 'T', 'U'].into_iter().enumerate() {
                fault = fault.replace(name, &format!("n{}", 1 + (first + offset) % servers));
            }
            added += usize::from(fault.contains('N'));
            let pause_ms = random.one_of(&[0, 0, 150, 700, 2500]);
            lines.push(format!(
                "try {}\nwait {pause_ms}ms",
                fault.replace('N', &format!("n{added}"))
            ));
        }
        lines.push(format!("wait {}s", random.one_of(&[2, 4, 8])));
        if !random.one_in(4) {
            lines.push("try heal\ntry start all\nwait 5s".into());
        }
    }
    lines.join("\n")
}

/// Returns each statement about a change of leader that the record contradicts.
fn false_failovers(report: &Report) -> Vec<String> {
    let Report {
        record, analysis, ..
    } = report;
    let mut found = Vec::new();
    for failover in &analysis.failovers {
        let next = &failover.next;
        let mut note = |what: String| found.push(format!("{what}: {failover:?}"));
        for index in &failover.faults {
            let led = analysis
                .timeline
                .leaderships
                .iter()
                .find(|led| led.term == failover.term)
                .unwrap();
            wrong_blame(record, *index, (led.span.from_us, next.span.from_us))
                .into_iter()
                .for_each(&mut note);
        }
        let mut events = record.monitoring.events.iter().map(|line| &line.event);
        let is_planned = events.any(|event| {
            let has_won = event.server == next.server
                && event.term == next.term
                && event.role() == Some(Role::Candidate);
            let is_removed =
                event.server == failover.server && event.role_reason() == Some(RoleReason::Removed);
            (has_won && event.is_transfer()) || is_removed
        });
        if failover.is_planned && !is_planned {
            note("nothing is planned".into());
        }
    }
    found
}

/// Returns each statement of a report that its own record contradicts.
pub fn falsehoods(report: &Report) -> Vec<String> {
    let Report {
        record, analysis, ..
    } = report;
    let quorums = analysis.quorums(record);
    let is_green = |at_us: u64| {
        let quorum = quorums
            .iter()
            .rfind(|quorum| quorum.from <= record.since_start(at_us));
        quorum.is_some_and(|quorum| quorum.leader.is_some() || quorum.tolerates.is_some())
    };
    let writes: Vec<_> = record
        .history
        .iter()
        .filter(|operation| operation.action != Action::Get)
        .collect();
    let confirmed: Vec<_> = writes.iter().filter(|write| write.is_done()).collect();
    let mut found = Vec::new();

    for outage in &analysis.outages {
        let (from, until) = (outage.span.from_us, outage.span.until_us);
        let mut note = |what: String| {
            found.push(format!(
                "{what}: at {} s, {}",
                record.seconds(from),
                outage.describe(record)
            ));
        };
        if confirmed
            .iter()
            .any(|write| from < write.start_us && write.end_us < Some(until))
        {
            note("a write is sent and confirmed".into());
        }
        if (from..until).step_by(10_000).any(is_green) {
            note("the quorum is green".into());
        }
        for index in outage.cause.iter().flat_map(|cause| &cause.faults) {
            wrong_blame(record, *index, (from, until))
                .into_iter()
                .for_each(&mut note);
        }
        let is_planned =
            |failover: &Failover| failover.is_planned && failover.next.span.from_us >= from;
        if outage.why.contains("planned") && !analysis.failovers.iter().any(is_planned) {
            note("nothing is planned".into());
        }
    }

    found.extend(false_failovers(report));

    // Between two confirmations, or after the last one.
    let mut moments: Vec<_> = confirmed.iter().filter_map(|write| write.end_us).collect();
    moments.sort_unstable();
    let is_tried = |at_us: u64| {
        let is_waiting = |write: &&Operation| {
            write.start_us <= at_us && write.end_us.or(write.gave_up_us) > Some(at_us)
        };
        writes.iter().any(is_waiting)
    };
    for (from, until) in moments
        .iter()
        .zip(moments.iter().skip(1).chain([&record.stopping_us()]))
    {
        let mut middle = (from + SECOND..until.saturating_sub(SECOND)).step_by(100_000);
        let is_seen = record.gaps.is_empty()
            && until.saturating_sub(*from) > NOTICED_AFTER
            && middle.clone().all(is_tried);
        if is_seen
            && middle.any(|at_us| {
                analysis
                    .outages
                    .iter()
                    .all(|outage| !outage.span.covers(at_us))
            })
        {
            found.push(format!(
                "no outage after {} s, although no write is confirmed",
                record.seconds(*from)
            ));
        }
    }

    // A cluster is healthy before its first fault, and while one leader confirms ten writes within a second.
    let first_wait = record.steps.get(4);
    let steady = moments
        .windows(10)
        .filter(|ten| ten[9] - ten[0] < SECOND)
        .map(|ten| ten[4].midpoint(ten[5]));
    let has_one_leader = |at_us: &u64| {
        let mut events = record.monitoring.events.iter();
        !events.any(|line| line.event.role().is_some() && line.at_us.abs_diff(*at_us) < SECOND)
            && record
                .changes
                .iter()
                .all(|change| change.at_us.abs_diff(*at_us) > SECOND)
    };
    let healthy = first_wait
        .map(|wait| wait.from_us + SECOND)
        .into_iter()
        .chain(steady.step_by(20).filter(has_one_leader));
    found.extend(
        healthy
            .filter(|at_us| !is_green(*at_us))
            .map(|at_us| format!("not green at {} s", record.seconds(at_us))),
    );
    found
}

/// Says what is wrong with blaming the change with this `index` for a period, if anything is.
fn wrong_blame(record: &Record, index: usize, (from, until): (u64, u64)) -> Option<String> {
    let change = &record.changes[index];
    let text = change.to_string();
    let shape = |text: &str| {
        text.split(' ')
            .filter(|word| !["S", "T"].contains(word) && !word.starts_with('n'))
            .collect::<String>()
    };
    if HARMLESS
        .iter()
        .any(|harmless| shape(harmless) == shape(&text))
    {
        return Some(format!("`{text}` is harmless"));
    }

    let next = |ends: &dyn Fn(&Change) -> bool| {
        record.changes[index + 1..]
            .iter()
            .find(|later| ends(later))
            .map_or(u64::MAX, |later| later.at_us)
    };
    let ended_us = match change.fault() {
        Some(Fault::Pause { duration, .. }) => change.at_us + raftlab_common::micros(*duration),
        Some(Fault::Jump { ms, .. }) => change.at_us + 1000 * ms.min(&0).unsigned_abs(),
        Some(Fault::Timeout(_) | Fault::Propose(_)) => change.at_us,
        Some(
            Fault::Link { .. }
            | Fault::Partition { .. }
            | Fault::Isolate(_)
            | Fault::Disk { .. }
            | Fault::Skew { .. },
        ) => next(&|later| later.fault() == Some(&Fault::Heal)),
        _ => next(&|later| later.server == change.server && later.is_start()),
    };
    // A log moves only after its server has stopped, which can take a second.
    let mut earlier = record.changes[..index].iter();
    let stop = earlier.rfind(|earlier| earlier.server == change.server);
    let began_us = match (change.fault(), stop) {
        (Some(Fault::MoveLog { .. }), Some(stop)) => stop.at_us,
        _ => change.at_us,
    };
    (began_us > until || ended_us.saturating_add(AFTERMATH) < from)
        .then(|| format!("`{text}` is not in effect"))
}
