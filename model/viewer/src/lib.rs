//! The viewer: one web page that plays an execution of Raft, in a single file that needs no network.
//!
//! A [`Stream`] describes the execution: the servers, and one event after the other. [`page`] returns the page,
//! and [`draw`] has formats that stand still: text, SVG and Mermaid.
//!
//! The JavaScript in `viewer/` runs without a build step. To embed the viewer in another page, include [`STYLE`] and
//! the [`import_map`], and import `mount` from `#viewer/main.js`.

pub mod annotate;
pub mod decision;
pub mod draw;
pub mod overview;
pub mod quorum;
pub mod stream;

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::stream::Stream;

/// Maximum size of the page of a model execution, in bytes, so that it can be mailed.
pub const BYTES_MAX: usize = 2_000_000;

/// Text of the style sheet `viewer.css`.
pub const STYLE: &str = include_str!("viewer/viewer.css");

/// A JavaScript module: the name by which other modules import it, and its text.
pub type Module = (&'static str, &'static str);

/// The viewer's modules. `checks/course/package.json` gives them the same names, for the tools that check them.
const MODULES: &[Module] = &[
    ("#viewer/axis.js", include_str!("viewer/axis.js")),
    ("#viewer/cells.js", include_str!("viewer/cells.js")),
    ("#viewer/changes.js", include_str!("viewer/changes.js")),
    ("#viewer/chart.js", include_str!("viewer/chart.js")),
    ("#viewer/client.js", include_str!("viewer/client.js")),
    (
        "#viewer/comparison.js",
        include_str!("viewer/comparison.js"),
    ),
    ("#viewer/curves.js", include_str!("viewer/curves.js")),
    ("#viewer/dom.js", include_str!("viewer/dom.js")),
    ("#viewer/events.js", include_str!("viewer/events.js")),
    ("#viewer/fields.js", include_str!("viewer/fields.js")),
    ("#viewer/film.js", include_str!("viewer/film.js")),
    ("#viewer/geometry.js", include_str!("viewer/geometry.js")),
    ("#viewer/grid.js", include_str!("viewer/grid.js")),
    ("#viewer/inspector.js", include_str!("viewer/inspector.js")),
    (
        "#viewer/introduced.js",
        include_str!("viewer/introduced.js"),
    ),
    (
        "#viewer/lane-drawing.js",
        include_str!("viewer/lane-drawing.js"),
    ),
    ("#viewer/lanes.js", include_str!("viewer/lanes.js")),
    ("#viewer/legend.js", include_str!("viewer/legend.js")),
    ("#viewer/main.js", include_str!("viewer/main.js")),
    ("#viewer/network.js", include_str!("viewer/network.js")),
    ("#viewer/numbers.js", include_str!("viewer/numbers.js")),
    ("#viewer/periods.js", include_str!("viewer/periods.js")),
    ("#viewer/player.js", include_str!("viewer/player.js")),
    ("#viewer/pointing.js", include_str!("viewer/pointing.js")),
    ("#viewer/raft.js", include_str!("viewer/raft.js")),
    ("#viewer/sections.js", include_str!("viewer/sections.js")),
    ("#viewer/server.js", include_str!("viewer/server.js")),
    ("#viewer/shapes.js", include_str!("viewer/shapes.js")),
    ("#viewer/stage.js", include_str!("viewer/stage.js")),
    ("#viewer/strip.js", include_str!("viewer/strip.js")),
    ("#viewer/timeline.js", include_str!("viewer/timeline.js")),
    ("#viewer/timers.js", include_str!("viewer/timers.js")),
    ("#viewer/traffic.js", include_str!("viewer/traffic.js")),
    ("#viewer/words.js", include_str!("viewer/words.js")),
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
        ("{{modules}}", import_map(&[])),
        ("{{data}}", data),
    ];
    fill(include_str!("viewer/index.html"), &parts)
}

/// Returns a [`page`] with less than `bytes_max` bytes, such as [`BYTES_MAX`]. If necessary, it leaves out the first
/// steps and says so, because the last ones show what went wrong. The very last one always stays.
pub fn page_within(mut stream: Stream, bytes_max: usize) -> String {
    let original_notes = stream.notes.clone();
    let mut too_many = stream.events.len() - fitting_events(&stream, bytes_max);
    loop {
        if too_many > 0 {
            skip_events(&mut stream, too_many);
            let last_skipped = stream.events[0].at - 1;
            stream.notes = vec![format!(
                "Steps 1 to {last_skipped} are not shown, to keep this page small."
            )];
            stream.notes.extend_from_slice(&original_notes);
        }

        let page = page(&stream);
        let steps = stream.events.len();
        if page.len() < bytes_max || steps < 2 {
            return page;
        }
        too_many = steps.div_ceil(10);
    }
}

/// Returns how many of the last events it takes to fill `bytes_max` bytes. No page of that size has more.
fn fitting_events(stream: &Stream, bytes_max: usize) -> usize {
    let mut bytes = 0;
    for (count, event) in (1..).zip(stream.events.iter().rev()) {
        bytes += serde_json::to_string(event).map_or(0, |json| json.len());
        if bytes >= bytes_max {
            return count;
        }
    }
    stream.events.len()
}

/// Removes the first `count` events, and makes the state after them the initial one.
fn skip_events(stream: &mut Stream, count: usize) {
    for event in stream.events.drain(..count) {
        stream.initial.extend(event.after);
        stream.in_flight.extend(event.sent);
    }

    let events = stream.events.iter();
    let delivered: BTreeSet<_> = events.filter_map(|event| event.delivered).collect();
    stream
        .in_flight
        .retain(|message| delivered.contains(&message.id));
}

/// Returns a `<script type="importmap">` element that contains the viewer's modules and `others`.
///
/// Browsers load no modules from files on disk, so the map gives each module a `data:` URL with its whole text. A relative
/// path means nothing inside such a URL, which is why modules import each other by names such as `#viewer/dom.js`.
pub fn import_map(others: &[Module]) -> String {
    let mut imports = serde_json::Map::new();
    for (name, text) in MODULES.iter().chain(others) {
        let text = text.replace('\r', "");
        // Without this comment, stack traces and the debugger would name a module by its whole URL.
        let source = format!("{text}//# sourceURL={}", name.trim_start_matches('#'));
        imports.insert((*name).to_string(), data_url(&source).into());
    }

    let map = serde_json::json!({ "imports": imports });
    format!("<script type=\"importmap\">\n{map:#}\n</script>")
}

/// Returns a URL that contains a script. Only the characters that would confuse a URL or HTML are encoded.
fn data_url(script: &str) -> String {
    let mut url = String::from("data:text/javascript;charset=utf-8,");
    for c in script.chars() {
        if c.is_ascii_control() || matches!(c, '%' | '#' | '?' | '<') {
            let _ = write!(url, "%{:02X}", u32::from(c));
        } else {
            url.push(c);
        }
    }
    url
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
    while let Some(start) = rest.find("{{") {
        page.push_str(&rest[..start]);
        rest = &rest[start..];

        let (placeholder, value) = parts
            .iter()
            .find(|(placeholder, _)| rest.starts_with(placeholder))
            .expect("the template has no unknown placeholders");
        page.push_str(value);
        rest = &rest[placeholder.len()..];
    }
    page.push_str(rest);

    // A page must not depend on the line endings of the files from which it is made.
    page.replace("\r\n", "\n")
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
