//! The rows and columns that a sheet does not show. A filter and a collapsed group hide their rows in the same way.

use std::{
    io::{BufReader, Cursor},
    ops::RangeInclusive,
};

use quick_xml::{
    Reader, XmlVersion,
    events::{BytesStart, Event},
};
use zip::ZipArchive;

/// Height below which nobody can read a row, in points.
const LEAST_HEIGHT: f64 = 2.0;
/// Width below which nobody can read a column, in characters.
const LEAST_WIDTH: f64 = 0.5;

type Archive<'a> = ZipArchive<Cursor<&'a [u8]>>;

/// What a sheet hides. Rows and columns count from 1.
#[derive(Default)]
pub(super) struct Hidden {
    /// Ascending.
    rows: Vec<usize>,
    columns: Vec<RangeInclusive<usize>>,
}

impl Hidden {
    /// Reads a sheet of a workbook. `None` if the workbook is damaged.
    pub(super) fn read(bytes: &[u8], sheet: &str) -> Option<Hidden> {
        let mut archive = ZipArchive::new(Cursor::new(bytes)).ok()?;
        let path = path_of_sheet(&mut archive, sheet)?;
        let (mut hidden, mut line) = (Hidden::default(), 0_usize);
        visit(&mut archive, &path, |element| match element.local_name().into_inner() {
            "row" => {
                // A row without a number follows the one before it.
                line = number(element, "r").unwrap_or(line.saturating_add(1));
                if is_hidden(element, "ht", LEAST_HEIGHT) {
                    hidden.rows.push(line);
                }
            }
            "col" if is_hidden(element, "width", LEAST_WIDTH) => {
                let ends = number(element, "min").zip(number(element, "max"));
                hidden.columns.extend(ends.map(|(first, last)| first..=last));
            }
            _ => {}
        })?;
        hidden.rows.sort_unstable();
        Some(hidden)
    }

    pub(super) fn has_row(&self, line: usize) -> bool {
        self.rows.binary_search(&line).is_ok()
    }

    pub(super) fn has_column(&self, number: usize) -> bool {
        self.columns.iter().any(|columns| columns.contains(&number))
    }
}

fn is_hidden(element: &BytesStart<'_>, size: &str, least: f64) -> bool {
    matches!(attribute(element, "hidden").as_deref(), Some("1" | "true"))
        || number::<f64>(element, size).is_some_and(|size| size < least)
}

fn path_of_sheet(archive: &mut Archive<'_>, name: &str) -> Option<String> {
    let is_workbook =
        |link: &BytesStart<'_>| attribute(link, "Type").is_some_and(|kind| kind.ends_with("/officeDocument"));
    let workbook =
        find(archive, "_rels/.rels", "Target", is_workbook).unwrap_or_else(|| "xl/workbook.xml".into());
    let workbook = workbook.trim_start_matches('/');
    let (folder, file) = workbook.split_at(workbook.rfind('/').map_or(0, |slash| slash + 1));
    let is_sheet = |sheet: &BytesStart<'_>| {
        sheet.local_name().into_inner() == "sheet" && attribute(sheet, "name").as_deref() == Some(name)
    };
    let id = find(archive, workbook, "id", is_sheet)?;
    let is_link = |link: &BytesStart<'_>| attribute(link, "Id").as_ref() == Some(&id);
    let target = find(archive, &format!("{folder}_rels/{file}.rels"), "Target", is_link)?;
    Some(target.strip_prefix('/').map_or_else(|| format!("{folder}{target}"), str::to_owned))
}

/// An attribute of the first matching element.
fn find(
    archive: &mut Archive<'_>,
    path: &str,
    name: &str,
    matches: impl Fn(&BytesStart<'_>) -> bool,
) -> Option<String> {
    let mut found = None;
    visit(archive, path, |element| {
        if found.is_none() && matches(element) {
            found = attribute(element, name);
        }
    })?;
    found
}

/// Passes each element of a part to `each`. Some writers spell paths with capitals or backslashes.
fn visit(archive: &mut Archive<'_>, path: &str, mut each: impl FnMut(&BytesStart<'_>)) -> Option<()> {
    let is_meant = |index: &usize| {
        let name = archive.name_for_index(*index).and_then(Result::ok);
        name.is_some_and(|name| name.replace('\\', "/").eq_ignore_ascii_case(path))
    };
    let index = (0..archive.len()).find(is_meant)?;
    let mut reader = Reader::from_reader(BufReader::new(archive.by_index(index).ok()?));
    reader.config_mut().check_end_names = false;
    let mut buffer = Vec::new();
    loop {
        match reader.read_event_into(&mut buffer).ok()? {
            Event::Start(element) | Event::Empty(element) => each(&element),
            Event::End(element) if element.local_name().into_inner() == "sheetData" => return Some(()),
            Event::Eof => return Some(()),
            _ => {}
        }
        buffer.clear();
    }
}

fn attribute(element: &BytesStart<'_>, name: &str) -> Option<String> {
    let found = element
        .attributes()
        .with_checks(false)
        .flatten()
        .find(|own| own.key.local_name().into_inner() == name)?;
    Some(found.normalized_value(XmlVersion::Implicit1_0).ok()?.into_owned())
}

fn number<T: std::str::FromStr>(element: &BytesStart<'_>, name: &str) -> Option<T> {
    attribute(element, name)?.trim().parse().ok()
}
