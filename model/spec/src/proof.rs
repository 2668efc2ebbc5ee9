//! Turns `RULES.md` and `PROOF.md` into queries in SMT-LIB. This module runs no solver.
//!
//! The proof holds if each of its [obligations](Proof::obligations) is unsatisfiable. Solvers rarely find a model of a
//! formula with such quantifiers. So examples and counterexamples are searched in a [small instance](Proof::small), where
//! each quantifier is a finite list.

use std::collections::BTreeSet;
use std::fmt::Write;

use crate::language::{Expr, Item, Range, expression, parse, type_of};

/// Constants of the type `Tag`, in the order of their values.
pub const TAGS: [&str; 8] = ["FOLLOWER", "CANDIDATE", "LEADER", "OTHER", "REQUEST", "VOTE", "APPEND", "ACK"];

const TYPES: &str = "(define-sort Number () Int) (define-sort Tag () Int)
(declare-sort Server 0) (declare-sort Servers 0) (declare-sort Entry 0) (declare-sort Message 0)\n";
const SMALL_TYPES: &str = include_str!("small.smt2");

/// The statements of both pages.
pub struct Proof {
    items: Vec<Item>,
}

/// One part of the proof.
pub struct Obligation<'a> {
    /// The statement to prove.
    pub item: &'a Item,
    /// The case in which it is proved, such as `start` or `crash`.
    pub case: &'a str,
    /// Assertions in SMT-LIB, which must be unsatisfiable.
    pub query: String,
}

/// A query that is being written. It contains only the definitions that it uses.
struct Query<'a> {
    proof: &'a Proof,
    is_small: bool,
    defined: BTreeSet<String>,
    text: String,
}

impl Proof {
    /// Reads the proof. The rule named by `without` is no longer required of a step.
    pub fn new(without: Option<&str>) -> Proof {
        let mut items = parse(concat!(include_str!("../RULES.md"), include_str!("../PROOF.md")));
        items
            .iter_mut()
            .filter(|item| Some(&*item.name) == without)
            .for_each(|rule| rule.keyword = "let".into());
        let mut proof = Proof { items };
        let (keyword, name, text) =
            ("cases".into(), "cases-are-complete".into(), "There is no other case.".into());
        let body = Some(expression(&proof.names("case").join(" or ")));
        proof.items.push(Item { keyword, name, text, body, result: "Bool".into(), ..Item::default() });
        proof
    }

    /// Returns the statements with this keyword: `rule`, `invariant`, `lemma`, `theorem`, `example` or `case`.
    pub fn all(&self, keyword: &'static str) -> impl Iterator<Item = &Item> {
        self.items.iter().filter(move |item| item.keyword == keyword)
    }

