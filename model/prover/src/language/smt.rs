//! Translates formulas into SMT-LIB.
//!
//! The statement `name` becomes the symbol `|$name|`, and its value after a step becomes `|$name'|`.

use std::collections::BTreeSet;
use std::fmt::Write;

use super::syntax::{
    Body, Comparison, Expr, Quantifier, Range, Specification, Time, Type, Variable,
};

/// Representation of values in a query.
#[derive(Clone, Copy, Debug)]
pub enum Encoding {
    /// Numbers and listed values are integers, and quantifiers stay quantifiers.
    Unbounded,
    /// Each value is a bit vector, with the number of bits that this function returns for its type. A quantifier becomes
    /// the list of all its instances.
    Finite(fn(&Type) -> u32),
}

/// A query that is being written. It contains only the definitions that its formulas use.
pub struct Query<'a> {
    specification: &'a Specification,
    encoding: Encoding,
    /// Names that have a symbol in `text`.
    defined: BTreeSet<String>,
    text: String,
}

/// The state in which a formula's state variables are read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Moment {
    BeforeStep,
    AfterStep,
}

impl<'a> Query<'a> {
    /// Starts a query with `prelude`, which must declare all types. It may also define statements, by their symbols.
    pub fn new(specification: &'a Specification, encoding: Encoding, prelude: &str) -> Query<'a> {
        // Each symbol in the prelude looks like `|$name|`.
        let defined = prelude
            .split('|')
            .filter_map(|symbol| symbol.strip_prefix('$'))
            .map(String::from)
            .collect();
        Query {
            specification,
            encoding,
            defined,
            text: prelude.into(),
        }
    }

    /// Adds the assertion that a formula holds.
    pub fn assert(&mut self, formula: &Expr) {
        let formula = self.term(formula);
        let _ = writeln!(self.text, "(assert {formula})");
    }

    /// Returns an expression as a term, and adds the definitions that it needs.
    pub fn term(&mut self, expr: &Expr) -> String {
        self.translate(expr, Moment::BeforeStep)
    }

    /// Returns the prelude, the definitions and the assertions.
    pub fn into_text(self) -> String {
        self.text
    }

    /// Translates an expression into a term of SMT-LIB. A state variable with a prime, such as `Term'(n)`, stands for
    /// its value after the step. One without a prime is read at `moment`, before or after the step.
    fn translate(&mut self, expr: &Expr, moment: Moment) -> String {
        match expr {
            Expr::Truth(truth) => truth.to_string(),
            Expr::Number(number) => self.literal(*number, &Type::Number),
            Expr::Listed { ty, position } => {
                self.literal(*position as u64, &Type::Declared(ty.clone()))
            }
            Expr::Variable(variable) => variable.name.clone(),
            Expr::Quantified {
                quantifier,
                variables,
                range,
                body,
            } => {
                // The range becomes a condition in the body. A quantifier with a range has only one variable.
                let body = self.within_range(*quantifier, &variables[0], range, body, moment);
                self.quantified(*quantifier, variables, body)
            }
            // A majority occurs only in an obligation, which is never primed, so `moment` is not needed.
            Expr::Majority {
                variable,
                config,
                witness,
                body,
            } => self.majority(variable, config, witness, body),
            Expr::Call {
                name, is_primed, ..
            } => {
                // In `Term'(n)`, only `Term` is read after the step. The arguments are still read at `moment`.
                let read_at = if *is_primed {
                    Moment::AfterStep
                } else {
                    moment
                };
                let symbol = self.symbol(name, read_at);
                self.application(&symbol, expr, moment)
            }
            Expr::Not(_) => self.application("not", expr, moment),
            Expr::And(_) => self.application("and", expr, moment),
            Expr::Or(_) => self.application("or", expr, moment),
            Expr::Implies(..) => self.application("=>", expr, moment),
            Expr::Compare(comparison, ..) => {
                let operator = self.comparison(*comparison);
                self.application(operator, expr, moment)
            }
            Expr::If { .. } => self.application("ite", expr, moment),
        }
    }

    /// Returns the term that applies `operator` to the parts of `expr`.
    fn application(&mut self, operator: &str, expr: &Expr, moment: Moment) -> String {
        let operands = self.list(expr.parts(), moment);
        if operands.is_empty() {
            operator.to_string()
        } else {
            format!("({operator} {operands})")
        }
    }

    fn list<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>, moment: Moment) -> String {
        let terms: Vec<String> = exprs
            .into_iter()
            .map(|expr| self.translate(expr, moment))
            .collect();
        terms.join(" ")
    }

    fn literal(&self, value: u64, ty: &Type) -> String {
        match self.encoding {
            Encoding::Unbounded => value.to_string(),
            Encoding::Finite(bits) => format!("(_ bv{value} {})", bits(ty)),
        }
    }

