//! `check weaken`: disables a rule of Raft and finds the shortest execution that violates a property.
//!
//! The same world is then explored with the rule enabled. If it holds there, the violation is caused by the missing
//! rule, and not by the property or the model.

use std::collections::BTreeMap;
use std::fs;

use raftlab_checker::gallery::{self, Counterexample};
use raftlab_checker::render::{self, Options};
use raftlab_checker::search::{Outcome, Plan, Violation, search};
use raftlab_checker::trace::{Finding, NO_RULE, Trace};
use raftlab_cli::console::{Console, text_width};
use raftlab_cli::rundir::{self, RunDir};
use raftlab_cli::{Common, WriteOut};
use raftlab_model::Setup;
use raftlab_units::Failure;
use raftlab_units::format::grouped;
use raftlab_viewer::Verdict;
use rayon::prelude::*;
use serde::Serialize;

use crate::cli::WeakenArgs;
use crate::report::describe;

/// Report of `check weaken` as JSON.
#[derive(Debug, Serialize)]
struct WeakenReport {
    schema: &'static str,
    rules: Vec<RuleReport>,
}

/// Result for one rule.
#[derive(Debug, Serialize)]
struct RuleReport {
    rule: &'static str,
    bug: &'static str,
    way: String,
    property: &'static str,
    /// "VIOLATED, as expected" if the property is violated without the rule, and holds with it.
    verdict: Verdict,
    violated: bool,
    steps: Option<usize>,
    shortest: bool,
    /// Number of distinct states until the violation. Symmetric states count once.
    states: u64,
    /// Number of distinct states until the violation. Symmetric states count separately.
    states_full: u64,
    seconds: f64,
    /// Number of distinct states of the same world with the rule enabled. Symmetric states count once.
    states_with_rule: u64,
    /// Number of distinct states with the rule enabled. Symmetric states count separately.
    states_with_rule_full: u64,
    /// True if the world was explored completely with the rule enabled, without a violation.
    holds_with_rule: bool,
    trace: Option<String>,
    /// The execution as text, for people.
    #[serde(skip)]
    drawing: Option<String>,
    /// Text of the trace.
    #[serde(skip)]
    text: String,
}

/// Disables the given rule, and shows what breaks. With `all`, does this for every rule separately.
pub fn weaken(args: &WeakenArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let counterexamples: Vec<&Counterexample> =
        if args.rule == "all" { gallery::all().collect() } else { vec![super::rule(&args.rule)?] };
    let dir = RunDir::create(common.out.as_deref(), "weaken")?;
    if args.write {
        rundir::make_writable(&args.gallery)?;
    }
    // Each thread searches the world of one rule. All threads share the memory.
    let plan = args.engine.plan();
    let share = |bytes| bytes / rayon::current_num_threads().max(1) as u64;
    let plan = Plan { max_memory: plan.max_memory.map(share), ..plan };
    let with_rules = search_with_rules(&counterexamples, &plan, console)?;
    let experiment = Experiment { plan, with_rules, args, dir: &dir, common, console };
    let rules =
        counterexamples.par_iter().map(|counterexample| experiment.run(counterexample)).collect::<Vec<_>>();
    let rules = rules.into_iter().collect::<Result<Vec<_>, _>>()?;
    let verdict = rules.iter().fold(Verdict::Verified, |worst, rule| worst.worse(rule.verdict));
    if args.write && verdict == Verdict::ViolatedAsExpected {
        let updated: Vec<_> = rules.iter().map(|rule| rule.text.as_str()).collect();
        let path = args.gallery.join("README.md");
        fs::write(&path, gallery::index(&updated)).map_err(|error| Failure::at(&path, &error))?;
    } else if args.write {
        console.note(
            "the index of the gallery was not updated, because not every rule was shown to be necessary",
        );
    }
    let report = WeakenReport { schema: "raftlab-weaken/1", rules };
    let json = super::json(&report)?;
    dir.write("report.json", &json)?;
    dir.write("verdict.txt", &format!("{verdict}\n"))?;
    match (common.write_out, &report.rules[..]) {
        (WriteOut::Json, _) => console.print(&json),
        (WriteOut::Table, [RuleReport { drawing: Some(drawing), trace, .. }]) => {
            console.print(&format!("\n{drawing}\n"));
            console.note(&format!("trace   {}", trace.as_deref().unwrap_or_default()));
        }
        (WriteOut::Table, rules) if rules.len() > 1 => {
            let necessary = rules.iter().filter(|rule| rule.verdict == Verdict::ViolatedAsExpected).count();
            console.print(&format!(
                "{necessary} of {} rules are necessary: without them, the property is violated\n",
                rules.len()
            ));
        }
        _ => {}
    }
    let flags = args.engine.flags();
    console.note(&format!("report  {}\nrerun   check weaken {}{flags}", dir.path().display(), args.rule));
    Ok(verdict.exit())
}

