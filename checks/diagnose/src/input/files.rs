//! Files and standard input. The content shows whether one is a log, a page of metrics or an export from Prometheus.

use std::error::Error;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use flate2::read::MultiGzDecoder;
use fs_err as fs;
use raftlab_observe::metrics::Page;
use raftlab_observe::{Sample, System};
use raftlab_units::Failure;

use super::logs::LogFile;
use super::{Input, gauges, unix_us};
use crate::systems::SYSTEMS;

/// Number of bytes at the start of a file that decide on its kind.
const HEAD_BYTES: u64 = 8 << 10;

/// Maximum size of a file with metrics, which is held in memory.
const METRICS_BYTES_MAX: u64 = 64 << 20;

/// Command that saves a page of metrics, for messages.
pub const SAVE: &str = "curl -fsS http://SERVER:2379/metrics > n1-$(date +%s).prom";

/// The kind of a file's content.
enum Content {
    Log,
    /// The answer of Prometheus to a range query.
    Range,
    /// The metrics of Consul, Nomad or Vault in JSON.
    JsonMetrics,
    /// Metrics in Prometheus' text format.
    Page,
}

impl Content {
    /// Recognizes the content by its start.
    fn of(start: &str) -> Content {
        let has_key = |key: &str| {
            start.trim_start().starts_with('{') && start.contains(&format!("\"{key}\""))
        };
        if start.starts_with("{\"status\"") && has_key("data") || has_key("resultType") {
            Content::Range
        } else if has_key("Gauges") {
            Content::JsonMetrics
        } else if is_page(start) {
            Content::Page
        } else {
            Content::Log
        }
    }
}

impl Input {
    /// Adds a file, or standard input for `-`. Returns false if it is empty.
    pub(super) fn add_file(&mut self, path: &Path) -> Result<bool, Failure> {
        let (reader, path): (Box<dyn Read>, _) = match path.to_str() {
            Some("-") => (Box::new(io::stdin()), Path::new("stdin")),
            _ => (Box::new(fs::File::open(path)?), path),
        };
        self.add_text(path, reader)
            .map_err(|problem| Failure::data(format!("{}: {problem}", path.display())))
    }

    fn add_text(&mut self, path: &Path, reader: Box<dyn Read>) -> Result<bool, Box<dyn Error>> {
        let (head, reader) = open(reader)?;
        let start = String::from_utf8_lossy(&head);
        if start.trim().is_empty() && (head.len() as u64) < HEAD_BYTES {
            return Ok(false);
        }

        let (server, at_us) = origin(path);
        match Content::of(&start) {
            Content::Log => {
                self.add_log(path, &server, reader)?;
                return Ok(true);
            }
            Content::Range => self.add_range(&read_metrics(reader)?)?,
            Content::JsonMetrics => {
                let values = gauges::of_json(&serde_json::from_str(&read_metrics(reader)?)?);
                self.add_page(at_us, &server, Page::of(&values));
            }
            Content::Page => self
                .add_pages(at_us, &server, &read_metrics(reader)?)
                .map_err(|why| format!("{why}. Save metrics with: {SAVE}"))?,
        }
        self.pages += 1;
        Ok(true)
    }

    fn add_log(&mut self, path: &Path, server: &str, reader: impl BufRead) -> io::Result<()> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let file = LogFile::read(&name, server, reader)?;
        if file.known == 0 {
            return Err(io::Error::other(
                "neither metrics nor a log: no line has a time, a level or a known message. \
                 Systems other than etcd, Consul, Nomad, Vault and raftlab are unsupported",
            ));
        }
        self.files.push(file);
        Ok(())
    }

    /// Adds each server on a saved page.
    fn add_pages(&mut self, at_us: u64, file_name: &str, text: &str) -> Result<(), String> {
        let page = Page::new(text);
        // Reject a saved page that is truncated. Only a page that starts with a comment is checked, because a part that
        // the user pasted has no comments and may end anywhere.
        let is_cut =
            |system: System| text.starts_with('#') && !text.ends_with(system.profile().page_end);
        if System::recognize(page.clone()).is_some_and(|(system, _)| is_cut(system)) {
            return Err(format!("truncated in line {}", text.lines().count()));
        }

        let mut has_raft_server = false;
        for (instance, page) in page.by_instance() {
            has_raft_server |= self.add_page(at_us, instance.unwrap_or(file_name), page);
        }
        if has_raft_server {
            Ok(())
        } else {
            Err("no metrics of a Raft server, with etcd_ or _raft_".into())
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

        let system = System::recognize(page.clone()).map(|(system, _)| system);
        let findings = gauges::findings(&page);
        if system.is_none() && findings.is_empty() {
            return false;
        }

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

/// Reads a whole file with metrics into memory.
fn read_metrics(reader: impl Read) -> io::Result<String> {
    let text = io::read_to_string(reader.take(METRICS_BYTES_MAX))?;
    if text.len() as u64 == METRICS_BYTES_MAX {
        return Err(io::Error::other(
            "more than 64 MB of metrics. Export a shorter time, or with a longer step",
        ));
    }
    Ok(text)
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

/// Returns the first bytes of a text, and a reader for all of it. Unpacks gzip.
fn open(reader: Box<dyn Read>) -> io::Result<(Vec<u8>, impl BufRead)> {
    let peek = |mut reader: Box<dyn Read>| -> io::Result<(Vec<u8>, Box<dyn Read>)> {
        let mut head = Vec::new();
        (&mut reader).take(HEAD_BYTES).read_to_end(&mut head)?;
        Ok((head.clone(), Box::new(Cursor::new(head).chain(reader))))
    };
    let (mut head, mut reader) = peek(reader)?;
    if head.starts_with(b"\x1f\x8b") {
        (head, reader) = peek(Box::new(MultiGzDecoder::new(reader)))?;
    }

    // For a binary format that is known, say what to pass instead.
    let has_magic =
        |offset: usize, bytes: &[u8]| head.get(offset..offset + bytes.len()) == Some(bytes);
    if let Some((.., advice)) = SYSTEMS
        .binary
        .iter()
        .find(|(offset, bytes, _)| has_magic(*offset, bytes))
    {
        return Err(io::Error::other(advice.as_str()));
    }

    // Reject a file in which more than a tenth of the characters are not text. Leading zeros do not count, because a
    // log starts with them if it was truncated while its server wrote to it.
    let text = String::from_utf8_lossy(&head);
    let text = text.trim_start_matches('\0');
    let is_odd = |letter: &char| {
        *letter == '\u{fffd}' || letter.is_control() && !"\t\n\r\x1b".contains(*letter)
    };
    if text.chars().filter(is_odd).count() * 10 > text.chars().count() {
        return Err(io::Error::other(
            "binary data, not text. Pass logs or metrics, plain or with gzip",
        ));
    }
    Ok((head, BufReader::with_capacity(1 << 16, reader)))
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
/// the time is that of the last change. `n1.log.2.gz` is a log of n1.
fn origin(path: &Path) -> (String, u64) {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let name = name.trim_end_matches(".gz");
    let stem = name
        .split_once(".log")
        .or(name.rsplit_once('.'))
        .map_or(name, |(stem, _)| stem);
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
