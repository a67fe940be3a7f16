#!/usr/bin/env python3
"""Builds the tests. Fails if they cannot use a library that `cargo run` has built."""

import json
import subprocess
import sys


def build(*arguments: str) -> dict[str, str]:
    """Runs cargo. Returns the files that the build consists of, with the names of their crates."""
    command = ["cargo", *arguments, "--locked", "--message-format=json-render-diagnostics"]
    messages = map(json.loads, subprocess.check_output(command, text=True).splitlines())
    artifacts = [message for message in messages if message["reason"] == "compiler-artifact"]
    # The name of a file has a hash of its profile, features and dependencies.
    return {file: artifact["target"]["name"] for artifact in artifacts for file in artifact["filenames"]}


def main() -> int:
    program, tests = build("build"), build("test", "--workspace", "--no-run")
    if again := sorted({name for file, name in program.items() if file not in tests}):
        print(f"FAILED: `cargo test --workspace` builds these crates again: {', '.join(again)}")
        print("Give program and tests the same profile, and the same features of each library.")
    return 1 if again else 0


if __name__ == "__main__":
    sys.exit(main())
