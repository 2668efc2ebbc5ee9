//! placeholder
use super::HandIn;
use crate::{Cancel, Refused};
/// x
pub fn example(name: &str, _cancel: &Cancel) -> Result<HandIn, Refused> {
    Ok(HandIn {
        name: name.into(),
        ..HandIn::default()
    })
}
/// Name of the learner of the example.
pub const NAME: &str = "Ada Example";
