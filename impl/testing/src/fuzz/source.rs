//! Turns the bytes of an input into decisions. After the end of the input, all bytes are 0, so that every input is a
//! valid case.

/// The unread rest of an input.
#[derive(Clone, Debug)]
pub struct Source<'a>(&'a [u8]);

impl<'a> Source<'a> {
    /// Starts at the beginning of an input.
    pub fn new(bytes: &'a [u8]) -> Source<'a> {
        Source(bytes)
    }

    /// Returns whether the input is used up.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the next byte, or 0 after the end of the input.
    pub fn byte(&mut self) -> u8 {
        let Some((first, rest)) = self.0.split_first() else {
            return 0;
        };
        self.0 = rest;
        *first
    }

    /// Returns true or false.
    pub fn coin(&mut self) -> bool {
        self.byte() & 1 == 1
    }

    /// Returns a number below `bound`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: usize) -> usize {
        let word = u16::from_le_bytes([self.byte(), self.byte()]);
        usize::from(word).checked_rem(bound).unwrap_or(0)
    }

    /// Returns one of the values.
    ///
    /// # Panics
    ///
    /// Panics if there are none.
    pub fn one_of<'b, T>(&mut self, all: &'b [T]) -> &'b T {
        &all[self.below(all.len())]
    }

    /// Returns a number: usually a small one, sometimes one near the maximum, and sometimes any.
    pub fn number(&mut self) -> u64 {
        let kind = self.byte();
        let small = u64::from(self.byte() % 12);
        match kind {
            0..=239 => small,
            240..=247 => u64::MAX - small,
            _ => u64::from_le_bytes(std::array::from_fn(|_| self.byte())),
        }
    }

    /// Returns the next `count` bytes, or fewer at the end of the input.
    pub fn bytes(&mut self, count: usize) -> &'a [u8] {
        let (bytes, rest) = self.0.split_at(count.min(self.0.len()));
        self.0 = rest;
        bytes
    }

    /// Returns all remaining bytes.
    pub fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.0)
    }

    /// Returns the number of changes to make: usually one, so that the rest stays valid.
    fn changes(&mut self) -> usize {
        *self.one_of(&[1, 1, 1, 1, 2, 3, 5])
    }

    /// Changes `bytes` in a few places: flips bits, overwrites bytes, and removes, copies or inserts pieces.
    pub fn mutate(&mut self, bytes: &mut Vec<u8>) {
        for _ in 0..self.changes() {
            let at = self.below(bytes.len());
            let end = bytes.len().min(at + self.below(40));
            match self.byte() % 8 {
                _ if bytes.is_empty() => bytes.extend(self.bytes(16)),
                0 | 1 => bytes[at] ^= 1 << (self.byte() % 8),
                2 => bytes[at] = self.byte(),
                3 => bytes[at] = *self.one_of(&[0, 1, 0x7f, 0x80, 0xff]),
                4 => _ = bytes.drain(at..end),
                5 => {
                    let piece = bytes[at..end].to_vec();
                    let to = self.below(bytes.len());
                    bytes.splice(to..to, piece);
                }
                6 => {
                    let count = self.below(12);
                    let piece = self.bytes(count);
                    bytes.splice(at..at, piece.iter().copied());
                }
                _ => bytes.truncate(at),
            }
        }
    }

    /// Changes text in a few places: characters, or whole lines.
    pub fn mutate_text(&mut self, text: &str) -> String {
        if !self.byte().is_multiple_of(4) {
            let mut bytes = text.as_bytes().to_vec();
            self.mutate(&mut bytes);
            return String::from_utf8_lossy(&bytes).into_owned();
        }
        let mut lines: Vec<&str> = text.split('\n').collect();
        for _ in 0..self.changes() {
            let at = self.below(lines.len());
            let other = self.below(lines.len());
            match self.byte() % 4 {
                _ if lines.is_empty() => break,
                0 => _ = lines.remove(at),
                1 => lines.insert(at, lines[other]),
                2 => lines.swap(at, other),
                _ => lines.truncate(at),
            }
        }
        lines.join("\n")
    }
}
