//! Embeds the traces in `counterexamples/`, whose headers are the gallery, so that the programs need no checkout.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

const GALLERY: &str = "../../counterexamples";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={GALLERY}");
    let mut traces = Vec::new();
    for entry in fs::read_dir(GALLERY)? {
        let entry = entry?;
        if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(".trace") {
            let text = fs::read_to_string(entry.path())?;
            traces.push((name.to_string(), text.replace('\r', "")));
        }
    }
    traces.sort();
    Ok(fs::write(
        Path::new(&env::var("OUT_DIR")?).join("traces.rs"),
        format!("&{traces:?}"),
    )?)
}
