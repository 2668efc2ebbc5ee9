//! Parses statements, in two passes: first all heads, then all bodies. So a formula can use a name that comes later.

use super::formula::FormulaParser;
use super::syntax::{
    Body, Error, Expr, Keyword, Page, Place, Specification, Statement, Time, Type, Variable,
};
use super::tokens::{Passage, Tokens, passages};
use super::validate::validate;

const KEYWORDS: [(&str, Keyword); 14] = [
    ("constant", Keyword::Constant),
    ("word", Keyword::Word),
    ("set", Keyword::Set),
    ("state", Keyword::State),
    ("let", Keyword::Let),
    ("obligation", Keyword::Obligation),
    ("axiom", Keyword::Axiom),
    ("assume", Keyword::Assume),
    ("invariant", Keyword::Invariant),
    ("lemma", Keyword::Lemma),
    ("theorem", Keyword::Theorem),
    ("example", Keyword::Example),
    ("case", Keyword::Case),
    ("topic", Keyword::Topic),
];

fn keyword_named(name: &str) -> Option<Keyword> {
    let (_, keyword) = KEYWORDS.iter().find(|(spelling, _)| *spelling == name)?;
    Some(*keyword)
}

/// The name and the parameters with which a statement starts.
struct Head {
    name: String,
    parameters: Vec<Variable>,
    place: Place,
}

/// A statement whose body is not parsed yet.
struct Unparsed<'a> {
    /// Position in [`Specification::statements`].
    position: usize,
    body: Tokens<'a>,
}

impl Specification {
    /// Parses pages, each of which can use the types and variables of those before it.
    ///
    /// # Errors
    ///
    /// Returns the first mistake: wrong syntax, an unknown name, a wrong type, or a formula that is not allowed in its place.
    pub fn parse(pages: &[Page]) -> Result<Specification, Error> {
        let mut specification = Specification::default();

        let mut unparsed = Vec::new();
        for page in pages {
            for passage in passages(*page)? {
                unparsed.extend(specification.declare(passage)?);
            }
        }

        for Unparsed { position, body } in unparsed {
            let body = specification.parse_body(&specification.statements[position], body)?;
            specification.statements[position].body = body;
        }

        validate(&mut specification)?;
        Ok(specification)
    }

    /// Parses a formula or a value of any type, on one line.
    ///
    /// # Errors
    ///
    /// Returns an error for wrong syntax, an unknown name, or a wrong type.
    pub fn parse_expression(&self, text: &str) -> Result<Expr, Error> {
        let place = Place {
            page: "expression",
            line: 1,
        };
        let mut tokens = Tokens::new(text, place);
        let expression = FormulaParser::new(self, &mut tokens, &[]).any_type()?;
        tokens.expect_end()?;
        Ok(expression)
    }

    /// Returns the declared variable with this name.
    pub(super) fn variable(&self, name: &str, place: Place) -> Result<Variable, Error> {
        match self.variables.get(name) {
            Some(ty) => Ok(Variable {
                name: name.into(),
                ty: ty.clone(),
            }),
            None => Err(place.error(format!(
                "`{name}` has no type: declare it with `variable {name}: TYPE`"
            ))),
        }
    }

