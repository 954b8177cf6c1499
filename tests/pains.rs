//! Every test that `tests/operator-problems.md` names exists.

use std::fs;
use std::path::Path;

/// Appends the content of all Rust files in a directory.
fn read_sources(directory: &Path, text: &mut String) {
    for entry in fs::read_dir(directory).expect("a directory").flatten() {
        let path = entry.path();
        if path.is_dir() {
            read_sources(&path, text);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            text.push_str(&fs::read_to_string(&path).expect("a source file"));
        }
    }
}

#[test]
fn each_of_the_twenty_one_problems_names_tests_that_exist() {
    let project = Path::new(".");
    let document =
        fs::read_to_string(project.join("tests/operator-problems.md")).expect("the document");
    let mut sources = String::new();
    for directory in ["src", "tests", "server/src", "server/tests"] {
        read_sources(&project.join(directory), &mut sources);
    }
    let mut problems = 0;
    for row in document.lines() {
        let number = row.split('|').nth(1).unwrap_or_default().trim();
        if number.parse::<u32>().is_err() {
            continue;
        }
        problems += 1;
        // Names of tests have more underscores than paths and fields.
        let names: Vec<&str> = row
            .split('`')
            .skip(1)
            .step_by(2)
            .filter(|name| name.matches('_').count() > 3)
            .collect();
        assert!(!names.is_empty() || row.contains("the same four"), "{row}");
        for name in names {
            // The names of end-to-end tests are strings.
            assert!(
                sources.contains(&format!("fn {name}("))
                    || sources.contains(&format!("\"{name}\"")),
                "no test is named {name}"
            );
        }
    }
    assert_eq!(problems, 21);
}
