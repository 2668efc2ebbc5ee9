//! Explores the worlds (small clusters with limits) of the standard checks, with the correct core and with mutants.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use mutants::list::Mutant;

/// Factor by which a mutant may have more states than the correct core. A larger search is INCOMPLETE.
const MAX_GROWTH: u64 = 4;

/// Number of states that a search with a mutant may have on top of what [`MAX_GROWTH`] allows.
const EXTRA_STATES: u64 = 10_000;

/// Time that a search with a mutant may take on top of what [`MAX_SLOWDOWN`] allows.
const EXTRA_SECONDS: f64 = 60.0;

/// Maximum duration of a search with a mutant, relative to the correct core. Then it is killed.
const MAX_SLOWDOWN: f64 = 30.0;

/// Maximum virtual memory of a search in KiB. Some mutants allocate memory without end.
const MAX_MEMORY: u64 = 6 << 20;

/// The program `check`, built with all mutants compiled in. An environment variable activates one.
pub struct Checker {
    /// Path of the program.
    pub program: PathBuf,
    /// Directory for its reports.
    pub dir: PathBuf,
}

/// A world (a small cluster with limits) of a standard check, and the result of its search with the correct core.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct World {
    /// Name of the check.
    pub check: String,
    /// Number of the world in that check, from 1.
    pub number: usize,
    /// Number of states.
    pub states: u64,
    /// Duration of the search.
    pub seconds: f64,
    /// Numbers of the mutants that may behave differently from the correct core in this world.
    pub differing: BTreeSet<usize>,
}

/// Result of a search: the verdict of `check`, or `Endless`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Ending {
    /// The search is complete, and the mutant was not noticed.
    Verified,
    /// The search did not end within its limits.
    Incomplete,
    /// The search itself failed.
    Error,
    /// The mutant makes the search endless. The report names the field that grows.
    Endless,
    /// The search never reached a situation that the check requires to be reachable.
    Vacuous,
    /// A property is violated.
    Violated,
}

/// Result of exploring one world with one mutant.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trial {
    /// Name of the mutant.
    pub mutant: String,
    /// Name of the world.
    pub world: String,
    /// Verdict.
    pub verdict: Ending,
    /// Violated property, missed witness, limit or error. Empty for VERIFIED.
    pub what: String,
    /// Duration of the search.
    pub seconds: f64,
}

impl World {
    /// Returns the name of the world: the name of its check, and its number in that check.
    pub fn name(&self) -> String {
        format!("{} {}", self.check, self.number)
    }
}

impl Ending {
    /// Returns whether the mutant counts as caught.
    pub fn is_caught(self) -> bool {
        matches!(self, Ending::Violated | Ending::Vacuous | Ending::Endless)
    }
}

impl Checker {
    /// Lists the worlds of the standard checks, each as the name of the check and the world's number in it.
    pub fn worlds(&self) -> Result<Vec<(String, usize)>> {
        let output = Command::new(&self.program)
            .args(["list", "checks", "-w", "json"])
            .output()?;
        let list: Value = serde_json::from_slice(&output.stdout).context("check list checks")?;
        let rows = list["rows"].as_array().into_iter().flatten();

        let mut worlds: Vec<(String, usize)> = Vec::new();
        for row in rows.filter(|row| row["tier"] == "quick") {
            let check = row["check"].as_str().unwrap_or_default().to_string();
            let number = worlds.iter().filter(|(known, _)| *known == check).count() + 1;
            worlds.push((check, number));
        }
        Ok(worlds)
    }

    /// Explores a world with the correct core, which must be VERIFIED.
    pub fn explore(&self, check: String, number: usize) -> Result<World> {
        let dir = self.dir.join(format!("{check}-{number}"));
        fs::create_dir_all(&dir)?;

        let start = Instant::now();
        let differing = differing(
            self.search(&check, number, &dir),
            &dir.join("differing.txt"),
        )
        .with_context(|| format!("check run {check} --world {number}"))?;

        let report = report(&dir)?;
        let states = report["states"].as_u64().context("states")?;
        Ok(World {
            check,
            number,
            states,
            seconds: start.elapsed().as_secs_f64(),
            differing,
        })
    }

