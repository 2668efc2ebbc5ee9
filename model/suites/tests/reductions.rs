//! The reductions hide nothing: compared with the full search, they reach the same servers and find the same violations.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{LazyLock, Mutex};

use raftlab_actors::main_properties::ELECTION_SAFETY;
use raftlab_actors::{
    Bounds, Event, Kept, Lifetime, RaftModel, Seen, Server, ServerActor, Setup, Weakening, Witness,
    actor_id,
};
use raftlab_common::Verdict;
use raftlab_core::{Body, Message, Rule, ServerId, Term};
use raftlab_engine::{Error, Reductions, System, explore};
use raftlab_search::{Engine, Method, RaftSystem, SearchResult, search};
use raftlab_suites::catalogue::SUITES;
use raftlab_testing::{Share, long_test};
use raftlab_traces::gallery;
use raftlab_traces::trace::Trace;

/// Maximum number of states without any reduction. Larger worlds are skipped.
const STATES_MAX: u64 = 200_000;

/// The servers of each state that a search has reached. A witness cannot capture, so this is shared.
static REACHED: LazyLock<Mutex<HashSet<Vec<Server>>>> = LazyLock::new(Mutex::default);

/// A witness that is never reached, and records what it is shown.
static RECORDER: Witness = Witness {
    name: "recorder",
    seen: Seen::All(|servers| {
        REACHED
            .lock()
            .unwrap()
            .insert(servers.iter().copied().cloned().collect());
        false
    }),
};

/// Searches with a witness that records states, and returns the result with what it has put into `record`.
fn recorded<T>(
    setup: &Setup,
    method: &Method,
    recorder: &'static Witness,
    record: &Mutex<HashSet<T>>,
) -> (SearchResult, HashSet<T>) {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _turn = ONE_AT_A_TIME.lock();
    let setup = Setup {
        witnesses: [&setup.witnesses[..], &[recorder]].concat(),
        ..setup.clone()
    };
    let result = search("", setup, method, &|_| ()).expect("a search");
    (result, std::mem::take(&mut record.lock().unwrap()))
}

/// Searches without symmetry, and returns the result with the servers of all states.
fn reached(setup: &Setup, reductions: Reductions) -> (SearchResult, HashSet<Vec<Server>>) {
    recorded(
        setup,
        &Method {
            reductions,
            without_symmetry: true,
            ..Method::default()
        },
        &RECORDER,
        &REACHED,
    )
}

/// Returns a server after it has learned of a term, and forgotten the earlier ones.
fn entered(server: &Server, term: Term, bounds: &Bounds) -> Server {
    let news = Event::Deliver {
        from: ServerId(0),
        message: Message {
            term,
            body: Body::NewerTerm,
        },
    };
    let (mut server, _) =
        ServerActor::new(server.raft().id(), &Setup::new(bounds.clone())).react(server, &news);
    server.forget_before(server.raft().term());
    server
}

/// Returns the verdict, and which witnesses were reached.
fn verdicts(result: &SearchResult) -> (Verdict, Vec<bool>) {
    (
        result.verdict(),
        result
            .witnesses
            .iter()
            .map(|(_, depth)| depth.is_some())
            .collect(),
    )
}

/// Returns whether all states of a world can be recorded. With symmetry and without recording, that is found out quickly.
fn is_small(setup: &Setup) -> bool {
    let method = Method {
        max_states: Some(STATES_MAX / 4),
        ..Method::default()
    };
    let report = search("", setup.clone(), &method, &|_| ())
        .expect("a search")
        .report;
    report.is_complete() && report.full_states <= STATES_MAX
}

fn setups() -> impl Iterator<Item = Setup> {
    let scopes = SUITES.iter().flat_map(|suite| suite.quick);
    scopes
        .map(|scope| Setup {
            added: Vec::new(),
            ..scope.setup()
        })
        .filter(|setup| !setup.unreduced)
}

