//! Rules for requests from web pages.

use axum::http::header;
use raftlab_server::http::guard::Access;

fn is_refused(headers: &[(&'static str, &str)]) -> bool {
    let access = Access {
        hosts: vec!["raft.example".into()],
    };
    let headers = headers.iter().map(|(name, value)| {
        (
            header::HeaderName::from_static(name),
            header::HeaderValue::from_bytes(value.as_bytes()).unwrap(),
        )
    });
    access.refuses(&headers.collect()).is_some()
}

#[test]
fn only_names_that_no_web_page_controls_are_accepted() {
    for host in [
        "127.0.0.1:9001",
        "[::1]:9001",
        "[::1]",
        "10.0.0.1",
        "LocalHost:9001",
        "raft.example",
    ] {
        assert!(!is_refused(&[("host", host)]), "{host}");
    }

    for host in [
        "evil.example:9001",
        "localhost.evil.example",
        "127.0.0.1.evil.example",
        "",
        "[::1",
        "\u{e9}",
    ] {
        assert!(is_refused(&[("host", host)]), "{host}");
    }

    assert!(
        !is_refused(&[]),
        "HTTP/1.0 without a host does not come from a browser"
    );
}

#[test]
fn only_pages_of_the_same_origin_are_accepted() {
    let from = |header, value| is_refused(&[("host", "127.0.0.1:9001"), (header, value)]);
    for origin in ["http://127.0.0.1:9001", "https://127.0.0.1:9001"] {
        assert!(!from("origin", origin), "{origin}");
    }
    for origin in [
        "http://evil.example",
        "http://127.0.0.1:8080",
        "http://127.0.0.1",
        "null",
        "file://",
        "",
    ] {
        assert!(from("origin", origin), "{origin}");
    }
    assert!(!from("sec-fetch-site", "same-origin") && !from("sec-fetch-site", "none"));
    assert!(from("sec-fetch-site", "cross-site") && from("sec-fetch-site", "same-site"));
    assert!(
        is_refused(&[("origin", "http://127.0.0.1:9001")]),
        "without a host, no origin is the same"
    );
}
