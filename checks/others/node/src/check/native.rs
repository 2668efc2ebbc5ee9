//! The check of a Raft in Rust, which prints its results and writes its pages.

use std::error::Error;
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use raftlab_common::Verdict;
use raftlab_engine::internal::file_name;

use super::properties::GRAVEST_FIRST;
use super::{Check, Identity, Listener, Names, Subject, Summary};
use crate::Nodes;
use crate::raft::Raft;

/// Advice for a check that has run out of time. Much of the engine is generic, and so compiled with the user's crate.
const OPTIMIZE: &str = "note    the check is several times slower without `opt-level = 2` under `[profile.dev]` in your \
                        workspace's Cargo.toml";

/// The function that starts a server.
struct Native<F>(Arc<F>);

struct Stdout;

impl Check {
    /// Does the same as [`Check::run`] in a `#[test]`. The pages go to `target/explorations`, under the name of the test.
    ///
    /// # Panics
    ///
    /// Panics unless the check [passes](Summary::passes).
    #[track_caller]
    pub fn verify<N: Raft>(&self, start: impl Fn(u64, &[u64]) -> N + Send + Sync + 'static) {
        assert!(
            self.walks.is_some(),
            "a test needs a fixed number of walks: set `Check::walks`"
        );
        let test = file_name(std::thread::current().name().unwrap_or("raft"));
        let directory = Path::new("target/explorations").join(test);
        match self.report(&Native(Arc::new(start)), &directory) {
            Ok(summary) => assert!(summary.passes(), "the verdict is {}", summary.conclude().0),
            Err(error) => panic!("the verdict is {}", report_error(&*error)),
        }
    }

    /// Checks a Raft, prints the result, and writes a page for each violation to `directory`. `start` gets the id of a
    /// server and the ids of all, and returns that server with an empty disk.
    pub fn run<N: Raft>(
        &self,
        start: impl Fn(u64, &[u64]) -> N + Send + Sync + 'static,
        directory: impl AsRef<Path>,
    ) -> Verdict {
        match self.report(&Native(Arc::new(start)), directory.as_ref()) {
            Ok(summary) => summary.conclude().0,
            Err(error) => report_error(&*error),
        }
    }

    fn report<N: Raft>(
        &self,
        subject: &dyn Subject<N>,
        directory: &Path,
    ) -> Result<Summary<N>, Box<dyn Error>> {
        let page_of = |property| directory.join(file_name(property) + ".html");
        for property in GRAVEST_FIRST {
            let _ = fs::remove_file(page_of(property));
        }

        let summary = self.examine(subject, &Stdout)?;

        // The gravest violation shows the harm, and the shortest usually the cause. The others have only their pages.
        let shortest = summary
            .violations
            .iter()
            .map(|violation| violation.step)
            .min();
        for (position, violation) in summary.violations.iter().enumerate() {
            Stdout.note(&format!("\n✗ {}", violation.describe()));
            if position == 0 || Some(violation.step) == shortest {
                Stdout.note(&violation.trace());
            }

            let page = page_of(violation.property);
            fs::create_dir_all(directory)
                .and_then(|()| fs::write(&page, raftlab_viewer::page(&violation.stream)))
                .map_err(|error| format!("cannot write {}: {error}", page.display()))?;
            writeln!(io::stdout(), "page    {}", page.display())?;
        }

        let (verdict, sentences) = summary.conclude();
        Stdout.note(&format!("\n{}", summary.lines().join("\n")));
        let lacked_time = verdict == Verdict::Incomplete && !summary.passes();
        if lacked_time {
            Stdout.note(OPTIMIZE);
        }
        Stdout.note(&format!(
            "VERDICT {verdict}  {}",
            sentences.join("\n        ")
        ));
        Ok(summary)
    }
}

fn report_error(error: &dyn Error) -> Verdict {
    Stdout.note(&format!("ERROR   {error}"));
    Verdict::Error
}

impl<N: Raft, F: Fn(u64, &[u64]) -> N + Send + Sync + 'static> Subject<N> for Native<F> {
    fn nodes(&self, servers: u64, _: Identity) -> Nodes<N> {
        let start = Arc::clone(&self.0);
        let ids: Vec<_> = (1..=servers).collect();
        Nodes::new(servers, move |id| start(id, &ids))
    }

    fn names(&self) -> Names {
        Names {
            servers: "`Check::servers`",
            timeout: "`Check::timeout`",
            max: "`Check::max`",
            skip: "`Check::skip`",
        }
    }
}

impl Listener for Stdout {
    fn note(&self, text: &str) {
        let layout = textwrap::Options::new(80).subsequent_indent("          ");
        for line in text.lines() {
            // `cargo test` would hide the output of `println!` unless the test fails.
            let _ = writeln!(io::stdout(), "{}", textwrap::fill(line, &layout));
        }
    }
}
