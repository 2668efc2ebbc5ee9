//! Verdicts, and the files that an exploration leaves for people and for continuous integration.

use std::fmt::{self, Write as _};
use std::fs;
use std::io;
use std::path::Path;

use raftlab_viewer::Verdict;

use crate::api::explorer::{Explorable, Explorer};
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

impl<S: Explorable> Explorer<'_, S> {
    /// Runs the exploration, prints the result, and writes it to files in `directory`. As the result of `main`, the
    /// verdict sets the exit code.
    ///
    /// The directory then contains `junit.xml`, which shows the properties as tests, and for each violation a web page
    /// that plays the path to it. Earlier files about the same properties are replaced or removed.
    pub fn check(&self, directory: impl AsRef<Path>) -> Verdict {
        let directory = directory.as_ref();
        // Results of an earlier exploration must not remain if this one fails.
        for name in self.claims().iter().map(|(name, _)| *name).chain([PANIC]) {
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
        let verdict = report.verdict();
        println!(
            "{}",
            report.text(&|action| S::action_text(self.system, action))
        );
        match report.save(self.system, directory) {
            Ok(files) => files
                .iter()
                .for_each(|file| println!("  {}", directory.join(file).display())),
            Err(error) => {
                println!("ERROR cannot write to {}: {error}", directory.display());
                return Verdict::Error;
            }
        }
        verdict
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
        let is_checked = |name| name != RESTART && !self.unchecked.contains(&name);
        let has_property = self.properties.iter().any(|(name, _)| is_checked(*name));
        let unreached = self.unreached().map(|name| {
            if name == RESTART {
                Vacuity::IdleRestarts
            } else {
                Vacuity::Unreached(name)
            }
        });
        (!has_property)
            .then_some(Vacuity::NoProperty)
            .into_iter()
            .chain((self.progress.states == 0).then_some(Vacuity::NoState))
            .chain(unreached)
            .collect()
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
        // Several properties can have the same name.
        let reached = |name| {
            self.discoveries
                .iter()
                .filter(|found| found.property == name && !found.is_violation)
                .count()
        };
        names.clone().filter(move |name| {
            reached(*name) < names.clone().filter(|other| other == name).count()
        })
    }

    /// Returns the verdict and its reasons, in several lines.
    fn text(&self, describe: &dyn Fn(&S::Action) -> String) -> String {
        let (states, seconds) = (self.progress.states, self.progress.elapsed.as_secs_f64());
        let mut lines = vec![format!(
            "{} {states} states, {} steps deep, in {seconds:.1} s",
            self.verdict(),
            self.depth
        )];
        lines.extend(
            self.limit
                .and_then(|limit| match limit {
                    Limit::Violation => None,
                    Limit::States => Some("stopped at `max_states`"),
                    Limit::Depth => Some("stopped at `max_depth`"),
                    Limit::Time => Some("stopped at the timeout"),
                    Limit::Memory => Some("stopped at the memory limit: see `max_memory`"),
                    Limit::Interrupt => Some("interrupted"),
                    Limit::Walks => Some("random walks do not visit every state"),
                })
                .map(String::from),
        );
        lines.extend(self.growing.iter().map(ToString::to_string));
        for violation in self.violations() {
            let why = violation
                .explanation()
                .and_then(|why| Some(format!(": {}", why.lines().next()?)));
            lines.push(format!(
                "{} {}{}",
                violation.property,
                violation.outcome(),
                why.unwrap_or_default()
            ));
            lines.extend(
                (violation.initial > 0)
                    .then(|| format!("      from `init_states()[{}]`", violation.initial)),
            );
            let steps = (1..)
                .zip(&violation.path)
                .skip(violation.path.len().saturating_sub(STEPS_SHOWN));
            lines.extend(steps.map(|(at, action)| format!("{at:4}  {}", describe(action))));
        }
        let cut_off = self.cut_off.iter();
        lines.extend(cut_off.map(|(name, paths)| {
            format!("undecided: {name} (paths cut off by a bound or limit: {paths})")
        }));
        if self.is_complete() {
            lines.extend(self.vacuities().iter().map(ToString::to_string));
            lines.extend(
                self.unchecked
                    .iter()
                    .map(|name| format!("not checked, for lack of data: {name}")),
            );
        } else {
            lines.extend(
                self.unreached()
                    .map(|name| format!("not reached so far: {name}")),
            );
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
            files
                .extend(S::test_source(system, violation).map(|test| (format!("{name}.rs"), test)));
        }
        for (name, text) in &files {
            fs::write(directory.join(name), text)?;
        }
        Ok(files.into_iter().map(|(name, _)| name).collect())
    }

    /// Returns the results in the format of `JUnit`, which most systems for continuous integration show.
    fn junit(&self, system: &S::Model) -> String {
        let listed = self.properties.iter().copied();
        // Without a failed test, continuous integration would show a search without properties as passed.
        let lacks_property =
            self.vacuities().contains(&Vacuity::NoProperty) || self.progress.states == 0;
        let missing = lacks_property.then_some(("a property is checked", Claim::Sometimes));
        let cases: Vec<_> = listed
            .chain([(PANIC, Claim::Always)])
            .chain(missing)
            .collect();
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
                None if !self.is_complete() || self.cut_off.iter().any(|(cut, _)| cut == name) => {
                    skipped += 1;
                    "<skipped message=\"the exploration is incomplete\"/>".to_string()
                }
                None if self.unchecked.contains(name) => {
                    skipped += 1;
                    "<skipped message=\"not checked, for lack of data\"/>".to_string()
                }
                None if *expectation == Claim::Sometimes => {
                    failures += 1;
                    "<failure message=\"never reached\"/>".to_string()
                }
                _ => String::new(),
            };
            let name = raftlab_viewer::escape(name);
            let _ = writeln!(
                body,
                "  <testcase classname=\"explorer\" name=\"{name}\">{result}</testcase>"
            );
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
fn steps<S: Explorable>(system: &S::Model, discovery: &Discovery<S>) -> String {
    let lines = discovery
        .path
        .iter()
        .map(|action| raftlab_viewer::escape(&S::action_text(system, action)));
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the name of a property as a file name, such as `election-safety`.
fn file_name(property: &str) -> String {
    let property = property
        .replace('\'', "")
        .replace('<', " less ")
        .replace('>', " greater ");
    let words = property
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-").to_lowercase()
}
