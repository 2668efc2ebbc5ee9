//! A solution that is built for virtual time. Each run is a process of its own.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use fs_err as fs;
use parking_lot::RwLock;
use raftlab_common::{Failure, os};
use raftlab_scenario::Scenario;
use tempfile::TempDir;

use crate::checkout::Checkout;
use crate::overlay::Overlay;
use crate::plan::{Detail, Plan};
use crate::record::Record;
use crate::workdir::Template;

/// Name of the test that starts the driver.
const DRIVER: &str = "TestRaftlabDriver";
/// Name of the test that prints what Go leaves to chance.
const CHANCES: &str = "TestRaftlabChances";
/// The release of Go that we advise if none fits.
const ADVISED_GO: &str = "go1.26.3";
/// Time between two looks at a run.
const POLL_INTERVAL: Duration = Duration::from_micros(500);

/// A condition under which all runs are ended at once.
type Stop = Box<dyn Fn() -> bool + Send + Sync>;

/// A solution and its test program.
pub struct Solution {
    checkout: Checkout,
    /// Directory with the program, the overlay, and a directory for each run.
    work: TempDir,
    template: Template,
    /// False if the build has failed with the edits that interrupt loops and watch the course's tests.
    pub(crate) is_instrumented: bool,
    stop: RwLock<Stop>,
}

impl Solution {
    /// Builds the test program with `go`, or else with the Go from the `PATH`.
    ///
    /// # Errors
    ///
    /// If Go is missing, if our edits do not make it deterministic, or if the solution does not compile.
    pub fn build(checkout: Checkout, go: Option<&Path>) -> Result<Solution, Failure> {
        let (goroot, edited_go) = find_go(go)?;
        let work = tempfile::Builder::new().prefix("raftlab-").tempdir()?;
        let mut solution = Solution {
            template: Template::new(&checkout),
            checkout,
            work,
            is_instrumented: true,
            stop: RwLock::new(Box::new(|| false)),
        };

        // If all builds fail, the errors of the last one are shown, because they are about the unchanged files.
        let plain = edited_go.with(&solution.checkout)?;
        let instrumented = plain.instrumented(&solution.checkout)?;
        let is_built = |overlay: &Overlay| solution.compile(overlay, &goroot).is_ok();
        if !instrumented.without_requirements().iter().any(is_built) && !is_built(&instrumented) {
            solution.compile(&plain, &goroot)?;
            solution.is_instrumented = false;
        }

        if !solution.is_deterministic()? {
            let why = format!(
                "with the Go in {}, a seed does not decide a run",
                goroot.display()
            );
            return Err(unfit_go(&why));
        }
        Ok(solution)
    }

    /// Returns whether the same seed makes the same choices, and another seed others.
    fn is_deterministic(&self) -> Result<bool, Failure> {
        let choices = |seed| {
            let record = self.run(
                self.command().arg(format!("-test.run=^{CHANCES}$")),
                seed,
                "",
            )?;
            Ok::<_, Failure>((record.exit == 0).then(|| record.output().collect::<String>()))
        };

        // A solution can keep every test from running, for example by a panic in `init`. The search will say so.
        let Some(first) = choices(1)? else {
            return Ok(true);
        };
        let first = Some(first);
        Ok(choices(1)? == first && choices(1)? == first && choices(2)? != first)
    }

    /// Ends all runs, present and later ones, while a condition holds. They then fail with an error.
    pub(crate) fn stop_while(&self, condition: impl Fn() -> bool + Send + Sync + 'static) {
        *self.stop.write() = Box::new(condition);
    }

    /// Returns whether the condition of [`Solution::stop_while`] holds.
    pub(crate) fn is_stopped(&self) -> bool {
        (self.stop.read())()
    }

