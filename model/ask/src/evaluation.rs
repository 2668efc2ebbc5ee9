//! Evaluates a checked syntax tree for one choice of servers.
//!
//! `cel` only parses. Its interpreter would need a copy of each value, and cannot tell a value that is *unknown* from an
//! error. As in CEL's specification, `&&`, `||`, `exists` and `all` ignore both if their other operands decide the result.
//! Otherwise unknown wins: in `message.success && a.log[1].term == 1`, the first part may guard the second.

use std::rc::Rc;

use cel::IdedExpr;
use cel::common::ast::{
    CallExpr, ComprehensionExpr, Expr, LiteralValue, SelectExpr, operators as op,
};
use raftlab_core::{Entry, ServerId};

use crate::typecheck::{Checked, SERVERS};
use crate::variables::{Datum, kind_of, signed};

/// Maximum number of list items that one evaluation visits. It limits the cost of nested loops.
const ITEMS_MAX: u32 = 50_000;

/// A value that an expression has read in vain.
#[derive(Clone, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub enum Missing {
    /// A field that this kind of step, message or role lacks, such as `message.success`.
    Field(String),
    /// A leader's matchIndex or nextIndex for a server outside its configuration. As an error, this would end nearly
    /// every question about them at the first membership change.
    NonMember,
}

/// The reason why a part of an expression has no value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Lack {
    /// A mistake of the user: what has happened, and how to avoid it.
    Error(String),
    Unknown(Missing),
}

/// The fields that the expression reads of one server or of the step, in the order of [`Checked`].
pub(crate) struct View {
    pub values: Vec<Datum>,
    pub fingerprint: u128,
}

/// What an expression can read.
pub(crate) struct Evaluation<'a> {
    pub checked: &'a Checked,
    pub servers: &'a [View],
    pub step: &'a View,
    /// The server that each of the [`names`](Checked::names) stands for.
    pub chosen: &'a [&'a View],
}

