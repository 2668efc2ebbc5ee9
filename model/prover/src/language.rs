//! Translates the code blocks of `OBLIGATIONS.md` and `PROOF.md` into Rust and into SMT-LIB.
//!
//! The language is first-order logic with types and an order, and without arithmetic. This module is trusted: the solver
//! proves one translation, and the core is checked against the other. `model/proof/tests/translation.rs` compares the two.
//!
//! ```text
//! page ─▶ tokens ─▶ statement heads ─▶ typed formulas ─▶ validation ─▶ Specification ─▶ Rust, SMT-LIB
//! ```
//!
//! A statement starts in the first column, and continues on indented lines:
//!
//! | statement | meaning |
//! |---|---|
//! | `type Server` | a type whose values can only be compared for equality |
//! | `type Role = FOLLOWER, LEADER` | a type with exactly these values |
//! | `variable n, a: Server` | names for parameters and quantified variables |
//! | `constant termOf(m): Number` | a function that is the same in every step. Without a type, it is a predicate |
//! | `word term: Number` | a function whose value depends on the step |
//! | `set sent: Message` | a word that is a finite set: `sent(m)`, or `all m in sent: …` |
//! | `define term = …` | the value of a word that an earlier page has declared |
//! | `state Term(n): Number = 0 next …` | a variable of the cluster: its first value, and its value after a step |
//! | `let name(n): Number = …` | an abbreviation |
//! | `obligation name = …` | a proof obligation. [`Keyword`] lists the other kinds of named formula |
//!
//! From the weakest to the strongest, the operators are `implies`, `or`, `and`, `not`, and the comparisons, which can
//! form a chain. Quantifiers and `if` reach as far as they can. A prime after the name of a state variable, or of a
//! formula about the state, means its value after the step.
//!
//! The build script of `raftlab-proof` uses this module, so a mistake in `OBLIGATIONS.md` is a build error with its line.

mod formula;
pub mod rust;
pub mod smt;
mod statement;
mod syntax;
mod tokens;
mod validate;

pub use self::syntax::{
    Body, Comparison, Error, Expr, Keyword, Page, Place, Quantifier, Range, Specification,
    Statement, Time, Type, Variable,
};