    fn compile(&self, overlay: &Overlay, goroot: &Path) -> Result<(), Failure> {
        let checkout = &self.checkout;
        let copies = self.work.path().join("overlay");
        let list = overlay.write(&copies)?;

        let mut build = go_command(&goroot.join("bin/go"));
        build.args(["test", "-c", "-vet=off", "-tags=faketime", "-ldflags=-s -w"]);
        build.arg("-overlay").arg(list);
        build.arg("-o").arg(self.program());
        build.current_dir(&checkout.package);
        build.env("PWD", &checkout.package);

        if checkout.is_module() {
            build.env("GO111MODULE", "on");
        } else {
            // Plain imports need the lab inside the GOPATH, and relative ones need it outside.
            let has_plain_imports = checkout.import_prefix.is_empty();
            let around_lab = checkout.root.parent().filter(|_| has_plain_imports);
            build.env("GOPATH", around_lab.unwrap_or(&copies.join("nothing")));
            build.env("GO111MODULE", "off");
        }

        let output = build.output()?;
        if output.status.success() {
            return Ok(());
        }
        let errors = String::from_utf8_lossy(&output.stderr);
        let errors = errors.replace(&*copies.to_string_lossy(), "");
        if errors.starts_with("# runtime\n") || errors.starts_with("# sync\n") {
            let why = format!(
                "our edits do not compile with the Go in {}",
                goroot.display()
            );
            return Err(unfit_go(&why));
        }

        let package = checkout.package.display();
        Err(Failure::data(format!(
            "{package} does not compile:\n{}",
            errors.trim_end()
        )))
    }

    /// Returns the checkout from which the solution was built.
    pub fn checkout(&self) -> &Checkout {
        &self.checkout
    }

    fn program(&self) -> PathBuf {
        self.work.path().join("raft.test")
    }

    /// Returns the names of the tests in the solution's package.
    pub(crate) fn tests(&self) -> Result<Vec<String>, Failure> {
        let record = self.run(self.command().arg("-test.list=^Test"), 0, "")?;
        let names = record.output().map(String::from);
        Ok(names
            .filter(|name| name.starts_with("Test") && name != DRIVER && name != CHANCES)
            .collect())
    }

    /// Runs one of those tests. With `detailed_from`, its steps are recorded, and from that virtual microsecond on its
    /// messages and logs, too.
    pub(crate) fn test(
        &self,
        name: &str,
        seed: u64,
        detailed_from: Option<u64>,
    ) -> Result<Record, Failure> {
        // The course allows a test 120 seconds, so one that takes 300 is stuck.
        let mut command = self.command();
        command
            .arg(format!("-test.run=^{name}$"))
            .arg("-test.timeout=300s");
        if let Some(time) = detailed_from {
            command.env("RAFTLAB_DETAILED_FROM", time.to_string());
        }

        // Most tests begin alike. With the same random numbers, all of them would try the same first election.
        let offset = name.bytes().fold(0, |hash: u64, byte| {
            hash.wrapping_mul(257).wrapping_add(byte.into())
        });
        self.run(&mut command, seed ^ offset, "")
    }

    /// Plays a scenario with its own seed.
    pub(crate) fn play(&self, scenario: &Scenario, detail: Detail) -> Result<Record, Failure> {
        let plan = Plan::new(scenario, self.checkout.edition, detail)?;
        let input = serde_json::to_string(&plan).expect("plain data is JSON");
        self.run(
            self.command().arg(format!("-test.run=^{DRIVER}$")),
            plan.seed,
            &input,
        )
    }

    /// Returns a command for the test program that the user's settings do not change.
    fn command(&self) -> Command {
        let mut command = Command::new(self.program());
        command.envs([("GOMAXPROCS", "1"), ("GOGC", "off"), ("GOMEMLIMIT", "off")]);
        command.envs([("GODEBUG", ""), ("GOTRACEBACK", "single")]);

        // The tester of 2025 would write a page of its own after each failure.
        command.env("VIS_ENABLE", "never");

        // Ctrl-C must not reach a run, because it would look like a failure.
        os::in_own_group(&mut command);
        command
    }

