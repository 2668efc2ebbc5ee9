//! `raftlab assignment`.

use std::fs;
use std::path::Path;

use raftlab_testing::wording;

#[test]
fn changes_in_an_assignment_are_found() {
    let home = Path::new(env!("CARGO_TARGET_TMPDIR")).join("assignment");
    let _ = fs::remove_dir_all(&home);
    let lab = |dir: &Path, arguments: &[&str]| {
        let output = crate::lab()
            .env("COLUMNS", "200")
            .arg("assignment")
            .arg(dir)
            .args(arguments)
            .output()
            .unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8(text).unwrap())
    };

    let written = home.join("written");
    assert_eq!(lab(&written, &[]).0, Some(0));
    let (exit, text) = lab(&written, &[]);
    assert_eq!(exit, Some(65));
    wording(&text);

    let page = fs::read_to_string(written.join("index.html")).unwrap();
    assert!(
        page.contains("<td>A committed entry survives its leader</td><td>Leader Completeness</td>")
    );
    assert_eq!(
        page.matches("<section>").count() - 1,
        page.matches("<pre").count(),
        "a part has no evidence"
    );
    let outside = page
        .split("<pre")
        .filter_map(|part| part.rsplit("</pre>").next());
    assert!(
        outside.flat_map(str::chars).all(|c| c != '`'),
        "code is marked with raw backquotes"
    );

    // The example is handed in with changes to its evidence.
    let dir = home.join("handed-in");
    fs::rename(&written, &dir).unwrap();
    let change = |name: &str, before: &str, after: &str| {
        let text = fs::read_to_string(dir.join(name)).unwrap();
        assert!(text.contains(before), "{name}");
        fs::write(dir.join(name), text.replacen(before, after, 1)).unwrap();
    };
    change("election/report.json", "VERIFIED", "VIOLATED");
    change("survives/index.html", "VERIFIED", "VIOLATED");
    // Prose is no evidence.
    change("index.html", "<h1>", "<h1>Ada: ");
    fs::remove_dir_all(dir.join("minority")).unwrap();
    let journal = dir.join("snapshot/journals/n1-1.journal");
    let mut bytes = fs::read(&journal).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&journal, bytes).unwrap();

    let (exit, text) = lab(&dir, &["--check"]);
    assert_eq!(exit, Some(20), "{text}");
    assert!(text.contains("VERDICT UNEXPECTED"), "{text}");
    let changed: Vec<_> = text.lines().filter(|line| line.starts_with('✗')).collect();
    let expected = [
        "election/report.json",
        "survives/index.html",
        "minority/",
        "snapshot/journals/n1-1.journal",
    ];
    assert_eq!(changed.len(), expected.len(), "{text}");
    for file in expected {
        assert!(changed.iter().any(|line| line.contains(file)), "{text}");
    }
    fs::remove_dir_all(&home).unwrap();
}
