//! The labeled lines that reports consist of, and the words that several of them use.

use std::collections::BTreeMap;
use std::path::Path;

use raftlab_actors::{Class, FeatureSet, Property};
use raftlab_common::format::{enumerated, joined};
use raftlab_common::os::quoted;
use serde::Serialize;

use crate::plan::Hint;

/// A statement with a label, such as `search`. An empty label continues the note before it.
#[derive(Clone, Serialize)]
pub(crate) struct Note {
    pub label: String,
    pub text: String,
    #[serde(skip)]
    pub form: Form,
    /// True if the terminal shows it only with `--verbose`.
    #[serde(skip)]
    pub is_detail: bool,
}

/// The kind of a note's text, which says where it may be wrapped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    Sentence,
    /// Items with ` · ` between them.
    List,
    Command,
    Path,
}

impl Note {
    pub fn new(label: &str, text: impl Into<String>) -> Note {
        Note {
            label: label.into(),
            text: text.into(),
            form: Form::Sentence,
            is_detail: false,
        }
    }

    pub fn list(label: &str, items: impl IntoIterator<Item = impl ToString>) -> Note {
        let items: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
        Note::new(label, items.join(" · ")).in_form(Form::List)
    }

    pub fn command(label: &str, command: &impl ToString) -> Note {
        Note::new(label, command.to_string()).in_form(Form::Command)
    }

    /// Returns the note with the command that replays a `trace`.
    pub fn replay(trace: &Path) -> Note {
        let command = format!("check replay {}", quoted(&trace.to_string_lossy()));
        Note::command("replay", &command)
    }

    /// Returns the note with the command that plays a `trace` on real processes.
    pub fn play(trace: &Path) -> Note {
        let command = format!("raftlab run {} --on udp", quoted(&trace.to_string_lossy()));
        Note::command("play", &command)
    }

    pub fn in_form(self, form: Form) -> Note {
        Note { form, ..self }
    }

    pub fn detail(self) -> Note {
        self.detail_if(true)
    }

    pub fn detail_if(self, is_detail: bool) -> Note {
        Note { is_detail, ..self }
    }
}

impl From<&Hint> for Note {
    fn from(hint: &Hint) -> Note {
        Note::command(hint.label, &hint.request)
    }
}

/// Returns the commands of hints by their labels.
pub(super) fn by_label(hints: &[Hint]) -> BTreeMap<&'static str, String> {
    let command = |hint: &Hint| (hint.label, hint.request.to_string());
    hints.iter().map(command).collect()
}

/// Returns the notes about what a search lacks if it has only these `features`, such as "no crashes, reads or leases".
pub(super) fn missing_features(features: FeatureSet) -> Vec<Note> {
    let missing = FeatureSet::ALL.without(features);
    let is_main = |name: &&str| missing.main_names().any(|main| main == *name);
    let (main, others): (Vec<_>, Vec<_>) = missing.names().partition(is_main);

    let lacking = |names: Vec<_>| {
        (!names.is_empty()).then(|| Note::new("limits", format!("no {}", joined(names, " or "))))
    };
    let notes = [lacking(main), lacking(others).map(Note::detail)];
    notes.into_iter().flatten().collect()
}

/// Returns the word for a property of this class.
pub(super) fn noun(class: Class) -> String {
    match class {
        Class::Progress => "liveness property".into(),
        Class::Guarantee | Class::Invariant => class.to_string(),
    }
}

/// Returns the name of a property for use in a sentence. Only the paper's names, which have capitals, need no quotes.
pub(super) fn quoted_name(name: &str) -> String {
    if name.starts_with(char::is_uppercase) {
        name.into()
    } else {
        format!("“{name}”")
    }
}

/// Returns the names of properties for use in a sentence.
pub(super) fn quoted_names(properties: &[&Property]) -> String {
    enumerated(properties.iter().map(|property| quoted_name(property.name)))
}
