#!/usr/bin/env python3
"""Runs the simulations and the property tests with seeds that `cargo test` never uses."""

import argparse
import json
import os
import random
import re
import subprocess
import sys
from pathlib import Path

from counts import CARGO, Counts, find_counts

# The tests that read SEED, by the root of their test binary.
SIMULATIONS = {
    "crates/testing/sim/tests/worlds.rs": [
        "nothing_acknowledged_is_ever_lost",
        "nodes_never_contradict_each_other",
        "nodes_on_a_database_keep_their_promises",
    ],
    "crates/messaging/saga/tests/integration/main.rs": ["every_saga_ends_and_the_databases_agree"],
    "crates/recovery/backup/tests/copies/main.rs": ["every_copy_is_a_prefix_of_the_true_history_or_is_refused"],
    "crates/recovery/takeover/tests/histories.rs": ["a_take_over_gives_nothing_out_twice_and_keeps_what_is_proved"],
    "crates/server/tests/integration/main.rs": ["a_standby_equals_the_original_up_to_the_position_of_the_ledger"],
    "crates/kafka/broker/src/lib.rs": [
        "one_log_explains_everything_that_clients_see",
        "no_partition_has_two_owners",
        "clients_never_get_contradicting_answers",
        "readers_see_exactly_the_committed_transactions",
        "write_errors_never_tear_a_transaction",
    ],
}


def build_test_binaries() -> dict[Path, str]:
    """Returns the paths of the test binaries by their source."""
    command = ["cargo", "test", "--workspace", "--locked", "--no-run", "--message-format=json-render-diagnostics"]
    messages = map(json.loads, subprocess.check_output(command, text=True).splitlines())
    tests = [message for message in messages if message.get("executable") and message["profile"]["test"]]
    return {Path(test["target"]["src_path"]).resolve(): test["executable"] for test in tests}


def passes(binary: str, tests: list[str], seeds: range) -> bool:
    for seed in seeds:
        environment = {**os.environ, "SEED": str(seed)}
        result = subprocess.run([binary, *tests], env=environment, capture_output=True, text=True, check=False)
        # A renamed test would match nothing, and the binary would succeed.
        if result.returncode != 0 or find_counts(CARGO, result.stdout) != [Counts(passed=len(tests))]:
            print(result.stdout, result.stderr)
            print(f"FAILED: expected {len(tests)} passed tests. Repeat it: .ci/fresh_seeds.py --first {seed} --count 1")
            return False
    return True


def properties_pass(seed: int) -> bool:
    """Runs the tests of every file that uses proptest, with their full counts."""
    sources = [text for file in Path("crates").glob("**/*.rs") if "proptest" in (text := file.read_text())]
    tests = re.findall(r"#\[test\]\s+fn (\w+)", "".join(sources))
    environment = {**os.environ, "CASES": "full", "PROPTEST_RNG_SEED": str(seed)}
    command = ["cargo", "test", "--workspace", "--locked", "--no-fail-fast", "--", *tests]
    result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        print(result.stdout, result.stderr)
        print(f"FAILED: a property test. Repeat it: CASES=full PROPTEST_RNG_SEED={seed} cargo test --workspace NAME")
    return result.returncode == 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=random.randrange(10**6, 10**9), help="[default: random]")
    parser.add_argument("--count", type=int, default=1000, help="number of seeds [default: 1000]")
    arguments = parser.parse_args()
    seeds = range(arguments.first, arguments.first + arguments.count)
    print(f"SEEDS: --first {arguments.first} --count {arguments.count}", flush=True)
    os.chdir(Path(__file__).resolve().parents[1])
    binaries = build_test_binaries()
    results = [passes(binaries[Path(source).resolve()], tests, seeds) for source, tests in SIMULATIONS.items()]
    results.append(properties_pass(arguments.first))
    print(Counts(results.count(True), results.count(False)))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
