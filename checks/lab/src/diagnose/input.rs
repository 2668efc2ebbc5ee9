//! Input of a diagnosis: scraped metrics, events, clients' load, logs. Injected faults and the servers' counts of faults are
//! never read, because a production system has neither.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use raftlab_client::client::endpoints;
use raftlab_node::event::EventKind;
use raftlab_observe::{EventLine, Sample, Second, metrics};
use raftlab_units::Failure;

use super::logs::{Kind, Remark};
use super::systems::{self, System};
use crate::run::files::DELETED;
use crate::run::read::{self, FileState};

/// Data for a diagnosis. Samples, events and load are ordered by time.
#[derive(Clone, Debug, Default)]
pub struct Input {
    /// Samples of the servers' metrics.
    pub samples: Vec<Sample>,
    /// Events reported by servers.
    pub events: Vec<EventLine>,
    /// Results of the clients' operations, one entry per second.
    pub load: Vec<Second>,
    /// Log lines that are evidence.
    pub remarks: Vec<Remark>,
    /// The system that the metrics and logs are from.
    pub system: System,
    /// True if the samples have the servers' real terms. Otherwise, each new leadership gets the next number as its
    /// term.
    pub has_terms: bool,
    /// Descriptions of the sources that were read.
    pub read: Vec<String>,
    /// Sources that were missing, and how they would help.
    pub missing: Vec<String>,
}

/// Sources of the input, as the arguments name them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sources {
    /// The directory of a run. If it is set, no other source is read.
    pub run: Option<PathBuf>,
    /// Files with metrics or logs.
    pub files: Vec<PathBuf>,
    /// Addresses of live servers.
    pub servers: Vec<SocketAddr>,
    /// Addresses of Prometheus servers, with the path of a range query.
    pub prometheus: Vec<String>,
}

impl Sources {
    /// Determines the sources from the arguments.
    ///
    /// # Errors
    ///
    /// Returns an error (exit 65) if an argument is neither a file, nor a directory, nor an address.
    pub fn of(words: &[String]) -> Result<Sources, Failure> {
        let mut sources = Sources::default();
        for word in words {
            let path = Path::new(word);
            if path.is_dir() {
                let files = files_in(path)?;
                let is_run = path.join("samples.jsonl").exists()
                    || fs::read_to_string(path.join("metrics.prom")).is_ok_and(|page| !is_foreign(&page));
                if (is_run || files.is_empty()) && words.len() == 1 {
                    return Ok(Sources { run: Some(path.to_path_buf()), ..sources });
                }
                sources.files.extend(files);
            } else if path.is_file() {
                sources.files.push(path.to_path_buf());
            } else if word.contains("/api/v1/query") {
                sources.prometheus.push(word.clone());
            } else if word.starts_with("https://") {
                return Err(Failure::data(format!(
                    "{word}: TLS is not supported. Save the metrics of every server twice, and pass the files: curl --cacert \
                     CA.pem {}/metrics > n1-$(date +%s).prom",
                    word.trim_end_matches('/').trim_end_matches("/metrics")
                )));
            } else if !word.contains(':') {
                return Err(Failure::data(format!(
                    "{word}: not a directory, a file or a server. A server needs its port, as in 10.0.0.1:2379"
                )));
            } else {
                let address = word.trim_end_matches('/').trim_end_matches("/metrics");
                let found = endpoints(address).map_err(|error| {
                    Failure::data(format!("{word}: not a directory, a file or a server: {error}"))
                })?;
                sources.servers.extend(found);
            }
        }
        Ok(sources)
    }
}

/// Returns whether a page has the metrics of another system than raftlab.
fn is_foreign(page: &str) -> bool {
    !page.contains("raftlab_") && systems::sample(0, "", page).is_some()
}

/// Returns the files in a directory, ordered by name.
fn files_in(dir: &Path) -> Result<Vec<PathBuf>, Failure> {
    let entries = fs::read_dir(dir).map_err(|error| Failure::at(dir, &error))?;
    let mut files: Vec<PathBuf> =
        entries.filter_map(|entry| Some(entry.ok()?.path())).filter(|path| path.is_file()).collect();
    files.sort();
    Ok(files)
}

