"""Remembers at which commit each stage last passed in this checkout."""

import hashlib
import json
import subprocess
from dataclasses import asdict, dataclass
from pathlib import Path

from counts import Counts


@dataclass(frozen=True)
class Pass:
    # See `read_version`.
    version: str
    counts: Counts


def git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], capture_output=True, check=True).stdout


def read_version() -> str | None:
    """Returns the commit, followed by `+` and a hash of the changes if there are some. `None` outside of git."""
    try:
        commit = git("rev-parse", "--short", "HEAD").decode().strip()
        new_files = git("ls-files", "-z", "--others", "--exclude-standard").decode().split("\0")[:-1]
        changes = git("diff", "--binary", "HEAD") + git("hash-object", "--", *new_files) + "".join(new_files).encode()
    except OSError, subprocess.CalledProcessError:
        return None
    return f"{commit}+{hashlib.sha256(changes).hexdigest()[:6]}" if changes else commit


class Passes:
    """Has a file for each stage, so that two runs can work at the same time."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.version = read_version()

    def latest(self, stage: str) -> Pass | None:
        try:
            saved = json.loads(self.file_of(stage).read_text())
            return Pass(saved["version"], Counts(**saved["counts"]))
        except OSError, ValueError:
            return None

    def current(self, stage: str) -> Pass | None:
        """Returns the pass of a stage if the files are still the same, and the stage has not failed since."""
        latest = self.latest(stage)
        is_current = latest is not None and latest.version == self.version and not self.doubt_of(stage).exists()
        return latest if is_current else None

    def note_start(self, stage: str) -> None:
        self.doubt_of(stage).touch()

    def note_pass(self, stage: str, counts: Counts) -> None:
        # If a file was edited during the run, nobody knows what was tested.
        if self.version is not None and self.version == read_version():
            self.file_of(stage).write_text(json.dumps(asdict(Pass(self.version, counts))))
            self.doubt_of(stage).unlink(missing_ok=True)

    def describe(self, stage: str) -> str:
        latest = self.latest(stage)
        return latest.version if latest else "never"

    def file_of(self, stage: str) -> Path:
        return self.folder / f"{stage}.passed"

    def doubt_of(self, stage: str) -> Path:
        """This file exists from the start of a stage until it passes."""
        return self.folder / f"{stage}.started"
