//! The fields of the core that a step has changed. They come from its `Debug` text, so a new field needs no edit here.

use raftlab_actors::Server;
use raftlab_common::nested::split;

use super::Execution;

impl Execution {
    /// Returns a line for each field that step `index` has changed, counted from 0, such as `n1 commit: 0 ⇨ 1`.
    pub fn changed_fields(&self, index: usize) -> Vec<String> {
        let step = &self.steps[index];
        let Some((id, _)) = step.at else {
            return Vec::new();
        };
        let text = |server: &Server| format!("{:?}", server.driver);
        let [before, after] = [self.before(index), &step.after].map(|state| text(state.server(id)));

        let mut lines = Vec::new();
        compare("", Some(&before), &after, &mut lines);
        let with_server = |line: String| format!("{id} {}", line.trim_start_matches("raft."));
        lines.into_iter().map(with_server).collect()
    }
}

/// Adds the differences between the `old` and the `new` value at a `path` to the `lines`. A field of a new role has no old
/// value.
fn compare(path: &str, old: Option<&str>, new: &str, lines: &mut Vec<String>) {
    if old == Some(new) {
        return;
    }
    let (name, parts) = split(new);
    let (old_name, old_parts) = old.map_or_default(split);
    let change = |old: Option<&str>, new: &str| match old {
        Some(old) => format!("{path}: {old} ⇨ {new}"),
        None => format!("{path}: {new}"),
    };

    let has_names = parts.first().is_some_and(|(key, _)| !key.is_empty());
    let has_lost_part = name == old_name && old_parts.len() > parts.len();
    if !has_names || has_lost_part {
        lines.push(change(old, new));
        return;
    }

    if old.is_some() && name != old_name {
        lines.push(change(Some(old_name), name));
    }
    for (key, value) in parts {
        // Only a map has no name.
        let inner = match (path, name) {
            ("", _) => key.into(),
            (_, "") => format!("{path}[{key}]"),
            _ => format!("{path}.{key}"),
        };
        let earlier = old_parts
            .iter()
            .find(|(old_key, _)| *old_key == key && name == old_name);
        compare(&inner, earlier.map(|(_, value)| *value), value, lines);
    }
}
