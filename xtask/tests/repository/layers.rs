//! A crate depends only on its own group and on earlier ones. Its tests may use any crate.

use std::path::Path;

use crate::workspace::{folder_of, read_packages};

/// The folders in `crates`, from the bottom up.
const LAYERS: [&str; 11] = [
    "rules",
    "planning",
    "support",
    "kafka",
    "engine",
    "messaging",
    "recovery",
    "web",
    "testing",
    "server",
    "dibs",
];

fn layer_of(folder: &Path) -> usize {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("crates");
    let layer = LAYERS.iter().position(|name| folder.starts_with(crates.join(name)));
    layer.unwrap_or_else(|| panic!("{} is in no group", folder.display()))
}

#[test]
fn no_crate_depends_on_a_later_group() {
    for package in read_packages().iter().filter(|package| package["name"] != "xtask") {
        let own = layer_of(folder_of(package));
        let dependencies =
            package["dependencies"].as_array().unwrap().iter().filter(|used| used["kind"] != "dev");
        for folder in dependencies.filter_map(|used| used["path"].as_str()) {
            assert!(layer_of(folder.as_ref()) <= own, "{} must not depend on {folder}", package["name"]);
        }
    }
}
