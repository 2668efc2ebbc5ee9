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
        let without_port = host
            .rsplit_once(':')
            .filter(|(_, port)| port.parse::<u16>().is_ok());
        let name = without_port.map_or(host, |(name, _)| name);
        let address = name.trim_start_matches('[').trim_end_matches(']');
        let mut allowed = hosts.iter().map(String::as_str).chain(["localhost"]);
        if address.parse::<IpAddr>().is_err()
            && !allowed.any(|allowed| allowed.eq_ignore_ascii_case(name))
        {
            return Some(Foreign::Host(name.to_string()));
        }
    }
    let is_foreign = |origin: &str| {
        let origin = origin.split_once("://").map(|(_, origin)| origin);
        origin
            .zip(host)
            .is_none_or(|(origin, host)| !host.eq_ignore_ascii_case(origin))
    };
    let is_cross_site = |site: &str| !["same-origin", "none"].contains(&site);
    (header("origin").is_some_and(is_foreign)
        || header("sec-fetch-site").is_some_and(is_cross_site))
    .then_some(Foreign::Site)
}
