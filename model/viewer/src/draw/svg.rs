//! The picture: a lane for each server, time from top to bottom, and an arrow for each message from sending to
//! delivery.
//!
//! The color of a lane shows the role of the server. Where a log changed, it is drawn next to the lane, with one box
//! per entry in the color of its term. A thick border means that the server knows the entry is committed. A dashed
//! border means that the entry is not on the server's disk yet.
//!
//! Elements have plain attributes and no ids, so that a page can contain several pictures. Their text is written by
//! hand, so that the same execution always gives the same bytes.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::layout::{
    BESIDE, LABEL, LEADING, Layout, MARGIN, Note, Row, SLOT, SLOT_PITCH, SLOTS_MAX, chars_in, px,
    stub_depth, text_width,
};
use super::{initial, wrap};
use crate::escape;
use crate::stream::{Message, Role, ServerState, Stream};

/// Number of rows after which a message counts as late.
const LATE_ROWS: usize = 20;

/// Colors of the terms, light enough for dark text. Terms 1 and 9 have the same color.
const TERMS: [&str; 8] = [
    "#fde2a7", "#b9e3c6", "#bcd7f5", "#f6c1c7", "#d9c9f0", "#c5ebe9", "#f3d0b0", "#d8dfa5",
];

const FONT: &str = r##"font-family="ui-monospace, Menlo, Consolas, 'DejaVu Sans Mono', monospace" font-size="11" fill="#1b1f24""##;
const FAINT: &str = r##"fill="#7a828c""##;
const RED: &str = r##"fill="#b3261e""##;
const BOLD: &str = r#"font-weight="bold""#;
const END: &str = r#"text-anchor="end""#;
const MIDDLE: &str = r#"text-anchor="middle""#;
/// An outline in the background color, which keeps text readable on top of an arrow.
const HALO: &str = r##"stroke="#ffffff" stroke-width="3" paint-order="stroke""##;

type Point = (i32, i32);

