//! Translates `OBLIGATIONS.md` into Rust.

use std::path::Path;

use raftlab_prover::language::{Specification, rust};
use raftlab_prover::proof::obligations_page;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Cargo also runs this again after a change of the page, because this script includes that file.
    println!("cargo::rerun-if-changed=build.rs");

    match Specification::parse(&[obligations_page(include_str!("OBLIGATIONS.md"))])
        .and_then(|obligations| rust::translate(&obligations))
    {
        Ok(code) => std::fs::write(
            Path::new(&std::env::var("OUT_DIR")?).join("obligations.rs"),
            code,
        )?,
        Err(mistake) => println!("cargo::error={mistake}"),
    }
    Ok(())
}
