//! Runs z3 or cvc5.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::Ordering;

use raftlab_checker::search::INTERRUPTED;
use raftlab_units::{Failure, exit};

/// Time for each attempt at a query, in seconds. Another seed helps more often than more time.
const ATTEMPTS: [u64; 5] = [2, 2, 2, 5, 15];

/// A solver that is installed.
pub(super) struct Solver {
    program: PathBuf,
    /// First line of its `--version`.
    pub version: String,
    seed: u64,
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
    /// Finds the given program, or else z3 or cvc5.
    pub fn find(given: Option<&Path>, seed: u64) -> Result<Solver, Failure> {
        let start = |program: &Path| {
            let output = Command::new(program).arg("--version").output().ok()?;
            let version = String::from_utf8_lossy(&output.stdout)
                .lines()
                .next()?
                .replace("This is ", "");
            Some(Solver {
                program: program.into(),
                version,
                seed: seed % (1 << 24),
            })
        };
        let found = given.map_or_else(
            || ["z3", "cvc5"].map(Path::new).into_iter().find_map(start),
            start,
        );
        let missing = given.map_or("neither z3 nor cvc5 is installed".into(), |path| {
            format!("{} does not run", path.display())
        });
        let advice = "install a solver with `apt-get install z3`, `brew install z3` or `pip install z3-solver`";
        found.ok_or_else(|| Failure {
            exit: exit::UNREACHABLE,
            ..Failure::usage(format!("{missing}: {advice}"))
        })
    }

    /// Decides a query.
    pub fn solve(&self, query: &str) -> Result<Answer, Failure> {
        self.solve_within(&ATTEMPTS, query, "")
    }

    /// Decides a query like `solve`, with this many seconds for each attempt. `values` are commands that each print a
    /// value of its model, and are only for the small instance.
    pub fn solve_within(
        &self,
        attempts: &[u64],
        query: &str,
        values: &str,
    ) -> Result<Answer, Failure> {
        let input = format!("(set-option :produce-models true)\n{query}(check-sat)\n{values}");
        for (seed, seconds) in (self.seed * 8..)
            .zip(attempts)
            .take_while(|_| !INTERRUPTED.load(Ordering::Relaxed))
        {
            let output = self
                .run(&input, !values.is_empty(), seed, seconds * 1000)
                .map_err(|error| Failure::at(&self.program, &error))?;
            // After an error, z3 goes on without the faulty command. So only a first line is an answer.
            match output
                .split_once('\n')
                .map(|(first, rest)| (first.trim(), rest))
            {
                Some(("unsat", _)) => return Ok(Answer::Unsatisfiable),
                Some(("sat", model)) if read(model).len() == values.lines().count() => {
                    return Ok(Answer::Satisfiable(read(model)));
                }
                Some(("unknown", _)) | None => {}
                Some(_) => {
                    return Err(Failure::data(format!(
                        "{} answered: {output:.300}",
                        self.program.display()
                    )));
                }
            }
        }
        Ok(Answer::Unknown)
    }

    /// Returns the output of one attempt. `is_small` selects the settings for a counterexample.
    fn run(&self, input: &str, is_small: bool, seed: u64, millis: u64) -> std::io::Result<String> {
        let flags = if self.version.contains("cvc5") {
            format!(
                "--lang=smt2 --quiet --tlimit-per={millis} --seed={seed} --sat-random-seed={seed}"
            )
        } else if is_small {
            format!("-in -t:{millis} smt.random_seed={seed}")
        } else {
            // Attempts alternate between two ways to choose a case.
            let split = if seed.is_multiple_of(2) { 3 } else { 1 };
            // The proof has triggers. Model-based instantiation only gets in their way.
            format!(
                "-in -t:{millis} smt.mbqi=false auto_config=false smt.random_seed={seed} smt.case_split={split} \
                 tactic.default_tactic=smt"
            )
        };
        let mut command = Command::new(&self.program);
        let mut child = command
            .args(flags.split(' '))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let stdin = child.stdin.take();
        std::thread::scope(|scope| {
            // A solver that ends early says why in its output.
            scope.spawn(|| stdin.map(|mut stdin| stdin.write_all(input.as_bytes())));
            Ok(String::from_utf8_lossy(&child.wait_with_output()?.stdout).into())
        })
    }
}

/// Returns the values in answers such as `((term #b01))`, each of which starts a line.
fn read(model: &str) -> Vec<usize> {
    let value = |answer: &str| match answer.split_whitespace().last()?.trim_end_matches(')') {
        truth @ ("true" | "false") => Some(usize::from(truth == "true")),
        bits => usize::from_str_radix(bits.strip_prefix("#b")?, 2).ok(),
    };
    model.split("\n((").filter_map(value).collect()
}
