//! The Rust translation of the obligations and the SMT-LIB translation mean the same.
//!
//! A *table* gives each word a random value. The generated Rust code and a real solver then say which obligations hold.
//! Most random tables would not get past the first condition of an obligation, so the test walks from table to table,
//! and keeps those in which one changed value flips an obligation.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Write as _;
use std::process::{Command, Stdio};

use raftlab_proof::OBLIGATIONS;
use raftlab_proof::obligation::{Kind, Role, Words, evaluate};
use raftlab_prover::language::smt::{Encoding, Query};
use raftlab_prover::language::{Body, Specification, Statement, Type, rust};
use raftlab_prover::proof::obligations_page;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

const STEPS: usize = 10_000;
/// Each obligation must be kept in at least this many steps, and broken in as many.
const EACH_WAY_MIN: usize = 20;
/// Number of values of each type without listed values. Numbers are below it, too.
const SIZE: u64 = 3;

/// The value of each word and constant, by its name in Rust. A function has one value for each list of arguments.
#[derive(Clone)]
struct Table(BTreeMap<String, Vec<u64>>);

/// A value of the Rust code, which a table stores as a number.
trait Value {
    fn from_number(number: u64) -> Self;
}

impl Value for u64 {
    fn from_number(number: u64) -> u64 {
        number
    }
}

impl Value for bool {
    fn from_number(number: u64) -> bool {
        number == 1
    }
}

impl Value for Role {
    fn from_number(number: u64) -> Role {
        Role::ALL[usize::try_from(number).unwrap()]
    }
}

impl Value for Kind {
    fn from_number(number: u64) -> Kind {
        Kind::ALL[usize::try_from(number).unwrap()]
    }
}

macro_rules! words {
    (functions: $($function:ident($($parameter:ident),*): $result:ty,)* ; sets: $($set:ident,)*) => {
        $(fn $function(self, $($parameter: u64),*) -> $result {
            Value::from_number(self.get(stringify!($function), &[$($parameter),*]))
        })*
        $(fn $set(self) -> impl Iterator<Item = u64> {
            (0..SIZE).filter(|element| self.get(stringify!($set), &[*element]) == 1)
        })*
    };
}

impl Words for &Table {
    type Server = u64;
    type Entry = u64;
    type Config = u64;
    type Message = u64;
    type Snapshot = u64;
    type Bytes = u64;
    type Read = u64;

    words! {
        functions:
        nobody(): u64, me(): u64, voted_for(): u64, voted_for_after(): u64, term(): u64,
        term_after(): u64, commit_index(): u64, commit_index_after(): u64, role(): Role,
        role_after(): Role, crashes(): bool, log_after(i): u64, term_at(i): u64, term_at_after(i): u64,
        last_index(): u64, last_index_after(): u64, unchanged(): u64, entry_term(e): u64,
        match_index(n): u64, match_index_after(n): u64, saved_index(): u64, config(): u64,
        same_voters(x, y): bool, config_at(i): u64, config_index(): u64, is_config(e): bool,
        config_in(e): u64, adjacent(x, y): bool, input(): u64, kind_of(m): Kind, sender(m): u64,
        receiver(m): u64, term_of(m): u64, prev_index(m): u64, prev_term(m): u64, end(m): u64,
        leader_commit(m): u64, entry(m, i): u64, applied_entry(i): u64, snapshot(): u64,
        snapshot_after(): u64, bytes(): u64, bytes_after(): u64, last_included_index(s): u64,
        last_included_term(s): u64, length_of(s): u64, config_of(s): u64, snapshot_of(m): u64,
        bytes_of(m): u64, chunk_start(m): u64, chunk_end(m): u64, taken_index(): u64,
        taken_length(): u64, taken_bytes(): u64, stores_chunk(): bool, stored_chunk(): u64,
        incoming_index(): u64, incoming_index_after(): u64, incoming_length(): u64,
        incoming_length_after(): u64, is_whole(): bool, saved(): u64, saved_bytes(): u64,
        restores(): bool, restored_bytes(): u64, round(): u64, round_after(): u64, round_of(m): u64,
        read_index(r): u64, read_index_after(r): u64, answer_index(r): u64, promise_of(m): u64,
            promise(): u64, promise_after(): u64, waits(): bool, waits_after(): bool, restarts_wait(): bool,
            wait_ends(): bool, claims_transfer(m): bool, previous(k): u64, now(): u64, round_start(): u64,
            round_start_after(): u64, promised(n): u64, promised_after(n): u64, may_lease(): bool,
            may_lease_after(): bool, lease_end(): u64, lease_end_after(): u64, lease_from(k, span): u64,;
        sets:
        votes, votes_after, matched_after, sent, applied, confirmed, confirmed_after, in_round,
        in_round_after, logged, logged_after, answered,
    }

