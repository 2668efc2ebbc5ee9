//! A Mermaid sequence diagram, for Markdown.
//!
//! Arrows in Mermaid are horizontal, so a message appears only at its delivery.

use std::collections::BTreeMap;

use super::{Frame, Sent, frames, log, messages, survived, wrap};
use crate::stream::{Message, ServerState, Stream};

/// Maximum width of a note. Mermaid does not wrap notes itself.
const NOTE_CHARS: usize = 60;

/// Returns the stream as a `sequenceDiagram`.
pub fn mermaid(stream: &Stream) -> String {
    let mut lines = Vec::new();
    if !stream.title.is_empty() {
        lines.push(front_matter(&stream.title));
    }
    lines.push("sequenceDiagram".to_string());
    for server in &stream.servers {
        lines.push(format!("  participant {server}"));
    }

    // Each step is an arrow or a note, followed by a note for each server that it changes.
    let messages = messages(stream);
    for frame in frames(stream) {
        lines.extend(arrow(&frame, &messages).or_else(|| event_note(&frame, &stream.servers)));
        if let (Some(server), Some(mistake)) = (&frame.event.server, &frame.event.mistake) {
            lines.push(note(server, mistake));
        }
        for (lane, server) in stream.servers.iter().enumerate() {
            let changes = changes(frame.before[lane], frame.after[lane]);
            if !changes.is_empty() {
                lines.push(note(server, &changes.join(" · ")));
            }
        }
    }

    // The violation is a note across all servers. For liveness, the note starts with the events that follow the last
    // step (the sequel).
    if let Some(ending) = &stream.ending {
        let text = [&stream.sequel[..], &[format!("✗ {ending}")]]
            .concat()
            .join(" · ");
        match &stream.servers[..] {
            [] => {}
            [only] => lines.push(note(only, &text)),
            [first, .., last] => lines.push(note(&format!("{first},{last}"), &text)),
        }
    }
    lines.join("\n") + "\n"
}

/// Returns the YAML block that gives a diagram its title.
fn front_matter(title: &str) -> String {
    // Mermaid removes tags from a title, and does not decode character codes in it.
    let title = title.replace('<', "‹").replace('>', "›");
    // A JSON string is also valid YAML.
    let quoted = serde_json::Value::from(title);
    format!("---\ntitle: {quoted}\n---")
}

/// Returns the arrow of the message that a step delivers or drops, if there is one.
fn arrow(frame: &Frame, messages: &BTreeMap<u64, Sent>) -> Option<String> {
    let event = frame.event;
    let id = event.delivered.or(event.dropped)?;
    let message = messages.get(&id)?.message;

    let Message { from, to, .. } = message;
    let step = event.at;
    let content = format!("@{} {}", message.term, escape(&message.text));
    Some(if event.dropped.is_some() {
        format!("  {from}-x{to}: {step} · lost {content}")
    } else {
        format!("  {from}->>{to}: {step} · {content}")
    })
}

/// Returns a note with the label of a step, if it happens at a server.
fn event_note(frame: &Frame, servers: &[String]) -> Option<String> {
    let lane = frame.lane?;
    let step = frame.event.at;
    let label = frame.label();
    let text = if frame.crashes(lane) {
        format!("{step} · ✗ {label} ({})", survived(frame.after[lane]))
    } else {
        format!("{step} · {label}")
    };
    Some(note(&servers[lane], &text))
}

/// Returns the changes of a server, such as `⇨ leader @1`.
fn changes(before: &ServerState, after: &ServerState) -> Vec<String> {
    let mut changes = Vec::new();
    if before.term != after.term || before.role != after.role {
        changes.push(format!("⇨ {} @{}", after.role.name(), after.term));
    }
    if log(before) != log(after) {
        changes.push(format!("log {}", log(after)));
    }
    if before.commit != after.commit {
        changes.push(format!("commit {}", after.commit));
    }
    changes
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
