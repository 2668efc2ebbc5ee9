//! Checks a folder of hand-ins, and writes a table and a CSV file.
//!
//! Each file is checked by a process of its own, with a time limit. So whatever a hostile file does, it affects only its
//! own row.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufReader, Seek};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use fs_err as fs;
use raftlab_cli::console::{Console, columns, wrap_words};
use raftlab_cli::{Common, WriteOut};
use raftlab_units::untrusted::printable;
use raftlab_units::{Failure, Verdict, exit};
use raftlab_web::hand_in::checklist::{Gap, TaskItem};
use raftlab_web::hand_in::grade::{self, Fingerprint, Grade, Part};
use raftlab_web::hand_in::review::Status;
use raftlab_web::{example, hand_in};
use rayon::prelude::*;

use super::check::{LIMITS, Outcome, Score, describe_choice, lines, list_gaps, one_line};

/// Time for the check of one file. A complete hand-in takes less than a second.
const DURATION_MAX: Duration = Duration::from_secs(15);

/// Time between two looks at whether a check has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(3);

/// Levels of subfolders that are searched. Learning platforms often make one for each learner.
const DEPTH_MAX: usize = 3;

/// Maximum number of other files that a remark names.
const NAMED_MAX: usize = 3;

/// The first columns of the CSV file. Three for each task follow.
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
struct Row {
    /// Path below the folder.
    file: String,
    outcome: Outcome,
    /// Remarks about parts that other files have, too.
    identical: Vec<String>,
}

