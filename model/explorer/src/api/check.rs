//! Verdicts, and the files that an exploration leaves for people and for continuous integration.

use std::fmt::{self, Write as _};
use std::fs;
use std::io;
use std::path::Path;

use raftlab_viewer::Verdict;
use stateright::Expectation;

use crate::api::explorer::Explorer;
use crate::api::report::{Limit, PANIC, RESTART, Report};
use crate::api::system::{Discovery, System};

/// Reason for the verdict [`Verdict::Vacuous`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Vacuity {
    /// There is no property, or none was given any data.
    NoProperty,
    /// Nodes may restart, but no restart changes one.
    IdleRestarts,
    /// The `sometimes` property with this name was never reached.
    Unreached(&'static str),
}

impl fmt::Display for Vacuity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Vacuity::NoProperty => {
                f.write_str("no property was checked: add one, for example with `Nodes::always`")
            }
            Vacuity::IdleRestarts => {
                f.write_str("no restart changed a node: implement `Node::restart`, or allow no restarts")
            }
            Vacuity::Unreached(name) => write!(f, "never reached: {name}"),
        }
    }
}

impl<S: System> Explorer<'_, S> {
    /// Runs the exploration, prints the result, and writes it to files in `directory`. As the result of `main`, the
    /// verdict sets the exit code.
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
        println!("{verdict} {}", report.summary());
        for discovery in report.violations() {
            let why = discovery.message.as_deref().and_then(|text| text.lines().next());
            let why = why.map_or(String::new(), |text| format!(": {text}"));
            println!("  {} is violated after {} steps{why}", discovery.property, discovery.path.len());
        }
        if report.is_complete() {
            report.vacuities(self.system).iter().for_each(|vacuity| println!("  {vacuity}"));
            report.unchecked.iter().for_each(|name| println!("  not checked, for lack of data: {name}"));
        } else {
            report.unreached(self.system).iter().for_each(|name| println!("  not reached so far: {name}"));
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
        } else if self.vacuities(system).is_empty() {
            Verdict::Verified
        } else {
            Verdict::Vacuous
        }
    }

    /// Returns the reasons why the exploration shows less than it should, even if it is complete.
    pub fn vacuities(&self, system: &S) -> Vec<Vacuity> {
        let is_checked = |name| name != RESTART && !self.unchecked.contains(&name);
        let has_property = system.properties().iter().any(|property| is_checked(property.name));
        let unreached = self.unreached(system).into_iter();
        let unreached = unreached
            .map(|name| if name == RESTART { Vacuity::IdleRestarts } else { Vacuity::Unreached(name) });
        (!has_property).then_some(Vacuity::NoProperty).into_iter().chain(unreached).collect()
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
        let listed = system.properties().into_iter().map(|property| (property.name, property.expectation));
        // Without a failed test, continuous integration would show a search without properties as passed.
        let lacks_property = self.vacuities(system).contains(&Vacuity::NoProperty);
        let missing = lacks_property.then_some(("a property is checked", Expectation::Sometimes));
        let cases: Vec<_> = listed.chain([(PANIC, Expectation::Always)]).chain(missing).collect();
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
                None if self.unchecked.contains(name) => {
                    skipped += 1;
                    "<skipped message=\"not checked, for lack of data\"/>".to_string()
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
