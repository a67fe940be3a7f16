"""The stages of `.ci/run`, in the order in which they start.

Every cargo command of the gate names the program or the whole workspace. Another selection would build the
dependencies again.
"""

import os
import sys
from dataclasses import replace
from pathlib import Path

from runner import Stage, main

MINUTE = 60
DEBUG = '"$CARGO_TARGET_DIR/debug/dibs"'
RELEASE = '"$CARGO_TARGET_DIR/release/dibs"'
LAST_RELEASE = '"$CARGO_TARGET_DIR/last-release/dibs"'
# These JVMs end before the optimising compiler pays off.
SHORT_JVM = "JAVA_TOOL_OPTIONS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC'"
# Go compiles its standard library for a shop that serves a few requests.
SHORT_GO = "GOGC=400 GOFLAGS=\"${GOFLAGS:-} '-gcflags=all=-N -l -dwarf=false'\""
DATABASES = ("postgresql", "mariadb")
CLUSTER = ("java", "maven", "postgresql")
BROWSER = ("chromium-headless-shell", "korean-fonts", "npm", "decoders", "libreoffice")
EXAMPLES = ("java", "maven", "npm", "go", "curl", "mariadb", "nginx")
CLIENTS = ("java", "maven", "npm", "go", "c++", "kcat", "postgresql")
# Podman's network, the commands of deploy/README.md, and the programs in the stand-in images.
CONTAINERS = ("aardvark-dns", "iproute2", "iptables", "curl", "openssl", "haproxy", "promtool", *CLUSTER)


def xtask(arguments: str) -> str:
    return f'"$CARGO_TARGET_DIR/debug/xtask" {arguments}'


def experiment(name: str, arguments: str, minutes: int, *packages: str, is_gate: bool = False) -> Stage:
    """A fault experiment of xtask with the debug build."""
    needs = ("programs", "system", *(("kafka-jars",) if "java" in packages else ()))
    return Stage(name, xtask(f"{arguments} --binary {DEBUG}"), minutes * MINUTE, is_gate, needs, packages)


def upgrade(name: str, arguments: str, database: str) -> Stage:
    """A rolling upgrade from the last release, under load."""
    stage = experiment(name, f"{arguments} --quick --upgrade-from {LAST_RELEASE}", 15, database)
    return replace(stage, needs=(*stage.needs, "last-release"))


def debug_suite(name: str, command: str, minutes: int, *packages: str, is_background: bool = False) -> Stage:
    """A suite of the gate."""
    needs = ("programs", "system")
    return Stage(name, f"DIBS={DEBUG} {command}", minutes * MINUTE, True, needs, packages, is_background)


def release_suite(name: str, command: str, minutes: int, *packages: str) -> Stage:
    return Stage(name, f"DIBS={RELEASE} {command}", minutes * MINUTE, False, ("release", "system"), packages)


