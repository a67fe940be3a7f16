//! Reads a sheet of an Excel workbook (xlsx).

use std::{
    collections::{BTreeMap, HashSet},
    io::Cursor,
};

use calamine::{DataRef, Reader, SheetType, SheetVisible, Xlsx, XlsxError};

use super::{hidden::Hidden, row::Row, unclear::Unclear};

/// Excel keeps 15 digits of a number, and replaces the others by zeros.
const FIRST_INEXACT: f64 = 1e15;
/// Most columns of a sheet. Excel has 16,384, and each row needs memory for all of them.
const MAX_COLUMNS: u32 = 256;
/// Most cells of a sheet, also the empty ones between others. A million rows can have 20 columns.
const MAX_CELLS: usize = 21_000_000;

/// Largest workbook after unpacking. A million rows with ten columns need half of it.
const MAX_UNPACKED_BYTES: u128 = 1 << 30;

type Workbook<'a> = Xlsx<Cursor<&'a [u8]>>;

/// Whether the file begins like a workbook: as ZIP, or as the container of old and encrypted ones.
pub(super) fn is_workbook(bytes: &[u8]) -> bool {
    bytes.starts_with(b"PK\x03\x04") || is_old_or_encrypted(bytes)
}

fn is_old_or_encrypted(bytes: &[u8]) -> bool {
    bytes.starts_with(b"\xd0\xcf\x11\xe0")
}

/// Returns the rows of the named sheet, or else of the only visible sheet that has any. Also returns what that sheet hides.
pub(super) fn rows(bytes: &[u8], sheet: Option<&str>) -> Result<(Vec<Row>, Hidden), Unclear> {
    if is_old_or_encrypted(bytes) {
        return Err(Unclear::new(
            "unreadable",
            "the file has a password, or is an old .xls file. Save it as .xlsx or CSV, without a password",
        ));
    }
    let unpacked =
        zip::ZipArchive::new(Cursor::new(bytes)).ok().and_then(|archive| archive.decompressed_size());
    if unpacked > Some(MAX_UNPACKED_BYTES) {
        return Err(Unclear::new(
            "too_large",
            "the workbook unpacks to more than 1 GiB. Copy the codes into a new file",
        ));
    }
    let mut workbook = Xlsx::new(Cursor::new(bytes)).map_err(unreadable)?;
    let sheets = workbook.sheets_metadata().iter().filter(|sheet| sheet.typ == SheetType::WorkSheet);
    let sheets: Vec<_> = sheets.cloned().collect();
    if let Some(name) = sheet {
        let names: Vec<&str> = sheets.iter().map(|sheet| sheet.name.as_str()).collect();
        let found = names.iter().find(|own| own.trim().to_lowercase() == name.trim().to_lowercase());
        let found = found.ok_or_else(|| {
            Unclear::new(
                "sheet",
                format!("the file has no sheet {name}. Its sheets are: {}", names.join(", ")),
            )
            .among(&names)
        })?;
        return Ok((read_sheet(&mut workbook, found)?, hidden_in(bytes, found)?));
    }
    let (mut names, mut rows) = (Vec::new(), Vec::new());
    for sheet in sheets.iter().filter(|sheet| sheet.visible == SheetVisible::Visible) {
        let read = read_sheet(&mut workbook, &sheet.name)?;
        if !read.is_empty() {
            names.push(sheet.name.as_str());
            rows = read;
        }
    }
    if names.len() > 1 {
        return Err(Unclear::new(
            "sheet",
            format!(
                "it is not clear which sheet has the codes: {}. Choose it with --sheet",
                names.join(", ")
            ),
        )
        .among(&names));
    }
    if rows.is_empty() && sheets.iter().any(|sheet| sheet.visible != SheetVisible::Visible) {
        let names: Vec<&str> = sheets.iter().map(|sheet| sheet.name.as_str()).collect();
        let detail = format!("the visible sheets are empty. Choose one with --sheet: {}", names.join(", "));
        return Err(Unclear::new("sheet", detail).among(&names));
    }
    let hidden = names.first().map(|name| hidden_in(bytes, name)).transpose()?;
    Ok((rows, hidden.unwrap_or_default()))
}

fn hidden_in(bytes: &[u8], sheet: &str) -> Result<Hidden, Unclear> {
    Hidden::read(bytes, sheet).ok_or_else(|| unreadable(format!("the sheet {sheet} has no readable layout")))
}

fn unreadable(error: impl std::fmt::Display) -> Unclear {
    let detail = format!(
        "the file is damaged, or is no Excel workbook ({error}). Unpack it if it is an archive, or save it as .xlsx or CSV"
    );
    Unclear::new("unreadable", detail)
}

