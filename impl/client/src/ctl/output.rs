//! Output of results, in the format of `--write-out`.

use std::io::Write;

use comfy_table::{ContentArrangement, Table, presets};
use raftlab_units::untrusted::printable;
use serde::Serialize;

use super::args::WriteOut;
use super::failure::Failure;

/// Printer of results.
#[derive(Debug)]
pub struct Output {
    write_out: WriteOut,
    is_quiet: bool,
}

/// JSON document with the name of its schema.
#[derive(Serialize)]
struct WithSchema<'a, T> {
    schema: &'a str,
    #[serde(flatten)]
    document: T,
}

impl Output {
    /// Returns a printer for this format.
    pub fn new(write_out: WriteOut, is_quiet: bool) -> Output {
        Output { write_out, is_quiet }
    }

    /// Returns whether the format is JSON.
    pub fn is_json(&self) -> bool {
        self.write_out == WriteOut::Json
    }

    /// Prints one result, as text or as a JSON document.
    pub fn text(&self, schema: &str, document: impl Serialize, text: &str) -> Result<(), Failure> {
        if self.is_json() {
            return self.json(schema, document);
        }
        self.bytes(format!("{text}\n").as_bytes())
    }

    /// Prints several results, as a table, as lines or as a JSON document.
    pub fn rows(
        &self,
        schema: &str,
        document: impl Serialize,
        columns: &[&str],
        rows: &[Vec<String>],
    ) -> Result<(), Failure> {
        match self.write_out {
            WriteOut::Json => self.json(schema, document),
            WriteOut::Simple => {
                let lines: Vec<_> = rows.iter().map(|row| row.join("\t") + "\n").collect();
                self.bytes(lines.concat().as_bytes())
            }
            WriteOut::Table => {
                let mut table = Table::new();
                table.load_preset(presets::UTF8_BORDERS_ONLY).set_header(columns);
                // The table is as wide as its contents, because its output may not go to a terminal.
                table.set_content_arrangement(ContentArrangement::Disabled).add_rows(rows);
                self.bytes(format!("{table}\n").as_bytes())
            }
        }
    }

    /// Prints a JSON document on one line.
    pub fn json(&self, schema: &str, document: impl Serialize) -> Result<(), Failure> {
        let text = serde_json::to_string(&WithSchema { schema, document });
        let text = text.map_err(|error| Failure::io("cannot print the result")(error.into()))?;
        self.bytes(format!("{text}\n").as_bytes())
    }

    /// Prints text on stdout. It may come from other clients or from a damaged log, so control characters are escaped.
    #[expect(clippy::unused_self, reason = "all output goes through this type")]
    pub fn bytes(&self, bytes: &[u8]) -> Result<(), Failure> {
        let (text, mut stdout) = (printable(&String::from_utf8_lossy(bytes)), std::io::stdout().lock());
        stdout
            .write_all(text.as_bytes())
            .and_then(|()| stdout.flush())
            .map_err(Failure::io("cannot print the result"))
    }

    /// Prints a note on stderr, unless `--quiet` is given.
    pub fn note(&self, text: &str) {
        if !self.is_quiet {
            eprintln!("{}", printable(text));
        }
    }
}
