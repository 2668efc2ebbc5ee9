//! The result of a diagnosis, as a value and as text. Its JSON is the value itself.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use raftlab_observe::System;
use raftlab_units::exit;
use raftlab_units::format::duration;
use serde::Serialize;

use crate::causes::{Assessment, assess, earlier};
use crate::cluster::{self, Member};
use crate::evidence::Confidence;
use crate::facts::troubles::troubles;
use crate::facts::{Facts, grouped, listed, planned};
use crate::impact::Impact;
use crate::input::Input;
use crate::input::logs::formats::Level;
use crate::input::logs::log::Quote;
use crate::input::logs::origin::Origin;
use crate::repair::{Plan, PlanStep, StepKind};
use crate::secrets::hide;
use crate::summary::member_table;
use crate::symptoms::{Symptom, symptoms};

/// Number of patterns of errors that are listed.
const ERRORS_MAX: usize = 5;

/// Number of lines of a section that are printed. The JSON has all.
const LINES_MAX: usize = 20;

const UNSUPPORTED: &str =
    "unsupported: this is not recognized as a log of etcd, Consul, Nomad, Vault or raftlab";

const UNCOMPARED: &str = "undecided: no fault shows, but the members' data may differ. --no-hashes leaves that question out";

const TOO_FEW_LINES: &str = "undecided: too few lines to rule out a fault. Add logs or metrics";

const UNNAMED: &str = "the system: no line shows it, so no commands are printed. Pass the log from the server's start on";

/// Symptoms, impact and causes of an incident.
#[derive(Debug, Serialize)]
pub struct Diagnosis {
    /// The system that the diagnosis is about. `None` if the data does not show that it is a supported one.
    pub system: Option<System>,
    /// State of the cluster: healthy, or with an impact that is explained or not.
    pub health: Health,
    /// The result in one line: the named causes and their consequences, or that there are none.
    pub conclusion: String,
    /// The members of the running cluster, or else the servers that the files show.
    pub members: Vec<Member>,
    /// All known causes with their evidence: the named ones first, and of those the roots. Most are usually ruled out.
    pub causes: Vec<Assessment>,
    /// Impact on users and operators. Empty if the cluster is healthy.
    pub impact: Vec<String>,
    /// Faults that are near: a quota that is nearly used up, and certificates that expire soon.
    pub warnings: Vec<String>,
    /// Planned work, such as a transfer of leadership or a rolling restart.
    pub planned: Vec<String>,
    /// Causes that the logs show, and that have ended.
    pub earlier: Vec<String>,
    /// Other observations that had no impact.
    pub notes: Vec<String>,
    /// The checks of running servers that passed.
    pub confirmed: Vec<String>,
    /// The checks of running servers that could not be made, with the error and what to change.
    pub unconfirmed: Vec<String>,
    /// The last fatal line of the logs, with its file and number.
    pub last_fatal: Option<String>,
    /// The most frequent patterns of warnings and errors in the logs: how many lines have each, and the first of them.
    pub errors: Vec<(u64, String)>,
    /// Measurements by kind, normal or not. The first is the timeline of leaders, if any is known.
    pub symptoms: Vec<Symptom>,
    /// Data that was missing. What would help most comes first.
    pub missing: Vec<String>,
    /// Descriptions of the sources that were read, with the number of lines that were not understood.
    pub read: Vec<String>,
    /// Time from the first scrape to the last, or that of the logs, in microseconds.
    pub observed_us: u64,
    #[serde(skip)]
    is_comparison_incomplete: bool,
    /// True if no fault shows, but the data is only a few lines of logs.
    #[serde(skip)]
    has_too_few_lines: bool,
}

/// State of a cluster, as far as its diagnosis can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Health {
    /// There is no impact, every server passes its own health check, and every member is accounted for.
    Healthy,
    /// The data shows no impact. It lacks the evidence that there is none.
    NoFault,
    /// There is an impact, and at least one cause has enough evidence to be named.
    Explained,
    /// There is an impact, and the data does not show why. Or a member's data could not be compared with the others'.
    /// Or the data is only a few lines of logs, in which no cause shows.
    Undecided,
    /// The data is the log of another system, or nothing in it shows a supported one. It is not judged.
    Unsupported,
}

