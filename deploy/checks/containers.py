#!/usr/bin/env python3
"""Builds deploy/Dockerfile and runs the Compose setups with Podman, by the commands of deploy/README.md.

`.ci/run containers` installs what it needs. It runs only as root. `DIBS` names the program for the image.
The base images are stand-ins (stand_in_images.py). Docker's engine, BuildKit and cargo do not run.
The last line is `N passed, N failed, N skipped`.
"""

import argparse
import http.client
import json
import os
import re
import signal
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from compose_setup import Readme, Setup, copy_repository
from container_engine import can_create_namespaces, run_in_namespaces, start_engine
from customers import Crowd, Page, Win
from processes import DEPLOY, DIBS, TARGET, CheckError, run, wait_until
from stand_in_images import make_images

ROOT = DEPLOY.parent
KAFKA_JARS = Path(os.environ.get("INTEROP_CACHE", TARGET / "interop")).resolve() / "kafka-tools-jars"

# The largest page of `GET /v1/campaigns/{id}/coupons`.
STOCK = 1000
PAGES = 16
USERS_PER_PAGE = 100
WINS_BEFORE_KILL = 200

Check = Callable[[Setup], None]


def expect(condition: object, failure: str) -> None:
    if not condition:
        raise CheckError(failure)


def get(host: str, port: int, path: str, headers: dict[str, str] | None = None) -> str:
    with closing(http.client.HTTPConnection(host, port, timeout=30)) as connection:
        connection.request("GET", path, headers=headers or {})
        response = connection.getresponse()
        body = response.read().decode()
    expect(response.status == 200, f"GET {path} gets {response.status}: {body}")
    return body


def get_as_admin(setup: Setup, path: str) -> str:
    key = (setup.deploy / ".env").read_text().partition("DIBS_ADMIN_KEY=")[2].split()[0]
    return get("127.0.0.1", 8080, path, {"Authorization": f"Bearer {key}"})


def wait_for_haproxy(setup: Setup, node: str, state: str) -> None:
    """Waits until HAProxy sees both ports of a node as UP, or both as not UP."""
    address = setup.inspect("haproxy").address
    proxies = ("customers", "repeatable")
    is_up = int(state == "UP")
    series = [f'haproxy_server_status{{proxy="{proxy}",server="{node}",state="UP"}} {is_up}' for proxy in proxies]

    def has_state() -> bool:
        metrics = get(address, 8405, "/metrics?scope=server")
        return all(line in metrics for line in series)

    wait_until(has_state, f"HAProxy sees {node} as {state}")


def wait_until_healthy(setup: Setup, node: str) -> None:
    wait_until(lambda: setup.inspect(node).health == "healthy", f"the health check of {node} passes")


def wait_until_both_nodes_take_customers(setup: Setup, campaign: str) -> None:
    """The other node learns of a change from the log."""

    def is_open() -> bool:
        shown = (setup.dibs(node, "campaign", "show", campaign, "--json") for node in setup.nodes)
        return all(json.loads(text).get("customers_claim") for text in shown)

    wait_until(is_open, f"all nodes let customers claim in {campaign}")


# Checks


def the_documented_command_starts_it(setup: Setup) -> None:
    readme = Readme(setup.deploy)
    file = setup.files[0]
    option = "" if file == "compose.yaml" else f"-f {file} "
    readme.follow(readme.find_line(f"docker compose {option}up"))


def the_health_check_passes(setup: Setup) -> None:
    for node in setup.nodes:
        wait_until_healthy(setup, node)


def the_documented_call_creates_a_campaign(setup: Setup) -> None:
    wait_until(lambda: get("127.0.0.1", 8080, "/readyz"), "port 8080 is ready")
    readme = Readme(setup.deploy)
    response = readme.follow(readme.find_block("curl "))
    expect('"id":"summer"' in response, f"the response is {response}")


def a_win_survives_down_and_up(setup: Setup) -> None:
    win = json.loads(setup.dibs("dibs", "claim", "summer", "kim", "--json"))
    setup.compose("down")
    setup.compose("up", "--wait")
    kept = json.loads(get_as_admin(setup, "/v1/campaigns/summer/claims/kim"))
    expect(kept["code"] == win["code"], f"{win} has become {kept}")


def the_documented_commands_add_tls_for_customers(setup: Setup) -> None:
    readme = Readme(setup.deploy)
    commands = readme.find_block("-f compose.customers.yaml")
    # The page shows them for one cluster, and says that they work for both.
    readme.follow(commands.replace("compose.database.yaml", setup.files[0]))
    for node in setup.nodes:
        wait_for_haproxy(setup, node, "UP")


