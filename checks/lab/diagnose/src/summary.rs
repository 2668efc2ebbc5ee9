//! The short report: the verdict, its main evidence, the members and the advice, on one screen.

use std::fmt::Write as _;

use crate::diagnosis::Diagnosis;
use crate::evidence::Confidence;
use crate::members::Member;

impl Diagnosis {
    /// Formats the most important line of each part of the diagnosis. The lines are not wrapped.
    pub fn summary(&self) -> String {
        let cause = self.named().next().map(|first| first.cause);

        let mut lines = vec![format!("DIAGNOSIS {}", self.conclusion)];
        lines.extend(cause.map(|cause| format!("  {}", cause.title)));
        lines.extend(first_of("  for", &self.main_evidence()));
        lines.extend(member_table(&self.members));

        if self.has_fault() {
            lines.extend(first_of("impact", &self.impact));
        } else {
            lines.extend(
                self.confirmed
                    .iter()
                    .map(|check| format!("confirmed  {check}")),
            );
        }
        lines.extend(first_of("not confirmed", &self.unconfirmed));
        lines.push(format!("not examined  {}", self.unexamined.join(" · ")));

        if let Some(cause) = cause {
            lines.extend(first_of("warning", &self.warnings));
            lines.push(format!("next  {}", cause.advice));
            lines.push(format!("read  {}", cause.source));
        } else if let Some(missing) = self.missing.first().filter(|_| self.is_open()) {
            lines.push(format!("collect next  {missing}"));
        }

        lines.push("Add -v for all the evidence.".to_string());
        lines.join("\n") + "\n"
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

/// Formats the first of the items after a label, and says how many more there are.
fn first_of(label: &str, items: &[String]) -> Option<String> {
    let (first, others) = items.split_first()?;
    Some(match others.len() {
        0 => format!("{label}  {first}"),
        more => format!("{label}  {first} ({more} more with -v)"),
    })
}

/// Formats the members as the rows of a table, without the columns that are empty.
pub fn member_table(members: &[Member]) -> Vec<String> {
    if members.is_empty() {
        return Vec::new();
    }

    let is_listed = members.iter().any(|member| member.id.is_some());
    let rows: Vec<_> = members
        .iter()
        .map(|member| cells(member, is_listed))
        .collect();

    let mut lines = vec![String::new(); rows.len() + 1];
    for (column, heading) in ["MEMBER", "ADDRESS", "ROLE", "STATE"]
        .into_iter()
        .enumerate()
    {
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
        .collect()
}

/// Returns the cells of a member. `is_listed` is true if the cluster has listed its members.
fn cells(member: &Member, is_listed: bool) -> [String; 4] {
    let address = member
        .address
        .clone()
        .filter(|address| *address != member.name);
    let role = match member.role {
        _ if is_listed && member.id.is_none() => "no member".to_string(),
        _ if member.is_learner => "learner".to_string(),
        role => role.map(|role| role.to_string()).unwrap_or_default(),
    };

    [
        member.name.clone(),
        address.unwrap_or_default(),
        role,
        member.state.to_string(),
    ]
}
