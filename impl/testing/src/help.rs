//! What the help of every program must be like.

use std::process::Command;

/// Rows of two screens.
const ROWS_MAX: usize = 2 * 24;

/// Columns of a screen.
const COLUMNS: usize = 80;

/// Asserts that the `-h` of a command fits on two screens, and that the manual page explains the options of its long help.
/// `command` is empty for the program itself.
///
/// # Panics
///
/// Panics if the brief help is too long or too wide, or if the manual page does not explain an option.
pub fn assert_brief_help(program: &str, command: &[&str]) {
    let print = |arguments: &[&[&str]]| {
        let mut program = Command::new(program);
        program
            .args(arguments.concat())
            .env("COLUMNS", COLUMNS.to_string());
        let output = program.output().expect("the program starts");
        assert!(output.status.success(), "{arguments:?}");
        String::from_utf8(output.stdout).expect("help is text")
    };

    let brief = print(&[command, &["-h"]]);
    assert!(brief.lines().count() <= ROWS_MAX, "too long:\n{brief}");
    let is_too_wide = |line: &str| line.chars().count() > COLUMNS;
    assert!(!brief.lines().any(is_too_wide), "too wide:\n{brief}");

    // roff escapes hyphens, so undo that before searching for the names of options.
    let manual = print(&[&["man"]]).replace("\\-", "-");
    let long = print(&[command, &["--help"]]);
    let options = long.lines().filter_map(long_option);
    for option in options.filter(|option| !["help", "version"].contains(option)) {
        let name = option.split([' ', '[', '.']).next().unwrap_or_default();

        // In roff, the line after an option's name is its text.
        let heading = format!("\\fB--{name}\\fR");
        let is_heading = |line: &str| line.starts_with("\\fB-") && line.contains(&heading);
        let mut entry = manual.lines().skip_while(|line| !is_heading(line));
        let text = entry.nth(1).unwrap_or_default();
        assert!(
            text.starts_with(char::is_alphabetic),
            "the manual does not explain --{name}"
        );
    }
}

/// Returns what follows the `--` if a line of the help introduces an option, such as `  -q, --quiet` or `      --seed <N>`.
fn long_option(line: &str) -> Option<&str> {
    let (short_form, rest) = line.split_at_checked("  -q, ".len())?;
    let is_option = short_form.starts_with("  -") || short_form.trim().is_empty();
    rest.strip_prefix("--").filter(|_| is_option)
}
