#!/usr/bin/env python3
"""Lints the scripts, pages and workflows of the repository in the current folder. Needs `.ci/install linters`.

Every file is linted, also before it is added to Git, unless .ci/unlinted.txt lists it or a folder `vendor` has it.
Browser modules are checked against the types of the API, and need types everywhere unless .ci/untyped.txt lists them.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from counts import Counts

SETTINGS = Path(__file__).resolve().parent / "linters"
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", SETTINGS.parents[1] / "target")).resolve()
TOOLS = TARGET / "linters"
UNLINTED = Path(".ci/unlinted.txt")
UNTYPED = Path(".ci/untyped.txt")
OPENAPI = Path("crates/web/http/src/openapi.json")
# openapi-typescript needs the library of TypeScript 5, which has a slower `tsc`.
TSC = TOOLS / "node/node_modules/typescript-7/bin/tsc"
LANGUAGES = {
    "javascript": (".js", ".mjs", ".cjs"),
    "formatted": (".css", ".html", ".ts"),
    "python": (".py",),
    "shell": (".sh", ".bash"),
}
INTERPRETERS = {"javascript": rb"node", "python": rb"python[\d.]*", "shell": rb"(ba|da)?sh"}

# The name of a linter, and its complaints.
Finding = tuple[str, str]


def detect_language(file: Path) -> str | None:
    if file.parent == Path(".github/workflows"):
        return "workflow"
    for language, suffixes in LANGUAGES.items():
        if file.suffix in suffixes:
            return language
    with file.open("rb") as content:
        shebang = content.readline(200)
    for language, interpreter in INTERPRETERS.items():
        if re.match(rb"#!.*[/ ]" + interpreter + rb"\s", shebang):
            return language
    return None


def list_files() -> list[Path]:
    names = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], text=True)
    return sorted({file for file in map(Path, names.split("\0")) if file.is_file()})


def read_list(file: Path) -> set[Path]:
    return {Path(line) for line in file.read_text().splitlines() if line and not line.startswith("#")}


def run(command: Sequence[str | Path], files: Sequence[Path]) -> str:
    """Runs a linter on files. Returns its output if it fails."""
    if not files:
        return ""
    folders = [str(TOOLS / folder) for folder in ("node/node_modules/.bin", "python/bin", "conda/bin")]
    path = os.pathsep.join([*folders, os.environ["PATH"]])
    environment = {**os.environ, "PATH": path, "NODE_PATH": str(TOOLS / "node/node_modules")}
    result = subprocess.run([*command, *files], env=environment, capture_output=True, text=True, check=False)
    return f"{result.stdout}{result.stderr}exit status {result.returncode}" if result.returncode else ""


def run_tsc(pages: list[Path], skipped: set[Path], api_types: Path, is_strict: bool) -> str:
    if not pages:
        return ""
    project = api_types.with_name("tsconfig.json")
    # The console also serves a module of the event page.
    folders = sorted({str(page.resolve().parent) for page in pages})
    options = {"noImplicitAny": is_strict, "paths": {"dibs-openapi": [str(api_types)]}, "rootDirs": folders}
    files = [str(page.resolve()) for page in pages]
    settings = {"extends": str(SETTINGS / "tsconfig.json"), "compilerOptions": options, "files": files}
    project.write_text(json.dumps(settings))
    output = run([TSC, "--pretty", "false", "--project"], [project])
    # tsc also reports on imported files that are skipped. Further lines of a message are indented.
    messages = re.split(r"\n(?! )", output)[:-1]
    files_of = {message: Path(message.partition("(")[0]) for message in messages}
    relevant = [message for message, file in files_of.items() if file not in skipped and "vendor" not in file.parts]
    return "\n".join(relevant) if messages else output


def check_page_types(pages: list[Path], unlinted: set[Path], untyped: set[Path]) -> str:
    strict = [page for page in pages if page not in untyped]
    with tempfile.TemporaryDirectory() as folder:
        api_types = Path(folder, "openapi.d.ts")
        generate = ["openapi-typescript", "--default-non-nullable=false", "--output", str(api_types)]
        if failure := run(generate, [OPENAPI] if pages and OPENAPI.exists() else []):
            return failure
        outputs = [
            run_tsc([page for page in pages if page in untyped], unlinted | set(strict), api_types, is_strict=False),
            run_tsc(strict, unlinted | untyped, api_types, is_strict=True),
        ]
    return "\n".join(filter(None, outputs))


def check_python_types(sources: list[Path]) -> str:
    options = ["--config-file", str(SETTINGS / "mypy.ini"), "--cache-dir", str(TOOLS / "mypy-cache")]
    # Scripts in different folders can have the same name, which mypy refuses in one run.
    folders = sorted({source.parent for source in sources})
    return "".join(run(["mypy", *options], [s for s in sources if s.parent == folder]) for folder in folders)


def is_python_test(file: Path) -> bool:
    return "tests" in file.parts or file.name == "suite.py"


def lint(files: list[Path], fix: bool) -> Iterator[Finding]:
    unlinted, untyped = read_list(UNLINTED), read_list(UNTYPED)
    languages = {file: detect_language(file) for file in files if file not in unlinted and "vendor" not in file.parts}

    def written_in(*wanted: str) -> list[Path]:
        return [file for file, language in languages.items() if language in wanted]

    for name, listed in ((UNLINTED, unlinted), (UNTYPED, untyped)):
        gone = sorted(listed - set(files))
        yield str(name), "\n".join(f"{file} does not exist. Remove it from the list." for file in gone)

    scripts = written_in("javascript")
    eslint = ["eslint", "--config", str(SETTINGS / "eslint.config.cjs"), "--max-warnings", "0"]
    yield "eslint", run([*eslint, *(["--fix"] if fix else [])], scripts)
    prettier = ["prettier", "--config", str(SETTINGS / "prettier.json"), "--write" if fix else "--check"]
    yield "prettier", run(prettier, written_in("javascript", "formatted"))
    yield "tsc", check_page_types([script for script in scripts if script.parts[0] == "crates"], unlinted, untyped)

    python = written_in("python")
    ruff = ["--config", str(SETTINGS / "ruff.toml"), "--no-cache"]
    yield "ruff check", run(["ruff", "check", *ruff, *(["--fix"] if fix else [])], python)
    yield "ruff format", run(["ruff", "format", *ruff, *([] if fix else ["--check"])], python)
    yield "mypy", check_python_types([file for file in python if not is_python_test(file)])

    yield "shellcheck", run(["shellcheck", "--external-sources", "--source-path=SCRIPTDIR"], written_in("shell"))
    yield "actionlint", run(["actionlint"], written_in("workflow"))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--fix", action="store_true", help="format the files, and correct what the linters can")
    arguments = parser.parse_args()
    if not (TOOLS / "versions").exists():
        sys.exit("The linters are missing. Run: .ci/install linters")
    os.chdir(subprocess.check_output(["git", "rev-parse", "--show-toplevel"], text=True).strip())
    counts = Counts()
    for linter, complaints in lint(list_files(), arguments.fix):
        print(f"{complaints}\nFAILED {linter}" if complaints else f"ok {linter}", flush=True)
        counts += Counts(failed=1) if complaints else Counts(passed=1)
    print(counts)
    return 1 if counts.failed else 0


if __name__ == "__main__":
    sys.exit(main())
