//! Faults that last: cut links, stopped servers and stalled disks. The model checker and the simulator both draw them here.
//!
//! Servers have the numbers 1 to 9.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use crate::random::Rng;

const SERVERS: RangeInclusive<u64> = 1..=9;

/// A set of links, each from one server to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Links(u128);

impl Links {
    /// No link.
    pub const NONE: Links = Links(0);
    /// All links.
    pub const ALL: Links = Links(u128::MAX);

    /// Returns the link in one direction.
    pub const fn one_way(from: u64, to: u64) -> Links {
        Links(1 << (10 * from + to))
    }

    /// Returns the links between two servers, in both directions.
    pub const fn between(first: u64, second: u64) -> Links {
        Links::one_way(first, second).and(Links::one_way(second, first))
    }

    /// Returns all links to a server.
    pub const fn to(server: u64) -> Links {
        let mut links = Links::NONE;
        let mut from = *SERVERS.start();
        while from <= *SERVERS.end() {
            links = links.and(Links::one_way(from, server));
            from += 1;
        }
        links
    }

    /// Returns all links from and to a server.
    pub const fn of(server: u64) -> Links {
        let from_it = Links(0b11_1111_1110 << (10 * server));
        Links::to(server).and(from_it)
    }

    /// Returns the links that are in either set.
    #[must_use]
    pub const fn and(self, other: Links) -> Links {
        Links(self.0 | other.0)
    }

    /// Returns whether the set has this link.
    pub fn contains(self, from: u64, to: u64) -> bool {
        SERVERS.contains(&from) && SERVERS.contains(&to) && self.0 & Links::one_way(from, to).0 != 0
    }
}

/// One lasting fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// All messages from the first server to the second are lost.
    Cut(u64, u64),
    /// A server does nothing.
    Stopped(u64),
    /// The disk of a server finishes no write.
    Stalled(u64),
}

/// A set of lasting faults. Its text form is `n1->n3 cut, n2 stopped, n3 stalled`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Faults {
    /// Links that lose all messages.
    pub cut: Links,
    /// Servers, with one bit for each.
    stopped: u16,
    stalled: u16,
}

impl Faults {
    /// No fault.
    pub const NONE: Faults = Faults::cutting(Links::NONE);

    /// Returns the faults that cut these links.
    pub const fn cutting(cut: Links) -> Faults {
        Faults {
            cut,
            stopped: 0,
            stalled: 0,
        }
    }

    /// Returns these faults, and one more.
    #[must_use]
    pub const fn and(mut self, fault: Fault) -> Faults {
        match fault {
            Fault::Cut(from, to) => self.cut = self.cut.and(Links::one_way(from, to)),
            Fault::Stopped(server) => self.stopped |= 1 << server,
            Fault::Stalled(server) => self.stalled |= 1 << server,
        }
        self
    }

    /// Draws faults for this number of `servers`. They spare one group, which is only just large `enough`: its servers
    /// work, and are linked in both directions.
    pub fn draw(servers: u64, enough: impl Fn(&[u64]) -> bool, rng: &mut Rng) -> Faults {
        let mut others: Vec<_> = (1..=servers).collect();
        let mut group = Vec::new();
        while !others.is_empty() && !enough(&group) {
            group.push(others.swap_remove(rng.below(others.len())));
        }

        let mut faults = Faults::NONE;
        let cut_percent = rng.one_of(&[25, 50, 75]);
        let is_symmetric = rng.one_in(2);
        for (position, &server) in others.iter().enumerate() {
            match rng.below(5) {
                0 => faults = faults.and(Fault::Stopped(server)),
                1 => faults = faults.and(Fault::Stalled(server)),
                _ => {}
            }
            for &peer in group.iter().chain(&others[..position]) {
                let mut is_cut = [(); 2].map(|()| rng.below(100) < cut_percent);
                if is_symmetric {
                    is_cut[1] = is_cut[0];
                }
                let both = [Fault::Cut(server, peer), Fault::Cut(peer, server)];
                for (fault, _) in both.into_iter().zip(is_cut).filter(|(_, is_cut)| *is_cut) {
                    faults = faults.and(fault);
                }
            }
        }
        faults
    }

    /// Returns the single faults: the cut links first.
    pub fn iter(self) -> impl Iterator<Item = Fault> {
        let links = SERVERS.flat_map(|from| SERVERS.map(move |to| (from, to)));
        let cut = links.filter(move |(from, to)| from != to && self.cut.contains(*from, *to));
        let stopped = SERVERS.filter(move |server| self.is_stopped(*server));
        let stalled = SERVERS.filter(move |server| self.is_stalled(*server));
        cut.map(|(from, to)| Fault::Cut(from, to))
            .chain(stopped.map(Fault::Stopped))
            .chain(stalled.map(Fault::Stalled))
    }

    /// Returns whether a server does nothing.
    pub fn is_stopped(self, server: u64) -> bool {
        SERVERS.contains(&server) && self.stopped & (1 << server) != 0
    }

    /// Returns whether the disk of a server finishes no write.
    pub fn is_stalled(self, server: u64) -> bool {
        SERVERS.contains(&server) && self.stalled & (1 << server) != 0
    }

    /// Returns whether a server runs, and its disk works.
    pub fn works(self, server: u64) -> bool {
        !self.is_stopped(server) && !self.is_stalled(server)
    }

    /// Returns whether messages from one server arrive at another.
    pub fn reaches(self, from: u64, to: u64) -> bool {
        !self.cut.contains(from, to) && !self.is_stopped(from) && !self.is_stopped(to)
    }

    /// Returns whether two servers reach each other, or are the same.
    pub fn are_linked(self, first: u64, second: u64) -> bool {
        first == second || (self.reaches(first, second) && self.reaches(second, first))
    }
}

impl FromIterator<Fault> for Faults {
    fn from_iter<I: IntoIterator<Item = Fault>>(faults: I) -> Faults {
        faults.into_iter().fold(Faults::NONE, Faults::and)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Cut(from, to) => write!(f, "n{from}->n{to} cut"),
            Fault::Stopped(server) => write!(f, "n{server} stopped"),
            Fault::Stalled(server) => write!(f, "n{server} stalled"),
        }
    }
}

impl fmt::Display for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let texts: Vec<_> = self.iter().map(|fault| fault.to_string()).collect();
        f.write_str(&texts.join(", "))
    }
}

impl FromStr for Faults {
    type Err = String;

    fn from_str(text: &str) -> Result<Faults, String> {
        let all = Faults {
            cut: Links::ALL,
            stopped: u16::MAX,
            stalled: u16::MAX,
        };
        let parse = |part: &str| {
            let known = all.iter().find(|fault| fault.to_string() == part);
            known.ok_or_else(|| {
                format!("`{part}` is no fault such as `n1->n3 cut`, `n2 stopped` or `n3 stalled`")
            })
        };
        text.split(',').map(str::trim).map(parse).collect()
    }
}
