//! The file of a hand-in: one page of write-up, followed by the evidence.
//!
//! The same hand-in always gives the same text, on every platform, because a [check](super::grade) compares it line by
//! line. Each row of a table is one line, so that a difference can be quoted.

use std::cmp::Reverse;
use std::fmt::Write as _;
use std::iter::zip;

use raftlab_common::format::{float, grouped, seconds};
use raftlab_judge::journals::Commit;
use raftlab_viewer::{escape, fill};

use super::checklist::{Checklist, TaskItem};
use super::growth::Growth;
use super::invariants::{self, Finding, Invariant};
use super::review::{Evidence, Review, Status, Task};
use super::{BYTES_MAX, GROWTH, HandIn, REQUIRED, Source, pictures};
use crate::Refused;
use crate::guarantee::Guarantee;

/// Start of the element with the [`HandIn`].
const DATA: &str = "<script type=\"application/json\" id=\"hand-in\">";

/// Sizes of type for the printed write-up, in points, from which the largest that fits is chosen.
const TYPE_SIZES: [f64; 8] = [10.0, 9.5, 9.0, 8.5, 8.0, 7.5, 7.0, 6.4];

/// Height of the smaller of the usual pages, Letter, without its margins, in points.
const PAGE_HEIGHT: f64 = 700.0;

/// Widths of the three columns of the write-up on the narrower of the usual pages, A4, in points.
const COLUMN_WIDTHS: [f64; 3] = [122.0, 90.0, 278.0];

/// Maximum number of rows in a table of commits or of applied entries. It shows the last ones.
const TABLE_ROWS_MAX: usize = 10;

/// Number of runs that have charts. More would have to be too small to tell their lines apart.
const CHARTED_RUNS: usize = 2;

/// A task as it is printed: one that is required or has a solution.
struct PrintedTask<'a> {
    /// Letter by which the evidence refers to the write-up. A number would be taken for that of a lesson.
    letter: char,
    task: &'a Task<'a>,
    item: &'a TaskItem,
}

/// Returns the hand-in that the text of a file contains, whatever was changed around it.
///
/// # Errors
///
/// If the text is too long, contains no hand-in, or contains a damaged one.
pub fn read(text: &str) -> Result<HandIn, Refused> {
    if text.len() > BYTES_MAX {
        return Err(Refused::new(format!(
            "the file has more than {} MB",
            BYTES_MAX >> 20
        )));
    }
    let Some((_, rest)) = text.split_once(DATA) else {
        return Err(Refused::new(
            "this is not a file that “Save the hand-in” in the course has made",
        ));
    };
    let Some((json, _)) = rest.split_once("</script>") else {
        return Err(Refused::new("the end of the file is cut off"));
    };

    // The parser's own message would quote the file, which may be hostile.
    let hand_in: HandIn = serde_json::from_str(json).map_err(|error| {
        Refused::new(format!(
            "the sessions in the file are damaged, at character {}",
            error.column()
        ))
    })?;
    hand_in.validate()?;

    // The course keeps solved levels without a name, but a file needs one.
    if super::is_blank(&hand_in.name) {
        return Err(Refused::new("the name is missing"));
    }
    Ok(hand_in)
}

/// Returns the text of the file.
#[expect(
    clippy::missing_panics_doc,
    reason = "plain data can always be serialized"
)]
pub fn write(review: &Review<'_>) -> String {
    let hand_in = review.hand_in;
    let checklist = Checklist::of(review, &REQUIRED.map(String::from));
    let rows = rows(review, &checklist);

    // Escape `<`, so that no text of the learner can end the element.
    let json = serde_json::to_string(hand_in).expect("plain data is JSON");
    let data = format!("{DATA}{}</script>", json.replace('<', "\\u003c"));

    let parts = [
        ("{{name}}", escape(&hand_in.name)),
        ("{{version}}", escape(&hand_in.version)),
        ("{{type-size}}", type_size(&rows).to_string()),
        ("{{bars}}", crate::experiment::STYLE.into()),
        ("{{summary}}", summary(&checklist)),
        ("{{write-up}}", rows.iter().map(write_up_row).collect()),
        ("{{guarantees}}", Guarantee::ALL.map(definition).concat()),
        ("{{missing}}", missing(&checklist)),
        ("{{behaviours}}", behaviours(&rows)),
        ("{{invariants}}", invariants(&rows)),
        ("{{growth}}", growth(&rows)),
        ("{{further}}", further_tasks(&rows)),
        ("{{puzzles}}", puzzles(&checklist)),
        ("{{data}}", data),
    ];
    fill(include_str!("../page/hand-in.html"), &parts)
}

