//! Layout of the table, for a terminal or as plain text.

use std::net::SocketAddr;

use raftlab_node::api::{PeerStatus, StatusDocument};
use raftlab_units::format::{float, latency};
use ratatui::buffer::Buffer;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::Line;
use ratatui::widgets::{Row as TableRow, Table, Widget};

/// Names and widths of the columns.
const COLUMNS: [(&str, u16); 13] = [
    ("server", 8),
    ("role", 13),
    ("term", 6),
    ("leader", 6),
    ("commit", 10),
    ("applied", 10),
    ("lag", 8),
    ("rtt", 9),
    ("fsync p50", 10),
    ("fsync p99", 10),
    ("entries/s", 9),
    ("keys", 9),
    ("waiting", 7),
];

/// State of all servers at one moment.
#[derive(Clone, Debug)]
pub struct View {
    /// One row per server, sorted by name; servers that cannot be reached come last.
    pub rows: Vec<Row>,
}

/// State of one server.
#[derive(Clone, Debug)]
pub struct Row {
    /// Client address of the server.
    pub address: SocketAddr,
    /// Status of the server, or the error if there is none.
    pub status: Result<StatusDocument, String>,
    /// Committed entries per second since the last update, if there was one.
    pub per_second: Option<f64>,
}

impl Row {
    /// Returns the row of a server that has not responded yet.
    pub fn unknown(address: SocketAddr) -> Row {
        Row { address, status: Err("it has not responded".into()), per_second: None }
    }

    /// Returns the sort key, which puts `n2` before `n10`.
    fn sort_key(&self) -> (usize, String) {
        self.status.as_ref().map_or((usize::MAX, self.address.to_string()), |status| {
            (status.server.len(), status.server.clone())
        })
    }
}

impl View {
    /// Returns a table of these rows, sorted.
    pub fn new(mut rows: Vec<Row>) -> View {
        rows.sort_by_cached_key(Row::sort_key);
        View { rows }
    }

    /// Returns the table as text, in lines of at most `width` characters.
    pub fn to_text(&self, width: u16) -> String {
        let height = u16::try_from(self.rows.len()).unwrap_or(u16::MAX).saturating_add(4);
        let area = Rect::new(0, 0, width, height);
        let mut buffer = Buffer::empty(area);
        self.render(area, &mut buffer);
        let mut text = String::new();
        for y in 0..height {
            let line: String = (0..width).map(|x| buffer[(x, y)].symbol()).collect();
            text.push_str(line.trim_end());
            text.push('\n');
        }
        text.trim_end().to_string() + "\n"
    }

    /// Draws the table.
    pub fn render(&self, area: Rect, buffer: &mut Buffer) {
        let [title, table, end] =
            Layout::vertical([Constraint::Length(2), Constraint::Fill(1), Constraint::Length(1)]).areas(area);
        Line::from(self.title()).style(Modifier::BOLD).render(title, buffer);
        let header = TableRow::new(COLUMNS.map(|(name, _)| name)).style(Modifier::UNDERLINED);
        let widths = COLUMNS.map(|(_, width)| Constraint::Length(width));
        let leader = self.leader();
        let rows = self.rows.iter().map(|row| table_row(row, leader));
        Widget::render(Table::new(rows, widths).header(header), table, buffer);
        // An error message is too long for one column, so it is drawn across the columns of its row.
        for (at, row) in self.rows.iter().enumerate() {
            let Ok(at) = u16::try_from(at) else { break };
            if let (Err(message), true) = (&row.status, at.saturating_add(1) < table.height) {
                let line = Rect::new(table.x, table.y + 1 + at, table.width, 1);
                let address = row.address.to_string();
                let text = if message.contains(&address) {
                    message.clone()
                } else {
                    format!("{address}  {message}")
                };
                Line::from(text).style(Style::new().fg(Color::Red)).render(line, buffer);
            }
        }
        Line::from("q: quit").style(Modifier::DIM).render(end, buffer);
    }

    /// Returns the leader with the highest term. An old leader may not know yet that it was replaced.
    fn leader(&self) -> Option<&StatusDocument> {
        let all = self.rows.iter().filter_map(|row| row.status.as_ref().ok());
        all.filter(|status| status.role == "leader").max_by_key(|status| status.term)
    }

    fn title(&self) -> String {
        let reached = self.rows.iter().filter(|row| row.status.is_ok()).count();
        let leads = self.leader().map_or("no leader".to_string(), |leader| {
            let members = &leader.members;
            format!(
                "{} leads in term {} · quorum {} · tolerated failures {} · read mode {}",
                leader.server, leader.term, members.quorum, members.tolerates, leader.read_mode
            )
        });
        format!("{reached} of {} servers · {leads}", self.rows.len())
    }
}

fn table_row<'a>(row: &Row, leader: Option<&StatusDocument>) -> TableRow<'a> {
    let Ok(status) = &row.status else { return TableRow::new([String::new()]) };
    let peer = leader.and_then(|leader| leader.peers.iter().find(|peer| peer.server == status.server));
    let known = |known: Option<String>| known.unwrap_or("-".into());
    let lag = known(peer.map(|PeerStatus { lag, .. }| lag.to_string()));
    let round_trip = known(peer.and_then(|peer| peer.round_trip_us).map(float).map(latency));
    let cells = [
        status.server.clone(),
        status.role.clone(),
        status.term.to_string(),
        known(status.leader.clone()),
        status.commit.to_string(),
        status.applied.to_string(),
        lag,
        round_trip,
        latency(float(status.fsync_p50_us)),
        latency(float(status.fsync_p99_us)),
        known(row.per_second.map(|rate| format!("{rate:.0}"))),
        status.keys.to_string(),
        status.waiting.to_string(),
    ];
    let style = match status.role.as_str() {
        "leader" => Style::new().fg(Color::Green).add_modifier(Modifier::BOLD),
        "follower" => Style::new(),
        _ => Style::new().fg(Color::Yellow),
    };
    TableRow::new(cells).style(style)
}
