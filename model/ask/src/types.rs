//! The types of values in an expression.
//!
//! They are stricter than those of CEL, so that no expression can tell which server has which name. Symmetry reduction
//! depends on that. Ids can only be compared with each other, and a list that is sorted by ids does not reveal its order.

use std::fmt;

use raftlab_core::Body;

use crate::core_fields;
use crate::step::NONE;

pub(crate) const BOOL: Type = Type::One(Item::Bool);
pub(crate) const NUMBER: Type = Type::One(Item::Number);
pub(crate) const ID: Type = Type::One(Item::Id);
pub(crate) const IDS: Type = Type::List(Item::Id, Order::ByName);

/// Values of a server's `role`.
pub(crate) const ROLES: [&str; 4] = ["follower", "pre-candidate", "candidate", "leader"];

/// Values of an entry's `kind`.
pub(crate) const KINDS: [&str; 3] = ["no-op", "command", "config"];

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Type {
    One(Item),
    List(Item, Order),
    /// A value for each server, as in matchIndex.
    ByServer(Item),
}

/// The type of a value that can be an item of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Item {
    Bool,
    Number,
    /// The id of a server, or null.
    Id,
    /// A word in quotes, with one bit for each [`Vocabulary`] that it may be from.
    Word(u8),
    Entry,
    Server,
    /// A value of the core that can only be compared with another, such as a whole struct.
    Text,
    /// The item of an empty list, which fits any other.
    Any,
}

/// The words that one variable can have as its value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Vocabulary {
    Role,
    Entry,
    Step,
    Timer,
    Request,
    Message,
    /// The variants of the core's enums.
    Variant,
}

/// The order of a list's items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// A whole log: the entries from index 1 on.
    ByIndex,
    /// Any other order that does not depend on the names of servers.
    Fixed,
    /// A set of ids or servers, sorted by name.
    ByName,
    /// An order that depends on the names of servers in some other way.
    Arbitrary,
}

impl Vocabulary {
    pub const ALL: [Vocabulary; 7] = [
        Vocabulary::Role,
        Vocabulary::Entry,
        Vocabulary::Step,
        Vocabulary::Timer,
        Vocabulary::Request,
        Vocabulary::Message,
        Vocabulary::Variant,
    ];

    pub fn words(self) -> Vec<&'static str> {
        let words: &[&str] = match self {
            Vocabulary::Role => &ROLES,
            Vocabulary::Entry => &KINDS,
            Vocabulary::Step => &[
                "delivery", "timeout", "request", "crash", "disk", "other", NONE,
            ],
            Vocabulary::Timer => &[
                "election",
                "heartbeat",
                "retry",
                "commit",
                "contact",
                "check-quorum",
                "transfer",
            ],
            Vocabulary::Request => &["command", "read", "change", "transfer"],
            Vocabulary::Message => &[Body::NAMES, &[NONE]].concat(),
            Vocabulary::Variant => &core_fields::variants(),
        };
        words.to_vec()
    }

    /// Returns the type of a variable that has one of these words.
    pub const fn word(self) -> Type {
        Type::One(self.item())
    }

    pub const fn item(self) -> Item {
        Item::Word(self.bit())
    }

    const fn bit(self) -> u8 {
        1 << self as u8
    }

    fn noun(self) -> &'static str {
        match self {
            Vocabulary::Role => "a role",
            Vocabulary::Entry => "a kind of entry",
            Vocabulary::Step => "a kind of step",
            Vocabulary::Timer => "a timer",
            Vocabulary::Request => "a kind of request",
            Vocabulary::Message => "a kind of message",
            Vocabulary::Variant => "a variant of an enum",
        }
    }
}

impl Item {
    /// Returns the type of a word, or `None` if no vocabulary has it.
    pub fn of_word(word: &str) -> Option<Item> {
        let with_word = Vocabulary::ALL
            .into_iter()
            .filter(|vocabulary| vocabulary.words().contains(&word));
        let bits = with_word.map(Vocabulary::bit).sum();
        (bits != 0).then_some(Item::Word(bits))
    }

    /// Returns the type that fits both, if there is one.
    pub fn join(self, other: Item) -> Option<Item> {
        match (self, other) {
            (Item::Any, item) | (item, Item::Any) => Some(item),
            (Item::Word(first), Item::Word(second)) => {
                (first & second != 0).then_some(Item::Word(first & second))
            }
            _ => (self == other).then_some(self),
        }
    }
}

impl Order {
    /// Returns the order of a list that is made from lists with these orders.
    pub fn derived(self, other: Order) -> Order {
        match (self, other) {
            (Order::ByIndex | Order::Fixed, Order::ByIndex | Order::Fixed) => Order::Fixed,
            _ => Order::Arbitrary,
        }
    }
}

impl Type {
    /// Returns the type that fits both, if there is one.
    pub fn join(self, other: Type) -> Option<Type> {
        match (self, other) {
            _ if self == other => Some(self),
            (Type::One(first), Type::One(second)) => first.join(second).map(Type::One),
            (Type::List(first, first_order), Type::List(second, second_order)) => Some(Type::List(
                first.join(second)?,
                first_order.derived(second_order),
            )),
            _ => None,
        }
    }

    /// Returns whether the result of `==` between these types can depend on the names of servers.
    pub fn reveals_names(self, other: Type) -> bool {
        match (self, other) {
            (Type::List(Item::Any, _), _)
            | (_, Type::List(Item::Any, _))
            | (Type::List(_, Order::ByName), Type::List(_, Order::ByName)) => false,
            (Type::List(_, first), Type::List(_, second)) => {
                first.derived(second) == Order::Arbitrary
            }
            _ => false,
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Type::One(Item::Bool) => "true or false",
            Type::One(Item::Number) => "a number",
            Type::One(Item::Id) => "a server's id",
            Type::One(Item::Word(bits)) => Vocabulary::ALL[bits.trailing_zeros() as usize].noun(),
            Type::One(Item::Entry) => "an entry",
            Type::One(Item::Server) => "a server",
            Type::One(Item::Text) => "a value with fields of its own",
            Type::One(Item::Any) => "an item of an empty list",
            Type::List(Item::Number, _) => "a list of numbers",
            Type::List(Item::Id, _) => "a list of ids",
            Type::List(Item::Entry, _) => "a list of entries",
            Type::List(Item::Server, _) => "a list of servers",
            Type::List(..) => "a list",
            Type::ByServer(Item::Number) => "an index for each server",
            Type::ByServer(_) => "a value for each server",
        })
    }
}
