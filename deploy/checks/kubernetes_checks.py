"""The checks of kubernetes.py. Each check builds on the pods that the previous one leaves."""

import http.client
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from kubernetes_cluster import name_of
from kubernetes_installation import REPLICAS, STATEFUL_SET, Installation, Variant, create_certificate, is_ready, uids_of
from kubernetes_node import Node
from processes import wait_until
from readme import documented_commands

# The longest stop of a node, after its delay.
DIBS_STOP_SECONDS = 20
AWS = "service.beta.kubernetes.io/aws-load-balancer-"
# The least time allowed for a failed health check to reach the whole load balancer.
PROPAGATION_SECONDS = 5


class Request(NamedTuple):
    scheme: str
    port: str | int
    path: str


def probe_request(node: Node, kind: str) -> Request:
    probe = node.container[kind]["httpGet"]
    return Request(probe["scheme"], probe["port"], probe["path"])


def customers_request(installation: Installation, path: str) -> Request:
    port = installation.customers_service()["spec"]["ports"][0]["targetPort"]
    return Request("https" if installation.variant.has_tls else "http", port, path)


def health_check_of(installation: Installation) -> Request:
    annotations = installation.customers_service()["metadata"]["annotations"]
    return Request(*(annotations[f"{AWS}healthcheck-{part}"] for part in ("protocol", "port", "path")))


def detection_seconds(installation: Installation) -> int:
    """Returns how long the health check of AWS can take to mark a pod unhealthy."""
    annotations = installation.customers_service()["metadata"]["annotations"]
    interval = int(annotations[f"{AWS}healthcheck-interval"])
    threshold = int(annotations[f"{AWS}healthcheck-unhealthy-threshold"])
    return interval * threshold


def stop_delay_seconds(node: Node) -> float:
    return int(node.read_variables().get("DIBS_STOP_DELAY_MS", "0")) / 1000


