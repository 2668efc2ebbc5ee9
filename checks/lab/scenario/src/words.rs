//! The words of a line, and the values that they can be: durations, numbers, servers, options.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use raftlab_api::peers;
use raftlab_common::duration;
use raftlab_common::suggest::{similar, unknown};
use raftlab_core::ServerId;

use crate::{Mistake, Target};

/// Names of roles.
const ROLES: [&str; 2] = ["leader", "follower"];

/// Highest number in the name of a server. It leaves room for the names that `grow` chooses, and a server of another
/// system has its number in one byte of its IP address.
pub const NAME_MAX: u64 = 200;

/// A value that was parsed, or the mistake in its place.
pub type Parsed<T> = Result<T, Mistake>;

/// One way to write a command, a fault or a condition.
pub struct Form<T> {
    /// Pattern of the line, such as `kill SERVER`.
    pub usage: &'static str,
    /// Description for the help text.
    pub help: &'static str,
    /// Parser of what follows the keywords.
    pub parse: fn(&mut Words<'_>) -> Parsed<T>,
}

/// A word, and the column where it starts, in characters from 1.
#[derive(Clone, Copy, Debug)]
pub struct Word<'a> {
    pub text: &'a str,
    pub column: usize,
}

/// The words of a line that the parser has not taken yet.
#[derive(Debug)]
pub struct Words<'a> {
    pub rest: Vec<Word<'a>>,
    /// Column after the last character.
    end: usize,
    /// Usage of the line's form, once that is known. Error messages show it.
    pub usage: &'static str,
}

impl<T> Form<T> {
    /// Creates a form of a line from its usage, such as `kill SERVER`, its help text, and the parser of its values.
    pub const fn new(
        usage: &'static str,
        help: &'static str,
        parse: fn(&mut Words<'_>) -> Parsed<T>,
    ) -> Form<T> {
        Form { usage, help, parse }
    }

    /// Returns the first word of the usage.
    pub fn verb(&self) -> &'static str {
        self.usage.split(' ').next().unwrap_or_default()
    }
}

impl<'a> Words<'a> {
    /// Splits a line at spaces and around `|`. A `#` at the start of a word starts a comment.
    pub fn of(line: &'a str) -> Words<'a> {
        let is_separator = |c: char| c.is_whitespace() || c == '|';
        let mut words = Words {
            rest: Vec::new(),
            end: 1,
            usage: "",
        };

        let mut column = 1;
        for part in line.split_inclusive(is_separator) {
            if part.starts_with('#') {
                break;
            }
            // A separator is a word, too, unless it is a space.
            let (word, separator) = part.split_at(part.find(is_separator).unwrap_or(part.len()));
            for text in [word, separator] {
                let end = column + text.chars().count();
                if !text.trim().is_empty() {
                    words.rest.push(Word { text, column });
                    words.end = end;
                }
                column = end;
            }
        }
        words
    }

    /// Returns the next word without taking it.
    pub fn peek(&self) -> Option<Word<'a>> {
        self.rest.first().copied()
    }

