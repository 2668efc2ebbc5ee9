//! Finds the mistakes in an expression, also in parts that are never evaluated. `cel` itself checks no names or types.
//!
//! The same pass notes what the expression reads, and prepares its syntax tree for the evaluation:
//!
//! - A path such as `a.before.disk.term` becomes the single field `before.disk.term` of `a`.
//! - `log[i]` becomes `log[i - 1]`, because Raft counts from 1, and CEL from 0.

use std::mem;

use cel::IdedExpr;
use cel::common::ast::{
    CallExpr, ComprehensionExpr, Expr, LiteralValue, SelectExpr, operators as op,
};
use raftlab_common::suggest::{similar, unknown};

use crate::source::{Mistake, Source};
use crate::types::{Item, Order, Type};
use crate::variables::{KINDS, ROLES, VARIABLES, Variable};

/// Names that stand for different servers.
pub(crate) const NAMES: [&str; 3] = ["a", "b", "c"];

/// Name of the list of all servers.
pub(crate) const SERVERS: &str = "servers";

/// Maximum depth of an expression's syntax tree. Each level takes much stack in an unoptimized `cel`.
const DEPTH_MAX: usize = 40;

const BOOL: Type = Type::One(Item::Bool);
const NUMBER: Type = Type::One(Item::Number);

/// Something that an expression reads of a server.
#[derive(Clone, Debug)]
pub(crate) struct Field {
    /// Name, such as `before.disk.term`.
    pub name: String,
    pub origin: Origin,
    /// Names of the servers of which it is read. `None` stands for any server, such as the `s` in `servers.all(s, …)`.
    pub owners: Vec<Option<&'static str>>,
}

/// The source of a field's value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Origin {
    Now(&'static Variable),
    Before(&'static Variable),
    Restarted,
}

/// An expression without mistakes.
#[derive(Debug, Default)]
pub(crate) struct Checked {
    /// The syntax tree to evaluate.
    pub tree: IdedExpr,
    /// Those of the [`NAMES`] that occur.
    pub names: Vec<&'static str>,
    /// True if [`SERVERS`] occurs.
    pub reads_all: bool,
    /// The fields that occur, in their order.
    pub fields: Vec<Field>,
}

struct Checker<'a> {
    source: &'a Source,
    checked: Checked,
    /// The variables of the enclosing macros, the innermost last.
    scope: Vec<(String, Type)>,
    depth: usize,
}

/// Checks that an expression is a condition, and has no mistake.
pub(crate) fn check(source: &Source) -> Result<Checked, Mistake> {
    let mut checker = Checker {
        source,
        checked: Checked::default(),
        scope: Vec::new(),
        depth: 0,
    };
    let mut tree = source.program.expression().clone();
    checker.expect(&mut tree, BOOL)?;

    checker.checked.names.sort_unstable();
    Ok(Checked {
        tree,
        ..checker.checked
    })
}

