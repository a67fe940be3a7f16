//! Makes the packages that users install: for Debian, for other Linux systems, and the browser client for
//! npm.

mod debian;
mod manual;

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};
use manual::Help;

use crate::server;

/// All packages have the version of the workspace.
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Most licences of libraries require that their text comes with the program.
const NOTICES: &str = include_str!("../../deploy/THIRD-PARTY-NOTICES.txt");
/// No package enables them, because only the operator knows a disk for the backup.
const BACKUP_UNITS: [(&str, &str); 2] = [
    ("dibs-backup.service", include_str!("../../deploy/dibs-backup.service")),
    ("dibs-backup.timer", include_str!("../../deploy/dibs-backup.timer")),
];

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Folder for the packages
    #[arg(long, value_name = "DIR", default_value = "target/package")]
    out: PathBuf,
    /// Path of the dibs binary to package [default: built now, in the release profile]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
}

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    let binary = match &args.binary {
        None => server::build("dibs", "dibs", &["--bin", "dibs", "--release", "--locked"])?,
        given => server::binary(given.as_deref())?,
    };
    let program = Program::read(&binary)?;
    fs::create_dir_all(&args.out).with_context(|| format!("cannot create {}", args.out.display()))?;
    for package in [debian::build(&program, &args.out)?, archive(&program, &args.out)?, npm(&args.out)?] {
        println!("{}", package.display());
    }
    Ok(())
}

/// The binary, and what it says about its own command line.
struct Program {
    binary: Vec<u8>,
    /// Name and text of each manual page.
    pages: Vec<(String, String)>,
    /// Completion scripts for bash, zsh and fish.
    completions: [Vec<u8>; 3],
}

impl Program {
    fn read(path: &Path) -> anyhow::Result<Program> {
        let ask = |args: &[&str]| {
            // The help shows the values of variables.
            let output = Command::new(path).args(args).env_clear().output();
            let output = output.with_context(|| format!("cannot run {}", path.display()))?;
            ensure!(output.status.success(), "`dibs {}` fails", args.join(" "));
            Ok(output.stdout)
        };
        let help = Help::read(&mut vec!["dibs".to_owned()], &|args| {
            Ok(String::from_utf8(ask(args)?)?.replace("=]", "]"))
        })?;
        Ok(Program {
            binary: fs::read(path)?,
            pages: manual::pages(&help, VERSION),
            completions: [
                ask(&["completions", "bash"])?,
                ask(&["completions", "zsh"])?,
                ask(&["completions", "fish"])?,
            ],
        })
    }
}

/// A folder with the content of a package.
struct Tree {
    folder: tempfile::TempDir,
    bytes: usize,
}

impl Tree {
    fn new() -> anyhow::Result<Tree> {
        Ok(Tree { folder: tempfile::tempdir()?, bytes: 0 })
    }

    fn add(&mut self, path: &str, content: impl AsRef<[u8]>) -> anyhow::Result<()> {
        self.write(path, content.as_ref(), 0o644)
    }

    fn add_program(&mut self, path: &str, content: impl AsRef<[u8]>) -> anyhow::Result<()> {
        self.write(path, content.as_ref(), 0o755)
    }

    fn write(&mut self, path: &str, content: &[u8], mode: u32) -> anyhow::Result<()> {
        let path = self.folder.path().join(path);
        let parents: Vec<&Path> = path.ancestors().skip(1).take_while(|p| *p != self.folder.path()).collect();
        for parent in parents.into_iter().rev().filter(|parent| !parent.exists()) {
            fs::create_dir(parent)?;
            // The modes in a package do not depend on the umask of its builder.
            fs::set_permissions(parent, fs::Permissions::from_mode(0o755))?;
        }
        fs::write(&path, content)?;
        fs::set_permissions(&path, fs::Permissions::from_mode(mode))?;
        self.bytes += content.len();
        Ok(())
    }

    /// Packs `folder`, which is in this tree, and returns the path of the archive.
    fn pack(&self, folder: &str, archive: PathBuf) -> anyhow::Result<PathBuf> {
        let tar = Command::new("tar")
            .args(["--create", "--gzip", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"])
            .arg("--directory")
            .args([self.folder.path(), Path::new("--file"), &archive, Path::new(folder)])
            .status()
            .context("cannot run tar")?;
        ensure!(tar.success(), "tar cannot write {}", archive.display());
        Ok(archive)
    }
}

fn archive(program: &Program, out: &Path) -> anyhow::Result<PathBuf> {
    let mut tree = Tree::new()?;
    let name = format!("dibs-{VERSION}-{}-{}", std::env::consts::ARCH, std::env::consts::OS);
    let [bash, zsh, fish] = &program.completions;
    tree.add_program(&format!("{name}/dibs"), &program.binary)?;
    tree.add(&format!("{name}/LICENSE"), include_str!("../../LICENSE"))?;
    tree.add(&format!("{name}/THIRD-PARTY-NOTICES.txt"), NOTICES)?;
    tree.add(&format!("{name}/README.md"), include_str!("../../deploy/package/archive/README.md"))?;
    tree.add(&format!("{name}/dibs.service"), include_str!("../../deploy/dibs.service"))?;
    for (file, unit) in BACKUP_UNITS {
        tree.add(&format!("{name}/{file}"), unit)?;
    }
    tree.add(&format!("{name}/completions/dibs.bash"), bash)?;
    tree.add(&format!("{name}/completions/_dibs"), zsh)?;
    tree.add(&format!("{name}/completions/dibs.fish"), fish)?;
    for (page, text) in &program.pages {
        tree.add(&format!("{name}/man/{page}"), text)?;
    }
    tree.pack(&name, out.join(format!("{name}.tar.gz")))
}

/// Packs the scripts of the server, as `npm pack` would. `npm install` takes the file.
fn npm(out: &Path) -> anyhow::Result<PathBuf> {
    let mut tree = Tree::new()?;
    for (name, text) in [
        ("package.json", include_str!("../../deploy/package/npm/package.json")),
        ("README.md", include_str!("../../deploy/package/npm/README.md")),
        ("LICENSE", include_str!("../../LICENSE")),
        ("dibs.js", include_str!("../../crates/web/console/event/dibs.js")),
        ("dibs.d.ts", include_str!("../../deploy/package/npm/dibs.d.ts")),
        ("dibs-button.js", include_str!("../../crates/web/console/event/dibs-button.js")),
        ("dibs-button.d.ts", include_str!("../../deploy/package/npm/dibs-button.d.ts")),
        ("dibs-client.js", include_str!("../../crates/web/console/event/dibs-client.js")),
        ("dibs-schedule.js", include_str!("../../crates/web/console/event/dibs-schedule.js")),
        ("dibs-scenes.js", include_str!("../../crates/web/console/event/dibs-scenes.js")),
        ("dibs-view.js", include_str!("../../crates/web/console/event/dibs-view.js")),
        ("dibs-visitor.js", include_str!("../../crates/web/console/event/dibs-visitor.js")),
        (
            "dibs-words.js",
            concat!("export default ", include_str!("../../crates/web/console/event/dibs-words.json")),
        ),
    ] {
        tree.add(&format!("package/{name}"), text.replace("{version}", VERSION))?;
    }
    tree.pack("package", out.join(format!("dibs-client-{VERSION}.tgz")))
}
