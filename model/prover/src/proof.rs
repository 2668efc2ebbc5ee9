//! Turns `OBLIGATIONS.md` and `PROOF.md` into queries in SMT-LIB. This module runs no solver.
//!
//! The proof holds if each of its [verification conditions](VerificationCondition) is unsatisfiable. Solvers rarely
//! find a model of a formula with such quantifiers. So examples and counterexamples are searched in a [small
//! instance](Proof::small), where each quantifier is a finite list.

use std::fmt::Write;

use crate::language::smt::{Encoding, Query};
use crate::language::{
    Body, Comparison, Error, Expr, Keyword, Page, Place, Quantifier, Range, Specification,
    Statement, Type,
};

const PROOF_PAGE: &str = "model/proof/PROOF.md";

/// Names for the servers, the messages and a read of the small instance. `small.smt2` gives them their values.
const SMALL_NAMES: Page = Page {
    name: "the small instance",
    text: "```\nconstant n1, n2, n3: Server\nconstant INPUT, OUTPUT: Message\nconstant READ: Read\n```",
};

/// The statements of both pages.
pub struct Proof {
    specification: Specification,
    /// Name of the obligation that a step need not obey.
    without: Option<String>,
}

/// A verification condition: one part of the proof, as a query for the solver.
pub struct VerificationCondition<'a> {
    /// The statement to prove.
    pub statement: &'a Statement,
    /// The case in which it is proved, such as `start` or `crash`.
    pub case: &'a str,
    /// Assertions in SMT-LIB, which must be unsatisfiable.
    pub query: String,
}

/// A search for a step in the small instance.
pub struct SmallQuery {
    /// Assertions in SMT-LIB.
    pub assertions: String,
    /// One command on each line, which prints one value of the step that was found.
    pub commands: String,
}