/// Results of the searches with all rules enabled, by [`key`]. Entries with equal worlds share one search.
type WithRules = BTreeMap<String, Outcome>;

fn search_with_rules(
    counterexamples: &[&Counterexample],
    plan: &Plan,
    console: &Console,
) -> Result<WithRules, Failure> {
    let setups: BTreeMap<_, _> = counterexamples
        .iter()
        .map(|counterexample| counterexample.with_rule())
        .map(|setup| (key(&setup), setup))
        .collect();
    let search =
        |(bounds, setup): (String, Setup)| Ok((bounds, searched("all rules enabled", setup, plan, console)?));
    setups.into_par_iter().map(search).collect()
}

/// Returns a cache key of bounds and liveness properties. Setups with the same key share one search.
fn key(setup: &Setup) -> String {
    let liveness = setup.liveness.iter().map(|property| property.name);
    [&*setup.bounds.to_string()].into_iter().chain(liveness).collect::<Vec<_>>().join(" · ")
}

fn searched(name: &str, setup: Setup, plan: &Plan, console: &Console) -> Result<Outcome, Failure> {
    let line = console.line(name);
    search(name, setup, plan, &|progress| line.update(|| describe(progress))).map_err(super::bug)
}

/// Everything needed to examine a rule.
struct Experiment<'a> {
    plan: Plan,
    with_rules: WithRules,
    args: &'a WeakenArgs,
    dir: &'a RunDir,
    common: &'a Common,
    console: &'a Console,
}

impl Experiment<'_> {
    /// Explores the world of one rule with the rule disabled.
    fn run(&self, counterexample: &Counterexample) -> Result<RuleReport, Failure> {
        let with_rule = &self.with_rules[&key(&counterexample.with_rule())];
        let without_rule = searched(counterexample.name, counterexample.setup(), &self.plan, self.console)?;
        if let Some(violation) = &with_rule.violation {
            let bounds = counterexample.with_rule().bounds;
            let trace =
                Trace::of_walk(NO_RULE, violation, &bounds, &format!("check weaken {}", counterexample.name))
                    .map_err(super::bug)?;
            let path =
                self.dir.write(&format!("{}-rule-on.trace", counterexample.name), &trace.to_string())?;
            self.console.note(&format!(
                "with all rules enabled, {} is violated too: {}",
                violation.property.name,
                path.display()
            ));
        }
        let violation = without_rule.violation.as_ref();
        let finding = Finding { without_rule: &without_rule, with_rule };
        let trace = violation.map(|violation| Trace::of_counterexample(counterexample, violation, &finding));
        let verdict = verdict(&without_rule, with_rule);
        let path = trace.as_ref().map(|trace| self.keep(counterexample, trace, verdict)).transpose()?;
        let drawing = violation.map(|violation| draw(counterexample, violation));
        let mut report = RuleReport::new(counterexample, verdict, &finding, path, drawing);
        report.text = trace.map(|trace| trace.to_string()).unwrap_or_default();
        if self.common.write_out != WriteOut::Json {
            let text = if self.args.rule == "all" || self.common.write_out == WriteOut::Simple {
                report.line(self.console)
            } else {
                report.explanation(&finding, self.console)
            };
            self.console.print(&text);
        }
        Ok(report)
    }

    /// Writes the trace into the run's directory. With `--write`, writes it into the gallery if the rule is verified.
    fn keep(
        &self,
        counterexample: &Counterexample,
        trace: &Trace,
        verdict: Verdict,
    ) -> Result<String, Failure> {
        let name = format!("{}.trace", counterexample.name);
        let mut path = self.dir.write(&name, &trace.to_string())?;
        if self.args.write && verdict == Verdict::ViolatedAsExpected {
            path = self.args.gallery.join(&name);
            fs::write(&path, trace.to_string()).map_err(|error| Failure::at(&path, &error))?;
        }
        Ok(path.display().to_string())
    }
}

