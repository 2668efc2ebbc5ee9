//! The short report: the verdict, the members and the first action, in 20 lines.
//!
//! Each part gets its rows in the order of importance, and the parts are then printed in the order of reading.

use std::fmt::Write as _;

use crate::cluster::{Member, MemberState};
use crate::diagnosis::{Diagnosis, Health};
use crate::evidence::Confidence;
use crate::input::live::client::authority;
use crate::repair::{Plan, StepKind};
use crate::secrets::{hide, shorten};

/// Number of rows of the terminal that the short report may take.
const ROWS_MAX: usize = 20;

/// Number of members that the short report lists. Those with a problem come first.
const MEMBERS_MAX: usize = 5;

/// Number of warnings that the short report lists if there is no fault.
const WARNINGS_MAX: usize = 4;

/// Number of columns of a name in the table of members.
const NAME_WIDTH_MAX: usize = 21;

/// A terminal's width, and the way to fit text into it.
#[derive(Clone, Copy, Debug)]
pub struct Page {
    /// Number of columns.
    pub width: usize,
    /// Wraps one line to that width.
    pub fit: fn(&str) -> String,
}

/// The rows that are still free.
struct Budget {
    page: Page,
    rows: usize,
}

impl Page {
    /// Wraps all lines but the commands. The terminal wraps those without a line break, so that they can be pasted.
    fn lay_out(self, text: &str) -> String {
        let fit = |line: &str| {
            if line.trim_start().starts_with("$ ") {
                line.to_string()
            } else {
                (self.fit)(line)
            }
        };
        text.lines().map(|line| fit(line) + "\n").collect()
    }

    fn count_rows(self, text: &str) -> usize {
        text.lines()
            .map(|line| line.chars().count().div_ceil(self.width.max(1)).max(1))
            .sum()
    }
}

impl Budget {
    /// Returns the text as it is printed, if all of it fits.
    fn take(&mut self, text: &str) -> Option<String> {
        let text = self.page.lay_out(text);
        self.rows = self.rows.checked_sub(self.page.count_rows(&text))?;
        Some(text)
    }

    /// Returns a line in at most this many rows, without its middle if necessary. It is empty if no row is free.
    fn take_shortened(&mut self, line: &str, rows_max: usize) -> String {
        let page = self.page;
        let rows_max = rows_max.min(self.rows);
        let lengths = (page.width / 2..=page.width * rows_max).rev().step_by(8);
        let mut versions = lengths.map(|bytes| shorten(line, bytes));
        let fitting = versions.find(|version| page.count_rows(&page.lay_out(version)) <= rows_max);
        fitting
            .and_then(|version| self.take(&version))
            .unwrap_or_default()
    }

    /// Returns the first `count_max` items, each after a label and in at most `rows_max` rows. The last one says how many
    /// more there are.
    fn take_list(
        &mut self,
        label: &str,
        items: &[String],
        count_max: usize,
        rows_max: usize,
    ) -> String {
        let left_out = items.len().saturating_sub(count_max);
        let mut text = String::new();
        for (index, item) in items.iter().enumerate().take(count_max) {
            let line = if index + 1 == count_max && left_out > 0 {
                format!("{label}  {item} ({left_out} more with -v)")
            } else {
                format!("{label}  {item}")
            };
            text += &self.take_shortened(&line, rows_max);
        }
        text
    }
}

impl Diagnosis {
    /// Formats all of the diagnosis for a terminal.
    pub fn report(&self, page: Page) -> String {
        page.lay_out(&self.to_string())
    }

