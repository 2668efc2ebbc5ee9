//! Verdicts, and the files that an exploration leaves for people and for continuous integration.

use std::fmt::{self, Write as _};
use std::fs;
use std::io;
use std::path::Path;

use raftlab_common::Verdict;

use crate::api::exploration::{Explorable, Exploration};
use crate::api::report::{Claim, Discovery, Limit, PANIC, RESTART, Report};

/// Maximum number of steps that are printed for a violation: the last ones.
const STEPS_SHOWN: usize = 40;

/// Reason for the verdict [`Verdict::Vacuous`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Vacuity {
    /// There is no property, or none was given any data.
    NoProperty,
    /// There is no initial state within the boundary.
    NoState,
    /// Nodes may restart, but no restart changes one.
    IdleRestarts,
    /// The `sometimes` property with this name was never reached.
    Unreached(&'static str),
}

impl fmt::Display for Vacuity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Vacuity::NoProperty => {
                f.write_str("no property was checked: add one, for example with `always`")
            }
            Vacuity::NoState => f.write_str("the model has no initial state within its boundary"),
            Vacuity::IdleRestarts => f.write_str(
                "no restart changed a node: implement `Node::restart`, or allow no restarts",
            ),
            Vacuity::Unreached(name) => write!(f, "never reached: {name}"),
        }
    }
}

impl<S: Explorable> Exploration<'_, S> {
    /// Runs the exploration, prints the result, and writes it to files in `directory`. As the result of `main`, the
    /// verdict sets the exit code.
    ///
    /// The directory then contains `junit.xml`, which shows the properties as tests, and for each violation a web page
    /// that plays the path to it. Earlier files about the same properties are replaced or removed.
    pub fn check(&self, directory: impl AsRef<Path>) -> Verdict {
        let directory = directory.as_ref();
        self.remove_earlier_results(directory);

        let report = match self.run() {
            Ok(report) => report,
            Err(error) => {
                println!("ERROR {error}");
                return Verdict::Error;
            }
        };
        let describe = |action: &S::Action| S::action_text(self.system, action);
        println!("{}", report.text(&describe));

        match report.save(self.system, directory) {
            Ok(files) => {
                for file in files {
                    println!("  {}", directory.join(file).display());
                }
                report.verdict()
            }
            Err(error) => {
                println!("ERROR cannot write to {}: {error}", directory.display());
                Verdict::Error
            }
        }
    }

    /// Removes the files of an earlier exploration, which must not remain if this one fails.
    fn remove_earlier_results(&self, directory: &Path) {
        for name in self.claims().iter().map(|(name, _)| *name).chain([PANIC]) {
            for extension in ["html", "rs"] {
                let _ = fs::remove_file(directory.join(format!("{}.{extension}", file_name(name))));
            }
        }
        let _ = fs::remove_file(directory.join("junit.xml"));
    }
}

impl<S: Explorable> fmt::Display for Report<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(&|action| format!("{action:?}")))
    }
}

impl<S: Explorable> Report<S> {
    /// Returns the verdict.
    pub fn verdict(&self) -> Verdict {
        if self.violations().next().is_some() {
            Verdict::Violated
        } else if !self.is_complete() || !self.cut_off.is_empty() {
            Verdict::Incomplete
        } else if self.vacuities().is_empty() {
            Verdict::Verified
        } else {
            Verdict::Vacuous
        }
    }

    /// Returns the reasons why the exploration shows less than it should, even if it is complete.
    pub fn vacuities(&self) -> Vec<Vacuity> {
        let mut vacuities = Vec::new();

        let is_checked = |name| name != RESTART && !self.unchecked.contains(&name);
        if !self.properties.iter().any(|(name, _)| is_checked(*name)) {
            vacuities.push(Vacuity::NoProperty);
        }
        if self.progress.states == 0 {
            vacuities.push(Vacuity::NoState);
        }

        for name in self.unreached() {
            vacuities.push(match name {
                RESTART => Vacuity::IdleRestarts,
                _ => Vacuity::Unreached(name),
            });
        }
        vacuities
    }

    /// Like stateright's method of this name, for tests.
    ///
    /// # Panics
    ///
    /// Panics with the report if a property is violated, a `sometimes` property is not reached, or the exploration ran out
    /// of memory. Other limits and cut-off paths pass, as in stateright: compare the [verdict](Report::verdict) to be strict.
    #[track_caller]
    pub fn assert_properties(&self) {
        let holds = self.violations().next().is_none() && self.unreached().next().is_none();
        assert!(holds && self.limit != Some(Limit::Memory), "{self}");
    }

    /// Returns the names of the `sometimes` properties that were not reached.
    fn unreached(&self) -> impl Iterator<Item = &'static str> {
        let expected = self
            .properties
            .iter()
            .filter(|(_, claim)| *claim == Claim::Sometimes);
        let names = expected.map(|(name, _)| *name);

