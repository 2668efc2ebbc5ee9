//! Tests of what monitoring sees.

mod metrics;