    /// Adds the names that a statement declares. Returns its body unparsed, if it has one, because the body may use
    /// names that are declared later.
    ///
    /// A *word* is a function whose value depends on the step, as in `word term: Number`.
    fn declare<'a>(&mut self, passage: Passage<'a>) -> Result<Option<Unparsed<'a>>, Error> {
        let Passage {
            mut tokens,
            comment,
            paragraph,
        } = passage;
        let place = tokens.place();

        // These three forms add no statement: `type` and `variable` only declare names, and `define` gives a body to an
        // existing word.
        let opener = tokens.name()?;
        if opener == "type" {
            self.declare_types(&mut tokens)?;
            return Ok(None);
        }
        if opener == "variable" {
            self.declare_variables(&mut tokens)?;
            return Ok(None);
        }
        if opener == "define" {
            let position = self.define_word(&mut tokens)?;
            return Ok(Some(Unparsed {
                position,
                body: tokens,
            }));
        }

        let Some(keyword) = keyword_named(opener) else {
            return Err(place.error(format!("no statement starts with `{opener}`")));
        };
        // Constants, words and sets are declared without a body.
        if matches!(keyword, Keyword::Constant | Keyword::Word | Keyword::Set) {
            self.declare_free(keyword, &mut tokens, &comment)?;
            return Ok(None);
        }

        // All other statements have a head and a body. Except for `let` and `state`, they claim that a formula holds.
        let head = self.parse_head(&mut tokens)?;
        let result = self.parse_result(&mut tokens)?;
        let is_claim = !matches!(keyword, Keyword::Let | Keyword::State);
        if is_claim && (!head.parameters.is_empty() || result != Type::Bool) {
            let message = format!("a `{opener}` has neither parameters nor a type");
            return Err(place.error(message));
        }

        // An obligation is described by the paragraph above its code block, and any other statement by its comment.
        let text = if keyword == Keyword::Obligation {
            &paragraph
        } else {
            &comment
        };
        let position = self.add(keyword, head, result, text)?;
        Ok(Some(Unparsed {
            position,
            body: tokens,
        }))
    }

    /// Parses `Server, Entry` or `Role = FOLLOWER, LEADER`.
    fn declare_types(&mut self, tokens: &mut Tokens) -> Result<(), Error> {
        let place = tokens.place();
        let names = tokens.names()?;
        let values = if names.len() == 1 && tokens.take("=") {
            tokens.names()?
        } else {
            Vec::new()
        };

        for name in names {
            if self.type_named(name).is_some() {
                return Err(place.error(format!("the type `{name}` is declared twice")));
            }
            self.types.insert(name.into(), Vec::new());
            for value in &values {
                self.check_is_new(value, place)?;
                self.types
                    .entry(name.into())
                    .or_default()
                    .push((*value).into());
            }
        }
        tokens.expect_end()
    }

    /// Parses `n, a: Server`.
    fn declare_variables(&mut self, tokens: &mut Tokens) -> Result<(), Error> {
        let place = tokens.place();
        let names = tokens.names()?;
        tokens.expect(":")?;
        let ty = self.parse_type(tokens)?;

        for name in names {
            self.check_is_new(name, place)?;
            self.variables.insert(name.into(), ty.clone());
        }
        tokens.expect_end()
    }

    /// Parses `term, termAt(i): Number`: functions of one type, without a definition.
    fn declare_free(
        &mut self,
        keyword: Keyword,
        tokens: &mut Tokens,
        text: &str,
    ) -> Result<(), Error> {
        let mut heads = vec![self.parse_head(tokens)?];
        while tokens.take(",") {
            heads.push(self.parse_head(tokens)?);
        }
        let ty = self.parse_result(tokens)?;

        for mut head in heads {
            if keyword == Keyword::Set {
                // A set is the predicate that is true of its members.
                head.parameters = vec![Variable {
                    name: "element".into(),
                    ty: ty.clone(),
                }];
                self.add(keyword, head, Type::Bool, text)?;
            } else {
                self.add(keyword, head, ty.clone(), text)?;
            }
        }
        tokens.expect_end()
    }

    /// Parses the head after `define`, and returns the position of the word that it defines.
    fn define_word(&mut self, tokens: &mut Tokens) -> Result<usize, Error> {
        let Head {
            name,
            parameters,
            place,
        } = self.parse_head(tokens)?;
        let is_open_word = |statement: &Statement| {
            let is_word = matches!(statement.keyword, Keyword::Word | Keyword::Set);
            is_word && statement.name == name && matches!(statement.body, Body::Free)
        };
        let Some(position) = self.statements.iter().position(is_open_word) else {
            return Err(place.error(format!("`{name}` is not a word, or is defined already")));
        };

        let word = &mut self.statements[position];
        let declared_types = word.parameters.iter().map(|parameter| &parameter.ty);
        if !declared_types.eq(parameters.iter().map(|parameter| &parameter.ty)) {
            return Err(place.error(format!("`{name}` is declared with other parameters")));
        }

        word.parameters = parameters;
        word.place = place;
        // Give the word a placeholder body, so that a second `define` is refused. The second pass parses the real body.
        word.body = Body::Value(Expr::Truth(true));
        Ok(position)
    }

    fn parse_head(&self, tokens: &mut Tokens) -> Result<Head, Error> {
        let place = tokens.place();
        let name = tokens.name()?.to_string();

        let mut parameters = Vec::new();
        if tokens.take("(") {
            for parameter in tokens.names()? {
                parameters.push(self.variable(parameter, place)?);
            }
            tokens.expect(")")?;
        }
        Ok(Head {
            name,
            parameters,
            place,
        })
    }

    /// Parses `: Number`. Without it, the type is `Bool`.
    fn parse_result(&self, tokens: &mut Tokens) -> Result<Type, Error> {
        if tokens.take(":") {
            self.parse_type(tokens)
        } else {
            Ok(Type::Bool)
        }
    }

    fn parse_type(&self, tokens: &mut Tokens) -> Result<Type, Error> {
        let place = tokens.place();
        let name = tokens.name()?;
        self.type_named(name)
            .ok_or_else(|| place.error(format!("the type `{name}` is not declared")))
    }

    fn type_named(&self, name: &str) -> Option<Type> {
        match name {
            "Bool" => Some(Type::Bool),
            "Number" => Some(Type::Number),
            _ if self.types.contains_key(name) => Some(Type::Declared(name.into())),
            _ => None,
        }
    }

    /// Adds a statement without a body, and returns its position.
    fn add(
        &mut self,
        keyword: Keyword,
        head: Head,
        result: Type,
        text: &str,
    ) -> Result<usize, Error> {
        let Head {
            name,
            parameters,
            place,
        } = head;
        self.check_is_new(&name, place)?;

        self.statements.push(Statement {
            keyword,
            name,
            text: text.into(),
            place,
            parameters,
            result,
            body: Body::Free,
            time: Time::Step,
        });
        Ok(self.statements.len() - 1)
    }

    fn check_is_new(&self, name: &str, place: Place) -> Result<(), Error> {
        let is_listed_value = self.types.values().flatten().any(|value| value == name);
        if is_listed_value || self.variables.contains_key(name) || self.find(name).is_some() {
            return Err(place.error(format!("`{name}` is declared twice")));
        }
        Ok(())
    }

    /// Parses what follows the head of a statement.
    fn parse_body(&self, statement: &Statement, mut tokens: Tokens) -> Result<Body, Error> {
        let parse = |tokens: &mut Tokens| {
            FormulaParser::new(self, tokens, &statement.parameters).of_type(&statement.result)
        };

        let body = if statement.keyword == Keyword::State {
            let first = if tokens.take("=") {
                Some(parse(&mut tokens)?)
            } else {
                None
            };
            tokens.expect("next")?;
            Body::State {
                first,
                next: parse(&mut tokens)?,
            }
        } else {
            tokens.expect("=")?;
            let formula = parse(&mut tokens)?;
            if statement.keyword == Keyword::Lemma && tokens.take("using") {
                Body::Lemma {
                    formula,
                    using: parse(&mut tokens)?,
                }
            } else {
                Body::Value(formula)
            }
        };

        tokens.expect_end()?;
        Ok(body)
    }
}
