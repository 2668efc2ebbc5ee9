//! Grades a folder of hand-ins, and writes a table and a CSV file.
//!
//! Each file is checked by a process of its own, which [limits](super::limits) its memory and its time. So whatever a hostile
//! file does, it affects only its own row.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use fs_err as fs;
use raftlab_common::format::counted;
use raftlab_common::untrusted::printable;
use raftlab_common::{Failure, Verdict, exit, os};
use raftlab_course::hand_in::checklist::{Gap, TaskItem};
use raftlab_course::hand_in::grade::{self, Fingerprint, Grade, Part};
use raftlab_course::hand_in::review::Status;
use raftlab_course::{example, hand_in, puzzle};
use raftlab_terminal::console::{Console, columns, wrap_words};
use raftlab_terminal::{Common, WriteOut};
use rayon::prelude::*;
use serde::Serialize;

use super::one::{LIMITS, Outcome, Score, describe_choice, lines, list_gaps, one_line};
use crate::commands::assignment;

/// Levels of subfolders that are searched. Learning platforms often make one for each learner.
const DEPTH_MAX: usize = 8;

/// Maximum number of other files that a remark names.
const NAMED_MAX: usize = 3;

/// Learners who follow the hints and watch each action to its end act at the same times. So equal actions with different
/// seeds are pointed out only if few hand-ins have them, and if two of these agree in several sessions.
const RARE_OWNERS_MAX: usize = 4;
const RARE_SESSIONS_MIN: usize = 3;

/// Maximum length of a field in the CSV file, in characters.
const FIELD_MAX: usize = 1000;

/// The first columns of the CSV file. Three for each task follow, and then one for each puzzle.
const COLUMNS: [&str; 12] = [
    "file",
    "name",
    "verdict",
    "required",
    "shown",
    "right guarantees",
    "explained",
    "optional",
    "recorded",
    "changed lines",
    "identical",
    "remarks",
];

/// The result for one file.
#[derive(Serialize)]
struct GradedFile {
    /// Path below the folder.
    file: String,
    outcome: Outcome,
    /// Remarks about parts that other files have, too.
    identical: Vec<String>,
}

/// Checks all hand-ins in `folder`, and returns the exit code of the worst one.
pub fn grade(
    folder: &Path,
    required: &[String],
    csv: Option<&Path>,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    let mut files = Vec::new();
    find_files(folder, DEPTH_MAX, &mut files)?;
    files.retain(|file| !is_result(file));
    if files.is_empty() {
        return Err(Failure::data(format!(
            "{} contains no files",
            folder.display()
        )));
    }

    // Create the file before the work, so that a wrong name is reported at once.
    let csv = csv.map_or_else(|| unused_csv(folder), PathBuf::from);
    let mut csv_file = create_new(&csv)?;

    let done = AtomicUsize::new(0);
    let check_file = |file: &PathBuf| {
        let outcome = check_in_process(file, required)
            .unwrap_or_else(|failure| Outcome::Unreadable(failure.message));
        let count = done.fetch_add(1, Ordering::Relaxed) + 1;
        console.progress(|| format!("{count} of {} hand-ins", files.len()));
        GradedFile {
            file: file
                .strip_prefix(folder)
                .unwrap_or(file)
                .display()
                .to_string(),
            outcome,
            identical: Vec::new(),
        }
    };
    let mut rows: Vec<_> = files.par_iter().with_max_len(1).map(check_file).collect();
    point_out_copies(&mut rows)?;

    csv_file.write_all(csv_text(&rows).as_bytes())?;

    if common.write_out == WriteOut::Json {
        console.print(&format!("{}\n", serde_json::json!(rows)));
    } else {
        console.print(&format!(
            "{}\n{}\n",
            table(&rows),
            wrap_words(&totals(&rows), 0)
        ));
        console.print(&format!(
            "{}\ncsv     {}\n",
            wrap_words(LIMITS, 0),
            csv.display()
        ));
    }

    let worst = rows.iter().map(GradedFile::verdict).reduce(Verdict::worse);
    Ok(match worst {
        None | Some(Verdict::Error) => exit::DATA,
        Some(verdict) => verdict.exit(),
    })
}

