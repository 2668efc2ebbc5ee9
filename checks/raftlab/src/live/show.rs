//! Shows a running cluster to a person: on a web page, on which they can also act, and in the terminal.
//!
//! Everything that is shown comes from a [`LiveStory`], which replays the servers' journals as they are written.

pub mod page;
pub mod screen;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use raftlab_common::{Failure, exit};
use raftlab_runner::cluster::Cluster;
use raftlab_runner::play::{act, expect};
use raftlab_runner::record::{Fact, Story};
use raftlab_runner::report::live::LiveStory;
use raftlab_scenario::Command;
use raftlab_scenario::lesson::Line;

use super::control::ControlContext;
use super::directory::JOURNALS;

/// Time after its last request for which a page counts as open.
const PAGE_OPEN_FOR: Duration = Duration::from_secs(3);

/// Interval at which the page's state is polled while waiting for it.
const POLL: Duration = Duration::from_millis(50);

/// A cluster that is being shown.
#[derive(Debug)]
pub struct Show {
    context: ControlContext,
    story: Mutex<LiveStory>,
    /// The captions so far, each with its time in microseconds since the start of the run.
    captions: Mutex<Vec<(u64, String)>>,
    /// Time at which a page last asked for news. `None` if none has, or if it knows that the run has ended.
    watched_at: Mutex<Option<Instant>>,
    /// True if that page was paused.
    is_paused: AtomicBool,
}

impl Show {
    /// Prepares to show a cluster that has just started.
    pub fn new(context: ControlContext) -> Arc<Show> {
        Arc::new(Show {
            story: Mutex::new(LiveStory::new(context.dir.join(JOURNALS))),
            context,
            captions: Mutex::default(),
            watched_at: Mutex::default(),
            is_paused: AtomicBool::new(false),
        })
    }

    /// Returns the cluster.
    pub fn cluster(&self) -> &Cluster {
        &self.context.cluster
    }

    /// Brings the story up to date, and returns it.
    fn story(&self) -> Result<MutexGuard<'_, LiveStory>, String> {
        let run = &self.context.cluster.run;
        if !run.setup.is_recorded {
            return Err(
                "The picture needs the servers' journals: start again without --no-record.".into(),
            );
        }

        // The picture stays as it was before the servers were stopped.
        let mut story = self.story.lock();
        if !run.is_ending() {
            let advanced = story.advance(run);
            advanced.map_err(|finding| format!("The journals cannot be replayed: {finding}"))?;
        }
        Ok(story)
    }

    /// Shows a caption from now on.
    pub fn say(&self, caption: &str) {
        let run = &self.context.cluster.run;
        let now_us = run.now();
        let at_us = run.record().since_start(now_us);
        self.captions.lock().push((at_us, caption.into()));
    }

    /// Returns the time from which the cluster is the person's, in microseconds since the start of the run. `None` while a
    /// story is being told.
    fn users_turn_from(&self) -> Option<u64> {
        let record = self.cluster().run.record();
        let told = record
            .log
            .iter()
            .rfind(|entry| entry.fact == Fact::Story(Story::Told));
        let from_us = told.map_or(0, |entry| record.since_start(entry.at_us));
        (record.story != Some(Story::Begun)).then_some(from_us)
    }

    /// Returns whether a page has shown the cluster. It may have gone on to the course, which this process serves.
    pub(crate) fn was_watched(&self) -> bool {
        self.watched_at.lock().is_some()
    }

    /// Returns whether a page shows the cluster.
    fn is_watched(&self) -> bool {
        let watched_at = *self.watched_at.lock();
        watched_at.is_some_and(|at| at.elapsed() < PAGE_OPEN_FOR)
    }

    /// Returns whether a person has acted on the cluster.
    pub(crate) fn is_taken_over(&self) -> bool {
        *self.context.is_taken_over.borrow()
    }

    /// Waits until a page shows the cluster, but at most for `timeout`.
    pub(crate) async fn await_page(&self, timeout: Duration) {
        let start = Instant::now();
        while !self.is_watched() && start.elapsed() < timeout {
            tokio::time::sleep(POLL).await;
        }
    }

    /// Gives an open page time to fetch the result of the run, which has ended.
    pub(crate) fn let_page_finish(&self) {
        let start = Instant::now();
        while self.is_watched() && start.elapsed() < 2 * PAGE_OPEN_FOR {
            std::thread::sleep(POLL);
        }
        // The response to the page's last request is still being sent.
        std::thread::sleep(POLL);
    }

    /// Plays the captions and commands of a scenario, until it ends or a person takes over. The record says which.
    ///
    /// # Errors
    ///
    /// If a line fails. The message names the line, and the caption above it.
    pub async fn play(&self, scenario: &str) -> Result<(), Failure> {
        let run = &self.context.cluster.run;
        run.add(Fact::Story(Story::Begun));

        let mut chapter = "";
        for line in scenario.lines() {
            let result = if let Some((_, caption)) = Line::parse(line) {
                self.say(caption);
                chapter = caption.split('.').next().unwrap_or(caption);
                Ok(())
            } else {
                self.carry_out(line).await
            };

            // After a person has acted, the story no longer fits the cluster, so a failure means nothing.
            if self.is_taken_over() {
                run.take_over();
                return Ok(());
            }
            if let Err(failure) = result {
                let message = format!("it stopped in “{chapter}”, at `{line}`: {failure}");
                return Err(Failure { message, ..failure });
            }
        }
        run.add(Fact::Story(Story::Told));
        Ok(())
    }

    async fn carry_out(&self, line: &str) -> Result<(), Failure> {
        let parsed =
            Command::parse_line(line).map_err(|mistake| Failure::internal(mistake.message))?;
        let Some(command) = &parsed else {
            return Ok(());
        };
        let cluster = &self.context.cluster;
        let work = async {
            match command {
                Command::Up { .. } | Command::Down => Ok(()),
                Command::Expect(expected) if expect::check(cluster, expected).await.holds => Ok(()),
                Command::Expect(_) => Err(Failure {
                    exit: exit::UNEXPECTED,
                    message: "that did not happen".into(),
                }),
                // The story pauses only where it waits anyway. Other lines may have to follow each other at once.
                Command::Wait(time) => {
                    tokio::time::sleep(*time).await;
                    while self.is_watched() && self.is_paused.load(Ordering::Relaxed) {
                        tokio::time::sleep(POLL).await;
                    }
                    Ok(())
                }
                command => act::carry_out(cluster, command).await,
            }
        };

        // Waiting ends as soon as a person takes over, but nothing else is left half done.
        let is_waiting = matches!(command, Command::Wait(_) | Command::Expect(_));
        let mut is_taken_over = self.context.is_taken_over.subscribe();
        tokio::select! {
            result = work => result,
            _ = is_taken_over.wait_for(|is| *is), if is_waiting => Ok(()),
        }
    }
}
