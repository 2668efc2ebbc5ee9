//! Tests of the scenario language and of its generator.

mod fault;
mod fuzz;
mod language;
mod library;
mod plan;
