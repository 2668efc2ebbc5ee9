//! Evaluates an expression on a cluster, for every choice of the servers `a`, `b` and `c`.
//!
//! An evaluation for all choices takes longer than the search takes for a state. But an expression reads only a few
//! fields, and most states agree in those. So each server is reduced to these fields, its *view*, and results are cached
//! by the fingerprints of the views.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cel::IdedExpr;
use cel::common::ast::{ComprehensionExpr, Expr, LiteralValue, operators as op};
use dashmap::{DashMap, DashSet};
use raftlab_actors::{LastStep, Server};
use raftlab_common::sort::sort_short;
use raftlab_core::ServerId;
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::closeness::Goal;
use crate::evaluation::{Evaluation, Lack, Missing, View};
use crate::source::{Mistake, Source};
use crate::typecheck::{Checked, Field, NAMES, Origin, call, check, literal, unnumbered};
use crate::variables::Datum;

/// Number of results at which the cache is emptied. A long search would otherwise fill the memory.
const CACHE_MAX: usize = 1 << 22;

/// What a question asks about its expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quantifier {
    /// Can it be true for some choice of servers, in some state?
    Sometimes,
    /// Is it true for every choice of servers, in every state?
    Always,
}

/// The reason why a state answers a question.
#[derive(Clone, Debug, Default)]
pub struct Explanation {
    /// The server that each of the names `a`, `b` and `c` stands for.
    pub servers: Vec<(&'static str, ServerId)>,
    /// What the expression has read, such as `a.term`, each with its value.
    pub values: Vec<(String, Datum)>,
    /// For each earlier expression of a sequence, the number of the step after which it was true.
    pub earlier_steps: Vec<usize>,
    /// True if the expression reads the last step, and the values are those of a step in which no server moves.
    pub is_at_rest: bool,
    /// The error that the expression has ended in, if it has.
    pub error: Option<String>,
}

/// The position of the server that each of the [`NAMES`] stands for, if it has been chosen.
pub(crate) type Choice = [Option<usize>; NAMES.len()];

/// The servers and values that an expression inherits from the earlier ones in its sequence.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Memory {
    pub chosen: Choice,
    /// Values by the name of their field, such as `at1.log`: one for each server. That of a step comes first.
    pub values: BTreeMap<String, Vec<Datum>>,
}

/// An expression, ready to be evaluated.
pub(crate) struct Expression {
    pub text: String,
    pub checked: Checked,
    quantifier: Quantifier,
    parts: Vec<Part>,
    /// The sides of the outermost `||`, if the expression should always be true. One counts as true if no other is.
    sides: Vec<Part>,
    /// Outcomes by the fingerprint of what they depend on. Those of whole clusters are true if some choice is decisive.
    cache: DashMap<u128, Outcome>,
    goal: Goal,
    /// Ratings, by the same fingerprints.
    ratings: DashMap<u128, Rating>,
    /// The values for lack of which the expression was [unknown](Outcome::Unknown) so far.
    missing: DashSet<Missing>,
    /// True once the expression has been true or false.
    had_value: AtomicBool,
}

/// A condition within the expression. If it is never true, the question may be vacuous.
struct Part {
    text: String,
    tree: IdedExpr,
    was_true: AtomicBool,
}

/// The place of a condition within the expression.
#[derive(Clone)]
struct Place<'a> {
    /// The value that an answer needs there.
    wanted: bool,
    /// True if that value alone would answer the question.
    is_answer: bool,
    /// The calls of `exists` and `all` that enclose the condition.
    macros: Vec<&'a ComprehensionExpr>,
}

/// The result of one evaluation.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Outcome {
    Value(bool),
    Error(Arc<str>),
    /// The expression needs a value that is [`Missing`]. This is neither an example nor a counterexample.
    Unknown,
}

/// The closeness of one choice of servers to answering the question.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rating {
    /// True if the expression has the wanted value.
    pub is_answer: bool,
    pub is_error: bool,
    /// Share of the goal that is reached, and its parts that are true, with one bit for each.
    pub percent: u32,
    pub parts: u64,
}

/// The values that an expression reads in one state.
pub(crate) struct Scene {
    pub servers: Vec<View>,
    pub step: View,
    /// The servers that earlier expressions have chosen.
    chosen: Choice,
}

