//! The viewer: one web page that plays an execution of a distributed system, in a single file that needs no network.
//!
//! A [`Stream`] describes the execution: the servers, and one event after the other. [`page`] returns the page,
//! and [`draw`] has formats that stand still: text, SVG and Mermaid.
//!
//! The modules in `viewer/` run without a build step. A page of your own has [`STYLE`] and [`script`], and calls
//! `mount` from `main.js`. The modules are joined, because browsers load no modules from files.
//! For that, every import is on one line, and top-level names differ between modules.

pub mod draw;
pub mod overview;
pub mod stream;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

use crate::stream::Stream;

/// Maximum size of the page of a model execution, in bytes, so that it can be mailed.
pub const BYTES_MAX: usize = 2_000_000;

/// Text of the style sheet `viewer.css`.
pub const STYLE: &str = include_str!("viewer/viewer.css");

/// Text of each JavaScript module. A module follows those that it imports.
const MODULES: [&str; 11] = [
    include_str!("viewer/dom.js"),
    include_str!("viewer/words.js"),
    include_str!("viewer/timeline.js"),
    include_str!("viewer/axis.js"),
    include_str!("viewer/stage.js"),
    include_str!("viewer/grid.js"),
    include_str!("viewer/lanes.js"),
    include_str!("viewer/events.js"),
    include_str!("viewer/curves.js"),
    include_str!("viewer/player.js"),
    include_str!("viewer/main.js"),
];

/// Returns a self-contained page that shows a stream.
///
/// # Panics
///
/// Never panics: all map keys are strings.
pub fn page(stream: &Stream) -> String {
    let data = serde_json::to_string(stream).expect("plain data is JSON");
    // Escape `<`, `>` and `&`, so that the browser cannot mistake the embedded JSON for HTML.
    let data = data
        .replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026");
    let parts = [
        ("{{title}}", escape(&stream.title)),
        ("{{style}}", STYLE.to_string()),
        ("{{script}}", script(&[])),
        ("{{data}}", data),
    ];
    fill(include_str!("viewer/index.html"), &parts)
}

/// Returns a [`page`] with less than `bytes_max` bytes, such as [`BYTES_MAX`]. If necessary, it leaves out the first
/// steps and says so, because the last ones show what went wrong. The very last one always stays.
pub fn page_within(mut stream: Stream, bytes_max: usize) -> String {
    let notes = stream.notes.clone();
    loop {
        let (page, count) = (page(&stream), stream.events.len());
        if page.len() < bytes_max || count < 2 {
            return page;
        }
        for event in stream.events.drain(..count.div_ceil(10)) {
            stream.initial.extend(event.after);
            stream.in_flight.extend(event.sent);
        }
        stream.in_flight.retain(|message| {
            stream
                .events
                .iter()
                .any(|event| event.delivered == Some(message.id))
        });
        let note = format!(
            "Steps 1 to {} are not shown, to keep this page small.",
            stream.events[0].at - 1
        );
        stream.notes = [&[note], &notes[..]].concat();
    }
}

/// Returns the viewer's JavaScript modules and `others` as one, without their imports and exports.
pub fn script(others: &[&str]) -> String {
    let lines = MODULES
        .iter()
        .chain(others)
        .flat_map(|text| text.lines())
        .filter(|line| !line.starts_with("import "));
    lines
        .flat_map(|line| [line.strip_prefix("export ").unwrap_or(line), "\n"])
        .collect()
}

/// Replaces the placeholders of a template, such as `{{title}}`, by their values in `parts`. Placeholders inside a
/// value are not replaced.
///
/// # Panics
///
/// Panics if the template contains an unknown placeholder.
pub fn fill(template: &str, parts: &[(&str, String)]) -> String {
    let mut page = String::new();
    let mut rest = template;
    while let Some(at) = rest.find("{{") {
        page.push_str(&rest[..at]);
        rest = &rest[at..];
        let part = parts.iter().find(|(name, _)| rest.starts_with(name));
        let (name, part) = part.expect("the template has no unknown placeholders");
        page.push_str(part);
        rest = &rest[name.len()..];
    }
    page.push_str(rest);
    page
}

/// Escapes text for markup and attributes. Characters that are invalid in XML become replacement characters.
pub fn escape(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '"' => safe.push_str("&quot;"),
            '\'' => safe.push_str("&#39;"),
            '\n' | '\t' => safe.push(' '),
            c if c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}') => safe.push('\u{fffd}'),
            c => safe.push(c),
        }
    }
    safe
}
