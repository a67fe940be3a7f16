//! Code in the documentation is code that is tested. A comment before a code block names its file:
//!
//! ```text
//! <!-- from interop/sagas/Payments.java -->
//! ```
//!
//! The block must be in this file, with any indentation.

use std::{
    fs,
    path::{Path, PathBuf},
};

#[test]
fn code_blocks_are_the_same_as_in_their_files() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let (mut pages, mut count, mut different) = (Vec::new(), 0, Vec::new());
    find_pages(root, &mut pages);
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        let mut lines = text.lines().enumerate();
        while let Some((number, line)) = lines.next() {
            let Some(source) = line.strip_circumfix("<!-- from ", " -->") else {
                continue;
            };
            let place = format!("{}:{}", page.strip_prefix(root).unwrap().display(), number + 1);
            let fence = lines.next().map(|(_, line)| line);
            assert!(fence.is_some_and(|line| line.starts_with("```")), "{place}: no code block follows");
            let block: Vec<&str> =
                lines.by_ref().map(|(_, line)| line).take_while(|line| *line != "```").collect();
            let file =
                fs::read_to_string(root.join(source)).unwrap_or_else(|e| panic!("{place}: {source}: {e}"));
            count += 1;
            if !contains(&file.lines().collect::<Vec<_>>(), &block) {
                different.push(format!("{place} differs from {source}"));
            }
        }
    }
    assert!(different.is_empty(), "copy the code from the file:\n{}", different.join("\n"));
    assert!(count > 0, "no page names the file of a code block");
}

/// Returns whether the lines of a block follow each other in a file, all indented by the same number of
/// spaces.
fn contains(file: &[&str], block: &[&str]) -> bool {
    let first = block.first().expect("a code block has lines");
    file.windows(block.len()).any(|lines| {
        let Some(indent) = lines[0].strip_suffix(first).filter(|indent| indent.trim().is_empty()) else {
            return false;
        };
        lines.iter().zip(block).all(|(line, wanted)| {
            line == wanted && wanted.is_empty() || line.strip_prefix(indent) == Some(*wanted)
        })
    })
}

fn find_pages(folder: &Path, pages: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let (path, name) = (entry.path(), entry.file_name().into_string().unwrap_or_default());
        if entry.file_type().unwrap().is_dir() {
            if !name.starts_with('.') && name != "target" && name != "node_modules" {
                find_pages(&path, pages);
            }
        } else if name.ends_with(".md") {
            pages.push(path);
        }
    }
}
