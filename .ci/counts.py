"""Counts the tests in the output of a stage."""

import re
from dataclasses import dataclass

CARGO = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored;", re.MULTILINE)
SUITE = re.compile(r"^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$", re.MULTILINE)
SKIP = re.compile(r"^SKIPPED\b.*", re.MULTILINE)


@dataclass(frozen=True)
class Counts:
    passed: int = 0
    failed: int = 0
    skipped: int = 0

    def __add__(self, other: Counts) -> Counts:
        return Counts(self.passed + other.passed, self.failed + other.failed, self.skipped + other.skipped)

    def __str__(self) -> str:
        return f"{self.passed} passed, {self.failed} failed, {self.skipped} skipped"


def count(output: str, status: int) -> Counts:
    """Returns the counts of a stage. They have a failure if the exit status is not 0, or if any line reports one."""
    binaries = find_counts(CARGO, output)
    suites = find_counts(SUITE, output)
    skips = len(SKIP.findall(output))
    # Cargo prints a line for each test binary. A script prints a line for each suite, and then their total.
    total = sum(binaries + suites[-1:], Counts())
    if not binaries and not suites and not skips and status == 0:
        return Counts(passed=1)
    failed = max(total.failed, int(status != 0), *(suite.failed for suite in suites))
    return Counts(total.passed, failed, max(total.skipped, skips))


def find_counts(pattern: re.Pattern[str], output: str) -> list[Counts]:
    return [Counts(*(int(number or 0) for number in numbers)) for numbers in pattern.findall(output)]
