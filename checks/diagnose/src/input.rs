//! The input of a diagnosis, and its sources: recorded monitoring, files, running servers, and Prometheus.

mod identify;
pub mod logs;
mod prometheus;
mod scrape;

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use fs_err as fs;
use raftlab_client::client::endpoints;
use raftlab_observe::metrics::Page;
use raftlab_observe::{EventLine, Monitoring, Role, Sample, Second, System};
use raftlab_units::{Failure, micros};

use self::logs::{Log, LogLine};

/// Name of a file that holds a [`Monitoring`] as JSON.
pub const MONITORING: &str = "monitoring.json";

/// Command that saves a page of metrics, for messages.
const SAVE: &str = "curl -s http://SERVER:2379/metrics > n1-$(date +%s).prom";

/// Metrics and logs of a cluster.
#[derive(Debug, Default)]
pub struct Input {
    pub(crate) samples: Vec<Sample>,
    pub(crate) role_changes: Vec<RoleChange>,
    pub(crate) load: Vec<Second>,
    /// Logs that are not matched with their servers yet.
    logs: Vec<Log>,
    /// Lines of all logs that are evidence.
    pub(crate) lines: Vec<LogLine>,
    pub(crate) system: System,
    pub(crate) terms: Terms,
    /// Descriptions of the sources that were read.
    pub(crate) read: Vec<String>,
    /// Sources that were missing, and how they would help.
    pub(crate) missing: Vec<String>,
}

/// A change of a server's role or term, from its events or its log.
#[derive(Clone, Debug)]
pub struct RoleChange {
    pub at_us: u64,
    pub server: String,
    pub role: Role,
    pub term: u64,
    /// True if the server starts an election because its leader asked it to.
    pub is_transfer: bool,
}

/// The source of the terms in the samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Terms {
    /// The servers report them.
    #[default]
    Reported,
    /// The logs have them.
    Logged,
    /// No source has them. Each new leadership gets the next number as its term.
    Counted,
}

impl Input {
    /// Takes what monitoring has recorded. Of its events only changes of role are read, so those about injected faults
    /// have no effect.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no sample, or if one is incomplete.
    pub fn recorded(Monitoring { samples, events, load }: Monitoring) -> Result<Input, Failure> {
        let is_incomplete = |sample: &Sample| sample.reachable && sample.role.zip(sample.term).is_none();
        if samples.is_empty() || samples.iter().any(is_incomplete) {
            return Err(Failure::data("no server was scraped, or a sample lacks its role or term"));
        }
        let change = |line: &EventLine| {
            let (at_us, server, term) = (line.at_us, line.event.server.clone(), line.event.term);
            Some(RoleChange { at_us, server, role: line.role()?, term, is_transfer: line.is_transfer() })
        };
        let role_changes: Vec<RoleChange> = events.iter().filter_map(change).collect();
        let read = vec![format!("{} samples, {} seconds of load", samples.len(), load.len())];
        Ok(Input { samples, role_changes, load, read, ..Input::default() })
    }

    /// Adds the logs of the scraped servers from a directory, as far as they are there: `n1.log` and so on.
    #[must_use]
    pub fn with_logs(mut self, dir: &Path) -> Input {
        for server in self.servers() {
            let file = format!("{server}.log");
            let text = fs::read(dir.join(&file));
            self.logs.extend(text.map(|text| Log::parse(&file, &server, &String::from_utf8_lossy(&text))));
        }
        self
    }

