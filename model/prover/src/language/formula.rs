//! Parses formulas by recursive descent, and checks their types on the way.

use super::syntax::{
    Comparison, Error, Expr, Keyword, Place, Quantifier, Range, Specification, Type, Variable,
};
use super::tokens::Tokens;

const COMPARISONS: [(&str, Comparison); 4] = [
    ("=", Comparison::Equal),
    ("!=", Comparison::NotEqual),
    ("<", Comparison::Less),
    ("<=", Comparison::AtMost),
];

/// Parser for one formula or value.
pub(super) struct FormulaParser<'p, 'text> {
    specification: &'p Specification,
    tokens: &'p mut Tokens<'text>,
    /// Parameters and quantified variables that can be used here.
    scope: Vec<Variable>,
}

/// An expression with its type, and the line on which it starts.
#[derive(Clone)]
struct Typed {
    expr: Expr,
    ty: Type,
    place: Place,
}

impl Typed {
    fn formula(expr: Expr, place: Place) -> Typed {
        Typed {
            expr,
            ty: Type::Bool,
            place,
        }
    }

    /// Returns the expression, if it has the type `wanted`.
    fn require(self, wanted: &Type) -> Result<Expr, Error> {
        if self.ty == *wanted {
            Ok(self.expr)
        } else {
            Err(self.place.error(format!(
                "expected a value of type {wanted}, but this has type {}",
                self.ty
            )))
        }
    }
}

impl<'p, 'text> FormulaParser<'p, 'text> {
    /// Creates a parser for the formula at the start of `tokens`, in which `parameters` are the free variables.
    pub fn new(
        specification: &'p Specification,
        tokens: &'p mut Tokens<'text>,
        parameters: &[Variable],
    ) -> Self {
        FormulaParser {
            specification,
            tokens,
            scope: parameters.to_vec(),
        }
    }

    /// Parses an expression that must have the type `wanted`.
    pub fn of_type(&mut self, wanted: &Type) -> Result<Expr, Error> {
        self.implication()?.require(wanted)
    }

    /// Parses an expression of any type.
    pub fn any_type(&mut self) -> Result<Expr, Error> {
        Ok(self.implication()?.expr)
    }

    /// Parses `a implies b implies c`, which means `a implies (b implies c)`.
    fn implication(&mut self) -> Result<Typed, Error> {
        let left = self.joined("or", Expr::Or, Self::conjunction)?;
        if !self.tokens.take("implies") {
            return Ok(left);
        }

        let place = left.place;
        let condition = left.require(&Type::Bool)?;
        let consequence = self.of_type(&Type::Bool)?;
        Ok(Typed::formula(
            Expr::Implies(condition.into(), consequence.into()),
            place,
        ))
    }

    fn conjunction(&mut self) -> Result<Typed, Error> {
        self.joined("and", Expr::And, Self::negation)
    }

    /// Parses one operand, or several with `operator` between them.
    fn joined(
        &mut self,
        operator: &str,
        join: fn(Vec<Expr>) -> Expr,
        operand: fn(&mut Self) -> Result<Typed, Error>,
    ) -> Result<Typed, Error> {
        let first = operand(self)?;
        if self.tokens.peek(0) != Some(operator) {
            return Ok(first);
        }

        let place = first.place;
        let mut operands = vec![first.require(&Type::Bool)?];
        while self.tokens.take(operator) {
            operands.push(operand(self)?.require(&Type::Bool)?);
        }
        Ok(Typed::formula(join(operands), place))
    }

    fn negation(&mut self) -> Result<Typed, Error> {
        let place = self.tokens.place();
        if !self.tokens.take("not") {
            return self.comparisons();
        }

        let negated = self.negation()?.require(&Type::Bool)?;
        Ok(Typed::formula(Expr::Not(negated.into()), place))
    }

    /// Parses a value, or a chain such as `a < b <= c`, which means `a < b and b <= c`.
    fn comparisons(&mut self) -> Result<Typed, Error> {
        let place = self.tokens.place();
        let mut left = self.value()?;

        let mut chain = Vec::new();
        while let Some(comparison) = self.comparison_operator() {
            let right = self.value()?;
            let ty = match comparison {
                Comparison::Equal | Comparison::NotEqual => left.ty.clone(),
                Comparison::Less | Comparison::AtMost => Type::Number,
            };
            let left_side = left.require(&ty)?;
            let right_side = right.clone().require(&ty)?;
            chain.push(Expr::Compare(
                comparison,
                left_side.into(),
                right_side.into(),
            ));
            left = right;
        }

        match chain.len() {
            0 => Ok(left),
            1 => Ok(Typed::formula(chain.remove(0), place)),
            _ => Ok(Typed::formula(Expr::And(chain), place)),
        }
    }

