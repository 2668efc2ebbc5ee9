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
use crate::input::logs::origin::Origin;
use crate::repair::{Plan, Step, StepKind};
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
        let is_stated = |least| {
            causes
                .iter()
                .any(|cause| cause.is_stated && cause.confidence >= least)
        };
        let origin = facts.input.origin;

        if origin < Origin::Unnamed {
            Health::Unsupported
        } else if has_impact && causes[0].is_named() || is_stated(Confidence::Likely) {
            Health::Explained
        } else if !has_impact && facts.is_confirmed() && facts.input.cluster.uncompared.is_none() {
            Health::Healthy
        } else if has_impact
            || is_stated(Confidence::Possible)
            || facts.input.cluster.is_comparison_incomplete()
        {
            Health::Undecided
        } else if origin == Origin::Unnamed {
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
        let Impact {
            impact,
            notes,
            earlier: mut ended,
        } = Impact::of(&facts);
        let mut causes = assess(&facts, !impact.is_empty());
        let health = Health::of(&facts, &causes, !impact.is_empty());
        if facts.input.checks.is_some() || !facts.has_scrapes() {
            ended.extend(earlier(&causes, &facts));
        }

        // The repair of one system can destroy the data of another.
        let is_supported = facts.input.origin == Origin::Supported;
        if !is_supported {
            for cause in &mut causes {
                cause.plan = Plan::default();
            }
        }

        let fatal = facts
            .input
            .logs
            .iter()
            .filter_map(|log| log.fatal.as_ref())
            .max_by_key(|line| line.moment);
        let checks = facts.input.checks.clone().unwrap_or_default();
        let mut diagnosis = Diagnosis {
            system: is_supported.then_some(facts.system),
            health,
            conclusion: String::new(),
            earlier: ended,
            members: cluster::members(&facts),
            causes,
            impact,
            warnings: warnings(&facts),
            planned: planned::work(&facts),
            notes,
            confirmed: checks.passed,
            unconfirmed: checks
                .open
                .into_iter()
                .chain(facts.input.cluster.uncompared.clone())
                .collect(),
            last_fatal: fatal.map(ToString::to_string),
            errors: errors(&facts),
            symptoms: symptoms(&facts),
            missing: facts.input.missing.clone(),
            read: facts.input.read.clone(),
            observed_us: facts.span.us(),
            is_comparison_incomplete: facts.input.cluster.is_comparison_incomplete(),
        };
        diagnosis.conclusion = diagnosis.conclude(&diagnosis.warnings);
        if !is_supported && health != Health::Unsupported {
            diagnosis.unconfirmed.push(UNNAMED.into());
        }
        diagnosis.hide(&facts.input.secrets);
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
        matches!(self.health, Health::Explained | Health::Undecided)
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
        let part = |label: &str, items: &[String]| {
            if items.is_empty() {
                String::new()
            } else {
                format!("{label}{}", items.join("; "))
            }
        };
        let state = match self.health {
            Health::Healthy => "the cluster is healthy",
            Health::NoFault if self.earlier.is_empty() => "no fault in this data",
            Health::NoFault => "no fault at the end of this data",
            Health::Undecided if self.impact.is_empty() && self.is_comparison_incomplete => {
                UNCOMPARED
            }
            Health::Undecided => "undecided: something is wrong, but the data does not show why",
            Health::Unsupported => return UNSUPPORTED.into(),
            Health::Explained => {
                let named: Vec<&Assessment> = self.named().collect();
                let follows = |one: &&&Assessment| !one.follows_from.is_empty();
                let others: Vec<String> = named[1..]
                    .iter()
                    .filter(|one| !follows(one))
                    .map(ToString::to_string)
                    .collect();
                let effects = listed(named[1..].iter().filter(follows).map(|one| &one.cause.name));
                let therefore = if effects.is_empty() {
                    ""
                } else {
                    ", therefore "
                };
                return format!(
                    "{}{}{therefore}{effects}",
                    named[0],
                    part("; also ", &others)
                );
            }
        };
        let warnings = part(". Warning: ", warnings);
        format!(
            "{state}{warnings}{}{}",
            part(". Earlier: ", &self.earlier),
            part(". Planned work: ", &self.planned)
        )
    }

    /// Hides secrets in all that repeats the words of a server or of the user.
    fn hide(&mut self, secrets: &[String]) {
        let all = self.causes.iter_mut().map(|one| &mut one.evidence);
        let signs = all.flat_map(|evidence| evidence.pro.iter_mut().chain(&mut evidence.contra));
        let lists = [
            &mut self.notes,
            &mut self.unconfirmed,
            &mut self.missing,
            &mut self.read,
        ];
        let lists =
            lists
                .into_iter()
                .chain([&mut self.impact, &mut self.warnings, &mut self.earlier]);
        let errors = self
            .errors
            .iter_mut()
            .map(|(_, line)| line)
            .chain(&mut self.last_fatal);
        let errors = errors
            .chain([&mut self.conclusion])
            .chain(&mut self.planned);
        for text in signs
            .map(|sign| &mut sign.text)
            .chain(lists.flatten())
            .chain(errors)
        {
            *text = hide(text, secrets);
        }
    }

    fn write_causes(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (at, open) in self.with_confidence(Confidence::Possible).enumerate() {
            // The first named cause follows the headline directly. The others need a heading.
            if !open.follows_from.is_empty() {
                writeln!(f, "{open}, a consequence of {}", listed(&open.follows_from))?;
            } else if at > 0 || self.health == Health::Undecided {
                writeln!(f, "{open}")?;
            }
            writeln!(f, "  {}", open.cause.title)?;
            let shown = if at == 0 { LINES_MAX } else { 3 };
            for (side, signs) in [
                ("for", &open.evidence.pro),
                ("against", &open.evidence.contra),
            ] {
                signs
                    .iter()
                    .take(shown)
                    .try_for_each(|sign| writeln!(f, "  {side:7}  {}", sign.text))?;
            }
        }
        Ok(())
    }

    /// Writes why the measured causes are not named. If a server states the cause, that would only distract.
    fn write_others(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let is_wanted =
            self.has_fault() && self.named().next().is_none_or(|first| !first.is_stated);
        let is_shown = |one: &&Assessment| is_wanted && one.is_measured();
        for confidence in [Confidence::NotKnown, Confidence::RuledOut] {
            let causes = self
                .causes
                .iter()
                .filter(is_shown)
                .filter(|other| other.confidence == confidence);
            let reasons = grouped(causes.map(|other| (other.why_not(), &other.cause.name)));
            let named = |all: &[&String]| {
                if all.len() > 5 {
                    format!("{} causes", all.len())
                } else {
                    listed(all)
                }
            };
            let lines = reasons
                .iter()
                .map(|(why, names)| format!("{}: {why}", named(names)));
            section(f, &confidence.to_string(), lines)?;
        }
        Ok(())
    }
}

