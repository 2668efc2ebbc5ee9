//! Operations on one key, in the form for the search: what each observes, what it writes, and when.

use std::collections::HashMap;

use crate::history::{Action, Operation, Outcome};

/// A value, as a number that is unique among the operations on one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value(pub u32);

/// No value. Every key starts like this.
pub const ABSENT: Value = Value(0);

/// End time of an operation with an unknown outcome, which may still take effect.
pub const NEVER: u64 = u64::MAX;

/// An operation. At one moment between its start and its end, it observes the current value and writes a new one.
///
/// An operation with an unknown outcome is *optional*: it may never have taken effect. All others are *required*.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Op {
    /// Position among the operations on this key in the history.
    pub id: usize,
    /// Value that must be present. `None` means any.
    pub observes: Option<Value>,
    /// New value. `None` means that the value does not change.
    pub writes: Option<Value>,
    /// First moment at which the operation can take effect.
    pub start: u64,
    /// Last moment at which the operation can take effect, or [`NEVER`] if there is no last one.
    pub end: u64,
    /// True if the operation is known to have taken effect.
    pub is_required: bool,
}

/// What an operation does, without its times. The fields are those of [`Op`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Effect {
    observes: Option<Value>,
    writes: Option<Value>,
}

impl Effect {
    fn read(value: Value) -> Effect {
        Effect {
            observes: Some(value),
            writes: None,
        }
    }

    fn write(value: Value) -> Effect {
        Effect {
            observes: None,
            writes: Some(value),
        }
    }
}

impl Value {
    /// Returns the index in a table of all values.
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

impl Op {
    /// Returns whether the operation changes nothing.
    pub fn is_read(&self) -> bool {
        self.writes.is_none()
    }

    /// Returns the value that the operation observes and replaces. `None` unless it does both.
    pub(crate) fn replaced_value(&self) -> Option<Value> {
        self.observes.filter(|_| self.writes.is_some())
    }

    /// Returns what the operation does, without its times.
    pub fn effect(&self) -> Effect {
        Effect {
            observes: self.observes,
            writes: self.writes,
        }
    }
}

/// Converts the operations on one key. Failed operations are left out.
pub fn ops(operations: &[&Operation]) -> Vec<Op> {
    let mut numbers = ValueNumbers::default();
    let mut ops = Vec::with_capacity(operations.len());
    for (id, operation) in operations.iter().enumerate() {
        let Some(Effect { observes, writes }) = numbers.effect(operation) else {
            continue;
        };
        let is_required = operation.is_done();
        let end = operation.end_us.filter(|_| is_required).unwrap_or(NEVER);
        ops.push(Op {
            id,
            observes,
            writes,
            start: operation.start_us,
            end,
            is_required,
        });
    }
    ops
}

/// Returns the size of a table of all values in these operations.
pub fn values(ops: &[Op]) -> usize {
    let all = ops.iter().flat_map(|op| [op.observes, op.writes]).flatten();
    all.max().map_or(1, |value| value.index() + 1)
}

/// Assigns numbers to values.
#[derive(Default)]
struct ValueNumbers<'a> {
    numbers: HashMap<&'a str, Value>,
    count: u32,
}

impl<'a> ValueNumbers<'a> {
    /// Returns what an operation observes and writes, or `None` if it failed.
    fn effect(&mut self, operation: &'a Operation) -> Option<Effect> {
        Some(match (&operation.action, &operation.outcome) {
            (_, Outcome::Failed) => return None,
            (_, Outcome::Read(value)) => Effect::read(self.value(value.as_deref())),

            // A cas cannot fail if it finds the expected value. Treat it as a read of a value that no operation
            // writes, so that the search reports a violation.
            (Action::Cas { expected, .. }, Outcome::Unequal(seen)) if expected == seen => {
                Effect::read(self.new_value())
            }
            (_, Outcome::Unequal(seen)) => Effect::read(self.value(seen.as_deref())),

            (Action::Put(value), _) => Effect::write(self.value(Some(value))),
            (Action::Delete, _) => Effect::write(ABSENT),
            (Action::Get, _) => Effect {
                observes: None,
                writes: None,
            },
            (Action::Cas { expected, value }, _) => {
                let expected = self.value(expected.as_deref());
                let value = self.value(value.as_deref());
                // A cas that writes the value it expects is a read.
                Effect {
                    observes: Some(expected),
                    writes: (value != expected).then_some(value),
                }
            }
        })
    }

    fn value(&mut self, value: Option<&'a str>) -> Value {
        let Some(text) = value else { return ABSENT };
        if let Some(number) = self.numbers.get(text) {
            return *number;
        }
        let new_value = self.new_value();
        self.numbers.insert(text, new_value);
        new_value
    }

    fn new_value(&mut self) -> Value {
        self.count += 1;
        Value(self.count)
    }
}