/// A stable start is no reduction: it saves the first election, and adds nothing, but it leaves out other beginnings.
#[test]
fn a_stable_start_reaches_a_part_of_what_the_full_search_reaches() {
    let clusters = |start: &str, timeouts: u32| {
        let bounds = format!("3 servers{start} · terms <= 2 · timeouts <= {timeouts} · reads <= 1");
        reached(&Setup::new(bounds.parse().unwrap()), Reductions::REPLIES).1
    };
    let stable = clusters(" · from a stable leader", 1);

    let full = clusters("", 2);
    assert!(stable.is_subset(&full) && stable.len() < full.len());

    let without_second_election = clusters("", 1);
    assert!(!stable.is_subset(&without_second_election));
}

fn replies_at_once_reach_the_same_servers(share: Share) {
    let mut compared = 0;
    for setup in share.of_many(setups()).filter(is_small) {
        let (full, expected) = reached(&setup, Reductions::default());
        let (reduced, servers) = reached(&setup, Reductions::REPLIES);
        assert_eq!(verdicts(&reduced), verdicts(&full), "{}", setup.bounds);
        assert!(servers == expected, "{}", setup.bounds);
        compared += usize::from(reduced.report.progress.states < full.report.progress.states);
    }
    println!("{compared} worlds have fewer states, and the same servers");
    assert!(compared > 0);
}
long_test!(replies_at_once_reach_the_same_servers);

/// Term order moves all servers into each new term together, and makes them forget the earlier terms. So its states
/// cannot equal those of the full search. The test makes them comparable with [`entered`], which does the same to one
/// server, and then checks both directions.
fn term_order_reaches_the_same_servers_apart_from_their_past(share: Share) {
    let mut compared = 0;
    let in_term_order = setups().filter(|setup| setup.why_not_in_term_order().is_none());
    for setup in share.of_many(in_term_order.filter(is_small)) {
        let bounds = &setup.bounds;
        let (full, expected) = reached(&setup, Reductions::default());
        let (reduced, servers) = reached(&setup, Reductions::ALL);
        assert_eq!(
            (verdicts(&reduced), reduced.report.reductions),
            (verdicts(&full), Reductions::ALL),
            "{bounds}"
        );

        // Nothing is lost: each cluster is reached, with all its servers in its highest term.
        let mut entered_cache = HashMap::new();
        for cluster in &expected {
            let highest = cluster
                .iter()
                .map(|server| server.raft().term())
                .max()
                .expect("a server");
            let enter = |server| {
                entered_cache
                    .entry((server, highest))
                    .or_insert_with(|| entered(server, highest, bounds))
                    .clone()
            };
            let cluster: Vec<_> = cluster.iter().map(enter).collect();
            assert!(servers.contains(&cluster), "{bounds}: {cluster:#?}");
        }

        // Little is added: each server is a real one, or a real one that has learned of a later term.
        let distinct = |clusters: &HashSet<Vec<Server>>| {
            clusters.iter().flatten().cloned().collect::<HashSet<_>>()
        };
        let in_every_term = |server: Server| {
            (0..=bounds.max_term).map(move |term| entered(&server, Term(term), bounds))
        };
        let real: HashSet<_> = distinct(&expected)
            .into_iter()
            .flat_map(in_every_term)
            .collect();
        // Term 0 is no news to any server, so entering it only makes the server forget its past.
        let added = distinct(&servers)
            .into_iter()
            .find(|server| !real.contains(&entered(server, Term(0), bounds)));
        assert_eq!(added, None, "{bounds}");
        compared += 1;
    }
    println!("{compared} worlds were compared");
    assert!(compared > 0);
}
long_test!(term_order_reaches_the_same_servers_apart_from_their_past);

/// The states of single servers that a search has reached.
static SERVERS: LazyLock<Mutex<HashSet<Server>>> = LazyLock::new(Mutex::default);

/// Like [`RECORDER`], but it is shown each state of a server only once. That is fast enough for large worlds.
static SERVER_RECORDER: Witness = Witness {
    name: "recorder",
    seen: Seen::One(|server| {
        SERVERS.lock().unwrap().insert(server.clone());
        false
    }),
};

/// Returns the same hash for servers that differ only in names.
fn nameless(model: &RaftModel, server: &Server) -> u64 {
    let id = actor_id(server.raft().id());
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let system = RaftSystem::of(model);
    let renamed = system
        .symmetries()
        .into_iter()
        .map(|by| system.permute_state(id, server, &by));
    renamed
        .map(|server| hasher.hash_one(server))
        .min()
        .expect("the identity is a symmetry")
}