impl Checker<'_> {
    fn expect(&mut self, node: &mut IdedExpr, wanted: Type) -> Result<(), Mistake> {
        let found = self.type_of(node)?;
        self.require(node, found, wanted)
    }

    /// Checks that the type that was `found` for a node fits the `wanted` one.
    fn require(&self, node: &IdedExpr, found: Type, wanted: Type) -> Result<(), Mistake> {
        if found.join(wanted).is_some() {
            return Ok(());
        }

        let advice = match (found, wanted) {
            (Type::One(Item::Server), Type::One(Item::Id)) => ": add `.id`",
            (Type::One(Item::Id), NUMBER) => ": ids allow only == and !=",
            (Type::One(Item::Entry), NUMBER) => ": add `.term` or `.index`",
            (Type::ByServer, NUMBER) => ": add one, as in `[b.id]`",
            (Type::List(..), NUMBER) => ": its length is `.size()`",
            _ => "",
        };
        let text = self.source.text_of(node);
        let reason = format!("`{text}` is {found}, but here it must be {wanted}{advice}");
        Err(self.source.mistake(node, reason))
    }

    fn type_of(&mut self, node: &mut IdedExpr) -> Result<Type, Mistake> {
        // The node is about to change, so a mistake points at this copy.
        let whole = node.clone();
        let source = self.source;
        let mistake = |reason: String| source.mistake(&whole, reason);

        self.depth += 1;
        let found = match &mut node.expr {
            _ if self.depth > DEPTH_MAX => {
                Err(mistake("the expression is nested too deeply".into()))
            }
            Expr::Literal(literal) => type_of_literal(literal).map_err(mistake),
            Expr::Ident(name) => self.type_of_name(name).map_err(mistake),
            Expr::Select(select) if !select.test => self.type_of_field(select, &whole),
            Expr::Call(call) => self.type_of_call(call, &whole),
            Expr::Comprehension(macro_call) => self.type_of_macro(macro_call),
            Expr::List(list) => self.type_of_list(&mut list.elements),
            _ => Err(mistake("maps, messages and `has` are not supported".into())),
        };
        self.depth -= 1;
        found
    }

    fn type_of_name(&mut self, name: &str) -> Result<Type, String> {
        if let Some((_, bound)) = self.scope.iter().rfind(|(known, _)| known == name) {
            return Ok(*bound);
        }
        if name == SERVERS {
            self.checked.reads_all = true;
            return Ok(Type::List(Item::Server, Order::ByName));
        }
        if let Some(name) = self.server_named(name) {
            if !self.checked.names.contains(&name) {
                self.checked.names.push(name);
            }
            return Ok(Type::One(Item::Server));
        }

        let advice = if VARIABLES.iter().any(|variable| variable.name == name) {
            format!("name its server, as in `a.{name}`")
        } else if ROLES.contains(&name) || KINDS.contains(&name) {
            format!("write it in quotes, as in \"{name}\"")
        } else if ["messages", "network"].contains(&name) {
            "a question sees only the servers, so ask about the effect of a message, with `a.before`".into()
        } else {
            "the servers are called a, b and c, and `servers` is the list of all".into()
        };
        Err(format!("`{name}` is unknown: {advice}"))
    }

    /// Returns `name` if it is one of the [`NAMES`], and no macro uses it for something else.
    fn server_named(&self, name: &str) -> Option<&'static str> {
        let is_hidden = self.scope.iter().any(|(known, _)| known == name);
        NAMES.into_iter().find(|known| *known == name && !is_hidden)
    }

    /// Returns the type of a field access such as `a.term` or `e.index`. Only servers and entries have fields. `whole`
    /// is the expression at which a mistake points.
    fn type_of_field(
        &mut self,
        select: &mut SelectExpr,
        whole: &IdedExpr,
    ) -> Result<Type, Mistake> {
        // `a.before.disk.term` is the term on a's disk before the last step. `before` and `disk` have no value of their
        // own, so rewrite the tree to a single field `before.disk.term` of `a`.
        while let Expr::Select(inner) = &mut select.operand.expr
            && ["before", "disk"].contains(&inner.field.as_str())
        {
            select.field = format!("{}.{}", inner.field, select.field);
            select.operand = mem::take(&mut inner.operand);
        }

        let field = select.field.as_str();
        let found = match self.type_of(&mut select.operand)? {
            Type::One(Item::Server) => {
                // `read` records whose field is needed. That is known only for the server names `a`, `b` and `c`. Any
                // other operand, such as the `s` in `servers.all(s, …)`, can be any server.
                let owner = match &select.operand.expr {
                    Expr::Ident(name) => self.server_named(name),
                    _ => None,
                };
                self.read(field, owner)
            }
            Type::One(Item::Entry) => match field {
                "index" | "term" => Ok(NUMBER),
                "kind" => Ok(Type::One(Item::Kind)),
                _ => Err(format!(
                    "an entry has no `{field}`: it has `index`, `term` and `kind`, as in e.kind == \"config\""
                )),
            },
            other => {
                let advice = match other {
                    Type::List(..) => ": its length is `.size()`",
                    Type::One(Item::Id) => ": compare it with `b.id`, and read `b`",
                    _ => "",
                };
                let text = self.source.text_of(&select.operand);
                Err(format!(
                    "`{text}` is {other}, which has no `{field}`{advice}"
                ))
            }
        };
        found.map_err(|reason| self.source.mistake(whole, reason))
    }

    /// Notes that the expression reads a field of a server, and returns its type.
    fn read(&mut self, name: &str, owner: Option<&'static str>) -> Result<Type, String> {
        let plain_name = name.strip_prefix("before.").unwrap_or(name);
        let variable = VARIABLES
            .iter()
            .find(|variable| variable.name == plain_name);
        let (origin, of_type) = match variable {
            Some(variable) if plain_name == name => (Origin::Now(variable), variable.of_type),
            Some(variable) => (Origin::Before(variable), variable.of_type),
            None if name == "restarted" => (Origin::Restarted, BOOL),
            None => return Err(unknown_variable(plain_name)),
        };

        let fields = &mut self.checked.fields;
        match fields.iter_mut().find(|field| field.name == name) {
            Some(field) => field.owners.push(owner),
            None => fields.push(Field {
                name: name.into(),
                origin,
                owners: vec![owner],
            }),
        }
        Ok(of_type)
    }

    /// Returns the type of a call, after checking its operands. CEL parses operators such as `&&` and `[]` as calls,
    /// too. `whole` is the expression at which a mistake points.
    fn type_of_call(&mut self, call: &mut CallExpr, whole: &IdedExpr) -> Result<Type, Mistake> {
        // The target of a method counts as its first operand, so `list.size()` and `size(list)` are checked alike.
        let mut operands: Vec<_> = call
            .target
            .as_deref_mut()
            .into_iter()
            .chain(&mut call.args)
            .collect();

        match (call.func_name.as_str(), &mut operands[..]) {
            (op::LOGICAL_AND | op::LOGICAL_OR | op::LOGICAL_NOT, all) => {
                self.expect_all(all, BOOL).and(Ok(BOOL))
            }
            (op::LESS | op::LESS_EQUALS | op::GREATER | op::GREATER_EQUALS, all) => {
                self.expect_all(all, NUMBER).and(Ok(BOOL))
            }
            (op::SUBSTRACT | op::MULTIPLY | op::DIVIDE | op::MODULO | op::NEGATE, all) => {
                self.expect_all(all, NUMBER).and(Ok(NUMBER))
            }
            (op::ADD, [left, right]) => self.type_of_sum(left, right),
            (op::EQUALS | op::NOT_EQUALS, [left, right]) => {
                let types = [self.type_of(left)?, self.type_of(right)?];
                self.compare(types, whole)
            }
            (op::IN, [item, list]) => {
                let item_type = self.type_of(item)?;
                let (listed, _) = self.items_of(list)?;
                self.compare([item_type, Type::One(listed)], whole)
            }
            (op::INDEX, [list, index]) => self.type_of_lookup(list, index),
            (op::CONDITIONAL, [condition, then, otherwise]) => {
                self.expect(condition, BOOL)?;
                let types = [self.type_of(then)?, self.type_of(otherwise)?];
                self.join(types, whole)
            }
            ("size", [list]) => self.items_of(list).and(Ok(NUMBER)),
            (name, _) => {
                let reason = format!(
                    "`{name}` cannot be called like this: a list has size(), exists(x, …), all(x, …), exists_one(x, …), \
                     filter(x, …) and map(x, …), and `x in list` tests for an item"
                );
                Err(self.source.mistake(whole, reason))
            }
        }
    }

    fn expect_all(&mut self, nodes: &mut [&mut IdedExpr], wanted: Type) -> Result<(), Mistake> {
        nodes
            .iter_mut()
            .try_for_each(|node| self.expect(node, wanted))
    }

    /// Returns the type of `left + right`, which adds numbers or joins lists.
    fn type_of_sum(&mut self, left: &mut IdedExpr, right: &mut IdedExpr) -> Result<Type, Mistake> {
        // Each operand is checked only once. A second check would double the work at each level of nesting.
        let written = [left.clone(), right.clone()];
        let types = [self.type_of(left)?, self.type_of(right)?];
        if !matches!(types[1], Type::List(..)) {
            for (operand, found) in written.iter().zip(types) {
                self.require(operand, found, NUMBER)?;
            }
            return Ok(NUMBER);
        }

        Ok(match self.join(types, right)? {
            Type::List(item, order) => Type::List(item, order.derived(order)),
            other => other,
        })
    }

    /// Returns the type that fits both of the `types`, which meet in `whole`.
    fn join(&self, [first, second]: [Type; 2], whole: &IdedExpr) -> Result<Type, Mistake> {
        first.join(second).ok_or_else(|| {
            let has = |wanted| first == wanted || second == wanted;
            let advice = if has(Type::One(Item::Server)) && has(Type::One(Item::Id)) {
                ": write `a.id` for the id of `a`"
            } else if has(Type::One(Item::Id)) {
                ": an id can equal only another one, such as `b.id`, or `null`"
            } else if has(Type::ByServer) {
                ": choose one, as in `[b.id]`"
            } else {
                ""
            };
            self.source.mistake(
                whole,
                format!("one side is {first}, but the other is {second}{advice}"),
            )
        })
    }

    /// Checks that values of these `types` can be tested for equality.
    fn compare(&mut self, types: [Type; 2], whole: &IdedExpr) -> Result<Type, Mistake> {
        let common = self.join(types, whole)?;
        if types[0].reveals_names(types[1]) {
            let reason = "servers have no order, so these lists cannot be compared: use `in`, `all` or `size`";
            return Err(self.source.mistake(whole, reason));
        }

        // An expression sees only the fields that it reads, and in those two servers may be equal.
        if let Type::One(Item::Server) | Type::List(Item::Server, _) = common {
            self.read("id", Some(""))
                .map_err(|reason| self.source.mistake(whole, reason))?;
        }
        Ok(BOOL)
    }

    /// Returns the type of `list[index]`.
    fn type_of_lookup(
        &mut self,
        list: &mut IdedExpr,
        index: &mut IdedExpr,
    ) -> Result<Type, Mistake> {
        match self.type_of(list)? {
            Type::ByServer => self.expect(index, Type::One(Item::Id)).and(Ok(NUMBER)),
            Type::List(Item::Entry, Order::ByIndex) => {
                self.expect(index, NUMBER)?;
                let one = unnumbered(Expr::Literal(LiteralValue::Int(1.into())));
                *index = unnumbered(Expr::Call(CallExpr {
                    func_name: op::SUBSTRACT.into(),
                    target: None,
                    args: vec![mem::take(index), one],
                }));
                Ok(Type::One(Item::Entry))
            }
            other => {
                let text = self.source.text_of(list);
                let reason = format!(
                    "`{text}` is {other}, but only a whole log, nextIndex and matchIndex can be indexed: use `exists`, or \
                     a, b and c for single servers"
                );
                Err(self.source.mistake(list, reason))
            }
        }
    }

    /// Returns the type and the order of the items of a list. Those of matchIndex are its keys.
    fn items_of(&mut self, list: &mut IdedExpr) -> Result<(Item, Order), Mistake> {
        match self.type_of(list)? {
            Type::List(item, order) => Ok((item, order)),
            Type::ByServer => Ok((Item::Id, Order::Arbitrary)),
            other @ Type::One(_) => {
                let text = self.source.text_of(list);
                Err(self.source.mistake(
                    list,
                    format!("`{text}` is {other}, but here it must be a list"),
                ))
            }
        }
    }

    fn type_of_list(&mut self, elements: &mut [IdedExpr]) -> Result<Type, Mistake> {
        let mut common = Type::One(Item::Any);
        for element in elements {
            let found @ Type::One(_) = self.type_of(element)? else {
                return Err(self
                    .source
                    .mistake(element, "lists of lists are not supported"));
            };
            common = self.join([common, found], element)?;
        }
        Ok(match common {
            Type::One(item) => Type::List(item, Order::Fixed),
            other => other,
        })
    }

    /// Returns the type of a macro such as `exists`. `cel` has turned it into a loop that updates an accumulator.
    fn type_of_macro(&mut self, macro_call: &mut ComprehensionExpr) -> Result<Type, Mistake> {
        let (item, order) = self.items_of(&mut macro_call.iter_range)?;
        let initial = self.type_of(&mut macro_call.accu_init)?;

        self.scope.push((macro_call.accu_var.clone(), initial));
        self.scope
            .push((macro_call.iter_var.clone(), Type::One(item)));
        let accumulated = self.type_of(&mut macro_call.loop_step)?;
        self.scope.truncate(self.scope.len() - 2);

        // `map` and `filter` accumulate a list. The others give true or false.
        Ok(match accumulated {
            Type::List(item, _) => Type::List(item, order.derived(order)),
            _ => BOOL,
        })
    }
}

