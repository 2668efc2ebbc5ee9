//! The scenario line `measure`: clients send requests for a while, each one at a time.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::command::reads;
use crate::words::{Parsed, Time, Words};

/// A measurement window. Windows with the same name, ratio and number of clients are samples of one row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measure {
    /// Name, such as `lease`.
    pub name: String,
    /// Ratio of reads to writes, with at least one read.
    pub reads: (u32, u32),
    /// Number of clients, each with one request at a time.
    pub clients: u32,
    /// Number of keys.
    pub keys: u32,
    /// Duration.
    pub lasts: Duration,
}

/// Parses what follows `measure`. The ratio and the duration are required.
pub fn measure(words: &mut Words<'_>) -> Parsed<Measure> {
    let name = words.word("a name for the measurement")?.trim_end_matches(':').to_string();
    let (mut ratio, mut lasts) = (None, None);
    let (mut clients, mut keys) = (16, 64);
    words.options(&["reads", "clients", "keys", "for"], |option, words| {
        let word = words.peek();
        match option {
            "reads" => ratio = Some(reads(words)?),
            "clients" => clients = words.number("a number of clients", 1..=1000)?,
            "keys" => keys = words.number("a number of keys", 1..=10_000)?,
            _ => lasts = Some(words.time()?),
        }
        let is_nothing = ratio.is_some_and(|(reads, _)| reads == 0) || lasts == Some(Duration::ZERO);
        match word {
            Some(word) if is_nothing => Err(words.wrong(word, "enough to measure any reads")),
            _ => Ok(()),
        }
    })?;
    let ratio = ratio.ok_or_else(|| words.missing("`reads` and a read:write ratio (such as 10:1)"))?;
    let lasts = lasts.ok_or_else(|| words.missing("`for` and a time"))?;
    Ok(Measure { name, reads: ratio, clients, keys, lasts })
}

impl fmt::Display for Measure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Measure { name, reads: (reads, writes), clients, keys, lasts } = self;
        write!(f, "measure {name}: reads {reads}:{writes} clients {clients} keys {keys} for {}", Time(*lasts))
    }
}