/// Searches each world without and with all reductions, and compares the states that single servers reach: none may be
/// lost, and none added. Recording these is cheaper than recording whole clusters, so larger worlds can be compared.
fn large_worlds_have_the_same_verdicts_and_servers(share: Share) {
    let max_states = Some(if share == Share::All {
        5_000_000
    } else {
        STATES_MAX
    });
    let mut compared = 0;
    let mut in_term_order = 0;
    for setup in share.of_many(setups()) {
        let bounds = &setup.bounds;
        let model = RaftModel::new(setup.clone());
        let method = Method {
            max_states,
            threads: 2,
            ..Method::default()
        };
        let (full, expected) = recorded(&setup, &method, &SERVER_RECORDER, &SERVERS);
        if !full.is_complete() {
            println!("too large for the full search: {bounds}");
            continue;
        }

        let method = Method {
            reductions: Reductions::ALL,
            ..method
        };
        let (reduced, servers) = recorded(&setup, &method, &SERVER_RECORDER, &SERVERS);
        assert_eq!(verdicts(&reduced), verdicts(&full), "{bounds}");

        // Term order makes a server forget earlier terms, and may move the server into a later term without any
        // message. To allow for that, `hashes` lists each server as it would be after learning of each term up to
        // `highest`. Term 0 is never news, so with 0 the servers only forget. The hashes ignore the names of servers,
        // because symmetry reduction keeps only one naming.
        let has_order = reduced.report.reductions.term_order;
        let hashes = |servers: &HashSet<Server>, highest: u64| {
            let mut hashes: HashSet<u64> = HashSet::new();
            for server in servers {
                if has_order {
                    let told = (0..=highest).map(|term| entered(server, Term(term), bounds));
                    hashes.extend(told.map(|server| nameless(&model, &server)));
                } else {
                    hashes.insert(nameless(&model, server));
                }
            }
            hashes
        };

        let real = hashes(&expected, 0);
        let found = hashes(&servers, 0);
        assert!(
            !real.is_empty() && real.is_subset(&found),
            "a server state is lost in {bounds}"
        );
        let allowed = hashes(&expected, bounds.max_term);
        assert!(
            found.is_subset(&allowed),
            "a server state is added in {bounds}"
        );
        compared += 1;
        in_term_order += usize::from(has_order);
    }
    println!("{compared} worlds were compared, {in_term_order} of them in term order");
    assert!(compared > 0);
}
long_test!(large_worlds_have_the_same_verdicts_and_servers);

/// A core that breaks a premise may end the search with an error. It must never pass.
fn every_counterexample_of_the_gallery_is_found(share: Share) {
    let mut counts = [0; 3];
    for entry in share.of(gallery::all()) {
        // Term order must notice by itself if old messages matter.
        let is_ordered = entry.setup().why_not_in_term_order().is_none();
        let model = RaftModel::new(entry.setup());

        match explore(&RaftSystem::of(&model))
            .threads(1)
            .symmetry(false)
            .reductions(Reductions::ALL)
            .run()
        {
            Ok(report) => assert!(report.discovery(entry.property).is_some(), "{}", entry.name),
            Err(Error::NotOrdered(why) | Error::NotDead(why)) => {
                println!("{}: {}", entry.name, why.lines().next().unwrap_or_default());
                counts[2] += 1;
                continue;
            }
            Err(error) => panic!("{}: {error}", entry.name),
        }
        counts[usize::from(is_ordered)] += 1;
    }
    println!("found without term order, found with it, a premise is broken: {counts:?}");
}
long_test!(every_counterexample_of_the_gallery_is_found);

#[test]
fn a_broken_premise_leads_to_the_search_without_term_order() {
    let entry = gallery::named("acks-of-this-term").expect("an entry");
    let setup = Setup {
        focus: vec![&ELECTION_SAFETY],
        ..entry.setup()
    };
    assert_eq!(
        (setup.weakening, setup.why_not_in_term_order()),
        (Some(Weakening::Rule(Rule::AcksOfThisTerm)), None)
    );
    let method = Method {
        reductions: Reductions::ALL,
        ..Method::default()
    };
    let result = search("", setup, &method, &|_| ()).expect("a search");
    assert_eq!(result.report.reductions, Reductions::REPLIES);
}

