//! The list of mutants: that of `cargo-mutants`, and the same changes inside `guard!`, `rule!` and `matches!`.
//!
//! `cargo-mutants` does not look into macros, but all safety rules of the core are there. So it gets a copy of the
//! core in which `guard!(self, Name, x)` is the call `guard(x)`. Spaces take the place of the rest, so that each
//! position stays the same.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use syn::spanned::Spanned;
use syn::visit::{Visit, visit_expr, visit_file, visit_stmt};
use syn::{BinOp, Expr, Stmt};

use crate::macros::without_macros;

/// Version of `cargo-mutants`. Another version may list other mutants, so the same seed would select another sample.
const VERSION: &str = "27.1.0";

/// Files without mutants, because only checkers use them.
const SKIPPED_FILES: [&str; 3] = ["rename.rs", "rule.rs", "weaken.rs"];

/// Operators of conditions.
const CONDITIONS: [&str; 8] = ["==", "!=", "<", ">", "<=", ">=", "&&", "||"];

/// Maximum number of characters on each side of a change that the mutant's name quotes.
const CONTEXT: usize = 40;

/// A small change of the core.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Mutant {
    /// Number by which the mutated core selects it, from 1.
    pub number: usize,
    /// Function, change, and the code around it. Stays the same when lines move.
    pub name: String,
    /// Path in `impl/core/src`.
    pub file: String,
    /// Line, counted from 1.
    pub line: usize,
    /// Bytes that are replaced.
    pub range: Range<usize>,
    /// Text that takes their place.
    pub replacement: String,
    /// The expression that contains the change, or `None` if the whole body of a function is replaced.
    pub expression: Option<Expression>,
    /// True if the expression is a condition without side effects, so that it can be compared with the original.
    pub is_condition: bool,
}

/// An expression in the code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expression {
    /// Bytes of the expression.
    pub range: Range<usize>,
    /// True if it stands where a statement could, without a semicolon.
    pub is_statement: bool,
}

/// A source file of the core.
pub struct Source {
    /// Path in `impl/core/src`.
    pub name: String,
    /// Text.
    pub text: String,
    /// Text without macros around rules. All positions are the same.
    pub plain: String,
}

/// A mutant as `cargo mutants --list --json` prints it.
#[derive(Deserialize)]
struct Listed {
    name: String,
    file: String,
    function: Option<Function>,
    span: Span,
    replacement: String,
    genre: Genre,
}

/// The kind of change that a mutant makes.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
enum Genre {
    /// The body of a function is replaced by a value.
    FnValue,
    BinaryOperator,
    UnaryOperator,
    MatchArmGuard,
    #[serde(other)]
    Other,
}

#[derive(Deserialize)]
struct Function {
    function_name: String,
    return_type: String,
}

#[derive(Deserialize)]
struct Span {
    start: Position,
    end: Position,
}

/// Position in a file. Both numbers start at 1, and a column is a character.
#[derive(Deserialize)]
struct Position {
    line: usize,
    column: usize,
}

/// Reads the source files in `dir` and its subdirectories, in alphabetical order.
pub fn sources(dir: &Path) -> Result<Vec<Source>> {
    let mut sources = Vec::new();
    let mut paths = vec![dir.to_path_buf()];
    while let Some(path) = paths.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            paths.extend(entries.flatten().map(|entry| entry.path()));
            continue;
        }
        let name = path.strip_prefix(dir)?.to_string_lossy().into_owned();
        let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        let plain = without_macros(&text).with_context(|| path.display().to_string())?;
        sources.push(Source { name, text, plain });
    }
    sources.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(sources)
}

impl Source {
    /// Writes `text` in place of this file into another directory of sources.
    pub fn write(&self, dir: &Path, text: &str) -> Result<()> {
        let path = dir.join(&self.name);
        fs::create_dir_all(path.parent().unwrap_or(dir))?;
        fs::write(&path, text).with_context(|| path.display().to_string())
    }
}

/// Returns all mutants of these files, in the order of `cargo-mutants`. `dir` is for temporary files and for the tool
/// itself.
///
/// Functions that only make text for people are left out: `check` cannot judge them.
pub fn mutants(sources: &[Source], dir: &Path) -> Result<Vec<Mutant>> {
    let mut mutants = Vec::new();
    let listed = listed(sources, dir)?;
    for source in sources {
        if SKIPPED_FILES.contains(&source.name.as_str()) {
            continue;
        }

        let mut expressions = Expressions::default();
        visit_file(&mut expressions, &syn::parse_file(&source.plain)?);
        let path = format!("src/{}", source.name);
        for listed in listed
            .iter()
            .filter(|listed| listed.file == path && !listed.makes_text())
        {
            mutants.extend(listed.mutant(source, &expressions, mutants.len() + 1));
        }
    }
    Ok(mutants)
}

