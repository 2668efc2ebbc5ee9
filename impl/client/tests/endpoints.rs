//! Parsing of the list of endpoints.

use raftlab_client::client::{EndpointError, endpoints};
use raftlab_testing::wording;

#[test]
fn endpoints_may_have_a_scheme_and_duplicates_are_removed() {
    let read =
        endpoints("127.0.0.1:9001, http://127.0.0.1:9002/,127.0.0.1:9001,[::1]:9003").unwrap();
    assert_eq!(
        read,
        ["127.0.0.1:9001", "127.0.0.1:9002", "[::1]:9003"].map(|address| address.parse().unwrap())
    );
}

#[test]
fn invalid_endpoints_are_refused_with_a_reason() {
    assert_eq!(endpoints(" , "), Err(EndpointError::Empty));
    let message = |text: &str| endpoints(text).unwrap_err().to_string();
    wording(message("127.0.0.1"));
    wording(message("https://127.0.0.1:9001"));
    wording(message("127.0.0.1:0"));
}
