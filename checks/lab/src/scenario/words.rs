//! The words of a line, and the values that they can be: durations, numbers, servers.

use std::time::Duration;

use raftlab_check::nearest::{nearest, unknown};
use raftlab_core::NodeId;
use raftlab_node::peers;
use raftlab_units::duration;

use super::error::Mistake;
use super::{Target, Verb};

/// Names of roles.
const ROLES: [(&str, Target); 2] = [("leader", Target::Leader), ("follower", Target::Follower)];

/// Highest number in the name of a server. It leaves room for the names that `grow` chooses, and a server of another
/// system has its number in one byte of its IP address.
const NAME_MAX: u64 = 200;

/// A word, and the column where it starts, in characters from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Word<'a> {
    pub text: &'a str,
    pub column: usize,
}

/// The words of a line, and the position of the parser.
#[derive(Clone, Debug)]
pub struct Words<'a> {
    all: Vec<Word<'a>>,
    at: usize,
    /// Column after the last character.
    end: usize,
    /// Syntax of the line, once its verb is known.
    usage: &'static str,
}

impl<'a> Words<'a> {
    /// Splits a line at spaces and around `|`. A `#` at the start of a word starts a comment.
    pub fn of(line: &'a str) -> Words<'a> {
        let mut words = Vec::new();
        let mut begin = None;
        let characters = line.char_indices().zip(1..).map(|((byte, c), column)| (byte, c, column));
        let mut end = 1;
        for (byte, c, column) in characters {
            if begin.is_none() && c == '#' {
                break;
            }
            if c.is_whitespace() || c == '|' {
                words.extend(word(line, begin.take(), byte));
                if c == '|' {
                    words.push(Word { text: "|", column });
                    end = column + 1;
                }
            } else {
                begin.get_or_insert((byte, column));
                end = column + 1;
            }
        }
        // Add the last word. If the loop stopped at a comment, `begin` is `None`, and nothing is added.
        words.extend(word(line, begin, line.len()));
        Words { all: words, at: 0, end, usage: "" }
    }

    /// Returns whether the line has no words.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Sets the verb of the line. From now on, error messages show its syntax.
    pub fn expects(&mut self, verb: &Verb) {
        self.usage = verb.usage;
    }

    /// Returns the next word without taking it.
    pub fn peek(&self) -> Option<Word<'a>> {
        self.all.get(self.at).copied()
    }

