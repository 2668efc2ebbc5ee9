//! The first stage: what a user has asked for, as typed values. A [`Request`] prints as the command that gives it.

mod environment;
mod line;
mod values;

pub use self::environment::{Environment, Start, read_trace};
pub use self::line::Flags;
pub use self::values::{Request, Task};
