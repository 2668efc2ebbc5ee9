//! Splits a page into statements, and each statement into tokens.

use super::syntax::{Error, Page, Place};

/// A name, a numeral or a symbol.
#[derive(Clone, Copy, Debug)]
struct Token<'a> {
    text: &'a str,
    place: Place,
}

/// The tokens of one statement, and how far they have been read.
#[derive(Clone, Debug)]
pub(super) struct Tokens<'a> {
    all: Vec<Token<'a>>,
    position: usize,
    last_line: Place,
}

/// One statement of a page, with the prose that belongs to it.
pub(super) struct Passage<'a> {
    pub tokens: Tokens<'a>,
    /// The lines of comment right above the statement, without their `--`.
    pub comment: String,
    /// The paragraph above the statement's code block.
    pub paragraph: String,
}

/// Returns the statements in the code blocks of a page.
pub(super) fn passages(page: Page<'_>) -> Result<Vec<Passage<'_>>, Error> {
    let mut passages: Vec<Passage> = Vec::new();
    // The line on which the current code block starts, or `None` outside of a block.
    let mut open_block = None;
    let mut paragraph = Vec::new();
    let mut comment = Vec::new();

    for (index, line) in page.text.lines().enumerate() {
        let place = Place {
            page: page.name,
            line: index + 1,
        };

        // Outside of a code block, only remember the latest paragraph. Inside, each line is a comment, a continuation,
        // or the start of a statement.
        if line.starts_with("```") {
            open_block = if open_block.is_some() {
                None
            } else {
                Some(place)
            };
        } else if open_block.is_none() && line.is_empty() {
            paragraph.clear();
        } else if open_block.is_none() {
            paragraph.push(line);
        } else if let Some(text) = line.strip_prefix("-- ") {
            comment.push(text);
        } else if line.starts_with(' ') {
            // An indented line continues the statement above it.
            let continued = passages
                .last_mut()
                .ok_or_else(|| place.error("this line continues no statement"))?;
            continued.tokens.add_line(line, place);
        } else if !line.is_empty() {
            let tokens = Tokens::new(line, place);
            passages.push(Passage {
                tokens,
                comment: comment.join(" "),
                paragraph: paragraph.join(" "),
            });
            comment.clear();
        }
    }

    match open_block {
        Some(place) => Err(place.error("this code block never ends")),
        None => Ok(passages),
    }
}

impl<'a> Tokens<'a> {
    /// Returns the tokens of one line.
    pub fn new(line: &'a str, place: Place) -> Tokens<'a> {
        let mut tokens = Tokens {
            all: Vec::new(),
            position: 0,
            last_line: place,
        };
        tokens.add_line(line, place);
        tokens
    }

    fn add_line(&mut self, line: &'a str, place: Place) {
        self.last_line = place;
        let mut rest = line.trim_start();
        while !rest.is_empty() {
            let (text, after) = rest.split_at(token_length(rest));
            self.all.push(Token { text, place });
            rest = after.trim_start();
        }
    }

    /// Returns the line of the next token, or the last line if all are read.
    pub fn place(&self) -> Place {
        self.all
            .get(self.position)
            .map_or(self.last_line, |token| token.place)
    }

    /// Returns the token that comes after `skipped` others, without reading it.
    pub fn peek(&self, skipped: usize) -> Option<&'a str> {
        self.all
            .get(self.position + skipped)
            .map(|token| token.text)
    }

    /// Reads the next token if it is `wanted`, and returns whether it was.
    pub fn take(&mut self, wanted: &str) -> bool {
        let is_next = self.peek(0) == Some(wanted);
        if is_next {
            self.position += 1;
        }
        is_next
    }

    /// Reads the next token, which must be `wanted`.
    pub fn expect(&mut self, wanted: &str) -> Result<(), Error> {
        if self.take(wanted) {
            Ok(())
        } else {
            Err(self.expected(&format!("`{wanted}`")))
        }
    }

    /// Checks that all tokens are read.
    pub fn expect_end(&self) -> Result<(), Error> {
        if self.peek(0).is_none() {
            Ok(())
        } else {
            Err(self.expected("the end of the statement"))
        }
    }

    /// Reads a name or a numeral.
    pub fn name(&mut self) -> Result<&'a str, Error> {
        let name = self.peek(0).filter(|token| token.starts_with(is_in_name));
        let name = name.ok_or_else(|| self.expected("a name"))?;
        self.position += 1;
        Ok(name)
    }

    /// Reads one or more names, with commas between them.
    pub fn names(&mut self) -> Result<Vec<&'a str>, Error> {
        let mut names = vec![self.name()?];
        while self.take(",") {
            names.push(self.name()?);
        }
        Ok(names)
    }

    fn expected(&self, wanted: &str) -> Error {
        match self.peek(0) {
            Some(found) => self
                .place()
                .error(format!("expected {wanted}, but found `{found}`")),
            None => self
                .place()
                .error(format!("expected {wanted}, but the statement ends")),
        }
    }
}

/// Returns the length in bytes of the token with which `text` starts.
fn token_length(text: &str) -> usize {
    if text.starts_with(is_in_name) {
        text.find(|character| !is_in_name(character))
            .unwrap_or(text.len())
    } else if text.starts_with("<=") || text.starts_with("!=") {
        2
    } else {
        text.chars().next().map_or(0, char::len_utf8)
    }
}

fn is_in_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '-' | '_' | '\'')
}