/// Entries of the gallery in which a message does harm that a correct core would ignore.
const LATE_MESSAGES: [&str; 4] = [
    "match-never-falls",
    "votes-of-this-term",
    "acks-of-this-term",
    "next-above-match",
];

#[test]
fn a_dead_message_that_does_harm_leads_to_the_shortest_counterexample() {
    for name in LATE_MESSAGES {
        let entry = gallery::named(name).expect("an entry");
        let setup = entry.setup();
        let shortest = Trace::parse(entry.trace).expect("a trace").steps.len();

        let engine = Method::default();
        let reduced = Method {
            reductions: Reductions::ALL,
            ..Method::default()
        };
        let stateright = Method {
            engine: Engine::StaterightBfs,
            ..Method::default()
        };
        for method in [engine, reduced, stateright] {
            let result = search("", setup.clone(), &method, &|_| ()).expect("a search");
            let violation = result
                .violation
                .unwrap_or_else(|| panic!("{name}: {method:?}"));
            assert_eq!(violation.steps(), shortest, "{name}: {method:?}");
            Trace::new(name, &violation, &setup.bounds, "").expect("the trace replays");
        }
    }
}

#[test]
fn a_dead_message_that_does_no_harm_is_kept_and_no_violation() {
    // Without this rule, a late acknowledgement lowers matchIndex. That cannot elect a second leader.
    let entry = gallery::named("match-never-falls").expect("an entry");
    let setup = Setup {
        focus: vec![&ELECTION_SAFETY],
        ..entry.setup()
    };

    let (result, servers) = reached(&setup, Reductions::NONE);
    let (_, all_servers) = reached(
        &Setup {
            remove_dead: false,
            ..setup
        },
        Reductions::NONE,
    );
    assert!(result.is_complete());
    assert_eq!(
        result.setup.kept.kinds().collect::<Vec<_>>(),
        [("AppendReply", Lifetime::Term)]
    );
    assert_eq!(servers, all_servers);
}

/// Otherwise the verdicts would still be right, but the searches much longer.
fn our_core_ignores_all_dead_messages(share: Share) {
    let method = Method {
        max_states: Some(STATES_MAX),
        ..Method::default()
    };
    for setup in share.of_many(setups()) {
        let result = search("", setup, &method, &|_| ()).expect("a search");
        assert_eq!(
            result.setup.kept,
            Kept::default(),
            "{}",
            result.setup.bounds
        );
    }
}
long_test!(our_core_ignores_all_dead_messages);

#[test]
fn a_reduced_search_reports_the_shortest_counterexample_if_that_is_cheap() {
    let entry = gallery::named("up-to-date-log").expect("an entry");
    assert_eq!(entry.setup().why_not_in_term_order(), None);
    let [full, reduced] = [Reductions::default(), Reductions::ALL].map(|reductions| {
        let result = search(
            "",
            entry.setup(),
            &Method {
                reductions,
                ..Method::default()
            },
            &|_| (),
        );
        let violation = result.expect("a search").violation.expect("a violation");
        (violation.steps(), violation.shortest)
    });
    assert_eq!(reduced, full);
}

#[test]
fn the_premises_are_checked_on_a_sample_or_in_every_case() {
    let setup = Setup::new(
        "3 servers · terms <= 3 · timeouts <= 3 · commands <= 1"
            .parse()
            .expect("bounds"),
    );
    let [(sampled, all), audited] = [false, true].map(|all_premises| {
        let method = Method {
            reductions: Reductions {
                all_premises,
                ..Reductions::ALL
            },
            ..Method::default()
        };
        search("", setup.clone(), &method, &|_| ())
            .expect("a search")
            .report
            .premise_pairs
    });
    assert!(
        sampled < all && audited.0 >= all && audited.0 == audited.1,
        "{sampled} of {all}, {audited:?}"
    );
}
