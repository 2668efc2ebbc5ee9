//! The last stage: results as text, as a page and as JSON. These functions only read values.

pub(crate) mod allowances;
pub(crate) mod answer;
pub(crate) mod changed_core;
mod coverage;
pub(crate) mod guided;
pub(crate) mod json;
mod main_properties;
pub(crate) mod one_server;
pub(crate) mod page;
mod premises;
pub(crate) mod progress;
mod properties;
pub(crate) mod summary;
pub(crate) mod text;
pub(crate) mod trial;
pub(crate) mod world;

pub use self::progress::describe;
