//! Turns the core's notation into one for people. It changes only notation, whatever words stand around it.
//!
//! The properties are written for the model, whose logs have a few entries of two bytes. In a run, the same sentence
//! would quote pages of hexadecimal. So commands are decoded, and long lists are shortened.

use std::mem;

use raftlab_core::Command;
use raftlab_replica::store::{self, Operation};
use raftlab_traces::stream;
use raftlab_viewer::stream::{EntryKind, Meaning, ServerState, Stream};

/// Prefixes of the keys that load generators write. These writes are too many to show one by one.
const GENERATED: [&[u8]; 2] = [b"load/", b"measure/"];

/// Maximum length of a list that is quoted in full, in bytes.
const LIST_BYTES_MAX: usize = 56;

/// Maximum length of a word that is quoted in full, such as an entry with its command, in characters.
const WORD_CHARS_MAX: usize = 48;

/// Returns `text` with commands decoded, and with the middle of long lists and the end of long words left out.
///
/// A long log becomes `[1@1 … 57@3]`.
pub fn brief(text: &str) -> String {
    let decoded = readable(text.to_string());
    shorten_lists(&decoded)
        .split(' ')
        .map(shorten_word)
        .collect::<Vec<_>>()
        .join(" ")
}

fn shorten_lists(mut text: &str) -> String {
    let mut result = String::new();
    while let Some((before, rest)) = text.split_once('[') {
        let Some(end) = closing_bracket(rest) else {
            break;
        };
        result.extend([before, "[", &shorten_list(&rest[..end]), "]"]);
        text = &rest[end + 1..];
    }
    result + text
}

