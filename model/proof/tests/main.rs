//! Tests of the obligations, their translation, and the search of one server.

mod language;
mod translation;
