//! Describes a value without knowing its type, so that a new field or message needs no edit here.
//!
//! Every state of the model implements `Hash`, which shows all its fields to a hasher. The *shape* is what is left of
//! them without the numbers: the variant of each enum, each flag, and the length of each collection. So it does not
//! depend on terms, indexes or the names of servers.

use std::hash::{Hash, Hasher};

use raftlab_common::random::mix;

/// The shape of a value, in two degrees of detail. Only their equality means anything.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Shape {
    /// Variants, flags and lengths.
    pub coarse: u64,
    /// Also which numbers are zero.
    pub fine: u64,
}

impl Shape {
    pub fn of(value: &impl Hash) -> Shape {
        let mut shape = Shape::default();
        value.hash(&mut shape);
        Shape {
            coarse: mix(shape.coarse),
            fine: mix(shape.fine),
        }
    }

    fn note_structure(&mut self, value: u64) {
        self.coarse = extended(self.coarse, value);
        self.fine = extended(self.fine, value);
    }
}

/// Returns the hash of a sequence with one more `value`.
fn extended(hash: u64, value: u64) -> u64 {
    (hash.rotate_left(5) ^ (value + 1)).wrapping_mul(0x517c_c1b7_2722_0a95)
}

impl Hasher for Shape {
    fn finish(&self) -> u64 {
        self.fine
    }

    /// Ignores bytes, such as those of a command.
    fn write(&mut self, _: &[u8]) {}

    /// Notes a flag.
    fn write_u8(&mut self, flag: u8) {
        self.note_structure((flag != 0).into());
    }

    /// Notes the variant of an enum.
    fn write_isize(&mut self, variant: isize) {
        self.note_structure(variant.unsigned_abs() as u64);
    }

    /// Notes a length.
    fn write_usize(&mut self, length: usize) {
        self.note_structure(length.min(u8::MAX.into()) as u64);
    }

    fn write_u32(&mut self, number: u32) {
        self.write_u64(number.into());
    }

    fn write_u64(&mut self, number: u64) {
        self.fine = extended(self.fine, (number != 0).into());
    }
}