impl Health {
    /// Returns the exit code of a program that reports this state. It is 0 only if no fault was seen.
    pub fn exit_code(self) -> u8 {
        match self {
            Health::Healthy | Health::NoFault => exit::OK,
            Health::Explained => 1,
            Health::Undecided => exit::INCOMPLETE,
            Health::Unsupported => exit::DATA,
        }
    }

    fn of(facts: &Facts, causes: &[Assessment], has_impact: bool) -> Health {
        let is_stated = |min_confidence| {
            causes
                .iter()
                .any(|cause| cause.is_stated && cause.confidence >= min_confidence)
        };
        let origin = facts.input.origin;
        let cluster = &facts.input.cluster;

        if origin < Origin::Unnamed {
            Health::Unsupported
        } else if (has_impact && causes[0].is_named()) || is_stated(Confidence::Likely) {
            Health::Explained
        } else if !has_impact && facts.is_confirmed() && cluster.uncompared.is_none() {
            Health::Healthy
        } else if has_impact
            || is_stated(Confidence::Possible)
            || cluster.is_comparison_incomplete()
        {
            Health::Undecided
        } else if origin == Origin::Unnamed {
            // The log has only words that other programs log too, which is not enough to report that there is no fault.
            Health::Unsupported
        } else {
            Health::NoFault
        }
    }
}

impl Diagnosis {
    /// Diagnoses an incident.
    pub fn of(mut input: Input) -> Diagnosis {
        input.complete();
        let facts = Facts::of(input);
        let input = &facts.input;

        let Impact {
            impact,
            notes,
            earlier: mut ended,
        } = Impact::of(&facts);
        let has_impact = !impact.is_empty();
        let mut causes = assess(&facts, has_impact);
        let mut health = Health::of(&facts, &causes, has_impact);
        if input.checks.is_some() || !facts.has_scrapes() {
            ended.extend(earlier(&causes, &facts));
        }

        // A person picks out a few lines because something seems wrong. So they get no all-clear unless planned work
        // explains them.
        let planned = planned::work(&facts);
        let is_excerpt = facts.is_excerpt() && !input.logs.is_empty();
        let has_too_few_lines = health == Health::NoFault && is_excerpt && planned.is_empty();
        if has_too_few_lines {
            health = Health::Undecided;
        }

        let checks = input.checks.clone().unwrap_or_default();
        let mut unconfirmed = checks.open;
        unconfirmed.extend(input.cluster.uncompared.clone());

        // Unless the system is known to be a supported one, drop all plans: the commands for one system can destroy the
        // data of another.
        let is_supported = input.origin == Origin::Supported;
        if !is_supported {
            for cause in &mut causes {
                cause.plan = Plan::default();
            }
            if health != Health::Unsupported {
                unconfirmed.push(UNNAMED.into());
            }
        }

        let last_fatal = input
            .logs
            .iter()
            .filter_map(|log| log.fatal.as_ref())
            .max_by_key(|line| line.moment);
        let mut diagnosis = Diagnosis {
            system: is_supported.then_some(facts.system),
            health,
            conclusion: String::new(),
            earlier: ended,
            members: cluster::members(&facts),
            causes,
            impact,
            warnings: warnings(&facts),
            planned,
            notes,
            confirmed: checks.passed,
            unconfirmed,
            last_fatal: last_fatal.map(ToString::to_string),
            errors: errors(&facts),
            symptoms: symptoms(&facts),
            missing: input.missing.clone(),
            read: input.read.clone(),
            observed_us: facts.span.us(),
            is_comparison_incomplete: input.cluster.is_comparison_incomplete(),
            has_too_few_lines,
        };

        diagnosis.conclusion = diagnosis.conclude(&diagnosis.warnings);
        diagnosis.hide(&input.secrets);
        diagnosis
    }

    /// Returns the causes with enough evidence to be named, the root first. A cluster without a fault has none.
    pub fn named(&self) -> impl Iterator<Item = &Assessment> {
        self.with_confidence(Confidence::Likely)
    }