        // Several properties can have the same name, so each name must be reached as often as it is listed.
        names.clone().filter(move |name| {
            let listed = names.clone().filter(|other| other == name).count();
            let examples = self.discoveries.iter().filter(|found| !found.is_violation);
            let reached = examples.filter(|found| found.property == *name).count();
            reached < listed
        })
    }

    /// Returns the verdict and its reasons, in several lines.
    fn text(&self, describe: &dyn Fn(&S::Action) -> String) -> String {
        let states = self.progress.states;
        let seconds = self.progress.elapsed.as_secs_f64();
        let mut lines = vec![format!(
            "{} {states} states, {} steps deep, in {seconds:.1} s",
            self.verdict(),
            self.depth
        )];

        // Why the exploration ended, and what it found.
        lines.extend(self.limit.and_then(limit_text).map(String::from));
        lines.extend(self.growing.iter().map(ToString::to_string));
        for violation in self.violations() {
            lines.extend(violation_lines(violation, describe));
        }

        // What the exploration leaves open.
        for (name, paths) in &self.cut_off {
            lines.push(format!(
                "undecided: {name} (paths cut off by a bound or limit: {paths})"
            ));
        }
        if self.is_complete() {
            lines.extend(self.vacuities().iter().map(ToString::to_string));
            for name in &self.unchecked {
                lines.push(format!("not checked, for lack of data: {name}"));
            }
        } else {
            for name in self.unreached() {
                lines.push(format!("not reached so far: {name}"));
            }
        }
        lines.extend(self.note_lines());

        lines.join("\n  ")
    }

    /// Writes the files, and returns their names.
    fn save(&self, system: &S::Model, directory: &Path) -> io::Result<Vec<String>> {
        fs::create_dir_all(directory)?;
        let mut files = vec![("junit.xml".to_string(), self.junit(system))];
        for violation in self.violations() {
            let name = file_name(violation.property);
            files.push((format!("{name}.html"), violation.page(system)));
            if let Some(test) = S::test_source(system, violation) {
                files.push((format!("{name}.rs"), test));
            }
        }

        for (name, text) in &files {
            fs::write(directory.join(name), text)?;
        }
        Ok(files.into_iter().map(|(name, _)| name).collect())
    }

    /// Returns the results in the format of `JUnit`, which most systems for continuous integration show.
    fn junit(&self, system: &S::Model) -> String {
        let mut cases = self.properties.clone();
        cases.push((PANIC, Claim::Always));
        // Continuous integration would show a search that has checked nothing as passed. So such a search gets an extra
        // test, which fails as "never reached".
        if self.vacuities().contains(&Vacuity::NoProperty) || self.progress.states == 0 {
            cases.push(("a property is checked", Claim::Sometimes));
        }

        let mut failures = 0;
        let mut skipped = 0;
        let mut body = String::new();
        for (name, claim) in &cases {
            let result = match self.discovery(name) {
                Some(violation) if violation.is_violation => {
                    failures += 1;
                    let steps = steps(system, violation);
                    format!(
                        "<failure message=\"violated after {} steps\">{steps}</failure>",
                        violation.path.len()
                    )
                }
                None if !self.is_complete() || self.cut_off.iter().any(|(cut, _)| cut == name) => {
                    skipped += 1;
                    "<skipped message=\"the exploration is incomplete\"/>".to_string()
                }
                None if self.unchecked.contains(name) => {
                    skipped += 1;
                    "<skipped message=\"not checked, for lack of data\"/>".to_string()
                }
                None if *claim == Claim::Sometimes => {
                    failures += 1;
                    "<failure message=\"never reached\"/>".to_string()
                }
                _ => String::new(),
            };

            let name = raftlab_viewer::escape(name);
            let _ = writeln!(
                body,
                "  <testcase classname=\"engine\" name=\"{name}\">{result}</testcase>"
            );
        }

        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
             <testsuite name=\"engine\" tests=\"{}\" failures=\"{failures}\" skipped=\"{skipped}\" time=\"{:.3}\">\n\
             {body}</testsuite>\n",
            cases.len(),
            self.progress.elapsed.as_secs_f64()
        )
    }
}

/// Returns the line that says why an exploration has stopped. A violation needs none.
fn limit_text(limit: Limit) -> Option<&'static str> {
    match limit {
        Limit::Violation => None,
        Limit::States => Some("stopped at `max_states`"),
        Limit::Depth => Some("stopped at `max_depth`"),
        Limit::Time => Some("stopped at the timeout"),
        Limit::Memory => Some("stopped at the memory limit: see `max_memory`"),
        Limit::Interrupt => Some("interrupted"),
        Limit::Walks => Some("random walks do not visit every state"),
    }
}

/// Returns the headline of a violation, followed by the last steps of its path.
fn violation_lines<S: Explorable>(
    violation: &Discovery<S>,
    describe: &dyn Fn(&S::Action) -> String,
) -> Vec<String> {
    let mut headline = format!("{} {}", violation.property, violation.outcome());
    if let Some(explanation) = violation.explanation()
        && let Some(first_line) = explanation.lines().next()
    {
        let _ = write!(headline, ": {first_line}");
    }

    let mut lines = vec![headline];
    if violation.initial > 0 {
        lines.push(format!("      from `init_states()[{}]`", violation.initial));
    }
    let hidden = violation.path.len().saturating_sub(STEPS_SHOWN);
    for (number, action) in (1..).zip(&violation.path).skip(hidden) {
        lines.push(format!("{number:4}  {}", describe(action)));
    }
    lines
}

/// Returns the steps of a path as XML text, one in each line.
fn steps<S: Explorable>(system: &S::Model, discovery: &Discovery<S>) -> String {
    let lines = discovery
        .path
        .iter()
        .map(|action| raftlab_viewer::escape(&S::action_text(system, action)));
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the name of a property as a file name, such as `election-safety`.
pub fn file_name(property: &str) -> String {
    let property = property
        .replace('\'', "")
        .replace('<', " less ")
        .replace('>', " greater ");
    let words = property
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-").to_lowercase()
}
