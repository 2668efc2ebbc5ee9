//! The last stage: reports as text, as JSON and as a page. It decides nothing, so it sees no plan and no results.

pub(crate) mod json;
pub(crate) mod main_table;
pub(crate) mod page;
mod tables;
pub(crate) mod text;
