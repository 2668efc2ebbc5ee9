//! Cells: an actor state together with the messages in flight to that actor.
//!
//! In a duplicating network, an inbox is a bit set with one bit for each message that was ever sent to the actor.
//! Sending a message that is already in flight, or removing dead messages, is then a bit operation. In the other
//! networks an inbox is a list.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

use smallvec::SmallVec;

use super::{Cell, Machine, Tables};
use crate::compile::inbox::{MessageList, NetworkKind};
use crate::compile::local::Event;
use crate::store::chunks::Chunks;
use crate::store::hash::fold;

/// All messages that were ever sent to one actor, in the order of their first appearance.
pub(crate) struct Arrivals {
    count: AtomicU32,
    /// Message number by ordinal. The ordinal is the message's position in the order of first appearance.
    messages: Chunks<AtomicU32>,
}

impl Arrivals {
    pub fn new() -> Arrivals {
        Arrivals {
            count: AtomicU32::new(0),
            messages: Chunks::new(),
        }
    }

    /// Adds a message that was never sent before, and returns its position in the list (its ordinal).
    pub fn add(&self, message: u32) -> u32 {
        let ordinal = self.count.fetch_add(1, Ordering::Relaxed);
        self.messages
            .make(ordinal)
            .store(message, Ordering::Release);
        ordinal
    }

    #[inline]
    fn message(&self, ordinal: u32) -> u32 {
        self.messages.get(ordinal).load(Ordering::Acquire)
    }
}

/// Returns the positions of the bits that are set.
#[inline]
fn bits(mut word: u32) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let bit = word.trailing_zeros();
        word &= word.wrapping_sub(1);
        (bit < u32::BITS).then_some(bit)
    })
}

impl Tables {
    /// Adds a message to an inbox that is a list.
    #[inline]
    pub fn put(&self, inbox: &mut Vec<u32>, message: u32) {
        self.network.put(inbox, message, |other| self.flow(other));
    }

    /// Returns the messages in flight to the cell's actor, sorted by message number. In an ordered network, they are
    /// sorted by sender, and then by arrival.
    pub fn messages(&self, cell: &Cell) -> MessageList {
        if self.network != NetworkKind::Set {
            return MessageList::from(&cell.inbox[..]);
        }
        let actor = self.locals.get(cell.local).actor;
        let mut messages = self.unpacked(actor, &cell.inbox);
        messages.sort_unstable();
        messages
    }

    /// Returns the numbers of the messages in a bit set of messages to `actor`.
    fn unpacked(&self, actor: usize, words: &[u32]) -> MessageList {
        let arrivals = &self.arrivals[actor];
        let mut messages = MessageList::new();
        for (index, &word) in (0..).zip(words) {
            for bit in bits(word) {
                messages.push(arrivals.message(index * u32::BITS + bit));
            }
        }
        messages
    }

    /// Converts message numbers to the representation in [`Cell::inbox`].
    fn packed(&self, messages: &[u32]) -> Box<[u32]> {
        if self.network != NetworkKind::Set {
            return messages.into();
        }
        let mut words = Vec::new();
        for &message in messages {
            self.pack(&mut words, message);
        }
        words.into()
    }

    /// Adds a message to a bit set.
    fn pack(&self, words: &mut Vec<u32>, message: u32) {
        let ordinal = self.envelopes.get(message).ordinal;
        let word = (ordinal / u32::BITS) as usize;
        if word >= words.len() {
            words.resize(word + 1, 0);
        }
        words[word] |= 1 << (ordinal % u32::BITS);
    }

    /// Returns whether a message is in the inbox of a cell. Only for duplicating networks.
    fn holds(&self, cell: &Cell, message: u32) -> bool {
        let ordinal = self.envelopes.get(message).ordinal;
        let word = cell.inbox.get((ordinal / u32::BITS) as usize);
        word.is_some_and(|word| word >> (ordinal % u32::BITS) & 1 == 1)
    }

    /// Records that the message `envelope` is dropped while its receiver is in the state `local`.
    pub(crate) fn record_dropped(&self, local: u32, envelope: u32) {
        let ordinal = self.envelopes.get(envelope).ordinal;
        let dead = &self.locals.get(local).dead;
        dead.add(ordinal / u32::BITS, 1 << (ordinal % u32::BITS));
    }

    /// Returns the numbers of the messages that were dropped while their receiver was in the state `local`.
    pub(crate) fn dropped_at(&self, local: u32) -> Vec<u32> {
        let receiver = self.locals.get(local);
        let count = if self.removes_dead {
            self.arrivals[receiver.actor].count.load(Ordering::Relaxed)
        } else {
            0
        };
        let words: Vec<u32> = (0..count.div_ceil(u32::BITS))
            .map(|word| receiver.dead.bits(word))
            .collect();
        self.unpacked(receiver.actor, &words).into_vec()
    }

