//! Tests and benchmarks of the engine's concurrent tables: see `tests` and `benches`.
