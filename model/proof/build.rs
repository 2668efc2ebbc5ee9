//! Translates `OBLIGATIONS.md` into Rust.

#[expect(dead_code, unused_imports, reason = "the proof uses the rest")]
#[path = "src/language/mod.rs"]
mod language;

use std::path::Path;

use language::{Page, Specification, rust};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=OBLIGATIONS.md");
    let page = Page {
        name: "model/proof/OBLIGATIONS.md",
        text: include_str!("OBLIGATIONS.md"),
    };

    match Specification::parse(&[page]).and_then(|obligations| rust::translate(&obligations)) {
        Ok(code) => std::fs::write(
            Path::new(&std::env::var("OUT_DIR")?).join("obligations.rs"),
            code,
        )?,
        Err(mistake) => println!("cargo::error={mistake}"),
    }
    Ok(())
}
