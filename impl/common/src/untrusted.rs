//! Defences against input that another person wrote: text on its way to a terminal, and requests of web pages.

use std::fmt::Write as _;
use std::net::IpAddr;

/// Returns `text` with a visible escape, such as `\u001b`, in place of each character that controls a terminal or
/// reorders text. Line feeds and tabs stay. JSON keeps its meaning, because it has the same escapes.
pub fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        let reorders = matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if reorders || (c.is_control() && c != '\n' && c != '\t') {
            let _ = write!(shown, "\\u{:04x}", u32::from(c));
        } else {
            shown.push(c);
        }
    }
    shown
}

/// Reason to refuse an HTTP request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Foreign {
    /// The header `Host` has this name, which is not the server's.
    Host(String),
    /// The request comes from a web page of another site.
    Site,
}

/// Returns why a request is foreign, or `None` if it is not. `header` returns the value of a header by its name in lower
/// case. `hosts` are the server's names besides `localhost` and IP addresses.
///
/// A web page can make its own host name resolve to any address (DNS rebinding), so only names that no page controls are
/// accepted.
pub fn foreign<'a>(header: impl Fn(&str) -> Option<&'a str>, hosts: &[String]) -> Option<Foreign> {
    let host = header("host");
    if let Some(host) = host {
        let name = without_port(host);
        if !is_own_name(name, hosts) {
            return Some(Foreign::Host(name.to_string()));
        }
    }

    // Browsers add these two headers to the requests of a page. Other programs send neither.
    if let Some(origin) = header("origin")
        && !is_same_origin(origin, host)
    {
        return Some(Foreign::Site);
    }
    match header("sec-fetch-site") {
        None | Some("same-origin" | "none") => None,
        Some(_) => Some(Foreign::Site),
    }
}

fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.parse::<u16>().is_ok() => name,
        _ => host,
    }
}

/// Returns whether `name` is an IP address, `localhost`, or one of `hosts`.
fn is_own_name(name: &str, hosts: &[String]) -> bool {
    let address = name.trim_start_matches('[').trim_end_matches(']');
    address.parse::<IpAddr>().is_ok()
        || name.eq_ignore_ascii_case("localhost")
        || hosts.iter().any(|host| host.eq_ignore_ascii_case(name))
}

/// Returns whether the header `Origin` names the same host and port as the header `Host`.
fn is_same_origin(origin: &str, host: Option<&str>) -> bool {
    match (origin.split_once("://"), host) {
        (Some((_, authority)), Some(host)) => authority.eq_ignore_ascii_case(host),
        _ => false,
    }
}
