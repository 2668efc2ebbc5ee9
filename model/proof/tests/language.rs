//! The translator refuses mistakes, and names their line.

use raftlab_proof::OBLIGATIONS;
use raftlab_prover::language::{Expr, Keyword, Page, Specification, rust};

const DECLARATIONS: &str = "\
A sentence. *(§1)*
```
type Server, Servers, Config
variable n, a: Server
variable i: Number
word me: Server
word term: Number
word config: Config
word electors: Servers
set votes: Server
state Term(n): Number = 0 next term
";

fn parse(statements: &str) -> Result<Specification, String> {
    let text = format!("{DECLARATIONS}{statements}\n```\n");
    let specification = Specification::parse(&[Page {
        name: "page.md",
        text: &text,
    }]);
    specification.map_err(|error| error.to_string())
}

#[test]
fn each_mistake_is_named_with_its_line() {
    // Each case has faulty statements, and the expected error with its line number. `parse` puts the statements after
    // the 11 lines of `DECLARATIONS`, so they start on line 12.
    let mistakes = [
        (
            "obligation x = term = me",
            "12: expected a value of type Number, but this has type Server",
        ),
        (
            "obligation x = true and\n    me < me",
            "13: expected a value of type Number, but this has type Server",
        ),
        (
            "obligation x = term",
            "12: expected a value of type Bool, but this has type Number",
        ),
        ("obligation x = trem = 0", "12: `trem` is not declared"),
        (
            "obligation x = all j: j = 0",
            "12: `j` has no type: declare it with `variable j: TYPE`",
        ),
        (
            "obligation x = n = me",
            "12: no quantifier or parameter binds `n` here",
        ),
        (
            "obligation x = all n: all n: true",
            "12: `n` is already in use here: choose another variable",
        ),
        (
            "obligation x = all i in votes: true",
            "12: `votes` is not a set of values of type Number",
        ),
        (
            "obligation x = votes(me, me)",
            "12: the number of arguments of `votes` is 1, and not 2",
        ),
        (
            "obligation x = (true",
            "12: expected `)`, but the statement ends",
        ),
        (
            // The language has no `+`, so the formula ends after `term`.
            "obligation x = term + 1 = 0",
            "12: expected a value of type Bool, but this has type Number",
        ),
        ("obligation term = true", "12: `term` is declared twice"),
        (
            "obligations x = true",
            "12: no statement starts with `obligations`",
        ),
        (
            "let x = y\nlet y = x",
            "12: `x` is defined in terms of itself",
        ),
        (
            "define term = 0\ndefine term = 1",
            "13: `term` is not a word, or is defined already",
        ),
        (
            "let x = term' = 0",
            "12: `term` is not about a state, so it takes no prime",
        ),
        (
            "invariant x = Term(me) = 0",
            "12: `x` is about one state, and must not use a word of a step",
        ),
        (
            "axiom x = all n: Term(n) = 0",
            "12: the axiom `x` may use only constants",
        ),
        (
            "obligation x = true\nlemma y = x",
            "13: the obligation `x` cannot be part of a formula",
        ),
        (
            "obligation x = (majority n of config as electors: true) implies false",
            "12: a majority can only be demanded by an obligation: not negated, and in no condition",
        ),
        (
            // A majority cannot use a variable that is bound outside of it.
            "obligation x = all a in votes: majority n of config as electors: n = a",
            "12: no quantifier or parameter binds `a` here",
        ),
        (
            "obligation x = majority n of config as electors: true\nobligation y = majority n of config as electors: true",
            "13: `electors` names two majorities",
        ),
    ];
    for (statements, error) in mistakes {
        assert_eq!(
            parse(statements).err(),
            Some(format!("page.md:{error}")),
            "{statements}"
        );
    }
}

#[test]
fn an_obligation_cannot_range_over_a_whole_type() {
    let error = rust::translate(&parse("obligation x = all n: n = me").unwrap()).unwrap_err();
    assert_eq!(
        error.to_string(),
        "page.md:12: in an obligation, `n` needs a range"
    );
}

/// Both translations start from the same tree, so comparing them cannot find a mistake of the parser.
#[test]
fn operators_bind_as_documented() {
    let specification = parse("word p, q, r").unwrap();
    let tree = |text| format!("{:?}", specification.parse_expression(text).unwrap());
    let equal = [
        ("p or q and r", "p or (q and r)"),
        ("p and q or r", "(p and q) or r"),
        ("p or q implies r", "(p or q) implies r"),
        ("p implies q implies r", "p implies (q implies r)"),
        ("not p and q", "(not p) and q"),
        ("not term = 0", "not (term = 0)"),
        ("0 < term <= 1", "(0 < term) and (term <= 1)"),
        (
            "p and all n in votes: q or r",
            "p and (all n in votes: (q or r))",
        ),
        ("if p then q else r and p", "if p then q else (r and p)"),
    ];
    for (bare, parenthesized) in equal {
        assert_eq!(tree(bare), tree(parenthesized), "{bare}");
    }

    let Expr::Implies(condition, _) = specification.parse_expression("p implies q").unwrap() else {
        panic!()
    };
    assert_eq!(condition.reference(), Some("p"));
}

#[test]
fn each_claim_of_the_proof_has_a_sentence() {
    let proof = raftlab_proof::proof(None).unwrap();
    proof.obligations().unwrap();

    let claims = [
        Keyword::Axiom,
        Keyword::Assume,
        Keyword::Invariant,
        Keyword::Lemma,
        Keyword::Theorem,
        Keyword::Example,
    ];
    for claim in claims.into_iter().flat_map(|keyword| proof.all(keyword)) {
        assert!(claim.text.ends_with('.'), "{}", claim.name);
    }
    assert_eq!(proof.all(Keyword::Obligation).count(), OBLIGATIONS.len());
}
