//! Tests of the load generator, against a store in memory and against stubs.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftlab_client::client::{Client, Options, Reason, RequestError};
use raftlab_client::load::{Limits, Running, Target, start};
use raftlab_workload::load::{Mix, Plan, Report};
use raftlab_workload::operation::{Action, Operation, Outcome};

use crate::stub::Cluster;

/// Store in memory. Each request yields once, so that clients overlap.
#[derive(Clone, Default)]
struct InMemory {
    store: Arc<Mutex<BTreeMap<String, String>>>,
    /// Interval of failing writes. Every other failure has an unknown outcome.
    fails_every: Option<u64>,
    /// True if no request is ever answered.
    hangs: bool,
    /// Number of requests that all clients have sent.
    begun: Arc<AtomicUsize>,
    writes: u64,
}

impl Target for InMemory {
    async fn operate(&mut self, key: &str, action: &Action) -> Result<Outcome, RequestError> {
        self.begun.fetch_add(1, Ordering::Relaxed);
        tokio::task::yield_now().await;
        if self.hangs {
            std::future::pending::<()>().await;
        }

        let mut store = self.store.lock().unwrap();
        let Action::Put(value) = action else {
            return Ok(Outcome::Read(store.get(key).cloned()));
        };

        self.writes += 1;
        let server = "127.0.0.1:1".parse().unwrap();
        match self.fails_every {
            Some(every) if self.writes.is_multiple_of(2 * every) => {
                Err(RequestError::Unknown(Reason::NoResponse {
                    server,
                    waited: Duration::ZERO,
                }))
            }
            Some(every) if self.writes.is_multiple_of(every) => {
                Err(RequestError::NotDone(Reason::Unreachable {
                    server,
                    error: "refused".into(),
                }))
            }
            _ => {
                store.insert(key.to_string(), value.clone());
                Ok(Outcome::Done)
            }
        }
    }
}

type History = Arc<Mutex<Vec<Operation>>>;

/// 500 operations for each client.
const LIMITS: Limits = Limits {
    warm_up: Duration::ZERO,
    duration: None,
    operations: Some(500),
};

fn plan() -> Plan {
    let mix = Mix::Puts;
    let value_bytes = 40;
    Plan {
        clients: 0..8,
        keys: 10,
        key_prefix: "k",
        reads: (3, 7),
        mix,
        value_bytes,
        rate: None,
        seed: 0xf00,
    }
}

fn started(plan: &Plan, limits: Limits, target: &InMemory) -> (Running, History) {
    let history = History::default();
    let recorder = Arc::clone(&history);
    let record = move |operation: &Operation| recorder.lock().unwrap().push(operation.clone());
    let Ok(running) = start(
        plan,
        limits,
        |_| Ok::<_, Infallible>(target.clone()),
        record,
    );
    (running, history)
}

/// Runs a plan, and returns the report and the history.
async fn recorded(plan: &Plan, limits: Limits, target: &InMemory) -> (Report, Vec<Operation>) {
    let (mut running, history) = started(plan, limits, target);
    let report = running.wait().await;
    let history = std::mem::take(&mut *history.lock().unwrap());
    (report, history)
}

#[tokio::test]
async fn every_operation_is_counted_and_recorded_once() {
    let (report, history) = recorded(&plan(), LIMITS, &InMemory::default()).await;
    assert_eq!(
        (report.done(), report.failed(), history.len()),
        (4000, 0, 4000)
    );
    let reads = history
        .iter()
        .filter(|operation| operation.action == Action::Get)
        .count() as u64;
    assert_eq!(
        (report.reads.count(), report.writes.count()),
        (reads, 4000 - reads)
    );
    assert!(
        (1000..1400).contains(&reads),
        "{reads} of 4000 are not 30 %"
    );
    assert!(report.per_second() > 0.0 && report.writes.percentile_ms(50.0) > 0.0);
    assert!(report.writes.percentile_ms(50.0) <= report.writes.percentile_ms(99.9));
}

