//! Finds the mistakes in an expression, also in parts that are never evaluated. `cel` itself checks no names or types.
//!
//! The same pass notes what the expression reads, and prepares its syntax tree for the evaluation:
//!
//! - A path such as `a.before.disk.term` becomes the single field `before.disk.term` of `a`.
//! - `filter` and `exists_one` leave out an item for which a leader has no matchIndex or nextIndex.

use std::mem;

use cel::IdedExpr;
use cel::common::ast::{
    CallExpr, ComprehensionExpr, Expr, LiteralValue, SelectExpr, operators as op,
};
use raftlab_common::format::joined;
use raftlab_common::sort::sort_short;
use raftlab_common::suggest::similar;

use crate::core_fields;
use crate::source::{Mistake, Source};
use crate::step::{STEP_VARIABLES, StepVariable};
use crate::types::{BOOL, ID, Item, NUMBER, Order, Type, Vocabulary};
use crate::variables::{Reader, VARIABLES, Variable};

/// Names that stand for different servers.
pub(crate) const NAMES: [&str; 3] = ["a", "b", "c"];

/// Name of the list of all servers.
pub(crate) const SERVERS: &str = "servers";

/// Maximum depth of an expression's syntax tree. Checking and evaluating it are recursive.
const DEPTH_MAX: usize = 40;

/// Names of the last step, and of its message.
pub(crate) const OF_STEP: [&str; 2] = ["step", "message"];

/// Fields that have no value of their own, but only further fields.
const GROUPS: [&str; 5] = ["before", "disk", "hint", "at", "membership"];

/// Names with which a user asks about the future, or about a server that is not running.
const OF_LIVENESS: [&str; 6] = [
    "eventually",
    "always",
    "never",
    "forever",
    "until",
    "finally",
];
const OF_STOPPED: [&str; 10] = [
    "down",
    "up",
    "alive",
    "dead",
    "crashed",
    "stopped",
    "running",
    "offline",
    "isolated",
    "partitioned",
];

/// Advice for the first of these.
pub(crate) const NO_LIVENESS: &str = "a question cannot speak of liveness, such as what happens eventually or for ever. \
    `check run liveness` checks that the cluster recovers. For an order of events use --then, and for all states --always";

/// Advice for the second.
const NO_STOPPED_SERVERS: &str = "a question cannot speak of stopped or cut-off servers: in the model, a crashed server restarts \
    at once (`a.restarted`), and any message can be lost. `check logs --down` and the scenarios of `raftlab run` can stop servers";

/// Something that an expression reads of a server, or of a step.
#[derive(Clone, Debug)]
pub(crate) struct Field {
    /// Name, such as `before.disk.term`, `at1.log` or `message.term`.
    pub name: String,
    pub origin: Origin,
    /// Position of the earlier expression of a sequence, if the value is the one from when that became true.
    pub at: Option<usize>,
    /// Names of the servers of which it is read. `None` stands for any server, such as the `s` in `servers.all(s, …)`.
    pub owners: Vec<Option<&'static str>>,
}

