//! `check prove`: uses an SMT solver to prove that a cluster of any size is safe if it meets the proof obligations.

mod example;
mod solver;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use raftlab_common::{Failure, Verdict, suggest};
use raftlab_proof::{OBLIGATIONS, ProofObligation};
use raftlab_prover::language::{self, Keyword, Statement};
use raftlab_prover::proof::Proof;
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::fit;
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::written::REPORT;
use raftlab_traces::gallery;
use rayon::prelude::*;
use serde_json::json;

use self::example::Values;
use self::solver::{Answer, Solver};
use super::context::Context;
use crate::cli::ProveArgs;

const MEANING: &str = "the obligations are proved to suffice for any number of servers, terms and entries
code    meets the obligations within the local bounds of `check run one-server`, and is not itself proved
trusts  the solver, the assumptions in model/proof/PROOF.md, the translation of the obligations and of the core's state, and that \
a state machine can read back the bytes that it has saved
clocks  reads from a lease are safe only if clocks run through pauses, and drift apart by no more than is configured
absent  liveness is not covered";

const PROOF_FAILS: &str = "the proof fails. This is a counterexample to induction: its first state satisfies the invariant, \
but may not be reachable";

const STOPPED_EARLY: &str = "interrupted before the end of the proof: run it again for a result";

/// The result of the attempt to prove the theorems.
enum Attempt<'p> {
    /// The solver has proved every query.
    Proved,
    /// A step breaks this theorem, or this part of the invariant.
    Refuted(&'p Statement),
    /// The solver has neither proved a query nor found a counterexample. The text describes that query.
    Open(String),
}

/// Proves that a cluster is safe if each step of a server follows certain rules, the *obligations*. With `--without`,
/// leaves out one obligation, and shows where the proof then fails.
pub(super) fn prove(args: &ProveArgs, context: &Context) -> Result<u8, Failure> {
    let without = args.without.as_deref().map(obligation_named).transpose()?;
    let solver = Solver::find(args.solver.as_deref(), context)?;
    let began = Instant::now();
    let dir = RunDir::create(context.common.dir.as_deref(), "prove", &[REPORT])?;
    let proof = raftlab_proof::proof(without.map(|obligation| obligation.name))
        .map_err(|error| mistake(&error))?;

    let say = |text: String| context.print(WriteOut::Table, &fit(&(text + "\n")));
    print_heading(&proof, without, &solver, context.seed, &say);

    let is_expected_to_fail = without.is_some();
    let attempt = prove_or_refute(&proof, is_expected_to_fail, &solver, &dir, context, &say)?;
    let (verdict, mut why) = match &attempt {
        Attempt::Refuted(_) => (Verdict::Violated, PROOF_FAILS.into()),
        Attempt::Open(query) => (
            Verdict::Incomplete,
            format!("neither proved nor refuted: {query}"),
        ),
        // Contradictory assumptions would prove anything, so they must also allow some example steps.
        Attempt::Proved => check_examples(&proof, &solver)?,
    };

    // After an interrupt, all queries remain open. That says nothing about them.
    if verdict == Verdict::Incomplete && context.interrupts.obey().is_cancelled() {
        why = STOPPED_EARLY.into();
    }

    if verdict == Verdict::Verified {
        list_theorems(&proof, &context.console.green("✔"), &say);
    }

    // The guards of an obligation are the rules of the core that uphold it. Point to the recorded counterexample of
    // each such rule, which shows what the real core does without it.
    for guard in without.iter().flat_map(|obligation| obligation.guards) {
        if let Some(entry) = gallery::named(guard) {
            say(format!("trace   check replay {}", entry.name));
        }
    }

    let seconds = began.elapsed().as_secs_f64();
    let painted = context.console.verdict(verdict);
    say(format!("time    {seconds:.1} s\nVERDICT {painted}  {why}"));
    context.print(
        WriteOut::Simple,
        &format!("{verdict}\tprove\t{}\t{seconds:.1}\n", context.seed),
    );

    let broken = match attempt {
        Attempt::Refuted(statement) => Some(&statement.name),
        Attempt::Proved | Attempt::Open(_) => None,
    };
    let report = json!({
        "schema": "raftlab-prove/1",
        "solver": solver.version,
        "seed": context.seed,
        "seconds": seconds,
        "without": without.map(|obligation| obligation.name),
        "broken": broken,
    });
    context.finish(&dir, report, verdict)
}