/// Returns `grades.csv` in the folder, or else `grades-2.csv` and so on. A teacher may have added marks to an earlier one.
fn unused_csv(folder: &Path) -> PathBuf {
    let mut path = folder.join("grades.csv");
    let mut number = 1;
    while path.symlink_metadata().is_ok() {
        number += 1;
        path = folder.join(format!("grades-{number}.csv"));
    }
    path
}

fn create_new(csv: &Path) -> Result<fs::File, Failure> {
    if csv.exists() {
        return Err(Failure::data(format!(
            "{} already exists: name a new file with --csv",
            csv.display()
        )));
    }
    Ok(fs::File::create_new(csv)?)
}

/// Returns whether a file is named like the CSV file of a check.
fn is_result(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with("grades") && file.extension().is_some_and(|extension| extension == "csv")
}

/// Adds to `files` everything in `folder` and its subfolders, in order, except what operating systems hide there. Symbolic links to folders
/// are not followed.
fn find_files(folder: &Path, depth: usize, files: &mut Vec<PathBuf>) -> Result<(), Failure> {
    let mut entries = fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);

    for entry in entries {
        let name = entry.file_name();
        if name == ".git" || name == ".DS_Store" || name == "__MACOSX" {
            continue;
        }
        // A folder that is too deep or cannot be read is listed itself, so that it gets a row.
        let is_searched = depth > 0
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
            && find_files(&entry.path(), depth - 1, files).is_ok();
        if !is_searched {
            files.push(entry.path());
        }
    }
    Ok(())
}

/// Runs `raftlab grade` for one file.
fn check_in_process(file: &Path, required: &[String]) -> Result<Outcome, Failure> {
    if !fs::metadata(file)?.is_file() {
        return Err(Failure::data("this is not a regular file"));
    }

    let output = Command::new(os::this_program()?)
        .args(["grade", "--write-out", "json", "--require"])
        .arg(required.join(","))
        .arg("--")
        .arg(file)
        .output()?;
    serde_json::from_slice(&output.stdout)
        .map_err(|_| Failure::data("its check failed: check it alone to see why"))
}

/// Adds a remark to each row that has a part in common with another row, or with the example.
fn point_out_copies(rows: &mut [GradedFile]) -> Result<(), Failure> {
    let example = example::hand_in(example::NAME).map_err(assignment::data_error)?;

    // Hand-ins are told apart by their positions, because two names of files can look the same. The example is the last.
    let mut names: Vec<_> = rows.iter().map(|row| row.file.clone()).collect();
    names.push("raftlab's example".into());
    let of_row = |row: &GradedFile| {
        row.grade()
            .map(|grade| grade.fingerprints.clone())
            .unwrap_or_default()
    };
    let mut fingerprints: Vec<_> = rows.iter().map(of_row).collect();
    fingerprints.push(grade::fingerprints(&example));

    let mut owners = BTreeMap::<&Fingerprint, Vec<usize>>::new();
    for (position, own) in fingerprints.iter().enumerate() {
        for fingerprint in own {
            owners.entry(fingerprint).or_default().push(position);
        }
    }

    for (position, row) in rows.iter_mut().enumerate() {
        // For each hand-in with at least `count_min` such parts in common, `shared` counts them.
        let shared = |part, owners_max, count_min| {
            let mut counts = BTreeMap::<usize, usize>::new();
            for fingerprint in &fingerprints[position] {
                let owners = &owners[fingerprint];
                if fingerprint.part == part && owners.len() <= owners_max {
                    for other in owners.iter().filter(|other| **other != position) {
                        *counts.entry(*other).or_default() += 1;
                    }
                }
            }
            counts.retain(|_, count| *count >= count_min);
            let most = *counts.values().max()?;
            Some((
                most,
                listed(counts.keys().map(|other| names[*other].as_str())),
            ))
        };

        if let Some((count, others)) = shared(Part::Run, usize::MAX, 1) {
            row.identical.push(format!(
                "{} identical to {others}",
                counted(count, "session")
            ));
        } else if let Some((_, others)) = shared(Part::Seed, usize::MAX, 1) {
            row.identical
                .push(format!("the same name or seed as {others}"));
        } else if let Some((count, others)) =
            shared(Part::Actions, RARE_OWNERS_MAX, RARE_SESSIONS_MIN)
        {
            row.identical.push(format!(
                "{} with the same actions and times as {others}",
                counted(count, "session")
            ));
        }
        if let Some((count, others)) = shared(Part::Explanation, usize::MAX, 1) {
            row.identical.push(format!(
                "{} identical to {others}",
                counted(count, "explanation")
            ));
        }
    }
    Ok(())
}