/// Returns the tasks that are printed: first those of the assignment, and then the optional ones.
fn rows<'a>(review: &'a Review<'a>, checklist: &'a Checklist) -> Vec<PrintedTask<'a>> {
    let mut printed: Vec<_> = zip(&review.tasks, &checklist.tasks)
        .filter(|(task, item)| item.is_required || task.solution.is_some())
        .collect();
    printed.sort_by_key(|(task, _)| !is_basic(task));

    let lettered = zip('A'.., printed);
    lettered
        .map(|(letter, (task, item))| PrintedTask { letter, task, item })
        .collect()
}

fn is_basic(task: &Task<'_>) -> bool {
    task.name.is_some_and(|name| REQUIRED.contains(&name))
}

impl<'a> PrintedTask<'a> {
    fn evidence(&self) -> Option<&'a Evidence<'a>> {
        self.task.evidence.as_ref()
    }

    fn title(&self) -> String {
        let origin = if self.item.is_of_course {
            ""
        } else {
            " (not of the course)"
        };
        format!("{}. {}{origin}", self.letter, escape(&self.item.behaviour))
    }
}

/// Returns the rows whose behaviours are shown, each with its evidence.
fn shown<'a>(
    rows: &'a [PrintedTask<'a>],
) -> impl Iterator<Item = (&'a PrintedTask<'a>, &'a Evidence<'a>)> {
    rows.iter().filter_map(|row| Some((row, row.evidence()?)))
}

// The write-up

fn summary(checklist: &Checklist) -> String {
    let shown = checklist
        .tasks
        .iter()
        .filter(|task| task.is_of_course && task.status == Status::Shown);
    let basic = shown.clone().filter(|task| task.is_required).count();
    let solved = checklist
        .puzzles
        .iter()
        .filter(|puzzle| puzzle.status == Status::Shown);
    let optional = shown.count() - basic + solved.count();

    let mut text = format!(
        "This hand-in shows {basic} of the {} behaviours of the assignment",
        REQUIRED.len()
    );
    if optional > 0 {
        let _ = write!(text, ", and {optional} of its optional parts");
    }
    text + ". The evidence follows on the next pages."
}