    /// Explores a world with a mutant. The report stays until the next search.
    pub fn judge(&self, mutant: &Mutant, world: &World) -> Result<Trial> {
        let dir = self.dir.join(format!("mutant-{}", mutant.number));
        if dir.exists() {
            fs::remove_dir_all(&dir)?;
        }

        let mut search = self.search(&world.check, world.number, &dir);
        let max_states = (world.states * MAX_GROWTH + EXTRA_STATES).to_string();
        search
            .args(["--max-states", &max_states])
            .env("MUTANT", mutant.number.to_string());
        let limit = Duration::from_secs_f64(EXTRA_SECONDS + world.seconds * MAX_SLOWDOWN);

        let start = Instant::now();
        let (verdict, what) = match exit_within(&mut search, limit)? {
            Some(_) => match report(&dir) {
                Ok(report) => ending(&report),
                Err(_) => (Ending::Error, "`check` wrote no report".to_string()),
            },
            None => (Ending::Incomplete, "out of time or memory".to_string()),
        };
        let seconds = start.elapsed().as_secs_f64();

        Ok(Trial {
            mutant: mutant.name.clone(),
            world: world.name(),
            verdict,
            what,
            seconds,
        })
    }

    fn search(&self, check: &str, world: usize, dir: &Path) -> Command {
        let mut search = with_memory_limit(&self.program);
        search.args(["run", check, "--world", &world.to_string()]);
        search.args(["--threads", "1", "--quiet", "--dir"]).arg(dir);
        search
    }
}

/// Runs a command with the correct core, and returns the numbers of the mutants that may behave differently in that
/// run. The command writes them to `file`.
pub fn differing(mut command: Command, file: &Path) -> Result<BTreeSet<usize>> {
    fs::write(file, "")?;
    let exit = exit_within(command.env("MUTANTS_DIFFERING", file), Duration::MAX)?;
    ensure!(exit == Some(0), "this command fails with the correct core");
    Ok(fs::read_to_string(file)?
        .lines()
        .map(str::parse)
        .collect::<Result<_, _>>()?)
}

/// Returns a command that runs `program` with at most [`MAX_MEMORY`].
pub fn with_memory_limit(program: &Path) -> Command {
    let mut command = Command::new("sh");
    command
        .args(["-c", &format!("ulimit -v {MAX_MEMORY}; exec \"$0\" \"$@\"")])
        .arg(program);
    command
}

/// Runs a program without its output, and returns its exit code. Returns `None` if a signal ended it, such as the one
/// that it gets after `limit`.
pub fn exit_within(command: &mut Command, limit: Duration) -> Result<Option<i32>> {
    let start = Instant::now();
    let mut process = command
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    loop {
        if let Some(status) = process.try_wait()? {
            return Ok(status.code());
        }
        if start.elapsed() > limit {
            process.kill()?;
        }
        sleep(Duration::from_millis(5));
    }
}

/// Reads the report of a search of one world.
fn report(dir: &Path) -> Result<Value> {
    let report: Value = serde_json::from_slice(&fs::read(dir.join("report.json"))?)?;
    Ok(report["checks"][0].clone())
}

/// Returns the verdict of a report, and its reason.
fn ending(report: &Value) -> (Ending, String) {
    let list = |name: &str| report[name].as_array().into_iter().flatten();
    let failed = || list("properties").filter(|property| property["holds"] == false);
    // A property of the kind "sometimes" fails if its situation is never reached, which is not a violation.
    let violated = failed().find(|property| property["kind"] != "sometimes");

    let reported = serde_json::from_value(report["verdict"].clone()).unwrap_or(Ending::Error);
    let verdict = if report["is_endless"] == true {
        Ending::Endless
    } else {
        reported
    };

    let reason = match verdict {
        Ending::Violated => violated.map(|property| &property["name"]),
        Ending::Vacuous => {
            let never_taken = list("actions").find(|action| action["taken"] == 0);
            let unreached = failed().next().or(never_taken);
            unreached.map(|unreached| &unreached["name"])
        }
        Ending::Incomplete | Ending::Endless => report.get("limit"),
        Ending::Verified | Ending::Error => report.get("error"),
    };
    let reason = reason.and_then(Value::as_str).unwrap_or_default();
    // Shorten the reason, because an error message may contain whole states.
    (verdict, reason.chars().take(100).collect())
}
