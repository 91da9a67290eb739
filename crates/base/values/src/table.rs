//! Tables as text, for people.

use std::fmt;

/// The alignment of all columns but the first, which is always left-aligned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alignment {
    /// For words.
    Left,
    /// For numbers.
    Right,
}

/// Maximum column width in characters. A longer cell shifts only the rest of its own row.
const WIDEST: usize = 200;

/// Writes a table whose columns are as wide as their widest cell.
pub fn write_table<const N: usize>(
    f: &mut fmt::Formatter<'_>,
    rows: &[[String; N]],
    alignment: Alignment,
) -> fmt::Result {
    write_cells(f, rows.as_flattened(), N, alignment)
}

/// Does the work of [`write_table`] without being generic, so that it is compiled only once.
fn write_cells(
    f: &mut fmt::Formatter<'_>,
    cells: &[String],
    columns: usize,
    alignment: Alignment,
) -> fmt::Result {
    let rows = || cells.chunks(columns);
    let width = |column: usize| rows().map(|row| row[column].chars().count()).max();
    let widths: Vec<_> =
        (0..columns).map(|column| width(column).unwrap_or(0).min(WIDEST)).collect();
    for row in rows() {
        let cells = row.iter().zip(&widths).enumerate();
        let cells = cells.map(|(column, (cell, width))| {
            if column == 0 || alignment == Alignment::Left {
                format!("{cell:<width$}")
            } else {
                format!("{cell:>width$}")
            }
        });
        writeln!(f, "{}", cells.collect::<Vec<_>>().join("  ").trim_end())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn very_long_cells_do_not_widen_other_rows() {
        let long = "x".repeat(100_000);
        let rows = [["a", "up"], [&long, "dead"]].map(|row| row.map(str::to_owned));
        for alignment in [Alignment::Left, Alignment::Right] {
            let table = fmt::from_fn(|f| write_table(f, &rows, alignment)).to_string();
            let (first, second) = table.split_once('\n').unwrap();
            assert!(first.starts_with("a  ") && first.ends_with("up") && first.len() < 300);
            assert_eq!(second, format!("{long}  dead\n"));
        }
    }
}
