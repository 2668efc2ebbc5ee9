//! `check prove`: has a solver prove that the rules of a step make a cluster of any size safe.

mod example;
mod solver;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use raftlab_checker::gallery;
use raftlab_cli::WriteOut;
use raftlab_cli::console::fit;
use raftlab_cli::rundir::RunDir;
use raftlab_spec::language::{self, Keyword, Statement};
use raftlab_spec::proof::Proof;
use raftlab_spec::{RULES, StepRule};
use raftlab_units::{Failure, suggest};
use raftlab_viewer::Verdict;
use rayon::prelude::*;
use serde_json::json;

use self::example::Values;
use self::solver::{Answer, Solver};
use super::Context;
use crate::cli::ProveArgs;
use crate::report::paint;

const MEANING: &str = "the rules are proved for any number of servers, terms and entries
code    obeys the rules within the local bounds of `check steps`, and is not itself proved
trusts  the solver, the assumptions in model/spec/PROOF.md, the translation of the rules and of the core's state, and that \
a state machine can read back the bytes that it has saved
reads   the rules for ReadIndex and leases are only checked against the code, and not proved to suffice
absent  liveness is not covered";

/// Proves the theorems, or shows where that fails without a rule.
pub(super) fn prove(args: &ProveArgs, context: &Context) -> Result<u8, Failure> {
    let without = args.without.as_deref().map(rule_named).transpose()?;
    let solver = Solver::find(args.solver.as_deref(), context.seed)?;
    let began = Instant::now();
    let dir = RunDir::create(context.common.out.as_deref(), "prove")?;
    let proof = Proof::new(without.map(|rule| rule.name)).map_err(|error| mistake(&error))?;

    let say = |text: String| context.print(WriteOut::Table, &fit(&(text + "\n")));
    let [rules, parts] =
        [Keyword::Rule, Keyword::Invariant].map(|keyword| proof.all(keyword).count());
    say(format!(
        "proof   {rules} rules of model/spec/RULES.md · an invariant of {parts} parts"
    ));
    without.inspect(|rule| {
        say(format!(
            "rule    without `{}`: {} ({})",
            rule.name, rule.statement, rule.section
        ));
    });
    say(format!(
        "solver  {} · seed {}",
        solver.version, context.seed
    ));

    // A counterexample is found much sooner than the solver gives up on a proof.
    let mut broken = without.map_or(Ok(None), |_| counterexample(&proof, &solver, &say))?;
    let open = if broken.is_some() {
        None
    } else {
        first_open(&proof, &solver, &dir, context)?
    };
    if open.is_some() && without.is_none() {
        broken = counterexample(&proof, &solver, &say)?;
    }
    let (verdict, why) = match (broken, open) {
        (Some(_), _) => (
            Verdict::Violated,
            "the proof fails. This is a counterexample to induction: its first state satisfies the invariant, but may not be reachable".into(),
        ),
        (_, Some(open)) => (Verdict::Incomplete, format!("neither proved nor refuted: {open}")),
        _ => examples(&proof, &solver)?,
    };
    if verdict == Verdict::Verified {
        let good = context.console.green("✔");
        proof.all(Keyword::Theorem).for_each(|theorem| {
            say(format!(
                "{good} {:20}  {}",
                theorem.name.replace('-', " "),
                theorem.text
            ));
        });
        let names: Vec<_> = proof
            .all(Keyword::Example)
            .map(|example| &*example.name)
            .collect();
        say(format!(
            "{good} {:20}  The assumptions allow: {}.",
            "no contradiction",
            names.join(", ")
        ));
    }
    let guards = without
        .iter()
        .flat_map(|rule| rule.guards)
        .filter_map(|guard| gallery::named(guard));
    guards.for_each(|trace| {
        say(format!(
            "trace   check replay counterexamples/{}.trace",
            trace.name
        ))
    });
    let seconds = began.elapsed().as_secs_f64();
    say(format!(
        "time    {seconds:.1} s\nVERDICT {}  {why}",
        paint(verdict, &context.console)
    ));
    context.print(
        WriteOut::Simple,
        &format!("{verdict}\tprove\t{}\t{seconds:.1}\n", context.seed),
    );
    let (without, broken) = (without.map(|rule| rule.name), broken.map(|item| &item.name));
    let report = json!({
        "schema": "raftlab-prove/1", "solver": solver.version, "seed": context.seed, "seconds": seconds, "without": without, "broken": broken,
    });
    context.finish(&dir, report, verdict, false)
}