#[tokio::test]
async fn every_value_is_written_once_and_only_written_values_are_read() {
    let (_, history) = recorded(&plan(), LIMITS, &InMemory::default()).await;
    let written: Vec<_> = history
        .iter()
        .filter_map(|operation| match &operation.action {
            Action::Put(value) => Some((&operation.key, value)),
            _ => None,
        })
        .collect();
    let values: BTreeSet<_> = written.iter().map(|(_, value)| *value).collect();
    assert_eq!(values.len(), written.len());
    assert!(
        values
            .iter()
            .all(|value| value.len() == 40 && value.starts_with("f00."))
    );

    let keys: BTreeSet<_> = history
        .iter()
        .map(|operation| operation.key.clone())
        .collect();
    assert_eq!(
        keys,
        (0..10).map(|number| format!("k{number:08}")).collect()
    );

    let mut seen = 0;
    for operation in &history {
        if let Outcome::Read(Some(value)) = &operation.outcome {
            assert!(written.contains(&(&operation.key, value)));
            seen += 1;
        }
    }
    assert!(seen > 900, "{seen}");
}

#[tokio::test]
async fn each_client_runs_one_operation_at_a_time() {
    let (_, history) = recorded(&plan(), LIMITS, &InMemory::default()).await;

    for client in 0..8 {
        let operations: Vec<_> = history
            .iter()
            .filter(|operation| operation.client == client)
            .collect();
        assert_eq!(operations.len(), 500);
        assert!(
            operations
                .iter()
                .all(|operation| Some(operation.start_us) <= operation.end_us)
        );
        assert!(
            operations
                .windows(2)
                .all(|two| two[0].end_us <= Some(two[1].start_us))
        );
    }

    let others_between = history
        .windows(2)
        .filter(|two| Some(two[1].start_us) < two[0].end_us)
        .count();
    assert!(
        others_between > 100,
        "the clients do not overlap: {others_between}"
    );
}

#[tokio::test]
async fn the_same_seed_gives_the_same_operations() {
    let operations = async |seed| -> Vec<_> {
        let plan = Plan {
            clients: 0..1,
            seed,
            ..plan()
        };
        let (_, history) = recorded(&plan, LIMITS, &InMemory::default()).await;
        history
            .into_iter()
            .map(|operation| (operation.key, operation.action, operation.outcome))
            .collect()
    };
    assert_eq!(operations(1).await, operations(1).await);
    let keys = async |seed| -> Vec<_> {
        operations(seed)
            .await
            .into_iter()
            .map(|(key, ..)| key)
            .collect()
    };
    assert_ne!(keys(1).await, keys(2).await);
}

#[tokio::test]
async fn errors_are_counted_by_type() {
    // Eight clients send 500 writes each. Every tenth write fails, 400 in all. In turn, the server is unreachable, so
    // that the write has no effect, or silent, so that the outcome is unknown.
    let target = InMemory {
        fails_every: Some(10),
        ..InMemory::default()
    };
    let only_writes = Plan {
        reads: (0, 1),
        ..plan()
    };
    let (report, history) = recorded(&only_writes, LIMITS, &target).await;

    let count = |outcome| {
        history
            .iter()
            .filter(|operation| operation.outcome == outcome)
            .count()
    };
    assert_eq!(
        (
            count(Outcome::Done),
            count(Outcome::Failed),
            count(Outcome::Unknown)
        ),
        (3600, 200, 200)
    );

    assert_eq!(
        report.errors,
        BTreeMap::from([("silent".into(), 200), ("unreachable".into(), 200)])
    );
    assert_eq!(
        report.writes.count(),
        3600,
        "errors are not among the latencies"
    );
}

#[tokio::test]
async fn the_warm_up_is_recorded_but_not_counted() {
    let limits = Limits {
        warm_up: Duration::from_secs(3600),
        ..LIMITS
    };
    let (report, history) = recorded(&plan(), limits, &InMemory::default()).await;
    assert_eq!((report.done(), history.len()), (0, 4000));
}