/// Reads a directory. It must contain `samples.jsonl` or `metrics.prom`.
///
/// # Errors
///
/// Returns an error (exit 65) with file and line if a file is missing, empty or damaged.
pub fn directory(dir: &Path) -> Result<Input, Failure> {
    let mut files = Vec::new();
    let mut input = Input { has_terms: true, ..Input::default() };
    if dir.join("samples.jsonl").exists() || !dir.join("metrics.prom").exists() {
        input.samples = read::lines(dir, "samples.jsonl", true, &mut files);
        if input.samples.is_empty() && files.iter().all(FileState::is_whole) {
            return Err(Failure::data(format!(
                "{}: empty, no server was scraped",
                dir.join("samples.jsonl").display()
            )));
        }
    } else {
        let path = dir.join("metrics.prom");
        let text = fs::read_to_string(&path).map_err(|error| Failure::at(&path, &error))?;
        input.samples = together(&path, &text)?;
        input.missing.push("samples.jsonl: metrics of every server, scraped at least once per second".into());
        // The lab explains there why a large run has lost its samples.
        input.missing.extend(std::fs::read_to_string(dir.join(DELETED)));
    }
    for (name, why) in [
        ("events.jsonl", "events of the servers (/events), with exact times"),
        ("load.jsonl", "operations of the clients, by the second"),
    ] {
        if !dir.join(name).exists() {
            input.missing.push(format!("{name}: {why}"));
        } else if name == "events.jsonl" {
            input.events = read::lines(dir, name, false, &mut files);
        } else {
            input.load = read::lines(dir, name, false, &mut files);
        }
    }
    let defects: Vec<&str> = files.iter().flat_map(|file| &file.defects).map(String::as_str).collect();
    if let Some(first) = defects.first() {
        let more =
            if defects.len() > 1 { format!(", and {} more", defects.len() - 1) } else { String::new() };
        return Err(Failure::data(format!("{}/{first}{more}", dir.display())));
    }
    // A production system has no events about injected faults.
    input.events.retain(|event| !matches!(event.event.kind, EventKind::Fault { .. }));
    input.read.push(format!(
        "{} samples, {} events, {} seconds of load in {}",
        input.samples.len(),
        input.events.len(),
        input.load.len(),
        dir.display()
    ));
    logs(dir, &mut input);
    input.order();
    Ok(input)
}

impl Input {
    /// Sorts all lists by time, since several tasks write to one file.
    pub fn order(&mut self) {
        self.samples.sort_by_key(|sample| sample.at_us);
        self.events.sort_by_key(|event| event.at_us);
        self.load.sort_by_key(|load| load.at_us);
        self.remarks.sort_by_key(|remark| remark.at_us);
    }
}

/// Reads the metrics of raftlab's servers, and returns one sample for each server.
///
/// # Errors
///
/// Returns an error (exit 65) if the text is empty, truncated, or of other software.
pub fn together(path: &Path, text: &str) -> Result<Vec<Sample>, Failure> {
    if text.trim().is_empty() {
        return Err(Failure::data(format!("{}: empty", path.display())));
    }
    if !text.trim_end().ends_with("# EOF") {
        let lines = text.lines().count();
        return Err(Failure::data(format!(
            "{}:{lines}: truncated: the last line is not `# EOF`",
            path.display()
        )));
    }
    let pages = metrics::apart(text);
    let samples: Vec<Sample> = pages
        .into_iter()
        .map(|(server, page)| {
            let server = server.or_else(|| own_name(&page)).unwrap_or_else(|| stem(path));
            Sample::of_page(0, server, &page)
        })
        .collect();
    match samples.iter().find(|sample| sample.role.is_none() || sample.term.is_none()) {
        Some(sample) => Err(Failure::data(format!(
            "{}: no raftlab_role or raftlab_term for {}; are these metrics of a raftlab server?",
            path.display(),
            sample.server
        ))),
        None => Ok(samples),
    }
}

/// Returns the name of the raftlab server that a page of metrics is from. The page does not state it, but it is the only member
/// that is not listed as a peer.
fn own_name(page: &str) -> Option<String> {
    let mut members = metrics::values(page, "raftlab_member").filter_map(|(labels, _)| labels.get("server"));
    let is_peer = |name: &&str| {
        metrics::values(page, "raftlab_peer_datagrams_missing_total")
            .any(|(labels, _)| labels.get("to") == Some(name))
    };
    let mut own = members.by_ref().filter(|name| !is_peer(name));
    let name = own.next()?;
    own.next().is_none().then(|| name.to_string())
}

fn stem(path: &Path) -> String {
    path.file_stem().map_or_else(|| "server".into(), |stem| stem.to_string_lossy().into_owned())
}

/// Finds panics and orderly shutdowns in the servers' logs.
fn logs(dir: &Path, input: &mut Input) {
    let mut servers: Vec<String> = input.samples.iter().map(|sample| sample.server.clone()).collect();
    servers.sort();
    servers.dedup();
    let mut found = 0;
    for server in servers {
        let path = dir.join(format!("{server}.log"));
        let Ok(bytes) = fs::read(&path) else { continue };
        found += 1;
        for (at, line) in String::from_utf8_lossy(&bytes).lines().enumerate() {
            if let Some(kind @ (Kind::Panic | Kind::Shutdown)) = Kind::of(line) {
                let (place, says) = (format!("{server}.log:{}", at + 1), line.trim().to_string());
                input.remarks.push(Remark { server: server.clone(), at_us: 0, place, says, kind });
            }
        }
    }
    if found == 0 {
        input
            .missing
            .push("server logs: they show whether a process panicked, was shut down, or was killed".into());
    }
}
