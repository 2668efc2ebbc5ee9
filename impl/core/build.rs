//! Lists the files of this crate, so that a model checker can show its lines and notice edits without a checkout.

use std::error::Error;
use std::path::Path;
use std::{env, fs, io};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=src");
    let mut files = Vec::new();
    read_modules("src", &mut files)?;
    files.sort();
    let list = Path::new(&env::var("OUT_DIR")?).join("source.rs");
    Ok(fs::write(list, format!("&{files:?}"))?)
}

/// Adds the path in the repository and the text of each file of Rust in `dir` and below it.
fn read_modules(dir: &str, files: &mut Vec<(String, String)>) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let path = format!("{dir}/{}", name.display());
        // Editors keep hidden files beside those that are open.
        let is_hidden = name.as_encoded_bytes().starts_with(b".");
        if Path::new(&path).is_dir() {
            read_modules(&path, files)?;
        } else if !is_hidden && Path::new(&name).extension() == Some("rs".as_ref()) {
            let text = fs::read_to_string(&path)?.replace('\r', "");
            files.push((format!("impl/core/{path}"), text));
        }
    }
    Ok(())
}