    /// Reads files, directories, Prometheus servers, and running servers as `host:port`, which it scrapes for `watch`.
    /// A directory with the file [`MONITORING`] is a recording, and must be the only source. `progress` is told of waits.
    ///
    /// # Errors
    ///
    /// Returns an error if a source is unknown or damaged, or if no server answers.
    pub fn gather(sources: &[String], watch: Duration, progress: impl Fn(&str)) -> Result<Input, Failure> {
        let (mut files, mut servers, mut queries) = (Vec::new(), Vec::new(), Vec::new());
        for source in sources {
            let (path, address) =
                (Path::new(source), source.trim_end_matches('/').trim_end_matches("/metrics"));
            let unknown =
                |why: &str| Failure::data(format!("{source}: not a directory, a file or a server: {why}"));
            if path.join(MONITORING).is_file() && sources.len() == 1 {
                let file = path.join(MONITORING);
                let damaged = |error| Failure::data(format!("{}: {error}", file.display()));
                let monitoring = serde_json::from_slice(&fs::read(&file)?).map_err(damaged)?;
                return Ok(Input::recorded(monitoring)?.with_logs(path));
            } else if path.is_dir() {
                files.extend(files_in(path)?);
            } else if path.is_file() {
                files.push(path.to_path_buf());
            } else if source.contains("/api/v1/query") {
                queries.push(source.clone());
            } else if source.starts_with("https://") {
                return Err(Failure::data(format!(
                    "{source}: TLS is not supported. Save the metrics of every server twice, and pass the files: \
                     curl --cacert CA.pem {address}/metrics > n1-$(date +%s).prom"
                )));
            } else if source.contains(':') {
                servers.extend(endpoints(address).map_err(|error| unknown(&error.to_string()))?);
            } else {
                return Err(unknown("a server needs its port, as in 10.0.0.1:2379"));
            }
        }
        let mut input = Input::default();
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let (prometheus, servers) = prometheus::partition(servers).await;
            input.scrape(&servers, watch, progress).await?;
            input.query(queries.iter().chain(&prometheus)).await
        })?;
        // Read files only after scraping the servers, because their logs may have grown meanwhile.
        files.iter().try_for_each(|file| input.add_file(file, files.len() == 1))?;
        input.read.extend((!files.is_empty()).then(|| format!("files: {}", files.len())));
        Ok(input)
    }

    /// Adds a page of metrics, a range exported from Prometheus, or a log. The content shows which it is.
    fn add_file(&mut self, path: &Path, is_alone: bool) -> Result<(), Failure> {
        let (bytes, (server, at_us)) = (fs::read(path)?, origin(path));
        let (name, text) = (path.display(), String::from_utf8_lossy(&bytes));
        if bytes.starts_with(&[0x1f, 0x8b]) {
            return Err(Failure::data(format!("{name}: compressed. Unpack it first: gunzip {name}")));
        } else if text.trim().is_empty() && is_alone {
            return Err(Failure::data(format!("{name}: empty")));
        } else if text.trim().is_empty() {
            // `curl` leaves an empty file if the server does not answer. An empty log says nothing.
            let is_log = path.extension().is_some_and(|extension| extension == "log");
            self.samples.extend((!is_log).then(|| Sample::silent(at_us, server)));
        } else if text.starts_with("{\"status\"") || text.contains("\"resultType\"") {
            self.add_range(&name.to_string(), &text)?;
        } else if logs::is_log(&text) {
            self.logs.push(Log::parse(
                &path.file_name().unwrap_or_default().to_string_lossy(),
                &server,
                &text,
            ));
        } else {
            let samples = samples(at_us, &server, &text);
            self.samples.extend(
                samples.map_err(|problem| {
                    Failure::data(format!("{name}{problem}. Save metrics with: {SAVE}"))
                })?,
            );
        }
        Ok(())
    }

    /// Returns the servers' names, in the order of their numbers.
    pub(crate) fn servers(&self) -> Vec<String> {
        let logged =
            self.role_changes.iter().map(|change| &change.server).filter(|_| self.samples.is_empty());
        let mut names: Vec<&String> =
            self.samples.iter().map(|sample| &sample.server).chain(logged).collect();
        names.sort_by_key(|name| (name.len(), *name));
        names.dedup();
        names.into_iter().cloned().collect()
    }
}

/// Returns a sample of each server on a saved page. The error continues the name of the file.
fn samples(at_us: u64, file_name: &str, text: &str) -> Result<Vec<Sample>, String> {
    let page = Page::new(text);
    if System::recognize(page.clone()).is_some_and(|(system, _)| !text.ends_with(system.profile().page_end)) {
        return Err(format!(":{}: truncated", text.lines().count()));
    }
    let sample = |(instance, page): (Option<&str>, Page<'_>)| {
        let mut sample = Sample::of_page(at_us, instance.unwrap_or(file_name), page)?;
        // A page does not state its server's name, but that is the only voter that is not a peer.
        let others: Vec<String> =
            sample.voters.iter().flatten().filter(|name| sample.peer(name).is_none()).cloned().collect();
        if let ([name], None) = (others.as_slice(), instance) {
            sample.server.clone_from(name);
        }
        Some(sample)
    };
    let samples: Vec<Sample> = page.by_instance().into_iter().filter_map(sample).collect();
    let unknown =
        ": neither metrics with etcd_server_is_leader, *_raft_* or raftlab_role, nor a server's log";
    if samples.is_empty() { Err(unknown.into()) } else { Ok(samples) }
}

/// Returns the files in a directory, ordered by name.
fn files_in(dir: &Path) -> Result<Vec<PathBuf>, Failure> {
    let paths = fs::read_dir(dir)?.filter_map(|entry| Some(entry.ok()?.path()));
    let mut files: Vec<PathBuf> = paths.filter(|path| path.is_file()).collect();
    files.sort();
    if files.is_empty() {
        Err(Failure::data(format!("{}: no files in it", dir.display())))
    } else {
        Ok(files)
    }
}

/// Returns the server and the time of a file, in microseconds since 1970. `n1-1700000000.prom` contains both; otherwise
/// the time is that of the last change.
fn origin(path: &Path) -> (String, u64) {
    let stem = path.file_stem().map_or_else(|| "server".into(), |stem| stem.to_string_lossy().into_owned());
    let time = stem.rsplit_once(['-', '_', '@']).and_then(|(server, time)| {
        // The time in the file name is in seconds, possibly with a fraction, or in milliseconds.
        let (seconds, fraction) = time.split_once('.').unwrap_or((time, ""));
        let digits: String = [seconds, fraction].concat();
        let is_time = seconds.len() >= 10 && digits.bytes().all(|digit| digit.is_ascii_digit());
        is_time.then(|| Some((server.to_string(), format!("{digits:0<16}").get(..16)?.parse().ok()?)))?
    });
    time.unwrap_or_else(|| {
        (stem, unix_us(fs::metadata(path).and_then(|file| file.modified()).unwrap_or(UNIX_EPOCH)))
    })
}

fn unix_us(time: SystemTime) -> u64 {
    micros(time.duration_since(UNIX_EPOCH).unwrap_or_default())
}
