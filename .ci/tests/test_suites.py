"""Runs the scripts below the stages with programs that fail or hang."""

import os
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]


@pytest.fixture
def run(tmp_path):
    def run(command, programs, **variables):
        """`programs` are shell scripts that stand in for real programs, by their path in the target folder."""
        for name, script in programs.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
            (tmp_path / name).chmod(0o755)
        path = f"{tmp_path}:{os.environ['PATH']}"
        folders = {"PATH": path, "CARGO_TARGET_DIR": str(tmp_path), "INTEROP_CACHE": str(tmp_path / "interop")}
        environment = {**os.environ, **folders, **variables}
        result = subprocess.run(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True, check=False)
        return result.returncode, result.stdout.splitlines()[-1:]

    return run


@pytest.mark.parametrize(
    ("client", "limit", "status", "total"),
    [
        ("echo '7 passed, 0 failed'", 60, 0, "7 passed, 0 failed"),
        ("echo '5 passed, 2 failed'", 60, 1, "5 passed, 2 failed"),
        ("echo '7 passed, 0 failed'; exit 1", 60, 1, "7 passed, 1 failed"),
        ("echo '7 passed, 0 failed'; sleep 600", 3, 1, "7 passed, 1 failed"),
        ("true", 60, 1, "0 passed, 1 failed"),
    ],
)
def test_interop_passes_only_if_a_client_ends_well(run, client, limit, status, total):
    # With BOOTSTRAP, the script starts no broker. The client never connects.
    result = run(["interop/run", "sarama"], {"go": client}, BOOTSTRAP="unused", INTEROP_LIMIT=str(limit))
    assert result == (status, [total])


@pytest.mark.parametrize(("node", "limit", "status"), [("true", 60, 0), ("exit 1", 60, 1), ("sleep 600", 1, 124)])
def test_a_browser_suite_passes_only_if_it_ends_well(run, node, limit, status):
    programs = dict.fromkeys(("npm", "chromium-headless-shell", "zbarimg", "soffice"), "true")
    programs |= {"node": node, "fc-list": "echo font"}
    assert run(["browser-tests/event-page/run"], programs, DIBS="/bin/true", INTEROP_LIMIT=str(limit))[0] == status


@pytest.mark.skipif(os.geteuid() != 0, reason="docs-tools/commands/run needs root")
@pytest.mark.parametrize(
    ("preparation", "session", "limit", "failed"),
    [
        ("true", "$ echo one\none", 60, 0),
        ("true", "$ echo one\ntwo", 60, 1),
        ("false", "$ echo one\none", 60, 1),
        ("true", "$ echo one; sleep 600\none\n…", 3, 1),
    ],
)
def test_a_page_passes_only_if_its_commands_end_well(run, tmp_path, preparation, session, limit, failed):
    page = tmp_path / "page.md"
    page.write_text(f"<!-- run: {preparation} -->\n```console\n{session}\n```\n")
    result = run(["docs-tools/commands/run", page], {}, DIBS="/bin/true", INTEROP_LIMIT=str(limit))
    assert result == (failed, [f"{1 - failed} passed, {failed} failed, 0 skipped"])


def test_an_unknown_example_is_refused(run):
    assert run(["examples/check", "cobol"], {})[0] == 1


@pytest.mark.parametrize(("failing", "status", "skips"), [("", 0, False), ("db", 0, True), ("advisories", 1, False)])
def test_advisories_are_skipped_only_without_their_database(run, failing, status, skips):
    deny = f'for last; do :; done; [ "$last" != "{failing}" ]'
    found, lines = run([".ci/advisories"], {"cargo-deny/bin/cargo-deny": deny})
    assert (found, any(line.startswith("SKIPPED") for line in lines)) == (status, skips)