/// A value within an expression. The type check has made sure that each operator gets the kind that it needs.
#[derive(Clone, PartialEq)]
enum Value<'a> {
    Bool(bool),
    Number(i64),
    Word(&'a str),
    Id(Option<ServerId>),
    Entry(&'a Entry),
    Server(&'a View),
    List(Rc<[Value<'a>]>),
    ByServer(&'a [(ServerId, Datum)]),
}

type Evaluated<'a> = Result<Value<'a>, Lack>;

/// One evaluation, while it is in progress.
struct Interpreter<'a> {
    reads: &'a Evaluation<'a>,
    /// The variables of the enclosing macros, the innermost last. An accumulator can lack its value.
    scope: Vec<(&'a str, Evaluated<'a>)>,
    /// Number of list items that were visited.
    items: u32,
}

impl Evaluation<'_> {
    /// Returns whether a condition is true.
    pub fn truth(&self, condition: &IdedExpr) -> Result<bool, Lack> {
        self.value(condition)
            .map(|value| value == Value::Bool(true))
    }

    /// Returns the value of a `node`, if that is a number.
    pub fn number(&self, node: &IdedExpr) -> Option<i64> {
        match self.value(node) {
            Ok(Value::Number(number)) => Some(number),
            _ => None,
        }
    }

    /// Returns the value of the whole expression as text. `ids` are those of the servers.
    pub fn text(&self, ids: &[ServerId]) -> String {
        match self.value(&self.checked.tree) {
            Ok(value) => self.describe(&value, ids),
            Err(Lack::Unknown(_)) => "null".into(),
            Err(Lack::Error(_)) => "error".into(),
        }
    }

    fn describe(&self, value: &Value, ids: &[ServerId]) -> String {
        match value {
            Value::Bool(truth) => truth.to_string(),
            Value::Number(number) => number.to_string(),
            Value::Word(word) => word.to_string(),
            Value::Id(id) => Datum::Id(*id).to_string(),
            Value::Entry(entry) => entry.to_string(),
            Value::Server(view) => {
                let position = self.servers.element_offset(view);
                Datum::Id(position.map(|position| ids[position])).to_string()
            }
            Value::List(items) => {
                let items: Vec<_> = items.iter().map(|item| self.describe(item, ids)).collect();
                format!("[{}]", items.join(" "))
            }
            Value::ByServer(values) => Datum::ByServer(values.to_vec()).to_string(),
        }
    }

    fn value<'a>(&'a self, node: &'a IdedExpr) -> Evaluated<'a> {
        let mut interpreter = Interpreter {
            reads: self,
            scope: Vec::new(),
            items: 0,
        };
        let value = interpreter.value(node);
        if interpreter.items > ITEMS_MAX {
            return Err(Lack::Error(format!(
                "it goes through more than {ITEMS_MAX} items of lists. Nest fewer calls such as `exists` in each other"
            )));
        }
        value
    }
}

impl<'a> Interpreter<'a> {
    fn value(&mut self, node: &'a IdedExpr) -> Evaluated<'a> {
        match &node.expr {
            Expr::Literal(LiteralValue::Boolean(truth)) => Ok(Value::Bool(*truth.inner())),
            Expr::Literal(LiteralValue::Int(number)) => Ok(Value::Number(*number.inner())),
            Expr::Literal(LiteralValue::String(word)) => Ok(Value::Word(word.inner())),
            Expr::Literal(LiteralValue::Null) => Ok(Value::Id(None)),
            Expr::Ident(name) => self.named(name),
            Expr::Select(select) => self.field(select),
            Expr::Call(call) => self.call(call),
            Expr::Comprehension(macro_call) => self.repeat(macro_call),
            Expr::List(list) => Ok(Value::List(self.values(list.elements.iter())?.into())),
            _ => unreachable!("the type check refuses other literals, maps and messages"),
        }
    }

    /// Returns the values of all `nodes`. If several lack theirs, an unknown value wins over an error.
    fn values(
        &mut self,
        nodes: impl Iterator<Item = &'a IdedExpr>,
    ) -> Result<Vec<Value<'a>>, Lack> {
        let mut values = Vec::new();
        let mut lack = None;
        for node in nodes {
            match self.value(node) {
                Ok(value) => values.push(value),
                Err(later) => lack = Some(later.after(lack)),
            }
        }
        lack.map_or(Ok(values), Err)
    }

    /// Returns the value of a variable of a macro, if one has this name.
    fn bound(&self, name: &str) -> Option<&Evaluated<'a>> {
        let variable = self.scope.iter().rfind(|(known, _)| *known == name);
        variable.map(|(_, value)| value)
    }

    fn named(&self, name: &str) -> Evaluated<'a> {
        if let Some(value) = self.bound(name) {
            return value.clone();
        }
        if name == SERVERS {
            return Ok(Value::List(
                self.reads.servers.iter().map(Value::Server).collect(),
            ));
        }
        let position = self
            .reads
            .checked
            .names
            .iter()
            .position(|known| *known == name);
        Ok(Value::Server(
            self.reads.chosen[position.expect("a checked name")],
        ))
    }

    fn field(&mut self, select: &'a SelectExpr) -> Evaluated<'a> {
        let Checked {
            fields,
            step_fields,
            ..
        } = self.reads.checked;

        // `step` and `message` have no value of their own.
        if let Expr::Ident(owner) = &select.operand.expr
            && self.bound(owner).is_none()
            && let Some(position) = step_fields
                .iter()
                .position(|field| field.name.split_once('.') == Some((owner, &select.field)))
        {
            let value = Value::of(&self.reads.step.values[position]);
            if select.test {
                return Ok(Value::Bool(value.is_some()));
            }
            return value
                .ok_or_else(|| Lack::Unknown(Missing::Field(step_fields[position].name.clone())));
        }

        Ok(
            match (self.value(&select.operand)?, select.field.as_str()) {
                (Value::Entry(entry), "index") => Value::Number(signed(entry.id.index.0)),
                (Value::Entry(entry), "term") => Value::Number(signed(entry.id.term.0)),
                (Value::Entry(entry), _) => Value::Word(kind_of(entry)),
                (Value::Server(view), name) => {
                    let position = fields.iter().position(|field| field.name == name);
                    let value = Value::of(&view.values[position.expect("a checked field")]);
                    if select.test {
                        return Ok(Value::Bool(value.is_some()));
                    }
                    value.ok_or_else(|| Lack::Unknown(Missing::Field(format!("a.{name}"))))?
                }
                _ => unreachable!("only entries and servers have fields"),
            },
        )
    }

    fn call(&mut self, call: &'a CallExpr) -> Evaluated<'a> {
        match (call.func_name.as_str(), &call.args[..]) {
            (op::LOGICAL_AND, operands) => self.first_that_is(false, operands),
            (op::LOGICAL_OR, operands) => self.first_that_is(true, operands),
            (op::CONDITIONAL, [condition, then, otherwise]) => {
                let holds = self.value(condition)? == Value::Bool(true);
                self.value(if holds { then } else { otherwise })
            }
            (op::NOT_STRICTLY_FALSE, [condition]) => {
                Ok(Value::Bool(self.value(condition) != Ok(Value::Bool(false))))
            }
            // The target of a method is its first operand.
            (function, operands) => {
                let operands = call.target.as_deref().into_iter().chain(operands);
                apply(function, &self.values(operands)?)
            }
        }
    }

    /// Returns `decisive` if an operand has that value, even if an earlier one has none.
    fn first_that_is(&mut self, decisive: bool, operands: &'a [IdedExpr]) -> Evaluated<'a> {
        let mut lack = None;
        for operand in operands {
            match self.value(operand) {
                Ok(value) if value == Value::Bool(decisive) => return Ok(value),
                Ok(_) => {}
                Err(later) => lack = Some(later.after(lack)),
            }
        }
        lack.map_or(Ok(Value::Bool(!decisive)), Err)
    }

    /// Runs a macro such as `exists`, which the parser has turned into a loop that updates an accumulator.
    fn repeat(&mut self, macro_call: &'a ComprehensionExpr) -> Evaluated<'a> {
        let items = self.value(&macro_call.iter_range)?.items();
        let initial = self.value(&macro_call.accu_init);
        let accumulator = self.scope.len();
        self.scope.push((&macro_call.accu_var, initial));

        for item in items.iter() {
            self.items += 1;
            if self.items > ITEMS_MAX || self.value(&macro_call.loop_cond) == Ok(Value::Bool(false))
            {
                break;
            }
            self.scope.push((&macro_call.iter_var, Ok(item.clone())));
            let next = self.value(&macro_call.loop_step);
            self.scope.pop();

            let (_, so_far) = &mut self.scope[accumulator];
            *so_far = next.map_err(|later| later.after(so_far.clone().err()));
        }

        let result = self.value(&macro_call.result);
        self.scope.pop();
        result
    }
}

/// Applies a function that needs all its operands.
fn apply<'a>(function: &str, operands: &[Value<'a>]) -> Evaluated<'a> {
    Ok(match (function, operands) {
        (op::EQUALS, [left, right]) => Value::Bool(left == right),
        (op::NOT_EQUALS, [left, right]) => Value::Bool(left != right),
        (op::LOGICAL_NOT, [Value::Bool(truth)]) => Value::Bool(!truth),
        (op::IN, [item, list]) => Value::Bool(list.items().contains(item)),
        (op::ADD, [Value::List(left), Value::List(right)]) => {
            Value::List([&left[..], &right[..]].concat().into())
        }
        (op::INDEX, [Value::List(log), Value::Number(index)]) => entry(log, *index)?,
        (op::INDEX, [Value::ByServer(indexes), Value::Id(server)]) => index_of(indexes, *server)?,
        (op::NEGATE, [Value::Number(number)]) => calculate(op::SUBSTRACT, 0, *number)?,
        (_, [Value::Number(left), Value::Number(right)]) => calculate(function, *left, *right)?,
        ("size", [list]) => Value::Number(signed(list.items().len() as u64)),
        _ => unreachable!("the type check refuses this use of `{function}`"),
    })
}

fn calculate(operator: &str, left: i64, right: i64) -> Evaluated<'static> {
    let number = match operator {
        op::LESS => return Ok(Value::Bool(left < right)),
        op::LESS_EQUALS => return Ok(Value::Bool(left <= right)),
        op::GREATER => return Ok(Value::Bool(left > right)),
        op::GREATER_EQUALS => return Ok(Value::Bool(left >= right)),
        op::DIVIDE | op::MODULO if right == 0 => {
            return Err(Lack::Error(format!(
                "it divides {left} by zero. Test the divisor first, as in `a.term > 0 && …`"
            )));
        }
        op::ADD => left.checked_add(right),
        op::SUBSTRACT => left.checked_sub(right),
        op::MULTIPLY => left.checked_mul(right),
        op::DIVIDE => left.checked_div(right),
        _ => left.checked_rem(right),
    };
    let too_large = || Lack::Error("a number overflows 64 bits. Use smaller numbers".into());
    number.map(Value::Number).ok_or_else(too_large)
}

/// Returns the entry of a whole `log` that has this index. Raft counts from 1.
fn entry<'a>(log: &[Value<'a>], index: i64) -> Evaluated<'a> {
    let position = usize::try_from(index)
        .ok()
        .and_then(|index| index.checked_sub(1));
    let found = position.and_then(|position| log.get(position));
    found.cloned().ok_or_else(|| {
        Lack::Error(format!(
            "a log has no entry {index}. Its indexes run from 1 to its size, so test that first, as in `a.log.size() >= 2 && a.log[2].term == 1`"
        ))
    })
}

