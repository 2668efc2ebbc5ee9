//! The values that a state can lack. They are *unknown*, and so is an expression that cannot do without one.
//!
//! `cel` treats a missing value as an error, which `&&`, `||`, `exists` and `all` ignore if their other operands decide
//! the result. Of two errors, it keeps an arbitrary one. But an unknown value must win over a real error, as CEL's
//! specification has it: in `message.success && a.log[1].term == 1`, the first part may guard the second.

use cel::common::ast::{Expr, operators as op};
use cel::{Context, ExecutionError, IdedExpr, Value};

use crate::source::children;

/// A value that an expression has read in vain.
#[derive(Clone, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub enum Missing {
    /// A field that this kind of step or message lacks, such as `message.success`.
    Field(String),
    /// A leader's matchIndex or nextIndex for a server outside its configuration. As an error, this would end nearly
    /// every question about them at the first membership change.
    NonMember,
}

/// Returns the field of the step or the message without which `node` has no value, if there is one.
pub(crate) fn missing_field(node: &IdedExpr, context: &Context) -> Option<String> {
    let error = context.resolve(node).err()?;
    match (&node.expr, error) {
        (_, ExecutionError::Interrupted) => None,
        // A name always has a value, and only the step and the message can lack a field.
        (Expr::Select(select), _) => match &select.operand.expr {
            Expr::Ident(owner) => Some(format!("{owner}.{}", select.field)),
            _ => missing_field(&select.operand, context),
        },
        (Expr::Call(call), _) if call.func_name == op::CONDITIONAL => {
            let evaluated = match context.resolve(&call.args[0]) {
                Ok(Value::Bool(true)) => &call.args[1],
                Ok(_) => &call.args[2],
                Err(_) => &call.args[0],
            };
            missing_field(evaluated, context)
        }
        (Expr::Comprehension(macro_call), _) => {
            let items = match context.resolve(&macro_call.iter_range) {
                Ok(Value::List(items)) => items.to_vec(),
                Ok(Value::Map(indexes)) => indexes.map.keys().map(Value::from).collect(),
                _ => return missing_field(&macro_call.iter_range, context),
            };

            let initial = context.resolve(&macro_call.accu_init).ok()?;
            let mut scope = context.new_inner_scope();
            scope.add_variable_from_value(&macro_call.accu_var, initial);
            items.into_iter().find_map(|item| {
                scope.add_variable_from_value(&macro_call.iter_var, item);
                missing_field(&macro_call.loop_step, &scope)
            })
        }
        _ => children(node)
            .into_iter()
            .find_map(|child| missing_field(child, context)),
    }
}
