//! Console output: results on stdout, progress on stderr. Progress is a status line on a terminal, and one line every
//! few seconds elsewhere.
//!
//! Text may come from traces, scenarios and logs of other people. So all of it is printed through [`for_terminal`].

use std::fmt::Write as _;
use std::hash::{BuildHasher, RandomState};
use std::io::IsTerminal;
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

use comfy_table::{ContentArrangement, Table, presets};
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use raftlab_units::untrusted::printable;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::{Color, Common};

/// Settings for progress and colors.
#[derive(Debug)]
pub struct Console {
    bars: Option<MultiProgress>,
    quiet: bool,
    color: bool,
}

/// Progress line of one task, on stderr.
#[derive(Debug)]
pub struct Line<'a> {
    console: &'a Console,
    name: String,
    bar: Option<ProgressBar>,
    said: Mutex<Instant>,
}

/// Minimum time between two progress lines if stderr is not a terminal.
const EVERY: Duration = Duration::from_secs(5);

/// Start of a color code until it is printed. It is random, so that no input can contain it.
static COLOR: LazyLock<String> = LazyLock::new(|| format!("\u{1b}{:016x}", RandomState::new().hash_one(())));

/// Returns `text` with the colors of [`Console`], and with all other control characters made visible.
pub fn for_terminal(text: &str) -> String {
    text.split(COLOR.as_str()).map(printable).collect::<Vec<_>>().join("\u{1b}")
}

impl Console {
    /// Creates a console with the given flags and the environment.
    pub fn new(common: &Common) -> Console {
        let color = match common.color {
            Color::Always => true,
            Color::Never => false,
            Color::Auto => {
                std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|v| v.is_empty())
            }
        };
        let bars = (!common.quiet && std::io::stderr().is_terminal()).then(MultiProgress::new);
        Console { bars, quiet: common.quiet, color }
    }

    /// Starts the progress line of a task.
    pub fn line(&self, name: &str) -> Line<'_> {
        let name = printable(name);
        let style = ProgressStyle::with_template("{spinner} {prefix} {msg}")
            .unwrap_or_else(|_| ProgressStyle::default_spinner());
        let bar = self.bars.as_ref().map(|bars| bars.add(ProgressBar::new_spinner().with_style(style)));
        if let Some(bar) = &bar {
            bar.set_prefix(name.clone());
        }
        Line { console: self, name, bar, said: Mutex::new(Instant::now()) }
    }

    /// Prints a note on stderr, unless `--quiet` is given.
    pub fn note(&self, text: &str) {
        if !self.quiet {
            let text = for_terminal(&fit(text));
            match &self.bars {
                Some(bars) => bars.suspend(|| eprintln!("{text}")),
                None => eprintln!("{text}"),
            }
        }
    }

    /// Prints results on stdout, without disturbing the progress lines.
    pub fn print(&self, text: &str) {
        match &self.bars {
            Some(bars) => bars.suspend(|| print_through(text)),
            None => print_through(text),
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
        if self.color { format!("{escape}[{color}m{text}{escape}[0m") } else { text.to_string() }
    }
}

/// Writes to stdout. Ends the program quietly if the reader is gone, as with `| head`.
fn print_through(text: &str) {
    use std::io::Write;
    if std::io::stdout().lock().write_all(for_terminal(text).as_bytes()).is_err() {
        std::process::exit(0);
    }
}

impl Line<'_> {
    /// Shows the progress that `describe` returns. If stderr is not a terminal, prints it only every few seconds.
    pub fn update(&self, describe: impl FnOnce() -> String) {
        if let Some(bar) = &self.bar {
            bar.set_message(describe());
            bar.tick();
        } else if !self.console.quiet {
            let mut said = self.said.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            if said.elapsed() >= EVERY {
                *said = Instant::now();
                eprintln!("{} {}", self.name, describe());
            }
        }
    }
}

impl Drop for Line<'_> {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// Writes log messages to stderr, as selected with `RUST_LOG`, `-v` or `-vv`.
pub fn log_to_stderr(common: &Common) {
    let default = ["off", "info", "debug"][usize::from(common.verbose.min(2))];
    let asked = std::env::var("RUST_LOG").ok().and_then(|filter| filter.parse::<Targets>().ok());
    let filter = asked.unwrap_or_else(|| default.parse().unwrap_or_default());
    let ansi = match common.color {
        Color::Always => true,
        Color::Never => false,
        Color::Auto => std::io::stderr().is_terminal(),
    };
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr).with_ansi(ansi);
    tracing_subscriber::registry().with(lines.with_filter(filter)).init();
}