    /// Adds the content hash of an inbox under each permutation to the `keys`.
    fn add_inbox_keys(&self, inbox: &[u32], keys: &mut [u128]) {
        if self.network == NetworkKind::Queues {
            for (by, key) in keys.iter_mut().enumerate() {
                *key = key.wrapping_add(self.inbox_key(inbox, by));
            }
            return;
        }

        for &message in inbox {
            for (key, of_message) in keys.iter_mut().zip(&self.envelopes.get(message).keys) {
                *key = key.wrapping_add(*of_message);
            }
        }
    }

    /// Returns [`Sending::bits`](super::Sending::bits) for these `messages` to one actor.
    pub fn bits_in_one_word(&self, messages: &[u32]) -> Option<(u32, u32)> {
        let word = self.envelopes.get(*messages.first()?).ordinal / u32::BITS;
        let mut bits = 0;
        for &message in messages {
            let ordinal = self.envelopes.get(message).ordinal;
            if self.network != NetworkKind::Set || ordinal / u32::BITS != word {
                return None;
            }
            bits |= 1 << (ordinal % u32::BITS);
        }
        Some((word, bits))
    }
}

impl Machine<'_> {
    /// Returns the number of the cell with this actor state and these messages. Creates the cell if it is new.
    pub fn cell(&self, local: u32, messages: &[u32]) -> u32 {
        let key = self
            .locals
            .key(local)
            .wrapping_add(self.inbox_key(messages, 0));
        self.cell_of(key, local, || self.packed(messages))
    }

    /// Returns the number of the cell with this key. The inbox is only built if the cell is new.
    ///
    /// The key is the sum of the content hashes of the actor state and of each message, or in an ordered network of
    /// each queue.
    fn cell_of(&self, key: u128, local: u32, inbox: impl FnOnce() -> Box<[u32]>) -> u32 {
        let make = |number| {
            self.cell_locals
                .make(number)
                .store(local, Ordering::Relaxed);
            let known = self.locals.get(local);
            let mut cell = Cell {
                fingerprint: fold(key, self.seed),
                fingerprints: Box::default(),
                row: OnceLock::new(),
                replies: OnceLock::new(),
                local,
                crashed: known.crashed,
                inbox: inbox(),
            };

            // With symmetry, the cell needs fingerprints under each permutation.
            if self.group.len() > 1 {
                let mut keys: SmallVec<u128, 24> = known.keys[..].into();
                self.add_inbox_keys(&self.messages(&cell), &mut keys);
                cell.fingerprints = self.fingerprints(|by| keys[by]);
            }
            let bytes = size_of_val(&*cell.inbox) + size_of_val(&*cell.fingerprints);
            self.cell_bytes.fetch_add(bytes, Ordering::Relaxed);
            cell
        };

        self.cells.intern_at(key, make).0
    }

    /// Returns the number of the cell that results if the messages of `bundle` arrive in the inbox of cell `number`. A
    /// bundle is a group of messages to one actor.
    ///
    /// Each cell is stored only once, and is found by its *key*, a hash of the actor state and the inbox.
    pub fn add(&self, number: u32, bundle: u32) -> u32 {
        let cell = self.cells.get(number);
        let bundle = self.bundles.get(bundle).iter().copied();
        // Dead messages, which the actor will ignore forever, never enter the inbox.
        let live = bundle.filter(|&message| !self.is_dead(cell.local, message));

        // In an ordered network, the key depends on the order of the messages, so the new inbox must be built first.
        if self.network == NetworkKind::Queues {
            let mut messages = cell.inbox.to_vec();
            for message in live {
                self.put(&mut messages, message);
            }
            return self.cell(cell.local, &messages);
        }

        // Without order, the key is a sum, so the new key can be computed before the new inbox is built. Usually a cell
        // with that key exists already, and nothing has to be built.
        let is_set = self.network == NetworkKind::Set;
        let mut key = self.cells.key(number);
        let mut added = MessageList::new();
        for message in live {
            let is_duplicate = is_set && (self.holds(cell, message) || added.contains(&message));
            if !is_duplicate {
                added.push(message);
                key = key.wrapping_add(self.envelopes.key(message));
            }
        }
        if added.is_empty() {
            return number;
        }

        // The closure runs only if the cell is new. The inbox is a bit set in a duplicating network, and a list
        // otherwise.
        self.cell_of(key, cell.local, || {
            let mut inbox = cell.inbox.to_vec();
            for &message in &added {
                if is_set {
                    self.pack(&mut inbox, message);
                } else {
                    self.put(&mut inbox, message);
                }
            }
            inbox.into()
        })
    }

    /// Returns the number of the cell that follows `cell` after `event`. `number` is the number of `cell`, and
    /// `next_local` is the actor's state after the event. The new inbox lacks the consumed message and those that the
    /// actor will ignore forever, and gains the messages `to_self`.
    pub(crate) fn next_cell(
        &self,
        number: u32,
        cell: &Cell,
        event: Event,
        next_local: u32,
        to_self: &[u32],
    ) -> u32 {
        // A duplicating network keeps a message that it has delivered.
        let taken = match event {
            Event::Deliver(message) if self.network != NetworkKind::Set => Some(message),
            Event::Drop(message) => Some(message),
            _ => None,
        };

        // If no message is removed or added, the cell changes only with the actor's state. A duplicating network has a
        // faster way to compute that change.
        if taken.is_none() && to_self.is_empty() {
            if next_local == cell.local {
                return number;
            }
            if self.network == NetworkKind::Set {
                return self.cell_of_changed_actor(number, cell, next_local);
            }
        }

        // A cell is found by its key, a hash of the actor state and the inbox. In general, the new inbox must be built
        // to compute that key.
        let next_inbox = || {
            let mut messages = self.messages(cell).into_vec();
            if let Some(message) = taken {
                NetworkKind::take(&mut messages, message);
            }
            for &message in to_self {
                self.put(&mut messages, message);
            }
            messages
        };
        let can_update_key = self.network == NetworkKind::Bag && !self.removes_dead;
        if !can_update_key {
            return self.cell(next_local, &self.without_dead(next_local, next_inbox()));
        }

        // The inbox is a multiset, and only the messages above leave or enter it. The key is a sum over the actor state
        // and the messages, so it can be updated. Usually the cell exists already, and needs no new inbox.
        let mut key = self.cells.key(number);
        key = key.wrapping_sub(self.locals.key(cell.local));
        key = key.wrapping_add(self.locals.key(next_local));
        if let Some(message) = taken {
            key = key.wrapping_sub(self.envelopes.key(message));
        }
        for &message in to_self {
            key = key.wrapping_add(self.envelopes.key(message));
        }
        self.cell_of(key, next_local, || next_inbox().into())
    }

    /// Returns the id of the cell with the actor state `local` and the messages of `cell`, except those that the actor
    /// will now ignore forever. Only for duplicating networks.
    fn cell_of_changed_actor(&self, number: u32, cell: &Cell, local: u32) -> u32 {
        let actor = self.locals.get(local).actor;
        let of_inbox = self
            .cells
            .key(number)
            .wrapping_sub(self.locals.key(cell.local));
        let mut key = of_inbox.wrapping_add(self.locals.key(local));
        let mut inbox: SmallVec<u32, 64> = cell.inbox[..].into();

        for (index, word) in (0..).zip(inbox.iter_mut()).filter(|(_, word)| **word != 0) {
            let dead = *word & self.dead(local, index, *word);
            for bit in bits(dead) {
                let message = self.arrivals[actor].message(index * u32::BITS + bit);
                key = key.wrapping_sub(self.envelopes.key(message));
            }
            *word &= !dead;
        }

        // Trailing zeros are removed, so that equal inboxes have equal length.
        while inbox.last() == Some(&0) {
            inbox.pop();
        }
        self.cell_of(key, local, || inbox[..].into())
    }

    /// Returns word `index` of the bit set of messages that an actor in state `local` ignores forever. Only the bits in
    /// `wanted` are reliable. Every caller drops the dead messages that it has asked about, so the bit set is also the
    /// record for the test of dropped messages.
    fn dead(&self, local: u32, index: u32, wanted: u32) -> u32 {
        if !self.removes_dead {
            return 0;
        }

        // The model is asked only once about each message.
        let receiver = self.locals.get(local);
        let unknown = wanted & !receiver.dead_known.bits(index);
        if unknown != 0 {
            let messages = &self.arrivals[receiver.actor];
            let mut found = 0;
            for bit in bits(unknown) {
                let message = messages.message(index * u32::BITS + bit);
                if self.code.is_dead(local, message) {
                    found |= 1 << bit;
                }
            }
            if found != 0 {
                receiver.dead.add(index, found);
            }
            receiver.dead_known.add(index, unknown);
        }
        receiver.dead.bits(index)
    }

    /// Returns whether a message to an actor in state `local` is dead.
    fn is_dead(&self, local: u32, envelope: u32) -> bool {
        let ordinal = self.envelopes.get(envelope).ordinal;
        let bit = 1 << (ordinal % u32::BITS);
        self.dead(local, ordinal / u32::BITS, bit) & bit != 0
    }

    /// Returns `messages` without those that an actor in state `local` ignores, now and forever.
    pub(crate) fn without_dead(&self, local: u32, mut messages: Vec<u32>) -> Vec<u32> {
        messages.retain(|&envelope| !self.is_dead(local, envelope));
        messages
    }
}