/// Returns each warning once, after the servers that it is about.
fn warnings(facts: &Facts) -> Vec<String> {
    let groups = grouped(
        facts
            .input
            .warnings
            .iter()
            .map(|warning| (&warning.text, &warning.server)),
    );
    let describe = |(text, mut servers): (&String, Vec<&String>)| {
        servers.sort();
        match listed(servers) {
            servers if servers.is_empty() => text.clone(),
            servers => format!("at {servers}, {text}"),
        }
    };
    groups.into_iter().map(describe).collect()
}

/// Returns the most frequent patterns of warnings and errors in all logs. Those that nothing excuses come first.
fn errors(facts: &Facts) -> Vec<(u64, String)> {
    let mut sums = BTreeMap::new();
    let all = facts.input.logs.iter().flat_map(|log| &log.errors);
    for (pattern, errors) in all.filter(|(_, errors)| errors.level < Level::Fatal) {
        sums.entry(pattern).or_insert((0, &errors.first)).0 += errors.count;
    }
    let mut sums: Vec<_> = sums.into_iter().collect();
    let troubles = troubles(facts);
    let is_trouble = |pattern: &String| {
        let mut same = facts
            .input
            .logs
            .iter()
            .filter_map(|log| log.errors.get(pattern));
        same.any(|errors| {
            troubles
                .iter()
                .any(|trouble| std::ptr::eq(trouble.errors, errors))
        })
    };
    sums.sort_by_cached_key(|(pattern, (count, _))| Reverse((is_trouble(pattern), *count)));
    sums.into_iter()
        .take(ERRORS_MAX)
        .map(|(_, (count, first))| (count, first.to_string()))
        .collect()
}

