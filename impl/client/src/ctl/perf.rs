//! `ctl check perf`: throughput and latency.

use std::net::SocketAddr;
use std::time::Duration;

use raftlab_units::format::latency;
use serde::Serialize;

use super::args::{Common, OperationArg, PerfArgs};
use super::failure::Failure;
use super::output::Output;
use crate::client::{self, Client, Options, Server, endpoints};
use crate::load::{self, Limits, Mix, Plan, Report};

/// Number of clients that write the keys before reads are measured.
const FILLERS: u64 = 16;

#[derive(Serialize)]
struct Perf {
    rows: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    operation: String,
    clients: u16,
    per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
    p999_ms: f64,
    max_ms: f64,
    failed: u64,
}

/// Measures each operation with each number of clients, and prints a table.
pub async fn perf(args: &PerfArgs, common: &Common, output: &Output) -> Result<(), Failure> {
    let servers = endpoints(&common.endpoints)?;
    let options = super::options(common, !args.session.no_session);
    let seed = args.seed.unwrap_or_else(|| super::random_seed() >> 32);
    output.note(&format!("seed {seed}"));
    let reads = read_mode(&servers, common.timeout).await?;
    if args.operation.contains(&OperationArg::Get) {
        fill(args, &servers, &options).await?;
    }
    let mut rows = Vec::new();
    for operation in &args.operation {
        for clients in &args.clients {
            // Each row has its own seed, so that no value is written twice.
            let row_seed = seed.wrapping_add(rows.len() as u64);
            let plan = plan(args, *operation, *clients, row_seed);
            let limits = Limits { warm_up: args.warm_up, duration: Some(args.seconds), operations: None };
            let connect = |id| {
                Client::new(&servers, Options { seed: options.seed.wrapping_add(id), ..options.clone() })
            };
            let report = load::start(&plan, limits, connect, |_| {})?.wait().await;
            let name = match operation {
                OperationArg::Put => "put".to_string(),
                OperationArg::Get => format!("get-{reads}"),
            };
            rows.push(row(name, *clients, *operation, &report, output)?);
        }
    }
    let columns = ["operation", "clients", "per second", "p50", "p99", "p99.9", "max", "failed"];
    let printed: Vec<_> = rows.iter().map(printed).collect();
    output.rows("raftlab-perf/1", Perf { rows }, &columns, &printed)
}

fn plan(args: &PerfArgs, operation: OperationArg, clients: u16, seed: u64) -> Plan {
    Plan {
        clients: 0..clients.into(),
        keys: args.keys,
        key_prefix: "k",
        reads: if operation == OperationArg::Get { (1, 0) } else { (0, 1) },
        mix: Mix::Puts { value_bytes: args.value_bytes },
        rate: None,
        seed,
    }
}

/// Returns the read mode of the servers, from the first one that responds.
async fn read_mode(servers: &[SocketAddr], timeout: Duration) -> Result<String, Failure> {
    let mut failure = None;
    for server in servers {
        match Server::new(*server, timeout).status().await {
            Ok(status) => return Ok(status.read_mode),
            Err(reason) => failure = Some(reason.into()),
        }
    }
    Err(failure.unwrap_or_else(|| client::EndpointError::Empty.into()))
}

/// Writes a value to every key, so that every read finds one.
async fn fill(args: &PerfArgs, servers: &[SocketAddr], options: &Options) -> Result<(), Failure> {
    let (keys, value) = (args.keys, ".".repeat(args.value_bytes));
    let mut fillers = tokio::task::JoinSet::new();
    for first in 0..FILLERS.min(keys) {
        let mut client = Client::new(servers, options.clone())?;
        let (value, plan) = (value.clone(), plan(args, OperationArg::Put, 1, 0));
        fillers.spawn(async move {
            for number in (first..keys).step_by(usize::try_from(FILLERS).unwrap_or(1)) {
                client.put(&plan.key(number), &value).await?;
            }
            Ok::<_, client::Failure>(())
        });
    }
    while let Some(filled) = fillers.join_next().await {
        match filled {
            Ok(filled) => filled?,
            Err(panicked) => std::panic::resume_unwind(panicked.into_panic()),
        }
    }
    Ok(())
}

/// Returns the results of one measurement. A measurement without a successful operation is an error.
fn row(
    operation: String,
    clients: u16,
    which: OperationArg,
    report: &Report,
    output: &Output,
) -> Result<Row, Failure> {
    let latencies = if which == OperationArg::Get { &report.reads } else { &report.writes };
    let kinds: Vec<_> = report.errors.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
    if !kinds.is_empty() {
        output.note(&format!("{operation} with {clients} clients, errors: {}", kinds.join(", ")));
    }
    if latencies.count() == 0 {
        let why = if kinds.is_empty() { "no request finished in time".into() } else { kinds.join(", ") };
        return Err(Failure::Later(format!("no {operation} by {clients} clients succeeded: {why}")));
    }
    Ok(Row {
        operation,
        clients,
        per_second: rounded(report.per_second(), 10.0),
        p50_ms: latencies.percentile_ms(50.0),
        p99_ms: latencies.percentile_ms(99.0),
        p999_ms: latencies.percentile_ms(99.9),
        max_ms: latencies.percentile_ms(100.0),
        failed: report.failed(),
    })
}

fn rounded(number: f64, to: f64) -> f64 {
    (number * to).round() / to
}

fn printed(row: &Row) -> Vec<String> {
    let ms = |ms: f64| latency(ms * 1e3);
    vec![
        row.operation.clone(),
        row.clients.to_string(),
        format!("{:.0}", row.per_second),
        ms(row.p50_ms),
        ms(row.p99_ms),
        ms(row.p999_ms),
        ms(row.max_ms),
        row.failed.to_string(),
    ]
}
