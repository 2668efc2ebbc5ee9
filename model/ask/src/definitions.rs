//! The structs and enums of the core, as its source defines them.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use raftlab_core::SOURCE;

/// The definition of a type.
pub(crate) struct Definition {
    /// Its text from its name on, with `[` and `]` in place of `<` and `>`, and without comments or visibilities.
    pub text: String,
    pub is_enum: bool,
    /// True if its `Debug` text has the shape of this definition.
    pub derives_debug: bool,
}

/// All types of the core, by their names.
pub(crate) static DEFINITIONS: LazyLock<BTreeMap<&str, Definition>> = LazyLock::new(|| {
    // An empty line never stands between a type and its attributes.
    let mut definitions = BTreeMap::new();
    for (_, file) in SOURCE {
        let mut lines = file.lines();
        let mut derives_debug = false;
        while let Some(line) = lines.next() {
            derives_debug &= !line.is_empty();
            derives_debug |=
                !line.starts_with("//") && (line.contains("Debug,") || line.contains("Debug)"));

            let declared = without_visibility(line);
            let Some((keyword @ ("struct" | "enum"), first)) = declared.split_once(' ') else {
                continue;
            };
            let has_body = !first.trim_end().ends_with([';', '}']);
            let body = lines
                .by_ref()
                .take_while(|line| has_body && !line.starts_with(['}', ')']));
            let definition = Definition {
                text: std::iter::once(first)
                    .chain(body)
                    .map(code)
                    .collect::<String>()
                    + "}",
                is_enum: keyword == "enum",
                derives_debug,
            };
            derives_debug = false;

            let name = first.split([' ', '(', '<', ';']).next().unwrap_or_default();
            definitions.entry(name).or_insert(definition);
        }
    }
    definitions
});

fn without_visibility(text: &str) -> &str {
    let mut prefixes = ["pub ", "pub(crate) ", "pub(super) "].into_iter();
    prefixes
        .find_map(|prefix| text.strip_prefix(prefix))
        .unwrap_or(text)
}

/// Returns what a line adds to [`Definition::text`].
fn code(line: &str) -> String {
    let line = line.split("//").next().unwrap_or_default().trim();
    if line.starts_with("#[") {
        return String::new();
    }
    let line = without_visibility(line)
        .replace("(pub ", "(")
        .replace("(pub(crate) ", "(");
    line.replace('<', "[").replace('>', "]") + " "
}
