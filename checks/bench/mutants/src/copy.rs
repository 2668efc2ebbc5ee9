//! A copy of the workspace with the mutated core, and the programs built from it.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use mutants::list::{self, Mutant, Source};
use mutants::switches::{MODULE, Mutated, Part};

/// The workspace.
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");

/// The mutants in the copy, and what they were made from.
#[derive(Serialize, Deserialize)]
pub struct Copied {
    /// Fingerprint of the core's source files, and of this program.
    sources: u64,
    /// All mutants that compile.
    pub mutants: Vec<Mutant>,
}

/// Writes the copy into `dir`, unless it is there and the core has not changed since.
pub fn write(dir: &Path) -> Result<Copied> {
    let sources = list::sources(&Path::new(ROOT).join("impl/core/src"))?;
    let mut hasher = DefaultHasher::new();
    // The fingerprint covers this program too, because another version of it may make other mutants.
    fs::read(std::env::current_exe()?)?.hash(&mut hasher);
    for source in &sources {
        (&source.name, &source.text).hash(&mut hasher);
    }
    let fingerprint = hasher.finish();

    let path = dir.join("mutants.json");
    if let Ok(json) = fs::read(&path)
        && let Ok(copied) = serde_json::from_slice::<Copied>(&json)
        && copied.sources == fingerprint
    {
        return Ok(copied);
    }

    let mut mutants = list::mutants(&sources, dir)?;
    let copy = dir.join("copy");
    link_workspace(&copy)?;

    // Not every mutant compiles. Drop those that do not, until the rest does.
    loop {
        let files = write_core(&copy.join("impl/core/src"), &sources, &mutants)?;
        let errors = errors(&copy, &files)?;
        if errors.is_empty() {
            break;
        }
        eprintln!(
            "{} errors in {} mutants: trying again without them",
            errors.len(),
            mutants.len()
        );
        mutants.retain(|mutant| !errors.contains(&Part::Mutant(mutant.number)));
        // If only the comparison with the original does not compile, keep the mutant and leave that comparison out.
        for mutant in &mut mutants {
            mutant.is_condition &= !errors.contains(&Part::Comparison(mutant.number));
        }
    }

    let copied = Copied {
        sources: fingerprint,
        mutants,
    };
    fs::write(path, serde_json::to_string(&copied)?)?;
    Ok(copied)
}

/// Makes a workspace in `copy` that shares all files with this one, except the sources of the core.
fn link_workspace(copy: &Path) -> Result<()> {
    let root = Path::new(ROOT).canonicalize()?;
    if copy.exists() {
        fs::remove_dir_all(copy)?;
    }
    // At each level down to `impl/core/src`, create the next directory of that path, and link to everything beside it.
    for (shared, copied) in [("", "impl"), ("impl", "core"), ("impl/core", "src")] {
        fs::create_dir_all(copy.join(shared).join(copied))?;
        for entry in fs::read_dir(root.join(shared))? {
            let name = entry?.file_name();
            if name != copied && name != "target" && name != ".git" {
                symlink(root.join(shared).join(&name), copy.join(shared).join(&name))?;
            }
        }
    }
    Ok(())
}

/// Writes the sources of the core with these mutants, and returns the new files.
fn write_core<'a>(
    src: &Path,
    sources: &'a [Source],
    mutants: &[Mutant],
) -> Result<Vec<(&'a str, Mutated)>> {
    fs::write(src.join("mutant.rs"), MODULE)?;

    let mut files = Vec::new();
    for source in sources {
        let in_file: Vec<&Mutant> = mutants
            .iter()
            .filter(|mutant| mutant.file == source.name)
            .collect();
        let mut file = Mutated::new(source, &in_file);
        if source.name == "lib.rs" {
            // Remove `no_std`. More mutants compile with the standard library, because they use `Box` and `vec!`.
            ensure!(
                file.text.contains("#![no_std]"),
                "impl/core/src/lib.rs: `#![no_std]` is missing"
            );
            let allowed = "#![allow(arithmetic_overflow, unconditional_panic, warnings)]";
            file.text = file.text.replace("#![no_std]", allowed) + "\nmod mutant;\n";
        }
        source.write(src, &file.text)?;
        files.push((source.name.as_str(), file));
    }
    Ok(files)
}

/// Compiles the mutated core, and returns the pieces of inserted mutant code that do not compile.
fn errors(copy: &Path, files: &[(&str, Mutated)]) -> Result<Vec<Part>> {
    let mut check = cargo(copy, "check");
    check.args([
        "--package",
        "raftlab-core",
        "--features",
        "weaken,rename",
        "--message-format",
        "json",
    ]);
    let output = check.stderr(Stdio::null()).output()?;

    let mut errors = Vec::new();
    for line in String::from_utf8(output.stdout)?.lines() {
        let message = &serde_json::from_str::<Value>(line)?["message"];
        if message["level"] == "error" && message["spans"][0].is_object() {
            let part = blamed(message, files);
            errors.push(part.with_context(|| {
                format!("the mutated core does not compile: {}", message["rendered"])
            })?);
        }
    }

    ensure!(
        output.status.success() || !errors.is_empty(),
        "`cargo check` fails in {}",
        copy.display()
    );
    Ok(errors)
}

/// Returns the piece of inserted mutant code that a compiler error points at.
fn blamed(message: &Value, files: &[(&str, Mutated)]) -> Option<Part> {
    let mut spans: Vec<&Value> = message["spans"].as_array()?.iter().collect();
    // Try the error's primary location first.
    spans.sort_by_key(|span| span["is_primary"] != true);
    spans.into_iter().find_map(|span| {
        let (_, name) = span["file_name"].as_str()?.rsplit_once("core/src/")?;
        let (_, file) = files.iter().find(|(known, _)| name == *known)?;
        let byte = usize::try_from(span["byte_start"].as_u64()?).ok()?;
        file.part_at(byte)
    })
}

/// Builds a program of the copy, and returns its path.
pub fn build(dir: &Path, package: &str, program: &str) -> Result<PathBuf> {
    eprintln!("building `{program}` with all mutants");
    let copy = dir.join("copy");
    let status = cargo(&copy, "build")
        .args(["--package", package, "--bin", program])
        .status()?;
    if !status.success() {
        bail!("`{program}` cannot be built in {}", copy.display());
    }
    Ok(dir.join("build/debug").join(program))
}

fn cargo(copy: &Path, command: &str) -> Command {
    let mut cargo = Command::new("cargo");
    cargo
        .current_dir(copy)
        .args([command, "--quiet", "--locked", "--target-dir", "../build"]);
    cargo.env("CARGO_INCREMENTAL", "0");
    cargo
}
