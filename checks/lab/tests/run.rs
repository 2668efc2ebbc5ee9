//! The files of a run.

mod files;
mod fired;
mod measured;
mod narrator;
