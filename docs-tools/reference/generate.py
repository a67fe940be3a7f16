#!/usr/bin/env python3
"""Writes docs/reference from a binary: the one that DIBS names, or else target/debug/dibs."""

import argparse
import difflib
import os
import sys
from pathlib import Path

from api_pages import ApiPages
from command_pages import render_commands
from exchanges import reduce_to_shape
from finding_page import render_findings
from recorder import GenerationError
from story import record_examples
from variables import check_variables

ROOT = Path(__file__).resolve().parents[2]
FOLDER = ROOT / "docs/reference"


def generated_files() -> list[Path]:
    """The other pages of the folder are written by hand."""
    return [*FOLDER.glob("api*.md"), *FOLDER.glob("commands*.md"), *FOLDER.glob("findings.md")]


def check(pages: dict[str, str]) -> None:
    stored = {file.name: file.read_text(encoding="utf-8") for file in generated_files()}
    differences: list[str] = []
    for name in sorted(stored.keys() | pages.keys()):
        before = reduce_to_shape(stored.get(name, ""))
        after = reduce_to_shape(pages.get(name, ""))
        differences += difflib.unified_diff(before, after, name, "the program", lineterm="")
    if differences:
        advice = "docs/reference is out of date. Run: cargo build && docs-tools/reference/generate.py"
        raise GenerationError("\n".join([*differences, advice]))
    print(f"{len(pages)} passed, 0 failed")


def write(pages: dict[str, str]) -> None:
    FOLDER.mkdir(exist_ok=True)
    for file in generated_files():
        file.unlink()
    for name, text in pages.items():
        (FOLDER / name).write_text(text, encoding="utf-8")
    print(f"Wrote {len(pages)} pages to docs/reference.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="write nothing, and fail if a page is out of date")
    arguments = parser.parse_args()
    target = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
    binary = Path(os.environ.get("DIBS", target / "debug/dibs")).resolve()
    if not binary.is_file():
        raise GenerationError(f"{binary} does not exist. Run cargo build, or set DIBS.")
    check_variables(ROOT)
    pages = render_commands(binary)
    api = ApiPages(record_examples(binary))
    pages |= api.render()
    pages["findings.md"] = render_findings(api.components["schemas"]["FindingKind"]["x-findings"])
    if arguments.check:
        check(pages)
    else:
        write(pages)


if __name__ == "__main__":
    try:
        main()
    except GenerationError as error:
        sys.exit(str(error))