/// Runs `cargo mutants --list` on a copy of the sources without macros.
fn listed(sources: &[Source], dir: &Path) -> Result<Vec<Listed>> {
    let package = dir.join("list");
    fs::create_dir_all(package.join("src"))?;
    fs::write(
        package.join("Cargo.toml"),
        "[workspace]\n[package]\nname = \"core\"\nedition = \"2024\"\n",
    )?;
    for source in sources {
        source.write(&package.join("src"), &source.plain)?;
    }

    let mut list = Command::new(cargo_mutants(dir)?);
    list.args(["mutants", "--list", "--json", "--no-config", "--dir"])
        .arg(&package);
    let output = list.output()?;
    ensure!(
        output.status.success(),
        "cargo mutants --list: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// Returns the program `cargo-mutants`, and installs it in `dir` if necessary.
fn cargo_mutants(dir: &Path) -> Result<PathBuf> {
    let program = dir.join("bin/cargo-mutants");
    if program.exists() {
        return Ok(program);
    }

    eprintln!(
        "installing cargo-mutants {VERSION} in {}: takes some minutes, once",
        dir.display()
    );
    let mut install = Command::new("cargo");
    install.args(["install", "--quiet", "--debug", "--locked", "cargo-mutants"]);
    install.args(["--version", VERSION, "--root"]).arg(dir);
    ensure!(
        install.status()?.success(),
        "cargo install cargo-mutants failed"
    );
    Ok(program)
}

impl Listed {
    fn return_type(&self) -> &str {
        self.function
            .as_ref()
            .map_or("", |function| &function.return_type)
    }

    /// Returns whether the function only makes text for people.
    fn makes_text(&self) -> bool {
        let returned = self.return_type();
        ["fmt::Result", "Display", "str", "String"]
            .iter()
            .any(|text| returned.ends_with(text))
    }

    /// Returns the mutant with its place in the code, or `None` if it could not compile.
    fn mutant(&self, source: &Source, expressions: &Expressions, number: usize) -> Option<Mutant> {
        let start = offset(&source.plain, &self.span.start);
        let end = offset(&source.plain, &self.span.end);
        let range = start..end;

        let expression = match self.genre {
            // A function that returns `impl Iterator` must return the same type on all paths. The mutant's value, such
            // as `::std::iter::empty()`, has a different type from the original, so it would not compile.
            Genre::FnValue if self.return_type().starts_with("-> impl") => return None,
            Genre::FnValue => None,
            _ => Some(expressions.around(&range)?),
        };

        Some(Mutant {
            number,
            name: self.stable_name(source, expression.as_ref(), &range),
            file: source.name.clone(),
            line: self.span.start.line,
            range,
            replacement: self.replacement.clone(),
            expression,
            is_condition: self.genre == Genre::MatchArmGuard
                || CONDITIONS.contains(&self.replacement.as_str()),
        })
    }

    /// Returns a name for the mutant that stays the same when lines move.
    fn stable_name(
        &self,
        source: &Source,
        expression: Option<&Expression>,
        range: &Range<usize>,
    ) -> String {
        // cargo-mutants prints `file:line:column: change in function`.
        let function = self
            .function
            .as_ref()
            .map_or("", |function| &function.function_name);
        let change = self.name.splitn(4, ':').last().unwrap_or_default().trim();
        let change = change
            .strip_suffix(&format!(" in {function}"))
            .unwrap_or(change);

        let Some(expression) = expression else {
            return change.to_string();
        };
        if matches!(self.genre, Genre::BinaryOperator | Genre::UnaryOperator) {
            // A function may have the same operator several times, so quote the code around it to tell them apart.
            let code = code_around(&source.text, &expression.range, range);
            format!("{function}: {change}: {code}")
        } else {
            format!("{function}: {change}")
        }
    }
}

/// Returns the byte at this position.
fn offset(text: &str, position: &Position) -> usize {
    let line_start: usize = text
        .split_inclusive('\n')
        .take(position.line - 1)
        .map(str::len)
        .sum();
    let before = text[line_start..].chars().take(position.column - 1);
    line_start + before.map(char::len_utf8).sum::<usize>()
}

/// Returns the expression on one line, shortened to the code near the change.
fn code_around(text: &str, expression: &Range<usize>, change: &Range<usize>) -> String {
    let one_line =
        |range: Range<usize>| text[range].split_whitespace().collect::<Vec<_>>().join(" ");

    let mut before = one_line(expression.start..change.start);
    let skipped = before.chars().count().saturating_sub(CONTEXT);
    if skipped > 0 {
        before = format!("…{}", before.chars().skip(skipped).collect::<String>());
    }

    let mut after = one_line(change.end..expression.end);
    if after.chars().count() > CONTEXT {
        after = format!("{}…", after.chars().take(CONTEXT).collect::<String>());
    }

    let operator = &text[change.clone()];
    if before.is_empty() {
        format!("{operator}{after}")
    } else {
        format!("{before} {operator} {after}")
    }
}

/// All expressions of a file.
#[derive(Default)]
struct Expressions {
    all: Vec<Range<usize>>,
    /// Conditions such as `a && let Some(b) = c`, which cannot be put into a block.
    conditions: Vec<Range<usize>>,
    statements: Vec<Range<usize>>,
}

impl Expressions {
    /// Returns the smallest expression that contains `change`, unless it cannot be put into a block.
    fn around(&self, change: &Range<usize>) -> Option<Expression> {
        let contains =
            |range: &Range<usize>| range.start <= change.start && change.end <= range.end;
        let around = self
            .all
            .iter()
            .filter(|range| contains(range))
            .min_by_key(|range| range.len())?;
        if self.conditions.contains(around) {
            return None;
        }
        Some(Expression {
            range: around.clone(),
            is_statement: self.statements.contains(around),
        })
    }
}

impl Visit<'_> for Expressions {
    fn visit_expr(&mut self, expression: &Expr) {
        let range = expression.span().byte_range();
        if has_let(expression) {
            self.conditions.push(range.clone());
        }
        self.all.push(range);
        visit_expr(self, expression);
    }

    fn visit_stmt(&mut self, statement: &Stmt) {
        if let Stmt::Expr(expression, None) = statement {
            self.statements.push(expression.span().byte_range());
        }
        visit_stmt(self, statement);
    }
}

fn has_let(expression: &Expr) -> bool {
    match expression {
        Expr::Let(_) => true,
        Expr::Binary(binary) if matches!(binary.op, BinOp::And(_)) => {
            has_let(&binary.left) || has_let(&binary.right)
        }
        _ => false,
    }
}
