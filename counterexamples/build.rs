//! Lists the traces, so that a new one needs no edit of any code.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    list(".", "stories.rs")?;
    list("rules", "rules.rs")
}

/// Writes a `file` with an expression that has the name and the text of each trace in `dir`.
fn list(dir: &str, file: &str) -> Result<(), Box<dyn Error>> {
    let mut traces = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        // Editors keep hidden files beside those that are open.
        if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(".trace")
            && !name.starts_with('.')
        {
            let text = fs::read_to_string(entry.path())?;
            traces.push((name.to_string(), text.replace('\r', "")));
        }
    }
    traces.sort();
    let path = Path::new(&env::var("OUT_DIR")?).join(file);
    Ok(fs::write(path, format!("&{traces:?}"))?)
}
