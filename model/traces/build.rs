//! Embeds the traces in `counterexamples/` and the source of the core, so that the programs need no checkout.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

const GALLERY: &str = "../../counterexamples";
const CORE: &str = "../../impl/core/src";

/// Files, each with its name and its text.
type Texts = Vec<(String, String)>;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={GALLERY}");
    println!("cargo::rerun-if-changed={CORE}");
    embed("stories.rs", texts(Path::new(GALLERY), ".trace")?)?;
    embed(
        "traces.rs",
        texts(&Path::new(GALLERY).join("rules"), ".trace")?,
    )?;
    let with_path = |(name, text)| (format!("impl/core/src/{name}.rs"), text);
    let files = modules(Path::new(CORE))?.into_iter().map(with_path);
    embed("core.rs", files.collect())
}

/// Reads each file in `dir` whose name has this `ending`. The names lose it, and all lines end alike.
fn texts(dir: &Path, ending: &str) -> Result<Texts, Box<dyn Error>> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        // Editors keep hidden files beside those that are open.
        if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(ending)
            && !name.starts_with('.')
        {
            let text = fs::read_to_string(entry.path())?;
            texts.push((name.to_string(), text.replace('\r', "")));
        }
    }
    Ok(texts)
}

/// Reads the files of Rust in `dir` and below it. Each is named by its path from there, such as `driver/timers`.
fn modules(dir: &Path) -> Result<Texts, Box<dyn Error>> {
    let mut all = texts(dir, ".rs")?;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.path().is_dir() {
            for (name, text) in modules(&entry.path())? {
                all.push((format!("{}/{name}", entry.file_name().display()), text));
            }
        }
    }
    Ok(all)
}

/// Writes a `file` with an expression that lists the `texts`.
fn embed(file: &str, mut texts: Texts) -> Result<(), Box<dyn Error>> {
    texts.sort();
    Ok(fs::write(
        Path::new(&env::var("OUT_DIR")?).join(file),
        format!("&{texts:?}"),
    )?)
}