    /// Formats the verdict, the members and the first action, in at most 20 rows of a terminal.
    pub fn summary(&self, page: Page) -> String {
        let first = self.named().next();

        // The last row points to the rest.
        let mut budget = Budget {
            page,
            rows: ROWS_MAX - 1,
        };
        let conclusion = hide(&self.conclude(&[]), &[]);
        let verdict = budget.take_shortened(&format!("DIAGNOSIS {conclusion}"), 3);
        let table = member_table(&self.members, MEMBERS_MAX).join("\n");
        let members = budget.take(&table).unwrap_or_default();

        // Each warning is shortened separately. If they were joined first, cutting out the middle could leave one
        // warning with the date of another.
        let warnings = if self.has_fault() {
            budget.take_list("warning", &self.warnings, 1, 2)
        } else {
            budget.take_list("warning", &self.warnings, WARNINGS_MAX, 3)
        };

        // The checks that could not be made limit what the verdict means, so they get their rows first, unless there is
        // a cause to act on.
        let mut action = Action::default();
        let mut title = String::new();
        let mut limits = String::new();
        if let Some(first) = first {
            action = first_action(&first.plan, &mut budget);
            title = budget.take_shortened(&format!("  {}", first.cause.title), 2);
        } else {
            limits = budget.take_list("not confirmed", &self.unconfirmed, 2, 3);
        }
        let evidence = budget.take_list("  for", &self.main_evidence(), 1, 2);
        if first.is_some() {
            limits = budget.take_list("not confirmed", &self.unconfirmed, 1, 2);
        }

        let is_open = first.is_none() && self.health != Health::Healthy;
        let clues = if is_open {
            self.clues(&mut budget)
        } else {
            String::new()
        };
        let findings = if self.has_fault() {
            budget.take_list("impact", &self.impact, 1, 2)
        } else {
            budget.take_list("confirmed", &self.confirmed, 3, 2)
        };

        let rest = match first.map_or(0, |cause| cause.plan.next.len() - action.steps) {
            0 => "Add -v for all the evidence.\n".to_string(),
            1 => "Add -v for one more step, and all the evidence.\n".to_string(),
            steps => format!("Add -v for {steps} more steps, and all the evidence.\n"),
        };
        [
            verdict,
            title,
            evidence,
            members,
            findings,
            warnings,
            limits,
            clues,
            action.text,
            rest,
        ]
        .concat()
    }

    /// Formats what may lead a person to the cause if none is named: lines of the logs, and the data to collect next.
    fn clues(&self, budget: &mut Budget) -> String {
        let most_helpful = &self.missing[..self.missing.len().min(1)];
        let collect_next = budget.take_list("collect next", most_helpful, 1, 2);

        let lines: Vec<String> = self
            .errors
            .iter()
            .map(|(count, line)| format!("{count} × {line}"))
            .collect();
        let count_max = if self.health == Health::NoFault { 0 } else { 2 };
        let errors = budget.take_list("errors", &lines, count_max, 2);

        let fatal = budget.take_list("last fatal line", self.last_fatal.as_slice(), 1, 2);
        [fatal, errors, collect_next].concat()
    }

    /// Returns the evidence for the first cause, if it is at least possible. The strongest comes first.
    fn main_evidence(&self) -> Vec<String> {
        let Some(cause) = self.with_confidence(Confidence::Possible).next() else {
            return Vec::new();
        };
        let mut signs: Vec<_> = cause.evidence.pro.iter().collect();
        signs.sort_by_key(|sign| -sign.weight);

        // The verdict does not mention a cause that is only possible, so its name is put before its evidence.
        let name = if cause.is_named() {
            String::new()
        } else {
            format!("{cause}: ")
        };
        signs
            .iter()
            .map(|sign| format!("{name}{}", sign.text))
            .collect()
    }
}

/// The start of a plan, as the short report prints it.
#[derive(Default)]
struct Action {
    text: String,
    /// Number of the plan's steps in the text.
    steps: usize,
}

/// Formats whether the repair is safe, and its steps up to the first command.
fn first_action(plan: &Plan, budget: &mut Budget) -> Action {
    if plan.next.is_empty() {
        return Action::default();
    }
    let Some(mut text) = budget.take("next") else {
        return Action::default();
    };
    if let Some(safety) = &plan.safety {
        text += &budget.take_shortened(&format!("  {safety}"), 3);
    }

    // Stop at the first step that does not fit, instead of skipping it, because a later step may rely on it.
    let mut shown = Vec::new();
    let steps = plan
        .next
        .iter()
        .filter(|step| step.kind != StepKind::LastResort);
    for step in steps.take(2) {
        let Some(lines) = budget.take(&format!("  {}", step.lines(step.kind))) else {
            break;
        };
        shown.push(lines);
        if step.command.is_some() {
            break;
        }
    }

    // The hints are printed before the steps, but get only the rows that those leave.
    for hint in &plan.hints {
        text += &budget.take(&format!("  {hint}")).unwrap_or_default();
    }
    Action {
        text: text + &shown.concat(),
        steps: shown.len(),
    }
}

