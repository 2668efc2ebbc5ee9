//! Answers the question "can this happen in Raft?", for `check ask`.
//!
//! A question is an expression in [CEL](https://cel.dev) about the servers `a`, `b` and `c`, such as
//! `a.leader && b.leader`. It becomes the property that this never happens. The model checker's counterexample to that
//! property is then the example that the user has asked for.
//!
//! | module | subject |
//! |---|---|
//! | `variables`, `step` | what an expression can read of a server, and of the last step |
//! | `core_fields`, `definitions` | every other field of the core, as its source defines it |
//! | `types`, `typecheck` | finding the mistakes in an expression before it is evaluated |
//! | `source` | positions in the text of an expression |
//! | `expression`, `evaluation` | evaluating an expression on a cluster, and for one choice of servers |
//! | `sequence` | expressions that become true one after another |
//! | `closeness` | how much of an expression is true, which guides the search |
//! | `limits` | the bounds that limit what an expression reads |
//! | `question` | the search for an answer |
//! | `shown` | an expression whose value a replay shows |

mod closeness;
mod core_fields;
mod definitions;
mod evaluation;
mod expression;
mod limits;
mod question;
mod sequence;
mod shown;
mod source;
mod step;
mod typecheck;
mod types;
mod variables;

pub use self::evaluation::Missing;
pub use self::expression::{Explanation, Quantifier};
pub use self::limits::Limit;
pub use self::question::{Answer, Example, NotFound, Question, Usage};
pub use self::shown::Shown;
pub use self::source::Mistake;
pub use self::step::{STEP_VARIABLES, StepVariable};
pub use self::variables::{Datum, VARIABLES, Variable};
