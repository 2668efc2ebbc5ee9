//! `GET /events`: events of a server as they happen, as server-sent events.

use std::convert::Infallible;

use axum::extract::State;
use axum::response::sse::{Event, KeepAlive, Sse};
use raftlab_api::Code;
use tokio::sync::Semaphore;
use tokio_stream::wrappers::BroadcastStream;
use tokio_stream::wrappers::errors::BroadcastStreamRecvError;
use tokio_stream::{Stream, StreamExt};

use super::{App, ErrorResponse, error_response};

/// Maximum number of clients that read the events at the same time.
const READERS_MAX: usize = 64;

static READERS: Semaphore = Semaphore::const_new(READERS_MAX);

/// Handles `GET /events`: sends events until the client closes the connection.
pub async fn events(
    State(app): State<App>,
) -> Result<Sse<impl Stream<Item = Result<Event, Infallible>>>, ErrorResponse> {
    let Ok(permit) = READERS.try_acquire() else {
        return Err(error_response(
            Code::Busy,
            format!("too many clients are reading /events (limit {READERS_MAX}): try again later"),
        ));
    };

    let events = BroadcastStream::new(app.handle.shared().events()).map(move |event| {
        // The stream holds the permit until it is dropped.
        let _reader = &permit;
        let event = match event {
            Ok(event) => Event::default().event(event.kind.name()).json_data(&event),
            // A slow reader learns how many events it missed.
            Err(BroadcastStreamRecvError::Lagged(missed)) => {
                Event::default().event("missed").json_data(missed)
            }
        };
        Ok(event.unwrap_or_else(|_| Event::default().comment("an event that cannot be encoded")))
    });
    Ok(Sse::new(events).keep_alive(KeepAlive::default()))
}
