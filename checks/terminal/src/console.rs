//! Console output: results on stdout, progress on stderr. Progress is a status line on a terminal, and one line every
//! few seconds elsewhere.
//!
//! Text may come from traces, scenarios and logs of other people. So all of it is printed through [`for_terminal`].

use std::hash::{BuildHasher, RandomState};
use std::io::{IsTerminal, Write};
use std::path::Path;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use comfy_table::{ContentArrangement, Table, TableStyle, presets};
use parking_lot::Mutex;
use raftlab_common::untrusted::printable;
use raftlab_common::{Verdict, os};
use textwrap::core::display_width;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::{Color, Common};

/// Settings for progress and colors.
#[derive(Debug)]
pub struct Console {
    quiet: bool,
    verbose: u8,
    color: bool,
    /// True if progress is a status line that overwrites itself.
    has_status_line: bool,
    /// Time at which progress was last shown.
    shown: Mutex<Instant>,
}

/// Minimum time between two updates of the status line.
const STATUS_EVERY: Duration = Duration::from_millis(100);

/// Minimum time between two progress lines if stderr is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(5);

/// Start of a color code until it is printed. It is random, so that no input can contain it.
static COLOR: LazyLock<String> =
    LazyLock::new(|| format!("\u{1b}[{};", RandomState::new().hash_one(())));

/// Returns `text` with the colors of [`Console`], and with all other control characters made visible.
pub fn for_terminal(text: &str) -> String {
    text.split(COLOR.as_str())
        .map(printable)
        .collect::<Vec<_>>()
        .join("\u{1b}[")
}

impl Color {
    fn is_used_on(self, stream: &impl IsTerminal) -> bool {
        let is_refused = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        self == Color::Always || (self == Color::Auto && stream.is_terminal() && !is_refused)
    }
}

impl Console {
    /// Creates a console with the given flags and the environment.
    pub fn new(common: &Common) -> Console {
        let color = common.color.is_used_on(&std::io::stdout());
        let has_status_line = !common.quiet && std::io::stderr().is_terminal();
        Console {
            quiet: common.quiet,
            verbose: common.verbose,
            color,
            has_status_line,
            shown: Mutex::new(Instant::now()),
        }
    }

    /// Returns whether the user has asked for more details.
    pub fn is_verbose(&self) -> bool {
        self.verbose > 0
    }

    /// Shows the progress that `describe` returns, unless some was shown a moment ago. The next output replaces it.
    pub fn progress(&self, describe: impl FnOnce() -> String) {
        if self.quiet {
            return;
        }
        // If another thread is printing, this update is not worth waiting for.
        let Some(mut shown) = self.shown.try_lock() else {
            return;
        };

        if self.has_status_line && shown.elapsed() >= STATUS_EVERY {
            let line: String = printable(&describe())
                .chars()
                .take(text_width().saturating_sub(1))
                .collect();
            // `ESC [K` erases the rest of the previous status. Then the cursor returns to the start, so that any other
            // output overwrites the line.
            eprint!("{line}\u{1b}[K\r");
            *shown = Instant::now();
        } else if shown.elapsed() >= LINE_EVERY {
            eprintln!("{}", printable(&describe()));
            *shown = Instant::now();
        }
    }

    /// Prints a note on stderr, unless `--quiet` is given. In a pipe, it is not wrapped.
    pub fn note(&self, text: &str) {
        if !self.quiet {
            self.without_status_line(|| eprintln!("{}", for_terminal(&fit_unless_piped(text))));
        }
    }

    /// Prints results on stdout. Ends the program quietly if the reader is gone, as with `| head`. Its exit code is
    /// then not 0, because the verdict is not known.
    pub fn print(&self, text: &str) {
        let write = || std::io::stdout().write_all(for_terminal(text).as_bytes());
        if let Err(error) = self.without_status_line(write) {
            if error.kind() != std::io::ErrorKind::BrokenPipe {
                print_error(&format!("cannot write the output: {error}"));
            }
            std::process::exit(raftlab_common::exit::IO.into());
        }
    }