    pub(crate) fn with_confidence(&self, least: Confidence) -> impl Iterator<Item = &Assessment> {
        self.causes
            .iter()
            .filter(move |cause| self.has_fault() && cause.confidence >= least)
    }

    pub(crate) fn has_fault(&self) -> bool {
        matches!(self.health, Health::Explained | Health::Undecided) && !self.has_too_few_lines
    }

    /// Returns the result in one line, with these warnings.
    pub(crate) fn conclude(&self, warnings: &[String]) -> String {
        let is_unnamed = self.system.is_none() && self.health != Health::Unsupported;
        let doubt = if is_unnamed {
            ". The system is unknown, and may be unsupported"
        } else {
            ""
        };
        self.verdict(warnings) + doubt
    }

    fn verdict(&self, warnings: &[String]) -> String {
        let state = match self.health {
            Health::Unsupported => return UNSUPPORTED.into(),
            Health::Explained => return self.explanation(),
            Health::Healthy => "the cluster is healthy",
            Health::NoFault if self.earlier.is_empty() => "no fault in this data",
            Health::NoFault => "no fault at the end of this data",
            Health::Undecided if self.impact.is_empty() && self.is_comparison_incomplete => {
                UNCOMPARED
            }
            Health::Undecided if self.has_too_few_lines => TOO_FEW_LINES,
            Health::Undecided => "undecided: something is wrong, but the data does not show why",
        };

        let warnings = clause(". Warning: ", warnings);
        let earlier = clause(". Earlier: ", &self.earlier);
        let planned = clause(". Planned work: ", &self.planned);
        format!("{state}{warnings}{earlier}{planned}")
    }

    /// Lists the named causes: the first, the other roots, and then their consequences.
    fn explanation(&self) -> String {
        let named: Vec<&Assessment> = self.named().collect();
        let mut other_roots = Vec::new();
        let mut consequences = Vec::new();
        for assessment in &named[1..] {
            if assessment.follows_from.is_empty() {
                other_roots.push(assessment.to_string());
            } else {
                consequences.push(assessment.cause.name);
            }
        }

        let roots = format!("{}{}", named[0], clause("; also ", &other_roots));
        if consequences.is_empty() {
            roots
        } else {
            format!("{roots}, therefore {}", listed(consequences))
        }
    }

    /// Returns whether the question is still open: no cause is named, and health is not confirmed either.
    fn is_open(&self) -> bool {
        matches!(
            self.health,
            Health::NoFault | Health::Undecided | Health::Unsupported
        )
    }

    /// Hides secrets in every text that repeats the words of a server or of the user.
    fn hide(&mut self, secrets: &[String]) {
        let mut texts = vec![&mut self.conclusion];
        texts.extend(&mut self.impact);
        texts.extend(&mut self.warnings);
        texts.extend(&mut self.planned);
        texts.extend(&mut self.earlier);
        texts.extend(&mut self.notes);
        texts.extend(&mut self.unconfirmed);
        texts.extend(&mut self.last_fatal);
        texts.extend(self.errors.iter_mut().map(|(_, line)| line));
        texts.extend(&mut self.missing);
        texts.extend(&mut self.read);
        for Assessment { evidence, .. } in &mut self.causes {
            let signs = evidence.pro.iter_mut().chain(&mut evidence.contra);
            texts.extend(signs.map(|sign| &mut sign.text));
        }

        for text in texts {
            *text = hide(text, secrets);
        }
    }

    /// Writes the causes that are at least possible, each with its evidence.
    fn write_causes(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (index, assessment) in self.with_confidence(Confidence::Possible).enumerate() {
            // The first named cause follows the headline directly. The others need a heading.
            if !assessment.follows_from.is_empty() {
                let roots = listed(&assessment.follows_from);
                writeln!(f, "{assessment}, a consequence of {roots}")?;
            } else if index > 0 || self.health == Health::Undecided {
                writeln!(f, "{assessment}")?;
            }
            writeln!(f, "  {}", assessment.cause.title)?;

            let signs_max = if index == 0 { LINES_MAX } else { 3 };
            for sign in assessment.evidence.pro.iter().take(signs_max) {
                writeln!(f, "  for      {}", sign.text)?;
            }
            for sign in assessment.evidence.contra.iter().take(signs_max) {
                writeln!(f, "  against  {}", sign.text)?;
            }
        }
        Ok(())
    }

