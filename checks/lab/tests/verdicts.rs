//! The verdicts on the pages in the repository.

use std::fs;

use serde_json::Value;

#[test]
fn no_saved_page_is_verified_and_shows_a_violation() {
    let mut violations = 0;
    for dir in ["checks/evidence", "counterexamples"] {
        for file in fs::read_dir(crate::repository().join(dir)).unwrap() {
            let path = file.unwrap().path();
            let text = fs::read_to_string(&path).unwrap_or_default();
            let Some((_, data)) = text.split_once("id=\"data\">") else { continue };
            let page: Value = serde_json::from_str(data.split("</script>").next().unwrap()).unwrap();
            if page["events"].as_array().unwrap().iter().any(|event| event.get("violation").is_some()) {
                assert_ne!(page["verdict"]["name"], "VERIFIED", "{}", path.display());
                violations += 1;
            }
        }
    }
    assert!(violations >= 2);
}
