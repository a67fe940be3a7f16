//! Text tables for terminals.

use unicode_width::UnicodeWidthStr;

/// Minimum width of a column, as in the output of Kafka's tools. The last column has none.
const MIN_WIDTH: usize = 9;

/// Formats rows as left-aligned columns. Each column is as wide as its longest cell.
pub(crate) fn format_table(header: &[&str], rows: &[Vec<String>]) -> String {
    let width = |i: usize| {
        let cells = rows.iter().filter_map(|row| row.get(i)).map(|cell| cell.width());
        let min_width = if i + 1 < header.len() { MIN_WIDTH } else { 0 };
        cells.max().unwrap_or(0).max(header[i].len()).max(min_width)
    };
    let widths: Vec<usize> = (0..header.len()).map(width).collect();
    let line = |cells: &mut dyn Iterator<Item = &str>| {
        let mut line = String::new();
        for (cell, width) in cells.zip(&widths) {
            line.push_str(cell);
            line.extend(std::iter::repeat_n(' ', width.saturating_sub(cell.width()) + 1));
        }
        line.truncate(line.trim_end().len());
        line.push('\n');
        line
    };
    let mut out = line(&mut header.iter().copied());
    for row in rows {
        out.push_str(&line(&mut row.iter().map(String::as_str)));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::format_table;

    #[test]
    fn korean_text_is_aligned_with_latin_text() {
        let rows = [["여름쿠폰행사", "1"], ["a-long-name", "2"]].map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(format_table(&["ID", "N"], &rows), "ID           N\n여름쿠폰행사 1\na-long-name  2\n");
    }

    #[test]
    fn columns_are_as_wide_as_their_longest_cell() {
        let rows = vec![vec!["a-long-name-here".to_owned(), "1".to_owned(), "x".to_owned()]];
        let expected = "GROUP            N         END\na-long-name-here 1         x\n";
        assert_eq!(format_table(&["GROUP", "N", "END"], &rows), expected);
    }
}