fn type_of_literal(literal: &LiteralValue) -> Result<Type, String> {
    match literal {
        LiteralValue::Boolean(_) => Ok(BOOL),
        LiteralValue::Int(_) => Ok(NUMBER),
        LiteralValue::Null => Ok(Type::One(Item::Id)),
        LiteralValue::String(word) => match word.inner() {
            word if ROLES.contains(&word) => Ok(Type::One(Item::Role)),
            word if KINDS.contains(&word) => Ok(Type::One(Item::Kind)),
            word if word.ends_with(|last: char| last.is_ascii_digit()) => Err(
                "all servers are interchangeable, so a question cannot name one: use a, b and c"
                    .into(),
            ),
            word => Err(unknown(
                "role or a kind of entry",
                word,
                ROLES.into_iter().chain(KINDS),
            )),
        },
        _ => Err("write a whole number without a suffix".into()),
    }
}

fn unknown_variable(name: &str) -> String {
    if ["before", "disk"].contains(&name) {
        return format!("`{name}` needs a variable after it, as in `a.{name}.term`");
    }
    if name.starts_with("before.") {
        return "a question sees only one step, so `before` has no `before`".into();
    }
    let names = VARIABLES
        .iter()
        .map(|variable| variable.name)
        .chain(["restarted", "before"]);
    match similar(name, names).first() {
        Some(known) => format!(
            "a server has no `{name}`; did you mean `{known}`? `check ask` lists all variables"
        ),
        None => format!("a server has no `{name}`; `check ask` lists all variables"),
    }
}

/// Returns a node that has no place in the text.
pub(crate) fn unnumbered(expr: Expr) -> IdedExpr {
    IdedExpr { id: u64::MAX, expr }
}
