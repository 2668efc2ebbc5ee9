//! Events of a server, received as server-sent events (HTML standard, section 9.2).

use raftlab_node::event::Event;

use super::connection::Stream;
use super::outcome::Reason;

/// Maximum length of a line, in bytes. Longer lines are dropped.
const LINE_BYTES_MAX: usize = 1 << 20;

/// Stream of the events of one server.
#[derive(Debug)]
pub struct Events {
    stream: Stream,
    lines: Lines,
}

/// Buffer that splits incoming bytes into lines.
#[derive(Debug, Default)]
struct Lines {
    bytes: Vec<u8>,
    /// Offset in `bytes` of the first line that has not been returned yet.
    start: usize,
}

impl Events {
    pub(super) fn new(stream: Stream) -> Events {
        Events { stream, lines: Lines::default() }
    }

    /// Returns the next event, or `None` if the server has ended the stream. Skips lines without an event, such as
    /// the comments that keep the connection alive.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection breaks.
    pub async fn next(&mut self) -> Result<Option<Event>, Reason> {
        loop {
            while let Some(line) = self.lines.next() {
                if let Some(event) = line.strip_prefix(b"data:")
                    && let Ok(event) = serde_json::from_slice(event)
                {
                    return Ok(Some(event));
                }
            }
            match self.stream.next().await? {
                Some(bytes) => self.lines.push(&bytes),
                None => return Ok(None),
            }
        }
    }
}

impl Lines {
    fn push(&mut self, bytes: &[u8]) {
        self.bytes.drain(..self.start);
        self.start = 0;
        // No event is that long. Drop the line, and continue with what follows.
        if self.bytes.len() > LINE_BYTES_MAX {
            self.bytes.clear();
        }
        self.bytes.extend_from_slice(bytes);
    }

    /// Returns the next complete line, without its line break.
    fn next(&mut self) -> Option<&[u8]> {
        let rest = &self.bytes[self.start..];
        let len = rest.iter().position(|byte| *byte == b'\n')?;
        self.start += len + 1;
        Some(rest[..len].strip_suffix(b"\r").unwrap_or(&rest[..len]))
    }
}
