//! Parses the code blocks of `RULES.md` and `PROOF.md`: first-order logic with an order, and without arithmetic.
//!
//! A statement starts in the first column. From the weakest to the strongest, the operators are `implies`, `or`, `and`,
//! `not`, and comparisons, which can form a chain. Quantifiers and `if` reach as far as they can.
//!
//! The build script uses this module, too. It panics on a mistake, which can only be in those two pages.

/// A formula or a value.
#[derive(Clone, Debug)]
pub enum Expr {
    /// An operator, a function, a variable or a constant, with its arguments.
    Call(String, Vec<Expr>),
    /// A quantifier (`all`, `some` or `majority`), its variables, their range, and its formula.
    Bound(String, Vec<String>, Box<Range>, Box<Expr>),
}

/// The values that a quantifier ranges over.
#[derive(Clone, Debug)]
pub enum Range {
    /// All values of the type. The solver tries those for which it knows all terms of one of these lists (*triggers*).
    Any(Vec<Vec<Expr>>),
    /// Numbers above the first, up to the second.
    Between(Expr, Expr),
    /// Members of the set with this name.
    Set(String),
}

/// A statement: `keyword name(parameters): Type = body`, and then `next` or `using` and another formula.
#[derive(Clone, Debug, Default)]
pub struct Item {
    /// First word, such as `rule`.
    pub keyword: String,
    /// Name.
    pub name: String,
    /// The comment above the statement, or else the paragraph above its block.
    pub text: String,
    pub(crate) parameters: Vec<String>,
    pub(crate) result: String,
    pub(crate) body: Option<Expr>,
    pub(crate) extra: Option<Expr>,
}

/// Returns the type of a variable, which follows from its name.
pub fn type_of(variable: &str) -> &'static str {
    match variable {
        "n" | "a" | "b" | "c" => "Server",
        "p" | "q" => "Servers",
        "d" | "e" => "Entry",
        "m" => "Message",
        "r" | "kind" => "Tag",
        "fact" => "Bool",
        _ => "Number",
    }
}

/// Returns the statements in the code blocks of a Markdown page.
pub fn parse(page: &str) -> Vec<Item> {
    let (mut items, page) = (Vec::new(), page.replace('\r', ""));
    for pair in page.split("```").collect::<Vec<_>>().chunks_exact(2) {
        let paragraph = pair[0].trim().rsplit("\n\n").next().unwrap_or_default().replace('\n', " ");
        let (mut comment, code) = ("", pair[1].replace("\n ", " "));
        for line in code.lines().filter(|line| !line.is_empty()) {
            if let Some(text) = line.strip_prefix("-- ") {
                comment = text;
            } else {
                let text = if line.starts_with("rule") { &paragraph } else { std::mem::take(&mut comment) };
                items.extend(Parser(line).statement(text));
            }
        }
    }
    items
}

/// Returns the formula or value in this text.
pub fn expression(text: &str) -> Expr {
    Parser(text).formula()
}

/// The rest of a statement.
struct Parser<'a>(&'a str);

impl Parser<'_> {
    fn next(&mut self) -> String {
        let rest = self.0.trim_start();
        let length = |is_part: fn(char) -> bool| rest.find(|c| !is_part(c)).unwrap_or(rest.len());
        let word = length(|c| c.is_alphanumeric() || "-'".contains(c)).max(length(|c| "<!=".contains(c)));
        let token;
        (token, self.0) = rest.split_at(word.max(1).min(rest.len()));
        token.to_string()
    }

    /// Skips the next token if it is this one.
    fn takes(&mut self, token: &str) -> bool {
        Parser(self.0).next() == token && self.next() == token
    }

    fn expect(&mut self, token: &str) -> &mut Self {
        assert!(self.takes(token), "expected `{token}` before `{}`", self.0);
        self
    }

    fn separated<T>(&mut self, separator: &str, item: impl Fn(&mut Self) -> T) -> Vec<T> {
        let first = item(self);
        std::iter::successors(Some(first), |_| self.takes(separator).then(|| item(self))).collect()
    }

    /// Returns the list between these brackets, if they come next.
    fn bracketed<T>(&mut self, open: &str, close: &str, item: fn(&mut Self) -> T) -> Option<Vec<T>> {
        let items = self.takes(open).then(|| self.separated(",", item))?;
        self.expect(close);
        Some(items)
    }

    fn statement(&mut self, text: &str) -> Vec<Item> {
        let keyword = self.next();
        let heads = self.separated(",", |parser| {
            (parser.next(), parser.bracketed("(", ")", Parser::next).unwrap_or_default())
        });
        let result = if self.takes(":") { self.next() } else { "Bool".to_string() };
        let body = self.takes("=").then(|| self.formula());
        let extra = (self.takes("next") || self.takes("using")).then(|| self.formula());
        self.expect("");
        let item = Item { keyword, text: text.to_string(), result, body, extra, ..Item::default() };
        heads.into_iter().map(|(name, parameters)| Item { name, parameters, ..item.clone() }).collect()
    }

    fn formula(&mut self) -> Expr {
        let conjunction = |parser: &mut Self| joined("and", parser.separated("and", Parser::comparison));
        let left = joined("or", self.separated("or", conjunction));
        if self.takes("implies") { Expr::Call("=>".into(), vec![left, self.formula()]) } else { left }
    }

    fn comparison(&mut self) -> Expr {
        let (mut left, mut chain) = (self.value(), Vec::new());
        while let Some(operator) = ["=", "!=", "<", "<="].into_iter().find(|operator| self.takes(operator)) {
            let right = self.value();
            chain.push(Expr::Call(operator.into(), vec![std::mem::replace(&mut left, right.clone()), right]));
        }
        if chain.is_empty() { left } else { joined("and", chain) }
    }

    fn value(&mut self) -> Expr {
        let word = self.next();
        let arguments = match word.as_str() {
            "all" | "some" | "majority" => {
                let (variables, range) = self.range();
                return Expr::Bound(word, variables, range.into(), self.expect(":").formula().into());
            }
            "(" => {
                let inner = self.formula();
                self.expect(")");
                return inner;
            }
            "not" => vec![self.comparison()],
            "if" => vec![self.formula(), self.expect("then").formula(), self.expect("else").formula()],
            _ => self.bracketed("(", ")", Parser::formula).unwrap_or_default(),
        };
        Expr::Call(word, arguments)
    }

    fn range(&mut self) -> (Vec<String>, Range) {
        let (start, low) = (self.0, self.value());
        if self.takes("<") {
            return (vec![self.next()], Range::Between(low, self.expect("<=").value()));
        }
        self.0 = start;
        let variables = self.separated(",", Parser::next);
        if self.takes("in") || self.takes("as") {
            return (variables, Range::Set(self.next()));
        }
        (variables, Range::Any(std::iter::from_fn(|| self.bracketed("{", "}", Parser::value)).collect()))
    }
}

fn joined(operator: &str, mut parts: Vec<Expr>) -> Expr {
    if parts.len() == 1 { parts.remove(0) } else { Expr::Call(operator.into(), parts) }
}