    fn comparison_operator(&mut self) -> Option<Comparison> {
        for (symbol, comparison) in COMPARISONS {
            if self.tokens.take(symbol) {
                return Some(comparison);
            }
        }
        None
    }

    /// Parses an operand of a comparison: an expression in parentheses, a keyword with what follows it, or a name.
    fn value(&mut self) -> Result<Typed, Error> {
        let place = self.tokens.place();
        if self.tokens.take("(") {
            let inner = self.implication()?;
            self.tokens.expect(")")?;
            return Ok(inner);
        }

        let formula = |expr| Typed::formula(expr, place);
        match self.tokens.name()? {
            "true" => Ok(formula(Expr::Truth(true))),
            "false" => Ok(formula(Expr::Truth(false))),
            "all" => self.quantified(Quantifier::All).map(formula),
            "some" => self.quantified(Quantifier::Some).map(formula),
            "majority" => self.majority().map(formula),
            "if" => self.choice(place),
            name => self.named(name, place),
        }
    }

    /// Parses what follows `if`.
    fn choice(&mut self, place: Place) -> Result<Typed, Error> {
        let condition = self.of_type(&Type::Bool)?.into();
        self.tokens.expect("then")?;
        let Typed { expr: then, ty, .. } = self.implication()?;
        self.tokens.expect("else")?;
        let otherwise = self.of_type(&ty)?.into();

        Ok(Typed {
            expr: Expr::If {
                condition,
                then: then.into(),
                otherwise,
            },
            ty,
            place,
        })
    }

    /// Resolves a numeral, a variable, a listed value, or a statement.
    fn named(&mut self, name: &str, place: Place) -> Result<Typed, Error> {
        if let Ok(number) = name.parse() {
            return Ok(Typed {
                expr: Expr::Number(number),
                ty: Type::Number,
                place,
            });
        }

        // A variable can be used only where a quantifier or a parameter binds it. Its declaration only gives it a type.
        if let Some(variable) = self.scope.iter().find(|variable| variable.name == name) {
            return Ok(Typed {
                expr: Expr::Variable(variable.clone()),
                ty: variable.ty.clone(),
                place,
            });
        }
        if self.specification.variables.contains_key(name) {
            return Err(place.error(format!("no quantifier or parameter binds `{name}` here")));
        }

        // A listed value, such as `LEADER`, is represented by its position in its type.
        for (ty, values) in &self.specification.types {
            if let Some(position) = values.iter().position(|value| value == name) {
                let expr = Expr::Listed {
                    ty: ty.clone(),
                    position,
                };
                return Ok(Typed {
                    expr,
                    ty: Type::Declared(ty.clone()),
                    place,
                });
            }
        }

        self.call(name, place)
    }

    /// Parses a use of the statement `name`, whose name has just been read. Checks the number and the types of the
    /// arguments that follow.
    fn call(&mut self, name: &str, place: Place) -> Result<Typed, Error> {
        // A prime can be part of a declared name, as in `term'`. Otherwise it stands for the next state.
        let unprimed = name.strip_suffix('\'').unwrap_or(name);
        let declared = self
            .specification
            .find(name)
            .or_else(|| self.specification.find(unprimed));
        let statement = declared.ok_or_else(|| place.error(format!("`{name}` is not declared")))?;

        // A statement without parameters is used without parentheses.
        let mut given = Vec::new();
        if self.tokens.take("(") {
            given = self.list()?;
            self.tokens.expect(")")?;
        }
        let wanted = statement.parameters.len();
        if given.len() != wanted {
            let count = given.len();
            return Err(place.error(format!(
                "the number of arguments of `{name}` is {wanted}, and not {count}"
            )));
        }

        let mut arguments = Vec::new();
        for (argument, parameter) in given.into_iter().zip(&statement.parameters) {
            arguments.push(argument.require(&parameter.ty)?);
        }
        let expr = Expr::Call {
            name: statement.name.clone(),
            arguments,
            is_primed: statement.name != name,
        };
        Ok(Typed {
            expr,
            ty: statement.result.clone(),
            place,
        })
    }

