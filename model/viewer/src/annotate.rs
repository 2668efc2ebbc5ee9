//! Adds to a stream what follows from several of its events, so that the page needs no knowledge of Raft.

use std::collections::BTreeMap;

use raftlab_common::format::counted;

use crate::stream::{Event, Kind, LogEntry, Meaning, MemberChange, Members, ServerState, Stream};
use crate::{decision, quorum};

/// Highest index of a snapshot whose data is shown. It limits the memory that a long run needs.
const HISTORY_MAX: u64 = 1000;

impl Stream {
    /// Passes all events of a model through an [`Annotator`], and adds the strength of the cluster after each.
    #[must_use]
    pub fn annotated(mut self) -> Stream {
        let mut annotator = Annotator::default();
        for state in self.initial.values_mut() {
            annotator.annotate_state(state, None);
        }

        let mut states = self.initial.clone();
        quorum::add_of_states(&mut self.quorums, 0, &states);
        for position in 0..self.events.len() {
            let (earlier, rest) = self.events.split_at_mut(position);
            annotator.annotate(earlier, &states, &mut rest[0]);
            states.extend(rest[0].after.clone());
            quorum::add_of_states(&mut self.quorums, rest[0].at, &states);
        }
        self
    }
}

/// Adds decisions, timer restarts, membership changes and the data of snapshots to successive events.
#[derive(Debug, Default)]
pub struct Annotator {
    /// The change that each configuration entry makes, by index and term.
    changes: BTreeMap<(u64, u64), MemberChange>,
    /// The first entry that was seen committed at each index.
    history: BTreeMap<u64, LogEntry>,
    /// True once a client has sent a compare-and-swap. In a log, it looks like a write even if it has failed.
    has_conditional_write: bool,
}

impl Annotator {
    /// Annotates an event, which follows the `earlier` ones and finds the servers in `states`.
    pub fn annotate(
        &mut self,
        earlier: &[Event],
        states: &BTreeMap<String, ServerState>,
        event: &mut Event,
    ) {
        event.decision = decision::of_event(earlier, states, event);
        if let Some(server) = &event.server
            && let Some(before) = states.get(server)
        {
            let after = event.after.get(server).unwrap_or(before);
            let has_voted =
                after.vote.is_some() && (after.term, &after.vote) != (before.term, &before.vote);
            let hears_leader = event.message(earlier).is_some_and(|message| {
                ["AppendEntries", "InstallSnapshot"].contains(&message.kind.as_str())
                    && message.term >= before.term
            });
            event.restarts_timer = has_voted || hears_leader || event.kind == Kind::Restart;
        }

        if let Some(request) = &event.request {
            self.has_conditional_write |= request.is_write && request.command.is_none();
        }
        for (server, state) in &mut event.after {
            self.annotate_state(state, states.get(server));
        }
    }

    fn annotate_state(&mut self, state: &mut ServerState, before: Option<&ServerState>) {
        // The configuration before an entry may be in no log: it can be the first one, or be compacted. But the server
        // that appends the entry has used it until now.
        let used = before
            .filter(|before| before.members.is_some())
            .map(|before| Members {
                voters: before.voters.clone(),
                learners: before.learners.clone(),
            });
        let mut previous = used.as_ref().or(state.snapshot_servers.as_ref());

        for entry in &mut state.log {
            if entry.index <= state.commit.min(HISTORY_MAX) {
                self.history
                    .entry(entry.index)
                    .or_insert_with(|| entry.clone());
            }
            if let Meaning::Members(members) = &entry.meaning {
                let known = self.changes.entry((entry.index, entry.term));
                let change =
                    known.or_insert_with(|| difference(previous.unwrap_or(members), members));
                entry.change = Some(Box::new(change.clone()));
                previous = Some(members);
            }
        }

        if let Some(last) = state.snapshot
            && !self.has_conditional_write
        {
            state.snapshot_data = self.data_up_to(last).unwrap_or_default();
        }
    }

    /// Returns the last write to each key up to an index, or `None` if the stream has left out an entry.
    fn data_up_to(&self, last: u64) -> Option<Vec<String>> {
        let mut writes = BTreeMap::new();
        for index in (1..=last).rev() {
            let entry = self.history.get(&index)?;
            match &entry.meaning {
                Meaning::Put(key) => writes.entry(key).or_insert(entry.write()),
                Meaning::Delete(key) => writes.entry(key).or_insert(None),
                Meaning::Members(_) | Meaning::Other => continue,
            };
        }
        Some(writes.into_values().flatten().collect())
    }
}

/// Describes the change between two configurations. If the learner n3 becomes the third voter, for example, the text is
/// "promote n3", and the detail is "2 → 3 voters".
fn difference(previous: &Members, next: &Members) -> MemberChange {
    let Members { voters, learners } = next.clone();
    let (old_voters, old_learners) = (previous.voters.clone(), &previous.learners);
    let new_members = [&voters[..], &learners].concat();
    let old_members = [&old_voters[..], old_learners].concat();

    // A server that is new counts only as added, and not also as promoted or demoted.
    let added = without(&new_members, &old_members);
    let removed = without(&old_members, &new_members);
    let promoted = without(&without(&voters, &old_voters), &added);
    let demoted = without(&without(&learners, old_learners), &added);
    let actions: Vec<_> = [
        ("add", &added),
        ("promote", &promoted),
        ("demote", &demoted),
        ("remove", &removed),
    ]
    .into_iter()
    .filter(|(_, servers)| !servers.is_empty())
    .map(|(verb, servers)| format!("{verb} {}", servers.join(" ")))
    .collect();

    // The detail lists the members if nothing has changed. Otherwise it says whether the change affects the voters.
    let (text, detail) = if actions.is_empty() {
        ("members".into(), new_members.join(" "))
    } else if voters == old_voters {
        (actions.join(", "), "learner".into())
    } else {
        (
            actions.join(", "),
            format!("{} → {}", old_voters.len(), counted(voters.len(), "voter")),
        )
    };
    MemberChange {
        text,
        detail,
        added,
        removed,
        voters: (voters != old_voters).then_some((old_voters, voters)),
    }
}

fn without(servers: &[String], others: &[String]) -> Vec<String> {
    servers
        .iter()
        .filter(|server| !others.contains(server))
        .cloned()
        .collect()
}

#[test]
fn a_configuration_reads_as_the_change_that_it_makes() {
    let members = |voters: &str, learners: &str| Members {
        voters: voters.split_whitespace().map(String::from).collect(),
        learners: learners.split_whitespace().map(String::from).collect(),
    };
    for (next, words) in [
        (members("n1 n2", "n3 n4"), "add n4: learner"),
        (members("n1 n2 n3", ""), "promote n3: 2 → 3 voters"),
        (members("n1", "n3"), "remove n2: 2 → 1 voter"),
    ] {
        let change = difference(&members("n1 n2", "n3"), &next);
        assert_eq!(format!("{}: {}", change.text, change.detail), words);
    }
}
