//! The check of a file that was handed in. The file is untrusted: anything in it may have been edited.

use std::collections::BTreeMap;

use raftlab_common::Verdict;
use raftlab_scenario::Command;
use serde::{Deserialize, Serialize};

use super::checklist::{Checklist, TaskItem};
use super::review::Review;
use super::{HandIn, Solution, Source, fingerprint, normalized, page};
use crate::puzzle::PuzzleItem;
use crate::{Cancel, Refused, session};

/// Maximum number of differences that are described. The others are only counted.
const DIFFERENCES_MAX: usize = 6;

/// Maximum length of a quoted line, in characters.
const QUOTE_MAX: usize = 120;

/// Minimum length of an explanation that two learners are unlikely to write by chance, in characters.
const DISTINCTIVE_EXPLANATION_MIN: usize = 40;

/// The result of checking one hand-in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grade {
    /// Version of raftlab that the hand-in names.
    pub version: String,
    /// What the sessions really show, whatever the file says.
    pub checklist: Checklist,
    /// The first lines in which the file differs from the recomputed one.
    pub differences: Vec<Difference>,
    /// Number of all such lines.
    pub difference_count: usize,
    /// Hashes of the parts that another hand-in should not have, too.
    pub fingerprints: Vec<Fingerprint>,
}

/// A line that only one of the two files has: the one that was handed in, or the recomputed one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    /// True if the line is in the file that was handed in.
    pub is_printed: bool,
    /// Heading above the line. Empty if there is none.
    pub heading: String,
    /// Visible text of the line. Empty if it is only markup, such as a part of a chart.
    pub text: String,
}

/// The hash of one part of a hand-in.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fingerprint {
    /// Kind of the part.
    pub part: Part,
    /// Its hash.
    pub hash: u64,
}

/// A part that hand-ins can have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Part {
    /// One session or recorded run.
    Run,
    /// The actions of one session with their times, but without its seed.
    Actions,
    /// The seed, which only the same name should give.
    Seed,
    /// One explanation.
    Explanation,
}

impl Grade {
    /// Checks the text of a hand-in, of which the teacher requires the tasks `required`.
    ///
    /// # Errors
    ///
    /// If the text is no hand-in, or is damaged.
    pub fn of(text: &str, required: &[String], cancel: &Cancel) -> Result<Grade, Refused> {
        let hand_in = page::read(text)?;
        let review = Review::of(&hand_in, cancel)?;
        let mut differences = differences(text, &page::write(&review));
        let difference_count = differences.len();

        // Lines with words say more than lines of a chart, so they come first.
        differences.sort_by_key(|difference| difference.text.is_empty());
        differences.truncate(DIFFERENCES_MAX);

        Ok(Grade {
            version: hand_in.version.clone(),
            checklist: Checklist::of(&review, required),
            differences,
            difference_count,
            fingerprints: fingerprints(&hand_in),
        })
    }

    /// Returns the tasks with a run that does not count.
    pub fn rejected_tasks(&self) -> impl Iterator<Item = &TaskItem> {
        let tasks = self.checklist.tasks.iter();
        tasks.filter(|task| task.status.is_rejected())
    }

    /// Returns the puzzles with an answer that does not count.
    pub fn rejected_puzzles(&self) -> impl Iterator<Item = &PuzzleItem> {
        let puzzles = self.checklist.puzzles.iter();
        puzzles.filter(|puzzle| puzzle.status.is_rejected())
    }

    /// Returns `UNEXPECTED` if the file was edited or a required run does not count, `INCOMPLETE` if something required is missing or
    /// a guarantee is wrong, and otherwise `VERIFIED`. No verdict says anything about the quality of the explanations.
    pub fn verdict(&self) -> Verdict {
        let has_wrong_choice = self.checklist.tasks.iter().any(TaskItem::has_wrong_choice);
        if self.difference_count > 0
            || self.rejected_tasks().any(|task| task.is_required)
            || self.rejected_puzzles().any(|puzzle| puzzle.is_required)
        {
            Verdict::Unexpected
        } else if has_wrong_choice || !self.checklist.gaps().is_empty() {
            Verdict::Incomplete
        } else {
            Verdict::Verified
        }
    }
}

