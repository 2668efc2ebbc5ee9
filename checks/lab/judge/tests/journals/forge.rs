//! Changes the steps in journal files, and keeps their checksums valid.

use std::fs;
use std::path::Path;

use raftlab_replica::telemetry::journal::{RecordedInput, StepDigest};

pub use crate::forged::Forged;

impl Forged {
    pub fn read(path: &Path) -> Forged {
        Forged::parse(&fs::read(path).unwrap())
    }

    /// Writes the journal with valid checksums.
    pub fn write(&self, path: &Path) {
        fs::write(path, self.to_bytes()).unwrap();
    }

    /// Changes a step and its outcome.
    pub fn edit_step(
        &mut self,
        record: usize,
        edit: impl FnOnce(&mut RecordedInput, &mut StepDigest),
    ) {
        let payload = &mut self.payloads[record];
        assert_eq!(payload[0], 2, "record {record} is not a step");
        let (mut step, rest) = postcard::take_from_bytes::<RecordedInput>(&payload[1..]).unwrap();
        let mut outcome = postcard::from_bytes::<StepDigest>(rest).unwrap();
        edit(&mut step, &mut outcome);
        *payload = postcard::to_vec(&(2_u8, step, outcome)).unwrap();
    }

    /// Returns the records that are steps, with their inputs.
    pub fn steps(&self) -> Vec<(usize, RecordedInput)> {
        let steps = self
            .payloads
            .iter()
            .enumerate()
            .filter(|(_, payload)| payload[0] == 2);
        steps
            .map(|(at, payload)| (at, postcard::take_from_bytes(&payload[1..]).unwrap().0))
            .collect()
    }
}
