//! Common parts of the tests.

pub mod cases;
pub mod complete;
pub mod explored;
pub mod features;
pub mod lottery;
pub mod random_system;
pub mod step;
pub mod survey;
pub mod walk;
