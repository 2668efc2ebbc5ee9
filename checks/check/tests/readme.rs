//! The README, the guides and `checks/PROPERTIES.md` match the program.

use std::fs;
use std::path::{Path, PathBuf};

use raftlab_actors::{Class, Property};

use crate::repository;
use crate::transcripts::without_times;

/// Returns the Markdown files in a directory and below it.
fn documents(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.extension().is_some_and(|extension| extension == "md") {
            found.push(path);
        } else if !["target", "runs", "node_modules", ".git"]
            .iter()
            .any(|name| path.ends_with(name))
        {
            found.extend(documents(&path));
        }
    }
    found
}

fn read(document: impl AsRef<Path>) -> String {
    fs::read_to_string(repository().join(document))
        .expect("the document can be read")
        .replace('\r', "")
}

/// Returns the console blocks: a command, and its output.
fn blocks(readme: &str) -> Vec<(String, String)> {
    let console = readme
        .split("```")
        .filter_map(|block| block.strip_prefix("console\n$ "));
    let split = |block: &str| {
        block
            .split_once('\n')
            .map(|(command, output)| (command.to_string(), output.to_string()))
    };
    console.filter_map(split).collect()
}

#[test]
fn console_blocks_match_the_output() {
    let blocks = blocks(
        &documents(&repository())
            .iter()
            .map(read)
            .collect::<String>(),
    );
    assert!(blocks.len() >= 3);
    for (command, shown) in blocks {
        let arguments = command.strip_prefix("check ").expect("a block shows check");
        let args = crate::words(arguments);
        let out = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("readme");
        let mut run = crate::check();
        run.args(args).arg("--color=never");
        if !command.starts_with("check replay") {
            run.arg("--dir").arg(&out);
        }

        let output = run.output().expect("check runs");
        let lines = |text: &str| -> Vec<String> {
            let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
            let text = without_times(text);
            text.lines()
                .map(words)
                .filter(|line| !line.is_empty())
                .collect()
        };
        let printed = lines(&String::from_utf8(output.stdout).expect("stdout is text"));
        let shown = lines(&shown);

        // A block shows the first lines of the output. Those after a line with `…` are its last ones.
        let mut parts = shown.splitn(2, |line| line == "…");
        let [first, last] = [(); 2].map(|()| parts.next().unwrap_or_default());
        assert!(
            printed.starts_with(first) && printed.ends_with(last),
            "{command}: {printed:#?}"
        );
    }
}

#[test]
fn all_links_work() {
    for document in documents(&repository()) {
        check_links(&document.to_string_lossy());
    }
}

/// Checks that all links in a document lead to existing files and headings.
fn check_links(document: &str) {
    let page = read(document);
    let here = repository().join(document);
    let between = |open: &'static str, close: char| {
        let rests = page.split(open).skip(1);
        rests.filter_map(move |rest| rest.split(close).next())
    };
    let links = between("](", ')').chain(between("<img src=\"", '"'));
    for link in links.filter(|link| !link.starts_with("http")) {
        let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
        let path = if file.is_empty() {
            here.clone()
        } else {
            here.with_file_name(file)
        };
        let text = fs::read_to_string(&path);
        assert!(path.exists(), "{document}: {link}");

        // An anchor is the text of a heading, in lower case and with dashes.
        let anchor_of = |line: &str| {
            line.trim_start_matches('#')
                .trim()
                .to_lowercase()
                .replace(' ', "-")
                .replace([',', '`', '\''], "")
        };
        let has_heading = |text: &str| {
            text.lines()
                .any(|line| line.starts_with('#') && anchor_of(line) == anchor)
        };
        assert!(
            anchor.is_empty() || text.is_ok_and(|text| has_heading(&text)),
            "{document}: {link}"
        );
    }
}

#[test]
fn the_page_of_properties_is_complete() {
    let page = read("checks/PROPERTIES.md");
    let (introduction, _) = page.split_once("-->").expect("a marker");
    let mut lines = vec![format!("{introduction}-->")];

    for (heading, class) in [
        ("Guarantees", Class::Guarantee),
        ("Internal invariants", Class::Invariant),
        ("Liveness", Class::Progress),
    ] {
        lines.push(format!("\n## {heading}\n"));
        let properties = Property::all().filter(|property| property.class == class);
        for Property {
            name,
            section,
            statement,
            ..
        } in properties
        {
            lines.push(format!("- **{name}** ({section}): {statement}."));
        }
    }
    raftlab_testing::assert_saved(
        repository().join("checks/PROPERTIES.md"),
        &(lines.join("\n") + "\n"),
    );
}