/// Returns the verdict on one rule. "As expected" means that the property is violated with the rule disabled, and that the
/// same world was explored completely with the rule enabled, without a violation.
fn verdict(without_rule: &Outcome, with_rule: &Outcome) -> Verdict {
    if with_rule.violation.is_some() {
        Verdict::Violated
    } else if with_rule.limit.is_some() || without_rule.violation.is_none() && without_rule.limit.is_some() {
        Verdict::Incomplete
    } else if without_rule.violation.is_none() {
        Verdict::Vacuous
    } else {
        Verdict::ViolatedAsExpected
    }
}

/// Draws the execution that violates the property.
fn draw(counterexample: &Counterexample, violation: &Violation) -> String {
    let options = Options {
        title: counterexample.title.to_string(),
        why: counterexample.ending(&violation.why),
        width: text_width(),
        ..Options::default()
    };
    render::text::draw(&violation.story, &options)
}

impl RuleReport {
    fn new(
        counterexample: &Counterexample,
        verdict: Verdict,
        finding: &Finding,
        trace: Option<String>,
        drawing: Option<String>,
    ) -> RuleReport {
        let Finding { without_rule, with_rule } = finding;
        let violation = without_rule.violation.as_ref();
        RuleReport {
            rule: counterexample.name,
            bug: counterexample.bug,
            way: counterexample.weakening.to_string(),
            property: counterexample.property,
            verdict,
            violated: violation.is_some(),
            steps: violation.map(|violation| violation.story.steps.len()),
            shortest: violation.is_some_and(|violation| violation.shortest),
            states: without_rule.progress.states,
            states_full: without_rule.states_full,
            seconds: without_rule.progress.elapsed.as_secs_f64(),
            states_with_rule: with_rule.progress.states,
            states_with_rule_full: with_rule.states_full,
            holds_with_rule: with_rule.violation.is_none() && with_rule.limit.is_none(),
            trace,
            drawing,
            text: String::new(),
        }
    }

    fn mark(&self, console: &Console) -> String {
        if self.verdict == Verdict::ViolatedAsExpected { console.green("✔") } else { console.red("✗") }
    }

    /// Returns one line, for a list of rules.
    fn line(&self, console: &Console) -> String {
        let steps = self.steps.map_or("no violation".to_string(), |steps| format!("{steps} steps"));
        let mark = self.mark(console);
        let doubt = if self.holds_with_rule { "" } else { " (not verified with the rule)" };
        format!("{mark} {:28} {steps:>8}  {}{doubt}\n", self.rule, self.property)
    }

    /// Explains the result for a single rule.
    fn explanation(&self, finding: &Finding, console: &Console) -> String {
        let Finding { without_rule, with_rule } = finding;
        let (mark, property) = (self.mark(console), self.property);
        let without = match self.steps {
            Some(steps) => format!("without this rule, {property} is violated after {steps} steps"),
            None => format!("{property} holds without this rule, too ({})", end(without_rule)),
        };
        let with = if self.holds_with_rule { "holds" } else { "was not shown to hold" };
        format!(
            "{mark} {}: {without}\n  With the rule, it {with} in the same world ({} states, {}).\n",
            self.rule,
            grouped(self.states_with_rule),
            end(with_rule),
        )
    }
}

/// Describes how a search ended.
fn end(outcome: &Outcome) -> &'static str {
    match outcome.limit {
        Some(limit) => limit.description(),
        None if outcome.violation.is_some() => "stopped at the first violation",
        None => "explored completely",
    }
}
