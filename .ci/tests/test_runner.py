"""Runs the real runner with small tables of stages."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from runner import Stage

CI = Path(__file__).resolve().parents[1]
HANG = "sleep 600"
# Like a database, it leaves its session and loses its parent. It writes its process id to the file `daemon`.
DAEMON = f"mkfifo started; (setsid sh -c 'echo $$ >daemon; echo >started; exec {HANG}' &); read -r <started"


def gate(name, command, limit=60, **options):
    return Stage(name, command, limit, is_gate=True, **options)


@pytest.fixture
def start(tmp_path):
    def start(stages, *arguments):
        program = f"import sys, pathlib; from runner import *; sys.exit(main({stages!r}, pathlib.Path('logs')))"
        return subprocess.Popen(
            [sys.executable, "-c", program, *arguments],
            cwd=tmp_path,
            env={**os.environ, "PYTHONPATH": str(CI)},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    return start


@pytest.fixture
def run(start):
    def run(stages, *arguments):
        process = start(stages, *arguments)
        lines = process.communicate(timeout=120)[0].splitlines()
        return process.returncode, lines

    return run


def is_running(pid_file):
    return Path("/proc", pid_file.read_text().strip()).exists()


def started(lines):
    return [match[1] for line in lines if (match := re.match(r"== ([\w-]+): ", line))]


def test_a_run_ends_with_the_seconds_of_each_stage_and_the_total(run):
    cargo = "echo 'test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured'"
    suites = "echo '2 passed, 0 failed'; echo '5 passed, 0 failed'; echo '7 passed, 0 failed'"
    status, lines = run([gate("plain", "true"), gate("cargo", f"{cargo}; {cargo}"), gate("suites", suites)])
    assert (status, lines[-1]) == (0, "14 passed, 0 failed, 2 skipped")
    for name, line in zip(["plain", "cargo", "suites"], lines[-5:-2], strict=True):
        assert re.fullmatch(rf"{name} +\d+ +\d+  never +ok", line)


@pytest.mark.parametrize(
    ("command", "total"),
    [
        ("exit 3", "1 passed, 1 failed, 0 skipped"),
        ("false | cat", "1 passed, 1 failed, 0 skipped"),
        ("kill -9 $$", "1 passed, 1 failed, 0 skipped"),
        ("a-missing-tool", "1 passed, 1 failed, 0 skipped"),
        ("echo '7 passed, 0 failed'; exit 1", "8 passed, 1 failed, 0 skipped"),
        ("echo '5 passed, 2 failed'", "6 passed, 2 failed, 0 skipped"),
        ("echo '5 passed, 2 failed'; echo '7 passed, 0 failed'", "8 passed, 2 failed, 0 skipped"),
        ("echo 'test result: FAILED. 1 passed; 4 failed; 0 ignored;'", "2 passed, 4 failed, 0 skipped"),
    ],
)
def test_a_failing_stage_fails_the_run_and_the_next_one_still_runs(run, command, total):
    status, lines = run([gate("bad", command), gate("good", "true")])
    assert (status, lines[-1]) == (1, total)


def test_a_stage_that_hangs_after_its_result_line_fails_the_run(run):
    status, lines = run([gate("hangs", f"echo '7 passed, 0 failed'; {HANG}", limit=3)])
    assert (status, lines[-1]) == (1, "7 passed, 1 failed, 0 skipped")
    assert "no end within 3 s" in lines[-3]


def test_a_failure_in_the_background_fails_the_run(run):
    status, lines = run([gate("bad", "false", is_background=True), gate("good", "true")])
    assert (status, lines[-1]) == (1, "1 passed, 1 failed, 0 skipped")


def test_a_failure_names_the_log_with_the_whole_output(run, tmp_path):
    _, lines = run([gate("long", "seq 1000; echo why >&2; false")])
    assert "logs/long.log" in lines[-3]
    assert "long | why" in lines
    assert (tmp_path / "logs/long.log").read_text().split() == [*map(str, range(1, 1001)), "why"]


@pytest.mark.parametrize("heading", ["---- pace::is_kept stdout ----", "FAILED the pace is kept"])
def test_the_report_names_a_test_that_failed_early_in_a_long_log(run, heading):
    _, lines = run([gate("long", f"echo '{heading}'; echo why; seq 1000; false"), gate("next", "true")])
    assert {f"long | {heading}", "long | why"} <= set(lines[-15:])


def test_a_skip_is_printed_and_counted(run):
    status, lines = run([gate("fuzz", "echo 'SKIPPED: no compiler'")])
    assert (status, lines[-1]) == (0, "0 passed, 0 failed, 1 skipped")
    assert "SKIPPED: no compiler" in lines


@pytest.mark.parametrize(("ending", "limit"), [("true", 60), (HANG, 3)])
def test_a_daemon_ends_with_its_stage(run, tmp_path, ending, limit):
    run([gate("database", f"{DAEMON}; {ending}", limit)])
    assert not is_running(tmp_path / "daemon")


def test_a_process_that_ignores_sigterm_is_killed(run, tmp_path):
    run([gate("database", f"trap '' TERM; {DAEMON}")])
    assert not is_running(tmp_path / "daemon")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_ends_all_processes_and_fails_the_run(start, tmp_path, number):
    os.mkfifo(tmp_path / "ready")
    process = start([gate("database", f"{DAEMON}; echo >ready; {HANG}"), gate("next", "true")])
    (tmp_path / "ready").read_text()
    process.send_signal(number)
    lines = process.communicate(timeout=120)[0].splitlines()
    assert (process.returncode, lines[-1]) == (1, "0 passed, 1 failed, 1 skipped")
    assert not is_running(tmp_path / "daemon")


def test_a_stage_does_not_run_after_one_that_it_needs_has_failed(run):
    status, lines = run([Stage("build", "false", 60), gate("tests", "true", needs=("build",))])
    assert (status, started(lines)) == (1, ["build"])
    assert "NOT RUN: needs build" in lines[-3]


def test_a_background_stage_overlaps_the_next_one(run, tmp_path):
    os.mkfifo(tmp_path / "pipe")
    status, _ = run([gate("reads", "cat pipe", is_background=True), gate("writes", "echo >pipe")])
    assert status == 0


@pytest.mark.parametrize(("needs", "arguments"), [(("download",), []), ((), ["--all"])])
def test_a_stage_waits_for_the_background_if_it_needs_it_or_all_stages_run(run, needs, arguments):
    _, lines = run([gate("download", "true", is_background=True), gate("tests", "true", needs=needs)], *arguments)
    assert lines[1].startswith("== download, ")


TABLE = [
    Stage("install", "true", 60),
    Stage("build", "true", 60, needs=("install",)),
    gate("quick", "true", needs=("install",)),
    Stage("slow", "true", 60, needs=("build",)),
]


@pytest.mark.parametrize(
    ("arguments", "names"),
    [([], ["install", "quick"]), (["slow"], ["install", "build", "slow"]), (["--all"], [s.name for s in TABLE])],
)
def test_arguments_select_stages_with_their_needs(run, arguments, names):
    assert started(run(TABLE, *arguments)[1]) == names


def test_an_unknown_stage_is_refused_with_the_list(run):
    status, lines = run(TABLE, "quick", "qick")
    assert (status, started(lines)) == (2, [])
    assert lines[-1].endswith("there is no stage qick. The stages are: install, build, quick, slow")


@pytest.fixture
def commit(tmp_path):
    """Makes the folder a repository. The function commits its files, and returns the commit."""

    def git(*arguments):
        identity = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
        return subprocess.check_output(["git", *identity, *arguments], cwd=tmp_path, text=True).strip()

    def commit():
        git("add", ".")
        git("commit", "--allow-empty", "--message", "Change")
        return git("rev-parse", "--short", "HEAD")

    git("init", "--quiet")
    (tmp_path / ".gitignore").write_text("logs\nready\nworks\n")
    return commit


def last_passes(lines):
    rows = [re.fullmatch(r"([\w-]+) +\d+ +\d+  (\S+) +\S.*", line) for line in lines]
    return {row[1]: row[2] for row in rows if row}


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_all_continues_after_an_interruption(start, run, commit, tmp_path, number):
    version = commit()
    os.mkfifo(tmp_path / "ready")
    slow = Stage("slow", "[ -e works ] || { echo >ready; cat ready; }", 60, needs=("build",))
    table = [Stage("build", "true", 60), gate("quick", "echo '7 passed, 0 failed'"), slow, Stage("last", "true", 60)]
    process = start(table, "--all")
    (tmp_path / "ready").read_text()
    process.send_signal(number)
    process.wait(120)
    (tmp_path / "works").touch()
    status, lines = run(table, "--all")
    assert (status, started(lines), lines[-1]) == (0, ["build", "slow", "last"], "10 passed, 0 failed, 0 skipped")
    assert last_passes(lines) == {stage.name: version for stage in table}
    assert started(run(table, "--all")[1]) == []


def test_all_runs_a_stage_again_after_any_change_and_names_its_last_pass(run, commit, tmp_path):
    table = [gate("check", "[ ! -e fault ]")]
    first = commit()
    run(table)
    (tmp_path / "fault").touch()
    status, lines = run(table, "--all")
    assert (status, last_passes(lines)) == (1, {"check": first})
    (tmp_path / "fault").rename(tmp_path / "source")
    assert last_passes(run(table, "--all")[1])["check"].startswith(f"{first}+")
    (tmp_path / "source").write_text("more")
    assert started(run(table, "--all")[1]) == ["check"]
    second = commit()
    assert started(run(table, "--all")[1]) == ["check"]
    assert run(table, "--list")[1][0].split()[:3] == ["check", "gate", second]


@pytest.mark.parametrize("command", ["echo 'SKIPPED: no compiler'", "echo edit >>.gitignore"])
def test_a_stage_has_not_passed_if_it_was_skipped_or_the_files_changed_meanwhile(run, commit, command):
    commit()
    assert last_passes(run([gate("stage", command)])[1]) == {"stage": "never"}


def test_all_repeats_a_stage_that_has_failed_after_its_pass(run, commit, tmp_path):
    table = [gate("flaky", "[ -e works ]")]
    commit()
    (tmp_path / "works").touch()
    run(table)
    (tmp_path / "works").unlink()
    run(table)
    assert run(table, "--all")[0] == 1


def test_changed_runs_the_stages_of_the_changed_files(run, commit, tmp_path):
    table = [*(gate(name, "true") for name in ("lint", "tests", "crash", "console")), Stage("fuzz", "true", 60)]
    base = commit()
    assert run(table, "--changed")[0] == 2
    (tmp_path / "crates/kafka/log").mkdir(parents=True)
    (tmp_path / "crates/kafka/log/new.rs").touch()
    assert started(run(table, "--changed")[1]) == ["lint", "tests", "crash"]
    commit()
    assert started(run(table, "--changed", base, "--all")[1]) == ["lint", "tests", "crash", "fuzz"]
    (tmp_path / "without-a-rule").touch()
    assert started(run(table, "--changed")[1]) == ["lint", "tests", "crash", "console"]


@pytest.mark.parametrize(
    ("arguments", "names"),
    [([], ["tests"]), (["--all"], ["tests"]), (["links"], ["links"]), (["links", "tests"], ["tests"])],
)
def test_a_part_runs_only_without_its_whole_stage(run, arguments, names):
    table = [gate("tests", "true"), Stage("links", "true", 60, part_of="tests")]
    assert started(run(table, *arguments)[1]) == names


def test_a_changed_page_runs_only_a_part_of_the_tests(run, commit, tmp_path):
    commit()
    (tmp_path / "README.md").touch()
    table = [gate("tests", "true"), Stage("repository", "true", 60, part_of="tests")]
    assert started(run(table, "--changed")[1]) == ["repository"]


@pytest.mark.parametrize(("arguments", "niceness"), [([], 19), (["--all"], os.nice(0))])
def test_only_stages_that_overlap_have_the_priority_of_the_ledger(run, tmp_path, arguments, niceness):
    run([gate("priority", "nice")], *arguments)
    assert int((tmp_path / "logs/priority.log").read_text()) == niceness


@pytest.mark.parametrize(("arguments", "value"), [([], "0"), (["build"], "")])
def test_only_a_whole_run_turns_incremental_builds_off(run, tmp_path, monkeypatch, arguments, value):
    monkeypatch.delenv("CARGO_INCREMENTAL", raising=False)
    run([gate("build", 'echo "${CARGO_INCREMENTAL:-}"')], *arguments)
    assert (tmp_path / "logs/build.log").read_text().strip() == value
