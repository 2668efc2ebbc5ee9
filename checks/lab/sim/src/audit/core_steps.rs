//! The auditor's notes of the steps of a core.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use raftlab_core::{
    Answer, Config, DiskIo, Durable, Effects, Entry, Ignored, Index, Input, LogId, Raft, Time,
    Write,
};
use raftlab_replica::replica::Observer;

/// The auditor's end of the notes. When it is dropped, no more are taken.
#[derive(Debug, Default)]
pub struct CoreSteps(Arc<Mutex<Notes>>);

/// Summary of the steps since the core has started.
#[derive(Debug, Default)]
pub(super) struct Notes {
    pub steps: u64,
    /// Latest answer to a request.
    pub answer: Option<Answer>,
    /// Everything that is committed, and that the auditor has not applied yet.
    pub committed: VecDeque<Committed>,
    /// Number of entries that a leader's entries have replaced.
    pub truncated: u64,
    pub compactions: u64,
    pub chunks_ignored: u64,
}

/// One step of commitIndex.
#[derive(Debug)]
pub(super) enum Committed {
    Entry(Entry),
    /// The leader's snapshot up to this entry.
    Snapshot(LogId),
}

/// An observer that takes the notes, and passes each call on.
#[derive(Debug)]
struct NoteTaker {
    notes: Weak<Mutex<Notes>>,
    /// commitIndex after the previous step.
    commit: Index,
    /// End of the log after the previous step.
    last: Index,
    next: Option<Box<dyn Observer>>,
}

impl CoreSteps {
    /// Returns the observer for the core. `next` is another one that wants to see the same.
    pub fn observer(&self, next: Option<Box<dyn Observer>>) -> Box<dyn Observer> {
        Box::new(NoteTaker {
            notes: Arc::downgrade(&self.0),
            commit: Index(0),
            last: Index(0),
            next,
        })
    }

    pub(super) fn notes(&self) -> MutexGuard<'_, Notes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl NoteTaker {
    fn note_step(&mut self, notes: &mut Notes, raft: &Raft, effects: &Effects) {
        notes.steps += 1;
        notes.answer = effects.answer.or(notes.answer);
        notes.compactions += u64::from(matches!(effects.answer, Some(Answer::Compacted(_))));
        notes.chunks_ignored += u64::from(!matches!(
            effects.ignored,
            None | Some(Ignored::OtherTerm(_))
        ));

        let log = raft.log();
        for write in effects.writes() {
            if let Write::Log { after, .. } = write {
                notes.truncated += self.last.0.saturating_sub(after.0);
            }
        }
        self.last = log.last().index;

        if log.base().index > self.commit {
            notes.committed.push_back(Committed::Snapshot(log.base()));
        }
        for entry in log.between(self.commit, raft.commit()) {
            notes.committed.push_back(Committed::Entry(entry.clone()));
        }
        self.commit = raft.commit();
    }
}

impl Observer for NoteTaker {
    fn before_recovery(&mut self, config: &Config, disk_io: DiskIo, durable: &Durable) {
        self.commit = durable.log.base().index;
        self.last = durable.log.last().index;
        if let Some(next) = &mut self.next {
            next.before_recovery(config, disk_io, durable);
        }
    }

    fn before_step(&mut self, now: Time, input: &Input) {
        if let Some(next) = &mut self.next {
            next.before_step(now, input);
        }
    }

    fn after_step(&mut self, raft: &Raft, effects: &Effects) {
        if let Some(notes) = self.notes.upgrade() {
            self.note_step(&mut CoreSteps(notes).notes(), raft, effects);
        }
        if let Some(next) = &mut self.next {
            next.after_step(raft, effects);
        }
    }

    fn output_taken(&mut self) {
        if let Some(next) = &mut self.next {
            next.output_taken();
        }
    }
}
