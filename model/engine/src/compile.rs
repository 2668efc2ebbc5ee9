//! Compiles a model into tables while it is explored. Start with `machine`.
//!
//! | modules | purpose |
//! |---|---|
//! | `machine`, `local`, `inbox`, `global`, `causes` | the model as tables |
//! | `typed`, `property` | the values behind the numbers in the tables, and the model's code |
//! | `typed/audit` | tests whether a model is deterministic, hashed correctly, and symmetric |
//! | `typed/dropped` | tests that dropped messages have no effect |
//! | `typed/direct` | stateright's own model, which confirms what the tables have found |
//! | `machine/reductions`, `typed/term_order` | replies that are sent at once; term order and its premises |
//! | `fingerprint` | fingerprints of states, also under symmetry |
//! | `decode`, `typed/state_builder` | from numbers back to actions and states |

pub(crate) mod causes;
mod decode;
pub(crate) mod fingerprint;
pub(crate) mod global;
pub(crate) mod inbox;
pub(crate) mod local;
pub(crate) mod machine;
pub(crate) mod property;
pub(crate) mod typed;
