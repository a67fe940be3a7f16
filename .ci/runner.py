"""Selects stages, runs them, and reports their results."""

import argparse
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from changes import changed_files, stages_for
from passes import Passes

from counts import SKIP, Counts, count

LIMIT = Path(__file__).resolve().parents[1] / "interop/limit"
# Lines that are shown from the log of a failed stage.
TAIL_LINES = 150
# A failed test with the start of its output, as cargo or one of our suites prints it, or a panic in its later output.
FAILED_TEST = re.compile(
    r"^(?:---- .+ stdout ----|FAILED\b.*|thread .+ panicked at .+)(?:\n(?!---- |FAILED|failures:).*){0,6}", re.MULTILINE
)
# Failed tests of each stage that the report repeats.
REPORTED_TESTS = 5
VERSION_WIDTH = 14
PASSED_BEFORE = "ok, not run again"
# The niceness of the ledger's threads in Dibs.
LOWEST_PRIORITY = 19
# A build that no edit follows is faster without Cargo's incremental compilation.
SINGLE_BUILD = {"CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_CODEGEN_UNITS": "4"}


@dataclass(frozen=True)
class Stage:
    name: str
    # A line of bash, which runs in the root of the repository.
    command: str
    # In seconds. It is meant for hangs, so it is several times what the stage takes.
    limit: int
    is_gate: bool = False
    # Earlier stages that must pass first. Selecting this stage selects them too.
    needs: tuple[str, ...] = ()
    # Names that `.ci/install system` knows. All stages get those of the whole run in the variable PACKAGES.
    packages: tuple[str, ...] = ()
    # Later stages start while this one runs.
    is_background: bool = False
    # The stage whose tests include all of this one. Such a part runs only if that stage does not.
    part_of: str | None = None

    def waits_for(self, earlier: Stage) -> bool:
        return earlier.name in self.needs or not earlier.is_background


@dataclass(frozen=True)
class Outcome:
    verdict: str
    counts: Counts
    seconds: float = 0
    processor_seconds: float = 0

    @property
    def is_success(self) -> bool:
        return self.verdict in ("ok", "skipped", PASSED_BEFORE)


@dataclass(frozen=True)
class Process:
    stage: Stage
    started_at: float
    temporary_folder: str