/// The source of a field's value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Origin {
    Now(&'static Variable),
    Before(&'static Variable),
    Restarted,
    Step(&'static StepVariable),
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
    /// The fields of servers that occur, in their order.
    pub fields: Vec<Field>,
    /// The fields of the step and of its message that occur.
    pub step_fields: Vec<Field>,
}

struct Checker<'a> {
    source: &'a Source,
    checked: Checked,
    /// The variables of the enclosing macros, the innermost last.
    scope: Vec<(String, Type)>,
    depth: usize,
    /// Number of expressions that come before this one in a sequence.
    earlier: usize,
    /// Within `filter` or `exists_one`: for each lookup in matchIndex or nextIndex, the condition that it has a value.
    guards: Option<Vec<IdedExpr>>,
}

/// Checks that an expression is a condition, and has no mistake. In a sequence, it comes after so many `earlier` ones.
pub(crate) fn check(source: &Source, earlier: usize) -> Result<Checked, Mistake> {
    check_as(source, earlier, Some(BOOL))
}

/// Checks that an expression of any type has no mistake.
pub(crate) fn check_any(source: &Source) -> Result<Checked, Mistake> {
    check_as(source, 0, None)
}

fn check_as(source: &Source, earlier: usize, wanted: Option<Type>) -> Result<Checked, Mistake> {
    let mut checker = Checker {
        source,
        checked: Checked::default(),
        scope: Vec::new(),
        depth: 0,
        earlier,
        guards: None,
    };
    let mut tree = source.program.expression().clone();
    let found = checker.type_of(&mut tree)?;
    checker.require(&tree, found, wanted.unwrap_or(found))?;

    sort_short(&mut checker.checked.names, Ord::cmp);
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
            (Type::ByServer(_), NUMBER) => ": add one, as in `[b.id]`",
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
            Expr::Select(select) if select.test => self.type_of_has(select, &whole),
            Expr::Select(select) => self.type_of_field(select, &whole),
            Expr::Call(call) => self.type_of_call(call, &whole),
            Expr::Comprehension(macro_call) => self.type_of_macro(macro_call),
            Expr::List(list) => self.type_of_list(&mut list.elements),
            _ => Err(mistake("maps and messages are not supported".into())),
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

        if OF_STEP.contains(&name) {
            return Err(format!(
                "`{name}` needs a field after it, as in `{name}.kind`"
            ));
        }

        let of_step = STEP_VARIABLES
            .iter()
            .find(|variable| variable.name.ends_with(&format!(".{name}")));
        let is_documented = VARIABLES.iter().any(|variable| variable.name == name);
        let advice = if is_documented || (of_step.is_none() && core_fields::named(name).is_ok()) {
            format!("name its server, as in `a.{name}`")
        } else if let Some(variable) = of_step {
            format!("write `{}`", variable.name)
        } else if Item::of_word(name).is_some() {
            format!("write it in quotes, as in \"{name}\"")
        } else if OF_LIVENESS.contains(&name) {
            NO_LIVENESS.into()
        } else if ["messages", "network", "msg", "m"].contains(&name) {
            "a question sees only the message that the last step has delivered, as in `message.term`".into()
        } else {
            "the servers are called a, b and c, and `servers` is the list of all".into()
        };
        Err(format!("`{name}` is unknown: {advice}"))
    }

    /// Returns `name` if it is one of the [`NAMES`], and no macro uses it for something else.
    fn server_named(&self, name: &str) -> Option<&'static str> {
        NAMES
            .into_iter()
            .find(|known| *known == name && !self.is_hidden(name))
    }

    fn is_hidden(&self, name: &str) -> bool {
        self.scope.iter().any(|(known, _)| known == name)
    }

    /// Checks a call such as `has(message.success)`.
    fn type_of_has(&mut self, select: &mut SelectExpr, whole: &IdedExpr) -> Result<Type, Mistake> {
        self.type_of_field(select, whole)?;
        if self.step_named(&select.operand).is_none() && !self.may_be_absent(select) {
            let reason = "this field is always there, so remove `has`. For an id that may be null, write `!= null`";
            return Err(self.source.mistake(whole, reason));
        }
        Ok(BOOL)
    }

    /// Returns whether a `select` that was checked reads a field of the core which a server can lack.
    fn may_be_absent(&self, select: &SelectExpr) -> bool {
        let field = self
            .checked
            .fields
            .iter()
            .find(|field| field.name == select.field);
        field.is_some_and(|field| match field.origin {
            Origin::Now(variable) | Origin::Before(variable) => {
                let is_single = matches!(variable.of_type, Type::One(item) if item != Item::Id);
                is_single && matches!(variable.reader, Reader::Core(..))
            }
            Origin::Restarted | Origin::Step(_) => false,
        })
    }

    /// Rewrites `x == null` as `has(x) == false`, if `x` is a field that a server can lack. Returns whether it has.
    fn test_for_absence(&self, field: &mut IdedExpr, null: &mut IdedExpr) -> bool {
        match (&mut field.expr, &null.expr) {
            (Expr::Select(select), Expr::Literal(LiteralValue::Null))
                if !select.test && self.may_be_absent(select) =>
            {
                select.test = true;
                null.expr = Expr::Literal(LiteralValue::Boolean(false.into()));
                true
            }
            _ => false,
        }
    }

    /// Returns the name of a `node`, if it is `step` or `message`, and no macro uses that name for something else.
    fn step_named(&self, node: &IdedExpr) -> Option<&'static str> {
        let Expr::Ident(name) = &node.expr else {
            return None;
        };
        OF_STEP
            .into_iter()
            .find(|known| known == name && !self.is_hidden(name))
    }

    /// Returns the type of a field access such as `a.term` or `e.index`. Only servers, steps and entries have fields. `whole`
    /// is the expression at which a mistake points.
    fn type_of_field(
        &mut self,
        select: &mut SelectExpr,
        whole: &IdedExpr,
    ) -> Result<Type, Mistake> {
        // `a.before.disk.term` is the term on a's disk before the last step. `before` and `disk` have no value of their
        // own, so rewrite the tree to a single field `before.disk.term` of `a`.
        while let Expr::Select(inner) = &mut select.operand.expr
            && (GROUPS.contains(&inner.field.as_str())
                || earlier_number(&inner.field).is_some()
                || core_fields::has_fields(&format!("{}.{}", inner.field, select.field)))
        {
            select.field = format!("{}.{}", inner.field, select.field);
            select.operand = mem::take(&mut inner.operand);
        }

        if let Some(owner) = self.step_named(&select.operand) {
            return self
                .read_of_step(owner, select)
                .map_err(|reason| self.source.mistake(whole, reason));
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
                "kind" => Ok(Vocabulary::Entry.word()),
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
        let (at, rest) = self.split_earlier(name)?;
        let plain_name = rest.strip_prefix("before.").unwrap_or(rest);
        let mut documented = VARIABLES.iter();
        let variable = documented.find(|variable| variable.name == plain_name);
        let is_group = ["before", "disk", "restarted"].contains(&plain_name);
        let variable =
            variable.or_else(|| core_fields::named(plain_name).ok().filter(|_| !is_group));
        let (origin, of_type) = match variable {
            Some(variable) if plain_name == rest => (Origin::Now(variable), variable.of_type),
            Some(variable) => (Origin::Before(variable), variable.of_type),
            None if rest == "restarted" => (Origin::Restarted, BOOL),
            None => return Err(unknown_variable(plain_name)),
        };

        let field = Field {
            name: name.into(),
            origin,
            at,
            owners: vec![owner],
        };
        add(&mut self.checked.fields, field);
        Ok(of_type)
    }

    /// Notes that the expression reads a field of its `owner`, which is `step` or `message`, and returns its type.
    fn read_of_step(&mut self, owner: &str, select: &SelectExpr) -> Result<Type, String> {
        let (at, rest) = self.split_earlier(&select.field)?;
        let plain_name = format!("{owner}.{rest}");
        let mut variables = STEP_VARIABLES.iter();
        let variable = variables.find(|variable| variable.name == plain_name);
        let variable = variable.ok_or_else(|| unknown_step_variable(owner, rest))?;

        let field = Field {
            name: format!("{owner}.{}", select.field),
            origin: Origin::Step(variable),
            at,
            owners: Vec::new(),
        };
        add(&mut self.checked.step_fields, field);
        Ok(variable.of_type)
    }

    /// Splits a name such as `at1.log` into the position of an earlier expression, if it has one, and the rest.
    fn split_earlier<'n>(&self, name: &'n str) -> Result<(Option<usize>, &'n str), String> {
        let (first, rest) = name.split_once('.').unwrap_or((name, ""));
        match earlier_number(first) {
            None => Ok((None, name)),
            Some(number) if !(1..=self.earlier).contains(&number) => Err(format!(
                "`{first}` needs an earlier expression with that number, but this one is number {}. Each --then adds the next one",
                self.earlier + 1
            )),
            Some(_) if rest.is_empty() => Err(format!(
                "`{first}` needs a variable after it, as in `a.{first}.term`"
            )),
            Some(number) => Ok((Some(number - 1), rest)),
        }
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
                if self.test_for_absence(left, right) || self.test_for_absence(right, left) {
                    return Ok(BOOL);
                }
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
            (name, _) if OF_LIVENESS.contains(&name) => {
                Err(self.source.mistake(whole, NO_LIVENESS))
            }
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
            } else if has(Type::ByServer(Item::Number)) {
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
            Type::ByServer(item) => {
                self.expect(index, ID)?;
                self.prepare_lookup(list, index);
                Ok(Type::One(item))
            }
            Type::List(Item::Entry, Order::ByIndex) => {
                self.expect(index, NUMBER)?;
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

    /// Prepares the lookup of a `server` in matchIndex or nextIndex, which lack the servers outside the configuration.
    fn prepare_lookup(&mut self, indexes: &IdedExpr, server: &IdedExpr) {
        // One missing server would leave a whole count without a value. Only a server that does not lead is an error.
        if let Some(guards) = &mut self.guards {
            let size = call("size", [indexes.clone()]);
            let is_no_leader = call(op::EQUALS, [size, literal(LiteralValue::Int(0.into()))]);
            let is_member = call(op::IN, [server.clone(), indexes.clone()]);
            guards.push(call(op::LOGICAL_OR, [is_no_leader, is_member]));
        }
    }

    /// Returns the type and the order of the items of a list. Those of matchIndex are its keys.
    fn items_of(&mut self, list: &mut IdedExpr) -> Result<(Item, Order), Mistake> {
        match self.type_of(list)? {
            Type::List(item, order) => Ok((item, order)),
            Type::ByServer(_) => Ok((Item::Id, Order::Arbitrary)),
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
        let is_counting = counted_condition(macro_call).is_some();
        let outer_guards = mem::replace(&mut self.guards, is_counting.then(Vec::new));
        let accumulated = self.type_of(&mut macro_call.loop_step)?;

        self.scope.truncate(self.scope.len() - 2);
        let guards = mem::replace(&mut self.guards, outer_guards);
        if let Some((condition, guards)) = counted_condition(macro_call).zip(guards) {
            guard(condition, guards);
        }

        // `map` and `filter` accumulate a list. The others give true or false.
        Ok(match accumulated {
            Type::List(item, _) => Type::List(item, order.derived(order)),
            _ => BOOL,
        })
    }
}

/// Returns the condition of a call of `filter` or `exists_one`, and `None` for any other macro.
fn counted_condition(macro_call: &mut ComprehensionExpr) -> Option<&mut IdedExpr> {
    match &mut macro_call.loop_step.expr {
        Expr::Call(step) if step.func_name == op::CONDITIONAL => step.args.first_mut(),
        _ => None,
    }
}

/// Makes a `condition` false where one of its `guards` is false, unless it is true even without the missing value.
fn guard(condition: &mut IdedExpr, guards: Vec<IdedExpr>) {
    let both = |first, second| call(op::LOGICAL_AND, [first, second]);
    let Some(has_all_values) = guards.into_iter().reduce(both) else {
        return;
    };

    let not = |operand| call(op::LOGICAL_NOT, [operand]);
    let is_false_or_unknown = call(op::NOT_STRICTLY_FALSE, [not(condition.clone())]);
    let counts = call(op::LOGICAL_OR, [has_all_values, not(is_false_or_unknown)]);
    *condition = both(counts, mem::take(condition));
}

fn type_of_literal(literal: &LiteralValue) -> Result<Type, String> {
    match literal {
        LiteralValue::Boolean(_) => Ok(BOOL),
        LiteralValue::Int(_) => Ok(NUMBER),
        LiteralValue::Null => Ok(ID),
        LiteralValue::String(word) => Item::of_word(word.inner())
            .map(Type::One)
            .ok_or_else(|| unknown_word(word.inner())),
        _ => Err("write a whole number without a suffix".into()),
    }
}

fn unknown_word(word: &str) -> String {
    let is_number = word.trim().parse::<f64>().is_ok_and(f64::is_finite);
    if is_number || ["true", "false", "null"].contains(&word) {
        return format!("quotes make `{word}` a word, so write it without them");
    }
    if NAMES.contains(&word) {
        return format!("quotes make `{word}` a word: write `{word}.id` for that server's id");
    }
    if is_name_of_server(word) {
        return "all servers are interchangeable, so a question cannot name one: use a, b and c"
            .into();
    }
    if OF_STOPPED.contains(&word) {
        return NO_STOPPED_SERVERS.into();
    }

    // It is not known here which vocabulary was meant, so a word that is only remotely similar would mislead.
    let initial = |word: &str| word.chars().next().map(|first| first.to_ascii_lowercase());
    let words = Vocabulary::ALL
        .iter()
        .flat_map(|vocabulary| vocabulary.words())
        .filter(|known| initial(known) == initial(word));
    let suggestion = suggestion(word, words);
    format!(
        "no role, entry, step or message is called `{word}`;{suggestion} `check ask` lists all words"
    )
}

/// Returns whether a word is meant as the name of one server, as `n1` and `server 2` are.
fn is_name_of_server(word: &str) -> bool {
    let stem = word.trim_end_matches(|last: char| last.is_ascii_digit());
    let kind = stem.trim_end_matches([' ', '-', '_']).to_lowercase();
    stem != word && ["n", "s", "node", "server"].contains(&kind.as_str())
}

fn unknown_variable(name: &str) -> String {
    if ["before", "disk"].contains(&name) {
        return format!("`{name}` needs a variable after it, as in `a.{name}.term`");
    }
    if name.starts_with("before.") {
        return "a question sees only one step, so `before` has no `before`. For more steps, use --then".into();
    }
    if OF_STOPPED.contains(&name) {
        return NO_STOPPED_SERVERS.into();
    }
    if let Err(paths) = core_fields::named(name)
        && !paths.is_empty()
    {
        let paths = joined(paths.iter().map(|path| format!("`{path}`")), " or ");
        return format!("several fields are called `{name}`: write {paths}");
    }
    let names = VARIABLES.iter().map(|variable| variable.name);
    let names = names
        .chain(["restarted", "before"])
        .chain(core_fields::names());
    let suggestion = suggestion(name, names);
    format!("a server has no `{name}`;{suggestion} `check ask` lists all variables")
}

/// Says that no step or no message, which is the `owner`, has a field with this `name`.
fn unknown_step_variable(owner: &str, name: &str) -> String {
    let names = STEP_VARIABLES
        .iter()
        .filter_map(|variable| variable.name.strip_prefix(owner)?.strip_prefix('.'));
    let name_to_match = match name {
        "type" => "kind",
        "from" | "source" => "sender",
        "to" | "dest" => "receiver",
        other => other,
    };
    let suggestion = suggestion(name_to_match, names);
    format!("no {owner} has a field `{name}`;{suggestion} `check ask` lists all fields")
}

/// Asks whether the user has meant the first of the `names` that begins with what was `typed`, or else the most similar one.
fn suggestion<'a>(typed: &str, names: impl Iterator<Item = &'a str> + Clone) -> String {
    let start = typed.to_lowercase();
    let completed = names
        .clone()
        .find(|name| name.to_lowercase().starts_with(&start));
    match completed.or_else(|| similar(typed, names).first().copied()) {
        Some(name) => format!(" did you mean `{name}`?"),
        None => String::new(),
    }
}

/// Returns the number in a field such as `at2`.
fn earlier_number(field: &str) -> Option<usize> {
    field.strip_prefix("at")?.parse().ok()
}

/// Adds a `field` to the `fields`, or its owners to the one with that name.
fn add(fields: &mut Vec<Field>, field: Field) {
    match fields.iter_mut().find(|known| known.name == field.name) {
        Some(known) => known.owners.extend(field.owners),
        None => fields.push(field),
    }
}

/// Returns a node that has no place in the text.
pub(crate) fn unnumbered(expr: Expr) -> IdedExpr {
    IdedExpr { id: u64::MAX, expr }
}

pub(crate) fn call<const N: usize>(function: &str, operands: [IdedExpr; N]) -> IdedExpr {
    unnumbered(Expr::Call(CallExpr {
        func_name: function.into(),
        target: None,
        args: operands.into(),
    }))
}

pub(crate) fn literal(value: LiteralValue) -> IdedExpr {
    unnumbered(Expr::Literal(value))
}
