//! Verdicts, and the files that an exploration leaves for people and for continuous integration.

use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::Path;
use std::process::{ExitCode, Termination};

use stateright::Expectation;

use crate::explorer::Explorer;
use crate::report::{Limit, PANIC, Report};
use crate::system::{Discovery, System};

/// Result of [`Explorer::check`]. As the result of `main`, it sets the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Verdict {
    /// Every reachable state was visited, and all properties hold. Exit code 0.
    Verified,
    /// A limit ended the exploration before it found a violation. Exit code 3.
    Incomplete,
    /// No property is violated, but a condition that must be reachable was never reached. Exit code 15.
    Vacuous,
    /// A property is violated. Exit code 12.
    Violated,
    /// The exploration failed. Exit code 70.
    Error,
}

impl Verdict {
    /// Returns the exit code.
    pub fn code(self) -> u8 {
        match self {
            Verdict::Verified => 0,
            Verdict::Incomplete => 3,
            Verdict::Vacuous => 15,
            Verdict::Violated => 12,
            Verdict::Error => 70,
        }
    }

    /// Returns the name, in capitals.
    pub fn name(self) -> &'static str {
        match self {
            Verdict::Verified => "VERIFIED",
            Verdict::Incomplete => "INCOMPLETE",
            Verdict::Vacuous => "VACUOUS",
            Verdict::Violated => "VIOLATED",
            Verdict::Error => "ERROR",
        }
    }
}

impl Termination for Verdict {
    fn report(self) -> ExitCode {
        self.code().into()
    }
}

impl<S: System> Explorer<'_, S> {
    /// Runs the exploration, prints the result, and writes it to files in `directory`.
    ///
    /// The directory then contains `junit.xml`, which shows the properties as tests, and for each violation a web page
    /// that plays the shortest path to it. Earlier files about the same properties are replaced or removed.
    pub fn check(&self, directory: impl AsRef<Path>) -> Verdict {
        let directory = directory.as_ref();
        // Results of an earlier exploration must not remain if this one fails.
        for name in self.system.properties().iter().map(|property| property.name).chain([PANIC]) {
            for kind in ["html", "rs"] {
                let _ = fs::remove_file(directory.join(format!("{}.{kind}", file_name(name))));
            }
        }
        let _ = fs::remove_file(directory.join("junit.xml"));
        let report = match self.run() {
            Ok(report) => report,
            Err(error) => {
                println!("ERROR {error}");
                return Verdict::Error;
            }
        };
        let verdict = report.verdict(self.system);
        println!("{} {}", verdict.name(), report.summary());
        for discovery in report.violations() {
            let why = discovery.message.as_deref().and_then(|text| text.lines().next());
            let why = why.map_or(String::new(), |text| format!(": {text}"));
            println!("  {} is violated after {} steps{why}", discovery.property, discovery.path.len());
        }
        for name in report.unreached(self.system) {
            let when = if report.is_complete() { "never reached" } else { "not reached so far" };
            println!("  {when}: {name}");
        }
        match report.save(self.system, directory) {
            Ok(files) => files.iter().for_each(|file| println!("  {}", directory.join(file).display())),
            Err(error) => {
                println!("ERROR cannot write to {}: {error}", directory.display());
                return Verdict::Error;
            }
        }
        verdict
    }
}

impl<S: System> Report<S> {
    /// Returns the verdict.
    pub fn verdict(&self, system: &S) -> Verdict {
        if self.violations().next().is_some() {
            Verdict::Violated
        } else if !self.is_complete() {
            Verdict::Incomplete
        } else if self.unreached(system).is_empty() {
            Verdict::Verified
        } else {
            Verdict::Vacuous
        }
    }

    /// Returns the names of the `sometimes` properties that were not reached.
    fn unreached(&self, system: &S) -> Vec<&'static str> {
        let all = system.properties().into_iter();
        let expected = all.filter(|property| property.expectation == Expectation::Sometimes);
        expected.map(|property| property.name).filter(|name| self.discovery(name).is_none()).collect()
    }

    fn summary(&self) -> String {
        let (states, seconds) = (self.progress.states, self.progress.elapsed.as_secs_f64());
        let limit = self
            .limit
            .filter(|limit| *limit != Limit::Violation)
            .map_or(String::new(), |limit| format!(", ended by a limit ({limit:?})"));
        format!("{states} states, {} steps deep, in {seconds:.1} s{limit}", self.depth)
    }

    /// Writes the files, and returns their names.
    fn save(&self, system: &S, directory: &Path) -> io::Result<Vec<String>> {
        fs::create_dir_all(directory)?;
        let mut files = vec![("junit.xml".to_string(), self.junit(system))];
        for violation in self.violations() {
            let name = file_name(violation.property);
            files.push((format!("{name}.html"), violation.page(system)));
            files.extend(system.regression_test(violation).map(|test| (format!("{name}.rs"), test)));
        }
        for (name, text) in &files {
            fs::write(directory.join(name), text)?;
        }
        Ok(files.into_iter().map(|(name, _)| name).collect())
    }

    /// Returns the results in the format of `JUnit`, which most systems for continuous integration show.
    fn junit(&self, system: &S) -> String {
        let own = system.properties().into_iter().map(|property| (property.name, property.expectation));
        let cases: Vec<_> = own.chain([(PANIC, Expectation::Always)]).collect();
        let (mut failures, mut skipped, mut body) = (0, 0, String::new());
        for (name, expectation) in &cases {
            let found = self.discovery(name);
            let result = match found {
                Some(violation) if violation.is_violation => {
                    failures += 1;
                    let steps = steps(system, violation);
                    format!(
                        "<failure message=\"violated after {} steps\">{steps}</failure>",
                        violation.path.len()
                    )
                }
                None if !self.is_complete() => {
                    skipped += 1;
                    "<skipped message=\"the exploration is incomplete\"/>".to_string()
                }
                None if *expectation == Expectation::Sometimes => {
                    failures += 1;
                    "<failure message=\"never reached\"/>".to_string()
                }
                _ => String::new(),
            };
            let name = raftlab_viewer::escape(name);
            let _ = writeln!(body, "  <testcase classname=\"explorer\" name=\"{name}\">{result}</testcase>");
        }
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
             <testsuite name=\"explorer\" tests=\"{}\" failures=\"{failures}\" skipped=\"{skipped}\" time=\"{:.3}\">\n\
             {body}</testsuite>\n",
            cases.len(),
            self.progress.elapsed.as_secs_f64()
        )
    }
}

/// Returns the steps of a path as XML text, one in each line.
fn steps<S: System>(system: &S, discovery: &Discovery<S>) -> String {
    let lines = discovery.path.iter().map(|action| raftlab_viewer::escape(&system.describe(action).1));
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the name of a property as a file name, such as `election-safety`.
fn file_name(property: &str) -> String {
    let property = property.replace('\'', "");
    let words = property.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-").to_lowercase()
}