STAGES = (
    # Downloads and linters run beside the build.
    Stage("system", ".ci/install system $PACKAGES", 15 * MINUTE, is_background=True),
    Stage(
        "linters",
        ".ci/install linters",
        15 * MINUTE,
        needs=("system",),
        packages=("npm",),
        is_background=True,
    ),
    Stage(
        "kafka-jars",
        f"{SHORT_JVM} interop/apache-kafka download",
        15 * MINUTE,
        needs=("system",),
        packages=("java", "maven"),
        is_background=True,
    ),
    Stage(
        "mysql",
        f"{SHORT_JVM} interop/database download",
        15 * MINUTE,
        # Maven does not lock its repository, so one download follows the other.
        needs=("system", "kafka-jars"),
        packages=("maven", "unzip", "libaio"),
        is_background=True,
    ),
    Stage("cargo-deny", ".ci/install cargo-deny", 15 * MINUTE, needs=("linters",), is_background=True),
    Stage("licences", ".ci/licences", 10 * MINUTE, True, ("cargo-deny",), is_background=True),
    Stage("lint", ".ci/lint.py && interop/table --check", 5 * MINUTE, True, ("linters",), is_background=True),
    Stage(
        "self-test",
        '"$CARGO_TARGET_DIR/linters/python/bin/pytest" -q -rfEs -p no:cacheprovider .ci/tests',
        10 * MINUTE,
        is_gate=True,
        needs=("linters",),
        packages=("jq",),
        is_background=True,
    ),
    Stage(
        "alerts",
        "promtool test rules deploy/monitoring/*_test.yml",
        5 * MINUTE,
        is_gate=True,
        needs=("system",),
        packages=("promtool",),
        is_background=True,
    ),
    Stage("site", "browser-tests/site/run", 15 * MINUTE, True, ("system",), BROWSER, is_background=True),
    Stage("format", "cargo fmt --all --check", 5 * MINUTE, is_gate=True),
    # The first command of the README. A shell of macOS allows so few open files.
    Stage("demo", "ulimit -Sn 256; cargo run --locked -- demo", 30 * MINUTE, is_gate=True),
    Stage("build", ".ci/one_build.py", 30 * MINUTE),
    # What experiments and suites need.
    Stage("programs", "cargo build --workspace --locked --bins", 30 * MINUTE),
    Stage("tests", "cargo test --workspace --locked --no-fail-fast", 40 * MINUTE, True, ("build",)),
    Stage("repository", "cargo test --workspace --locked --test repository", 30 * MINUTE, part_of="tests"),
    # The tests that compare a page of the manual with the program.
    Stage(
        "page-tests",
        "cargo test --workspace --locked --test api -- the_docs arrivals sagas::accounts sagas::books sagas::outages"
        " sagas::queues sagas::starts sagas::wins",
        30 * MINUTE,
        part_of="tests",
    ),
    debug_suite("reference", "docs-tools/reference/generate.py --check", 10),
    # Its 2,000 TLS handshakes time out if other stages have the processors.
    experiment("gateway", "gateway", 10, "nginx", is_gate=True),
    # Most of the next stages keep only one processor busy. Stages that call Maven must not overlap.
    debug_suite("console", "INTEROP_LIMIT=2700 browser-tests/console/run", 50, *BROWSER, is_background=True),
    debug_suite(
        "docs",
        "docs-tools/commands/run",
        15,
        "jq",
        "curl",
        "sqlite3",
        "promtool",
        "iproute2",
        *DATABASES,
        is_background=True,
    ),
    replace(
        debug_suite("whole-shop", "examples/whole-shop/check", 20, "postgresql"),
        needs=("programs", "system", "mysql"),
    ),
    debug_suite("kafka-client", f"{SHORT_JVM} interop/run java spring-intake", 15, "java", "maven"),
    Stage(
        "databases",
        "INTEROP_LIMIT=1800 interop/ledger --locked --no-fail-fast",
        35 * MINUTE,
        is_gate=True,
        needs=("system", "mysql"),
        packages=(*DATABASES, "pgbouncer"),
    ),
    # Clippy uses the time in which the next stages wait. It locks the target folder, so they must not call cargo.
    Stage(
        "clippy",
        "cargo clippy --workspace --all-targets --test servers --locked -- -D warnings",
        40 * MINUTE,
        is_gate=True,
        is_background=True,
    ),
    debug_suite(
        "event-page",
        "INTEROP_LIMIT=1800 browser-tests/event-page/run",
        35,
        *BROWSER,
        "nginx",
        "haproxy",
        "postgresql",
        is_background=True,
    ),
    debug_suite("java", f"{SHORT_JVM} clients/java/check", 20, "java", "maven", *DATABASES),
    debug_suite("examples", f"{SHORT_JVM} {SHORT_GO} examples/check", 40, *EXAMPLES, is_background=True),
    debug_suite("openapi", "interop/run openapi", 20),
    experiment("crash", "crash --rounds 10", 10, is_gate=True),
    experiment("broker-crash", "kill-broker --rounds 3", 10, is_gate=True),
    experiment("database-failover", "failover database --quick", 10, "postgresql", is_gate=True),
    Stage(
        "failover",
        "KAFKA_TIER=1 " + xtask(f"failover nodes --quick --only 'partition leader' --binary {DEBUG}"),
        15 * MINUTE,
        is_gate=True,
        needs=("programs", "system", "kafka-jars"),
        packages=CLUSTER,
    ),
    # The gate ends here.
    Stage("advisories", ".ci/advisories", 15 * MINUTE, needs=("cargo-deny",)),
    Stage("macos", ".ci/install macos && .ci/macos", 30 * MINUTE),
    Stage("all-cases", "CASES=full cargo test --workspace --locked --no-fail-fast", 60 * MINUTE, needs=("build",)),
    Stage("fresh-seeds", ".ci/fresh_seeds.py", 120 * MINUTE, needs=("build",)),
    Stage(
        "openapi-all-cases",
        f"CASES=full DIBS={DEBUG} interop/run openapi",
        20 * MINUTE,
        needs=("programs",),
    ),
    experiment("crash-long", "crash --rounds 30", 25),
    experiment("broker-crash-long", "kill-broker --rounds 15", 25),
    experiment("stall", "stall", 10),
    experiment("disk-full", "disk-full", 10, "e2fsprogs"),
    experiment("power-cut", "power-cut --rounds 5", 25, "e2fsprogs"),
    experiment("ledger-faults", "ledger-faults", 25, "e2fsprogs", *DATABASES),
    experiment("relay-faults", "relay-faults --rounds 20", 25, "postgresql"),
    experiment("cluster-faults", "failover nodes", 120, "e2fsprogs", "iproute2", *CLUSTER),
    experiment("database-faults", "failover database", 30, "postgresql"),
    experiment("mariadb-faults", "failover database --kind mariadb", 30, "mariadb"),
    Stage("last-release", ".ci/last-release", 30 * MINUTE),
    upgrade("upgrade", "failover database", "postgresql"),
    upgrade("mariadb-upgrade", "failover database --kind mariadb", "mariadb"),
    Stage(
        "upgrade-guides",
        f"DIBS={DEBUG} docs-tools/commands/run interop/upgrade.md",
        10 * MINUTE,
        needs=("programs", "system", "last-release"),
        packages=("jq", "curl", "mariadb"),
    ),
    experiment("cluster-migration", "failover migration", 25, *CLUSTER),
    experiment("cluster-erasure", "failover erasure", 25, *CLUSTER),
    Stage("client-failover", xtask("failover client"), 25 * MINUTE, needs=("programs", "kafka-jars")),
    Stage("truncation", xtask("failover truncation"), 15 * MINUTE, needs=("programs", "kafka-jars")),
    Stage(
        "replicas",
        f"KAFKA_TIER=1 DIBS={DEBUG} interop/replicas",
        10 * MINUTE,
        needs=("programs", "system", "kafka-jars"),
        packages=CLUSTER,
    ),
    Stage("release", "cargo build --locked --release --bin dibs", 60 * MINUTE),
    release_suite("pictures", "docs-tools/pictures/run", 20, *BROWSER),
    release_suite("deploy", "deploy/check", 25),
    Stage(
        "containers",
        f".ci/install containers && DIBS={RELEASE} deploy/checks/containers.py",
        30 * MINUTE,
        needs=("release", "system", "kafka-jars"),
        packages=CONTAINERS,
    ),
    Stage(
        "kubernetes",
        f".ci/install kubernetes && DIBS={DEBUG} deploy/checks/kubernetes.py",
        15 * MINUTE,
        needs=("programs", "system"),
        packages=("openssl",),
    ),
    release_suite("packages", "deploy/package-check", 25, "npm", "iproute2"),
    release_suite("kafka-clients", "interop/run", 60, *CLIENTS),
    release_suite("apache-kafka", "interop/conformance", 40, *CLIENTS),
    Stage("fuzz", "fuzz/run", 40 * MINUTE, needs=("system",), packages=("c++",)),
)

if __name__ == "__main__":
    sys.exit(main(STAGES, Path(os.environ["CARGO_TARGET_DIR"], "ci")))