/// Formats the diagnosis: the cause first, the evidence below, and what to do last.
impl Display for Diagnosis {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "DIAGNOSIS {}", self.conclusion)?;
        self.write_causes(f)?;
        member_table(&self.members, usize::MAX)
            .iter()
            .try_for_each(|row| writeln!(f, "{row}"))?;
        section(
            f,
            "confirmed",
            self.confirmed.iter().filter(|_| !self.has_fault()),
        )?;
        section(f, "not confirmed", &self.unconfirmed)?;
        section(f, "impact", &self.impact)?;
        if self.health == Health::Explained {
            section(f, "warning", &self.warnings)?;
            section(f, "planned work", &self.planned)?;
            section(f, "earlier", &self.earlier)?;
        }
        section(
            f,
            if self.has_fault() {
                "also seen"
            } else {
                "without impact"
            },
            &self.notes,
        )?;
        let is_open = matches!(
            self.health,
            Health::NoFault | Health::Undecided | Health::Unsupported
        );
        let is_quoted = |line: &String| {
            self.causes[0]
                .evidence
                .pro
                .iter()
                .any(|it| it.text.starts_with(line))
        };
        let fatal = self
            .last_fatal
            .iter()
            .filter(|line| is_open || self.has_fault() && !is_quoted(line));
        section(f, "last fatal line", fatal)?;
        let errors = self.errors.iter().filter(|_| is_open);
        let title = if self.health == Health::NoFault {
            "logged without impact"
        } else {
            "most frequent errors"
        };
        section(
            f,
            title,
            errors.map(|(count, line)| format!("{count:>5} ×  {line}")),
        )?;
        self.write_others(f)?;
        section(
            f,
            "measured",
            self.symptoms
                .iter()
                .map(|line| format!("{:14}  {}", line.what, line.text)),
        )?;
        section(f, "not seen", self.missing.iter().skip(is_open.into()))?;
        let span = (self.observed_us > 0).then(|| duration(self.observed_us));
        section(
            f,
            "observed",
            [span
                .iter()
                .chain(&self.read)
                .cloned()
                .collect::<Vec<_>>()
                .join(" · ")],
        )?;
        section(f, "collect next", self.missing.first().filter(|_| is_open))?;
        let Some(first) = self.named().next() else {
            return Ok(());
        };
        section(
            f,
            "example",
            first
                .cause
                .scenario
                .iter()
                .map(|scenario| format!("raftlab run {scenario}")),
        )?;
        let (last, next): (Vec<_>, Vec<_>) = first
            .plan
            .next
            .iter()
            .partition(|it| it.kind == StepKind::LastResort);
        if next.is_empty() {
            return Ok(());
        }
        writeln!(f, "next")?;
        first
            .plan
            .preface()
            .try_for_each(|line| writeln!(f, "  {line}"))?;
        if next
            .iter()
            .any(|step| step.loses.is_some() && step.command.is_some())
        {
            writeln!(
                f,
                "  Run one command at a time. If one fails, do not go on with the next."
            )?;
            if next
                .iter()
                .any(|step| step.kind == StepKind::Repair && step.command.is_none())
            {
                writeln!(
                    f,
                    "  Some steps have no command. Do each by hand before the command after it."
                )?;
            }
        }
        next.iter()
            .try_for_each(|step| writeln!(f, "  {}", step.lines(step.kind)))?;
        section(
            f,
            "if that is impossible",
            (1..).zip(last).map(|(number, step)| step.lines(number)),
        )
    }
}

impl Step {
    /// Formats the step after a label. What it loses comes before its command.
    pub(crate) fn lines(&self, label: impl Display) -> String {
        let loses = self
            .loses
            .iter()
            .map(|what| format!("\n          LOSES {what}."));
        let machine = self
            .on
            .iter()
            .map(|machine| format!("\n          On {machine}:"));
        let command = self
            .command
            .iter()
            .map(|command| format!("\n          $ {command}"));
        format!(
            "{:6}  {}{}",
            label.to_string(),
            self.text,
            loses.chain(machine).chain(command).collect::<String>()
        )
    }
}

/// Writes lines under a title, or nothing if there are none. Of too many, the last are written.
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