class Run:
    """Runs stages in their order. Each one writes its whole output to a log."""

    def __init__(self, stages: Sequence[Stage], logs: Path) -> None:
        self.stages = stages
        self.logs = logs
        self.passes = Passes(logs)
        self.waiting = list(stages)
        self.running: dict[int, Process] = {}
        self.outcomes: dict[str, Outcome] = {}
        self.is_interrupted = False

    def keep_current_passes(self) -> None:
        """Leaves out the stages that have passed with the same files, unless another stage needs them."""
        passes = {stage.name: found for stage in self.stages if (found := self.passes.current(stage.name))}
        self.waiting = select(self.stages, {stage.name for stage in self.stages} - passes.keys())
        for name in passes.keys() - {stage.name for stage in self.waiting}:
            self.outcomes[name] = Outcome(PASSED_BEFORE, passes[name].counts)

    def execute(self) -> None:
        self.logs.mkdir(parents=True, exist_ok=True)
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, lambda *_: self.interrupt())
        self.start_ready_stages()
        while self.running:
            pid, status, usage = os.wait4(-1, 0)
            if process := self.running.pop(pid, None):
                self.finish(process, os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime)
                self.start_ready_stages()

    def interrupt(self) -> None:
        self.is_interrupted = True
        for pid in self.running:
            os.kill(pid, signal.SIGTERM)

    def start_ready_stages(self) -> None:
        for stage in list(self.waiting):
            earlier = self.stages[: self.stages.index(stage)]
            if any(stage.waits_for(other) and other.name not in self.outcomes for other in earlier):
                continue
            self.waiting.remove(stage)
            missing = [name for name in stage.needs if not self.outcomes[name].is_success]
            if self.is_interrupted or missing:
                reason = "interrupted" if self.is_interrupted else f"needs {', '.join(missing)}"
                self.outcomes[stage.name] = Outcome(f"NOT RUN: {reason}", Counts(skipped=1))
            else:
                self.start(stage)

    def start(self, stage: Stage) -> None:
        print(f"== {stage.name}: {stage.command}", flush=True)
        self.passes.note_start(stage.name)
        # A stage that is ended early cannot remove its files. PostgreSQL needs access as another user.
        folder = tempfile.mkdtemp(prefix="dibs-")
        os.chmod(folder, 0o1777)
        packages = sorted({package for other in self.stages for package in other.packages})
        pid = os.posix_spawn(
            sys.executable,
            [sys.executable, str(LIMIT), str(stage.limit), "bash", "-euo", "pipefail", "-c", stage.command],
            {**os.environ, "TMPDIR": folder, "PACKAGES": " ".join(packages)},
            file_actions=[
                (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
                (os.POSIX_SPAWN_OPEN, 1, self.log_of(stage), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644),
                (os.POSIX_SPAWN_DUP2, 1, 2),
            ],
        )
        self.running[pid] = Process(stage, time.monotonic(), folder)
        # The signal may have arrived before the process was known.
        if self.is_interrupted:
            self.interrupt()

    def finish(self, process: Process, status: int, processor_seconds: float) -> None:
        stage = process.stage
        seconds = time.monotonic() - process.started_at
        shutil.rmtree(process.temporary_folder, ignore_errors=True)
        output = self.log_of(stage).read_text(errors="replace")
        counts = count(output, status)
        if counts.failed:
            if self.is_interrupted:
                reason = "interrupted"
            elif status != 0 and seconds >= stage.limit:
                reason = f"no end within {stage.limit} s"
            else:
                reason = f"exit status {status}" if status else "reports failures, but exits with 0"
            verdict = f"FAILED: {reason}, see {self.log_of(stage)}"
            for line in output.splitlines()[-TAIL_LINES:]:
                print(f"{stage.name} | {line}")
        else:
            verdict = "ok" if counts.passed or not counts.skipped else "skipped"
            for line in SKIP.findall(output):
                print(line)
            if verdict == "ok":
                self.passes.note_pass(stage.name, counts)
        print(f"== {stage.name}, {seconds:.0f} s ({counts}): {verdict}", flush=True)
        self.outcomes[stage.name] = Outcome(verdict, counts, seconds, processor_seconds)

    def log_of(self, stage: Stage) -> Path:
        return self.logs / f"{stage.name}.log"

    def report_failed_tests(self) -> None:
        """Prints the failed tests. `cargo test` continues after a failure, so its last lines may not name them."""
        for stage in self.stages:
            if self.outcomes[stage.name].counts.failed:
                tests = FAILED_TEST.findall(self.log_of(stage).read_text(errors="replace"))
                for line in "\n".join(tests[:REPORTED_TESTS]).splitlines():
                    print(f"{stage.name} | {line}")

    def report(self, seconds: float) -> None:
        self.report_failed_tests()
        width = max(len(stage.name) for stage in self.stages) + 5
        print(f"\n{'stage':{width}}  seconds  processor  {'last passed':{VERSION_WIDTH}}  result")
        for stage in self.stages:
            outcome = self.outcomes[stage.name]
            times = f"{outcome.seconds:7.0f}  {outcome.processor_seconds:9.0f}"
            print(
                f"{stage.name:{width}}  {times}  {self.passes.describe(stage.name):{VERSION_WIDTH}}  {outcome.verdict}"
            )
        processor_seconds = sum(outcome.processor_seconds for outcome in self.outcomes.values())
        print(f"{'total':{width}}  {seconds:7.0f}  {processor_seconds:9.0f}")
        print(sum((outcome.counts for outcome in self.outcomes.values()), Counts()))


def select(table: Sequence[Stage], names: set[str]) -> list[Stage]:
    """Returns the named stages and all that they need, in the order of the table."""
    selected = set(names)
    for stage in reversed(table):
        if stage.name in selected:
            selected.update(stage.needs)
    return [stage for stage in table if stage.name in selected and stage.part_of not in selected]


def main(table: Sequence[Stage], logs: Path) -> int:
    parser = argparse.ArgumentParser(
        prog=".ci/run",
        description="Runs checks, and installs what they need. Without arguments, runs the gate.",
        epilog=f"The exit status is 0 only if no stage failed. The output of each stage is in {logs}.",
    )
    parser.add_argument("stages", nargs="*", metavar="STAGE", help="run these stages, and what they need")
    parser.add_argument(
        "--all",
        action="store_true",
        help="run every stage that has not passed with these files, one at a time. This takes hours",
    )
    parser.add_argument(
        "--list", action="store_true", help="print the stages, where they last passed, and their commands"
    )
    parser.add_argument(
        "--changed",
        nargs="?",
        const="HEAD",
        metavar="COMMIT",
        help="run the gate's stages for the files changed since COMMIT (default: HEAD). --all adds their long stages",
    )
    arguments = parser.parse_args()
    known = [stage.name for stage in table]
    if unknown := [name for name in arguments.stages if name not in known]:
        parser.error(f"there is no stage {', '.join(unknown)}. The stages are: {', '.join(known)}")
    gate = [stage.name for stage in select(table, {stage.name for stage in table if stage.is_gate})]
    parts = [stage.name for stage in table if stage.part_of in gate]
    if arguments.changed:
        try:
            wanted = {name for path in changed_files(arguments.changed) for name in stages_for(path) or gate}
        except subprocess.CalledProcessError as error:
            parser.error(error.stderr.decode().strip())
        if not wanted:
            parser.error(f"no file has changed since {arguments.changed}. Name an earlier commit, such as HEAD~1")
        if not arguments.all and (long_stages := wanted - {*gate, *parts}):
            print(f"With --all, these stages would run too: {' '.join(sorted(long_stages))}")
            wanted -= long_stages
        arguments.stages += wanted
        table = select(table, set(arguments.stages))
    if arguments.list:
        passes = Passes(logs)
        for stage in table:
            name = stage.name.ljust(max(map(len, known)))
            kind = "gate " if stage.name in gate else "part " if stage.part_of else "--all"
            print(f"{name}  {kind}  {passes.describe(stage.name):{VERSION_WIDTH}}  {stage.command}")
        return 0
    if not arguments.stages:
        os.environ.update(SINGLE_BUILD | os.environ)
    started_at = time.monotonic()
    if arguments.all:
        # Here the threads of Dibs keep their different priorities, so that a priority inversion can show.
        stages = select(table, {stage.name for stage in table})
        run = Run([replace(stage, is_background=False) for stage in stages], logs)
        run.keep_current_passes()
    else:
        # These stages overlap. At a higher priority, one stage would starve the ledger's threads in another.
        os.setpriority(os.PRIO_PROCESS, 0, LOWEST_PRIORITY)
        run = Run(select(table, set(arguments.stages or gate)), logs)
    run.execute()
    run.report(time.monotonic() - started_at)
    return 0 if all(outcome.is_success for outcome in run.outcomes.values()) else 1
