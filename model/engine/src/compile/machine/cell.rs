//! Cells: an actor state together with the messages in flight to that actor.
//!
//! In a duplicating network, an inbox is a bit set with one bit for each message that was ever sent to the actor.
//! Sending a message that is already in flight, or removing dead messages, is then a bit operation. In the other
//! networks an inbox is a list.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

use smallvec::SmallVec;

use super::{Cell, Machine, Tables};
use crate::compile::inbox::NetworkKind;
use crate::compile::local::Event;
use crate::store::chunks::Chunks;
use crate::store::hash::fold;

/// List of message numbers. It needs no heap allocation for up to 32 messages, and there are rarely more.
pub(crate) type MessageList = SmallVec<u32, 32>;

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
        let mut messages: MessageList = self.unpacked(actor, &cell.inbox).collect();
        messages.sort_unstable();
        messages
    }

    /// Returns the numbers of the messages in a bit set of messages to `actor`.
    fn unpacked<'m>(&'m self, actor: usize, words: &'m [u32]) -> impl Iterator<Item = u32> + 'm {
        let messages = &self.arrivals[actor];
        let in_word = move |(index, &word): (u32, &u32)| {
            bits(word).map(move |bit| messages.message(index * u32::BITS + bit))
        };
        (0..).zip(words).flat_map(in_word)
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
        let word = ordinal / u32::BITS;
        let bit = 1 << (ordinal % u32::BITS);
        let dead = &self.locals.get(local).dead;
        // The bit is usually set already, because most messages are dropped many times. Testing it first avoids a
        // write, which would slow down the other threads that read this word.
        if dead.bits(word) & bit == 0 {
            dead.add(word, bit);
        }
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
            .map(|word| receiver.dead.peek(word))
            .collect();
        self.unpacked(receiver.actor, &words).collect()
    }

    /// Sets a bit in `words` for each message of `bundle`, a group of messages to one actor. The result is a mask for
    /// [`Machine::is_redundant`].
    pub fn mask(&self, words: &mut Vec<u32>, bundle: u32) {
        for &message in self.bundles.get(bundle) {
            self.pack(words, message);
        }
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
            let known = self.locals.get(local);
            let inbox = inbox();
            self.inbox_words
                .fetch_add(inbox.len() as u64, Ordering::Relaxed);
            let cell = Cell {
                fingerprint: fold(key, self.seed),
                row: OnceLock::new(),
                replies: OnceLock::new(),
                local,
                crashed: known.crashed,
                inbox,
            };

            // With symmetry, the cell needs fingerprints under each permutation. Permutation 0 is the identity.
            if self.group.len() > 1 {
                let messages = self.messages(&cell);
                self.set_fingerprints(self.cell_fingerprints.make_all(number), |by| match by {
                    0 => key,
                    _ => known.keys[by].wrapping_add(self.inbox_key(&messages, by)),
                });
            }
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
                return self.cell_of_changed_actor(cell, next_local);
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
    fn cell_of_changed_actor(&self, cell: &Cell, local: u32) -> u32 {
        let actor = self.locals.get(local).actor;
        let mut key = self.locals.key(local);
        let mut inbox = SmallVec::<u32, 64>::new();

        for (index, &word) in (0..).zip(&cell.inbox) {
            let kept = if word == 0 {
                0
            } else {
                word & !self.dead(local, index, word)
            };
            for bit in bits(kept) {
                let message = self.arrivals[actor].message(index * u32::BITS + bit);
                key = key.wrapping_add(self.envelopes.key(message));
            }
            inbox.push(kept);
        }

        // Trailing zeros are removed, so that equal inboxes have equal length.
        while inbox.last() == Some(&0) {
            inbox.pop();
        }
        self.cell_of(key, local, || inbox[..].into())
    }

    /// Returns whether sending the messages in `mask` to `cell` changes nothing, because each is already in its inbox
    /// or will be ignored forever by its actor.
    #[cold]
    pub fn is_redundant(&self, cell: &Cell, mask: &[u32]) -> bool {
        (0..).zip(mask).all(|(index, &word)| {
            let missing = word & !cell.inbox.get(index as usize).copied().unwrap_or(0);
            missing == 0 || missing & !self.dead(cell.local, index, missing) == 0
        })
    }

    /// Returns word `index` of the bit set of messages that an actor in state `local` ignores forever. Only the bits in
    /// `wanted` are reliable.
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
            receiver.dead.add(index, found);
            receiver.dead_known.add(index, unknown);
        }
        receiver.dead.bits(index)
    }

    /// Returns whether a message to an actor in state `local` is dead. Every caller drops a dead message, so this
    /// function also records it for the test of dropped messages.
    fn is_dead(&self, local: u32, envelope: u32) -> bool {
        let is_dead = self.removes_dead && self.code.is_dead(local, envelope);
        if is_dead {
            self.record_dropped(local, envelope);
        }
        is_dead
    }

    /// Returns `messages` without those that an actor in state `local` ignores, now and forever.
    pub(crate) fn without_dead(&self, local: u32, mut messages: Vec<u32>) -> Vec<u32> {
        messages.retain(|&envelope| !self.is_dead(local, envelope));
        messages
    }
}