#[tokio::test]
async fn a_load_ends_after_its_duration() {
    let limits = Limits {
        duration: Some(Duration::from_millis(50)),
        ..Limits::default()
    };
    let (report, _) = recorded(&plan(), limits, &InMemory::default()).await;
    assert!(report.done() > 0 && report.failed() == 0, "{report:?}");
    // The first request of these clients would be due after hours.
    let slow = Plan {
        clients: 0..10_000,
        rate: Some(1),
        ..plan()
    };
    assert_eq!(recorded(&slow, limits, &InMemory::default()).await.1, []);
}

#[tokio::test]
async fn after_a_stop_each_client_completes_its_operation_and_starts_no_other() {
    let target = InMemory::default();
    // A limit ends this test if the stop has no effect.
    let (mut running, history) = started(&plan(), LIMITS, &target);
    while target.begun.load(Ordering::Relaxed) < 8 {
        tokio::task::yield_now().await;
    }
    running.stop();
    let begun = target.begun.load(Ordering::Relaxed);
    assert!(
        history.lock().unwrap().len() < begun,
        "no operation is in progress"
    );
    assert_eq!(running.wait().await.done(), begun as u64);
}

#[tokio::test]
async fn after_a_panic_of_one_client_the_others_record_their_requests() {
    let history = History::default();
    let recorder = Arc::clone(&history);
    let record = move |operation: &Operation| {
        assert_ne!(operation.client, 0, "this panic is intended");
        recorder.lock().unwrap().push(operation.clone());
    };
    let connect = |id| {
        Ok::<_, Infallible>(InMemory {
            hangs: id > 0,
            ..InMemory::default()
        })
    };
    let Ok(mut running) = start(&plan(), LIMITS, connect, record);
    let ended = tokio::spawn(async move { running.wait().await }).await;
    assert!(ended.unwrap_err().is_panic());
    assert_eq!(history.lock().unwrap().len(), 7);
}

#[tokio::test]
async fn after_a_stop_an_unanswered_write_is_unknown_and_an_unanswered_read_has_failed() {
    let target = InMemory {
        hangs: true,
        ..InMemory::default()
    };
    for (reads, outcome) in [((0, 1), Outcome::Unknown), ((1, 0), Outcome::Failed)] {
        let (mut running, history) = started(&Plan { reads, ..plan() }, Limits::default(), &target);
        // Let each client send its first request.
        tokio::task::yield_now().await;
        running.stop();
        assert_eq!(running.wait().await.failed(), 8);
        assert!(
            history
                .lock()
                .unwrap()
                .iter()
                .all(|operation| operation.outcome == outcome)
        );
    }
}

#[test]
fn a_worker_keeps_its_rate_and_sends_no_burst_after_a_slow_response() {
    let plan = Plan {
        clients: 0..2,
        rate: Some(200),
        ..plan()
    };
    let mut worker = plan.workers(0).next().unwrap();
    let first = worker.due_at_us().unwrap();
    let mut next_after = |begins, ends| {
        worker.begin(first + begins);
        assert_eq!(worker.due_at_us(), None);
        worker.end(first + ends, Outcome::Failed, None);
        worker.due_at_us().unwrap() - first
    };
    assert_eq!(
        next_after(900, 2000),
        10_000,
        "a late timer does not lower the rate"
    );
    assert_eq!(next_after(10_000, 95_000), 95_000);
    assert_eq!(next_after(95_000, 96_000), 105_000);
}

#[tokio::test]
async fn the_load_generator_drives_a_cluster() {
    let cluster = Cluster::start(3);
    cluster.state().leader = Some(1);
    let addresses = cluster.addresses();
    let plan = Plan {
        clients: 0..4,
        ..plan()
    };
    let limits = Limits {
        operations: Some(50),
        ..LIMITS
    };
    let connect = |_| Client::new(&addresses, Options::default());
    let report = start(&plan, limits, connect, |_| {}).unwrap().wait().await;
    assert_eq!((report.done(), report.failed()), (200, 0));
    assert_eq!(cluster.state().revision, report.writes.count());
}
