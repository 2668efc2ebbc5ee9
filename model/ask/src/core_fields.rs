//! Every field of the core as a variable, under its name in the source.
//!
//! **Problem.** A user who adds a field to the core must be able to read it, without an edit anywhere else.
//!
//! **Idea.** The types come from the core's source, which is built into this program. The values come from the `Debug`
//! text that the core derives anyway.
//!
//! **Rule.** A variable is the path to a field, such as `raft.role.reads.hold`. Any end of that path names it, too. Below a
//! list or a map, a variable has that field of each item: `next_index` has a number for each server.

use std::sync::LazyLock;

use raftlab_actors::Server;
use raftlab_common::nested::split;
use raftlab_core::ServerId;

use crate::definitions::DEFINITIONS;
use crate::types::{Item, Order, Type, Vocabulary};
use crate::variables::{Datum, Reader, Variable};

/// Maximum number of hops to a field. It ends the search through a type that contains itself.
const HOPS_MAX: usize = 16;

/// Names of the fields of a tuple.
const POSITIONS: [&str; 4] = ["first", "second", "third", "fourth"];

/// The way to a field's value.
#[derive(Clone, Debug, Default)]
pub(crate) struct Route {
    /// True if it begins at the disk, and not at the driver.
    is_of_disk: bool,
    hops: Vec<Hop>,
}

/// One step from a `Debug` text to a part of it.
#[derive(Clone, Debug, PartialEq)]
enum Hop {
    Field(String),
    /// A part of a tuple with this name, such as the value in `Some(4)`. The name of a plain tuple is empty.
    Position(String, usize),
    /// Each item of a list, whose order is known.
    EachItem(Order),
    /// Each value of a map whose keys are servers.
    EachServer,
}

/// All variables, with their whole paths as names.
static FIELDS: LazyLock<Vec<Variable>> = LazyLock::new(|| {
    let mut found = Found::default();
    found.visit("Driver", "", &Route::default());
    let of_disk = Route {
        is_of_disk: true,
        ..Route::default()
    };
    found.visit("Durable", "disk", &of_disk);
    found.0
});

/// Returns the variable whose path ends with this `name`. Of several, the shortest path within `Raft` counts.
///
/// Fails with the names that would tell several such paths apart, or with none if there is no such field.
pub(crate) fn named(name: &str) -> Result<&'static Variable, Vec<&'static str>> {
    let ending = format!(".{name}");
    let matching = FIELDS
        .iter()
        .filter(|field| field.name == name || field.name.ends_with(&ending));
    let rank = |field: &&Variable| {
        (
            field.name != name,
            !field.name.starts_with("raft."),
            field.name.matches('.').count(),
        )
    };
    let best = matching.clone().map(|field| rank(&field)).min();
    match matching
        .filter(|field| Some(rank(field)) == best)
        .collect::<Vec<_>>()[..]
    {
        [only] => Ok(only),
        ref several => Err(several
            .iter()
            .map(|field| field.name.trim_start_matches("raft."))
            .collect()),
    }
}

/// Returns whether some path has these fields one after another, as `reads.hold` does.
pub(crate) fn has_fields(fields: &str) -> bool {
    let inner = format!(".{fields}.");
    FIELDS
        .iter()
        .any(|field| format!(".{}.", field.name).contains(&inner))
}

/// Returns the last name in each path.
pub(crate) fn names() -> impl Iterator<Item = &'static str> + Clone {
    FIELDS
        .iter()
        .filter_map(|field| field.name.rsplit('.').next())
}

/// Returns the names of the variants of all enums but `Role`, whose variable has its own words.
pub(crate) fn variants() -> Vec<&'static str> {
    let enums = DEFINITIONS.iter().filter(|(name, definition)| {
        definition.is_enum && definition.derives_debug && **name != "Role"
    });
    let variants = enums.flat_map(|(_, definition)| split(&definition.text).1);
    variants.map(|(_, variant)| split(variant).0).collect()
}

#[derive(Default)]
struct Found(Vec<Variable>);

impl Found {
    /// Adds the variables of a value with this Rust type, to which this `path` and this `route` lead.
    fn visit(&mut self, of_type: &str, path: &str, route: &Route) {
        let (name, parts) = split(of_type);
        let name = name.rsplit("::").next().unwrap_or_default();
        let arguments: Vec<_> = parts.iter().map(|(_, argument)| *argument).collect();
        let is_in_collection = route.collection().is_some();

        match (name, &arguments[..]) {
            _ if route.hops.len() > HOPS_MAX => {}
            ("Arc" | "Box" | "Rc", [inner]) => self.visit(inner, path, route),
            ("Option", [inner]) => {
                self.visit(inner, path, &route.then(Hop::Position("Some".into(), 0)));
            }
            ("Map" | "BTreeMap", ["ServerId", value]) if !is_in_collection => {
                self.visit(value, path, &route.then(Hop::EachServer));
            }
            ("Vec" | "VecDeque" | "Set" | "BTreeSet", [item]) | ("Map" | "BTreeMap", [_, item])
                if !is_in_collection =>
            {
                let is_set_of_ids = name.ends_with("Set") && *item == "ServerId";
                let order = if is_set_of_ids {
                    Order::ByName
                } else {
                    Order::Arbitrary
                };
                self.visit(item, path, &route.then(Hop::EachItem(order)));
            }
            ("", [_, _, ..]) if of_type.starts_with('(') => {
                self.add(path, route, Item::Text);
                self.visit_tuple("", &arguments, path, route);
            }
            ("bool", _) => self.add(path, route, Item::Bool),
            ("ServerId", _) => self.add(path, route, Item::Id),
            ("u8" | "u16" | "u32" | "u64" | "usize" | "i32" | "i64", _) => {
                self.add(path, route, Item::Number);
            }
            _ => self.visit_defined(name, path, route),
        }
    }

