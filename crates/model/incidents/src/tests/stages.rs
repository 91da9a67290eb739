//! Holds the tracker's source to the order of its stages.

use std::{fs, path::Path};

const ORDER: [&str; 8] =
    ["values", "inventory", "clocks", "due", "grouping", "life_cycle", "saved", "stages"];

/// Returns the code of a module and of the files in its folder, without comments.
fn code_of(module: &Path) -> String {
    let text = fs::read_to_string(module.with_extension("rs")).unwrap();
    let lines = text.lines().filter_map(|line| line.split("//").next());
    let mut code = lines.collect::<Vec<_>>().join("\n") + "\n";
    for entry in fs::read_dir(module).into_iter().flatten() {
        code += &code_of(&entry.unwrap().path());
    }
    code
}

/// Returns the stages in their order, each with its code.
fn stages() -> [(&'static str, String); 8] {
    let tracker = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tracker");
    ORDER.map(|stage| (stage, code_of(&tracker.join(stage))))
}

#[test]
fn no_stage_imports_a_later_one() {
    for (at, (stage, code)) in stages().iter().enumerate() {
        for later in &ORDER[at + 1..] {
            assert!(!code.contains(&format!("{later}::")), "{stage} uses {later}");
        }
    }
}

#[test]
fn no_stage_adds_methods_to_a_type_of_another() {
    for (stage, code) in stages() {
        let is_inherent = |line: &&str| line.starts_with("impl") && !line.contains(" for ");
        for line in code.lines().filter(is_inherent) {
            let name = line.split(' ').find(|word| word.starts_with(char::is_uppercase));
            let name = name.unwrap().split('<').next().unwrap();
            let declares = |kind| code.contains(&format!("{kind} {name}"));
            assert!(declares("struct") || declares("enum"), "{stage} has {line}");
        }
    }
}
