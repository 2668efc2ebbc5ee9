//! The states found so far, by number, and the step that led to each of them.

use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use parking_lot::Mutex;

use super::chunks::Chunks;

/// A state as ids: each actor's cell (its state and inbox), then the global part. Unused entries are 0.
pub(crate) type State<const W: usize> = [u32; W];

/// Number that stands for no state. It is stored as the parent of the initial state.
pub(crate) const NONE: u32 = u32::MAX;
/// Number of state numbers that a thread reserves at once.
const BLOCK: u32 = 1024;

struct Record<const W: usize>([AtomicU32; W]);

impl<const W: usize> Default for Record<W> {
    fn default() -> Self {
        Record(std::array::from_fn(|_| AtomicU32::new(0)))
    }
}

/// The states that are still needed, and the links from all states to their parents.
pub(crate) struct Records<const W: usize> {
    states: Chunks<Record<W>>,
    /// Second fingerprint of each state, in case the first one collides. `None` except in exact mode with symmetry.
    checks: Option<Chunks<AtomicU64>>,
    parents: Chunks<AtomicU32>,
    /// Step that led to each state. `None` in exact mode, which finds the step by comparing states.
    vias: Option<Chunks<AtomicU32>>,
    /// File with the links of older states, if they were moved to disk.
    on_disk: Option<OnDisk>,
    blocks: AtomicU32,
}

/// Parent of a state, and the step from there if it is stored.
pub(crate) type Predecessor = (u32, Option<u32>);

/// Parents and steps of older states, in a file.
struct OnDisk {
    path: PathBuf,
    file: Mutex<File>,
    /// States below this number are in the file.
    below: u32,
}

/// The state numbers reserved for one thread.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cursor {
    next: u32,
    end: u32,
    /// Start of the numbers in the current block that were assigned since the last [`Cursor::take`].
    start: u32,
    /// Numbers from earlier blocks that were assigned since the last [`Cursor::take`].
    assigned: Vec<Range<u32>>,
}

impl<const W: usize> Records<W> {
    /// Creates empty records. With `keeps_vias`, they store the step that led to each state, and with `keeps_checks`, its
    /// second fingerprint.
    pub fn new(keeps_vias: bool, keeps_checks: bool) -> Records<W> {
        Records {
            states: Chunks::new(),
            checks: keeps_checks.then(Chunks::new),
            parents: Chunks::new(),
            vias: keeps_vias.then(Chunks::new),
            on_disk: None,
            blocks: AtomicU32::new(0),
        }
    }

    /// Returns the next free number of this thread, or `None` if all numbers are used. [`Cursor::advance`] marks it
    /// as assigned.
    #[inline]
    pub fn reserve(&self, cursor: &mut Cursor) -> Option<u32> {
        if cursor.next == cursor.end {
            self.refill(cursor)?;
        }
        Some(cursor.next)
    }

    /// Gives a thread the next block of numbers, and allocates their records.
    #[cold]
    fn refill(&self, cursor: &mut Cursor) -> Option<()> {
        cursor.close();
        // The last block is never used, because it contains NONE.
        let increment = |block: u32| Some(block + 1).filter(|&next| next < u32::MAX / BLOCK);
        let block = self
            .blocks
            .try_update(Ordering::Relaxed, Ordering::Relaxed, increment);
        cursor.start = block.ok()? * BLOCK;
        cursor.next = cursor.start;
        cursor.end = cursor.start + BLOCK;

        self.states.make(cursor.start);
        self.parents.make(cursor.start);
        if let Some(vias) = &self.vias {
            vias.make(cursor.start);
        }
        if let Some(checks) = &self.checks {
            checks.make(cursor.start);
        }
        Some(())
    }

    /// Stores a state under its number. `check` is its second fingerprint, which is ignored unless those are kept.
    #[inline]
    pub fn write(&self, number: u32, state: &State<W>, check: u64) {
        if let Some(checks) = &self.checks {
            checks.get(number).store(check, Ordering::Relaxed);
        }
        for (place, &word) in self.states.get(number).0.iter().zip(state) {
            place.store(word, Ordering::Relaxed);
        }
    }

    #[inline]
    pub fn read(&self, number: u32) -> State<W> {
        let record = self.states.get(number);
        std::array::from_fn(|place| record.0[place].load(Ordering::Relaxed))
    }

    #[inline]
    pub fn equals(&self, number: u32, state: &State<W>) -> bool {
        let record = self.states.get(number);
        // Differences are rare, so comparing all words is faster than branching on each.
        let mut difference = 0;
        for (stored, word) in record.0.iter().zip(state) {
            difference |= stored.load(Ordering::Relaxed) ^ word;
        }
        difference == 0
    }

    /// Returns the second fingerprint of state `number`, which resolves collisions of the first, or 0 if none is stored.
    #[inline]
    pub fn check(&self, number: u32) -> u64 {
        self.checks
            .as_ref()
            .map_or(0, |checks| checks.get(number).load(Ordering::Relaxed))
    }

    /// Records that the state `number` was reached from the state `parent` by the step `via`.
    #[inline]
    pub fn link(&self, number: u32, parent: u32, via: u32) {
        self.parents.get(number).store(parent, Ordering::Relaxed);
        if let Some(vias) = &self.vias {
            vias.get(number).store(via, Ordering::Relaxed);
        }
    }