    /// Returns all that must be proved.
    ///
    /// # Panics
    ///
    /// Panics if a lemma uses something that is not known before it.
    pub fn obligations(&self) -> Vec<Obligation<'_>> {
        let obligation = |item, case, facts: &[Expr], goal: &str| {
            let query = self.query(false, facts.iter().chain([&expression(&format!("not {goal}"))])).text;
            Obligation { item, case, query }
        };
        let (step, mut known) = (self.facts(&["assume", "rule"]), self.names("invariant"));
        let with_step = |names: &[&str]| [&step[..], &[expression(&names.join(" and "))]].concat();
        let mut all = Vec::new();
        for lemma in self.all("lemma").chain(self.all("cases")) {
            let facts = lemma.extra.as_ref().map_or(with_step(&known), |used| {
                assert!(self.is_known(used, &known), "`{}` uses something that is not proved", lemma.name);
                [&step[..], std::slice::from_ref(used)].concat()
            });
            all.push(obligation(lemma, "any step", &facts, &lemma.name));
            known.push(&lemma.name);
        }
        for part in self.all("invariant") {
            all.push(obligation(part, "start", &self.start(), &part.name));
            for case in self.names("case") {
                all.push(obligation(
                    part,
                    case,
                    &with_step(&[&known[..], &[case]].concat()),
                    &format!("{}'", part.name),
                ));
            }
        }
        let state = [self.facts(&["invariant"]), vec![expression("entryTerm(NONE) = 0")]].concat();
        all.extend(
            self.all("theorem").map(|theorem| obligation(theorem, "any state", &state, &theorem.name)),
        );
        all
    }

    /// Returns a query for a step in the small instance that starts within the invariant, obeys the rules, and makes
    /// `wanted` true. Also returns the commands that print each of the `values` of such a step.
    pub fn small(&self, wanted: &str, values: &[String]) -> (String, String) {
        let facts = self.facts(&["assume", "rule", "invariant"]);
        let mut query = self.query(true, facts.iter().chain([&expression(wanted)]));
        let values: Vec<_> = values
            .iter()
            .map(|value| format!("(get-value ({}))\n", query.smt(&expression(value), false)))
            .collect();
        (query.text, values.concat())
    }

    fn names(&self, keyword: &'static str) -> Vec<&str> {
        self.all(keyword).map(|item| &*item.name).collect()
    }

    fn facts(&self, keywords: &[&'static str]) -> Vec<Expr> {
        keywords.iter().flat_map(|keyword| self.names(keyword)).map(expression).collect()
    }

    fn find(&self, name: &str) -> Option<&Item> {
        self.items.iter().find(|item| item.name == name)
    }

    /// Returns the facts about the first state.
    fn start(&self) -> Vec<Expr> {
        let first = |Item { name, parameters, body, .. }: &Item| {
            let variable = Expr::Call(name.clone(), parameters.iter().map(|name| expression(name)).collect());
            let is_first = Expr::Call("=".into(), vec![variable, body.clone()?]);
            Some(Expr::Bound(
                "all".into(),
                parameters.clone(),
                Range::Any(Vec::new()).into(),
                is_first.into(),
            ))
        };
        self.all("state")
            .filter_map(first)
            .chain([expression("entryTerm(NONE) = 0 and not isConfig(NONE)")])
            .collect()
    }

    /// Returns whether a formula is a conjunction of hints and of `known` statements.
    fn is_known(&self, formula: &Expr, known: &[&str]) -> bool {
        match formula {
            Expr::Call(name, parts) if name == "and" => parts.iter().all(|part| self.is_known(part, known)),
            Expr::Call(name, _) if name == "mention" || known.contains(&name.as_str()) => true,
            Expr::Call(name, _) => self
                .find(name)
                .and_then(|item| item.body.as_ref())
                .is_some_and(|body| self.is_known(body, known)),
            Expr::Bound(..) => false,
        }
    }

    fn query<'e>(&self, is_small: bool, facts: impl Iterator<Item = &'e Expr>) -> Query<'_> {
        let types = if is_small { SMALL_TYPES } else { TYPES };
        let defined = types.split('|').filter_map(|name| name.strip_prefix('$')).map(String::from).collect();
        let text = format!("(set-logic {})\n{types}", if is_small { "QF_UFBV" } else { "UFLIA" });
        let mut query = Query { proof: self, is_small, defined, text };
        for fact in facts {
            let fact = query.smt(fact, false);
            let _ = writeln!(query.text, "(assert {fact})");
        }
        query
    }
}

