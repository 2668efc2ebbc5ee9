//! Embeds the traces in `counterexamples/`, so that the programs need no checkout.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

const GALLERY: &str = "../../counterexamples";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={GALLERY}");
    embed(Path::new(GALLERY), "stories.rs")?;
    embed(&Path::new(GALLERY).join("rules"), "traces.rs")
}

/// Writes a `file` with the name and the text of each trace in `dir`.
fn embed(dir: &Path, file: &str) -> Result<(), Box<dyn Error>> {
    let mut traces = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(".trace") {
            let text = fs::read_to_string(entry.path())?;
            traces.push((name.to_string(), text.replace('\r', "")));
        }
    }
    traces.sort();
    Ok(fs::write(
        Path::new(&env::var("OUT_DIR")?).join(file),
        format!("&{traces:?}"),
    )?)
}
