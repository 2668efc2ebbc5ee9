//! Rejects statements that have the right types, but would make the proof unsound.

use std::collections::{BTreeMap, BTreeSet};

use super::syntax::{Body, Error, Expr, Keyword, Specification, Statement, Time};

/// Finds out what each statement depends on, and checks that it may.
pub(super) fn validate(specification: &mut Specification) -> Result<(), Error> {
    let mut times = Times {
        specification,
        known: BTreeMap::new(),
        in_progress: Vec::new(),
    };
    let mut witnesses = BTreeSet::new();

    let mut found = Vec::new();
    for statement in &specification.statements {
        found.push(times.check(statement)?);
        if let Some(value) = statement.value() {
            let is_demanded = statement.keyword == Keyword::Obligation;
            check_majorities(statement, value, is_demanded, &mut witnesses)?;
        }
    }

    for (statement, time) in specification.statements.iter_mut().zip(found) {
        statement.time = time;
    }
    Ok(())
}

/// A depth-first search through the definitions.
struct Times<'a> {
    specification: &'a Specification,
    known: BTreeMap<&'a str, Time>,
    /// Statements whose definitions are being followed. If the search meets one of them again, it has found a cycle.
    in_progress: Vec<&'a str>,
}

impl<'a> Times<'a> {
    /// Returns whether a statement depends on constants only, on a state, or on a step. Fails if a statement of its
    /// kind must not depend on that much.
    fn check(&mut self, statement: &'a Statement) -> Result<Time, Error> {
        let name = &statement.name;
        if let Body::State { first, next } = &statement.body {
            self.of_expr(next, statement)?;
            if let Some(first) = first
                && self.of_expr(first, statement)? != Time::Never
            {
                return Err(statement
                    .place
                    .error(format!("the first value of `{name}` must be constant")));
            }
        }

        let time = self.of_statement(statement)?;
        match statement.keyword {
            Keyword::Axiom if time > Time::Never => Err(statement
                .place
                .error(format!("the axiom `{name}` may use only constants"))),
            Keyword::Invariant | Keyword::Theorem if time > Time::State => {
                Err(statement.place.error(format!(
                    "`{name}` is about one state, and must not use a word of a step"
                )))
            }
            _ => Ok(time),
        }
    }

    fn of_statement(&mut self, statement: &'a Statement) -> Result<Time, Error> {
        let name = statement.name.as_str();
        if let Some(time) = self.known.get(name) {
            return Ok(*time);
        }
        if self.in_progress.contains(&name) {
            return Err(statement
                .place
                .error(format!("`{name}` is defined in terms of itself")));
        }

        let mut time = match statement.keyword {
            Keyword::Word | Keyword::Set => Time::Step,
            Keyword::State => Time::State,
            _ => Time::Never,
        };
        if let Some(value) = statement.value() {
            self.in_progress.push(name);
            time = time.max(self.of_expr(value, statement)?);
            self.in_progress.pop();
        }
        self.known.insert(name, time);
        Ok(time)
    }

    /// Returns the most that any part of an expression depends on. Errors are reported at the statement `within`.
    fn of_expr(&mut self, expr: &'a Expr, within: &Statement) -> Result<Time, Error> {
        let mut time = Time::Never;
        if let Some(name) = expr.reference() {
            let used = self.specification.get(name);
            if used.keyword == Keyword::Obligation {
                return Err(within.place.error(format!(
                    "the obligation `{name}` cannot be part of a formula"
                )));
            }
            time = self.of_statement(used)?;

            // A prime turns a formula about a state into one about a step.
            if let Expr::Call {
                is_primed: true, ..
            } = expr
            {
                if time != Time::State {
                    return Err(within.place.error(format!(
                        "`{name}` is not about a state, so it takes no prime"
                    )));
                }
                time = Time::Step;
            }
        }

        for part in expr.parts() {
            time = time.max(self.of_expr(part, within)?);
        }
        Ok(time)
    }
}

/// Checks that a majority occurs only where an obligation *demands* one, and that each has its own witness.
///
/// The proof replaces "there is a majority" by "the witness is a majority". That is right only for a premise, and not
/// under a negation or in a condition. `is_demanded` says whether `expr` is in such a safe position of an obligation.
/// `witnesses` collects the witnesses that are already taken.
fn check_majorities<'a>(
    statement: &Statement,
    expr: &'a Expr,
    is_demanded: bool,
    witnesses: &mut BTreeSet<&'a str>,
) -> Result<(), Error> {
    if let Expr::Majority { witness, .. } = expr {
        if !is_demanded {
            return Err(statement.place.error(
                "a majority can only be demanded by an obligation: not negated, and in no condition",
            ));
        }
        if !witnesses.insert(witness) {
            return Err(statement
                .place
                .error(format!("`{witness}` names two majorities")));
        }
    }

    for (position, part) in expr.parts().into_iter().enumerate() {
        let stays_demanded = match expr {
            Expr::And(_) | Expr::Or(_) | Expr::Quantified { .. } => true,
            // The first part is the condition.
            Expr::Implies(..) | Expr::If { .. } => position > 0,
            _ => false,
        };
        check_majorities(statement, part, is_demanded && stays_demanded, witnesses)?;
    }
    Ok(())
}
