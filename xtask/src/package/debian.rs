//! The Debian package: program, service, settings, manual pages and completions.

use std::{
    io::Write,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, ensure};

use super::{BACKUP_UNITS, NOTICES, Program, Tree, VERSION};

pub(super) fn build(program: &Program, out: &Path) -> anyhow::Result<PathBuf> {
    let mut tree = Tree::new()?;
    let unit = include_str!("../../../deploy/dibs.service");
    ensure!(unit.contains("/usr/local/bin/dibs"), "deploy/dibs.service does not start /usr/local/bin/dibs");
    let [bash, zsh, fish] = &program.completions;
    tree.add_program("usr/bin/dibs", &program.binary)?;
    tree.add("usr/lib/systemd/system/dibs.service", unit.replace("/usr/local/bin/dibs", "/usr/bin/dibs"))?;
    for (file, unit) in BACKUP_UNITS {
        tree.add(&format!("usr/lib/systemd/system/{file}"), unit)?;
    }
    tree.add("etc/dibs.toml", include_str!("../../../deploy/package/debian/dibs.toml"))?;
    tree.add("usr/share/bash-completion/completions/dibs", bash)?;
    tree.add("usr/share/zsh/vendor-completions/_dibs", zsh)?;
    tree.add("usr/share/fish/vendor_completions.d/dibs.fish", fish)?;
    for (page, text) in &program.pages {
        tree.add(&format!("usr/share/man/man1/{page}.gz"), gzip(text)?)?;
    }
    tree.add("usr/share/doc/dibs/copyright", include_str!("../../../deploy/package/debian/copyright"))?;
    tree.add("usr/share/doc/dibs/THIRD-PARTY-NOTICES.txt", NOTICES)?;
    tree.add("usr/share/doc/dibs/changelog.gz", gzip(include_str!("../../../CHANGELOG.md"))?)?;

    let architecture = output(Command::new("dpkg").arg("--print-architecture"))?;
    let control = include_str!("../../../deploy/package/debian/control")
        .replace("{version}", VERSION)
        .replace("{architecture}", &architecture)
        .replace("{size}", &tree.bytes.div_ceil(1024).to_string())
        .replace("{glibc}", &glibc(&program.binary).context("the binary does not use glibc")?);
    tree.add("DEBIAN/control", control)?;
    tree.add("DEBIAN/conffiles", "/etc/dibs.toml\n")?;
    tree.add_program("DEBIAN/postinst", include_str!("../../../deploy/package/debian/postinst"))?;
    tree.add_program("DEBIAN/prerm", include_str!("../../../deploy/package/debian/prerm"))?;
    tree.add_program("DEBIAN/postrm", include_str!("../../../deploy/package/debian/postrm"))?;

    let package = out.join(format!("dibs_{VERSION}_{architecture}.deb"));
    output(
        Command::new("dpkg-deb")
            .args(["--root-owner-group", "--build"])
            .arg(tree.folder.path())
            .arg(&package),
    )?;
    Ok(package)
}

/// Runs a command and returns what it prints, without the last line break.
fn output(command: &mut Command) -> anyhow::Result<String> {
    let name = command.get_program().display().to_string();
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.with_context(|| format!("cannot run {name}, which is in the package `dpkg`"))?;
    ensure!(output.status.success(), "{name} fails");
    Ok(String::from_utf8(output.stdout)?.trim_end().to_owned())
}

/// Compresses a text without a time, so the same text gives the same file.
fn gzip(text: &str) -> anyhow::Result<Vec<u8>> {
    let mut gzip = Command::new("gzip").arg("-9n").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let mut input = gzip.stdin.take().context("gzip has no input")?;
    let text = text.to_owned();
    let writer = std::thread::spawn(move || input.write_all(text.as_bytes()));
    let output = gzip.wait_with_output()?;
    writer.join().expect("the writer does not panic")?;
    Ok(output.stdout)
}

/// The newest version of glibc whose symbols the binary uses, such as `2.34`.
fn glibc(binary: &[u8]) -> Option<String> {
    let names = binary.split(|byte| *byte == 0).filter_map(|name| name.strip_prefix(b"GLIBC_2."));
    let minor = |name: &[u8]| std::str::from_utf8(name).ok()?.split('.').next()?.parse::<u32>().ok();
    Some(format!("2.{}", names.filter_map(minor).max()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_symbol_decides_the_version_of_glibc() {
        assert_eq!(glibc(b"\0GLIBC_2.4\0GLIBC_2.34\0GLIBC_2.2.5\0GLIBC_PRIVATE\0").as_deref(), Some("2.34"));
        assert_eq!(glibc(b"a static binary"), None);
    }
}