    fn voters(self, config: u64) -> impl Iterator<Item = u64> {
        // Configuration 0 has one voter, configuration 1 has two, and configuration 2 has all three.
        0..=config
    }
}

impl Table {
    fn random(specification: &Specification, random: &mut ChaCha8Rng) -> Table {
        let mut table = BTreeMap::new();
        for word in tabulated(specification) {
            let cells = word.parameters.iter().map(|_| SIZE).product();
            let values = (0..cells)
                .map(|_| random_value(specification, &word.result, random))
                .collect();
            table.insert(rust::identifier(&word.name), values);
        }
        Table(table)
    }

    fn get(&self, word: &str, arguments: &[u64]) -> u64 {
        let cell = arguments
            .iter()
            .fold(0, |cell, argument| cell * SIZE + argument);
        self.0[word][usize::try_from(cell).unwrap()]
    }

    /// Returns the assertion in SMT-LIB that each word has the value from this table.
    fn assertion(&self, specification: &Specification) -> String {
        let mut text = String::from("(assert (and");
        for word in tabulated(specification) {
            let symbol = format!("|${}|", word.name);
            let values = &self.0[&rust::identifier(&word.name)];
            for (cell, value) in (0..).zip(values) {
                // The number of a cell has one digit for each argument, in base `SIZE`.
                let call = match &word.parameters[..] {
                    [parameter] => {
                        format!("({symbol} {})", literal(specification, &parameter.ty, cell))
                    }
                    [first, second] => {
                        let first = literal(specification, &first.ty, cell / SIZE);
                        let second = literal(specification, &second.ty, cell % SIZE);
                        format!("({symbol} {first} {second})")
                    }
                    _ => symbol.clone(),
                };

                let value = literal(specification, &word.result, *value);
                write!(text, " (= {call} {value})").unwrap();
            }
        }
        text + "))\n"
    }
}

/// Returns the words and constants that a table has. The solver chooses the majorities, and [`prelude`] defines them.
fn tabulated(specification: &Specification) -> impl Iterator<Item = &Statement> {
    let servers = Type::Declared("Servers".into());
    specification.statements.iter().filter(move |word| {
        let is_about_majorities = word.result == servers
            || word
                .parameters
                .iter()
                .any(|parameter| parameter.ty == servers);
        matches!(word.body, Body::Free) && !is_about_majorities
    })
}

fn random_value(specification: &Specification, ty: &Type, random: &mut ChaCha8Rng) -> u64 {
    let count = match ty {
        Type::Bool => 2,
        Type::Declared(name) if !specification.types[name].is_empty() => {
            specification.types[name].len() as u64
        }
        Type::Declared(_) | Type::Number => SIZE,
    };
    random.next_u64() % count
}

fn literal(specification: &Specification, ty: &Type, value: u64) -> String {
    match ty {
        Type::Bool => (value == 1).to_string(),
        Type::Declared(name) if specification.types[name].is_empty() => format!("{name}{value}"),
        Type::Declared(_) | Type::Number => value.to_string(),
    }
}