    /// Returns the parent of a state, and the step from the parent to the state.
    pub fn predecessor(&self, number: u32) -> Result<Predecessor, (&Path, io::Error)> {
        let (parent, via) = match &self.on_disk {
            Some(disk) if number < disk.below => {
                read_link(&disk.file.lock(), number).map_err(|error| (&*disk.path, error))?
            }
            _ => self.link_of(number),
        };
        Ok((parent, self.vias.as_ref().map(|_| via)))
    }

    /// Returns the lowest number that no thread has reserved yet.
    pub fn numbers(&self) -> u32 {
        self.blocks.load(Ordering::Relaxed) * BLOCK
    }

    /// Returns the parent of state `number` and the step from there. `number` may be a reserved number that no state has yet.
    pub(crate) fn link_of(&self, number: u32) -> (u32, u32) {
        let via = self
            .vias
            .as_ref()
            .map_or(0, |vias| vias.get(number).load(Ordering::Relaxed));
        (self.parents.get(number).load(Ordering::Relaxed), via)
    }

    /// Sets the lowest number that threads may reserve, to continue after a checkpoint.
    pub(crate) fn number_from(&self, numbers: u32) {
        self.blocks.store(numbers / BLOCK, Ordering::Relaxed);
    }

    /// Stores a state from a checkpoint under its old number.
    pub fn restore(&self, number: u32, state: &State<W>, check: u64) {
        self.states.make(number);
        if let Some(checks) = &self.checks {
            checks.make(number);
        }
        self.write(number, state, check);
    }

    /// Stores the parent and step of a state from a checkpoint.
    pub(crate) fn restore_link(&self, number: u32, parent: u32, via: u32) {
        self.parents.make(number);
        if let Some(vias) = &self.vias {
            vias.make(number);
        }
        self.link(number, parent, via);
    }

    /// Frees the states with numbers below `number`. Their parents and steps remain.
    pub(crate) fn forget_below(&mut self, number: u32) {
        self.states.drop_below(number);
    }

    /// Moves the parents and steps of states with numbers below `number` to the file at `path`. Returns the number of bytes
    /// written.
    pub(crate) fn spill_links(&mut self, path: &Path, number: u32) -> io::Result<u64> {
        let mut disk = match self.on_disk.take() {
            Some(disk) => disk,
            None => OnDisk {
                path: path.to_owned(),
                file: OpenOptions::new()
                    .read(true)
                    .append(true)
                    .create(true)
                    .open(path)?
                    .into(),
                below: 0,
            },
        };

        let numbers = disk.below..number.max(disk.below);
        let mut to = BufWriter::with_capacity(WRITE_BUFFER, disk.file.get_mut());
        for state in numbers.clone() {
            // Numbers that were never assigned are written too, because a link is found by its position in the file.
            let (parent, via) = self.link_of(state);
            to.write_all(&parent.to_le_bytes())?;
            to.write_all(&via.to_le_bytes())?;
        }
        to.flush()?;
        drop(to);

        disk.below = numbers.end;
        self.on_disk = Some(disk);
        self.parents.drop_below(number);
        if let Some(vias) = &mut self.vias {
            vias.drop_below(number);
        }
        Ok((numbers.len() * LINK) as u64)
    }

    pub fn bytes(&self) -> usize {
        let checks = self.checks.as_ref().map_or(0, Chunks::bytes);
        self.states.bytes()
            + checks
            + self.parents.bytes()
            + self.vias.as_ref().map_or(0, Chunks::bytes)
    }
}

/// Size of the parent and the step of one state in the file, in bytes.
const LINK: usize = 8;
/// Buffer size for writing to that file, in bytes.
const WRITE_BUFFER: usize = 1 << 20;

fn read_link(mut file: &File, number: u32) -> io::Result<(u32, u32)> {
    let mut bytes = [0; LINK];
    file.seek(SeekFrom::Start(u64::from(number) * LINK as u64))?;
    file.read_exact(&mut bytes)?;
    let [p0, p1, p2, p3, v0, v1, v2, v3] = bytes;
    Ok((
        u32::from_le_bytes([p0, p1, p2, p3]),
        u32::from_le_bytes([v0, v1, v2, v3]),
    ))
}

impl Cursor {
    /// Marks the state number that [`Records::reserve`] returned as used, so that the next call returns a new one.
    #[inline]
    pub fn advance(&mut self) {
        self.next += 1;
    }

    /// Returns the lowest number that this thread may still assign from its current block, or [`NONE`] if there is
    /// none.
    pub(crate) fn lowest_free(&self) -> u32 {
        if self.next < self.end {
            self.next
        } else {
            NONE
        }
    }

    fn close(&mut self) {
        if self.start < self.next {
            self.assigned.push(self.start..self.next);
        }
        self.start = self.next;
    }

    /// Returns the numbers assigned since the last call of this method.
    pub fn take(&mut self) -> Vec<Range<u32>> {
        self.close();
        std::mem::take(&mut self.assigned)
    }

    /// Adds numbers that were assigned by another thread.
    pub(crate) fn add_assigned(&mut self, assigned: Vec<Range<u32>>) {
        self.assigned.extend(assigned);
    }

    /// Returns the numbers assigned since the last [`Cursor::take`].
    pub(crate) fn assigned(&self) -> Vec<Range<u32>> {
        let mut assigned = self.assigned.clone();
        if self.start < self.next {
            assigned.push(self.start..self.next);
        }
        assigned
    }
}
