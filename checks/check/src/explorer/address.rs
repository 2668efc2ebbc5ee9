//! The names of worlds in addresses. A name says all about its world, so it means the same however the Explorer was started.
//!
//! | name | world |
//! |---|---|
//! | `play`, `story-figure-8`, `rule-persist-vote`, `with-commit-own-term` | a [built-in one](World::named) |
//! | `world;bounds=3+servers,terms=2;without=persist-vote` | one with the user's own bounds |
//! | `trace;bounds=3+servers,terms=1;rule=persist-vote;violates=Election+Safety;path=0-2-1` | that of a trace file |
//! | `answer;…` | that of an [example](Found) |

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use raftlab_actors::{Bounds, Property, Setup};
use raftlab_common::Failure;
use raftlab_traces::browse;
use raftlab_traces::gallery::{self, Counterexample};
use raftlab_traces::trace::{Recorded, Trace, TraceError};

use super::found::{self, Found};
use super::steps;
use super::world::{World, parse_bounds};

/// Start of the name of a world with the user's own bounds.
const OWN: &str = "world";

/// Start of the name of the world of a trace file.
const TRACE: &str = "trace";

/// The facts in the header of a trace that make up its world, beside the bounds.
const TRACE_FACTS: [&str; 3] = ["rule", "violates", "lasting"];

/// The characters that are escaped in a value. A space becomes a plus sign.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b',')
    .remove(b'=')
    .remove(b' ');

/// The fields of a name, each with its key and its value.
struct Fields(Vec<(String, String)>);

/// Returns the world that has this `name` in addresses.
///
/// # Errors
///
/// Says why the name describes no world.
pub fn world_named(name: &str) -> Result<World, Failure> {
    let world = match name.split_once(';') {
        None => World::named(name)?,
        Some((OWN, fields)) => own_world(&Fields::parse(fields)?)?,
        Some((TRACE, fields)) => world_of_trace(&Fields::parse(fields)?)?,
        Some((found::ANSWER, fields)) => {
            let world = Found::parse(fields)?.world()?;
            World {
                own_name: Some(name_of_bounds(&world.setup.bounds)),
                ..world
            }
        }
        Some((kind, _)) => return Err(Failure::usage(format!("no world is called `{kind}`"))),
    };
    Ok(World {
        name: name.into(),
        ..world
    })
}

/// Returns the name of a world with the user's own `setup`, `without` a rule.
pub fn name_of_setup(setup: &Setup, without: Option<&Counterexample>) -> String {
    let mut name = name_of_bounds(&setup.bounds);
    for property in &setup.focus {
        name += &field("only", property.name);
    }
    for property in &setup.added {
        name += &field("also", property.name);
    }
    if setup.unreduced {
        name += &field("reductions", "off");
    }
    with_disabled_rule(name, without)
}

/// Returns the name of a world that has `own_name` while all rules are on.
pub fn with_disabled_rule(own_name: String, without: Option<&Counterexample>) -> String {
    match without {
        Some(rule) => own_name + &field("without", rule.name),
        None => own_name,
    }
}

/// Returns the world that opens after the steps of a trace, with these `bounds`.
///
/// # Errors
///
/// If the trace is invalid, or one of its steps is not possible.
pub fn with_trace(trace: Trace, bounds: Bounds) -> Result<World, TraceError> {
    let mut name = format!("{TRACE}{}", bounds_field(&bounds));
    for key in TRACE_FACTS {
        if trace.fact(key).is_some() {
            name += &field(key, trace.name(key));
        }
    }

    let own_name = name_of_bounds(&bounds);
    let world = World::of_trace(trace, bounds)?;
    name += &field("path", &world.start[1..].replace('/', "-"));
    Ok(World {
        name,
        label: "The world of a trace".into(),
        own_name: Some(own_name),
        ..world
    })
}

/// Returns the name of the world with these bounds and all rules.
fn name_of_bounds(bounds: &Bounds) -> String {
    // These faults belong to a disabled rule, which brings them along.
    let bounds = Bounds {
        max_faults: 0,
        ..bounds.clone()
    };
    format!("{OWN}{}", bounds_field(&bounds))
}

fn bounds_field(bounds: &Bounds) -> String {
    let text = bounds.to_string().replace(" · ", ",").replace(" <= ", "=");
    field("bounds", &text)
}

fn field(key: &str, value: &str) -> String {
    let value = utf8_percent_encode(value, ESCAPED).to_string();
    format!(";{key}={}", value.replace(' ', "+"))
}

/// Reads what [`name_of_setup`] has written.
fn own_world(fields: &Fields) -> Result<World, Failure> {
    let mut setup = Setup::new(fields.bounds()?);
    let mut without = None;
    for (key, value) in &fields.0 {
        match (key.as_str(), value.as_str()) {
            ("bounds", _) => {}
            ("only", name) => setup.focus.push(property(name)?),
            ("also", name) => setup.added.push(property(name)?),
            ("reductions", "off") => setup.unreduced = true,
            ("without", name) => without = Some(gallery::find(name)?),
            _ => return Err(unknown_field(key, value)),
        }
    }

    let own_name = name_of_setup(&setup, None);
    let world = match without {
        Some(rule) => World::without(rule, setup),
        None => World::new(setup),
    };
    Ok(World {
        label: "Your own bounds".into(),
        own_name: Some(own_name),
        ..world
    })
}

/// Reads what [`with_trace`] has written.
fn world_of_trace(fields: &Fields) -> Result<World, Failure> {
    let bounds = fields.bounds()?;
    let mut trace = Trace::default();
    trace.facts.push(("bounds".into(), bounds.to_string()));
    for (key, value) in &fields.0 {
        if TRACE_FACTS.contains(&key.as_str()) {
            trace.facts.push((key.clone(), value.clone()));
        } else if key != "bounds" && key != "path" {
            return Err(unknown_field(key, value));
        }
    }

    let setup = trace.setup();
    let model = browse::model(setup.map_err(|error| Failure::usage(error.reason))?);
    let path = format!("/{}", fields.required("path")?.replace('-', "/"));
    let execution = steps::follow(&model, &path)
        .ok_or_else(|| Failure::usage("the steps of its trace are not possible"))?;
    for step in execution.steps {
        trace.steps.push(Recorded {
            label: step.label,
            output: Vec::new(),
            line: 0,
        });
    }
    with_trace(trace, bounds).map_err(|error| Failure::usage(error.reason))
}

fn property(name: &str) -> Result<&'static Property, Failure> {
    Property::named(name).ok_or_else(|| Failure::usage(format!("no property is called `{name}`")))
}

fn unknown_field(key: &str, value: &str) -> Failure {
    Failure::usage(format!("its part `{key}={value}` is unknown"))
}

impl Fields {
    fn parse(text: &str) -> Result<Fields, Failure> {
        let mut fields = Vec::new();
        for field in text.replace('+', " ").split(';') {
            let field = percent_decode_str(field).decode_utf8_lossy();
            let (key, value) = field
                .split_once('=')
                .ok_or_else(|| Failure::usage(format!("its part `{field}` has no value")))?;
            fields.push((key.into(), value.into()));
        }
        Ok(Fields(fields))
    }

    fn required(&self, key: &str) -> Result<&str, Failure> {
        let field = self.0.iter().find(|(known, _)| known == key);
        let (_, value) = field.ok_or_else(|| Failure::usage(format!("it has no `{key}`")))?;
        Ok(value)
    }

    fn bounds(&self) -> Result<Bounds, Failure> {
        parse_bounds(&self.required("bounds")?.replace('=', "<="))
    }
}
