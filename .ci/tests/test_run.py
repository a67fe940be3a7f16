"""Runs `.ci/run` with a stand-in for `python3`."""

import os
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
NEEDED = (ROOT / ".python-version").read_text().strip()


def run_with_python(folder: Path, script: str) -> subprocess.CompletedProcess[str]:
    python = folder / "python3"
    python.write_text(f"#!/bin/sh\n{script}\n")
    python.chmod(0o755)
    environment = os.environ | {"PATH": f"{folder}:{os.environ['PATH']}"}
    return subprocess.run([ROOT / ".ci/run", "--list"], env=environment, text=True, capture_output=True, check=False)


def python_of(version: str) -> str:
    return f'if [ "$1" = --version ]; then echo Python {version}; else echo "$@"; fi'


@pytest.mark.parametrize(
    ("script", "found"), [(python_of("3.9.2"), "3.9.2"), (python_of("3.11.2"), "3.11.2"), ("exit 127", "none")]
)
def test_an_old_or_missing_python_gets_the_needed_version(tmp_path, script, found):
    result = run_with_python(tmp_path, script)
    assert (result.returncode, result.stdout) == (1, "")
    assert f"needs Python {NEEDED} or later as python3, and found {found}." in result.stderr


@pytest.mark.parametrize("version", [f"{NEEDED}.0", f"{NEEDED}.0rc1", "3.100.1"])
def test_a_current_or_newer_python_runs_the_stages(tmp_path, version):
    result = run_with_python(tmp_path, python_of(version))
    assert (result.returncode, result.stdout) == (0, ".ci/stages.py --list\n")
