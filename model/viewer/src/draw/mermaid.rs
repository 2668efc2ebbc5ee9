//! A Mermaid sequence diagram, for Markdown.
//!
//! Arrows in Mermaid are horizontal, so a message appears only at its delivery.

use super::{frames, log, messages, survived, wrap};
use crate::stream::{Message, ServerState, Stream};

/// Maximum width of a note. Mermaid does not wrap notes itself.
const NOTE_CHARS: usize = 60;

/// Returns the stream as a `sequenceDiagram`.
pub fn mermaid(stream: &Stream) -> String {
    let mut lines = Vec::new();
    if !stream.title.is_empty() {
        // A JSON string is also valid YAML. Mermaid removes tags from a title, and does not decode character codes in
        // it.
        let title = stream.title.replace('<', "‹").replace('>', "›");
        lines.push(format!(
            "---\ntitle: {}\n---",
            serde_json::Value::from(title)
        ));
    }
    lines.push("sequenceDiagram".to_string());
    lines.extend(
        stream
            .servers
            .iter()
            .map(|server| format!("  participant {server}")),
    );
    let messages = messages(stream);
    for frame in frames(stream) {
        let (event, step, label) = (frame.event, frame.event.at, frame.label());
        if let Some((_, message)) = event
            .delivered
            .or(event.dropped)
            .and_then(|id| messages.get(&id))
        {
            let Message {
                from,
                to,
                term,
                text,
                ..
            } = message;
            let (arrow, lost) = if event.dropped.is_some() {
                ("-x", "lost ")
            } else {
                ("->>", "")
            };
            lines.push(format!(
                "  {from}{arrow}{to}: {step} · {lost}@{term} {}",
                escape(text)
            ));
        } else if let Some(lane) = frame.lane {
            let crashed = frame
                .crashes(lane)
                .then(|| format!("✗ {label} ({})", survived(frame.after[lane])));
            lines.push(note(
                &stream.servers[lane],
                &format!("{step} · {}", crashed.as_deref().unwrap_or(label)),
            ));
        }
        for (lane, server) in stream.servers.iter().enumerate() {
            lines.extend(
                changes(frame.before[lane], frame.after[lane]).map(|text| note(server, &text)),
            );
        }
    }
    if let (Some(ending), Some(first), Some(last)) = (
        &stream.ending,
        stream.servers.first(),
        stream.servers.last(),
    ) {
        let over = if first == last {
            first.clone()
        } else {
            format!("{first},{last}")
        };
        lines.push(note(&over, &format!("✗ {ending}")));
    }
    lines.join("\n") + "\n"
}

/// Returns the changes of a server, such as `⇨ leader @1`.
fn changes(was: &ServerState, is: &ServerState) -> Option<String> {
    let parts = [
        ((was.term, was.role) != (is.term, is.role))
            .then(|| format!("⇨ {} @{}", is.role.name(), is.term)),
        (log(was) != log(is)).then(|| format!("log {}", log(is))),
        (was.commit != is.commit).then(|| format!("commit {}", is.commit)),
    ];
    parts
        .into_iter()
        .flatten()
        .reduce(|all, part| all + " · " + &part)
}

fn note(over: &str, text: &str) -> String {
    let lines: Vec<_> = wrap(text, NOTE_CHARS)
        .iter()
        .map(|line| escape(line))
        .collect();
    format!("  Note over {over}: {}", lines.join("<br/>"))
}

/// Escapes characters with a special meaning: `;` ends a statement, and `#` starts a character code.
fn escape(text: &str) -> String {
    let escape = |c: char| match c {
        '#' | ';' | '<' | '>' | '\n' => format!("#{};", u32::from(c)),
        c => c.to_string(),
    };
    text.chars().map(escape).collect()
}