    /// Takes the next word. If there is none, the error message says that `what` is missing.
    pub fn next(&mut self, what: &str) -> Parsed<Word<'a>> {
        if self.rest.is_empty() {
            Err(self.missing(what))
        } else {
            Ok(self.rest.remove(0))
        }
    }

    /// Takes the next word if it is `text`, with or without two leading dashes.
    pub fn take(&mut self, text: &str) -> bool {
        let is_next = self
            .peek()
            .is_some_and(|word| word.without_dashes() == text);
        if is_next {
            self.rest.remove(0);
        }
        is_next
    }

    /// Takes all remaining words.
    pub(crate) fn take_all(&mut self) -> Vec<String> {
        self.rest
            .drain(..)
            .map(|word| word.text.to_string())
            .collect()
    }

    /// Returns the mistake that the line ends without `what`.
    pub fn missing(&self, what: &str) -> Mistake {
        Mistake::new(
            self.end,
            format!("the line needs {what} here: `{}`", self.usage),
        )
    }

    /// Returns the mistake that `word` is not `what`.
    pub fn wrong(&self, word: Word<'_>, what: &str) -> Mistake {
        Mistake::new(
            word.column,
            format!("`{}` is not {what}: `{}`", word.text, self.usage),
        )
    }

    /// Takes the next word, and parses it as `what`.
    pub fn value<T>(&mut self, what: &str, parse: impl FnOnce(&str) -> Option<T>) -> Parsed<T> {
        let word = self.next(what)?;
        parse(word.text).ok_or_else(|| self.wrong(word, what))
    }

    /// Takes any word.
    pub fn word(&mut self, what: &str) -> Parsed<String> {
        self.value(what, |text| Some(text.to_string()))
    }

    /// Takes the next word, which must be one of `keywords`. Error messages name the first.
    pub fn keyword(&mut self, keywords: &[&str]) -> Parsed<()> {
        self.value(&format!("`{}`", keywords[0]), |text| {
            keywords.contains(&text).then_some(())
        })
    }

    /// Takes the name of one of `choices`, and returns its value.
    pub fn choice<T: Copy>(&mut self, what: &str, choices: &[(&str, T)]) -> Parsed<T> {
        let Word { text, column } = self.next(&format!("a {what}"))?;
        if let Some((_, value)) = choices.iter().find(|(name, _)| *name == text) {
            return Ok(*value);
        }
        let names = choices.iter().map(|(name, _)| *name);
        Err(Mistake::new(column, unknown(what, text, names)))
    }

    /// Parses a line, or its rest, by the one of `forms` whose verb comes next.
    pub fn form<T>(&mut self, what: &str, forms: &[Form<T>]) -> Parsed<T> {
        let commands: Vec<_> = forms.iter().map(|form| (form.verb(), form)).collect();
        let form = self.choice(what, &commands)?;
        self.usage = form.usage;
        (form.parse)(self)
    }

    /// Parses a value if the next word is `keyword`.
    pub fn after<T>(
        &mut self,
        keyword: &str,
        parse: fn(&mut Self) -> Parsed<T>,
    ) -> Parsed<Option<T>> {
        if !self.take(keyword) {
            return Ok(None);
        }
        parse(self).map(Some)
    }

    /// Parses a value unless the line has ended.
    pub fn optional<T>(&mut self, parse: fn(&mut Self) -> Parsed<T>) -> Parsed<Option<T>> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        parse(self).map(Some)
    }

    /// Parses options until the line ends, in any order and each at most once: `drop 10% delay 5ms`. `parse` is called
    /// after each of their `names`.
    pub fn options(
        &mut self,
        names: &[&str],
        mut parse: impl FnMut(&str, &mut Self) -> Parsed<()>,
    ) -> Parsed<()> {
        let choices: Vec<_> = names.iter().map(|name| (*name, *name)).collect();
        let mut seen = Vec::new();
        while let Some(word) = self.peek() {
            self.rest[0].text = word.without_dashes();
            let name = self.choice("valid option of this verb", &choices)?;
            if seen.contains(&name) {
                return Err(Mistake::new(
                    word.column,
                    format!("`{name}` is given twice"),
                ));
            }
            seen.push(name);
            parse(name, self)?;
        }
        Ok(())
    }

    /// Parses a duration.
    pub fn time(&mut self) -> Parsed<Duration> {
        self.value("a length of time (500ms, 1.5s or 2m, up to 24h)", |text| {
            duration(text).ok()
        })
    }

    /// Parses a duration, and returns it in milliseconds.
    pub fn ms(&mut self) -> Parsed<f64> {
        Ok(self.time()?.as_secs_f64() * 1000.0)
    }

    /// Parses an integer in a range.
    pub fn number<T>(&mut self, what: &str, range: RangeInclusive<T>) -> Parsed<T>
    where
        T: FromStr + PartialOrd + fmt::Display,
    {
        let what = format!("{what} from {} to {}", range.start(), range.end());
        self.value(&what, |text| {
            text.parse().ok().filter(|number| range.contains(number))
        })
    }

    /// Parses the name of a server.
    pub fn name(&mut self) -> Parsed<ServerId> {
        self.next("a server's name (such as n1)")?.name()
    }

    /// Parses a server, by name or by role.
    pub fn target(&mut self) -> Parsed<Target> {
        self.next("a server (n1, leader or follower)")?.target()
    }

    /// Parses at least one server up to a word in `ends`, separated by spaces or commas.
    pub fn list<T>(&mut self, ends: &[&str], parse: fn(Word<'a>) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut servers = Vec::new();
        while let Some(word) = self.peek()
            && !ends.contains(&word.without_dashes())
        {
            self.rest.remove(0);
            let mut column = word.column;
            for text in word.text.split(',') {
                if !text.is_empty() {
                    servers.push(parse(Word { text, column })?);
                }
                column += text.chars().count() + 1;
            }
        }

        if servers.is_empty() {
            return Err(Mistake::new(
                self.end,
                format!("no server is named: `{}`", self.usage),
            ));
        }
        Ok(servers)
    }
}

impl<'a> Word<'a> {
    /// Returns the text without leading dashes: on the command line, a keyword may be written like a flag.
    fn without_dashes(self) -> &'a str {
        self.text.trim_start_matches("--")
    }

    /// Parses the name of a server.
    pub fn name(self) -> Parsed<ServerId> {
        let message = match peers::server_name(self.text) {
            Ok(server) if server.0 <= NAME_MAX => return Ok(server),
            Ok(_) => format!("`{}` is too high a name: use n1 to n{NAME_MAX}", self.text),
            Err(error) => error.to_string(),
        };
        Err(Mistake::new(self.column, message))
    }

    /// Parses a server, by name or by role.
    pub fn target(self) -> Parsed<Target> {
        let message = match (self.text, self.name()) {
            ("leader", _) => return Ok(Target::Leader),
            ("follower", _) => return Ok(Target::Follower),
            (_, Ok(server)) => return Ok(Target::Server(server)),
            (text, _) if !similar(text, ROLES).is_empty() => unknown("server", text, ROLES),
            (_, Err(Mistake { message, .. })) => {
                format!("{message}; `leader` and `follower` stand for a server with that role")
            }
        };
        Err(Mistake::new(self.column, message))
    }
}

/// Formats an optional part of a line, with its leading space: ` rate 500`, or nothing.
pub fn option(keyword: &str, value: Option<impl fmt::Display>) -> String {
    value.map_or(String::new(), |value| format!(" {keyword} {value}"))
}

/// Formats servers, separated by commas.
pub fn list(servers: &[impl ToString]) -> String {
    servers
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(",")
}

/// A duration as the parser reads it, in the largest unit that gives a whole number.
pub struct Time(pub Duration);

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let micros = self.0.as_micros();
        if micros.is_multiple_of(1_000_000) {
            write!(f, "{}s", micros / 1_000_000)
        } else if micros.is_multiple_of(1000) {
            write!(f, "{}ms", micros / 1000)
        } else {
            write!(f, "{micros}us")
        }
    }
}