/// Returns the page of the obligations, with this `text`.
pub fn obligations_page(text: &'static str) -> Page<'static> {
    Page {
        name: "model/proof/OBLIGATIONS.md",
        text,
    }
}

impl Proof {
    /// Reads the texts of both pages. The obligation named by `without` is no longer required of a step.
    ///
    /// # Errors
    ///
    /// Returns the first mistake in the pages, with its line.
    pub fn new(
        obligations: &'static str,
        proof: &'static str,
        without: Option<&str>,
    ) -> Result<Proof, Error> {
        let proof = Page {
            name: PROOF_PAGE,
            text: proof,
        };
        let pages = [obligations_page(obligations), proof, SMALL_NAMES];
        let specification = Specification::parse(&pages)?;
        Ok(Proof {
            specification,
            without: without.map(String::from),
        })
    }

    /// Returns the statements and types of both pages.
    pub fn specification(&self) -> &Specification {
        &self.specification
    }

    /// Returns the statements of one kind. The obligation that was left out is not among them.
    pub fn all(&self, keyword: Keyword) -> impl Iterator<Item = &Statement> {
        self.specification
            .all(keyword)
            .filter(|statement| Some(&statement.name) != self.without.as_ref())
    }

    /// Returns whether the topic with this name lists a statement.
    pub fn is_in_topic(&self, statement: &Statement, topic: &str) -> bool {
        let members = self.specification.get(topic).value().map(Expr::parts);
        members
            .unwrap_or_default()
            .iter()
            .any(|member| member.reference() == Some(&statement.name))
    }

    /// Returns the verification conditions: everything that the solver must prove.
    ///
    /// # Errors
    ///
    /// Returns an error if a lemma uses something that is not proved before it.
    pub fn obligations(&self) -> Result<Vec<VerificationCondition<'_>>, Error> {
        // The proof is an induction over steps. `step_facts` may be assumed of every step. `known` starts as the
        // invariant in the state before the step, and gains each lemma once that lemma has its own condition.
        let step_facts = self.facts(&[Keyword::Axiom, Keyword::Assume, Keyword::Obligation]);
        let mut known = self.facts(&[Keyword::Invariant]);
        let mut conditions = Vec::new();

        // Each lemma holds for any step from a state within the invariant. A lemma with a `using` clause is proved from
        // the facts that the clause lists. Any other lemma is proved from the invariant and all lemmas before it.
        for lemma in self.all(Keyword::Lemma) {
            let using = match &lemma.body {
                Body::Lemma { using, .. } => Some(using),
                // A lemma without the clause has a `Body::Value`.
                _ => None,
            };
            if using.is_some_and(|using| !self.is_known(using, &known)) {
                let message = format!(
                    "`{}` uses something that is not proved before it",
                    lemma.name
                );
                return Err(Error {
                    place: lemma.place,
                    message,
                });
            }

            let used = using.map_or(known.as_slice(), std::slice::from_ref);
            conditions.push(self.condition(lemma, "any step", &[&step_facts, used], lemma.call()));
            known.push(lemma.call());
        }

        // The invariant is proved for one kind of step (a case) at a time, so the cases must cover every step. This
        // condition has no statement of its own, so it is labelled with the first case and "or any other case".
        let Some(first_case) = self.all(Keyword::Case).next() else {
            let place = Place {
                page: PROOF_PAGE,
                line: 1,
            };
            return Err(Error {
                place,
                message: "the proof needs at least one `case`".into(),
            });
        };
        let any_case = Expr::Or(self.facts(&[Keyword::Case]));
        conditions.push(self.condition(
            first_case,
            "or any other case",
            &[&step_facts, &known],
            any_case,
        ));

        // Each part of the invariant holds at the start, and after a step of each case.
        let start = self.start();
        for part in self.all(Keyword::Invariant) {
            conditions.push(self.condition(part, "start", &[&start], part.call()));
            let holds_after = Expr::Call {
                name: part.name.clone(),
                arguments: Vec::new(),
                is_primed: true,
            };
            for case in self.all(Keyword::Case) {
                let facts = [&step_facts[..], &known, &[case.call()]];
                conditions.push(self.condition(part, &case.name, &facts, holds_after.clone()));
            }
        }

        // The invariant implies each theorem.
        let state_facts = self.facts(&[Keyword::Axiom, Keyword::Invariant]);
        for theorem in self.all(Keyword::Theorem) {
            conditions.push(self.condition(theorem, "any state", &[&state_facts], theorem.call()));
        }
        Ok(conditions)
    }

    /// Returns a query for a step in the small instance that starts within the invariant, obeys the obligations, and
    /// makes the formula `wanted` true. Its commands print the expressions in `values`.
    ///
    /// The small instance has the servers `n1` to `n3`, the numbers 0 to 3, eight entries, four snapshots, the
    /// messages `INPUT` and `OUTPUT`, and two reads, of which one is `READ`.
    ///
    /// # Errors
    ///
    /// Returns an error if `wanted` or one of the `values` is not an expression of the pages.
    pub fn small(&self, wanted: &str, values: &[String]) -> Result<SmallQuery, Error> {
        let mut prelude = String::from("(set-logic QF_UFBV)\n");
        let declared = self.specification.types.keys().cloned().map(Type::Declared);
        for ty in declared.chain([Type::Number]) {
            let _ = writeln!(
                prelude,
                "(define-sort {ty} () (_ BitVec {}))",
                small_bits(&ty)
            );
        }
        prelude += include_str!("small.smt2");

        let mut query = Query::new(&self.specification, Encoding::Finite(small_bits), &prelude);
        for fact in self.facts(&[
            Keyword::Axiom,
            Keyword::Assume,
            Keyword::Obligation,
            Keyword::Invariant,
        ]) {
            query.assert(&fact);
        }
        query.assert(&self.specification.parse_expression(wanted)?);

        let mut commands = String::new();
        for value in values {
            let term = query.term(&self.specification.parse_expression(value)?);
            let _ = writeln!(commands, "(get-value ({term}))");
        }
        Ok(SmallQuery {
            assertions: query.into_text(),
            commands,
        })
    }

    /// Returns the claim that `goal` follows from the `facts`. Reports name it by `statement` and `case`.
    fn condition<'a>(
        &self,
        statement: &'a Statement,
        case: &'a str,
        facts: &[&[Expr]],
        goal: Expr,
    ) -> VerificationCondition<'a> {
        let mut prelude = String::from("(set-logic UFLIA)\n(define-sort Number () Int)\n");
        for (ty, values) in &self.specification.types {
            if values.is_empty() {
                let _ = writeln!(prelude, "(declare-sort {ty} 0)");
            } else {
                let _ = writeln!(prelude, "(define-sort {ty} () Int)");
            }
        }

        let mut query = Query::new(&self.specification, Encoding::Unbounded, &prelude);
        for fact in facts.iter().copied().flatten() {
            if self.is_relevant(fact, statement) {
                query.assert(fact);
            }
        }
        // The goal follows from the facts if its negation contradicts them.
        query.assert(&Expr::Not(goal.into()));
        VerificationCondition {
            statement,
            case,
            query: query.into_text(),
        }
    }

    /// Returns whether the solver gets a fact for the proof of `goal`. Leaving out a fact cannot make a proof wrong.
    fn is_relevant(&self, fact: &Expr, goal: &Statement) -> bool {
        let is_selective =
            goal.keyword == Keyword::Invariant || matches!(goal.body, Body::Lemma { .. });
        if !is_selective {
            return true;
        }

        // A fact that belongs to a topic is used only for the goals of that topic.
        for topic in self.all(Keyword::Topic).filter_map(Statement::value) {
            let members: Vec<_> = topic.parts().into_iter().map(Expr::reference).collect();
            let has_fact = members.contains(&fact.reference());
            let has_goal = members.contains(&Some(goal.name.as_str()));
            if has_fact && !has_goal {
                return false;
            }
        }
        true
    }

    /// Returns all statements of these kinds, as formulas.
    fn facts(&self, keywords: &[Keyword]) -> Vec<Expr> {
        keywords
            .iter()
            .flat_map(|keyword| self.all(*keyword))
            .map(Statement::call)
            .collect()
    }

    /// Returns the facts about the first state: the axioms, and that each state variable has its first value, if the
    /// page gives one.
    fn start(&self) -> Vec<Expr> {
        let mut facts = self.facts(&[Keyword::Axiom]);
        for state in self.all(Keyword::State) {
            let Body::State {
                first: Some(first), ..
            } = &state.body
            else {
                continue;
            };

            let has_first_value =
                Expr::Compare(Comparison::Equal, state.call().into(), first.clone().into());
            if state.parameters.is_empty() {
                facts.push(has_first_value);
            } else {
                facts.push(Expr::Quantified {
                    quantifier: Quantifier::All,
                    variables: state.parameters.clone(),
                    range: Range::Any {
                        triggers: Vec::new(),
                    }
                    .into(),
                    body: has_first_value.into(),
                });
            }
        }
        facts
    }

    /// Returns whether a formula is a conjunction of hints, assumptions and `known` statements.
    fn is_known(&self, formula: &Expr, known: &[Expr]) -> bool {
        match formula {
            Expr::And(parts) => parts.iter().all(|part| self.is_known(part, known)),
            Expr::Call {
                name,
                is_primed: false,
                ..
            } => {
                let statement = self.specification.get(name);
                match statement.value() {
                    Some(value) if statement.keyword == Keyword::Let => self.is_known(value, known),
                    _ if statement.keyword == Keyword::Assume || name == "mention" => true,
                    _ => known.iter().any(|fact| fact.reference() == Some(name)),
                }
            }
            _ => false,
        }
    }
}

/// Returns the number of bits of a type in the small instance.
fn small_bits(ty: &Type) -> u32 {
    match ty.to_string().as_str() {
        "Message" | "Read" => 1,
        "Number" | "Server" | "Role" | "Snapshot" | "Bytes" => 2,
        _ => 3,
    }
}
