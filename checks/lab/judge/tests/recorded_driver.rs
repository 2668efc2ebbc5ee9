//! A driver without a state machine that records a journal.

use std::path::Path;

use raftlab_core::{Config, DiskIo, Driver, Durable, Input, Options, Output, Time};
use raftlab_replica::replica::Observer;
use raftlab_replica::storage::wal::Identity;
use raftlab_replica::telemetry::journal::Journal;

pub struct RecordedDriver {
    pub driver: Driver,
    observer: Box<dyn Observer>,
    pub journal: Journal,
}

impl RecordedDriver {
    pub fn start(
        dir: &Path,
        config: Config,
        disk: Durable,
        disk_io: DiskIo,
        clock: impl Fn() -> u64 + Send + Sync + 'static,
    ) -> RecordedDriver {
        let identity = Identity {
            cluster: 9,
            server: config.id(),
        };
        let (journal, mut observer) =
            Journal::create_with_clock(dir, identity, clock).expect("a journal can be created");
        observer.before_recovery(&config, disk_io, &disk);
        let options = Options {
            disk_io,
            ..Options::default()
        };
        let driver = Driver::start_observed(config, disk, options, Time(0), |raft, effects| {
            observer.after_step(raft, effects);
        });
        RecordedDriver {
            driver,
            observer: Box::new(observer),
            journal,
        }
    }

    pub fn step(&mut self, now: Time, input: Input) {
        self.observer.before_step(now, &input);
        self.driver.step_observed(now, input, |raft, effects| {
            self.observer.after_step(raft, effects);
        });
    }

    pub fn output(&mut self) -> Output {
        let output = self.driver.output();
        if !output.is_empty() {
            self.observer.output_taken();
        }
        output
    }
}
