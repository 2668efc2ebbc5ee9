//! The typed syntax tree.

use std::collections::BTreeMap;
use std::fmt;

/// A Markdown page whose code blocks contain statements.
#[derive(Clone, Copy, Debug)]
pub struct Page<'a> {
    /// File name, for error messages.
    pub name: &'static str,
    /// Content.
    pub text: &'a str,
}

/// A line of a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// File name of the page.
    pub page: &'static str,
    /// Line number, counted from 1.
    pub line: usize,
}

/// A mistake in a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// Line with the mistake.
    pub place: Place,
    /// Description of the mistake.
    pub message: String,
}

/// Everything that some pages declare. All names are resolved, and all types are checked.
#[derive(Clone, Debug, Default)]
pub struct Specification {
    /// Declared types, each with its values. A type without listed values is opaque.
    pub types: BTreeMap<String, Vec<String>>,
    /// Types of the declared variables, by name.
    pub variables: BTreeMap<String, Type>,
    /// All other statements, in the order of the pages.
    pub statements: Vec<Statement>,
}

/// Type of a value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Type {
    /// True or false.
    Bool,
    /// A term, an index, a round or an offset.
    Number,
    /// A type that a page declares.
    Declared(String),
}

/// A parameter or a quantified variable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Variable {
    /// Name by which formulas refer to it.
    pub name: String,
    /// Declared type.
    pub ty: Type,
}

/// A named function or formula.
#[derive(Clone, Debug)]
pub struct Statement {
    /// Kind of the statement.
    pub keyword: Keyword,
    /// Name, which no other statement has.
    pub name: String,
    /// The comment above the statement. For an obligation, the paragraph above its block.
    pub text: String,
    /// Line on which the statement starts.
    pub place: Place,
    /// Parameters, in order.
    pub parameters: Vec<Variable>,
    /// Type of the value.
    pub result: Type,
    /// Definition of the value.
    pub body: Body,
    /// The most that the value depends on, directly or through other statements.
    pub time: Time,
}

/// Kind of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keyword {
    /// A function that is the same in every step.
    Constant,
    /// A function whose value depends on the step.
    Word,
    /// A finite set that depends on the step. As a function, it says whether its argument is a member.
    Set,
    /// A variable of the cluster.
    State,
    /// An abbreviation.
    Let,
    /// A condition that each step must meet, and that the proof relies on.
    Obligation,
    /// A trusted fact about constants.
    Axiom,
    /// A trusted fact about each step.
    Assume,
    /// A part of the invariant.
    Invariant,
    /// A fact about each step that the solver proves, and then uses.
    Lemma,
    /// A fact about each state that follows from the invariant.
    Theorem,
    /// A step that must be possible, so that the assumptions do not contradict each other.
    Example,
    /// A kind of step. The solver proves the invariant for one at a time.
    Case,
    /// A conjunction of facts that most of the proof does not need. Leaving them out only makes the solver faster.
    Topic,
}

/// Definition of a statement's value.
#[derive(Clone, Debug)]
pub enum Body {
    /// No definition: the value can be anything of its type.
    Free,
    /// A formula or a value.
    Value(Expr),
    /// A variable of the cluster.
    State {
        /// Value at the start, or `None` if it can be anything.
        first: Option<Expr>,
        /// Value after a step.
        next: Expr,
    },
    /// A lemma that follows from only a few facts.
    Lemma {
        /// The lemma.
        formula: Expr,
        /// A conjunction of the facts.
        using: Expr,
    },
}

/// The things that a value can depend on. Each variant includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Time {
    /// Only constants.
    Never,
    /// One state of the cluster.
    State,
    /// A step.
    Step,
}

/// A formula or a value.
#[derive(Clone, Debug)]
pub enum Expr {
    /// `true` or `false`.
    Truth(bool),
    /// A numeral.
    Number(u64),
    /// A listed value of a type, such as `LEADER`.
    Listed {
        /// Name of the type.
        ty: String,
        /// Position among the type's values.
        position: usize,
    },
    /// A parameter or a quantified variable.
    Variable(Variable),
    /// The value of a statement.
    Call {
        /// Name of the statement.
        name: String,
        /// One argument for each parameter, of its type.
        arguments: Vec<Expr>,
        /// True for the value in the state after the step.
        is_primed: bool,
    },
    /// Negation.
    Not(Box<Expr>),
    /// Conjunction.
    And(Vec<Expr>),
    /// Disjunction.
    Or(Vec<Expr>),
    /// Implication: a condition, and what follows from it.
    Implies(Box<Expr>, Box<Expr>),
    /// Comparison of two values of one type.
    Compare(Comparison, Box<Expr>, Box<Expr>),
    /// A choice between two values of one type.
    If {
        /// Condition.
        condition: Box<Expr>,
        /// Value if the condition holds.
        then: Box<Expr>,
        /// Value if it does not.
        otherwise: Box<Expr>,
    },
    /// `all` or `some`.
    Quantified {
        /// Quantifier.
        quantifier: Quantifier,
        /// Variables. There is exactly one, unless the range is [`Range::Any`].
        variables: Vec<Variable>,
        /// Values that the variables take.
        range: Box<Range>,
        /// Formula.
        body: Box<Expr>,
    },
    /// `majority n of config as witness: body`: the body holds for more than half of a configuration's voters.
    Majority {
        /// Variable for a voter.
        variable: Variable,
        /// Configuration.
        config: Box<Expr>,
        /// Word by which the proof names that majority.
        witness: String,
        /// Formula.
        body: Box<Expr>,
    },
}

