//! A linked list of numbers with removal and reinsertion in constant time: Knuth's dancing links.

/// A linked list of numbers. Removed numbers must be put back in the reverse order of their removal.
#[derive(Clone, Debug)]
pub struct Links {
    next: Vec<u32>,
    previous: Vec<u32>,
}

impl Links {
    /// Creates a list of different numbers below `count`, in this order.
    ///
    /// # Panics
    ///
    /// Panics if `count` exceeds 4,294,967,294.
    pub fn new(count: usize, order: impl IntoIterator<Item = usize>) -> Links {
        // The list is a ring, closed by an extra element whose number is `count`.
        let head = u32::try_from(count).expect("a key has fewer than 2^32 operations");
        let mut next = vec![head; count + 1];
        let mut previous = vec![head; count + 1];

        let mut last = head;
        for number in order {
            let number = u32::try_from(number).expect("the number is below the count");
            next[last as usize] = number;
            previous[number as usize] = last;
            last = number;
        }
        next[last as usize] = head;
        previous[head as usize] = last;
        Links { next, previous }
    }

    /// Returns the first number.
    pub fn first(&self) -> Option<usize> {
        self.after(self.next.len() - 1)
    }

    /// Returns the successor of `number` in the list, or `None` if it is the last one.
    pub fn after(&self, number: usize) -> Option<usize> {
        let next = self.next[number] as usize;
        (next + 1 < self.next.len()).then_some(next)
    }

    /// Returns all numbers, in order.
    pub fn iter(&self) -> impl Iterator<Item = usize> + '_ {
        std::iter::successors(self.first(), |number| self.after(*number))
    }

    /// Removes a number.
    pub fn remove(&mut self, number: usize) {
        let next = self.next[number];
        let previous = self.previous[number];
        self.next[previous as usize] = next;
        self.previous[next as usize] = previous;
    }

    /// Puts back the number that was removed last.
    pub(crate) fn put_back(&mut self, number: usize) {
        let next = self.next[number];
        let previous = self.previous[number];
        let number = u32::try_from(number).unwrap_or(u32::MAX);
        self.next[previous as usize] = number;
        self.previous[next as usize] = number;
    }
}
