//! What works on which kernel, as `docs/internals/kernel-tests.md` tells it.

use std::{fmt, fs, path::Path};

use anyhow::{Context as _, Result};

use crate::digest;

/// The page, relative to the top of the repository.
const PAGE: &str = "docs/internals/kernel-tests.md";

/// The line of the page after which everything is written here; the object's digest follows.
const MARK: &str = "<!-- `cargo xtask kernels --write` wrote what follows, with the eBPF object ";

/// The lines of tables in Markdown.
#[derive(Default)]
pub struct KernelTable(Vec<String>);

impl KernelTable {
    /// Adds the table that `heartprobe check-kernel` printed on each kernel, of those whose first column is this.
    pub fn add(&mut self, title: &str, first: &str, printed: &[(String, String)]) {
        let mut head = None;
        let mut rows = Vec::new();
        for (release, text) in printed {
            let lines = text.lines().skip_while(|line| !line.starts_with(first));
            let mut lines = lines.take_while(|line| !line.is_empty()).map(cells);
            head = head.or(lines.next());
            rows.extend(lines.map(|cells| format!("| {release} | {} |", cells.join(" | "))));
        }
        let head = head.unwrap_or_default();
        self.0.extend([
            format!("## {title}\n"),
            format!("| kernel | {} |", head.join(" | ")),
            "| --- ".repeat(head.len() + 1) + "|",
        ]);
        self.0.extend(rows);
        self.0.push(String::new());
    }

    /// Writes it to the page.
    pub fn write(&self, root: &Path) -> Result<()> {
        let page = root.join(PAGE);
        let text = fs::read_to_string(&page).context(PAGE)?;
        let before = text.split(MARK).next().unwrap_or_default();
        let object = object(root)?;
        let text = format!("{before}{MARK}{object} -->\n\n{self}");
        fs::write(&page, text).context(PAGE)
    }
}

impl fmt::Display for KernelTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.join("\n").as_str())
    }
}

/// Returns the cells of a printed line: two spaces or more are between them.
fn cells(line: &str) -> Vec<&str> {
    let cells = line.split("  ").map(str::trim);
    cells.filter(|cell| !cell.is_empty()).collect()
}

/// Returns the SHA-256 of the committed object.
fn object(root: &Path) -> Result<String> {
    let object = fs::read(root.join(digest::OBJECT)).context(digest::OBJECT)?;
    Ok(digest::sha256(&object))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_matches_the_committed_object() {
        let root = crate::root().unwrap();
        let page = fs::read_to_string(root.join(PAGE)).unwrap();
        let (_, written) = page.split_once(MARK).unwrap();
        assert!(
            written.starts_with(&object(&root).unwrap()),
            "the eBPF object is another one: run cargo xtask kernels --write"
        );
    }

    #[test]
    fn results_of_all_kernels_form_one_table() {
        let printed = |count| {
            format!(
                "Linux 6\n\nprogram  instructions  result\nstamp    {count}           it is ok\n\nmore  text\n"
            )
        };
        let found = [("6.1".into(), printed(7)), ("6.12".into(), printed(8))];
        let mut table = KernelTable::default();
        table.add("Programs", "program", &found);
        assert_eq!(
            table.to_string(),
            "## Programs\n\n\
             | kernel | program | instructions | result |\n\
             | --- | --- | --- | --- |\n\
             | 6.1 | stamp | 7 | it is ok |\n\
             | 6.12 | stamp | 8 | it is ok |\n"
        );
    }
}
