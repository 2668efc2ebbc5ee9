//! Secrets for the ports of a run, which every user of this machine can reach.

use std::io;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::AUTHORIZATION;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

/// Returns 128 random bits, in hexadecimal.
pub fn create() -> io::Result<String> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(format!("{:032x}", u128::from_le_bytes(bytes)))
}

/// Refuses a request unless it has the secret as its bearer token. Only the page at `/` is public: it has no data.
pub async fn authorize(State(secret): State<String>, request: Request, next: Next) -> Response {
    if request.uri().path() == "/" {
        return next.run(request).await;
    }

    let expected = format!("Bearer {secret}");
    let header = request.headers().get(AUTHORIZATION);
    let given = header.map_or(&[][..], |value| value.as_bytes());
    if !matches(given, &expected) {
        let message = "Only the address that raftlab has printed may control this cluster.";
        return (StatusCode::FORBIDDEN, message).into_response();
    }
    next.run(request).await
}

/// Returns whether `given` is the secret. Compares all bytes, so that the time does not tell how many were right.
fn matches(given: &[u8], secret: &str) -> bool {
    let pairs = given.iter().zip(secret.as_bytes());
    let difference = pairs.fold(0, |difference, (a, b)| difference | (a ^ b));
    given.len() == secret.len() && difference == 0
}