/// Returns the largest size of type, in points, at which the write-up is estimated to fit on one page.
fn type_size(rows: &[PrintedTask<'_>]) -> f64 {
    let height = |size: f64| {
        // The heading and the meanings of the guarantees are as high as 16 lines.
        let mut lines = 16.0;
        for row in rows {
            let choice_length = 30;
            let lengths = [
                row.title().chars().count() + 15,
                choice_length,
                row.item.explanation.chars().count(),
            ];
            // A character is about half as wide as it is high.
            let cell_lines = zip(lengths, COLUMN_WIDTHS)
                .map(|(length, width)| (float(length as u64) * 0.5 * size / width).ceil());
            lines += cell_lines.fold(1.0, f64::max) + 0.6;
        }
        lines * 1.2 * size
    };

    let [.., smallest] = TYPE_SIZES;
    let mut sizes = TYPE_SIZES.into_iter();
    sizes
        .find(|size| height(*size) <= PAGE_HEIGHT)
        .unwrap_or(smallest)
}

fn write_up_row(row: &PrintedTask<'_>) -> String {
    let item = row.item;
    let mut title = row.title();
    if item.status != Status::Shown {
        return format!("<tr><td>{title}<td colspan=\"2\" class=\"missing\">Not shown\n");
    }

    if item.recorded_on.is_some() {
        title += " <small>(recorded)</small>";
    }

    let choice = match item.guarantee {
        None => "<span class=\"missing\">None chosen</span>".into(),
        Some(wrong) if item.has_wrong_choice() => {
            format!(
                "{} <span class=\"missing\">✗ does not fit</span>",
                wrong.name()
            )
        }
        Some(right) => right.name().to_string(),
    };

    let explanation = if item.is_repeated {
        let text = escape(item.explanation.trim());
        format!("{text} <span class=\"missing\">✗ repeated</span>")
    } else if item.is_explained() {
        escape(item.explanation.trim())
    } else {
        "<span class=\"missing\">Not explained</span>".into()
    };
    format!("<tr><td>{title}<td>{choice}<td>{explanation}\n")
}

fn definition(guarantee: Guarantee) -> String {
    format!("<dt>{}<dd>{}\n", guarantee.name(), guarantee.meaning())
}

/// Lists the unused guarantees, and the missing evidence for invariants. The table of the write-up shows all other gaps.
fn missing(checklist: &Checklist) -> String {
    let mut html = String::new();
    for guarantee in checklist.unused() {
        let name = guarantee.name();
        let _ = writeln!(
            html,
            "<p class=\"missing\">Missing: a behaviour that is explained by {name}.</p>"
        );
    }
    for invariant in checklist
        .invariants
        .iter()
        .filter(|invariant| invariant.runs == 0)
    {
        let statement = escape(&invariant.statement);
        let _ = writeln!(
            html,
            "<p class=\"missing\">Missing: evidence for “{statement}”.</p>"
        );
    }
    html
}

// The evidence for behaviours

fn behaviours(rows: &[PrintedTask<'_>]) -> String {
    let section = |row: &PrintedTask<'_>| {
        if row.task.name == Some(GROWTH) {
            format!(
                "<h3>{}</h3>\n<p class=\"origin\">See Part 3.</p>\n",
                row.title()
            )
        } else {
            recording(row)
        }
    };
    rows.iter()
        .filter(|row| is_basic(row.task))
        .map(section)
        .collect()
}

fn further_tasks(rows: &[PrintedTask<'_>]) -> String {
    let recordings: String = rows
        .iter()
        .filter(|row| !is_basic(row.task))
        .map(recording)
        .collect();
    if recordings.is_empty() {
        return String::new();
    }
    format!("<h2>Optional parts</h2>\n{recordings}")
}

fn puzzles(checklist: &Checklist) -> String {
    let mut rows = String::new();
    for puzzle in &checklist.puzzles {
        let result = match &puzzle.status {
            Status::Missing => continue,
            Status::Shown => format!("<td>✓ {}", escape(&puzzle.evidence)),
            Status::Rejected(why) => format!("<td class=\"missing\">✗ {}", escape(why)),
        };
        let title = escape(&puzzle.title);
        let _ = writeln!(rows, "<tr><td>{}<td>{title}{result}", puzzle.name);
    }
    if rows.is_empty() {
        return rows;
    }
    format!("<h2>Puzzles</h2>\n<table class=\"facts\">\n{rows}</table>\n")
}

/// Returns the section about one run: where it comes from, and the logs at the moment of each goal.
fn recording(row: &PrintedTask<'_>) -> String {
    let mut html = format!("<section>\n<h3>{}</h3>\n", row.title());
    let Some(evidence) = row.evidence() else {
        let why = match &row.item.status {
            Status::Rejected(why) => format!("The run does not count: {}.", escape(why)),
            Status::Missing | Status::Shown => "No run was handed in.".into(),
        };
        return format!("{html}<p class=\"missing\">{why}</p>\n</section>\n");
    };

    html += &origin(row);
    let observed = &evidence.observed;
    let figure = |caption: &str, position| {
        let logs = pictures::logs(observed, position);
        format!("<figure>\n<figcaption>{caption}</figcaption>\n{logs}</figure>\n")
    };

    if let Some(results) = &evidence.results {
        html += &results.charts;
        let _ = writeln!(html, "<p>{}.</p>", evidence.lines().join(". "));
    } else if let Some(system) = &observed.system {
        // The disks of another system tell what was written, but not when. Only the final logs are exact.
        for line in evidence.lines() {
            let _ = writeln!(html, "<p>{}</p>", escape(&line));
        }
        let caption = format!(
            "<span class=\"missing\">Missing: the logs at those moments,</span> because {} does not record when it \
             writes. At the end of the run, they were:",
            escape(system)
        );
        html += &figure(&caption, observed.stream.events.len() - 1);
    } else {
        html += "<div class=\"moments\">\n";
        for (position, line) in evidence.moments() {
            // A command such as “x = 3” stays on one line.
            let caption = escape(&line).replace(" = ", "\u{a0}=\u{a0}");
            html += &figure(&caption, position);
        }
        html += "</div>\n";
    }
    html += &pictures::glossary(&html);
    html + "</section>\n"
}

/// Returns a paragraph about where a recorded run comes from. A session has none.
fn origin(row: &PrintedTask<'_>) -> String {
    match (
        row.task.solution.map(|solution| &solution.run),
        &row.item.recorded_on,
    ) {
        (Some(Source::Recorded(recording)), Some(system)) => format!(
            "<p class=\"origin\"><b>Recorded, not replayed.</b> From {}: <code>{}</code></p>\n",
            escape(system),
            escape(&recording.command)
        ),
        _ => String::new(),
    }
}

// The evidence for the invariants

fn invariants(rows: &[PrintedTask<'_>]) -> String {
    if shown(rows).next().is_none() {
        return "<p class=\"missing\">No run was handed in.</p>\n".into();
    }
    [
        findings_table(rows),
        charts(rows),
        commits_table(rows),
        applied_table(rows),
    ]
    .concat()
}

fn findings_table(rows: &[PrintedTask<'_>]) -> String {
    let mut html = String::from("<section>\n<table class=\"facts\">\n<tr><th>Run");
    for invariant in Invariant::ALL {
        let _ = write!(html, "<th>{}", invariant.statement());
    }
    for (row, evidence) in shown(rows) {
        let _ = write!(html, "\n<tr><td>{}", row.title());
        for finding in &evidence.findings {
            let _ = match finding {
                Finding::Holds(what) => write!(html, "<td>✓ {}", escape(what)),
                Finding::Violated(how) => write!(html, "<td class=\"missing\">✗ {}", escape(how)),
                Finding::Missing(why) => {
                    write!(html, "<td class=\"missing\">Missing: {}", escape(why))
                }
            };
        }
    }
    html + "\n</table>\n</section>\n"
}

/// Returns the charts of a few runs. The tables cover all of them.
fn charts(rows: &[PrintedTask<'_>]) -> String {
    let mut html = String::from(
        "<h3>Term, commitIndex and matchIndex over time</h3>\n\
         <p class=\"origin\">These are the runs with the most terms. The upper chart has the term of each server, with a gap \
         while it is down. The lower one has what the leader knows, with a gap while there is no leader: its commitIndex, \
         and for each follower matchIndex, the last entry that it knows to be there. The wide line rises only when a \
         majority, counting the leader, has the entry. It can start lower after a restart, because commitIndex is not kept \
         on disk: the entries stay committed, and the new leader learns that again.</p>\n",
    );

    let highest_term = |evidence: &Evidence| {
        let events = evidence.observed.stream.events.iter();
        let states = events.flat_map(|event| event.after.values());
        states.map(|state| state.term).max()
    };
    let mut runs: Vec<_> = shown(rows).collect();
    runs.sort_by_key(|(_, evidence)| Reverse(highest_term(evidence)));

    for (row, evidence) in runs.into_iter().take(CHARTED_RUNS) {
        let observed = &evidence.observed;
        let indexes = match &evidence.findings[1] {
            Finding::Missing(why) => {
                format!("<p class=\"missing\">Missing: {}.</p>\n", escape(why))
            }
            Finding::Holds(_) | Finding::Violated(_) => pictures::commit_chart(observed),
        };
        let is_loaded = observed.is_loaded;
        let remark = if is_loaded {
            " <small>(under load, only some steps are drawn)</small>"
        } else {
            ""
        };
        let _ = writeln!(
            html,
            "<figure class=\"charts\">\n<figcaption>{}{remark}</figcaption>\n{}{indexes}</figure>",
            row.title(),
            pictures::term_chart(observed)
        );
    }
    html
}

/// Returns the advances of commitIndex in one run: that of Figure 8 if possible, where the leader's term matters.
fn commits_table(rows: &[PrintedTask<'_>]) -> String {
    let with_commits =
        shown(rows).filter(|(_, evidence)| !evidence.observed.figures.commits.is_empty());
    let Some((row, evidence)) =
        with_commits.min_by_key(|(row, _)| row.task.name != Some("figure-8"))
    else {
        return String::new();
    };
    let commits = &evidence.observed.figures.commits;
    let listed = &commits[commits.len().saturating_sub(TABLE_ROWS_MAX)..];

    let mut html = format!(
        "<section>\n<h3>Advances of commitIndex in run {} ({} of {})</h3>\n<table class=\"facts\">\n\
         <tr><th>Time<th>Leader<th>commitIndex<th>Term of the entry<th>matchIndex (for the leader: its own disk)<th>Copies\n",
        row.letter,
        listed.len(),
        grouped(evidence.observed.figures.advances)
    );
    html.extend(listed.iter().map(commit_row));
    html + "</table>\n</section>\n"
}

fn commit_row(commit: &Commit) -> String {
    let mut copies = 0;
    let mut matched = Vec::new();
    for (server, index) in &commit.matched {
        let text = format!("{}: {index}", escape(server));
        if *index >= commit.to {
            copies += 1;
            matched.push(format!("<b>{text}</b>"));
        } else {
            matched.push(text);
        }
    }

    format!(
        "<tr><td>{}<td>{}, term {}<td>{} → {}<td>{}<td>{}<td>{copies} of {}, quorum {}\n",
        seconds(commit.at_us),
        escape(&commit.server),
        commit.term,
        commit.from,
        commit.to,
        commit.entry_term,
        matched.join(" · "),
        matched.len(),
        commit.quorum
    )
}

/// Returns the applied entries of one run: that with the minority if possible, where the logs have differed.
fn applied_table(rows: &[PrintedTask<'_>]) -> String {
    let Some((row, evidence)) =
        shown(rows).min_by_key(|(row, _)| row.task.name != Some("minority"))
    else {
        return String::new();
    };
    let observed = &evidence.observed;
    let applied = invariants::applied(observed);

    let mut html = format!(
        "<section>\n<h3>What each server has applied in run {}</h3>\n<table class=\"facts\">\n<tr><th>Index",
        row.letter
    );
    for server in &observed.stream.servers {
        let _ = write!(html, "<th>{}", escape(server));
    }
    for (index, entries) in applied
        .iter()
        .skip(applied.len().saturating_sub(TABLE_ROWS_MAX))
    {
        let _ = write!(html, "\n<tr><td>{index}");
        for server in &observed.stream.servers {
            let _ = match entries.get(server) {
                Some(entry) => {
                    let content = escape(&pictures::content(observed, entry));
                    write!(html, "<td>{content} (term {})", entry.term)
                }
                None => write!(html, "<td>–"),
            };
        }
    }
    html + "\n</table>\n</section>\n"
}

// The transcript of growing

fn growth(rows: &[PrintedTask<'_>]) -> String {
    let Some(row) = rows.iter().find(|row| row.task.name == Some(GROWTH)) else {
        return String::new();
    };
    let mut html = recording(row);
    let Some(evidence) = row.evidence() else {
        return html;
    };

    html += "<section>\n<table class=\"facts figures\">\n<tr><th>Time<th>Step<th>Voters<th>Learners<th>Quorum<th>Failures tolerated\
             <th>Committed at<th>Shared by any two majorities\n";
    for step in Growth::of(&evidence.observed).steps {
        let configuration = step.configuration;
        let members = &configuration.members;
        let _ = writeln!(
            html,
            "<tr><td>{}<td>{}<td>{}<td>{}<td>{} of {}<td>{}<td>{}<td>at least {}",
            seconds(configuration.at),
            escape(&step.change),
            escape(&members.voters.join(" ")),
            escape(&members.learners.join(" ")),
            members.quorum(),
            members.voters.len(),
            members.tolerates(),
            configuration.committed_at.map_or("never".into(), seconds),
            step.min_overlap()
        );
    }
    html + "</table>\n<p>✓ There was no moment with two disjoint majorities. Until a configuration is committed, servers may \
            still decide by the one before it, so the last column compares the majorities of both.</p>\n</section>\n"
}
