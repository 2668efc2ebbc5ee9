//! Files from production: pages of metrics, ranges exported from Prometheus, and logs. Their content shows which they are.

use std::fs;
use std::path::Path;
use std::time::UNIX_EPOCH;

use raftlab_observe::Sample;
use raftlab_units::Failure;
use raftlab_units::micros;

use super::input::{self, Input};
use super::logs::{self, Log};
use super::{prometheus, systems};

/// Command that saves a page of metrics, for messages.
const SAVE: &str = "curl -s http://SERVER:2379/metrics > n1-$(date +%s).prom";

/// Reads the files into `input`. Returns the logs.
///
/// # Errors
///
/// Returns an error (exit 65) if a file is damaged, or is neither metrics nor a log.
pub fn read(paths: &[std::path::PathBuf], input: &mut Input) -> Result<Vec<Log>, Failure> {
    let (mut logs, mut pages, mut ranges) = (Vec::new(), 0, 0);
    for path in paths {
        let bytes = fs::read(path).map_err(|error| Failure::at(path, &error))?;
        let name = path.display();
        if bytes.starts_with(&[0x1f, 0x8b]) {
            return Err(Failure::data(format!("{name}: compressed. Unpack it first: gunzip {name}")));
        }
        let text = String::from_utf8_lossy(&bytes);
        let (server, at_us) = origin(path);
        if text.trim().is_empty() && paths.len() > 1 {
            // `curl` leaves an empty file if the server does not answer. An empty log says nothing.
            if path.extension().is_none_or(|extension| extension != "log") {
                input.samples.push(Sample::silent(at_us, server));
            }
        } else if text.starts_with("{\"status\"") || text.contains("\"resultType\"") {
            prometheus::samples(&name.to_string(), &text, input)?;
            ranges += 1;
        } else if logs::is_log(&text) {
            let file = path.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned());
            logs.push(logs::read(&file, &server, &text));
        } else if !text.ends_with('\n') && ["etcd_", "_raft_"].iter().any(|part| text.contains(part)) {
            let lines = text.lines().count();
            return Err(Failure::data(format!(
                "{name}:{lines}: truncated: the last line is incomplete. Save the page again: {SAVE}"
            )));
        } else if let Some((system, sample)) = systems::sample(at_us, &server, &text) {
            input.samples.push(sample);
            input.system = system;
            pages += 1;
        } else if text.contains("raftlab_") || text.trim().is_empty() {
            input.samples.extend(input::together(path, &text)?);
            pages += 1;
        } else {
            return Err(Failure::data(format!(
                "{name}: neither metrics with etcd_server_is_leader, *_raft_* or raftlab_role, nor a log of etcd or \
                 hashicorp/raft. Save metrics with: {SAVE}"
            )));
        }
    }
    let count = |number: usize, what: &str| {
        (number > 0).then(|| format!("{number} {what}{}", if number == 1 { "" } else { "s" }))
    };
    let read = [count(pages, "metrics page"), count(ranges, "exported range"), count(logs.len(), "log")];
    input.read.extend(read.into_iter().flatten());
    if pages == 1 {
        input.missing.push(format!("changes: save each server's metrics at two moments or more ({SAVE})"));
    }
    Ok(logs)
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
        let changed = fs::metadata(path).and_then(|file| file.modified()).unwrap_or(UNIX_EPOCH);
        (stem, micros(changed.duration_since(UNIX_EPOCH).unwrap_or_default()))
    })
}