/// Prints the size of the proof, the obligation that is left out, and the solver.
fn print_heading(
    proof: &Proof,
    without: Option<&ProofObligation>,
    solver: &Solver,
    seed: u64,
    say: &dyn Fn(String),
) {
    let obligations = proof.all(Keyword::Obligation).count();
    let parts = proof.all(Keyword::Invariant).count();
    say(format!(
        "proof   {obligations} obligations in model/proof/OBLIGATIONS.md · an invariant of {parts} parts"
    ));
    if let Some(obligation) = without {
        say(format!(
            "without `{}`: {} ({})",
            obligation.name, obligation.statement, obligation.section
        ));
    }
    say(format!("solver  {} · seed {seed}", solver.version));
}

/// Tries the proof and the search for a counterexample, and stops at the first success. The solver takes much longer
/// to give up than to succeed, so the attempt that is more likely to succeed comes first.
fn prove_or_refute<'p>(
    proof: &'p Proof,
    is_expected_to_fail: bool,
    solver: &Solver,
    dir: &RunDir,
    context: &Context,
    say: &dyn Fn(String),
) -> Result<Attempt<'p>, Failure> {
    if is_expected_to_fail && let Some(broken) = counterexample(proof, solver, say)? {
        return Ok(Attempt::Refuted(broken));
    }
    let Some(query) = first_open(proof, solver, dir, context)? else {
        return Ok(Attempt::Proved);
    };
    if !is_expected_to_fail && let Some(broken) = counterexample(proof, solver, say)? {
        return Ok(Attempt::Refuted(broken));
    }
    Ok(Attempt::Open(query))
}

/// Prints what a successful proof has shown, with `mark` before each line.
fn list_theorems(proof: &Proof, mark: &str, say: &dyn Fn(String)) {
    for theorem in proof.all(Keyword::Theorem) {
        let name = theorem.name.replace('-', " ");
        say(format!("{mark} {name:20}  {}", theorem.text));
    }

    let examples: Vec<_> = proof
        .all(Keyword::Example)
        .map(|example| &*example.name)
        .collect();
    say(format!(
        "{mark} {:20}  The assumptions allow: {}.",
        "no contradiction",
        examples.join(", ")
    ));
}

/// Returns the obligation with this name, or the one that the core's guard of this name upholds.
fn obligation_named(name: &str) -> Result<&'static ProofObligation, Failure> {
    let obligation = ProofObligation::named(name).or(OBLIGATIONS
        .iter()
        .find(|obligation| obligation.guards.contains(&name)));
    let known = OBLIGATIONS.iter().map(|obligation| obligation.name);
    obligation.ok_or_else(|| {
        Failure::usage(match gallery::named(name) {
            Some(_) => format!("`{name}` is not a proof obligation: try `check weaken {name}`"),
            None => suggest::unknown("proof obligation", name, known),
        })
    })
}

/// Returns the failure for a mistake in the obligations or in the proof.
fn mistake(error: &language::Error) -> Failure {
    Failure::data(error.to_string())
}