    /// Erases the status line, and keeps other threads from showing it again while `print` runs.
    fn without_status_line<T>(&self, print: impl FnOnce() -> T) -> T {
        let _no_progress = self.shown.lock();
        if self.has_status_line {
            eprint!("\u{1b}[K");
        }
        print()
    }

    /// Returns a verdict in its color.
    pub fn verdict(&self, verdict: Verdict) -> String {
        let text = verdict.to_string();
        match verdict {
            Verdict::Verified | Verdict::Passed => self.green(&text),
            Verdict::ViolatedAsExpected | Verdict::Incomplete | Verdict::Vacuous => {
                self.yellow(&text)
            }
            Verdict::Violated | Verdict::Unexpected | Verdict::Error => self.red(&text),
        }
    }

    /// Returns `text` in green.
    pub fn green(&self, text: &str) -> String {
        self.paint(32, text)
    }

    /// Returns `text` in red.
    pub fn red(&self, text: &str) -> String {
        self.paint(31, text)
    }

    /// Returns `text` in yellow.
    pub fn yellow(&self, text: &str) -> String {
        self.paint(33, text)
    }

    fn paint(&self, color: u8, text: &str) -> String {
        let escape = COLOR.as_str();
        if self.color {
            format!("{escape}{color}m{text}{escape}0m")
        } else {
            text.to_string()
        }
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        self.without_status_line(|| ());
    }
}

/// Writes log messages to stderr, as selected with `RUST_LOG`. Without it, `levels` has the level for each number of `-v`.
pub fn log_to_stderr(common: &Common, levels: &[&str]) {
    let default = levels[usize::from(common.verbose).min(levels.len() - 1)];
    let asked = std::env::var("RUST_LOG")
        .ok()
        .and_then(|filter| filter.parse::<Targets>().ok());
    let filter = asked.unwrap_or_else(|| default.parse().unwrap_or_default());

    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    tracing_subscriber::registry()
        .with(lines.with_filter(filter))
        .init();
}

/// Returns the width for text output, in characters. Without a terminal, it is `COLUMNS` or 100, as for `--help`.
pub fn text_width() -> usize {
    known_width().unwrap_or(100)
}

/// Returns the width of the terminal in characters, or else `COLUMNS`. `None` if neither is known.
pub fn known_width() -> Option<usize> {
    let terminal =
        terminal_size::terminal_size_of(std::io::stdout()).map(|(width, _)| usize::from(width.0));
    terminal.or_else(|| std::env::var("COLUMNS").ok()?.parse().ok())
}

/// Fits each line into [`text_width`]. If a line is too long, its columns are wrapped, one below the other. Two spaces
/// separate columns.
pub fn fit(text: &str) -> String {
    text.split('\n')
        .map(fit_line)
        .collect::<Vec<_>>()
        .join("\n")
}

/// Opens a file or a URL in the browser. Returns false if this machine seems to have none.
pub fn open_in_browser(target: impl AsRef<std::ffi::OsStr>) -> bool {
    os::has_desktop() && open::that_detached(target).is_ok()
}

/// Does the same as [`open_in_browser`], unless a program reads the output instead of a person.
pub fn open_for_person(target: impl AsRef<std::ffi::OsStr>) -> bool {
    std::io::stdout().is_terminal() && open_in_browser(target)
}

/// Prints an error on stderr. In a pipe, it stays on one line.
pub fn print_error(message: &str) {
    let text = for_terminal(&format!("error: {message}"));
    eprintln!("{}", fit_unless_piped(&text));
}

/// Returns the line with the command that repeats a run. It must not go through [`fit`].
pub fn rerun(command: &str) -> String {
    labeled_command("rerun", command)
}