/// Returns the rule with this name, or the one that the core's guard of this name upholds.
fn rule_named(name: &str) -> Result<&'static StepRule, Failure> {
    let rule = StepRule::named(name).or(RULES.iter().find(|rule| rule.guards.contains(&name)));
    let rule = rule.ok_or_else(|| {
        unknown_rule("rule of RULES.md", name, RULES.iter().map(|rule| rule.name))
    })?;
    if !rule.is_proved {
        let advice = rule.guards.first().map_or("check steps".into(), |guard| {
            format!("check steps --without {guard}")
        });
        return Err(Failure::usage(format!(
            "`{}` is a rule for reads, which the proof does not cover: try `{advice}`",
            rule.name
        )));
    }
    Ok(rule)
}

/// Returns the failure for a mistake in the rules or in the proof.
fn mistake(error: &language::Error) -> Failure {
    Failure::data(error.to_string())
}

/// Returns the failure for a name that is not among the `known` ones of a `kind`. If another command knows it, says which.
pub(super) fn unknown_rule(
    kind: &str,
    name: &str,
    known: impl Iterator<Item = &'static str> + Clone,
) -> Failure {
    let command = gallery::named(name)
        .map(|_| "weaken")
        .or(StepRule::named(name).map(|_| "prove --without"));
    Failure::usage(match command {
        Some(command) => format!("`{name}` is not a {kind}: try `check {command} {name}`"),
        None => suggest::unknown(kind, name, known),
    })
}

/// Tries all obligations. If the solver cannot prove one, saves its query, and describes it.
fn first_open(
    proof: &Proof,
    solver: &Solver,
    dir: &RunDir,
    context: &Context,
) -> Result<Option<String>, Failure> {
    let all = proof.obligations().map_err(|error| mistake(&error))?;
    let done = AtomicUsize::new(0);
    let answers = all.par_iter().with_max_len(1).map(|part| {
        let done = done.fetch_add(1, Ordering::Relaxed);
        context
            .console
            .progress(|| format!("{done} of {} queries · {}", all.len(), part.statement.name));
        (part, solver.solve(&part.query))
    });
    let Some((part, answer)) =
        answers.find_any(|(_, answer)| !matches!(answer, Ok(Answer::Unsatisfiable)))
    else {
        return Ok(None);
    };
    let (_, file) = (
        answer?,
        dir.write("open.smt2", &format!("{}(check-sat)\n", part.query))?,
    );
    Ok(Some(format!(
        "the solver did not prove `{}` ({}). {}\nquery   {}",
        part.statement.name,
        part.case,
        part.statement.text,
        file.display()
    )))
}

/// Looks for a step that breaks a theorem, or else any part of the invariant. Prints it, and returns what it breaks.
fn counterexample<'p>(
    proof: &'p Proof,
    solver: &Solver,
    say: &dyn Fn(String),
) -> Result<Option<&'p Statement>, Failure> {
    // One step rarely breaks a theorem, and it would take long to rule that out.
    for (keyword, attempts) in [(Keyword::Theorem, &[2][..]), (Keyword::Invariant, &[5, 15])] {
        let after: Vec<_> = proof
            .all(keyword)
            .map(|item| format!("{}'", item.name))
            .collect();
        let wanted = [after.clone(), example::wanted()].concat();
        let step = format!("sender(INPUT) != NOBODY and not ({})", after.join(" and "));
        let query = proof
            .small(&step, &wanted)
            .map_err(|error| mistake(&error))?;
        if let Answer::Satisfiable(values) =
            solver.solve_within(attempts, &query.assertions, &query.commands)?
        {
            let broken = proof
                .all(keyword)
                .zip(&values)
                .find(|(_, holds)| **holds == 0)
                .map(|(item, _)| item);
            let values = Values {
                specification: proof.specification(),
                by_expression: wanted.into_iter().zip(values).collect(),
            };
            values.lines().into_iter().for_each(say);
            return Ok(
                broken.inspect(|item| say(format!("broken  `{}`: {}", item.name, item.text)))
            );
        }
    }
    Ok(None)
}

/// Returns the verdict of a complete proof: it counts only if its assumptions allow each of the examples.
fn examples(proof: &Proof, solver: &Solver) -> Result<(Verdict, String), Failure> {
    for Statement { name, text, .. } in proof.all(Keyword::Example) {
        let query = proof.small(name, &[]).map_err(|error| mistake(&error))?;
        match solver.solve(&query.assertions)? {
            Answer::Satisfiable(_) => {}
            Answer::Unsatisfiable => {
                return Ok((
                    Verdict::Vacuous,
                    format!("with three servers, the assumptions rule this out: {text}"),
                ));
            }
            Answer::Unknown => {
                return Ok((
                    Verdict::Incomplete,
                    format!("the solver found no example of this: {text}"),
                ));
            }
        }
    }
    Ok((Verdict::Verified, MEANING.into()))
}
