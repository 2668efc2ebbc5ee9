//! What a line shows without the table of messages: how grave it is, how long a request took, and who wrote it.

use std::sync::LazyLock;

use raftlab_observe::metrics::count;
use regex::Regex;

use super::formats::Level;
use crate::systems::regex;

/// Shortest duration of a request that counts as slow, in microseconds. A planned election delays requests by less.
const SLOW_REQUEST_US: u64 = 3_000_000;

/// A level near the start of a line whose format is not known.
static LEVEL: LazyLock<Regex> = LazyLock::new(|| {
    let names = "TRACE|DEBUG|INFO|NOTICE|LOG|WARN|WARNING|ERROR|CRITICAL|FATAL|PANIC";
    regex(&format!(
        r"^(?:(?:[ -~]{{0,40}}?[ \[])?({names})[ \]:]|([IWEF])\d{{6}} )"
    ))
});

/// Words by which a line without a level reports a failure. Supervisors and the kernel write such lines.
static FAILURE: LazyLock<Regex> = LazyLock::new(|| {
    let words = "error|failed|failure|fatal|cannot|unable|segfault|segmentation fault|core dumped|timed out|\
                 scheduled restart|back-off|crashloopbackoff|exit(?:ed with)? (?:code|status):? [1-9][0-9]*";
    regex(&format!(
        "(?:^|[^A-Za-z_.-])(?i-u:{words})(?:[^A-Za-z_=-]|$)"
    ))
});

/// An HTTP status by which a server reports its own failure.
static SERVER_ERROR: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r#"(?i-u)(?:status|code|http(?:/[0-9.]+)?)"?[ =:]+"?50[0234](?:[ ",:)]|$)|500 Internal Server"#,
    )
});

/// A measured duration as Go prints it, or in seconds. A limit, such as `expected-duration`, is none.
static DURATION: LazyLock<Regex> = LazyLock::new(|| {
    let label = "(?:took(?: too long)?|duration(?: of)?|time spent|elapsed|latency)";
    regex(&format!(
        r#"[ (]{label}[ =:(\["]+((?:\d+h)?(?:\d+m)?[0-9.]+m?s|[0-9.]+)(?:[ ",)\]]|$)"#
    ))
});

/// A request, or a sync of the disk, for which all requests wait.
static REQUEST: LazyLock<Regex> = LazyLock::new(|| regex(r"(?i-u)request|trace\[|\bsync\b"));

/// Requests that are meant to wait: blocking queries, watches and streams.
static WAITING: LazyLock<Regex> =
    LazyLock::new(|| regex("(?i-u)[?&](?:index|wait)=|watch|stream|keepalive"));

/// Words about the contact with other servers, or about who leads them.
static CONTACT: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        "(?i-u)peer|(?:^|[a-fh-z0-9 -/:-@_\\[])rpc|stream|dial|connect|contact|transport|alpn|raft-net|serf|member[ l]|join|challenge|\
         tcp |autopilot|server health|leader|stepping down|active node|election|vote|dequeue|previous log|old log",
    )
});

/// The name of a supported system, or of a program that contains one. Many programs have etcd's libraries in
/// their stack traces, so a path counts only if it is that of the server or of its files.
static NAME: LazyLock<Regex> = LazyLock::new(|| {
    let name = "(?i-u:etcd)|(?i-u:consul|nomad|vault|raftlab|k3s|rke2)(?:[^A-Za-z]|$)";
    regex(&format!(
        "(?:^|[^A-Za-z./]|/(?:lib|opt|etc|hashicorp)/)(?:{name})|/etcd(?:server|main)"
    ))
});

/// Programs that write about other programs, or pass their lines on.
static CARRIER: LazyLock<Regex> = LazyLock::new(|| {
    regex("^(?:kern|user$|systemd|docker|containerd|podman|(?:ba)?sh$|[0-9a-f]{8,}$)")
});

/// The banner of a server that was forked from one of HashiCorp's, or is built like them.
static BANNER: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        "^(?:[A-Z][A-Za-z]+ (?:server|agent) (?:started|configuration|running)|Starting [A-Z][A-Za-z]+ agent)",
    )
});

/// Returns whether a line is the banner of an unsupported system.
pub fn is_other_banner(text: &str) -> bool {
    BANNER
        .find(text)
        .is_some_and(|banner| !names_supported_system(banner.as_str()))
}

/// Returns the level of a line in an unknown format, if it states one.
pub fn stated_level(text: &str) -> Option<Level> {
    let parts = LEVEL.captures(text)?;
    let name = parts.get(1).or(parts.get(2))?;
    Some(Level::of(Some(name.as_str())))
}

pub fn reports_failure(text: &str) -> bool {
    FAILURE.is_match(text)
}

pub fn reports_server_error(text: &str) -> bool {
    text.contains("50") && SERVER_ERROR.is_match(text)
}

/// Returns whether a line is of a kind that every start, stop and election causes for a moment.
pub fn is_about_contact(text: &str) -> bool {
    CONTACT.is_match(text)
}

pub fn names_supported_system(text: &str) -> bool {
    NAME.is_match(text)
}

pub fn is_carrier(program: &str) -> bool {
    CARRIER.is_match(program)
}

/// Returns the duration of a slow request in microseconds, if the line reports one.
pub fn slow_request_us(text: &str) -> Option<u64> {
    if !REQUEST.is_match(text) {
        return None;
    }

    let took_us = go_duration_us(&DURATION.captures(text)?[1])?;
    (took_us >= SLOW_REQUEST_US && !WAITING.is_match(text)).then_some(took_us)
}

/// Converts a duration such as `1m2.5s` to microseconds. A number with a fraction and no unit counts as seconds.
pub fn go_duration_us(text: &str) -> Option<u64> {
    if let Ok(seconds) = text.parse::<f64>() {
        return text.contains('.').then(|| count(seconds * 1e6));
    }
    let duration: jiff::SignedDuration = text.parse().ok()?;
    u64::try_from(duration.as_micros()).ok()
}
