"""Compares the table of stages with the repository and its pages."""

import re
import subprocess
from pathlib import Path

from changes import CRATES, PATHS, RUST, crate_of, stages_for

from stages import STAGES

ROOT = Path(__file__).resolve().parents[2]
NAMES = [stage.name for stage in STAGES]


def test_names_are_unique_and_needs_come_first():
    assert len(set(NAMES)) == len(NAMES)
    for place, stage in enumerate(STAGES):
        assert set(stage.needs) <= set(NAMES[:place]), stage.name


def test_the_installer_knows_every_package():
    known = " ".join(re.findall(r"^    (\S[^)]*)\) ", (ROOT / ".ci/install").read_text(), re.MULTILINE)).split()
    assert {package for stage in STAGES for package in stage.packages} <= set(known)


def test_the_gate_runs_the_test_command_of_the_readme():
    (command,) = re.findall(r"^(cargo test.*?) +#", (ROOT / "README.md").read_text(), re.MULTILINE)
    assert f"{command} --locked --no-fail-fast" in [stage.command for stage in STAGES if stage.is_gate]


def test_the_gate_runs_the_first_command_of_the_readme():
    arguments = re.findall(r"^cargo run (.*?) +#", (ROOT / "README.md").read_text(), re.MULTILINE)[0]
    assert [stage for stage in STAGES if stage.is_gate and stage.command.endswith(f"cargo run --locked {arguments}")]


def test_the_gate_needs_no_release_build():
    listing = subprocess.check_output([ROOT / ".ci/run", "--list"], text=True)
    gate = [line for line in listing.splitlines() if line.split()[1] == "gate"]
    assert gate
    assert [line for line in gate if "release" in line] == []


def test_every_crate_has_its_stages():
    crates = {crate_of(str(manifest.relative_to(ROOT))) for manifest in ROOT.glob("crates/**/Cargo.toml")}
    assert crates == set(" ".join(CRATES).split())


def test_changes_select_only_stages_that_exist():
    assert set(" ".join([RUST, *CRATES.values(), *PATHS.values()]).split()) - set(NAMES) == set()


def test_no_page_selects_all_rust_tests():
    pages = subprocess.check_output(["git", "ls-files", "*.md"], cwd=ROOT, text=True).split()
    assert "examples/README.md" in pages
    assert [page for page in pages if "repository" not in stages_for(page) or "tests" in stages_for(page)] == []


def test_a_page_selects_the_rust_tests_that_read_it():
    (command,) = [stage.command for stage in STAGES if stage.name == "page-tests"]
    modules = [word.split("::")[-1] for word in command.split()]
    readers = 0
    for source in ROOT.glob("crates/**/*.rs"):
        for page in re.findall(r'"(?:(?:\.\./)+docs/)?([\w./-]+\.md)"', source.read_text()):
            if (ROOT / "docs" / page).exists():
                readers += 1
                stage = "databases" if "servers" in source.parts else "page-tests"
                assert stage in stages_for(f"docs/{page}"), f"{source} reads {page}"
                assert stage == "databases" or "the_docs" in source.read_text() or source.stem in modules, source
    assert readers > 0
