//! Options after a command, in any order, each at most once: `drop 10% delay 5ms`.

use std::time::Duration;

use raftlab_check::nearest::unknown;
use raftlab_node::chaos::LinkFault;

use super::Load;
use super::error::Mistake;
use super::words::Words;

/// Parses options until the line ends: `parse` is called for each name. Other words than `names` are mistakes.
pub fn each(
    words: &mut Words<'_>,
    names: &[&'static str],
    mut parse: impl FnMut(&str, &mut Words<'_>) -> Result<(), Mistake>,
) -> Result<(), Mistake> {
    let mut seen = Vec::new();
    while let Some(word) = words.peek() {
        let name = word.text.trim_start_matches("--");
        let Some(name) = names.iter().find(|known| **known == name) else {
            return Err(Mistake::new(
                word.column,
                unknown("valid option of this verb", name, names.to_vec()),
            ));
        };
        if seen.contains(name) {
            return Err(Mistake::new(word.column, format!("`{name}` is given twice")));
        }
        seen.push(*name);
        words.take(name);
        parse(name, words)?;
    }
    Ok(())
}

/// Parses the only option `one-way`.
pub fn one_way(words: &mut Words<'_>) -> Result<bool, Mistake> {
    let mut is_one_way = false;
    each(words, &["one-way"], |_, _| {
        is_one_way = true;
        Ok(())
    })?;
    Ok(is_one_way)
}

/// Parses the faults of a link, at least one, and `one-way`.
pub fn link(words: &mut Words<'_>) -> Result<(LinkFault, bool), Mistake> {
    let (mut fault, mut is_one_way) = (LinkFault::default(), false);
    let mut rest = words.clone();
    each(words, &["drop", "delay", "jitter", "duplicate", "one-way"], |name, words| {
        match name {
            "drop" => fault.drop = words.share()?,
            "duplicate" => fault.duplicate = words.share()?,
            "delay" => fault.delay_ms = ms(words.time()?),
            "jitter" => fault.jitter_ms = ms(words.time()?),
            _ => is_one_way = true,
        }
        Ok(())
    })?;
    if fault == LinkFault::default() {
        let nothing = "a fault of the link";
        return Err(match rest.next(nothing) {
            Err(mistake) => mistake,
            Ok(word) => Mistake::new(
                word.column,
                "this link would have no fault: set drop, delay, jitter or duplicate above 0, or `heal`",
            ),
        });
    }
    Ok((fault, is_one_way))
}

/// Parses the options of `load`.
pub fn load(words: &mut Words<'_>, mut load: Load) -> Result<Load, Mistake> {
    each(words, &["for", "reads", "keys", "rate"], |name, words| {
        match name {
            "for" => load.lasts = Some(words.time()?),
            "reads" => load.reads = reads(words)?,
            "keys" => load.keys = words.number_u32("a number of keys", 1, 10_000)?,
            _ => load.rate = Some(words.number_u32("a number of operations a second", 1, 1_000_000)?),
        }
        Ok(())
    })?;
    Ok(load)
}

/// Parses a ratio of reads to writes.
pub fn reads(words: &mut Words<'_>) -> Result<(u32, u32), Mistake> {
    let word = words.next("a read:write ratio, such as 1:1,")?;
    ratio(word.text).ok_or_else(|| words.wrong(word, "a read:write ratio such as 1:1 or 9:1"))
}

/// Parses `9:1`, a ratio of reads to writes that are not both 0.
pub fn ratio(text: &str) -> Option<(u32, u32)> {
    let (reads, writes) = text.split_once(':')?;
    let (reads, writes): (u32, u32) = (reads.parse().ok()?, writes.parse().ok()?);
    Some((reads, writes)).filter(|(reads, writes)| (1..=1000).contains(reads.max(writes)))
}

/// Returns a duration in milliseconds.
pub fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}