impl Expression {
    /// Parses an expression that comes after so many `earlier` ones in its sequence.
    pub fn parse(
        text: &str,
        quantifier: Quantifier,
        earlier: usize,
    ) -> Result<Expression, Mistake> {
        let source = Source::parse(text)?;
        let checked = check(&source, earlier)?;

        let mut parts = Vec::new();
        let whole = Place {
            wanted: quantifier == Quantifier::Sometimes,
            is_answer: true,
            macros: Vec::new(),
        };
        collect_parts(&source, &checked.tree, &whole, &mut parts);

        let mut sides = Vec::new();
        if quantifier == Quantifier::Always {
            collect_sides(&source, &checked.tree, &mut sides);
        }

        Ok(Expression {
            sides: if sides.len() > 1 { sides } else { Vec::new() },
            text: source.text,
            goal: Goal::new(&checked.tree, quantifier == Quantifier::Sometimes, &[]),
            checked,
            quantifier,
            parts,
            cache: DashMap::new(),
            ratings: DashMap::new(),
            missing: DashSet::new(),
            had_value: AtomicBool::new(false),
        })
    }

    /// Returns the parts that were false in all evaluations so far, without those that contain another such part.
    pub fn never_true(&self) -> Vec<String> {
        let mut texts: Vec<String> = Vec::new();
        // A part comes after the parts that it contains.
        for part in self
            .parts
            .iter()
            .filter(|part| !part.was_true.load(Ordering::Relaxed))
        {
            if !texts.iter().any(|inner| part.text.contains(inner)) {
                texts.push(part.text.clone());
            }
        }
        texts
    }

    /// Returns the values for lack of which a state was skipped.
    pub fn missing(&self) -> BTreeSet<Missing> {
        self.missing.iter().map(|value| value.clone()).collect()
    }

    /// Returns whether every state so far was skipped.
    pub fn was_always_unknown(&self) -> bool {
        !self.missing.is_empty() && !self.had_value.load(Ordering::Relaxed)
    }

    /// Returns all fields that the expression reads, of servers and of the step.
    pub fn fields(&self) -> impl Iterator<Item = &Field> {
        self.checked.fields.iter().chain(&self.checked.step_fields)
    }

    /// Returns the sides of the outermost `||` that have never been the only true one.
    pub fn needless_sides(&self) -> Vec<String> {
        let needless = self
            .sides
            .iter()
            .filter(|side| !side.was_true.load(Ordering::Relaxed));
        needless.map(|side| side.text.clone()).collect()
    }

    /// Returns whether the expression has been true or false.
    pub fn has_had_value(&self) -> bool {
        self.had_value.load(Ordering::Relaxed)
    }

    /// Reads the `servers` after a `step`. The values from earlier states come from the `memory`.
    pub fn scene(&self, servers: &[&Server], step: Option<LastStep>, memory: &Memory) -> Scene {
        Scene::new(&self.checked, servers, step, memory)
    }

    /// Returns whether some choice of servers answers the question, or ends in an error. None may be chosen yet.
    pub fn is_decided_by(&self, scene: &Scene) -> bool {
        let key = fingerprint(&(
            unordered_fingerprint(&scene.servers),
            scene.step.fingerprint,
        ));
        let is_decided = || Outcome::Value(self.decisive_choice(scene).is_some());
        cached(&self.cache, key, is_decided) == Outcome::Value(true)
    }

    /// Rates each choice of servers.
    pub fn rate(&self, scene: &Scene) -> Vec<(Choice, Rating)> {
        self.for_each_choice(scene, &self.ratings, |evaluation| {
            let mut parts = 0;
            let percent = self.goal.percent(evaluation, &mut parts);
            let outcome = self.evaluate(evaluation);
            Rating {
                is_answer: outcome == self.wanted(),
                is_error: matches!(outcome, Outcome::Error(_)),
                percent,
                parts,
            }
        })
    }

