//! Limits on client connections, with handlers that respond late or with much data.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use raftlab_server::http::connections::serve;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// Serves clients until the returned sender is dropped.
async fn start(router: Router) -> (SocketAddr, oneshot::Sender<()>, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (stop, stopped) = oneshot::channel();
    let serving = tokio::spawn(async move {
        serve(listener, router, 100, 512 << 10, async {
            drop(stopped.await);
        })
        .await;
    });
    (address, stop, serving)
}

/// When the server stops, it closes an idle connection at once, but finishes a request that it is handling.
#[tokio::test]
async fn idle_clients_are_closed_and_slow_responses_are_not() {
    // The handler reports that it has started, and then waits until the test lets it resume.
    let started = Arc::new(Notify::new());
    let resume = Arc::new(Notify::new());
    let handler_started = Arc::clone(&started);
    let handler_resume = Arc::clone(&resume);
    let answer = move || async move {
        handler_started.notify_one();
        handler_resume.notified().await;
        "answer"
    };
    let (address, stop, serving) = start(Router::new().route("/", get(answer))).await;

    // One client sends nothing. The other sends a request, which gets stuck in the handler.
    let mut idle = TcpStream::connect(address).await.unwrap();
    let mut active = TcpStream::connect(address).await.unwrap();
    active
        .write_all(b"GET / HTTP/1.1\r\nHost: n\r\n\r\n")
        .await
        .unwrap();
    started.notified().await;

    // The server looks for idle clients every second, but leaves this one open, because its timeout has not passed.
    let mut text = [0; 256];
    assert!(
        timeout(Duration::from_millis(1200), idle.read(&mut text))
            .await
            .is_err()
    );

    // Stop the server. The idle client reads the end of its stream, and the other one still gets its response.
    drop(stop);
    assert_eq!(idle.read(&mut text).await.unwrap(), 0);
    resume.notify_one();
    let len = active.read(&mut text).await.unwrap();
    assert!(
        text[..len].ends_with(b"answer"),
        "{}",
        text[..len].escape_ascii()
    );
    serving.await.unwrap();
}

#[tokio::test]
async fn unread_responses_share_32_mib() {
    const ANSWER: usize = 1 << 20;
    let (address, _stop, _) =
        start(Router::new().route("/", get(|| async { vec![0_u8; ANSWER] }))).await;

    let mut clients = Vec::new();
    for _ in 0..64 {
        let mut client = TcpStream::connect(address).await.unwrap();
        client
            .write_all(b"GET / HTTP/1.1\r\nHost: n\r\n\r\n")
            .await
            .unwrap();
        // The response has begun.
        client.readable().await.unwrap();
        clients.push(client);
    }

    let mut open = 0;
    for client in &mut clients {
        // Only an open connection has a second response. On a closed one, these calls may fail.
        let _ = client
            .write_all(b"GET / HTTP/1.1\r\nHost: n\r\nConnection: close\r\n\r\n")
            .await;
        let mut answers = Vec::new();
        let _ = client.read_to_end(&mut answers).await;
        open += usize::from(answers.len() > 2 * ANSWER);
    }
    assert_eq!(open, 32);
}
