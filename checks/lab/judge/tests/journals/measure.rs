//! Measures how long validation takes:
//! `cargo test --release -p raftlab-judge --test slow journals::measure -- --ignored --nocapture`

use std::time::Instant;

use super::world::{VERIFIED, World, grade, put, scratch, validate};

/// Records over a million steps, with logs of about ten thousand entries and occasional crashes.
#[test]
#[ignore = "a measurement"]
fn time_for_a_million_steps() {
    let dir = scratch("million");
    let mut world = World::new(&dir, 1);
    world.snapshot_entries = 10_000;
    (1..=3).for_each(|id| world.start(id));
    let start = Instant::now();
    for round in 0..30_000 {
        (0..10).for_each(|count| {
            world.send(put(&format!("key {}", (round * 7 + count) % 5000), count));
        });
        world.run(1);
        if round % 1000 == 999 {
            let id = 1 + world.below(3);
            world.crash(id);
            world.run(200);
            world.start(id);
            world.run(400);
        }
    }
    world.stop();
    let bytes: u64 = std::fs::read_dir(&dir)
        .unwrap()
        .map(|file| file.unwrap().metadata().unwrap().len())
        .sum();
    println!(
        "recorded {} MB in {:.1} s",
        bytes / 1_000_000,
        start.elapsed().as_secs_f64()
    );
    let start = Instant::now();
    let report = validate(&dir, &world.options());
    println!(
        "{:?} in {:.1} s",
        report.totals,
        start.elapsed().as_secs_f64()
    );
    for property in report
        .properties
        .iter()
        .filter(|property| property.times > 0)
    {
        println!("{:<28} {}", property.property.name, property.times);
    }
    assert_eq!(grade(&report), VERIFIED, "{:#?}", report.findings);
}
