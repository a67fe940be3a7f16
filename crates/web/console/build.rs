//! Lists the files of the console and of the event page, so that a new one needs no line of Rust.

use std::{env, fs, io, path::Path};

fn main() -> io::Result<()> {
    list(&["web", "vendor"], "files.rs")?;
    list(&["event"], "event_files.rs")
}

fn list(folders: &[&str], output: &str) -> io::Result<()> {
    let mut rows = Vec::new();
    for folder in folders {
        println!("cargo::rerun-if-changed={folder}");
        for file in fs::read_dir(folder)? {
            let name = file?.file_name().to_string_lossy().into_owned();
            let media = match name.rsplit_once('.') {
                Some((_, "js")) => "SCRIPT",
                Some((_, "css")) => "STYLE",
                Some((_, "html")) => "HTML",
                Some((_, "svg")) => "IMAGE",
                _ => continue,
            };
            let content =
                format!(r#"include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/{folder}/{name}"))"#);
            rows.push(format!(r#"("{name}", {media}, {content})"#));
        }
    }
    // All nodes must make the same tag from them.
    rows.sort();
    let out = env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?;
    fs::write(Path::new(&out).join(output), format!("&[{}]", rows.join(",\n")))
}
