//! Runs the solver z3.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use raftlab_common::{Failure, exit};
use raftlab_search::Cancellation;

use crate::commands::context::Context;

/// Time for each attempt at a query, in seconds. Another seed helps more often than more time.
const ATTEMPTS: [u64; 5] = [2, 2, 2, 5, 15];

/// Values of z3's option `smt.case_split`, which says how it chooses the next case: by relevancy, or by the activity of
/// variables, with the splits that arise during the search delayed.
const SPLIT_BY_RELEVANCY: u8 = 3;
const SPLIT_BY_ACTIVITY: u8 = 1;

/// A solver that is installed.
pub(super) struct Solver {
    program: PathBuf,
    /// First line of its `--version`.
    pub version: String,
    seed: u64,
    cancellation: Cancellation,
}

/// A solver's answer.
#[derive(PartialEq)]
pub(super) enum Answer {
    Unsatisfiable,
    /// There is a model, with these values. `true` is 1.
    Satisfiable(Vec<usize>),
    Unknown,
}

impl Solver {
    /// Finds z3: the `given` program, or else the one that is installed.
    pub fn find(given: Option<&Path>, context: &Context) -> Result<Solver, Failure> {
        let cancellation = context.interrupts.obey().clone();
        let program = given.unwrap_or(Path::new("z3"));

        let missing = match version_of(program) {
            Some(version) if version.starts_with("Z3") => {
                return Ok(Solver {
                    program: program.into(),
                    version,
                    seed: context.seed % (1 << 24),
                    cancellation,
                });
            }
            Some(_) => format!("{} is not z3, which the proof needs", program.display()),
            None if given.is_some() => format!("{} does not run", program.display()),
            None => "the solver z3 is not installed".to_string(),
        };
        let advice =
            "install z3 with `apt-get install z3`, `brew install z3` or `pip install z3-solver`";
        Err(Failure {
            exit: exit::UNREACHABLE,
            message: format!("{missing}: {advice}"),
        })
    }

    /// Decides a query.
    pub fn solve(&self, query: &str) -> Result<Answer, Failure> {
        self.solve_within(&ATTEMPTS, query, "")
    }

    /// Decides a query in several attempts. `attempts` has the time limit of each one, in seconds.
    ///
    /// `value_commands` has one `(get-value …)` per line, whose results a satisfiable answer carries. It is empty if
    /// only the answer matters.
    pub(crate) fn solve_within(
        &self,
        attempts: &[u64],
        query: &str,
        value_commands: &str,
    ) -> Result<Answer, Failure> {
        let input =
            format!("(set-option :produce-models true)\n{query}(check-sat)\n{value_commands}");
        let wants_values = !value_commands.is_empty();

        // Each attempt has its own seed. There are fewer than 8 attempts, so runs with neighbouring seeds share none.
        for (seed, seconds) in (self.seed * 8..).zip(attempts) {
            if self.cancellation.is_cancelled() {
                break;
            }
            let output = self
                .run(&input, wants_values, seed, seconds * 1000)
                .map_err(|error| Failure::at(&self.program, &error))?;

            // After an error, z3 goes on without the faulty command, and may then answer another question than ours. So
            // an answer counts only if it is the first line of the output.
            let Some((answer, model)) = output.split_once('\n') else {
                continue;
            };
            let values = parse_values(model);
            match answer.trim() {
                "unsat" => return Ok(Answer::Unsatisfiable),
                // A model counts only if it has every value that was asked for.
                "sat" if values.len() == value_commands.lines().count() => {
                    return Ok(Answer::Satisfiable(values));
                }
                "unknown" => {}
                _ => {
                    let program = self.program.display();
                    return Err(Failure::data(format!("{program} answered: {output:.300}")));
                }
            }
        }
        Ok(Answer::Unknown)
    }

    /// Runs the solver once, for at most `millis` milliseconds, and returns its output. `wants_values` is true if the
    /// input asks for the values of a counterexample. z3 then runs with its defaults, not with the settings for proofs.
    fn run(
        &self,
        input: &str,
        wants_values: bool,
        seed: u64,
        millis: u64,
    ) -> std::io::Result<String> {
        let flags = if wants_values {
            format!("-in -t:{millis} smt.random_seed={seed}")
        } else {
            // Consecutive attempts have consecutive seeds, so they alternate between two ways to choose a case.
            let split = if seed.is_multiple_of(2) {
                SPLIT_BY_RELEVANCY
            } else {
                SPLIT_BY_ACTIVITY
            };
            // The quantifiers of the proof have triggers: patterns that tell z3 when to instantiate them. Model-based
            // instantiation (`smt.mbqi`) only gets in their way, so it is turned off.
            format!(
                "-in -t:{millis} smt.mbqi=false auto_config=false smt.random_seed={seed} smt.case_split={split} \
                 tactic.default_tactic=smt"
            )
        };

        let mut child = Command::new(&self.program)
            .args(flags.split(' '))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;

        // Another thread writes the input, so that neither side blocks on a full pipe.
        let stdin = child.stdin.take();
        std::thread::scope(|scope| {
            // The write fails if the solver ends early. That error is ignored, because the solver's output says why it
            // has ended.
            scope.spawn(|| stdin.map(|mut stdin| stdin.write_all(input.as_bytes())));
            Ok(String::from_utf8_lossy(&child.wait_with_output()?.stdout).replace('\r', ""))
        })
    }
}

/// Returns the first line of the `--version` of a program, if it runs and prints one.
fn version_of(program: &Path) -> Option<String> {
    let output = Command::new(program).arg("--version").output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().next().map(String::from)
}

/// Returns the values in answers such as `((term #b01))`, each of which starts a line.
fn parse_values(model: &str) -> Vec<usize> {
    let value = |answer: &str| match answer.split_whitespace().last()?.trim_end_matches(')') {
        truth @ ("true" | "false") => Some(usize::from(truth == "true")),
        bits => usize::from_str_radix(bits.strip_prefix("#b")?, 2).ok(),
    };
    model.split("\n((").filter_map(value).collect()
}
