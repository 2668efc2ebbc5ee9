//! Datagrams that are longer than a packet, on a network that loses packets.
//!
//! IP can split them, which is cheapest. But Linux keeps an incomplete datagram for 30 s, in 4 MB of memory, and drops all
//! fragments while that is full. So after a few hundred losses, no long datagram arrives for half a minute. Pieces that a
//! server cuts itself have no such pause. A lost piece still costs the whole datagram: nothing is sent again here.
//!
//! A piece has the bytes `rafp`, the last 8 bytes of its datagram as an id, its number, the count of pieces, and its part of
//! the datagram. It is not authenticated: a forged piece only spoils the seal of the whole.

use std::borrow::Cow;
use std::collections::VecDeque;

use super::{DATAGRAM_BYTES_MAX, MTU_MIN, PACKET_HEADER_BYTES};

const MAGIC: &[u8; 4] = b"rafp";
const HEADER_BYTES: usize = 14;

/// Maximum number of incomplete datagrams. The oldest one makes room for the next.
const INCOMPLETE_MAX: usize = 32;

/// Receiver of pieces.
#[derive(Debug, Default)]
pub struct Pieces(VecDeque<Incomplete>);

#[derive(Debug)]
struct Incomplete {
    id: [u8; 8],
    parts: Vec<Option<Vec<u8>>>,
}

/// Returns the pieces of a datagram for packets of `mtu` bytes, or `None` if it fits into one packet.
pub fn split(datagram: &[u8], mtu: u16) -> Option<impl Iterator<Item = Vec<u8>>> {
    let room = usize::from(mtu.max(MTU_MIN)) - PACKET_HEADER_BYTES;
    if datagram.len() <= room {
        return None;
    }

    let id = datagram.last_chunk::<8>()?;
    let parts = datagram.chunks(room - HEADER_BYTES);
    let count = u8::try_from(parts.len()).ok()?;
    let numbered = (0..count).zip(parts);
    Some(numbered.map(move |(number, part)| [&MAGIC[..], id, &[number, count], part].concat()))
}

impl Pieces {
    /// Takes bytes that have arrived on the socket, which are either a whole datagram or a piece of one. Returns the
    /// datagram if it is complete now.
    pub fn add<'a>(&mut self, bytes: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let Some(piece) = bytes.strip_prefix(MAGIC) else {
            return Some(bytes.into());
        };

        // The header of a piece goes on with 8 bytes of id, and one byte each for its number and the count of pieces.
        let (&[id @ .., number, count], part) = piece.split_first_chunk::<10>()?;

        // Drop a piece whose datagram would be longer than any valid datagram. This limits the memory that forged
        // pieces can take.
        if number >= count || part.len() * usize::from(count - 1) > DATAGRAM_BYTES_MAX {
            return None;
        }

        let position = self.find_or_begin(id, count);
        let parts = &mut self.0[position].parts;
        if parts.len() != usize::from(count) {
            return None;
        }
        parts[usize::from(number)] = Some(part.to_vec());
        if parts.contains(&None) {
            return None;
        }

        let complete = self.0.remove(position)?;
        let parts: Vec<_> = complete.parts.into_iter().flatten().collect();
        Some(parts.concat().into())
    }

    /// Returns the position of the incomplete datagram with this id. Begins one of `count` parts if there is none.
    fn find_or_begin(&mut self, id: [u8; 8], count: u8) -> usize {
        if let Some(position) = self.0.iter().position(|datagram| datagram.id == id) {
            return position;
        }

        if self.0.len() == INCOMPLETE_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Incomplete {
            id,
            parts: vec![None; count.into()],
        });
        self.0.len() - 1
    }
}