/// Returns the offset of the bracket that ends a list. `text` starts inside the list.
fn closing_bracket(text: &str) -> Option<usize> {
    let mut depth = 0;
    for (offset, character) in text.char_indices() {
        match character {
            '[' => depth += 1,
            ']' if depth == 0 => return Some(offset),
            ']' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Shortens the contents of a list. Of entries, the ids of the first and the last one remain.
fn shorten_list(list: &str) -> String {
    if list.len() <= LIST_BYTES_MAX {
        return list.to_string();
    }

    let is_id =
        |word: &&str| word.contains('@') && word.starts_with(|first: char| first.is_ascii_digit());
    let mut ids = list.split([' ', ',', ':']).filter(is_id);
    match (ids.next(), ids.next_back()) {
        (Some(oldest), Some(newest)) => format!("{oldest} … {newest}"),
        (Some(only), None) => format!("{only}:…"),
        (None, _) => list.chars().take(LIST_BYTES_MAX / 3).chain(['…']).collect(),
    }
}

/// Cuts off a long word, but keeps the punctuation after it. Paths stay whole.
fn shorten_word(word: &str) -> String {
    let is_data = word.contains('=') || word.contains("0x");
    if !is_data || word.chars().count() <= WORD_CHARS_MAX {
        return word.to_string();
    }

    let punctuation = &word[word.trim_end_matches([',', ';', ':', ')', ']']).len()..];
    let start: String = word.chars().take(WORD_CHARS_MAX - 8).collect();
    format!("{}…{punctuation}", start.trim_end_matches('.'))
}

/// Returns whether a command is a client's write that is not from a load generator, judging by its key.
pub(super) fn is_named(command: &Command) -> bool {
    let Ok(store::Command::Execute { operation, .. }) = store::Command::decode(command) else {
        return false;
    };
    !is_generated(&operation.key().0)
}

/// Returns whether a key is one that load generators write.
pub fn is_generated(key: &[u8]) -> bool {
    GENERATED.iter().any(|start| key.starts_with(start))
}

/// Replaces the encoded commands in a state by text.
pub(super) fn make_readable(state: &mut ServerState) {
    state.unsynced.iter_mut().for_each(replace);
    replace(&mut state.disk.log);
}

/// Replaces encoded commands by text in events that the model produced from the servers of a real run.
pub fn decode_commands(stream: &mut Stream) {
    stream.initial.values_mut().for_each(make_readable);
    for event in &mut stream.events {
        event.after.values_mut().for_each(make_readable);
        for message in &mut event.sent {
            replace(&mut message.text);
        }
        replace(&mut event.label);
        let reasons = event.because.iter_mut().chain(&mut event.main_reason);
        reasons.chain(&mut event.mistake).for_each(replace);
        event.output.iter_mut().for_each(replace);
    }
}

fn replace(text: &mut String) {
    *text = readable(mem::take(text));
}

/// Replaces encoded commands of the key-value store by text: `x=1` for `0x0100…`.
///
/// The core does not know what a command means, and prints its bytes. This only translates that notation, wherever it
/// stands. It does not depend on the words around it. Otherwise the core would need a global setting for its `Display`, or
/// each property, also a user's own, would have to pass a notation to every entry that it prints.
pub fn readable(text: String) -> String {
    if !text.contains("0x") {
        return text;
    }

    let mut parts = text.split("0x");
    let mut result = parts.next().unwrap_or_default().to_string();
    for part in parts {
        let digits = part.bytes().take_while(u8::is_ascii_hexdigit).count();
        let (hex, rest) = part.split_at(digits);
        let bytes: Vec<u8> = (0..digits / 2)
            .filter_map(|index| u8::from_str_radix(&hex[2 * index..][..2], 16).ok())
            .collect();

        match store::Command::decode(&Command(bytes.into())) {
            Ok(command) => result.push_str(&command_text(&command)),
            Err(_) => result.extend(["0x", hex]),
        }
        result.push_str(rest);
    }
    result
}

/// Returns the kind of a command, its text, such as `x=1`, and its meaning.
pub fn describe_command(command: &Command) -> (EntryKind, String, Meaning) {
    let Ok(decoded) = store::Command::decode(command) else {
        return stream::model_command(command);
    };
    let kind = match decoded {
        store::Command::Open => EntryKind::Session,
        _ if is_named(command) => EntryKind::Command,
        store::Command::Execute { .. } => EntryKind::Routine,
        _ => EntryKind::Bookkeeping,
    };
    let name = |key: &store::Bytes| String::from_utf8_lossy(&key.0).into_owned();
    let meaning = match &decoded {
        store::Command::Execute { operation, .. } => match operation {
            Operation::Put { key, .. } | Operation::CompareAndSwap { key, .. } => {
                Meaning::Put(name(key))
            }
            Operation::Delete { key } => Meaning::Delete(name(key)),
        },
        _ => Meaning::Other,
    };
    (kind, command_text(&decoded), meaning)
}

fn command_text(command: &store::Command) -> String {
    const SHOWN_BYTES_MAX: usize = 64;
    let text = |bytes: &store::Bytes| match bytes.0.split_at_checked(SHOWN_BYTES_MAX) {
        Some((shown, [_, ..])) => format!("{}…", String::from_utf8_lossy(shown)),
        _ => String::from_utf8_lossy(&bytes.0).into_owned(),
    };

    match command {
        store::Command::Open => "session".to_string(),
        store::Command::Probe(learner) => format!("probe-{learner}"),
        store::Command::Found(_) => "founding-id".to_string(),
        store::Command::Note { server, .. }
        | store::Command::Prepare(store::MemberChange::Add(server, _)) => {
            format!("address-of-{server}")
        }
        store::Command::Prepare(store::MemberChange::Remove(server)) => format!("retire-{server}"),
        store::Command::Execute { operation, .. } => match operation {
            Operation::Put { key, value } => format!("{}={}", text(key), text(value)),
            Operation::Delete { key } => format!("delete-{}", text(key)),
            Operation::CompareAndSwap { key, value, .. } => {
                let value = value.as_ref().map_or("nothing".to_string(), text);
                format!("{}={value}", text(key))
            }
        },
    }
}