/// Returns the stream as one SVG element, for a file or for a page.
pub fn svg(stream: &Stream) -> String {
    let layout = &Layout::new(stream);
    let Layout { width, bottom, .. } = *layout;
    let mut body = lines(
        (MARGIN, MARGIN + 12),
        20,
        &[BOLD, r#"font-size="15""#],
        &layout.title,
    ) + &legend(layout);
    body.extend(layout.rows.iter().map(|row| gutter(layout, row)));
    body.extend((0..layout.lanes.len()).map(|lane| bar(layout, lane)));
    // Stubs are drawn first, because the labels of arrows are more important.
    body.extend(layout.rows.iter().map(|row| stubs(layout, row)));
    body.extend((0..layout.rows.len()).filter_map(|row| arrow(layout, row)));
    body.extend(layout.notes.iter().map(|note| beside(layout, note)));
    body.extend(layout.rows.iter().filter_map(|row| event(layout, row)));
    let mut height = bottom + 16;
    if let Some(ending) = &stream.ending {
        let ending = wrap(ending, chars_in(width - 4 * MARGIN, 13));
        let size = (width - 2 * MARGIN, 18 * px(ending.len()) + 14);
        let style = [RED, BOLD, r#"font-size="12""#];
        body += &rect(
            (MARGIN, bottom + 14),
            size,
            r##"class="violation" rx="4" fill="#fdecea" stroke="#b3261e""##,
        );
        body += &text((MARGIN + 12, bottom + 34), &style, "✗ ");
        body += &lines((MARGIN + 30, bottom + 34), 18, &style, &ending);
        height += size.1 + 14;
    }
    let size = format!(r#"viewBox="0 0 {width} {height}" width="{width}" height="{height}""#);
    let ground = rect((0, 0), (width, height), r##"fill="#ffffff""##);
    format!("<svg xmlns=\"http://www.w3.org/2000/svg\" {size} {FONT}>\n{ground}{body}</svg>\n")
}

fn legend(layout: &Layout) -> String {
    let roles = [Role::Follower, Role::Candidate, Role::Leader];
    let mut items = roles
        .map(|role| (role_paint(role), role.name().to_string()))
        .to_vec();
    let logs = layout
        .notes
        .iter()
        .filter_map(|note| note.log)
        .flat_map(|server| &server.log);
    let terms: BTreeSet<_> = logs.map(|entry| entry.term).collect();
    items.extend(
        terms
            .iter()
            .take(8)
            .map(|term| (slot_paint(Some(*term), false, true), format!("term {term}"))),
    );
    if !terms.is_empty() {
        items.push((slot_paint(None, true, true), "committed".to_string()));
        items.push((
            slot_paint(None, false, false),
            "not on its disk".to_string(),
        ));
    }
    let (mut drawn, mut x, y) = (String::new(), MARGIN, layout.legend);
    for (paint, word) in items {
        drawn += &(rect((x, y - 9), (14, 11), &paint) + &text((x + 19, y), &[FAINT], &word));
        x += text_width(&word) + 35;
    }
    drawn
}

/// Draws a step's background, number, label and reasons, and the thin line to its lane.
fn gutter(
    layout: &Layout,
    Row {
        frame,
        top,
        y,
        bottom,
        label,
        reasons,
        ..
    }: &Row,
) -> String {
    let mut drawn = String::new();
    if frame.event.at % 2 == 0 {
        drawn += &rect(
            (0, *top),
            (layout.width, bottom - top),
            r##"fill="#f6f7f9""##,
        );
    }
    if let Some(lane) = frame.lane {
        drawn += &line(
            (LABEL + text_width(&label[0]) + 8, *y),
            (layout.lanes[lane], *y),
            r##"stroke="#e3e6ea""##,
        );
    }
    drawn += &text(
        (LABEL - 10, y + 4),
        &[FAINT, END],
        &frame.event.at.to_string(),
    );
    drawn += &lines((LABEL, y + 4), LEADING, &[], label);
    drawn
        + &lines(
            (LABEL + 12, y + 4 + LEADING * px(label.len())),
            LEADING,
            &[r##"fill="#8a5a00""##],
            reasons,
        )
}

/// Draws a lane, in the colors of the server's roles. Each new role is drawn over the rest of the lane.
fn bar(layout: &Layout, lane: usize) -> String {
    let (x, name) = (layout.lanes[lane], &layout.stream.servers[lane]);
    let part = |y: i32, role| rect((x - 5, y), (10, layout.bottom + 8 - y), &role_paint(role));
    let mut drawn = text(
        (x, layout.top - 10),
        &[BOLD, MIDDLE, r#"font-size="14""#],
        name,
    );
    drawn += &part(layout.top, initial(layout.stream)[lane].role);
    let changes = layout
        .rows
        .iter()
        .filter(|row| row.frame.before[lane].role != row.frame.after[lane].role);
    drawn.extend(changes.map(|row| part(row.y, row.frame.after[lane].role)));
    group("lane", name, &drawn)
}

/// Draws the starts of the messages of a row that are never delivered, below each other.
fn stubs(layout: &Layout, row: &Row) -> String {
    let stub = |(above, message): (usize, &&Message)| {
        let (x, to) = (layout.x_of(&message.from), &message.to);
        let side = (layout.x_of(to) - x).signum();
        let end = (x + 26 * side, row.y + stub_depth(above + 1));
        let (anchor, label) = if side < 0 {
            (END, format!("{to} ⇤"))
        } else {
            ("", format!("⇥ {to}"))
        };
        let paint = format!(r#"stroke="{}" stroke-opacity="0.6""#, stroke(message).0);
        let drawn = line((x + 5 * side, row.y), end, &paint)
            + &text(
                (end.0 + 2 * side, end.1 + 4),
                &[FAINT, HALO, anchor],
                &label,
            );
        group(
            "lost",
            &format!(
                "{message}, sent at step {}, never delivered here",
                row.frame.event.at
            ),
            &drawn,
        )
    };
    row.lost
        .iter()
        .flat_map(|side| side.iter().enumerate().map(stub))
        .collect()
}

/// Draws the message that arrives in a row, with a label near the head of its arrow.
fn arrow(layout: &Layout, at: usize) -> Option<String> {
    let (Row { frame, y, .. }, rows) = (&layout.rows[at], &layout.rows);
    let (sender, message) = layout.messages.get(&frame.event.delivered?)?;
    let sent = sender.map(|sender| rows.partition_point(|row| row.frame.event.at < sender.at));
    let (from, to, (color, dash)) = (
        layout.x_of(&message.from),
        layout.x_of(&message.to),
        stroke(message),
    );
    let side = (to - from).signum();
    let (mut tail, head) = (
        (from + 5 * side, sent.map_or(y - 20, |sent| rows[sent].y)),
        (to - 7 * side, *y),
    );
    let (mut drawn, mut label) = (
        String::new(),
        format!("@{} {}", message.term, message.label),
    );
    if let Some(sent) = sent.filter(|sent| at - sent > LATE_ROWS) {
        // A late message is a faint line, and a normal arrow at its end.
        label = format!("{label}, from {}", rows[sent].frame.event.at);
        let bend = (
            head.0 - side * (text_width(&label) + 16).min((head.0 - tail.0).abs() - 12),
            y - 14,
        );
        drawn += &line(
            tail,
            bend,
            &format!(r#"stroke="{color}" stroke-opacity="0.3""#),
        );
        tail = bend;
    }
    drawn += &line(
        tail,
        head,
        &format!(r#"stroke="{color}" stroke-width="1.5" stroke-dasharray="{dash}""#),
    );
    // The head and the label are drawn level, and then turned around the head.
    let turn = (f64::from(head.1 - tail.1) / f64::from(head.0 - tail.0))
        .atan()
        .to_degrees();
    let ((x, y), back) = (head, head.0 - 9 * side);
    let turned = format!(r#"fill="{color}" transform="rotate({turn:.1} {x} {y})""#);
    let _ = writeln!(
        drawn,
        r#"<polygon points="{x},{y} {back},{} {back},{}" {turned}/>"#,
        y - 4,
        y + 4
    );
    drawn += &text(
        (x - 14 * side, y - 4),
        &[&turned, HALO, if side > 0 { END } else { "" }],
        &label,
    );
    let sent = sender.map_or(String::new(), |sender| {
        format!(", sent at step {}", sender.at)
    });
    Some(group(
        "delivered",
        &format!("{message}{sent}, delivered at step {}", frame.event.at),
        &drawn,
    ))
}

/// Draws the text and log next to a lane.
fn beside(layout: &Layout, note: &Note) -> String {
    let lane = layout.lanes[note.lane];
    let (x, anchor) = if note.is_left {
        (lane - BESIDE, END)
    } else {
        (lane + BESIDE, "")
    };
    let below = note.y + LEADING * px(note.lines.len());
    lines((x, note.y), LEADING, &[HALO, anchor], &note.lines)
        + &lines(
            (x, below),
            LEADING,
            &[HALO, RED, anchor],
            note.dropped.as_slice(),
        )
        + &note.log.map_or(String::new(), |server| {
            log((x, note.log_top()), note.is_left, server)
        })
}

/// Draws the newest entries of a log, from left to right. The log ends at `x` if `ends_at_x` is true, and starts there
/// otherwise.
fn log((x, y): Point, ends_at_x: bool, server: &ServerState) -> String {
    let shown = &server.log[server.log.len().saturating_sub(SLOTS_MAX)..];
    let has_older = shown.len() < server.log.len() || server.snapshot.is_some();
    let width = px(shown.len() - 1) * SLOT_PITCH + SLOT.0;
    let mut left = if ends_at_x {
        x - width
    } else {
        x + 16 * i32::from(has_older)
    };
    let mut drawn = if has_older {
        text((left - 4, y + 12), &[FAINT, END], "…")
    } else {
        String::new()
    };
    for entry in shown {
        let is_committed = entry.index <= server.commit;
        let place = if entry.durable {
            "on disk"
        } else {
            "not on disk"
        };
        let title = format!(
            "{entry}, {place}{}",
            if is_committed { ", committed" } else { "" }
        );
        let mut label = format!("{} {}", entry.index, entry.value);
        if label.chars().count() > 7 {
            label = label.chars().take(6).chain(['…']).collect();
        }
        let slot = rect(
            (left, y),
            SLOT,
            &slot_paint(Some(entry.term), is_committed, entry.durable),
        ) + &text(
            (left + SLOT.0 / 2, y + 13),
            &[MIDDLE, r#"font-size="10""#],
            &label,
        );
        drawn += &group("entry", &title, &slot);
        left += SLOT_PITCH;
    }
    drawn
}

/// Draws the event on its lane.
fn event(layout: &Layout, Row { frame, y, .. }: &Row) -> Option<String> {
    let lane = frame.lane?;
    let (x, paint) = (layout.lanes[lane], role_paint(frame.after[lane].role));
    let drawn = if frame.crashes(lane) {
        text(
            (x, y + 8),
            &[RED, BOLD, HALO, MIDDLE, r#"font-size="22""#],
            "✗",
        )
    } else {
        format!(
            r##"<circle cx="{x}" cy="{y}" r="5" {paint} stroke="#1b1f24" stroke-width="1.5"/>"##
        )
    };
    Some(group("event", frame.label(), &drawn))
}

fn role_paint(role: Role) -> String {
    let color = match role {
        Role::Follower => "#c3c9d2",
        Role::PreCandidate | Role::Candidate => "#f2b134",
        Role::Leader => "#2f7fd1",
    };
    format!(r#"fill="{color}""#)
}

/// Returns the attributes of an entry's box. Without a term, it is not filled.
fn slot_paint(term: Option<u64>, is_committed: bool, is_durable: bool) -> String {
    let fill = term.map_or("none", |term| TERMS[(term.saturating_sub(1) % 8) as usize]);
    let rim = if is_committed { "2.5" } else { "1" };
    let dash = if is_durable {
        ""
    } else {
        r#" stroke-dasharray="3 2""#
    };
    format!(r##"rx="2" fill="{fill}" stroke="#1b1f24" stroke-width="{rim}"{dash}"##)
}

/// Returns color and dashes of a kind of message: elections, replication and the rest differ in color, and replies are
/// dashed.
fn stroke(message: &Message) -> (&'static str, &'static str) {
    match message.kind.as_str() {
        "RequestVote" | "PreVote" => ("#7b4fb5", "none"),
        "VoteReply" | "PreVoteReply" => ("#7b4fb5", "5 3"),
        "AppendEntries" | "InstallSnapshot" => ("#12745a", "none"),
        "AppendReply" | "SnapshotReply" => ("#12745a", "5 3"),
        "NewerTerm" => ("#b0521a", "5 3"),
        _ => ("#b0521a", "none"),
    }
}

/// Returns a group of elements with a tooltip.
fn group(class: &str, title: &str, elements: &str) -> String {
    format!(
        "<g class=\"{class}\"><title>{}</title>\n{elements}</g>\n",
        escape(title)
    )
}

fn rect((x, y): Point, (width, height): Point, paint: &str) -> String {
    format!("<rect x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\" {paint}/>\n")
}

fn line((x1, y1): Point, (x2, y2): Point, paint: &str) -> String {
    format!("<line x1=\"{x1}\" y1=\"{y1}\" x2=\"{x2}\" y2=\"{y2}\" {paint}/>\n")
}

/// Returns a text with its baseline at `y`.
fn text((x, y): Point, style: &[&str], text: &str) -> String {
    format!(
        "<text x=\"{x}\" y=\"{y}\" {}>{}</text>\n",
        style.join(" "),
        escape(text)
    )
}

/// Returns lines of text, `leading` pixels below each other.
fn lines((x, y): Point, leading: i32, style: &[&str], lines: &[String]) -> String {
    (0..)
        .zip(lines)
        .map(|(at, line)| text((x, y + at * leading), style, line))
        .collect()
}
