//! Flow control for entries.

/// Maximum number of unacknowledged messages with entries per follower. With two, one arrives while the follower
/// writes the other one.
const MESSAGES_MAX: u32 = 2;

/// Time after which unacknowledged messages count as lost, in microseconds.
const ACK_TIMEOUT: u64 = 2_000;

/// Messages with entries that a follower has not acknowledged.
#[derive(Clone, Copy, Debug, Default)]
pub struct InFlight {
    messages: u32,
    /// Time at which the last of these messages was sent, in microseconds.
    last: u64,
}

impl InFlight {
    /// Returns whether another message with entries may be sent, and if so counts it as in flight. `now` is in
    /// microseconds, on any clock of this process.
    pub fn start_another(&mut self, now: u64) -> bool {
        if now.saturating_sub(self.last) >= ACK_TIMEOUT {
            self.messages = 0;
        }
        let has_room = self.messages < MESSAGES_MAX;
        if has_room {
            *self = InFlight { messages: self.messages + 1, last: now };
        }
        has_room
    }

    /// Counts an acknowledgement, which makes room for another message.
    pub fn acknowledge(&mut self) {
        self.messages = self.messages.saturating_sub(1);
    }
}
