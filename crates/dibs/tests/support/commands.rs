//! Runs commands of `dibs`, and reads their output.

use std::{
    collections::BTreeSet,
    fs,
    io::Write,
    path::Path,
    process::{Output, Stdio},
};

use serde_json::Value;

use super::server::{ADMIN_KEY, Server, dibs_command, run_dibs};

pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

pub(crate) fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Checks the exit code of a finished command. Returns its stderr.
#[track_caller]
pub(crate) fn expect_exit(output: &Output, code: i32) -> String {
    let stderr = stderr(output);
    assert_eq!(output.status.code(), Some(code), "{stderr}{}", stdout(output));
    assert!(!stderr.contains("panicked"), "{stderr}");
    stderr
}

/// Runs a command that must succeed and print JSON. Returns the JSON.
#[track_caller]
pub(crate) fn run_json(args: &[&str]) -> Value {
    let output = run_dibs(args);
    expect_exit(&output, 0);
    serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("{e}: {}", stdout(&output)))
}

#[track_caller]
pub(crate) fn erase(folder: &Path, args: &[&str], code: i32) -> String {
    expect(&run_dibs(&[&["erase", "--data", folder.to_str().unwrap()], args].concat()), code)
}

#[track_caller]
pub(crate) fn expect(output: &Output, code: i32) -> String {
    let text = format!("{}{}", stdout(output), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

/// Writes lines with a key, a tab and a value to a topic of the server.
pub(crate) fn produce(kafka: &str, topic: &str, lines: &str) {
    let args = ["produce", "--topic", topic, "--property", "parse.key=true", "--bootstrap-server", kafka];
    let mut child = dibs_command(&args).stdin(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
    expect(&child.wait_with_output().unwrap(), 0);
}

/// Runs a Kafka tool with this input. Returns its output.
pub(crate) fn run_tool(kafka: &str, args: &[&str], input: &str) -> String {
    let mut command = dibs_command(&[args, &["--bootstrap-server", kafka]].concat());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{args:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the message of a start that is refused.
#[track_caller]
pub(crate) fn refused_start(folder: &Path, args: &[&str]) -> String {
    let serve = ["serve", "--data", folder.to_str().unwrap(), "--admin-key", ADMIN_KEY];
    expect_exit(&run_dibs(&[&serve, args].concat()), 2)
}

pub(crate) fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

pub(crate) fn back_up(server: &Server, to: &Path) {
    fs::create_dir(to).unwrap();
    assert!(run_dibs(&["backup", "--data", text(server.folder()), "--to", text(to)]).status.success());
}

/// The variables on these pages of the generated command reference. Each comes with and without `_FILE`, as a
/// secret does.
pub(crate) fn documented_variables(pages: &[&str]) -> BTreeSet<String> {
    let reference = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference");
    let mut variables = BTreeSet::new();
    for page in pages {
        let text = fs::read_to_string(reference.join(format!("commands-{page}.md"))).unwrap();
        let last_cells = text.lines().filter_map(|row| row.strip_suffix("` |")?.rsplit('`').next());
        for name in last_cells.filter(|name| name.starts_with("DIBS_")) {
            let name = name.trim_end_matches("_FILE");
            variables.extend([name.to_owned(), format!("{name}_FILE")]);
        }
    }
    variables
}
