//! Replays the journals of a cluster while its servers are still writing them.

use std::collections::VecDeque;
use std::path::PathBuf;

use raftlab_core::ServerId;
use raftlab_replica::telemetry::journal::Reader;
use raftlab_viewer::stream::Event;

use super::input::Options;
use super::read::{self, ServerJournals, Source};
use super::report::ReplayFinding;
use super::run::Run;

/// A replay that goes on from where it has stopped, so that its cost does not grow with the age of the cluster.
#[derive(Debug)]
pub struct Follower {
    dir: PathBuf,
    run: Run,
    journals: Vec<ServerJournals<'static>>,
}

impl Follower {
    /// Prepares to follow the journals in a directory.
    pub fn new(dir: PathBuf) -> Follower {
        Follower {
            dir,
            run: Run::new(&Options::default()),
            journals: Vec::new(),
        }
    }

    /// Replays the steps up to `until_us`, and returns their events. That time must have passed: a server writes its
    /// journal before it sends anything, so the cause of each of these steps is in a journal by now.
    ///
    /// # Errors
    ///
    /// If a journal is damaged, or a server has diverged from the core.
    pub fn advance(
        &mut self,
        options: Options,
        until_us: u64,
    ) -> Result<Vec<Event>, ReplayFinding> {
        // Look for new incarnations first. The journals before them are then complete when they are read.
        for ((id, incarnation), path) in read::list(&self.dir)? {
            let journal = self.journal_of(id);
            let known = journal.position.incarnation - 1 + journal.sources.len() as u64;
            // A process that has just started may not have written its header yet.
            if incarnation == known + 1 && Reader::open(&path).is_ok() {
                journal.sources.push_back(Source::File {
                    path,
                    reader: None,
                    is_killed: true,
                });
            }
        }

        for journal in &mut self.journals {
            if let Some(Source::File {
                path,
                reader: Some(reader),
                ..
            }) = journal.sources.front_mut()
            {
                reader.resume(path)?;
            }
            if journal.next.is_none() {
                journal.advance()?;
            }
        }
        self.run.follow(&mut self.journals, options, until_us)
    }

    fn journal_of(&mut self, id: ServerId) -> &mut ServerJournals<'static> {
        let mut known = self.journals.iter();
        let position = known.position(|journal| journal.position.id == id);
        let position = position.unwrap_or_else(|| {
            self.journals.push(ServerJournals::new(id, VecDeque::new()));
            self.journals.len() - 1
        });
        &mut self.journals[position]
    }
}