/// Gives all queries of the proof to the solver. If it cannot prove one of them, saves that query in a file, and
/// returns a description of it.
fn first_open(
    proof: &Proof,
    solver: &Solver,
    dir: &RunDir,
    context: &Context,
) -> Result<Option<String>, Failure> {
    let all = proof.obligations().map_err(|error| mistake(&error))?;
    let done = AtomicUsize::new(0);
    let answers = all.par_iter().with_max_len(1).map(|obligation| {
        let count = done.fetch_add(1, Ordering::Relaxed);
        let name = &obligation.statement.name;
        context
            .console
            .progress(|| format!("{count} of {} queries · {name}", all.len()));
        (obligation, solver.solve(&obligation.query))
    });

    // A query asks for a counterexample, so an obligation is proved if its query is unsatisfiable.
    let unproved = answers.find_any(|(_, answer)| !matches!(answer, Ok(Answer::Unsatisfiable)));
    let Some((obligation, answer)) = unproved else {
        return Ok(None);
    };
    answer?;

    let file = dir.write("open.smt2", &format!("{}(check-sat)\n", obligation.query))?;
    Ok(Some(format!(
        "the solver did not prove `{}` ({}). {}\nquery   {}",
        obligation.statement.name,
        obligation.case,
        obligation.statement.text,
        file.display()
    )))
}

/// Looks for a step that breaks a theorem, or else any part of the invariant. Prints it, and returns what it breaks.
///
/// The search is limited to the [small instance](Proof::small), a cluster of three servers with short logs.
fn counterexample<'p>(
    proof: &'p Proof,
    solver: &Solver,
    say: &dyn Fn(String),
) -> Result<Option<&'p Statement>, Failure> {
    // One step rarely breaks a theorem, and it would take long to rule that out. So theorems get one short attempt.
    // Invariants also get a long one, because z3 4.8 needs up to 46 seconds for the hardest known counterexample on a
    // slow machine.
    let seconds_per_attempt = [(Keyword::Theorem, &[2][..]), (Keyword::Invariant, &[5, 60])];
    for (keyword, attempts) in seconds_per_attempt {
        // Ask for a step after which some statement is false: `NAME'` is true if the statement `NAME` still holds. The
        // sender of the received message `INPUT` must be a real server, not the placeholder `NOBODY`. This does not
        // exclude a step without a message, such as a crash, whose `INPUT` is a dummy with an arbitrary sender.
        let hold_after: Vec<_> = proof
            .all(keyword)
            .map(|statement| format!("{}'", statement.name))
            .collect();
        let all_hold = hold_after.join(" and ");
        let bad_step = format!("sender(INPUT) != NOBODY and not ({all_hold})");

        // The solver must also report which statements hold, and everything that is needed to print the step.
        let expressions = [hold_after, example::wanted()].concat();
        let query = proof
            .small(&bad_step, &expressions)
            .map_err(|error| mistake(&error))?;
        let answer = solver.solve_within(attempts, &query.assertions, &query.commands)?;
        let Answer::Satisfiable(values) = answer else {
            continue;
        };

        // The values are in the order of the expressions, so those of the statements come first. 0 means false.
        let broken = proof
            .all(keyword)
            .zip(&values)
            .find(|(_, holds)| **holds == 0)
            .map(|(statement, _)| statement);
        let step = Values {
            specification: proof.specification(),
            shows_reads: broken.is_some_and(|statement| proof.is_in_topic(statement, "reads")),
            by_expression: expressions.into_iter().zip(values).collect(),
        };

        for line in step.lines() {
            say(line);
        }
        if let Some(statement) = broken {
            say(format!("broken  `{}`: {}", statement.name, statement.text));
        }
        return Ok(broken);
    }
    Ok(None)
}

/// Returns the verdict of a complete proof: it counts only if it has theorems and examples, and its assumptions allow each
/// of the examples.
fn check_examples(proof: &Proof, solver: &Solver) -> Result<(Verdict, String), Failure> {
    let lacks = |keyword| proof.all(keyword).next().is_none();
    if lacks(Keyword::Theorem) || lacks(Keyword::Example) {
        return Ok((
            Verdict::Vacuous,
            "model/proof/PROOF.md needs a theorem and an example".into(),
        ));
    }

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