    /// Estimates the cost of [`rate`](Expression::rate), in units of about one step of the core.
    pub fn cost(&self, chosen: Choice, servers: &[&Server]) -> u64 {
        // Log entries cost the most: each must be copied and hashed, and views with logs are seldom in the cache. A
        // view of all servers is hardly ever there.
        let entries_of = |server: &&Server| {
            let values = self
                .checked
                .fields
                .iter()
                .map(|field| field.origin.value(server, None));
            values.map(|value| value.entries()).sum::<usize>()
        };
        let entries: usize = servers.iter().map(entries_of).sum();
        let of_all = if self.checked.reads_all {
            5 * servers.len()
        } else {
            0
        };
        let read_servers = self.checked.names.len() + of_all;

        let of_choice = 1 + entries * read_servers / servers.len();
        (self.choices(chosen, servers.len()).len() * of_choice) as u64
    }

    /// Explains why a `scene` of these `servers` answers the question, or ends in an error. Returns `None` if it does not.
    pub fn explain(&self, scene: &Scene, servers: &[&Server]) -> Option<Explanation> {
        let (choice, outcome) = self.decisive_choice(scene)?;
        let chosen: Vec<_> = named(choice).collect();

        // The values of `a`, `b` and `c` come first, then those that were read of any server, and last those of the step.
        let mut owners: Vec<_> = chosen
            .iter()
            .map(|&(name, position)| (Some(name), position))
            .collect();
        owners.extend((0..servers.len()).map(|position| (None, position)));
        let mut values = Vec::new();
        for (name, position) in owners {
            let id = servers[position].raft().id().to_string();
            let fields = self
                .checked
                .fields
                .iter()
                .zip(&scene.servers[position].values);
            for (field, value) in fields.filter(|(field, _)| field.owners.contains(&name)) {
                values.push((
                    format!("{}.{}", name.unwrap_or(&id), field.name),
                    value.clone(),
                ));
            }
        }
        let of_step = self.checked.step_fields.iter().zip(&scene.step.values);
        values.extend(of_step.map(|(field, value)| (field.name.clone(), value.clone())));

        let with_id = |&(name, position): &(_, usize)| (name, servers[position].raft().id());
        Some(Explanation {
            servers: chosen.iter().map(with_id).collect(),
            values,
            error: match outcome {
                Outcome::Error(error) => Some(error.to_string()),
                _ => None,
            },
            ..Explanation::default()
        })
    }

    /// Returns the outcome that answers the question.
    fn wanted(&self) -> Outcome {
        Outcome::Value(self.quantifier == Quantifier::Sometimes)
    }

    /// Returns a choice of servers, by their positions, for which the expression ends in an error. If there is none,
    /// returns one that answers the question.
    fn decisive_choice(&self, scene: &Scene) -> Option<(Choice, Outcome)> {
        let outcomes =
            self.for_each_choice(scene, &self.cache, |evaluation| self.evaluate(evaluation));

        let mut candidates = outcomes.iter();
        let error = candidates
            .clone()
            .find(|(_, outcome)| matches!(outcome, Outcome::Error(_)));
        let answer = candidates.find(|(_, outcome)| *outcome == self.wanted());
        error.or(answer).cloned()
    }

    /// Returns each choice of servers, by their positions, with the result of `evaluate` that the `cache` has for it.
    fn for_each_choice<T: Clone>(
        &self,
        scene: &Scene,
        cache: &DashMap<u128, T>,
        evaluate: impl Fn(&Evaluation) -> T,
    ) -> Vec<(Choice, T)> {
        let views = &scene.servers;
        let all = self.checked.reads_all.then(|| unordered_fingerprint(views));

        let mut results = Vec::new();
        for choice in self.choices(scene.chosen, views.len()) {
            let used = named(choice).filter(|(name, _)| self.checked.names.contains(name));
            let chosen: Vec<_> = used.map(|(_, position)| &views[position]).collect();
            let fingerprints: Vec<_> = chosen.iter().map(|view| view.fingerprint).collect();

            let key = fingerprint(&(fingerprints, all, scene.step.fingerprint));
            let evaluation = Evaluation {
                checked: &self.checked,
                servers: views,
                step: &scene.step,
                chosen: &chosen,
            };
            let result = cached(cache, key, || evaluate(&evaluation));
            results.push((choice, result));
        }
        results
    }