/// Checks all hand-ins in `folder`, and returns the exit code. Wrong hand-ins are results, and not errors.
pub fn check(
    folder: &Path,
    required: &[String],
    csv: &Path,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    refuse_to_overwrite(csv)?;
    let mut files = Vec::new();
    find_files(folder, DEPTH_MAX, &mut files)?;
    files.retain(|file| !is_result(file));
    if files.is_empty() {
        return Err(Failure::data(format!(
            "{} contains no files",
            folder.display()
        )));
    }

    let done = AtomicUsize::new(0);
    let check_file = |file: &PathBuf| {
        let outcome = check_in_process(file, required)
            .unwrap_or_else(|failure| Outcome::Unreadable(failure.message));
        let count = done.fetch_add(1, Ordering::Relaxed) + 1;
        console.progress(|| format!("{count} of {} hand-ins", files.len()));
        Row {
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

    // Remove the old file first, in case it is a symbolic link.
    let _ = fs::remove_file(csv);
    fs::write(csv, csv_text(&rows))?;

    if common.write_out == WriteOut::Json {
        let outcomes: BTreeMap<_, _> = rows.iter().map(|row| (&row.file, &row.outcome)).collect();
        console.print(&format!("{}\n", serde_json::json!(outcomes)));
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
    Ok(exit::OK)
}

/// Returns an error if `csv` exists and is not the result of an earlier check.
fn refuse_to_overwrite(csv: &Path) -> Result<(), Failure> {
    if csv.exists() && !is_result(csv) {
        return Err(Failure::data(format!(
            "{} exists, and raftlab has not written it: name another file with --csv",
            csv.display()
        )));
    }
    Ok(())
}

/// Returns whether a file is the CSV file of a check.
fn is_result(file: &Path) -> bool {
    let is_csv = file.extension().is_some_and(|extension| extension == "csv");
    is_csv
        && super::read(file).is_ok_and(|text| text.lines().next() == csv_text(&[]).lines().next())
}

/// Adds to `files` everything in `folder` and its subfolders, in order, except hidden files. Symbolic links to folders
/// are not followed.
fn find_files(folder: &Path, depth: usize, files: &mut Vec<PathBuf>) -> Result<(), Failure> {
    let mut entries = fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);

    for entry in entries {
        if entry.file_name().to_string_lossy().starts_with('.') {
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

/// Runs `raftlab assignment --check` for one file.
fn check_in_process(file: &Path, required: &[String]) -> Result<Outcome, Failure> {
    if !fs::symlink_metadata(file)?.is_file() {
        return Err(Failure::data("this is not a regular file"));
    }

    // The output goes to a file, because a full pipe would block the process.
    let mut output = tempfile::tempfile()?;
    let mut child = Command::new(std::env::current_exe()?)
        .args(["assignment", "--check", "--write-out", "json", "--require"])
        .arg(required.join(","))
        .arg("--")
        .arg(file)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(Stdio::null())
        .spawn()?;

    let deadline = Instant::now() + DURATION_MAX;
    while child.try_wait()?.is_none() {
        if Instant::now() > deadline {
            child.kill()?;
            child.wait()?;
            let seconds = DURATION_MAX.as_secs();
            return Err(Failure::data(format!(
                "its check was stopped after {seconds} s"
            )));
        }
        std::thread::sleep(POLL_INTERVAL);
    }

    output.rewind()?;
    serde_json::from_reader(BufReader::new(output))
        .map_err(|_| Failure::data("its check failed: check it alone to see why"))
}

/// Adds a remark to each row that has a part in common with another row, or with the example.
fn point_out_copies(rows: &mut [Row]) -> Result<(), Failure> {
    let example = example::hand_in(example::NAME).map_err(super::data_error)?;
    let mut owners = BTreeMap::<Fingerprint, Vec<String>>::new();
    for fingerprint in grade::fingerprints(&example) {
        owners.insert(fingerprint, vec!["the example".into()]);
    }
    for row in rows.iter() {
        for fingerprint in row.grade().iter().flat_map(|grade| &grade.fingerprints) {
            owners
                .entry(fingerprint.clone())
                .or_default()
                .push(row.file.clone());
        }
    }

    for row in rows {
        let fingerprints = row
            .grade()
            .map(|grade| &grade.fingerprints[..])
            .unwrap_or_default();
        let shared = |part| {
            let of_part = fingerprints
                .iter()
                .filter(|fingerprint| fingerprint.part == part);
            let shared: Vec<_> = of_part
                .map(|fingerprint| &owners[fingerprint])
                .filter(|files| files.len() > 1)
                .collect();
            let others: BTreeSet<_> = shared
                .iter()
                .copied()
                .flatten()
                .filter(|file| **file != row.file)
                .collect();
            (!others.is_empty()).then(|| (shared.len(), listed(&others)))
        };

        let mut remarks = Vec::new();
        if let Some((count, others)) = shared(Part::Run) {
            remarks.push(format!(
                "{} identical to {others}",
                counted(count, "session")
            ));
        } else if let Some((_, others)) = shared(Part::AllActions) {
            remarks.push(format!("all actions timed as in {others}"));
        }
        if let Some((count, others)) = shared(Part::Explanation) {
            remarks.push(format!(
                "{} identical to {others}",
                counted(count, "explanation")
            ));
        }
        row.identical = remarks;
    }
    Ok(())
}

/// Lists the first few of some files.
fn listed(files: &BTreeSet<&String>) -> String {
    let named: Vec<_> = files
        .iter()
        .take(NAMED_MAX)
        .map(|file| file.as_str())
        .collect();
    match files.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

fn counted(count: usize, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

impl Row {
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
                        &task.behaviour
                    }
                    .as_str()
                })
                .collect();
            names.join(", ")
        };

        let mut remarks = Vec::new();
        if grade.difference_count > 0 {
            remarks.push(format!("changed: {}", lines(grade.difference_count)));
        }
        let mut omissions = grade.checklist.gaps();
        omissions.retain(Gap::is_omission);
        for (label, list) in [
            (
                "does not count",
                names(|task| matches!(task.status, Status::Rejected(_))),
            ),
            ("wrong guarantee", names(TaskItem::has_wrong_choice)),
            ("missing", list_gaps(&omissions)),
            (
                "right after a hint",
                names(|task| !task.rejected.is_empty() && !task.has_wrong_choice()),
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
fn table(rows: &[Row]) -> String {
    let cells = |row: &Row| {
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
            text += &format!("\n· {}", wrap_words(&line, 2));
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

fn totals(rows: &[Row]) -> String {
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
fn csv_text(rows: &[Row]) -> String {
    let tasks: Vec<_> = hand_in::tasks().map(|(name, _)| name).collect();
    let mut head = COLUMNS.map(String::from).to_vec();
    for task in &tasks {
        head.extend([
            (*task).into(),
            format!("{task} guarantee"),
            format!("{task} explanation"),
        ]);
    }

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

fn csv_record(row: &Row) -> Vec<String> {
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

    let tasks = row
        .grade()
        .into_iter()
        .flat_map(|grade| &grade.checklist.tasks);
    for task in tasks.filter(|task| task.is_of_course) {
        let status = match (&task.status, &task.recorded_on) {
            (Status::Shown, None) => "shown".into(),
            (Status::Shown, Some(system)) => format!("recorded on {system}"),
            (Status::Missing, _) => String::new(),
            (Status::Rejected(why), _) => format!("does not count: {why}"),
        };
        fields.extend([
            status,
            describe_choice(task).unwrap_or_default(),
            task.explanation.clone(),
        ]);
    }
    fields
}

/// Quotes a field, and keeps a spreadsheet from running it as a formula.
fn csv_field(text: &str) -> String {
    let mut text = printable(&one_line(text));
    if text.starts_with(['=', '+', '-', '@']) {
        text.insert(0, '\'');
    }
    format!("\"{}\"", text.replace('"', "\"\""))
}
