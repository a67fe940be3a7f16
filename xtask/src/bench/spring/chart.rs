//! Draws the medians as two bar charts. The picture has its own background, so it also works on a dark page.

use super::backend::Backend;

/// Requests per second, and the crowd's p99 in ms.
pub(super) type Bars = (Backend, [f64; 2]);

const NAMES_WIDTH: usize = 250;
const PANEL_WIDTH: usize = 290;
const LONGEST_BAR: f64 = 210.0;
const HEAD_HEIGHT: usize = 64;
const ROW_HEIGHT: usize = 34;

pub(super) fn draw(rows: &[Bars], people: usize) -> String {
    let top = |row: usize| HEAD_HEIGHT + row * ROW_HEIGHT;
    let (width, height) = (NAMES_WIDTH + 2 * PANEL_WIDTH, top(rows.len()) + 8);
    let mut lines = vec![
        format!(r#"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" viewBox="0 0 {width} {height}""#),
        r#" font-family="sans-serif" font-size="14"><rect width="100%" height="100%" rx="8" fill="white"/>"#
            .into(),
    ];
    for (row, (backend, _)) in rows.iter().enumerate() {
        lines.push(format!(r#"<text x="16" y="{}">{}</text>"#, top(row) + 16, backend.name()));
    }
    let titles =
        [("Requests/s when sold out".into(), "more"), (format!("p99 in ms, {people} people in 1 s"), "less")];
    for (column, (title, better)) in titles.iter().enumerate() {
        let x = NAMES_WIDTH + column * PANEL_WIDTH;
        lines.push(format!(r#"<text x="{x}" y="28" font-weight="bold">{title}</text>"#));
        lines.push(format!(r#"<text x="{x}" y="48" fill="dimgray">{better} is better</text>"#));
        let largest = rows.iter().map(|(_, values)| values[column]).fold(1.0, f64::max);
        for (row, (backend, values)) in rows.iter().enumerate() {
            let (value, y) = (values[column], top(row));
            let length = (value / largest * LONGEST_BAR).ceil() as usize;
            let colour = if backend.has_dibs() { "#007a4b" } else { "#9ba5a2" };
            lines.push(format!(r#"<rect x="{x}" y="{y}" width="{length}" height="22" fill="{colour}"/>"#));
            lines.push(format!(r#"<text x="{}" y="{}">{value:.0}</text>"#, x + length + 6, y + 16));
        }
    }
    lines.join("\n") + "\n</svg>\n"
}