def the_health_check_passes_with_tls(setup: Setup) -> None:
    for node in setup.nodes:
        wait_until_healthy(setup, node)
        # It exits with an error if it calls the node not ready.
        setup.dibs(node, "status")


def only_a_customer_with_a_jwt_wins(setup: Setup) -> None:
    setup.dibs("dibs1", "campaign", "change", "summer", "--customers-claim")
    wait_until_both_nodes_take_customers(setup, "summer")

    page = Page(setup.deploy / "secrets")
    expect(page.claim("summer", "kim"), "kim has not won")
    status, body = page.post_claim("summer", user=None)
    expect(status == 401, f"a claim without a JWT gets {status}: {body!r}")


def haproxy_is_not_root(setup: Setup) -> None:
    users = setup.inspect("haproxy").user_ids()
    expect(users and 0 not in users, f"HAProxy runs as {users}")


def the_log_advises_neither_chown_nor_chmod(setup: Setup) -> None:
    """The image has no shell, and Compose mounts the secrets read-only."""
    for node in setup.nodes:
        log = setup.inspect(node).log()
        expect(log, f"{node} has logged nothing")
        advice = re.findall(r"(?m)^.*\b(?:chown|chmod)\b.*$", log)
        expect(not advice, "\n".join(advice))


def kill_under_claims(setup: Setup, campaign: str) -> list[Win]:
    """Kills dibs1 while a crowd claims. Returns the wins that the customers were told."""
    pid = setup.inspect("dibs1").pid
    crowd = Crowd(campaign, WINS_BEFORE_KILL)
    pages = [Page(setup.deploy / "secrets") for _ in range(PAGES)]

    with ThreadPoolExecutor(PAGES) as threads:
        tasks = []
        for number, page in enumerate(pages):
            users = [f"user-{number}-{index}" for index in range(USERS_PER_PAGE)]
            tasks.append(threads.submit(crowd.claim_all, page, users))

        if crowd.has_first_wins.wait(120):
            # Compose is slow, and the stock could be gone before its signal arrives.
            os.kill(pid, signal.SIGSTOP)
            wins_at_kill = len(crowd.wins)
            setup.compose("kill", "dibs1")
            expect(wins_at_kill < STOCK, "the campaign was sold out before the kill")
        for task in tasks:
            task.result()

    expect(any(page.failed_connections for page in pages), "the kill has interrupted no claim")
    return crowd.wins


def a_killed_node_loses_no_win(setup: Setup) -> None:
    setup.dibs("dibs2", "campaign", "create", "rush", "--stock", str(STOCK), "--customers-claim")
    wait_until_both_nodes_take_customers(setup, "rush")

    wins = kill_under_claims(setup, "rush")
    ranks = sorted(win.rank for win in wins)
    expect(ranks == list(range(1, STOCK + 1)), f"{len(wins)} winners have {len(set(ranks))} of {STOCK} ranks")

    coupons = json.loads(get_as_admin(setup, f"/v1/campaigns/rush/coupons?limit={STOCK}"))["coupons"]
    stored = {Win(coupon["user"], coupon["rank"], coupon["code"]) for coupon in coupons}
    expect(stored == set(wins), f"the responses and the log differ in {stored ^ set(wins)}")


def the_audit_passes(setup: Setup) -> None:
    def audit() -> dict[str, int]:
        result: dict[str, int] = json.loads(setup.dibs("dibs2", "audit", "--json"))
        return result

    wait_until(lambda: audit()["not_yet_issued"] == 0, "the ledger has all coupons")
    result = audit()
    expect(result["exact"] and result["rows"] > STOCK, f"the audit reports {result}")


def haproxy_uses_the_node_again_at_a_new_address(setup: Setup) -> None:
    def count_new_addresses() -> int:
        return setup.inspect("haproxy").log().count("/dibs1 changed its IP")

    wait_for_haproxy(setup, "dibs1", "DOWN")
    before = count_new_addresses()
    # Podman gives a container another address at each start.
    setup.compose("start", "dibs1")
    wait_for_haproxy(setup, "dibs1", "UP")
    expect(count_new_addresses() > before, "dibs1 has kept its address, so this check proves too little")

    setup.compose("stop", "dibs2")
    expect(Page(setup.deploy / "secrets").claim("summer", "lee"), "lee has not won")
    get_as_admin(setup, "/v1/campaigns/summer/claims/lee")