    /// Returns all ways to choose different servers for those of the expression's names that are not `chosen` yet.
    fn choices(&self, chosen: Choice, servers: usize) -> Vec<Choice> {
        let mut choices = vec![chosen];
        for (slot, name) in NAMES.iter().enumerate() {
            if chosen[slot].is_some() || !self.checked.names.contains(name) {
                continue;
            }

            let mut longer = Vec::new();
            for choice in choices {
                for position in (0..servers).filter(|position| !choice.contains(&Some(*position))) {
                    let mut choice = choice;
                    choice[slot] = Some(position);
                    longer.push(choice);
                }
            }
            choices = longer;
        }
        choices
    }

    /// Evaluates the expression, and its parts that have not been true yet.
    fn evaluate(&self, evaluation: &Evaluation) -> Outcome {
        for part in self
            .parts
            .iter()
            .filter(|part| !part.was_true.load(Ordering::Relaxed))
        {
            if evaluation.truth(&part.tree) == Ok(true) {
                part.was_true.store(true, Ordering::Relaxed);
            }
        }

        let mut true_sides = self
            .sides
            .iter()
            .filter(|side| evaluation.truth(&side.tree) == Ok(true));
        if let (Some(only), None) = (true_sides.next(), true_sides.next()) {
            only.was_true.store(true, Ordering::Relaxed);
        }

        match evaluation.truth(&self.checked.tree) {
            Ok(truth) => {
                self.had_value.store(true, Ordering::Relaxed);
                Outcome::Value(truth)
            }
            Err(Lack::Error(error)) => Outcome::Error(error.into()),
            Err(Lack::Unknown(missing)) => {
                self.missing.insert(missing);
                Outcome::Unknown
            }
        }
    }
}

impl Scene {
    /// Reads what a `checked` expression needs of the `servers` after a `step`.
    pub fn new(
        checked: &Checked,
        servers: &[&Server],
        step: Option<LastStep>,
        memory: &Memory,
    ) -> Scene {
        let view = |fields: &[Field], position: usize| {
            let value = |field: &Field| match field.at {
                Some(_) => memory.values[&field.name][position].clone(),
                None => field.origin.value(servers[position], step),
            };
            let values: Vec<_> = fields.iter().map(value).collect();
            View {
                fingerprint: fingerprint(&values),
                values,
            }
        };
        Scene {
            servers: (0..servers.len())
                .map(|position| view(&checked.fields, position))
                .collect(),
            step: view(&checked.step_fields, 0),
            chosen: memory.chosen,
        }
    }
}

impl Field {
    /// Returns whether this is a field of the step or of its message, and not of a server.
    pub fn is_of_step(&self) -> bool {
        matches!(self.origin, Origin::Step(_))
    }
}

impl Origin {
    /// Returns the value of a field of a `server`, or of the step, after some server's `step`.
    pub fn value(self, server: &Server, step: Option<LastStep>) -> Datum {
        let own_step = step.filter(|step| step.before.raft().id() == server.raft().id());
        match self {
            Origin::Now(variable) => variable.read(server),
            Origin::Before(variable) => variable.read(own_step.map_or(server, |step| step.before)),
            Origin::Restarted => Datum::Bool(own_step.is_some_and(|step| step.is_restart())),
            Origin::Step(variable) => variable.value(step),
        }
    }
}

/// Returns the value that `cache` has for `key`, after computing it if necessary.
fn cached<T: Clone>(cache: &DashMap<u128, T>, key: u128, compute: impl FnOnce() -> T) -> T {
    if let Some(known) = cache.get(&key) {
        return known.clone();
    }

    let value = compute();
    if cache.len() >= CACHE_MAX {
        cache.clear();
    }
    cache.insert(key, value.clone());
    value
}

/// Returns the names for which a server is chosen, each with its position.
fn named(choice: Choice) -> impl Iterator<Item = (&'static str, usize)> {
    let pairs = NAMES.into_iter().zip(choice);
    pairs.filter_map(|(name, position)| Some((name, position?)))
}

pub(crate) fn fingerprint(value: &impl Hash) -> u128 {
    let mut hasher = SipHasher13::new();
    value.hash(&mut hasher);
    hasher.finish128().as_u128()
}

