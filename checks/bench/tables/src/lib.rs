//! Tests of the engine's concurrent tables: see `tests`.