/// Formats the members as the rows of a table, without the columns that are empty.
pub fn member_table(members: &[Member], count_max: usize) -> Vec<String> {
    // If not all fit, prefer those with a problem, and then the leader.
    let mut shown: Vec<&Member> = members.iter().collect();
    if members.len() > count_max {
        shown.sort_by_key(|member| {
            let is_fine = member.state == MemberState::Up && member.has_good_data != Some(false);
            (is_fine, !member.leads())
        });
        shown.truncate(count_max - 1);
    }

    let is_listed = members.iter().any(|member| member.id.is_some());
    let revisions = || {
        members
            .iter()
            .filter_map(|member| member.digest?.last_revision)
    };
    let shows_revision = revisions().min() != revisions().max();
    let rows: Vec<[String; 5]> = shown
        .iter()
        .map(|member| cells(member, is_listed, shows_revision))
        .collect();

    let mut lines = aligned(["MEMBER", "ADDRESS", "ROLE", "STATE", "DATA"], &rows);
    if shown.len() < members.len() {
        lines.push(format!("  and {} more", members.len() - shown.len()));
    }
    lines
}

/// Aligns the cells of a table under their headings. Empty columns and rows are left out.
fn aligned(headings: [&str; 5], rows: &[[String; 5]]) -> Vec<String> {
    let mut lines = vec![String::new(); rows.len() + 1];
    for (column, heading) in headings.into_iter().enumerate() {
        let cells = || rows.iter().map(|row| row[column].as_str());
        let widest = cells().map(|cell| cell.chars().count()).max().unwrap_or(0);
        if widest == 0 {
            continue;
        }

        let width = widest.max(heading.len());
        for (line, cell) in lines.iter_mut().zip([heading].into_iter().chain(cells())) {
            let _ = write!(line, "  {cell:width$}");
        }
    }
    lines
        .iter()
        .map(|line| line.trim_end().to_string())
        .filter(|line| !line.is_empty())
        .collect()
}

fn cells(member: &Member, is_listed: bool, shows_revision: bool) -> [String; 5] {
    let address = member
        .url
        .as_deref()
        .map(authority)
        .filter(|address| *address != member.name);
    let role = match member.role {
        _ if is_listed && member.id.is_none() => "no member".to_string(),
        _ if member.is_learner => "learner".to_string(),
        role => role.map(|role| role.to_string()).unwrap_or_default(),
    };

    let revision = member
        .digest
        .and_then(|digest| digest.last_revision)
        .filter(|_| shows_revision);
    let data = match (member.digest, member.has_good_data, revision) {
        (None, ..) => String::new(),
        (_, Some(true), None) => "good".to_string(),
        (_, Some(true), Some(revision)) => format!("good, rev. {revision}"),
        (_, Some(false), None) => "DIFFERS".to_string(),
        (_, Some(false), Some(revision)) => format!("DIFFERS, rev. {revision}"),
        (_, None, Some(revision)) => format!("revision {revision}"),
        (Some(digest), None, None) => digest
            .hash
            .map_or("differs".into(), |hash| format!("hash {hash}")),
    };

    [
        clipped(&member.name),
        clipped(address.unwrap_or_default()),
        role,
        member.state.to_string(),
        data,
    ]
}

/// Leaves out the middle of a long name: names of one cluster differ at their start or at their end.
fn clipped(name: &str) -> String {
    let letters: Vec<char> = name.chars().collect();
    if letters.len() <= NAME_WIDTH_MAX {
        return name.to_string();
    }
    let head = &letters[..NAME_WIDTH_MAX / 2];
    let tail = &letters[letters.len() + 1 - NAME_WIDTH_MAX / 2..];
    head.iter().chain(&['…']).chain(tail).collect()
}
