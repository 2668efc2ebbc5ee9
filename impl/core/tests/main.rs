//! Tests of the core alone. The stories of whole clusters need the model, and are in `model/actors/tests`.

mod chunks;
mod cluster;
mod deadlines;
mod driver;
mod quorum;
mod regressions;
mod sessions;
mod timers;
