//! Measures how close a choice of servers is to answering a question. That guides the search, and decides no answer.

use cel::IdedExpr;
use cel::common::ast::{ComprehensionExpr, Expr, operators as op};

use crate::evaluation::Evaluation;
use crate::expression::{condition_of_macro, for_some_item};
use crate::typecheck::call;

/// A condition that should become true.
pub(crate) enum Goal {
    All(Vec<Goal>),
    Any(Vec<Goal>),
    Part {
        tree: IdedExpr,
        /// The two sides, if the part is a comparison.
        sides: Option<Box<[IdedExpr; 2]>>,
    },
}

impl Goal {
    /// Returns the goal that `node` has the `wanted` value. `macros` are the calls of `exists` or `all` that enclose it.
    pub fn new(node: &IdedExpr, wanted: bool, macros: &[&ComprehensionExpr]) -> Goal {
        let mut sides = None;
        if let Expr::Call(call) = &node.expr {
            let operands = || call.args.iter().map(|arg| Goal::new(arg, wanted, macros));
            match (call.func_name.as_str(), wanted) {
                (op::LOGICAL_NOT, _) => return Goal::new(&call.args[0], !wanted, macros),
                (op::LOGICAL_AND, true) | (op::LOGICAL_OR, false) => {
                    return Goal::All(operands().flat_map(Goal::conjuncts).collect());
                }
                (op::LOGICAL_OR, true) | (op::LOGICAL_AND, false) => {
                    return Goal::Any(operands().collect());
                }
                (op::EQUALS | op::LESS | op::LESS_EQUALS | op::GREATER | op::GREATER_EQUALS, _)
                    if macros.is_empty() =>
                {
                    sides = Some(Box::new([call.args[0].clone(), call.args[1].clone()]));
                }
                _ => {}
            }
        }

        let condition = if wanted {
            node.clone()
        } else {
            call(op::LOGICAL_NOT, [node.clone()])
        };
        let tree = macros.iter().rev().fold(condition, for_some_item);
        let whole = Goal::Part { tree, sides };

        // A list is closer to having a wanted item if some of its items meet parts of the condition.
        let Some((macro_call, condition)) = condition_of_macro(node) else {
            return whole;
        };
        let enclosing = [macros, &[macro_call]].concat();
        Goal::All(vec![whole, Goal::new(condition, wanted, &enclosing)])
    }

    fn conjuncts(self) -> Vec<Goal> {
        match self {
            Goal::All(goals) => goals,
            other => vec![other],
        }
    }

    /// Returns how much of the goal is reached, in percent. Shifts a bit for each part into `parts`: 1 if it is true.
    pub fn percent(&self, evaluation: &Evaluation, parts: &mut u64) -> u32 {
        match self {
            Goal::All(goals) => {
                let sum: u32 = goals
                    .iter()
                    .map(|goal| goal.percent(evaluation, parts))
                    .sum();
                sum / u32::try_from(goals.len()).unwrap_or(u32::MAX)
            }
            Goal::Any(goals) => {
                let percents = goals.iter().map(|goal| goal.percent(evaluation, parts));
                percents.max().unwrap_or(0)
            }
            Goal::Part { tree, sides } => {
                let is_true = evaluation.truth(tree) == Ok(true);
                *parts = parts.rotate_left(1) ^ u64::from(is_true);
                if is_true {
                    return 100;
                }

                // A comparison of numbers is nearly true if they are close.
                let distance = sides
                    .as_deref()
                    .and_then(|sides| distance(evaluation, sides));
                distance.map_or(0, |distance| 60 / (1 + distance.min(5)))
            }
        }
    }
}

/// Returns the difference between two values, or `None` if they are not numbers.
fn distance(evaluation: &Evaluation, [left, right]: &[IdedExpr; 2]) -> Option<u32> {
    let difference = evaluation.number(left)?.abs_diff(evaluation.number(right)?);
    difference.try_into().ok()
}