impl Query<'_> {
    /// Translates an expression. With `is_after`, names of the cluster's state stand for their values after the step.
    fn smt(&mut self, expr: &Expr, is_after: bool) -> String {
        let (name, arguments) = match expr {
            Expr::Call(name, arguments) => (name.as_str(), arguments),
            Expr::Bound(quantifier, variables, range, body) => {
                let body = self.smt(body, is_after);
                return self.quantified(quantifier, variables, range, body, is_after);
            }
        };
        let head = match (name, TAGS.iter().position(|tag| *tag == name)) {
            (_, Some(tag)) if self.is_small => format!("(_ bv{tag} 3)"),
            (_, Some(tag)) => tag.to_string(),
            ("0" | "1" | "2" | "3", _) if self.is_small => format!("(_ bv{name} 2)"),
            ("<", _) if self.is_small => "bvult".into(),
            ("<=", _) if self.is_small => "bvule".into(),
            ("!=", _) => "distinct".into(),
            ("if", _) => "ite".into(),
            _ if is_after && name.starts_with(char::is_uppercase) && name != name.to_uppercase() => {
                self.define(&format!("{name}'"))
            }
            _ => self.define(name),
        };
        if arguments.is_empty() { head } else { format!("({head} {})", self.list(arguments, is_after)) }
    }

    fn list(&mut self, all: &[Expr], is_after: bool) -> String {
        all.iter().map(|expr| self.smt(expr, is_after)).collect::<Vec<_>>().join(" ")
    }

    fn quantified(
        &mut self,
        quantifier: &str,
        variables: &[String],
        range: &Range,
        body: String,
        is_after: bool,
    ) -> String {
        let Some(first) = variables.first() else { return body };
        let (binder, link, junction) =
            if quantifier == "some" { ("exists", "and", "or") } else { ("forall", "=>", "and") };
        let body = match range {
            Range::Between(low, high) => {
                let ends =
                    [("<", [low.clone(), expression(first)]), ("<=", [expression(first), high.clone()])];
                let ends = ends.map(|(operator, sides)| Expr::Call(operator.into(), sides.into()));
                format!("({link} (and {}) {body})", self.list(&ends, is_after))
            }
            Range::Set(set) if quantifier == "majority" => {
                format!("(=> ({} {first} {}) {body})", self.define("member"), self.define(set))
            }
            Range::Set(set) => format!("({link} ({} {first}) {body})", self.define(set)),
            // What holds after a step is only ever a goal, and a goal needs no triggers.
            Range::Any(triggers) if triggers.is_empty() || is_after || self.is_small => body,
            Range::Any(triggers) => {
                let patterns: Vec<_> =
                    triggers.iter().map(|terms| format!(":pattern ({})", self.list(terms, false))).collect();
                format!("(! {body} {})", patterns.join(" "))
            }
        };
        let formula = if self.is_small {
            variables.iter().fold(body, |body, variable| {
                let bits = match type_of(variable) {
                    "Message" => 1,
                    "Number" | "Server" => 2,
                    _ => 3,
                };
                let each: Vec<_> = (0..1 << bits)
                    .map(|value| format!("(let (({variable} (_ bv{value} {bits}))) {body})"))
                    .collect();
                format!("({junction} {})", each.concat())
            })
        } else {
            format!("({binder} ({}) {body})", typed(variables))
        };
        match range {
            // A rule is only ever a premise, so it can name the majority that exists.
            Range::Set(set) if quantifier == "majority" => {
                format!(
                    "(and {} {formula})",
                    self.smt(&expression(&format!("isMajority({set}, config)")), false)
                )
            }
            _ => formula,
        }
    }

    /// Returns the symbol for a name, and adds its definition if it is new. Operators and variables stay as they are.
    fn define(&mut self, name: &str) -> String {
        let Some(item) = self.proof.find(name).or(self.proof.find(name.trim_end_matches('\''))) else {
            return name.to_string();
        };
        let (Item { parameters, result, .. }, symbol) = (item, format!("|${name}|"));
        if self.defined.insert(name.to_string()) {
            let (is_after, is_state) = (item.name != name, item.keyword == "state");
            let body = if is_state { item.extra.as_ref().filter(|_| is_after) } else { item.body.as_ref() };
            let types: Vec<_> = parameters.iter().map(|name| type_of(name)).collect();
            let _ = match body.map(|body| self.smt(body, is_after && !is_state)) {
                Some(body) => {
                    writeln!(self.text, "(define-fun {symbol} ({}) {result} {body})", typed(parameters))
                }
                None => writeln!(self.text, "(declare-fun {symbol} ({}) {result})", types.join(" ")),
            };
        }
        symbol
    }
}

fn typed(variables: &[String]) -> String {
    variables.iter().map(|name| format!("({name} {})", type_of(name))).collect::<Vec<_>>().join(" ")
}