/// Returns a fingerprint of all views that does not depend on their order, which no expression can tell.
fn unordered_fingerprint(views: &[View]) -> u128 {
    let mut fingerprints: Vec<_> = views.iter().map(|view| view.fingerprint).collect();
    sort_short(&mut fingerprints, Ord::cmp);
    fingerprint(&fingerprints)
}

/// Adds the conditions within `node` that must be true to `parts`, the inner ones first. A condition whose truth would
/// be the whole answer is left out: that it was never true is the result, and no reason to doubt the question.
fn collect_parts<'a>(
    source: &Source,
    node: &'a IdedExpr,
    place: &Place<'a>,
    parts: &mut Vec<Part>,
) {
    let mut inner = place.clone();
    let mut operands = match &node.expr {
        Expr::Call(call)
            if [op::LOGICAL_AND, op::LOGICAL_OR, op::LOGICAL_NOT]
                .contains(&call.func_name.as_str()) =>
        {
            &call.args[..]
        }
        _ => &[],
    };

    // `exists` combines its items as `||` does, and `all` as `&&`.
    let mut combination = node;
    if let Some((macro_call, condition)) = condition_of_macro(node) {
        inner.macros.push(macro_call);
        operands = std::slice::from_ref(condition);
        combination = &macro_call.loop_step;
    }
    if let Expr::Call(call) = &combination.expr {
        let needs_all = if place.wanted {
            op::LOGICAL_AND
        } else {
            op::LOGICAL_OR
        };
        inner.is_answer &= call.func_name != needs_all;
        inner.wanted ^= call.func_name == op::LOGICAL_NOT;
    }
    for operand in operands {
        collect_parts(source, operand, &inner, parts);
    }

    if place.wanted && !place.is_answer && !matches!(node.expr, Expr::Literal(_)) {
        parts.push(Part {
            text: source.text_of(node).into(),
            tree: place.macros.iter().rev().fold(node.clone(), for_some_item),
            was_true: AtomicBool::new(false),
        });
    }
}

/// Adds the operands of the `||` that a `node` consists of to the `sides`, or else the node itself.
fn collect_sides(source: &Source, node: &IdedExpr, sides: &mut Vec<Part>) {
    match &node.expr {
        Expr::Call(call) if call.func_name == op::LOGICAL_OR => {
            for operand in &call.args {
                collect_sides(source, operand, sides);
            }
        }
        _ => sides.push(Part {
            text: source.text_of(node).into(),
            tree: node.clone(),
            was_true: AtomicBool::new(false),
        }),
    }
}

/// Returns the call and the user's condition, if `node` is a call of `exists` or `all`.
pub(crate) fn condition_of_macro(node: &IdedExpr) -> Option<(&ComprehensionExpr, &IdedExpr)> {
    let Expr::Comprehension(macro_call) = &node.expr else {
        return None;
    };
    // The step of these two combines the accumulator with the condition.
    match &macro_call.loop_step.expr {
        Expr::Call(step)
            if [op::LOGICAL_OR, op::LOGICAL_AND].contains(&step.func_name.as_str()) =>
        {
            Some((macro_call, step.args.get(1)?))
        }
        _ => None,
    }
}

/// Returns the condition that some item meets `condition`, among those over which `macro_call` runs.
#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "`fold` passes a reference"
)]
pub(crate) fn for_some_item(condition: IdedExpr, macro_call: &&ComprehensionExpr) -> IdedExpr {
    let truth = |value: bool| literal(LiteralValue::Boolean(value.into()));
    let accumulator = unnumbered(Expr::Ident(macro_call.accu_var.clone()));
    unnumbered(Expr::Comprehension(Box::new(ComprehensionExpr {
        accu_init: truth(false),
        loop_cond: truth(true),
        loop_step: call(op::LOGICAL_OR, [accumulator, condition]),
        ..ComprehensionExpr::clone(macro_call)
    })))
}

impl fmt::Debug for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.quantifier, self.text)
    }
}

impl fmt::Display for Explanation {
    /// Formats the servers and the values on one line, as the ending of a trace.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let servers = self
            .servers
            .iter()
            .map(|(name, id)| format!("{name} = {id}"));
        let values = self
            .values
            .iter()
            .map(|(name, value)| format!("{name} = {value}"));
        f.write_str(&servers.chain(values).collect::<Vec<_>>().join(", "))
    }
}