    /// Like [`visit`](Found::visit), for a type of the core. Any other type can only be compared.
    fn visit_defined(&mut self, name: &str, path: &str, route: &Route) {
        let Some(definition) = DEFINITIONS.get(name) else {
            return self.add(path, route, Item::Text);
        };
        let (_, parts) = split(&definition.text);

        match parts[..] {
            [("", inner)] if !definition.is_enum && definition.derives_debug => {
                self.visit(inner, path, &route.then(Hop::Position(name.into(), 0)));
            }
            // A number that prints as itself, such as a term.
            [("", inner)] if !definition.is_enum => self.visit(inner, path, route),
            _ if !definition.derives_debug && name != "LogId" => self.add(path, route, Item::Text),
            _ if definition.is_enum => {
                self.add(path, route, Vocabulary::Variant.item());
                for (variant, fields) in parts.iter().map(|(_, variant)| split(variant)) {
                    let types: Vec<_> = fields.iter().map(|(_, of_type)| *of_type).collect();
                    match fields.first() {
                        Some(("", _)) => {
                            self.visit_tuple(variant, &types, &format!("{path}.{variant}"), route);
                        }
                        _ => self.visit_fields(&fields, path, route),
                    }
                }
            }
            _ => {
                self.add(path, route, Item::Text);
                self.visit_fields(&parts, path, route);
            }
        }
    }

    fn visit_fields(&mut self, fields: &[(&str, &str)], path: &str, route: &Route) {
        for (field, of_type) in fields {
            let inner = format!("{path}.{field}");
            self.visit(
                of_type,
                inner.trim_start_matches('.'),
                &route.then(Hop::Field(field.to_string())),
            );
        }
    }

    fn visit_tuple(&mut self, name: &str, types: &[&str], path: &str, route: &Route) {
        for (position, (of_type, word)) in types.iter().zip(POSITIONS).enumerate() {
            let inner = if types.len() == 1 {
                path.into()
            } else {
                format!("{path}.{word}")
            };
            self.visit(
                of_type,
                &inner,
                &route.then(Hop::Position(name.into(), position)),
            );
        }
    }

    /// Adds a variable, unless another variant of an enum has a field with the same name.
    fn add(&mut self, path: &str, route: &Route, item: Item) {
        if path.is_empty() || self.0.iter().any(|known| known.name == path) {
            return;
        }
        self.0.push(Variable {
            name: path.to_string().leak(),
            of_type: match route.collection() {
                Some(Hop::EachItem(order)) => Type::List(item, *order),
                Some(_) => Type::ByServer(item),
                None => Type::One(item),
            },
            reader: Reader::Core(Box::leak(Box::new(route.clone())), item),
        });
    }
}

impl Route {
    fn then(&self, hop: Hop) -> Route {
        let mut longer = self.clone();
        longer.hops.push(hop);
        longer
    }

    fn collection(&self) -> Option<&Hop> {
        self.hops
            .iter()
            .find(|hop| matches!(hop, Hop::EachItem(_) | Hop::EachServer))
    }

    /// Returns the value at the end of this route. A list or a map that the `server` lacks is empty.
    pub fn read(&self, server: &Server, item: Item) -> Datum {
        let text = if self.is_of_disk {
            format!("{:?}", server.disk)
        } else {
            format!("{:?}", server.driver)
        };
        match (follow(&text, &self.hops, item), self.collection()) {
            (Some(value), _) => value,
            (None, Some(Hop::EachServer)) => Datum::ByServer(Vec::new()),
            (None, Some(_)) => Datum::List(Vec::new()),
            (None, None) => absent(item),
        }
    }
}

fn absent(item: Item) -> Datum {
    match item {
        Item::Id => Datum::Id(None),
        _ => Datum::Absent,
    }
}

/// Returns the value to which these `hops` lead from a `Debug` text, unless an option or a variant on the way lacks it.
fn follow(text: &str, hops: &[Hop], item: Item) -> Option<Datum> {
    let Some((hop, rest)) = hops.split_first() else {
        return match item {
            Item::Bool => Some(Datum::Bool(text == "true")),
            Item::Number => text.parse().ok().or(Some(i64::MAX)).map(Datum::Number),
            Item::Id => Some(Datum::Id(Some(id(text)?))),
            Item::Word(_) => Some(Datum::Text(split(text).0.into())),
            _ => Some(Datum::Text(text.into())),
        };
    };

    let (name, parts) = split(text);
    match hop {
        // The only type that does not print its fields by name: `3@2` is index 3 of term 2.
        Hop::Field(field) if parts.is_empty() => {
            let (index, term) = text.split_once('@')?;
            follow(if field == "index" { index } else { term }, rest, item)
        }
        Hop::Field(field) => follow(parts.iter().find(|(key, _)| key == field)?.1, rest, item),
        Hop::Position(tuple, position) => follow(
            parts.get(*position).filter(|_| name == tuple)?.1,
            rest,
            item,
        ),
        Hop::EachItem(_) => {
            let items = parts
                .iter()
                .filter_map(|(_, value)| follow(value, rest, item));
            Some(Datum::List(items.collect()))
        }
        Hop::EachServer => {
            let entry = |(key, value): &(&str, &str)| {
                Some((id(key)?, follow(value, rest, item).unwrap_or(absent(item))))
            };
            Some(Datum::ByServer(parts.iter().filter_map(entry).collect()))
        }
    }
}

fn id(text: &str) -> Option<ServerId> {
    text.strip_prefix('n')?.parse().ok().map(ServerId)
}
