//! Translates `OBLIGATIONS.md` into Rust.

use std::path::Path;

use raftlab_prover::language::{Specification, rust};
use raftlab_prover::proof::OBLIGATIONS_PAGE;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Cargo also runs this again after a change of the page, because `raftlab-prover` includes that file.
    println!("cargo::rerun-if-changed=build.rs");

    match Specification::parse(&[OBLIGATIONS_PAGE])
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