def the_export_writes_to_a_new_volume(setup: Setup) -> None:
    page = (ROOT / "docs/disaster-recovery.md").read_text()
    arguments = re.findall(r"(?m)^ *dibs (migrate --export .* /saved/log)$", page)[0]
    arguments = re.sub(r"'mysql://\S+'", "postgres://dibs@postgres/dibs", arguments)
    setup.compose("run", "--rm", "-T", "--volume", "saved:/saved", "dibs1", *arguments.split())

    (volume,) = run("podman", "volume", "ls", "--filter", "name=saved", "--format", "{{.Mountpoint}}").split()
    expect(any(Path(volume, "log").iterdir()), "the export is empty")

    # Podman gives a new volume to the container's user. Docker gives it to the owner of the image's folder.
    folder = Path(run("podman", "image", "mount", "dibs").strip(), "saved")
    expect(folder.is_dir() and folder.stat().st_uid == 65532, "the image has no folder /saved of its user")


def prometheus_reads_the_nodes_and_haproxy(setup: Setup) -> None:
    def count_targets() -> int:
        return len(json.loads(get("127.0.0.1", 9090, "/api/v1/query?query=up==1"))["data"]["result"])

    wait_until(lambda: count_targets() == len(setup.nodes) + 1, "all targets are up")


# Each check builds on the ones before it.
START = (the_documented_command_starts_it, the_health_check_passes, the_documented_call_creates_a_campaign)
CUSTOMERS = (
    the_documented_commands_add_tls_for_customers,
    the_health_check_passes_with_tls,
    only_a_customer_with_a_jwt_wins,
    haproxy_is_not_root,
    a_killed_node_loses_no_win,
    the_audit_passes,
    haproxy_uses_the_node_again_at_a_new_address,
)
CHECKS: dict[str, Sequence[Check]] = {
    "compose.yaml": (*START, a_win_survives_down_and_up),
    "compose.database.yaml": (*START, *CUSTOMERS, the_export_writes_to_a_new_volume),
    "compose.cluster.yaml": (*START, prometheus_reads_the_nodes_and_haproxy, *CUSTOMERS),
}


def run_checks(setup: Setup, checks: Sequence[Check]) -> Counter[str]:
    """Runs checks until one fails, and then removes the containers."""
    counts: Counter[str] = Counter()
    for check in checks:
        name = f"{setup.files[0]}: {check.__name__.replace('_', ' ')}"
        if counts["failed"]:
            counts["skipped"] += 1
            print(f"== {name}: not run after a failure")
            continue

        start = time.monotonic()
        try:
            check(setup)
        except Exception as error:  # A check that cannot finish has failed. The other setups still run.
            counts["failed"] += 1
            print(setup.compose("logs", "--tail", "20"))
            print(f"{type(error).__name__}: {error}\n== {name}: FAILED")
        else:
            counts["passed"] += 1
            print(f"== {name}: ok, {time.monotonic() - start:.1f} s")

    setup.compose("down", "--volumes", "--timeout", "0")
    return counts


def check_setups(work: Path, files: Sequence[str]) -> Counter[str]:
    deploy = work / "source/deploy"
    copy_repository(ROOT, deploy.parent)
    readme = Readme(deploy)
    readme.follow(readme.find_block("secrets/dibs-secret"))

    counts: Counter[str] = Counter()
    with start_engine(work, TARGET / "containers"):
        make_images(deploy, DIBS, KAFKA_JARS)
        for file in files:
            if file == "compose.yaml":
                setup = Setup(deploy, (file,), ("dibs",))
            else:
                setup = Setup(deploy, (file, "compose.customers.yaml"), ("dibs1", "dibs2"))
            counts += run_checks(setup, (*CHECKS[file], the_log_advises_neither_chown_nor_chmod))
    return counts


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=CHECKS, help="run one setup")
    # Set for the second process, which runs in the namespaces.
    parser.add_argument("--work", type=Path, help=argparse.SUPPRESS)
    arguments = parser.parse_args()

    if arguments.work:
        counts = check_setups(arguments.work, [arguments.only] if arguments.only else list(CHECKS))
        print(f"{counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped")
        return int(counts["failed"] > 0)

    if not can_create_namespaces():
        print("SKIPPED: containers need root, with the right to create namespaces\n0 passed, 0 failed, 1 skipped")
        return 0

    os.environ["PATH"] += ":/usr/sbin:/sbin"
    # The containers have other users, who must be able to read the secrets.
    os.umask(0o022)
    with tempfile.TemporaryDirectory() as work:
        return run_in_namespaces("-u", "-B", __file__, *sys.argv[1:], "--work", work)


if __name__ == "__main__":
    sys.exit(main())
