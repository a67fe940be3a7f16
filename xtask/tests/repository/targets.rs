//! Each test program costs a build and a link, so a crate has only those that it needs.

use std::{fs, path::Path};

use crate::workspace::{folder_of, read_packages};

fn read_sources(path: &Path) -> String {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| read_sources(&entry.unwrap().path())).collect(),
        Err(_) => fs::read_to_string(path).unwrap(),
    }
}

fn has_doctests(source: &str) -> bool {
    let fences = source
        .lines()
        .filter_map(|line| line.trim().strip_prefix("//")?.get(1..)?.trim().strip_prefix("```"));
    fences
        .step_by(2)
        .any(|language| ["", "rust", "no_run", "should_panic", "compile_fail"].contains(&language))
}

#[test]
fn a_library_builds_its_tests_exactly_if_it_has_some() {
    for package in read_packages() {
        let source = read_sources(&folder_of(&package).join("src"));
        for library in
            package["targets"].as_array().unwrap().iter().filter(|target| target["kind"][0] == "lib")
        {
            assert_eq!(
                library["test"],
                source.contains("#[cfg(test)]"),
                "`test` in [lib] of {}",
                package["name"]
            );
            assert_eq!(
                library["doctest"],
                has_doctests(&source),
                "`doctest` in [lib] of {}",
                package["name"]
            );
        }
    }
}

/// The tests that need database servers are a program of their own, which `cargo test` does not build.
#[test]
fn a_crate_has_at_most_one_integration_program() {
    for package in read_packages() {
        let targets = package["targets"].as_array().unwrap().iter();
        let programs = targets.filter(|target| target["kind"][0] == "test" && target["test"] == true);
        assert!(programs.count() <= 1, "make the tests of {} modules of one program", package["name"]);
    }
}