    /// Takes the next word. If there is none, the error message says that `what` is missing.
    pub fn next(&mut self, what: &str) -> Result<Word<'a>, Mistake> {
        let word = self
            .peek()
            .ok_or_else(|| Mistake::new(self.end, format!("the line needs {what} here: `{}`", self.usage)))?;
        self.at += 1;
        Ok(word)
    }

    /// Takes the next word if it is `text`, with or without two leading dashes.
    pub fn take(&mut self, text: &str) -> bool {
        let is_next = self.peek().is_some_and(|word| word.text.trim_start_matches("--") == text);
        self.at += usize::from(is_next);
        is_next
    }

    /// Takes all remaining words.
    pub fn rest(&mut self) -> impl Iterator<Item = Word<'a>> + use<'a> {
        self.all.split_off(self.at).into_iter()
    }

    /// Fails if a word is left.
    pub fn end(&self) -> Result<(), Mistake> {
        match self.peek() {
            None => Ok(()),
            Some(Word { text, column }) => {
                let message = format!("`{text}` is an unexpected argument: `{}`", self.usage);
                Err(Mistake::new(column, message))
            }
        }
    }

    /// Returns the mistake that `word` is not `what`.
    pub fn wrong(&self, word: Word<'_>, what: &str) -> Mistake {
        Mistake::new(word.column, format!("`{}` is not {what}: `{}`", word.text, self.usage))
    }

    /// Parses a duration.
    pub fn time(&mut self) -> Result<Duration, Mistake> {
        let word = self.next("a length of time, such as 500ms,")?;
        duration(word.text)
            .map_err(|_| self.wrong(word, "a length of time such as 500ms, 1.5s or 2m, up to 24h"))
    }

    /// Parses a duration with an optional sign, in milliseconds.
    pub fn signed_ms(&mut self) -> Result<i64, Mistake> {
        let word = self.next("a time with its sign, such as +5s,")?;
        let (sign, text) = match word.text.strip_prefix('-') {
            Some(text) => (-1, text),
            None => (1, word.text.strip_prefix('+').unwrap_or(word.text)),
        };
        let ms = duration(text).ok().and_then(|time| i64::try_from(time.as_millis()).ok());
        ms.map(|ms| sign * ms).ok_or_else(|| self.wrong(word, "a time such as +5s or -500ms, up to 24h"))
    }

    /// Parses an integer from `min` to `max`.
    pub fn number(&mut self, what: &str, min: u64, max: u64) -> Result<u64, Mistake> {
        let word = self.next(what)?;
        let number = word.text.parse().ok().filter(|number| (min..=max).contains(number));
        number.ok_or_else(|| self.wrong(word, &format!("{what} from {min} to {max}")))
    }

    /// Parses an integer of 32 bits from `min` to `max`.
    pub fn number_u32(&mut self, what: &str, min: u32, max: u32) -> Result<u32, Mistake> {
        let number = self.number(what, min.into(), max.into())?;
        Ok(u32::try_from(number).unwrap_or(max))
    }

    /// Parses a probability: `10%` or `0.1`.
    pub fn share(&mut self) -> Result<f64, Mistake> {
        let word = self.next("a share, such as 10%,")?;
        let share = match word.text.strip_suffix('%') {
            Some(percent) => percent.parse::<f64>().ok().map(|percent| percent / 100.0),
            None => word.text.parse().ok(),
        };
        share
            .filter(|share| (0.0..=1.0).contains(share))
            .ok_or_else(|| self.wrong(word, "a share of all datagrams such as 10% or 0.1"))
    }

    /// Parses the speed of a clock, in percent.
    pub fn percent(&mut self) -> Result<f64, Mistake> {
        let word = self.next("how fast the clock runs, such as 110%,")?;
        let percent = word.text.strip_suffix('%').and_then(|percent| percent.parse().ok());
        percent
            .filter(|percent| (0.0..=10_000.0).contains(percent))
            .ok_or_else(|| self.wrong(word, "a clock's speed from 0% to 10000% of real time, such as 110%"))
    }

    /// Takes any word.
    pub fn word(&mut self, what: &str) -> Result<String, Mistake> {
        self.next(what).map(|word| word.text.to_string())
    }

    /// Parses names of servers, separated by commas.
    pub fn names(&mut self) -> Result<Vec<NodeId>, Mistake> {
        let word = self.next("servers' names, such as n1,n2,n3,")?;
        let name = |text| server_name(text).map_err(|error| Mistake::new(word.column, error));
        word.text.split(',').filter(|text| !text.is_empty()).map(name).collect()
    }

    /// Parses a server, by name or by role.
    pub fn target(&mut self) -> Result<Target, Mistake> {
        let word = self.next("a server: n1, leader or follower,")?;
        target(word)
    }

    /// Parses the name of a server.
    pub fn name(&mut self) -> Result<NodeId, Mistake> {
        let word = self.next("a server's name, such as n1,")?;
        server_name(word.text).map_err(|error| Mistake::new(word.column, error))
    }

    /// Parses servers up to a word in `ends`, separated by spaces or commas.
    pub fn targets(&mut self, ends: &[&str]) -> Result<Vec<Target>, Mistake> {
        let mut targets = Vec::new();
        while let Some(word) = self.peek() {
            if ends.contains(&word.text.trim_start_matches("--")) {
                break;
            }
            self.at += 1;
            let mut column = word.column;
            for text in word.text.split(',') {
                if !text.is_empty() {
                    targets.push(target(Word { text, column })?);
                }
                column += text.chars().count() + 1;
            }
        }
        if targets.is_empty() {
            self.next("a server: n1, leader or follower,")?;
            return Err(Mistake::new(self.end, format!("no server is named: `{}`", self.usage)));
        }
        Ok(targets)
    }
}

/// Parses the name of a server.
pub fn server_name(text: &str) -> Result<NodeId, String> {
    let server = peers::server_name(text).map_err(|error| error.to_string())?;
    if server.0 <= NAME_MAX {
        Ok(server)
    } else {
        Err(format!("`{text}` is too high a name: use n1 to n{NAME_MAX}"))
    }
}

fn word(line: &str, begin: Option<(usize, usize)>, end: usize) -> Option<Word<'_>> {
    begin.map(|(byte, column)| Word { text: &line[byte..end], column })
}

fn target(Word { text, column }: Word<'_>) -> Result<Target, Mistake> {
    if let Some((_, target)) = ROLES.iter().find(|(name, _)| *name == text) {
        return Ok(*target);
    }
    server_name(text).map(Target::Server).map_err(|error| {
        let is_near = !nearest(text, ROLES.map(|(name, _)| name)).is_empty();
        let message = if is_near {
            unknown("server", text, ROLES.map(|(name, _)| name))
        } else {
            format!("{error}; `leader` and `follower` stand for a server with that role")
        };
        Mistake::new(column, message)
    })
}