/// Returns a line with a `label` of up to seven characters, and a command that can be copied.
pub fn labeled_command(label: &str, command: &str) -> String {
    // The command must still work when it is copied, so quotes are not broken. A program that reads it from a pipe
    // expects it on one line.
    let may_wrap = known_width().is_some() && !command.contains('\'');
    let command = match os::LINE_CONTINUATION {
        Some(continuation) if may_wrap => wrap(command, continuation.trim_end(), 8),
        _ => command.to_string(),
    };
    format!("{label:7} {command}\n")
}

fn fit_unless_piped(text: &str) -> String {
    match known_width() {
        Some(_) => fit(text),
        None => text.to_string(),
    }
}

/// Fits a line whose columns are separated by two or more spaces into [`text_width`].
fn fit_line(line: &str) -> String {
    let width = text_width();
    if display_width(line) <= width {
        return line.to_string();
    }

    // The line stays as it is up to the last column that starts within two thirds of the width.
    let end_of_gap = |gap: usize| {
        let after_gap = line[gap..].trim_start();
        line.len() - after_gap.len()
    };
    let mut starts_from_right = line.rmatch_indices("  ").map(|(gap, _)| end_of_gap(gap));
    let start = starts_from_right
        .find(|start| display_width(&line[..*start]) <= width * 2 / 3)
        .unwrap_or(0);
    let (head, rest) = line.split_at(start);

    // A path must stay in one piece, so that it can be copied.
    if Path::new(rest).is_absolute() {
        return line.to_string();
    }

    // The remaining columns are wrapped, and go one below the other.
    let indent = display_width(head);
    let columns = rest
        .split("  ")
        .map(str::trim)
        .filter(|column| !column.is_empty());
    let columns: Vec<_> = columns.map(|column| wrap_words(column, indent)).collect();
    let line_break = format!("\n{}", " ".repeat(indent));
    head.to_string() + &columns.join(&line_break)
}

/// Returns rows as a table that fits into [`text_width`]: long cells are wrapped.
pub fn columns(rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = table(presets::NOTHING);
    table.add_rows(rows);
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt() + "\n"
}

/// Returns an empty table that will fit into [`text_width`].
pub fn table(style: TableStyle) -> Table {
    let mut table = Table::new();
    table
        .load_style(style)
        .set_content_arrangement(ContentArrangement::Dynamic);
    table.set_width(u16::try_from(text_width()).unwrap_or(u16::MAX));
    table
}

/// Wraps paragraphs, which are separated by empty lines, like [`wrap_words`]. Their own line breaks are removed.
pub fn wrap_paragraphs(text: &str, first_column: usize) -> String {
    let paragraphs = text
        .split("\n\n")
        .map(|text| wrap_words(&text.replace('\n', " "), first_column));
    paragraphs
        .collect::<Vec<_>>()
        .join(&format!("\n\n{:first_column$}", ""))
}

/// Wraps text that starts in column `first_column` to [`text_width`]. Its other lines are indented to the same column.
pub fn wrap_words(text: &str, first_column: usize) -> String {
    wrap(text, "", first_column)
}

/// Wraps a list with ` · ` between its items to [`text_width`]. It starts in column `first_column`, to which its other
/// lines are indented.
pub fn wrap_list(list: &str, first_column: usize) -> String {
    // A line may break only between items, so all other spaces become no-break spaces while the list is wrapped.
    let joined = list.replace(' ', "\u{a0}").replace("·\u{a0}", "· ");
    wrap(&joined, "", first_column).replace('\u{a0}', " ")
}

/// Wraps text at spaces. `end` is added to all lines but the last.
fn wrap(text: &str, end: &str, first_column: usize) -> String {
    let width = text_width()
        .saturating_sub(first_column + end.len())
        .max(20);
    let options = textwrap::Options::new(width)
        .break_words(false)
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::wrap(text, options).join(&format!("{end}\n{:first_column$}", ""))
}