    /// Writes the results of the checks, the impact, and what else was seen.
    fn write_observations(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if !self.has_fault() {
            section(f, "confirmed", &self.confirmed)?;
        }
        section(f, "not confirmed", &self.unconfirmed)?;
        section(f, "impact", &self.impact)?;

        // The conclusion lists these three itself, except when it names a cause.
        if self.health == Health::Explained {
            section(f, "warning", &self.warnings)?;
            section(f, "planned work", &self.planned)?;
            section(f, "earlier", &self.earlier)?;
        }

        let title = if self.has_fault() {
            "also seen"
        } else {
            "without impact"
        };
        section(f, title, &self.notes)
    }

    /// Writes the lines of logs that may lead a person to a cause that the diagnosis has missed.
    fn write_errors(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if let Some(line) = &self.last_fatal {
            let signs = &self.causes[0].evidence.pro;
            let is_quoted = signs.iter().any(|sign| sign.text.starts_with(line));
            if self.is_open() || self.has_fault() && !is_quoted {
                section(f, "last fatal line", [line])?;
            }
        }
        if !self.is_open() {
            return Ok(());
        }

        let title = if self.health == Health::NoFault {
            "logged without impact"
        } else {
            "most frequent errors"
        };
        let lines = self
            .errors
            .iter()
            .map(|(count, line)| format!("{count:>5} ×  {line}"));
        section(f, title, lines)
    }

    /// Writes the measurements, the data that was read, and the data that was missing.
    fn write_data(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let measurements = self
            .symptoms
            .iter()
            .map(|symptom| format!("{:14}  {}", symptom.what, symptom.text));
        section(f, "measured", measurements)?;

        // While the question is open, the data that would help most gets a section of its own.
        let mut missing = self.missing.iter();
        let most_helpful = if self.is_open() { missing.next() } else { None };
        section(f, "not seen", missing)?;

        let mut observed = self.read.clone();
        if self.observed_us > 0 {
            observed.insert(0, duration(self.observed_us));
        }
        section(f, "observed", [observed.join(" · ")])?;
        section(f, "collect next", most_helpful)
    }

    /// Writes why the other causes that metrics measure are not named. Writes nothing if a server itself states the
    /// main cause, because the list would then only distract.
    fn write_others(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let is_stated = self.named().next().is_some_and(|first| first.is_stated);
        if !self.has_fault() || is_stated {
            return Ok(());
        }

        for confidence in [Confidence::NotKnown, Confidence::RuledOut] {
            let reasons = self
                .causes
                .iter()
                .filter(|other| other.is_measured() && other.confidence == confidence)
                .map(|other| (other.why_not(), other.cause.name));
            let lines = grouped(reasons).into_iter().map(|(why, names)| {
                if names.len() > 5 {
                    format!("{} causes: {why}", names.len())
                } else {
                    format!("{}: {why}", listed(names))
                }
            });
            section(f, &confidence.to_string(), lines)?;
        }
        Ok(())
    }
}

/// Formats each distinct warning once, with the servers that it is about: `at n1, n2, WARNING`.
fn warnings(facts: &Facts) -> Vec<String> {
    let warnings = facts.input.warnings.iter();
    let servers_by_text = grouped(warnings.map(|warning| (&warning.text, &warning.server)));

    let mut lines = Vec::new();
    for (text, mut servers) in servers_by_text {
        servers.sort();
        let names = listed(servers);
        if names.is_empty() {
            lines.push(text.clone());
        } else {
            lines.push(format!("at {names}, {text}"));
        }
    }
    lines
}

/// Formats items after a label, or nothing if there are none.
fn clause(label: &str, items: &[String]) -> String {
    if items.is_empty() {
        String::new()
    } else {
        format!("{label}{}", items.join("; "))
    }
}

/// The lines with one pattern, in all logs together.
struct PatternTotal<'a> {
    first: &'a Quote,
    count: u64,
    /// True if nothing excuses them, in at least one log.
    is_trouble: bool,
}

