//! Executions as text, as pictures, and as JSON.
//!
//! Every format is a pure function of a [`Story`] and [`Options`], so that two runs give the same bytes. `view.rs`
//! selects what is shown, in the same way for all formats.
//!
//! | file | subject |
//! |---|---|
//! | `view.rs` | selects the steps, lanes and messages that are shown, and finds out where each message was sent |
//! | `text.rs` | text with one line per event and one column per server |
//! | `svg.rs`, `layout.rs`, `ink.rs` | the picture: its content, positions, and SVG elements |
//! | `events.rs` | a stream of events, as JSON and as the web page that plays it |
//! | `mermaid.rs` | a sequence diagram for Markdown |

pub mod events;
pub(crate) mod ink;
mod layout;
pub mod mermaid;
pub mod svg;
pub mod text;
mod view;

use std::fmt;
use std::str::FromStr;

use raftlab_core::NodeId;
use raftlab_units::suggest;

use crate::story::Story;
use crate::stream::{Badge, Detail};

/// Selection of what to show of an execution.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Title. May be empty.
    pub title: String,
    /// Description of the violation in the last state. May be empty, and is shown only together with that state.
    pub why: String,
    /// Number of steps to show, from the start. `None` means all.
    pub to: Option<usize>,
    /// Servers to hide, with their events and messages.
    pub hide: Vec<NodeId>,
    /// Kinds of message to show, such as `RequestVote`. If empty, all are shown. The delivery of a hidden message keeps
    /// its step if it changes a visible server.
    pub only: Vec<String>,
    /// Width of text output in characters.
    pub width: usize,
    /// Headline of the web page.
    pub headline: Headline,
}

/// Text at the top and at the end of a web page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headline {
    /// Verdict, if there is one.
    pub verdict: Option<Badge>,
    /// Summary in at most three sentences. If empty, the page shows the title and the description of the violation.
    pub summary: Vec<String>,
    /// Name of the property that is violated in the last state.
    pub property: String,
    /// Folded sections.
    pub details: Vec<Detail>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            title: String::new(),
            why: String::new(),
            to: None,
            hide: Vec::new(),
            only: Vec::new(),
            width: 120,
            headline: Headline::default(),
        }
    }
}

/// An output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    /// Text with one column per server, for a terminal.
    Text,
    /// An SVG picture.
    Svg,
    /// A self-contained web page.
    Html,
    /// A Mermaid sequence diagram, for Markdown.
    Mermaid,
    /// The viewer's stream of events, as JSON.
    Json,
}

impl Format {
    /// All formats.
    pub const ALL: [Format; 5] = [Format::Text, Format::Svg, Format::Html, Format::Mermaid, Format::Json];

    /// Returns the name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Format::Text => "text",
            Format::Svg => "svg",
            Format::Html => "html",
            Format::Mermaid => "mermaid",
            Format::Json => "json",
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// An unknown name of a [`Format`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ParseFormatError(String);

impl FromStr for Format {
    type Err = ParseFormatError;

    fn from_str(name: &str) -> Result<Format, ParseFormatError> {
        let known = Format::ALL.into_iter().find(|format| format.name() == name);
        known.ok_or_else(|| {
            ParseFormatError(suggest::unknown("format", name, Format::ALL.iter().map(|f| f.name())))
        })
    }
}

/// Returns the execution in a format, as a complete file.
pub fn render(story: &Story, options: &Options, format: Format) -> String {
    match format {
        Format::Text => text::draw(story, options),
        Format::Svg => svg::draw(story, options),
        Format::Html => events::draw(story, options),
        Format::Mermaid => mermaid::draw(story, options),
        Format::Json => events::json(story, options),
    }
}
