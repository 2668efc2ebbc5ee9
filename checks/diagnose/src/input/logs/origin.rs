//! Decides whether a log is that of a supported system.
//!
//! The commands of one system can destroy the data of another. So a format or a message that many programs share is not
//! enough: rqlite logs the same words as Consul, because both use hashicorp/raft.

use raftlab_observe::System;

use super::formats::{Entry, Level};
use super::wording::{is_carrier, is_other_banner, names_supported_system};
use crate::systems::Writer;

/// Programs that were forked from a supported system, and still log its words.
const FORKS: [&str; 2] = ["bao", "openbao"];

/// The program that wrote a log, as far as its lines show. Of several logs, the greatest counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// Another program, by its name or its format.
    Other,
    /// Nothing shows that it is a Raft server.
    Unclear,
    /// It may be a supported system: it has the words of a Raft library, of Go's runtime, or of the kernel.
    Unnamed,
    #[default]
    Supported,
}

/// The signs of a log's origin in its lines so far.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent observations")]
pub struct Signs {
    /// Numbers of lines that point to a supported system, and of lines in a format that none of them has.
    supported_lines: u64,
    other_lines: u64,
    /// True if the latest line with a format has that of another system.
    is_in_other_format: bool,
    /// True if the program has named itself as another system. That outweighs any number of familiar lines.
    is_fork: bool,
    has_other_name: bool,
    has_shared_message: bool,
}

impl Signs {
    pub fn add(&mut self, entry: &Entry) {
        let is_banner = entry.writer == Some(Writer::Hashicorp) && !entry.has_level;
        self.is_fork |= is_banner && is_other_banner(&entry.text);
        self.is_fork |= entry.writer == Some(Writer::Hashicorp)
            && entry
                .program
                .as_deref()
                .is_some_and(|program| FORKS.contains(&program));

        // A line without a format of its own belongs to the last line that had one. This matters because a client
        // quotes etcd's errors in its stack traces, which must not make its log look like etcd's.
        if entry.has_level || entry.writer.is_some() {
            self.is_in_other_format = entry.has_other_format;
        }
        self.other_lines += u64::from(entry.has_other_format);
        if entry.has_other_format || self.is_in_other_format {
            return;
        }
        if is_supported(entry) {
            self.supported_lines += 1;
            return;
        }

        let mut names = entry.program.iter().chain(&entry.tag);
        self.has_other_name |= names.any(|name| !is_carrier(name));

        let is_crash = entry.level == Level::Fatal && !entry.has_level;
        let is_shared = entry
            .matchers
            .iter()
            .any(|matcher| matcher.message.anywhere || !matcher.message.is_generic());
        let fits_format = matches!(entry.writer, Some(Writer::Etcd | Writer::Hashicorp))
            && !entry.matchers.is_empty();
        self.has_shared_message |= is_crash || is_shared || fits_format;
    }

    pub fn origin(&self) -> Origin {
        if self.is_fork {
            Origin::Other
        } else if self.supported_lines > 0 && self.supported_lines >= self.other_lines {
            Origin::Supported
        } else if self.other_lines > 0 || self.has_other_name {
            Origin::Other
        } else if self.has_shared_message {
            Origin::Unnamed
        } else {
            Origin::Unclear
        }
    }
}

/// Returns whether a line names a supported system, or has both the format and the words of one.
fn is_supported(entry: &Entry) -> bool {
    let has_message_of = |system: &str| {
        entry
            .matchers
            .iter()
            .any(|matcher| matcher.message.is_from(system))
    };
    let mentions_etcd = entry.mentions.contains(&System::Etcd);
    let has_its_words = match entry.writer {
        // A frame of a stack trace has no level, and its format is that of any Go program.
        Some(Writer::Etcd) if !entry.has_level => false,
        Some(Writer::Etcd) => entry.has_unique_format || mentions_etcd || has_message_of("etcd"),
        Some(Writer::Hashicorp) => {
            let is_mentioned = entry.mentions.iter().any(|system| *system != System::Etcd);
            let is_own = ["Consul", "Nomad", "Vault"].into_iter().any(has_message_of)
                && !entry
                    .matchers
                    .iter()
                    .any(|matcher| matcher.message.is_from_library());
            is_mentioned || is_own || entry.text.starts_with("agent: ")
        }
        Some(Writer::Other) | None => false,
    };

    // The lines of a client also name the server that it talks to, so their text is not searched for a system's name.
    let is_client = entry.writer.is_none()
        && entry
            .program
            .as_ref()
            .is_some_and(|program| !is_carrier(program));
    let text = (!is_client).then_some(entry.text.as_str());

    let programs = entry
        .program
        .iter()
        .filter_map(|path| path.rsplit('/').next());
    let mut texts = programs.chain(entry.tag.as_deref()).chain(text);
    has_its_words || entry.mentions.contains(&System::Raftlab) || texts.any(names_supported_system)
}
