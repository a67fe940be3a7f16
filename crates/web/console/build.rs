//! Lists the files of the console and of the event page, so that a new one needs no line of Rust.

use std::{env, fs, io, path::Path};

fn main() -> io::Result<()> {
    // The console describes a schedule in the words of the event page.
    list(
        &[files_in("web")?, files_in("vendor")?, vec!["event/dibs-schedule.js".into()]].concat(),
        "files.rs",
    )?;
    list(&files_in("event")?, "event_files.rs")
}

fn files_in(folder: &str) -> io::Result<Vec<String>> {
    println!("cargo::rerun-if-changed={folder}");
    let mut paths = Vec::new();
    for file in fs::read_dir(folder)? {
        let file = file?;
        let path = format!("{folder}/{}", file.file_name().display());
        if file.file_type()?.is_dir() {
            paths.extend(files_in(&path)?);
        } else {
            paths.push(path);
        }
    }
    Ok(paths)
}

fn list(paths: &[String], output: &str) -> io::Result<()> {
    let mut rows = Vec::new();
    for path in paths {
        let name = path.split_once('/').map_or(&**path, |(_, within_folder)| within_folder);
        let media = match name.rsplit_once('.') {
            Some((_, "js")) => "SCRIPT",
            Some((_, "css")) => "STYLE",
            Some((_, "html")) => "HTML",
            Some((_, "svg")) => "IMAGE",
            _ => continue,
        };
        let content = format!(r#"include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/{path}"))"#);
        rows.push(format!(r#"("{name}", {media}, {content})"#));
    }
    // All nodes must make the same tag from them.
    rows.sort();
    let out = env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?;
    fs::write(Path::new(&out).join(output), format!("&[{}]", rows.join(",\n")))
}