/// Compares two files line by line. Line ends, a byte order mark and space at the end do not matter, because editors and
/// mail programs change them.
fn differences(printed: &str, recomputed: &str) -> Vec<Difference> {
    let printed = printed.trim_start_matches('\u{feff}').trim_end();
    let recomputed = recomputed.trim_end();
    let mut differences = surplus_lines(printed, recomputed, true);
    differences.extend(surplus_lines(recomputed, printed, false));

    // If both have the same lines, these may still be in another order.
    let mut pairs = printed.lines().zip(recomputed.lines());
    if differences.is_empty()
        && let Some((moved, _)) = pairs.find(|(printed, recomputed)| printed != recomputed)
    {
        differences.push(Difference {
            is_printed: true,
            heading: String::new(),
            text: visible_text(moved),
        });
    }
    differences
}

/// Returns the lines that `text` has more often than `other`.
fn surplus_lines(text: &str, other: &str, is_printed: bool) -> Vec<Difference> {
    let mut unmatched = BTreeMap::<_, usize>::new();
    for line in other.lines() {
        *unmatched.entry(line).or_default() += 1;
    }

    let mut surplus = Vec::new();
    let mut heading = String::new();
    for line in text.lines() {
        match unmatched.get_mut(line) {
            Some(count) if *count > 0 => *count -= 1,
            _ => surplus.push(Difference {
                is_printed,
                heading: heading.clone(),
                text: visible_text(line),
            }),
        }
        if line.starts_with("<h2") || line.starts_with("<h3") {
            heading = visible_text(line);
        }
    }
    surplus
}

/// Returns the beginning of a line of HTML, without its tags.
fn visible_text(line: &str) -> String {
    if line.starts_with("<script") {
        return String::new();
    }

    let texts = line
        .split('<')
        .map(|part| part.split_once('>').map_or(part, |(_, text)| text));
    let words: Vec<_> = texts.flat_map(str::split_whitespace).collect();
    let text = words.join(" ").replace("&#39;", "'");
    text.chars().take(QUOTE_MAX).collect()
}

/// Returns the hashes by which copies of a hand-in, or of its parts, are recognized.
pub fn fingerprints(hand_in: &HandIn) -> Vec<Fingerprint> {
    let hashed = |part, text: &str| Fingerprint {
        part,
        hash: fingerprint(text),
    };

    let mut fingerprints = vec![hashed(Part::Seed, &super::seed(&hand_in.name).to_string())];
    for Solution {
        run, explanation, ..
    } in &hand_in.solutions
    {
        match run {
            Source::Session(text) => {
                // Compare parsed commands, so that comments, spacing and a longer wait at the end hide nothing.
                let Ok(scenario) = session::parse(text) else {
                    continue;
                };
                let commands = scenario
                    .statements
                    .iter()
                    .map(|statement| &statement.command);
                let mut actions: Vec<_> = commands
                    .filter(|command| !matches!(command, Command::Seed(_)))
                    .collect();
                while let Some(Command::Wait(_)) = actions.last() {
                    actions.pop();
                }
                fingerprints.push(hashed(
                    Part::Run,
                    &format!("{:?} {actions:?}", scenario.seed()),
                ));
                fingerprints.push(hashed(Part::Actions, &format!("{actions:?}")));
            }
            // There are so few settings that many learners try the same ones.
            Source::Experiment(..) => {}
            // The same scenario has the same events in the simulator only with the same seed.
            Source::Recorded(recording) => {
                let events = &recording.observed.stream.events;
                let times: Vec<_> = events.iter().map(|event| event.at).collect();
                fingerprints.push(hashed(Part::Run, &format!("{times:?}")));
            }
        }

        if explanation.chars().count() >= DISTINCTIVE_EXPLANATION_MIN {
            fingerprints.push(hashed(Part::Explanation, &normalized(explanation)));
        }
    }

    fingerprints.sort();
    fingerprints.dedup();
    fingerprints
}