/// Looks up a `server` in matchIndex or nextIndex, which are empty unless their owner leads.
fn index_of(indexes: &[(ServerId, Datum)], server: Option<ServerId>) -> Evaluated<'_> {
    match indexes.iter().find(|(known, _)| Some(*known) == server) {
        Some((_, value)) => Value::of(value).ok_or(Lack::Unknown(Missing::NonMember)),
        None if indexes.is_empty() => Err(Lack::Error(format!(
            "there is no matchIndex, nextIndex or other value for {}. Only a leader has them, so test `a.leader` first",
            Datum::Id(server)
        ))),
        None => Err(Lack::Unknown(Missing::NonMember)),
    }
}

impl<'a> Value<'a> {
    /// Returns the value of a variable, unless it is absent.
    fn of(datum: &'a Datum) -> Option<Value<'a>> {
        Some(match datum {
            Datum::Absent => return None,
            Datum::Bool(truth) => Value::Bool(*truth),
            Datum::Number(number) => Value::Number(*number),
            Datum::Word(word) => Value::Word(word),
            Datum::Text(text) => Value::Word(text),
            Datum::Id(id) => Value::Id(*id),
            Datum::Entry(entry) => Value::Entry(entry),
            Datum::List(items) => Value::List(items.iter().filter_map(Value::of).collect()),
            Datum::ByServer(indexes) => Value::ByServer(indexes),
        })
    }

    /// Returns the items of a list. Those of matchIndex and nextIndex are the ids of their servers.
    fn items(&self) -> Rc<[Value<'a>]> {
        match self {
            Value::List(items) => Rc::clone(items),
            Value::ByServer(indexes) => {
                indexes.iter().map(|(id, _)| Value::Id(Some(*id))).collect()
            }
            _ => unreachable!("the type check has found a list"),
        }
    }
}

impl Lack {
    /// Returns the more important of this and an `earlier` lack, or the earlier one if they are alike.
    fn after(self, earlier: Option<Lack>) -> Lack {
        let rank = |lack: &Lack| match lack {
            Lack::Error(_) => 0,
            Lack::Unknown(Missing::NonMember) => 1,
            Lack::Unknown(Missing::Field(_)) => 2,
        };
        match earlier {
            Some(earlier) if rank(&earlier) >= rank(&self) => earlier,
            _ => self,
        }
    }
}

impl PartialEq for View {
    /// An expression that compares servers also reads their ids, so only the same server has the same view.
    fn eq(&self, other: &View) -> bool {
        self.fingerprint == other.fingerprint
    }
}
