//! Every link between the pages of the repository has a target, and every anchor a heading.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

#[test]
fn every_link_and_anchor_has_a_target() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().canonicalize().unwrap();
    let mut pages = BTreeMap::new();
    read_pages(&root, &mut pages);
    assert!(pages.len() > 20, "{:?}", pages.keys());
    let mut broken = Vec::new();
    for (path, page) in &pages {
        for link in page.split("](").skip(1).filter_map(|rest| rest.split_once(')')).map(|(link, _)| link) {
            if link.contains("://") || link.starts_with("mailto:") {
                continue;
            }
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target =
                if file.is_empty() { Ok(path.clone()) } else { path.with_file_name(file).canonicalize() };
            let is_found = target.is_ok_and(|target| {
                let has_anchor = || pages.get(&target).is_some_and(|page| anchors(page).contains(anchor));
                target.starts_with(&root) && (anchor.is_empty() || has_anchor())
            });
            if !is_found {
                broken.push(format!("{}: {link}", path.strip_prefix(&root).unwrap().display()));
            }
        }
    }
    assert!(broken.is_empty(), "these links lead nowhere:\n{}", broken.join("\n"));
}

/// Reads all Markdown files, without their code blocks.
fn read_pages(folder: &Path, pages: &mut BTreeMap<PathBuf, String>) {
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let (path, name) = (entry.path(), entry.file_name().into_string().unwrap_or_default());
        if entry.file_type().unwrap().is_dir() {
            if !name.starts_with('.') && name != "target" && name != "node_modules" {
                read_pages(&path, pages);
            }
        } else if name.ends_with(".md") {
            let text = fs::read_to_string(&path).unwrap();
            let is_fence = |line: &str| line.trim_start().starts_with("```");
            let mut is_code = false;
            let lines = text.lines().filter(|line| {
                is_code ^= is_fence(line);
                !is_code && !is_fence(line)
            });
            pages.insert(path, lines.collect::<Vec<_>>().join("\n"));
        }
    }
}

/// Returns the anchors that GitHub makes from the headings of a page.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for heading in page.lines().filter(|line| line.starts_with('#')) {
        let text = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        let anchor: String = text.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect();
        let copy = (1..).map(|n| format!("{anchor}-{n}")).find(|copy| !anchors.contains(copy));
        if !anchors.insert(anchor) {
            anchors.extend(copy);
        }
    }
    anchors
}
