//! Finds the sheet with the codes in an Excel workbook (xlsx).

use super::{
    SheetInfo,
    formats::Formats,
    original::Keep,
    package::Package,
    row::{Row, clean},
    sheet::SheetReader,
    strings::SharedTexts,
    unclear::Unclear,
};

/// Whether the file begins like a workbook: as ZIP, or as the container of old and encrypted ones.
pub(super) fn is_workbook(bytes: &[u8]) -> bool {
    bytes.starts_with(b"PK\x03\x04") || is_old_or_encrypted(bytes)
}

fn is_old_or_encrypted(bytes: &[u8]) -> bool {
    bytes.starts_with(b"\xd0\xcf\x11\xe0")
}

pub(super) struct Workbook<'a> {
    package: Package<'a>,
    sheets: Vec<Sheet>,
    shared: SharedTexts,
    formats: Formats,
    keep: Keep,
    is_1904: bool,
}

struct Sheet {
    name: String,
    path: String,
    is_visible: bool,
}

/// A part that another one names.
struct Link {
    id: String,
    kind: String,
    path: String,
}

impl<'a> Workbook<'a> {
    pub(super) fn open(bytes: &'a [u8], keep: Keep) -> Result<Workbook<'a>, Unclear> {
        if is_old_or_encrypted(bytes) {
            return Err(Unclear::new(
                "unreadable",
                "the file has a password, or is an old .xls file. Save it as .xlsx or CSV, without a password",
            ));
        }

        // A workbook is a ZIP file of XML parts, which find each other through links.
        let mut package = Package::open(bytes)?;
        let path_of = |links: &[Link], kind: &str| {
            links.iter().find(|link| link.kind == kind).map(|link| link.path.clone())
        };
        let main = path_of(&links_of(&mut package, "")?, "officeDocument")
            .unwrap_or_else(|| "xl/workbook.xml".into());
        let links = links_of(&mut package, &main)?;

        let sheets = package.list(&main, "sheet", |sheet| {
            let is_visible = sheet.text("state").is_none_or(|state| state == "visible");
            Some((clean(&sheet.text("name")?), sheet.text("id")?, is_visible))
        })?;
        let sheets = sheets.into_iter().filter_map(|(name, id, is_visible)| {
            let link = links.iter().find(|link| link.id == id && link.kind == "worksheet")?;
            Some(Sheet { name, path: link.path.clone(), is_visible })
        });
        let sheets = sheets.collect();

        // Some programs write these two parts without a link to them.
        let [shared, styles] = ["sharedStrings", "styles"].map(|kind| {
            let mut paths =
                path_of(&links, kind).into_iter().chain([format!("{}{kind}.xml", folder_of(&main))]);
            paths.find(|path| package.find(path).is_some())
        });
        let shared =
            shared.map(|path| SharedTexts::read(&mut package, &path, keep)).transpose()?.unwrap_or_default();
        let formats = styles.map(|path| Formats::read(&mut package, &path)).transpose()?.unwrap_or_default();

        let systems = package.list(&main, "workbookPr", |properties| properties.text("date1904"))?;
        let is_1904 = systems.iter().any(|flag| flag == "1" || flag == "true");
        Ok(Workbook { package, sheets, shared, formats, keep, is_1904 })
    }

    /// The index of the named sheet, or else of the only visible sheet that has a row. `None` if all sheets
    /// are empty.
    pub(super) fn choose(&mut self, name: Option<&str>) -> Result<Option<usize>, Unclear> {
        let all = Vec::from_iter(self.sheets.iter().map(|sheet| sheet.name.clone()));
        let unclear = |detail: &str, names: &[String], step: &str| {
            Err(Unclear::new("sheet", format!("{detail}: {}{step}", Unclear::some_of(names))).among(names))
        };

        if let Some(name) = name {
            return match all.iter().position(|own| own.to_lowercase() == name.trim().to_lowercase()) {
                Some(index) => Ok(Some(index)),
                None => unclear(&format!("the file has no sheet {name}. Its sheets are"), &all, ""),
            };
        }

        // Read only the first row of each visible sheet.
        let mut filled = Vec::new();
        for index in 0..all.len() {
            if self.sheets[index].is_visible {
                self.read(index, &mut |_| {
                    filled.push(index);
                    Ok(false)
                })?;
            }
        }

        match filled[..] {
            [] if self.sheets.iter().any(|sheet| !sheet.is_visible) => {
                unclear("the visible sheets are empty. Choose it with --sheet", &all, "")
            }
            [] | [_] => Ok(filled.pop()),
            _ => {
                let names = Vec::from_iter(filled.iter().map(|index| all[*index].clone()));
                unclear("it is not clear which sheet to read", &names, ". Choose it with --sheet")
            }
        }
    }

    /// Passes the rows of a sheet to `each`, while it returns true.
    pub(super) fn read(
        &mut self,
        sheet: usize,
        each: &mut dyn FnMut(Row) -> Result<bool, Unclear>,
    ) -> Result<SheetInfo, Unclear> {
        let mut reader = SheetReader::new(&self.shared, &self.formats, self.keep);
        self.package
            .visit(&self.sheets[sheet].path, &mut |node| reader.read(&node)?.map_or(Ok(true), &mut *each))?;
        Ok(SheetInfo { hidden_columns: reader.hidden_columns, is_1904: self.is_1904, encoding: None })
    }
}

/// The path with its last slash.
fn folder_of(path: &str) -> &str {
    &path[..path.rfind('/').map_or(0, |slash| slash + 1)]
}

/// The links of a part, or with an empty path those of the package.
fn links_of(package: &mut Package<'_>, part: &str) -> Result<Vec<Link>, Unclear> {
    let folder = folder_of(part);
    let path = format!("{folder}_rels/{}.rels", &part[folder.len()..]);
    if part.is_empty() && package.find(&path).is_none() {
        return Ok(Vec::new());
    }
    package.list(&path, "Relationship", |link| {
        let kind = link.text("Type")?;
        let target = link.text("Target")?;
        let path = target.strip_prefix('/').map_or_else(|| format!("{folder}{target}"), str::to_owned);
        Some(Link { id: link.text("Id")?, kind: kind[folder_of(&kind).len()..].into(), path })
    })
}