    /// Parses one or more expressions, with commas between them.
    fn list(&mut self) -> Result<Vec<Typed>, Error> {
        let mut list = vec![self.implication()?];
        while self.tokens.take(",") {
            list.push(self.implication()?);
        }
        Ok(list)
    }

    /// Parses what follows `all` or `some`: `m in sent: …`, or `n, i {trigger}: …`, or `low < i <= high: …`.
    fn quantified(&mut self, quantifier: Quantifier) -> Result<Expr, Error> {
        // The token after the first one tells the three forms apart. Each adds its variables to the scope.
        let outer = self.scope.len();
        let range = match self.tokens.peek(1) {
            Some("in") => self.set_range()?,
            Some("," | "{" | ":") => self.whole_range()?,
            _ => self.number_range()?,
        };
        self.tokens.expect(":")?;
        let body = self.of_type(&Type::Bool)?;

        let variables = self.scope.split_off(outer);
        Ok(Expr::Quantified {
            quantifier,
            variables,
            range: range.into(),
            body: body.into(),
        })
    }

    fn set_range(&mut self) -> Result<Range, Error> {
        let variable = self.bind()?;
        self.tokens.expect("in")?;
        let place = self.tokens.place();
        let name = self.tokens.name()?;

        let is_matching_set = self
            .specification
            .find(name)
            .is_some_and(|set| set.keyword == Keyword::Set && set.parameters[0].ty == variable.ty);
        if !is_matching_set {
            return Err(place.error(format!(
                "`{name}` is not a set of values of type {}",
                variable.ty
            )));
        }
        Ok(Range::Set(name.into()))
    }

    fn whole_range(&mut self) -> Result<Range, Error> {
        self.bind()?;
        while self.tokens.take(",") {
            self.bind()?;
        }

        let mut triggers = Vec::new();
        while self.tokens.take("{") {
            triggers.push(self.list()?.into_iter().map(|term| term.expr).collect());
            self.tokens.expect("}")?;
        }
        Ok(Range::Any { triggers })
    }

    fn number_range(&mut self) -> Result<Range, Error> {
        let low = self.value()?.require(&Type::Number)?;
        self.tokens.expect("<")?;
        let place = self.tokens.place();
        let variable = self.bind()?;
        if variable.ty != Type::Number {
            return Err(place.error(format!(
                "`{}` has type {}, which has no order",
                variable.name, variable.ty
            )));
        }
        self.tokens.expect("<=")?;

        // The upper end must not depend on the variable, so take the variable out of the scope while that is parsed.
        self.scope.pop();
        let high = self.value()?.require(&Type::Number)?;
        self.scope.push(variable);
        Ok(Range::Between { low, high })
    }

    /// Parses what follows `majority`: `n of config as witness: …`.
    ///
    /// The witness names one set of servers for the whole step, so the majority must not depend on a variable from
    /// outside. The formula is therefore parsed in an empty scope.
    fn majority(&mut self) -> Result<Expr, Error> {
        let outer = std::mem::take(&mut self.scope);
        let place = self.tokens.place();
        let name = self.tokens.name()?;
        let variable = self.specification.variable(name, place)?;
        self.tokens.expect("of")?;
        let config = self.value()?.require(&Type::Declared("Config".into()))?;
        self.tokens.expect("as")?;
        let witness = self.tokens.name()?;
        self.tokens.expect(":")?;

        let is_witness = self.specification.find(witness).is_some_and(|word| {
            word.keyword == Keyword::Word
                && word.parameters.is_empty()
                && word.result.to_string() == "Servers"
        });
        if !is_witness || variable.ty.to_string() != "Server" {
            return Err(place
                .error("a majority needs a variable of type Server, and a word of type Servers"));
        }

        self.scope.push(variable.clone());
        let body = self.of_type(&Type::Bool)?;
        self.scope = outer;
        Ok(Expr::Majority {
            variable,
            config: config.into(),
            witness: witness.into(),
            body: body.into(),
        })
    }

    /// Reads the name of a quantified variable, and adds it to the scope.
    fn bind(&mut self) -> Result<Variable, Error> {
        let place = self.tokens.place();
        let name = self.tokens.name()?;
        let variable = self.specification.variable(name, place)?;
        if self.scope.contains(&variable) {
            return Err(place.error(format!(
                "`{name}` is already in use here: choose another variable"
            )));
        }
        self.scope.push(variable.clone());
        Ok(variable)
    }
}
