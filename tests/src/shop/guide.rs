//! Reads the set-up from the guides, so that tests run what users copy.

use std::fs;

use crate::repository;

/// Returns the only fenced block of a guide that contains `text`.
pub fn block(guide: &str, text: &str) -> String {
    let page = fs::read_to_string(repository(&format!("docs/guides/{guide}.md")));
    let page = page.expect("the guide exists");
    let blocks = page.split("```").skip(1).step_by(2);
    let blocks = blocks.filter_map(|block| Some(block.split_once('\n')?.1));
    let found: Vec<_> = blocks.filter(|block| block.contains(text)).collect();
    assert_eq!(found.len(), 1, "blocks with {text:?} in {guide}.md");
    found.concat()
}