/// A comparison. Only numbers have an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// `=`.
    Equal,
    /// `!=`.
    NotEqual,
    /// `<`.
    Less,
    /// `<=`.
    AtMost,
}

/// A quantifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quantifier {
    /// The formula holds for each value.
    All,
    /// The formula holds for at least one value.
    Some,
}

/// The values that a quantified variable takes.
#[derive(Clone, Debug)]
pub enum Range {
    /// All values of its type.
    Any {
        /// Hints: the solver tries the values for which it knows all terms of one of these lists.
        triggers: Vec<Vec<Expr>>,
    },
    /// `low < i <= high`.
    Between {
        /// The number before the first.
        low: Expr,
        /// The last number.
        high: Expr,
    },
    /// Members of the set with this name.
    Set(String),
}

impl Specification {
    /// Returns the statement with this name.
    pub fn find(&self, name: &str) -> Option<&Statement> {
        self.statements
            .iter()
            .find(|statement| statement.name == name)
    }

    /// Returns the statement that a formula of this specification refers to.
    ///
    /// # Panics
    ///
    /// Panics if no statement has this name.
    pub fn get(&self, name: &str) -> &Statement {
        self.find(name)
            .unwrap_or_else(|| panic!("`{name}` is not declared"))
    }

    /// Returns the statements of one kind, in the order of the pages.
    pub fn all(&self, keyword: Keyword) -> impl Iterator<Item = &Statement> {
        self.statements
            .iter()
            .filter(move |statement| statement.keyword == keyword)
    }

    /// Returns the obligations, in the order of the pages.
    pub fn obligations(&self) -> impl Iterator<Item = &Statement> {
        self.all(Keyword::Obligation)
    }
}

impl Statement {
    /// Returns the formula or value that the name stands for. Returns `None` for free functions and state variables.
    pub fn value(&self) -> Option<&Expr> {
        match &self.body {
            Body::Value(value) | Body::Lemma { formula: value, .. } => Some(value),
            Body::Free | Body::State { .. } => None,
        }
    }

    /// Returns a call of this statement with its own parameters as arguments.
    pub fn call(&self) -> Expr {
        let arguments = self
            .parameters
            .iter()
            .cloned()
            .map(Expr::Variable)
            .collect();
        Expr::Call {
            name: self.name.clone(),
            arguments,
            is_primed: false,
        }
    }
}

impl Expr {
    /// Returns the expressions that this one is directly made of. Triggers are not among them.
    pub fn parts(&self) -> Vec<&Expr> {
        match self {
            Expr::Truth(_) | Expr::Number(_) | Expr::Listed { .. } | Expr::Variable(_) => {
                Vec::new()
            }
            Expr::Call {
                arguments: parts, ..
            }
            | Expr::And(parts)
            | Expr::Or(parts) => parts.iter().collect(),
            Expr::Not(part) => vec![part],
            Expr::Implies(left, right) | Expr::Compare(_, left, right) => vec![left, right],
            Expr::If {
                condition,
                then,
                otherwise,
            } => vec![condition, then, otherwise],
            Expr::Quantified { range, body, .. } => match &**range {
                Range::Between { low, high } => vec![low, high, body],
                Range::Any { .. } | Range::Set(_) => vec![body],
            },
            Expr::Majority { config, body, .. } => vec![config, body],
        }
    }

    /// Returns the name of the statement that the outermost part of this expression refers to, if it refers to one.
    pub fn reference(&self) -> Option<&str> {
        match self {
            Expr::Call { name, .. } => Some(name),
            Expr::Quantified { range, .. } => match &**range {
                Range::Set(name) => Some(name),
                Range::Any { .. } | Range::Between { .. } => None,
            },
            _ => None,
        }
    }
}

impl Place {
    pub(super) fn error(self, message: impl Into<String>) -> Error {
        Error {
            place: self,
            message: message.into(),
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Type::Bool => "Bool",
            Type::Number => "Number",
            Type::Declared(name) => name,
        })
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}:{}: {}",
            self.place.page, self.place.line, self.message
        )
    }
}

impl std::error::Error for Error {}