/// Lists the first few of some files.
fn listed<'a>(mut files: impl Iterator<Item = &'a str>) -> String {
    let named: Vec<_> = files.by_ref().take(NAMED_MAX).collect();
    match files.count() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

impl GradedFile {
    fn grade(&self) -> Option<&Grade> {
        match &self.outcome {
            Outcome::Checked { grade, .. } => Some(grade),
            Outcome::Unreadable(_) => None,
        }
    }

    fn verdict(&self) -> Verdict {
        match self.outcome {
            Outcome::Checked { verdict, .. } => verdict,
            Outcome::Unreadable(_) => Verdict::Error,
        }
    }

    fn name(&self) -> &str {
        self.grade().map_or("", |grade| &grade.checklist.name)
    }

    /// Returns what is wrong with the hand-in, the gravest first.
    fn remarks(&self) -> Vec<String> {
        let grade = match &self.outcome {
            Outcome::Checked { grade, .. } => grade,
            Outcome::Unreadable(why) => return vec![why.clone()],
        };
        let names = |is_listed: fn(&TaskItem) -> bool| {
            let tasks = grade.checklist.tasks.iter().filter(|task| is_listed(task));
            let names: Vec<_> = tasks
                .map(|task| {
                    if task.is_of_course {
                        &task.lesson
                    } else {
                        "another lesson"
                    }
                })
                .collect();
            names.join(", ")
        };

        let mut remarks = Vec::new();
        if grade.difference_count > 0 {
            remarks.push(format!("changed: {}", lines(grade.difference_count)));
        }
        if grade.verdict() == Verdict::Unexpected && grade.version != env!("CARGO_PKG_VERSION") {
            remarks.push(format!(
                "check it with raftlab {}, which has made it",
                grade.version
            ));
        }
        let puzzles = grade.rejected_puzzles();
        let rejected: Vec<_> = puzzles.map(|puzzle| puzzle.name.as_str()).collect();
        let mut omissions = grade.checklist.gaps();
        omissions.retain(Gap::is_omission);
        for (label, list) in [
            ("does not count", names(|task| task.status.is_rejected())),
            ("rejected answer", rejected.join(", ")),
            ("wrong guarantee", names(TaskItem::has_wrong_choice)),
            ("repeated explanation", names(|task| task.is_repeated)),
            ("missing", list_gaps(&omissions)),
            (
                "only ran our script",
                names(|task| task.is_scripted == Some(true)),
            ),
            (
                "recorded, not replayed",
                names(|task| task.status == Status::Shown && task.recorded_on.is_some()),
            ),
        ] {
            if !list.is_empty() {
                remarks.push(format!("{label}: {list}"));
            }
        }
        remarks
    }
}

/// Returns a line for each file, with its remarks below it.
fn table(rows: &[GradedFile]) -> String {
    let cells = |row: &GradedFile| {
        let mut cells = vec![
            shortened(&row.file, 24),
            shortened(row.name(), 18),
            row.verdict().to_string(),
        ];
        if let Some(grade) = row.grade() {
            let score = Score::of(&grade.checklist);
            cells.push(format!("{} of {}", score.shown, score.required));
            cells.extend([score.mapped, score.optional].map(|count| count.to_string()));
        }
        cells
    };
    let head = ["file", "name", "verdict", "shown", "right", "extra"]
        .map(String::from)
        .to_vec();
    let mut text = columns([head].into_iter().chain(rows.iter().map(cells)));

    for row in rows {
        let remarks = [row.remarks(), row.identical.clone()].concat();
        if !remarks.is_empty() {
            let line = one_line(&format!("{}: {}", row.file, remarks.join("; ")));
            text += "\n· ";
            text += &wrap_words(&line, 2);
        }
    }
    text + "\n"
}

/// Returns the beginning of a text, in one line.
fn shortened(text: &str, length: usize) -> String {
    let text = printable(&one_line(text));
    if text.chars().count() <= length {
        return text;
    }
    text.chars().take(length - 1).chain(['…']).collect()
}

fn totals(rows: &[GradedFile]) -> String {
    let mut parts = Vec::new();
    for (verdict, words) in [
        (Verdict::Verified, "complete"),
        (Verdict::Incomplete, "incomplete"),
        (Verdict::Unexpected, "with false claims"),
        (Verdict::Error, "unreadable"),
    ] {
        let count = rows.iter().filter(|row| row.verdict() == verdict).count();
        if count > 0 {
            parts.push(format!("{count} {words}"));
        }
    }
    let with_copies = rows.iter().filter(|row| !row.identical.is_empty()).count();
    format!(
        "{}: {}. With identical parts: {with_copies}.",
        counted(rows.len(), "file"),
        parts.join(", ")
    )
}

/// Returns the text of the CSV file (RFC 4180).
fn csv_text(rows: &[GradedFile]) -> String {
    let tasks: Vec<_> = hand_in::tasks().map(|(name, _)| name).collect();
    let mut head = COLUMNS.map(String::from).to_vec();
    for task in &tasks {
        head.extend([
            (*task).into(),
            format!("{task} guarantee"),
            format!("{task} explanation"),
        ]);
    }
    head.extend(puzzle::all().into_iter().map(|puzzle| puzzle.name));

    // The byte order mark tells spreadsheets that the file is UTF-8.
    let mut text = String::from('\u{feff}');
    let width = head.len();
    for mut record in [head].into_iter().chain(rows.iter().map(csv_record)) {
        record.resize(width, String::new());
        let fields: Vec<_> = record.iter().map(|field| csv_field(field)).collect();
        text += &fields.join(",");
        text += "\r\n";
    }
    text
}

fn csv_record(row: &GradedFile) -> Vec<String> {
    let mut fields = vec![
        row.file.clone(),
        row.name().into(),
        row.verdict().to_string(),
    ];
    match row.grade() {
        Some(grade) => {
            let score = Score::of(&grade.checklist);
            let counts = [
                score.required,
                score.shown,
                score.mapped,
                score.explained,
                score.optional,
                score.recorded,
                grade.difference_count,
            ];
            fields.extend(counts.map(|count| count.to_string()));
        }
        None => fields.resize(COLUMNS.len() - 2, String::new()),
    }
    fields.extend([row.identical.join("; "), row.remarks().join("; ")]);

    let Some(Grade { checklist, .. }) = row.grade() else {
        return fields;
    };
    for task in checklist.tasks.iter().filter(|task| task.is_of_course) {
        let status = match (&task.status, &task.recorded_on) {
            (Status::Shown, None) => "shown".into(),
            (Status::Shown, Some(system)) => format!("recorded on {system}: {}", task.actor()),
            (Status::Missing, _) => String::new(),
            (Status::Rejected(why), _) => format!("does not count: {why}"),
        };
        fields.extend([
            status,
            describe_choice(task).unwrap_or_default(),
            task.explanation.clone(),
        ]);
    }
    for puzzle in &checklist.puzzles {
        fields.push(match &puzzle.status {
            Status::Rejected(why) => format!("does not count: {why}"),
            Status::Shown | Status::Missing => puzzle.evidence.clone(),
        });
    }
    fields
}

/// Quotes a field, and keeps a spreadsheet from running it as a formula.
fn csv_field(text: &str) -> String {
    // Where the comma is the decimal mark, spreadsheets split at semicolons, so a formula could begin after any of them.
    let text = shortened(text, FIELD_MAX);
    let parts: Vec<_> = text
        .split(';')
        .map(|part| {
            let is_formula = part
                .trim_start_matches([' ', '"'])
                .starts_with(['=', '+', '-', '@']);
            if is_formula {
                format!("'{part}")
            } else {
                part.into()
            }
        })
        .collect();
    format!("\"{}\"", parts.join(";").replace('"', "\"\""))
}