/// Returns the declarations of the types, and real majorities.
fn prelude(specification: &Specification) -> String {
    let mut text =
        String::from("(define-sort Number () Int)\n(define-sort Servers () (_ BitVec 3))\n");
    for (name, values) in &specification.types {
        if name == "Servers" {
            continue;
        }
        if values.is_empty() {
            writeln!(
                text,
                "(declare-datatypes (({name} 0)) ((({name}0) ({name}1) ({name}2))))"
            )
            .unwrap();
        } else {
            writeln!(text, "(define-sort {name} () Int)").unwrap();
        }
    }

    text + "(define-fun |$member| ((n Server) (q Servers)) Bool
              (distinct #b000 (bvand q (ite (= n Server0) #b001 (ite (= n Server1) #b010 #b100)))))
            (define-fun |$isMajority| ((q Servers) (x Config)) Bool
              (let ((a (|$member| Server0 q)) (b (|$member| Server1 q)) (c (|$member| Server2 q)))
                (ite (= x Config0) a (ite (= x Config1) (and a b) (or (and a b) (and a c) (and b c))))))\n"
}

/// Returns tables, each with the results of the Rust code. Each differs from another one by a value that flips an
/// obligation.
fn boundary_tables(specification: &Specification) -> Vec<(Table, Vec<bool>)> {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let words: Vec<&Statement> = tabulated(specification).collect();
    let mut table = Table::random(specification, &mut random);
    let mut results = evaluate(&table);

    let mut flips = vec![0; OBLIGATIONS.len()];
    let mut found = Vec::new();
    while found.len() < STEPS {
        // Change one random value.
        let word = words[random.next_u32() as usize % words.len()];
        let cells = table.0.get_mut(&rust::identifier(&word.name)).unwrap();
        let cell = random.next_u32() as usize % cells.len();
        cells[cell] = random_value(specification, &word.result, &mut random);
        let earlier = std::mem::replace(&mut results, evaluate(&table));

        // Obligations that flip easily must not crowd out the others.
        let share = 2 * STEPS / OBLIGATIONS.len();
        let flipped = (0..OBLIGATIONS.len()).find(|&obligation| {
            earlier[obligation] != results[obligation] && flips[obligation] < share
        });
        if let Some(obligation) = flipped {
            flips[obligation] += 1;
            found.push((table.clone(), results.clone()));
        }
    }
    found
}

/// Returns the translation of all obligations, and of the words.
fn translated_obligations(specification: &Specification) -> String {
    let mut query = Query::new(specification, Encoding::Unbounded, &prelude(specification));
    for statement in tabulated(specification).chain(specification.obligations()) {
        query.term(&statement.call());
    }
    query.into_text()
}

/// Returns two questions for the solver: can the kept obligations all hold, and can any of the broken ones hold?
fn questions(specification: &Specification, table: &Table, results: &[bool]) -> String {
    let mut kept = String::new();
    let mut broken = String::new();
    for (obligation, holds) in OBLIGATIONS.iter().zip(results) {
        let symbols = if *holds { &mut kept } else { &mut broken };
        write!(symbols, " |${}|", obligation.name).unwrap();
    }

    let values = table.assertion(specification);
    let ask = |formula: String| format!("(push)(assert {formula})(check-sat)(pop)\n");
    let can_all_hold = ask(format!("(and true{kept})"));
    let can_any_hold = ask(format!("(or false{broken})"));
    format!("(push)\n{values}{can_all_hold}{can_any_hold}(pop)\n")
}

#[test]
fn the_tables_keep_and_break_each_obligation() {
    let tables = boundary_tables(
        &Specification::parse(&[obligations_page(raftlab_proof::OBLIGATIONS_TEXT)]).unwrap(),
    );
    for (position, obligation) in OBLIGATIONS.iter().enumerate() {
        let kept = tables
            .iter()
            .filter(|(_, results)| results[position])
            .count();
        assert!(
            kept.min(STEPS - kept) >= EACH_WAY_MIN,
            "`{}` is kept in {kept} of {STEPS} steps",
            obligation.name
        );
    }
}

/// The obligations are translated both into Rust and into SMT-LIB. For many random steps (tables of values), z3 must
/// find the same obligations true and false as the Rust code does.
#[test]
#[ignore = "takes minutes, and needs z3"]
fn the_solver_agrees_with_the_rust_code() {
    let specification =
        Specification::parse(&[obligations_page(raftlab_proof::OBLIGATIONS_TEXT)]).unwrap();
    let definitions = translated_obligations(&specification);
    let tables = boundary_tables(&specification);

    let mut solver = Command::new("z3")
        .arg("-in")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("z3 runs");
    let mut input = solver.stdin.take().unwrap();

    // Write on another thread: the solver blocks if its answers are not read.
    let output = std::thread::scope(|scope| {
        scope.spawn(|| {
            input.write_all(definitions.as_bytes()).unwrap();
            for (table, results) in &tables {
                let text = questions(&specification, table, results);
                input.write_all(text.as_bytes()).unwrap();
            }
            drop(input);
        });
        solver.wait_with_output().unwrap().stdout
    });

    // Each table has two questions. Can all obligations that hold in Rust hold together? That must be satisfiable. Can
    // any obligation that fails in Rust hold? That must be unsatisfiable.
    let output = String::from_utf8(output).unwrap();
    let answers: Vec<&str> = output.lines().collect();
    for (answers, (table, results)) in answers.chunks(2).zip(&tables) {
        assert_eq!(
            answers,
            ["sat", "unsat"],
            "{definitions}{}",
            questions(&specification, table, results)
        );
    }
    assert_eq!(answers.len(), 2 * STEPS);
}
