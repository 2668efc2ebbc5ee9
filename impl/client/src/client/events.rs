//! Events of a server, received as server-sent events (HTML standard, section 9.2).

use std::collections::VecDeque;
use std::marker::PhantomData;

use serde::de::DeserializeOwned;

use super::connection::Stream;
use super::outcome::Reason;

/// Maximum length of a line, in bytes. Longer lines are dropped.
const LINE_BYTES_MAX: usize = 1 << 20;

/// Stream of the events of one server. Each is a JSON document of the type `Event`.
#[derive(Debug)]
pub struct Events<Event> {
    stream: Stream,
    /// Received bytes that have not been returned as a line yet.
    bytes: VecDeque<u8>,
    event: PhantomData<Event>,
}

impl<Event: DeserializeOwned> Events<Event> {
    pub(super) fn new(stream: Stream) -> Events<Event> {
        Events {
            stream,
            bytes: VecDeque::new(),
            event: PhantomData,
        }
    }

    /// Returns the next event, or `None` if the server has ended the stream. Skips lines without an event, such as
    /// the comments that keep the connection alive.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection breaks.
    pub async fn next(&mut self) -> Result<Option<Event>, Reason> {
        loop {
            while let Some(end) = self.bytes.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.bytes.drain(..=end).collect();
                if let Some(json) = line.strip_prefix(b"data:")
                    && let Ok(event) = serde_json::from_slice(json)
                {
                    return Ok(Some(event));
                }
            }

            // No event is that long. Drop the line, and continue with what follows.
            if self.bytes.len() > LINE_BYTES_MAX {
                self.bytes.clear();
            }
            let Some(bytes) = self.stream.next().await? else {
                return Ok(None);
            };
            self.bytes.extend(bytes);
        }
    }
}