def manifests_pass_strict_validation_and_restricted_pod_security(installation: Installation) -> None:
    kubectl = installation.kubectl
    kubectl("create", "namespace", kubectl.namespace)
    levels = [f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")]
    kubectl("label", "namespace", kubectl.namespace, *levels)
    installation.follow_readme()

    kubectl("apply", f"--kustomize={installation.manifests}", "--validate=strict", "--warnings-as-errors")

    # For a workload, a violation of the level is only a warning, and only when its pods change.
    kubectl("set", "env", STATEFUL_SET, "RUST_LOG=info", "--dry-run=server", "--warnings-as-errors")


def three_pods_are_created(installation: Installation) -> None:
    installation.start_new_pods(is_healthy_target=True)
    pods = installation.pods()
    assert [is_ready(pod) for pod in pods] == [True] * REPLICAS, list(map(name_of, pods))
    assert installation.count_routable(installation.variant.customers_service, serving=REPLICAS) == REPLICAS


def unready_pods_stay_only_in_the_service_of_aws(installation: Installation) -> None:
    for pod in installation.pods():
        installation.report_status(pod, passes_probe=False, is_healthy_target=True)
    services = {"dibs", "dibs-staff", installation.variant.customers_service}
    routable = {service: installation.count_routable(service, serving=0) for service in services}
    for pod in installation.pods():
        installation.report_status(pod, passes_probe=True, is_healthy_target=True)

    expected = dict.fromkeys(services, 0)
    if installation.variant.is_aws:
        expected["dibs-customers"] = REPLICAS
    assert routable == expected, routable


def rollout_waits_for_each_new_target(installation: Installation) -> None:
    old_uids = uids_of(installation.pods())
    installation.kubectl("rollout", "restart", STATEFUL_SET)

    for replaced in range(1, REPLICAS + 1):
        installation.start_new_pods(is_healthy_target=False)
        pods = installation.pods()
        remaining = old_uids & uids_of(pods)
        assert len(remaining) == REPLICAS - replaced, f"{len(remaining)} old pods remain in step {replaced}"
        (waiting,) = [pod for pod in pods if not is_ready(pod)]
        installation.report_status(waiting, passes_probe=True, is_healthy_target=True)


def the_grace_period_covers_the_whole_stop(installation: Installation) -> None:
    node = Node(installation)
    pre_stop = node.container["lifecycle"]["preStop"]["sleep"]["seconds"]
    delay = stop_delay_seconds(node)
    grace_period = node.pod["terminationGracePeriodSeconds"]

    assert pre_stop + delay + DIBS_STOP_SECONDS < grace_period, f"{pre_stop=} s, {delay=} s, {grace_period=} s"


def the_stop_delay_outlasts_the_health_check(installation: Installation) -> None:
    """preStop does not count, because /readyz still returns 200 during it."""
    delay = stop_delay_seconds(Node(installation))
    detection = detection_seconds(installation)

    assert delay >= detection + PROPAGATION_SECONDS, f"{delay=} s, {detection=} s"


def a_stopping_dibs_fails_the_health_check_but_still_serves(installation: Installation) -> None:
    health_check = health_check_of(installation)
    event_page = customers_request(installation, "/e/summer")
    node = Node(installation)
    liveness = probe_request(node, "livenessProbe")

    with node.start() as process:
        node.create_campaign("summer")
        wait_until(lambda: node.request(*event_page) == http.HTTPStatus.OK, "dibs serves the event page")

        process.terminate()
        signalled_at = time.monotonic()
        wait_until(lambda: node.request(*health_check) != http.HTTPStatus.OK, "the health check fails")

        # Each request opens a new connection, as the load balancer does until it has removed the pod.
        removed_at = time.monotonic() + detection_seconds(installation) + PROPAGATION_SECONDS
        while time.monotonic() < removed_at:
            assert node.request(*health_check) == http.HTTPStatus.SERVICE_UNAVAILABLE, health_check
            assert node.request(*event_page) == http.HTTPStatus.OK, event_page
            assert node.request(*liveness) == http.HTTPStatus.OK, liveness
            time.sleep(0.5)

        deadline = signalled_at + stop_delay_seconds(node) + DIBS_STOP_SECONDS
        assert process.wait(deadline - time.monotonic()) == 0, f"dibs exits with {process.returncode}"


def dibs_answers_the_probes_and_the_health_check(installation: Installation) -> None:
    node = Node(installation)

    requests = [probe_request(node, kind) for kind in ("readinessProbe", "livenessProbe")]
    requests.append(customers_request(installation, "/readyz"))
    if installation.variant.is_aws:
        requests.append(health_check_of(installation))
        annotations = installation.customers_service()["metadata"]["annotations"]
        terminates_tls = f"{AWS}ssl-cert" in annotations
        assert terminates_tls != installation.variant.has_tls, "either the load balancer or the node terminates TLS"

    with node.start():
        for request in requests:
            assert node.request(*request) == http.HTTPStatus.OK, request


def dibs_serves_a_renewed_certificate_without_a_restart(installation: Installation) -> None:
    port = installation.customers_service()["spec"]["ports"][0]["targetPort"]
    certificate = installation.folder / "tls.crt"
    _, store_certificate, _ = documented_commands("Publish the event pages on Kubernetes")
    node = Node(installation)

    with node.start():
        assert node.served_certificate(port) == certificate.read_text()

        create_certificate(installation.folder)
        installation.kubectl("delete", "secret", "dibs-tls")
        installation.run_script(store_certificate)
        node.mount_secrets()
        wait_until(lambda: node.served_certificate(port) == certificate.read_text(), "dibs serves the new certificate")


def a_terminating_pod_stays_only_in_the_service_of_aws(installation: Installation) -> None:
    """Shows why publishNotReadyAddresses needs the stop delay."""
    installation.kubectl("delete", "pod", name_of(installation.pods()[0]), "--wait=false")

    routable = installation.count_routable(installation.variant.customers_service, serving=REPLICAS, terminating=1)
    assert routable == (REPLICAS if installation.variant.is_aws else REPLICAS - 1), routable


def each_node_keeps_its_own_volume(installation: Installation) -> None:
    def scale(replicas: int) -> None:
        installation.kubectl("scale", STATEFUL_SET, f"--replicas={replicas}")
        wait_until(lambda: len(installation.pods()) == replicas, f"{replicas} pods exist")

    installation.remove_terminating_pods()
    scale(REPLICAS)
    scale(0)

    claims = installation.kubectl.get("persistentvolumeclaims")["items"]
    assert list(map(name_of, claims)) == [f"data-dibs-{number}" for number in range(REPLICAS)], claims
    assert not any("deletionTimestamp" in claim["metadata"] for claim in claims), claims

    node = Node(installation)
    (mount,) = [mount for mount in node.container["volumeMounts"] if mount["name"] == "data"]
    assert node.read_variables()["DIBS_DATA"].startswith(f"{mount['mountPath']}/"), mount


def checks_of(variant: Variant) -> Iterator[Callable[[Installation], None]]:
    yield manifests_pass_strict_validation_and_restricted_pod_security
    yield the_grace_period_covers_the_whole_stop
    if not variant.is_backend:
        yield from event_page_checks_of(variant)
    yield each_node_keeps_its_own_volume


def event_page_checks_of(variant: Variant) -> Iterator[Callable[[Installation], None]]:
    yield three_pods_are_created
    yield unready_pods_stay_only_in_the_service_of_aws
    yield dibs_answers_the_probes_and_the_health_check
    if variant.has_tls:
        yield dibs_serves_a_renewed_certificate_without_a_restart
    if variant.is_aws:
        yield the_stop_delay_outlasts_the_health_check
        yield a_stopping_dibs_fails_the_health_check_but_still_serves
        yield rollout_waits_for_each_new_target
    yield a_terminating_pod_stays_only_in_the_service_of_aws
