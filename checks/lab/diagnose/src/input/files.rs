//! Files and standard input. The content shows whether one is a page of metrics, an export from Prometheus, or a log of etcd.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use fs_err as fs;
use raftlab_common::Failure;
use raftlab_monitoring::metrics::Page;
use raftlab_monitoring::{Sample, System};

use super::{Input, gauges, system_of, unix_us};

/// Maximum size of a file, which is held in memory.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// Command that saves a page of metrics, for messages.
pub const SAVE: &str = "curl -fsS http://SERVER:2379/metrics > n1-$(date +%s).prom";

const NO_METRICS: &str = "this is no page of metrics, and no export from Prometheus. raftlab does not read \
                          compressed files, or any log but etcd's own in JSON";

impl Input {
    /// Adds a file, or standard input for `-`. Returns false if it is empty.
    pub(super) fn add_file(&mut self, path: &Path) -> Result<bool, Failure> {
        let (reader, path): (Box<dyn Read>, _) = match path.to_str() {
            Some("-") => (Box::new(io::stdin()), Path::new("stdin")),
            _ => (Box::new(fs::File::open(path)?), path),
        };
        let refuse = |problem| Failure::data(format!("{}: {problem}", path.display()));

        let text = read_text(reader).map_err(refuse)?;
        if text.trim().is_empty() {
            return Ok(false);
        }
        if self.add_log(&text) {
            self.logs += 1;
        } else {
            self.add_text(path, &text).map_err(refuse)?;
            self.pages += 1;
        }
        Ok(true)
    }

    fn add_text(&mut self, path: &Path, text: &str) -> Result<(), String> {
        if is_range(text) {
            return self.add_range(text);
        }

        let (server, at_us) = origin(path);
        let result = if is_page(text) {
            self.add_pages(at_us, &server, text)
        } else {
            Err(NO_METRICS.to_string())
        };
        result.map_err(|why| format!("{why}. Save metrics with: {SAVE}"))
    }

    /// Adds each server on a saved page.
    fn add_pages(&mut self, at_us: u64, file_name: &str, text: &str) -> Result<(), String> {
        let page = Page::new(text);
        // Reject a saved page that is truncated. Only a page that starts with a comment is checked, because a part that
        // the user pasted has no comments and may end anywhere.
        let is_cut =
            |system: System| text.starts_with('#') && !text.ends_with(system.profile().page_end);
        if system_of(&page).is_some_and(is_cut) {
            return Err(format!("truncated in line {}", text.lines().count()));
        }

        let mut has_raft_server = false;
        for (instance, page) in page.by_instance() {
            has_raft_server |= self.add_page(at_us, instance.unwrap_or(file_name), page);
        }
        if has_raft_server {
            Ok(())
        } else {
            Err(
                "no metrics of etcd or raftlab, which are the only systems that are supported"
                    .into(),
            )
        }
    }

    /// Adds the metrics of one server at one moment. Returns false if they are not those of a Raft server.
    fn add_page(&mut self, at_us: u64, server: &str, page: Page<'_>) -> bool {
        // Only `up 0` shows that a server did not answer. An empty file does not, because it can have many other
        // reasons.
        if page.value("up", &[]) == Some(0.0) {
            self.samples.push(Sample::silent(at_us, server.to_string()));
            return true;
        }

        let system = system_of(&page);
        if system.is_none() {
            return false;
        }
        let findings = gauges::findings(&page);

        let mut server = server.to_string();
        if let Some(mut sample) = Sample::of_page(at_us, &server, page) {
            if let Some(name) = own_name(&sample) {
                server.clone_from(name);
            }
            sample.server.clone_from(&server);
            self.samples.push(sample);
        }
        self.system = self.system.or(system);
        self.add_gauges(at_us, server, findings);
        true
    }
}

/// Reads a whole file into memory.
fn read_text(reader: impl Read) -> Result<String, String> {
    let mut bytes = Vec::new();
    let result = reader.take(FILE_BYTES_MAX).read_to_end(&mut bytes);
    result.map_err(|error| error.to_string())?;

    if bytes.len() as u64 == FILE_BYTES_MAX {
        return Err("more than 64 MB: pass the data of a shorter time".into());
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the name of the server that a sample of raftlab is from: it is the only voter that is not a peer.
fn own_name(sample: &Sample) -> Option<&String> {
    let mut names = sample
        .voters
        .iter()
        .flatten()
        .filter(|name| sample.peer(name).is_none());
    let first = names.next()?;
    names.next().is_none().then_some(first)
}

/// Returns whether a text is the answer of Prometheus to a range query.
fn is_range(text: &str) -> bool {
    let has_key = |key: &str| text.contains(&format!("\"{key}\""));
    text.trim_start().starts_with('{') && (text.starts_with("{\"status\"") || has_key("resultType"))
}

/// Returns whether most lines of a text are those of a page of metrics.
fn is_page(text: &str) -> bool {
    let is_name =
        |name: &&str| name.contains('_') && !name.contains([':', '=', '"', '/']) || *name == "up";
    let values = Page::new(text).names().filter(is_name).count();
    let lines = text
        .lines()
        .filter(|line| !line.starts_with('#') && !line.trim().is_empty());
    values * 2 > lines.count()
}

/// Returns the files in a directory, ordered by name.
pub fn files_in(dir: &Path) -> Result<Vec<PathBuf>, Failure> {
    let paths = fs::read_dir(dir)?.filter_map(|entry| Some(entry.ok()?.path()));
    let mut files: Vec<PathBuf> = paths.filter(|path| path.is_file()).collect();
    files.sort();
    let none = || Failure::data(format!("{}: no files in it", dir.display()));
    if files.is_empty() {
        Err(none())
    } else {
        Ok(files)
    }
}

/// Returns the server and the time of a file, in microseconds since 1970. `n1-1700000000.prom` contains both; otherwise
/// the time is that of the last change.
fn origin(path: &Path) -> (String, u64) {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    if let Some((server, time)) = stem.rsplit_once(['-', '_', '@'])
        && let Some(at_us) = time_in_name_us(time)
    {
        return (server.to_string(), at_us);
    }

    let modified = fs::metadata(path).and_then(|file| file.modified());
    (stem.to_string(), unix_us(modified.unwrap_or(UNIX_EPOCH)))
}

/// Converts the time in a file's name to microseconds. It is in seconds, possibly with a fraction, or in milliseconds.
fn time_in_name_us(time: &str) -> Option<u64> {
    let (whole, fraction) = time.split_once('.').unwrap_or((time, ""));
    let digits = [whole, fraction].concat();
    if whole.len() < 10 || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }

    // A current date has 16 digits in microseconds. So padding or cutting it to 16 digits converts it from any unit.
    format!("{digits:0<16}").get(..16)?.parse().ok()
}