    fn comparison(&self, comparison: Comparison) -> &'static str {
        match (comparison, self.encoding) {
            (Comparison::Equal, _) => "=",
            (Comparison::NotEqual, _) => "distinct",
            (Comparison::Less, Encoding::Unbounded) => "<",
            (Comparison::AtMost, Encoding::Unbounded) => "<=",
            (Comparison::Less, Encoding::Finite(_)) => "bvult",
            (Comparison::AtMost, Encoding::Finite(_)) => "bvule",
        }
    }

    /// Translates the body of a quantifier, with the condition that its variable is in the range.
    fn within_range(
        &mut self,
        quantifier: Quantifier,
        variable: &Variable,
        range: &Range,
        body: &Expr,
        moment: Moment,
    ) -> String {
        let body = self.translate(body, moment);
        let name = &variable.name;

        let is_in_range = match range {
            Range::Any { triggers } => return self.with_triggers(body, triggers, moment),
            Range::Set(set) => format!("({} {name})", self.symbol(set, moment)),
            Range::Between { low, high } => {
                let low = self.translate(low, moment);
                let high = self.translate(high, moment);
                let less = self.comparison(Comparison::Less);
                let at_most = self.comparison(Comparison::AtMost);
                format!("(and ({less} {low} {name}) ({at_most} {name} {high}))")
            }
        };
        match quantifier {
            Quantifier::All => format!("(=> {is_in_range} {body})"),
            Quantifier::Some => format!("(and {is_in_range} {body})"),
        }
    }

    /// Adds the hints for the solver to a quantifier's body. They do not change its meaning.
    fn with_triggers(&mut self, body: String, triggers: &[Vec<Expr>], moment: Moment) -> String {
        // A formula about the state after a step is only ever a goal, and a goal needs no triggers. Nor does a finite
        // encoding, which has no quantifiers left.
        if triggers.is_empty()
            || moment == Moment::AfterStep
            || matches!(self.encoding, Encoding::Finite(_))
        {
            return body;
        }

        let mut patterns = String::new();
        for terms in triggers {
            let _ = write!(patterns, " :pattern ({})", self.list(terms, moment));
        }
        format!("(! {body}{patterns})")
    }

    fn quantified(&self, quantifier: Quantifier, variables: &[Variable], body: String) -> String {
        let (binder, junction) = match quantifier {
            Quantifier::All => ("forall", "and"),
            Quantifier::Some => ("exists", "or"),
        };
        let Encoding::Finite(bits) = self.encoding else {
            return format!("({binder} ({}) {body})", sorted_variables(variables));
        };

        // In a finite encoding, write out the formula once for each value of each variable.
        let mut formula = body;
        for Variable { name, ty } in variables {
            let mut instances = String::new();
            for value in 0..1 << bits(ty) {
                let _ = write!(
                    instances,
                    " (let (({name} {})) {formula})",
                    self.literal(value, ty)
                );
            }
            formula = format!("({junction}{instances})");
        }
        formula
    }

    /// Translates "a majority satisfies the body" as "the witness is a majority, and all its members satisfy the body".
    fn majority(
        &mut self,
        variable: &Variable,
        config: &Expr,
        witness: &str,
        body: &Expr,
    ) -> String {
        let witness = self.symbol(witness, Moment::BeforeStep);
        let is_majority = self.symbol("isMajority", Moment::BeforeStep);
        let member = self.symbol("member", Moment::BeforeStep);
        let config = self.term(config);
        let body = self.term(body);

        let if_member = format!("(=> ({member} {} {witness}) {body})", variable.name);
        let all_members =
            self.quantified(Quantifier::All, std::slice::from_ref(variable), if_member);
        format!("(and ({is_majority} {witness} {config}) {all_members})")
    }

    /// Returns the symbol of a statement, and adds its definition if the query lacks it.
    fn symbol(&mut self, name: &str, moment: Moment) -> String {
        let statement = self.specification.get(name);
        // Only a statement about the state needs a second, primed symbol for its value after the step.
        let is_primed = moment == Moment::AfterStep && statement.time == Time::State;
        let full_name = if is_primed {
            format!("{name}'")
        } else {
            name.to_string()
        };
        let symbol = format!("|${full_name}|");
        if !self.defined.insert(full_name) {
            return symbol;
        }

        // After a step, a state variable has the value of its `next` expression, which reads the state before the step.
        let definition = match &statement.body {
            Body::State { next, .. } if is_primed => Some(self.translate(next, Moment::BeforeStep)),
            _ => statement.value().map(|value| self.translate(value, moment)),
        };

        // The translation above has already added the symbols that the definition uses, so they precede this symbol in
        // the query. A statement without a definition becomes an uninterpreted function.
        let result = &statement.result;
        if let Some(definition) = definition {
            let parameters = sorted_variables(&statement.parameters);
            let _ = writeln!(
                self.text,
                "(define-fun {symbol} ({parameters}) {result} {definition})"
            );
        } else {
            let types: Vec<String> = statement
                .parameters
                .iter()
                .map(|parameter| parameter.ty.to_string())
                .collect();
            let _ = writeln!(
                self.text,
                "(declare-fun {symbol} ({}) {result})",
                types.join(" ")
            );
        }
        symbol
    }
}

/// Returns variables with their sorts, such as `(n Server) (i Number)`.
fn sorted_variables(variables: &[Variable]) -> String {
    let pairs: Vec<String> = variables
        .iter()
        .map(|Variable { name, ty }| format!("({name} {ty})"))
        .collect();
    pairs.join(" ")
}