/// The cells of a row by their column, and the doubts about them.
#[derive(Default)]
struct Cells {
    texts: Vec<String>,
    doubts: Vec<(usize, String)>,
}

/// Reads cell by cell, because a single cell far away would make a whole range huge.
fn read_sheet(workbook: &mut Workbook<'_>, name: &str) -> Result<Vec<Row>, Unclear> {
    let formulas = formula_cells(workbook, name).map_err(unreadable)?;
    let mut reader = workbook.worksheet_cells_reader(name).map_err(unreadable)?;
    let (mut lines, mut count) = (BTreeMap::<u32, Cells>::new(), 0);
    while let Some((cell, style)) = reader.next_cell_with_style_id().map_err(unreadable)? {
        let value = cell.get_value();
        // Libraries that write workbooks do not compute formulas. They store no result, or 0.
        let is_uncomputed =
            formulas.contains(&cell.get_position()) && matches!(value, DataRef::Empty | DataRef::Float(0.0));
        let text = if is_uncomputed { Some("(a formula without a result)".into()) } else { text_of(value) };
        let Some(text) = text else { continue };
        let (line, column) = cell.get_position();
        let cells = lines.entry(line).or_default();
        let width = cells.texts.len().max(column as usize + 1);
        count += width - cells.texts.len();
        if column >= MAX_COLUMNS || count > MAX_CELLS {
            let detail = format!(
                "the sheet {name} has more than {MAX_COLUMNS} columns or {} million cells. Copy the codes into a new file",
                MAX_CELLS / 1_000_000
            );
            return Err(Unclear::new("too_large", detail));
        }
        let format = reader.styles().get(style).and_then(|style| style.number_format.as_ref());
        if let Some(format) = format.map(|format| &format.format_code).filter(|format| changes(value, format))
        {
            let why = format!(
                "the cell has {text}, but shows it in the format {format}. Save the sheet as CSV, which has what it shows"
            );
            cells.doubts.push((column as usize, why));
        }
        cells.texts.resize(width, String::new());
        cells.texts[column as usize] = text;
    }
    let row = |(line, cells): (u32, Cells)| {
        let mut row = Row::new(line as usize + 1, cells.texts)?;
        row.doubts.extend(cells.doubts);
        Some(row)
    };
    Ok(lines.into_iter().filter_map(row).collect())
}

/// Row and column of each formula.
fn formula_cells(workbook: &mut Workbook<'_>, name: &str) -> Result<HashSet<(u32, u32)>, XlsxError> {
    let (mut reader, mut found) = (workbook.worksheet_cells_reader(name)?, HashSet::new());
    while let Some(cell) = reader.next_formula()?.filter(|_| found.len() <= MAX_CELLS) {
        if !cell.get_value().is_empty() {
            found.insert(cell.get_position());
        }
    }
    Ok(found)
}

/// The text of a cell. `None` if it is empty. What cannot be a code gets a text that is none.
fn text_of(value: &DataRef<'_>) -> Option<String> {
    let text = match value {
        DataRef::Empty => return None,
        DataRef::String(text) => text.clone(),
        DataRef::SharedString(text) => (*text).to_owned(),
        DataRef::Int(number) => number.to_string(),
        // As Excel writes it to CSV.
        DataRef::Float(number) if number.abs() >= FIRST_INEXACT => format!("{number:.5E}").replace('E', "E+"),
        DataRef::Float(number) => number.to_string(),
        DataRef::Bool(value) => format!("({value})"),
        DataRef::DateTime(_) | DataRef::DateTimeIso(_) | DataRef::DurationIso(_) => "(a date)".to_owned(),
        DataRef::Error(error) => error.to_string(),
    };
    Some(text).filter(|text| !text.is_empty())
}

/// Whether a format shows a value as another code, as `000000`, `0000-0000` and `"GS-"@` do.
fn changes(value: &DataRef<'_>, format: &str) -> bool {
    // `_x` is a space as wide as x.
    let plain = format.replace("_)", "").replace("_(", "").replace("_-", "").replace("_ ", "").to_lowercase();
    let mut sections = plain.split(';').map(str::trim);
    match value {
        DataRef::String(_) | DataRef::SharedString(_) => {
            sections.any(|text| text.contains('@') && text != "@")
        }
        DataRef::Float(_) | DataRef::Int(_) => {
            let positive = sections.next().unwrap_or_default();
            // Excel takes the code 123E5 for a number, and gives it a scientific format.
            let is_amount = positive.contains([',', '.']) && !positive.contains("e+");
            !is_amount && !matches!(positive, "" | "general" | "@" | "0" | "#")
        }
        _ => false,
    }
}