    fn run(&self, command: &mut Command, seed: u64, input: &str) -> Result<Record, Failure> {
        let dir = tempfile::tempdir_in(self.work.path())?;
        let input_path = dir.path().join("raftlab-input");
        let output_path = dir.path().join("raftlab-output");
        fs::write(&input_path, input)?;
        let output = File::create(&output_path)?;

        let child = command
            .current_dir(self.template.fill(dir.path())?)
            .env("TMPDIR", dir.path())
            .env("RAFTLAB_SEED", seed.to_string())
            .stdin(File::open(&input_path)?)
            .stderr(output.try_clone()?)
            .stdout(output)
            .spawn()?;
        let status = self.wait(child)?;

        let Some(exit) = status.code() else {
            return Err(Failure::io(format!(
                "a run was ended from outside ({status}); it may have used up the memory"
            )));
        };
        let record = Record::parse(&fs::read(&output_path)?, exit, &self.checkout.root)?;

        refuse_missing_file(&record)?;
        Ok(record)
    }

    fn wait(&self, mut child: Child) -> Result<ExitStatus, Failure> {
        while !self.is_stopped() {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        child.kill()?;
        child.wait()?;
        Err(Failure::io("interrupted before the first run had ended"))
    }
}

/// Fails if a run has ended for lack of a file. That is our fault, and must not be reported as a crash of the solution.
fn refuse_missing_file(record: &Record) -> Result<(), Failure> {
    let endings = [
        record.last_words.lines().next(),
        record.output().next_back(),
    ];
    let mut lines = endings.into_iter().flatten();
    match lines.find(|line| line.contains("no such file or directory")) {
        Some(line) if record.exit != 0 => Err(Failure::data(format!(
            "the solution needs a file that its runs do not have: {line}\nA run finds only the small files in the \
             solution's own directory, without its code. Put the file there, or use an absolute path."
        ))),
        _ => Ok(()),
    }
}

/// Returns a command for Go that the user's settings do not change.
fn go_command(program: &Path) -> Command {
    let mut go = Command::new(program);
    os::in_own_group(&mut go).env_remove("GOROOT");
    go.envs([
        ("GOTOOLCHAIN", "local"),
        ("GOWORK", "off"),
        ("CGO_ENABLED", "0"),
    ]);
    go.envs([("GOFLAGS", "-buildvcs=false"), ("GOEXPERIMENT", "")]);
    go
}

/// Returns the directory of a Go that our edits fit, and these edits.
fn find_go(chosen: Option<&Path>) -> Result<(PathBuf, Overlay), Failure> {
    let candidates = match chosen {
        Some(program) => vec![program],
        None => vec![Path::new("go"), Path::new(ADVISED_GO)],
    };

    let mut why = "Go was not found".to_string();
    for program in candidates {
        let Ok(output) = go_command(program)
            .args(["env", "GOVERSION", "GOROOT"])
            .output()
        else {
            continue;
        };
        let answer = String::from_utf8_lossy(&output.stdout);
        let [version, goroot] = answer.lines().collect::<Vec<_>>()[..] else {
            continue;
        };

        let goroot = fs::canonicalize(goroot)?;
        match Overlay::of_go(&goroot) {
            Ok(overlay) => return Ok((goroot, overlay)),
            Err(_) => {
                why = format!(
                    "`{}` is {version}, which our edits do not fit",
                    program.display()
                );
            }
        }
    }
    Err(unfit_go(&why))
}

fn unfit_go(why: &str) -> Failure {
    Failure::usage(format!(
        "{why}. This command edits Go's scheduler for the build, and that works with every release of Go 1.26. \
         These commands install one beside your own Go:\n    go install golang.org/dl/{ADVISED_GO}@latest\n    \
         ~/go/bin/{ADVISED_GO} download\nThen add `--go ~/go/bin/{ADVISED_GO}`."
    ))
}
