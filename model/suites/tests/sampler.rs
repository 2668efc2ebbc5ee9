//! The sampler produces every kind of input and message, and varies each of their fields.
//!
//! The test reads inputs as JSON, so it needs no list of kinds or fields, and notices a new one.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_core::Input;
use raftlab_one_server::ServerCheck;
use raftlab_suites::catalogue::Tier;
use serde_json::{Value, json};

/// Number of events from each campaign.
const STEPS: u64 = 4_000;

/// What the sampled inputs have contained. A place is a path such as `/Receive/message/term`.
#[derive(Default)]
struct Seen {
    /// Values of each place that has no parts.
    values: BTreeMap<String, BTreeSet<String>>,
    /// Variants of each place that holds an enum.
    variants: BTreeMap<String, BTreeSet<String>>,
    /// Variants that the enum in each place has.
    declared: BTreeMap<String, Vec<String>>,
}

impl Seen {
    /// Records the part of an `input` at a JSON `pointer`. Its `place` is the same path without the positions in lists.
    fn add(&mut self, input: &Value, pointer: &str, place: &str) {
        let value = input.pointer(pointer).unwrap();
        let variant = variant_of(value);
        if let Some(variant) = variant {
            let variants = self.variants.entry(place.into()).or_default();
            variants.insert(variant.into());
            let declared = self.declared.entry(place.into());
            declared.or_insert_with(|| declared_variants(input, pointer));
        }

        match value {
            Value::Object(fields) => {
                for name in fields.keys() {
                    self.add(
                        input,
                        &format!("{pointer}/{name}"),
                        &format!("{place}/{name}"),
                    );
                }
            }
            Value::Array(items) if items.iter().any(Value::is_object) => {
                for position in 0..items.len() {
                    self.add(input, &format!("{pointer}/{position}"), place);
                }
            }
            _ if variant.is_some() => {}
            _ => {
                let values = self.values.entry(place.into()).or_default();
                values.insert(value.to_string());
            }
        }
    }

    fn gaps(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        for (place, declared) in &self.declared {
            let missing = declared
                .iter()
                .filter(|variant| !self.variants[place].contains(*variant));
            gaps.extend(missing.map(|variant| format!("{place}/{variant} is never drawn")));
        }

        // An empty list of entries is a value, but the other lists in that place have parts.
        let has_parts = |place: &str| {
            self.values
                .keys()
                .any(|other| other.starts_with(&format!("{place}/")))
        };
        for (place, values) in &self.values {
            if values.len() == 1 && !has_parts(place) {
                gaps.push(format!("{place} is always {}", values.first().unwrap()));
            }
        }
        gaps
    }
}

/// Returns the name of the variant, if `value` is that of an enum.
fn variant_of(value: &Value) -> Option<&str> {
    let name = match value {
        Value::String(name) => name,
        Value::Object(fields) if fields.len() == 1 => fields.keys().next()?,
        _ => return None,
    };
    let is_variant = name.starts_with(char::is_uppercase) && name.chars().all(char::is_alphabetic);
    is_variant.then_some(name)
}

/// Returns all variants of the enum at a `pointer`. serde lists them in its error for an unknown one.
fn declared_variants(input: &Value, pointer: &str) -> Vec<String> {
    let mut damaged = input.clone();
    *damaged.pointer_mut(pointer).unwrap() = json!("?");
    let error = serde_json::from_value::<Input>(damaged)
        .unwrap_err()
        .to_string();

    let (_, expected) = error.split_once("unknown variant `?`").expect(&error);
    let quoted = expected.split('`').skip(1).step_by(2);
    quoted.map(String::from).collect()
}

#[test]
fn every_kind_of_input_is_drawn_and_every_field_varies() {
    let mut seen = Seen::default();
    for check in ServerCheck::all(Tier::Quick) {
        if let ServerCheck::Sample(campaign) = check {
            campaign.show_inputs(STEPS, &mut |input| seen.add(&json!(input), "", ""));
        }
    }

    assert!(seen.declared["/Receive/message/body"].len() > 10);
    let gaps = seen.gaps().join("\n");
    assert!(
        gaps.is_empty(),
        "extend the random inputs in model/actors/src/spec/:\n{gaps}"
    );
}
