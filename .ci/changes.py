"""Finds the stages that check a change, for `.ci/run --changed`."""

from fnmatch import fnmatch

from passes import git

RUST = "format clippy tests"
# Crates, and the stages that they need in addition to those of all Rust code.
CRATES = {
    "model decide sim cases": "crash docs reference fresh-seeds fuzz",
    "log": "crash broker-crash crash-long disk-full power-cut fresh-seeds fuzz",
    "flow presses health": "demo crash databases failover crash-long stall cluster-faults fresh-seeds",
    "coupon keys audit beacon": "demo docs console examples",
    "ledger sql conformance": "databases crash ledger-faults relay-faults",
    "relay": "databases docs examples whole-shop relay-faults",
    "reconcile backup dead-letters trace outbound setting-file": "databases docs",
    "takeover clock": "databases crash ledger-faults fresh-seeds",
    "erasure": "databases docs cluster-erasure",
    "api calendar definition http routes": (
        "docs reference console event-page openapi openapi-all-cases java examples gateway"
    ),
    "console sheets": "console event-page packages pictures",
    "rush": "demo docs gateway",
    "broker certificate": "broker-crash kafka-client broker-crash-long kafka-clients fresh-seeds fuzz",
    "client cluster": "databases failover database-failover database-faults mariadb-faults"
    " cluster-faults cluster-migration client-failover truncation replicas apache-kafka",
    "saga": "docs whole-shop kafka-clients fresh-seeds",
    "server dibs": "reference databases java crash docs failover cluster-migration deploy containers packages",
    "server dibs client sql outbound dead-letters reconcile": "whole-shop",
    # The formats that old and new nodes share.
    "model decide ledger cluster": "upgrade mariadb-upgrade",
    # The code that generated cases check.
    "model decide cases sim log broker flow ledger coupon audit saga backup takeover erasure sheets routes server"
    " dibs": "all-cases",
}
# Patterns of other paths, and their stages. Every pattern that matches counts.
PATHS = {
    "*.md docs/*": "repository docs site",
    # Rust code reads these files.
    "docs/events.md docs/failure-model.md docs/reference/api.md": "page-tests",
    "docs/saga*.md docs/tutorial.md docs/first-coupon.md": "page-tests",
    "docs/reference/health.md": "page-tests",
    "docs/cluster.md docs/relay.md docs/database-log*.md docs/disaster-recovery*.md": "databases",
    "docs/disaster-recovery.md": "containers",
    "docs/first-coupon.md": "deploy",
    "docs/events/*": "tests reference",
    "docs-tools/site/* browser-tests/site/*": "site",
    ".ci/last-release": "upgrade mariadb-upgrade upgrade-guides",
    "interop/upgrade.md CHANGELOG.md": "upgrade-guides",
    "docs/reference/* docs-tools/reference/*": "reference",
    "README.md .ci/tests/* .github/*": "self-test",
    "Cargo.lock deny.toml": f"{RUST} licences databases advisories macos",
    "deploy/*": "tests alerts gateway event-page deploy containers kubernetes packages",
    "examples/*": "tests examples",
    "examples/whole-shop/*": "format clippy whole-shop",
    "clients/*": "tests java examples",
    "fuzz/*": "fuzz",
    "browser-tests/console/*": "console event-page pictures site",
    "browser-tests/event-page/*": "event-page",
    "docs-tools/commands/*": "docs",
    "interop/openapi/*": "openapi openapi-all-cases",
    "docs-tools/pictures/*": "pictures",
}


def changed_files(base: str) -> list[str]:
    """Returns the files that differ from the merge base with `base`, including uncommitted and new ones."""
    changed = git("diff", "--name-only", "--no-renames", "-z", "--merge-base", base, "--")
    new = git("ls-files", "-z", "--others", "--exclude-standard")
    return (changed + new).decode().split("\0")[:-1]


def crate_of(path: str) -> str | None:
    """Returns the name of the crate that has a file."""
    match path.split("/"):
        case ["crates", ("server" | "dibs") as crate, *_] | ["crates", _, crate, *_]:
            return crate
        case _:
            return None


def stages_for(path: str) -> set[str] | None:
    """Returns the stages that check a file. `None` if no rule matches, so that it needs the whole gate."""
    found = [stages for patterns, stages in PATHS.items() if any(fnmatch(path, each) for each in patterns.split())]
    for crates, stages in CRATES.items():
        if crate_of(path) in crates.split():
            found += [RUST, stages]
    if not found:
        return None
    selected = {"lint", *" ".join(found).split()}
    # The rule of a folder selects the Rust tests for its code, and not for its README.
    return selected - set(RUST.split()) if path.endswith(".md") else selected
