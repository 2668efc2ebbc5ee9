//! Tests how the sources of the core are rewritten, and how the list of equivalent mutants is read.

use mutants::equivalent::parse;
use mutants::list::{Expression, Mutant, Source};
use mutants::macros::without_macros;
use mutants::switches::{Mutated, Part};

#[test]
fn each_name_needs_a_mutant_and_an_argument() {
    let mutant = Mutant {
        number: 1,
        name: "f: replace > with >=: a > b".into(),
        file: "f.rs".into(),
        line: 1,
        range: 0..1,
        replacement: ">=".into(),
        expression: None,
        is_condition: true,
    };
    let result =
        |text| parse(text, std::slice::from_ref(&mutant)).map_err(|error| error.to_string());

    let equivalent = result("# Comment\nf: replace > with >=: a > b\n    They are never equal.\n");
    assert_eq!(equivalent.unwrap()[&mutant.name], "They are never equal.");
    assert!(
        result("g\n    Why.\n")
            .unwrap_err()
            .contains("line 1: no mutant has this name")
    );
    assert!(
        result("f: replace > with >=: a > b\n")
            .unwrap_err()
            .contains("has no reason")
    );
}

#[test]
fn only_the_values_of_rules_remain() {
    let text =
        "fn f() { a && !guard!(self, Name, b > rule!(self, Other(x), c)); rule!(self, Third) }";
    let plain =
        "fn f() { a && !guard (            b > rule (                c)); rule (           ) }";
    assert_eq!(without_macros(text).unwrap(), plain);
}

#[test]
fn value_and_condition_of_a_match_remain() {
    let text = "fn f() { matches!(a, Some(b) if b < c) }";
    let plain = "fn f() { matches (a,            b < c) }";
    assert_eq!(without_macros(text).unwrap(), plain);
}

/// Returns a mutant that replaces `change` in `text`. Without an expression around it, it replaces a body.
fn mutant(
    text: &str,
    number: usize,
    change: &str,
    replacement: &str,
    around: Option<&str>,
) -> Mutant {
    let range = |part: &str| {
        text.rfind(part)
            .map(|start| start..start + part.len())
            .unwrap()
    };
    Mutant {
        number,
        name: String::new(),
        file: String::new(),
        line: 1,
        range: range(change),
        replacement: replacement.to_string(),
        expression: around.map(|around| Expression {
            range: range(around),
            is_statement: false,
        }),
        is_condition: change == "&&",
    }
}

#[test]
fn one_text_contains_all_mutants() {
    let text = "fn f() -> bool { g(a + b && c) }";
    let source = Source {
        name: String::new(),
        text: text.into(),
        plain: text.into(),
    };
    let mutants = [
        mutant(text, 1, "g(a + b && c)", "true", None),
        mutant(text, 2, "&&", "||", Some("a + b && c")),
        mutant(text, 3, "+", "-", Some("a + b")),
        mutant(text, 4, "+", "*", Some("a + b")),
    ];

    let mutated = Mutated::new(&source, &mutants.iter().collect::<Vec<_>>());
    let expected = "fn f() -> bool { if crate::mutant::is(1, || true) { return true; } \
        g((if crate::mutant::is(2, || (a + b || c) != (a + b && c)) { a + b || c } else { \
        (if crate::mutant::is(3, || true) { a - b } else if crate::mutant::is(4, || true) { a * b } \
        else { a + b }) && c })) }";
    assert_eq!(mutated.text, expected);

    let part_at = |code| mutated.part_at(expected.find(code).unwrap());
    assert_eq!(part_at("a - b"), Some(Part::Mutant(3)));
    assert_eq!(part_at(" != ("), Some(Part::Comparison(2)));
    assert_eq!(part_at("a + b }"), None);
}
