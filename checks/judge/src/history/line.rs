//! The lines of a history in JSON, and their conversion to operations.

#![expect(clippy::option_option, reason = "an absent field and `null` have different meanings")]

use serde::{Deserialize, Deserializer, Serialize};

use super::{About, Action, Operation, Outcome};

/// The first line of a history file: its format, and metadata of the run.
#[derive(Debug, Serialize, Deserialize)]
pub struct Header {
    pub schema: String,
    #[serde(flatten)]
    pub about: About,
}

/// The last line of a history file: the number of operations in it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct End {
    pub operations: u64,
}

/// An operation. The outer `None` means that the field is absent, the inner `None` means that it is `null`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Line {
    client: u64,
    key: String,
    op: Op,
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    expected: Option<Option<String>>,
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    argument: Option<Option<String>>,
    start_us: u64,
    #[serde(deserialize_with = "Option::deserialize")]
    end_us: Option<u64>,
    outcome: Status,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    swapped: Option<bool>,
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    value: Option<Option<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    gave_up_us: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Op {
    Put,
    Get,
    Cas,
    Delete,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    Done,
    Failed,
    Unknown,
}

fn present<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(field).map(Some)
}

impl Line {
    /// Converts the line to an operation.
    ///
    /// # Errors
    ///
    /// Names the field that is missing or does not belong there.
    pub fn operation(self) -> Result<Operation, String> {
        let Line { client, key, op, expected, argument, start_us, end_us, outcome, swapped, value, .. } =
            self;
        let action = match (op, expected, argument) {
            (Op::Put, None, Some(Some(value))) => Action::Put(value),
            (Op::Get, None, None) => Action::Get,
            (Op::Cas, Some(expected), Some(value)) => Action::Cas { expected, value },
            (Op::Delete, None, None) => Action::Delete,
            (Op::Put, ..) => return Err("a put needs an `argument` (text), and has no `expected`".into()),
            (Op::Cas, ..) => return Err("a cas needs `expected` and `argument`, each text or null".into()),
            (Op::Get | Op::Delete, ..) => {
                return Err("a get or delete must not have `argument` or `expected`".into());
            }
        };
        let outcome = match (outcome, op, swapped, value) {
            (Status::Failed, _, None, None) => Outcome::Failed,
            (Status::Unknown, _, None, None) => Outcome::Unknown,
            (Status::Done, Op::Put | Op::Delete, None, None) => Outcome::Done,
            (Status::Done, Op::Get, None, Some(value)) => Outcome::Read(value),
            (Status::Done, Op::Cas, Some(true), None) => Outcome::Swapped,
            (Status::Done, Op::Cas, Some(false), Some(value)) => Outcome::Unequal(value),
            (Status::Done, Op::Put | Op::Delete, ..) => {
                return Err("a completed put or delete must not have `value` or `swapped`".into());
            }
            (Status::Done, Op::Get, ..) => {
                return Err("a completed get needs a `value` (text or null), and has no `swapped`".into());
            }
            (Status::Done, Op::Cas, ..) => {
                let needs =
                    "a completed cas needs `swapped`, and, only if that is false, the `value` that it found";
                return Err(needs.into());
            }
            (Status::Failed | Status::Unknown, ..) => {
                return Err("an operation that is not done must not have `value` or `swapped`".into());
            }
        };
        let (gave_up_us, reason) = (self.gave_up_us, self.reason);
        let operation = Operation { client, key, action, start_us, end_us, outcome, gave_up_us, reason };
        super::check(&operation).map(|()| operation)
    }
}

impl From<&Operation> for Line {
    fn from(operation: &Operation) -> Line {
        let (op, expected, argument) = match operation.action.clone() {
            Action::Put(value) => (Op::Put, None, Some(Some(value))),
            Action::Get => (Op::Get, None, None),
            Action::Cas { expected, value } => (Op::Cas, Some(expected), Some(value)),
            Action::Delete => (Op::Delete, None, None),
        };
        let (outcome, swapped, value) = match operation.outcome.clone() {
            Outcome::Done => (Status::Done, None, None),
            Outcome::Read(value) => (Status::Done, None, Some(value)),
            Outcome::Swapped => (Status::Done, Some(true), None),
            Outcome::Unequal(value) => (Status::Done, Some(false), Some(value)),
            Outcome::Failed => (Status::Failed, None, None),
            Outcome::Unknown => (Status::Unknown, None, None),
        };
        let Operation { client, key, start_us, end_us, gave_up_us, reason, .. } = operation.clone();
        Line {
            client,
            key,
            op,
            expected,
            argument,
            start_us,
            end_us,
            outcome,
            swapped,
            value,
            gave_up_us,
            reason,
        }
    }
}
