//! Translates `RULES.md` into methods of `Step`, so that checking a step costs no more than hand-written code would.

#[expect(dead_code, reason = "the proof uses the rest")]
#[path = "src/language.rs"]
mod language;

use language::{Expr, Item, Range, parse, type_of};

fn main() {
    println!("cargo::rerun-if-changed=RULES.md");
    let items = parse(include_str!("RULES.md"));
    let methods: String = items.iter().map(method).collect();
    let rules = items.iter().filter(|item| item.keyword == "rule");
    let (constants, names): (String, String) =
        rules.map(|item| (rule(item), identifier(&item.name).to_uppercase() + ",")).unzip();
    let code = format!(
        "impl Step<'_> {{\n{methods}}}\n{constants}/// All rules, in the order of `RULES.md`.\npub const RULES: &[StepRule] = &[{names}];\n"
    );
    let directory = std::env::var("OUT_DIR").expect("cargo sets it");
    std::fs::write(directory + "/rules.rs", code).expect("the build directory can be written");
}

fn method(Item { name, parameters, result, body, .. }: &Item) -> String {
    let typed: Vec<_> = parameters.iter().map(|name| format!(", {name}: {}", type_of(name))).collect();
    let body = rust(body.as_ref().expect("a definition"), parameters);
    format!("#[inline] fn {}(&self{}) -> {result} {{ {body} }}\n", identifier(name), typed.concat())
}

fn rule(Item { name, text, .. }: &Item) -> String {
    let (statement, notes) =
        text.split_once(" *(").expect("a sentence, and then *(section; guards: `a`, `b`)*");
    let section = notes.split([';', ')']).next().unwrap_or_default();
    let guards: Vec<_> = notes.split('`').skip(1).step_by(2).collect();
    format!(
        "/// {statement}\npub const {}: StepRule = \
         StepRule {{ name: {name:?}, statement: {statement:?}, section: {section:?}, guards: &{guards:?}, \
         check: |step| step.{}() }};\n",
        identifier(name).to_uppercase(),
        identifier(name)
    )
}

/// Returns a name in Rust's style: `commitIndex'` becomes `commit_index_after`.
fn identifier(name: &str) -> String {
    let part = |c: char| match c {
        '\'' => "_after".to_string(),
        '-' => "_".to_string(),
        'A'..='Z' => format!("_{}", c.to_ascii_lowercase()),
        _ => c.to_string(),
    };
    name.chars().map(part).collect()
}

fn rust(expr: &Expr, variables: &[String]) -> String {
    match expr {
        Expr::Call(name, arguments) => {
            let arguments: Vec<_> = arguments.iter().map(|argument| rust(argument, variables)).collect();
            let infix = |operator| format!("({})", arguments.join(operator));
            match (name.as_str(), &arguments[..]) {
                ("and", _) => infix(" && "),
                ("or", _) => infix(" || "),
                ("=", _) => infix(" == "),
                ("!=" | "<" | "<=", _) => infix(name),
                ("not", [fact]) => format!("!{fact}"),
                ("=>", [condition, fact]) => format!("(!{condition} || {fact})"),
                ("if", [condition, yes, no]) => format!("(if {condition} {{ {yes} }} else {{ {no} }})"),
                _ if variables.contains(name) || *name == name.to_uppercase() => name.clone(),
                _ => format!("self.{}({})", identifier(name), arguments.join(", ")),
            }
        }
        Expr::Bound(quantifier, bound, range, body) => {
            let test = format!("|{}| {}", bound[0], rust(body, &[variables, bound].concat()));
            let values = match &**range {
                _ if quantifier == "majority" => return format!("self.majority({test})"),
                Range::Between(low, high) => {
                    format!("between({}, {})", rust(low, variables), rust(high, variables))
                }
                Range::Set(set) => format!("self.{}()", identifier(set)),
                Range::Any(_) => panic!("in a rule, `{}` needs a range", bound[0]),
            };
            format!("{values}.{}({test})", if quantifier == "all" { "all" } else { "any" })
        }
    }
}