/// Returns the width for text output, in characters. Without a terminal, it is `COLUMNS` or 100, as for `--help`.
pub fn text_width() -> usize {
    known_width().unwrap_or(100)
}

/// Returns the width of the terminal in characters, or else `COLUMNS`. `None` if neither is known.
pub fn known_width() -> Option<usize> {
    let terminal = terminal_size::terminal_size_of(std::io::stdout()).map(|(width, _)| usize::from(width.0));
    terminal.or_else(|| std::env::var("COLUMNS").ok()?.parse().ok())
}

/// Fits each line into [`text_width`]. If a line is too long, its columns are wrapped, one below the other. Two spaces
/// separate columns.
pub fn fit(text: &str) -> String {
    text.split('\n').map(fit_line).collect::<Vec<_>>().join("\n")
}

/// Prints an error on stderr. In a pipe, it stays on one line.
pub fn print_error(message: &str) {
    let text = for_terminal(&format!("error: {message}"));
    eprintln!("{}", if known_width().is_some() { fit(&text) } else { text });
}

fn fit_line(line: &str) -> String {
    let width = text_width();
    let is_command = line.starts_with("rerun ");
    // A program that reads the command from a pipe expects it on one line.
    if length(line) <= width || (is_command && known_width().is_none()) {
        return line.to_string();
    }
    let mut starts = line.rmatch_indices("  ").map(|(gap, _)| line.len() - line[gap..].trim_start().len());
    let start = starts.find(|start| length(&line[..*start]) <= width * 2 / 3).unwrap_or(0);
    let (head, rest) = line.split_at(start);
    let first_column = length(head);
    // With a backslash at the end of each line, the wrapped command can be copied and run.
    let end = if is_command { " \\" } else { "" };
    let columns = rest.split("  ").map(str::trim).filter(|column| !column.is_empty());
    let columns: Vec<_> = columns.map(|column| wrap(column, " ", end, first_column)).collect();
    head.to_string() + &columns.join(&format!("\n{:first_column$}", ""))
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
pub fn table(preset: &str) -> Table {
    let mut table = Table::new();
    table.load_preset(preset).set_content_arrangement(ContentArrangement::Dynamic);
    table.set_width(u16::try_from(text_width()).unwrap_or(u16::MAX));
    table
}

/// Wraps paragraphs, which are separated by empty lines, like [`wrap_words`]. Their own line breaks are removed.
pub fn wrap_paragraphs(text: &str, first_column: usize) -> String {
    let paragraphs = text.split("\n\n").map(|text| wrap_words(&text.replace('\n', " "), first_column));
    paragraphs.collect::<Vec<_>>().join(&format!("\n\n{:first_column$}", ""))
}

/// Wraps text that starts in column `first_column` to [`text_width`]. Its other lines are indented to the same column.
pub fn wrap_words(text: &str, first_column: usize) -> String {
    wrap(text, " ", "", first_column)
}

/// Wraps a list with ` · ` between its items to [`text_width`]. It starts in column `first_column`, to which its other
/// lines are indented.
pub fn wrap_list(list: &str, first_column: usize) -> String {
    wrap(list, " · ", " ·", first_column)
}

/// Wraps text between its parts. `end` is added to all lines but the last.
fn wrap(text: &str, separator: &str, end: &str, first_column: usize) -> String {
    let width = text_width().saturating_sub(first_column + length(end)).max(20);
    let mut wrapped = String::new();
    let mut used = 0;
    for part in text.split(separator) {
        let size = length(part);
        // A part that is longer than a line, such as a path, stays here: it would not fit into the next line either.
        if used > 0 && used + length(separator) + size > width && size <= width {
            let _ = write!(wrapped, "{end}\n{:first_column$}", "");
            used = 0;
        } else if used > 0 {
            wrapped += separator;
            used += length(separator);
        }
        wrapped += part;
        used += size;
    }
    wrapped
}

/// Returns the number of visible characters, not counting ANSI color codes.
fn length(text: &str) -> usize {
    let mut parts = text.split('\u{1b}');
    let first = parts.next().map_or(0, |part| part.chars().count());
    let colored = parts.filter_map(|part| part.split_once('m')).map(|(_, rest)| rest.chars().count());
    first + colored.sum::<usize>()
}