/// Returns the most frequent patterns of warnings and errors in all logs, each as its number of lines and its first
/// line. Patterns that no start, stop or election excuses come first.
fn errors(facts: &Facts) -> Vec<(u64, String)> {
    let troubles = troubles(facts);
    let mut totals = BTreeMap::new();
    for (pattern, errors) in facts.input.logs.iter().flat_map(|log| &log.errors) {
        // The last fatal line is reported by itself.
        if errors.level == Level::Fatal {
            continue;
        }
        let total = totals.entry(pattern).or_insert(PatternTotal {
            first: &errors.first,
            count: 0,
            is_trouble: false,
        });
        total.count += errors.count;
        total.is_trouble |= troubles
            .iter()
            .any(|trouble| std::ptr::eq(trouble.errors, errors));
    }

    let mut totals: Vec<_> = totals.into_values().collect();
    totals.sort_by_key(|total| Reverse((total.is_trouble, total.count)));
    totals
        .iter()
        .take(ERRORS_MAX)
        .map(|total| (total.count, total.first.to_string()))
        .collect()
}

/// Formats the diagnosis: the cause first, the evidence below, and what to do last.
impl Display for Diagnosis {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "DIAGNOSIS {}", self.conclusion)?;
        self.write_causes(f)?;
        for row in member_table(&self.members, usize::MAX) {
            writeln!(f, "{row}")?;
        }

        self.write_observations(f)?;
        self.write_errors(f)?;
        self.write_others(f)?;
        self.write_data(f)?;

        let Some(first) = self.named().next() else {
            return Ok(());
        };
        if let Some(scenario) = &first.cause.scenario {
            section(f, "example", [format!("raftlab run {scenario}")])?;
        }
        write_plan(f, &first.plan)
    }
}

/// Writes the steps of a plan, and after them its last resort.
fn write_plan(f: &mut Formatter<'_>, plan: &Plan) -> fmt::Result {
    let (last_resort, steps): (Vec<_>, Vec<_>) = plan
        .next
        .iter()
        .partition(|step| step.kind == StepKind::LastResort);
    if steps.is_empty() {
        return Ok(());
    }

    writeln!(f, "next")?;
    for line in plan.preface() {
        writeln!(f, "  {line}")?;
    }

    // Commands that destroy data must not be pasted all at once.
    let has_destructive_command = steps
        .iter()
        .any(|step| step.loses.is_some() && step.command.is_some());
    let has_manual_repair = steps
        .iter()
        .any(|step| step.kind == StepKind::Repair && step.command.is_none());
    if has_destructive_command {
        writeln!(
            f,
            "  Run one command at a time. If one fails, do not go on with the next."
        )?;
        if has_manual_repair {
            writeln!(
                f,
                "  Some steps have no command. Do each by hand before the command after it."
            )?;
        }
    }

    for step in steps {
        writeln!(f, "  {}", step.lines(step.kind))?;
    }
    let numbered = (1..)
        .zip(last_resort)
        .map(|(number, step)| step.lines(number));
    section(f, "if that is impossible", numbered)
}

impl PlanStep {
    /// Formats the step after a label. What it loses comes before its command.
    pub(crate) fn lines(&self, label: impl Display) -> String {
        let mut lines = vec![format!("{:6}  {}", label.to_string(), self.text)];
        if let Some(what) = &self.loses {
            lines.push(format!("LOSES {what}."));
        }
        if let Some(machine) = &self.on {
            lines.push(format!("On {machine}:"));
        }
        if let Some(command) = &self.command {
            lines.push(format!("$ {command}"));
        }
        lines.join("\n          ")
    }
}

/// Writes lines under a title, or nothing if there are none. If there are too many, only the last are written.
fn section(
    f: &mut Formatter<'_>,
    title: &str,
    lines: impl IntoIterator<Item: Display>,
) -> fmt::Result {
    let lines: Vec<_> = lines.into_iter().collect();
    let (left_out, shown) = lines.split_at(lines.len().saturating_sub(LINES_MAX));
    if !lines.is_empty() {
        writeln!(f, "{title}")?;
    }
    if !left_out.is_empty() {
        writeln!(f, "  … {} more before these", left_out.len())?;
    }
    shown.iter().try_for_each(|line| writeln!(f, "  {line}"))
}
