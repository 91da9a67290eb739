//! Checks that the prose of the Markdown files keeps the width of `.editorconfig`.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};

/// Fails if a line is too long, and names its file and number.
pub fn check(root: &Path) -> Result<()> {
    let settings = fs::read_to_string(root.join(".editorconfig")).context(".editorconfig")?;
    let width = settings
        .lines()
        .find_map(|line| line.strip_prefix("max_line_length = ")?.parse().ok())
        .context(".editorconfig has no max_line_length")?;
    let mut pages = Vec::new();
    find_pages(root, Path::new(""), &mut pages)?;
    pages.sort();
    let mut errors = Vec::new();
    for page in pages {
        let name = page.display();
        let text = fs::read_to_string(root.join(&page)).with_context(|| name.to_string())?;
        let numbers = long_lines(&text, width).into_iter();
        errors.extend(numbers.map(|number| format!("{name}:{number}")));
    }
    ensure!(errors.is_empty(), "wrap these lines at {width} columns:\n{}", errors.join("\n"));
    Ok(())
}

/// Adds the pages at the top of the repository, and all of `docs/`.
fn find_pages(root: &Path, folder: &Path, pages: &mut Vec<PathBuf>) -> Result<()> {
    for entry in fs::read_dir(root.join(folder))? {
        let path = folder.join(entry?.file_name());
        if path.extension().is_some_and(|kind| kind == "md") {
            pages.push(path);
        } else if path.starts_with("docs") && root.join(&path).is_dir() {
            find_pages(root, &path, pages)?;
        }
    }
    Ok(())
}

/// Returns the numbers of the lines that are too long, except in code blocks, tables and comments.
fn long_lines(text: &str, width: usize) -> Vec<usize> {
    let mut in_fence = false;
    let mut in_paragraph = false;
    let mut numbers = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let content = line.trim_start();
        let is_fence = content.starts_with("```");
        in_fence ^= is_fence;
        // Within a paragraph, four spaces continue an item of a nested list.
        let is_code = in_fence || is_fence || (line.starts_with("    ") && !in_paragraph);
        let is_markup = content.starts_with('|') || content.starts_with("<!--");
        in_paragraph = !is_code && !is_markup && !content.is_empty();
        if in_paragraph && line.chars().count() > width && is_breakable(content) {
            numbers.push(number);
        }
    }
    numbers
}

/// Returns whether a line has more than a single word, link or picture.
fn is_breakable(line: &str) -> bool {
    let line = line.strip_prefix("* ").unwrap_or(line);
    let is_link = line.starts_with('[') || line.starts_with("![");
    let link = line.split_once("](").filter(|_| is_link);
    link.map_or(line, |(_, rest)| rest).contains(' ')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_prose_that_can_be_wrapped_is_too_long() {
        for (text, expected) in [
            ("12 µs, 6 µs.\n12 µs, 16 µs.", &[2][..]),
            ("* a\n  * b\n    a nested item", &[3]),
            ("[a long text](page.md) and more", &[1]),
            ("see [it](a-long-page.md)", &[1]),
            ("```\na line of code\n\n```\na line of prose", &[5]),
            ("run:\n\n    a line of code\n    and a second one", &[]),
            ("| a row | of a table |\n<!-- a long comment -->", &[]),
            ("* [a long text](page.md).\n![a long text](a.png)", &[]),
            ("<https://example.org/>", &[]),
        ] {
            assert_eq!(long_lines(text, 12), expected, "{text}");
        }
    }

    #[test]
    fn error_names_each_file_and_line() {
        let root = tempfile::tempdir().unwrap();
        let write = |name, text| fs::write(root.path().join(name), text).unwrap();
        fs::create_dir_all(root.path().join("docs/guides")).unwrap();
        write(".editorconfig", "[*]\nmax_line_length = 12\n");
        write("README.md", "a line of prose\n");
        write("docs/guides/hosts.md", "# Hosts\n\na line of prose\n");
        assert_eq!(
            check(root.path()).unwrap_err().to_string(),
            "wrap these lines at 12 columns:\nREADME.md:1\ndocs/guides/hosts.md:3"
        );
    }
}
