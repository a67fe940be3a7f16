"""Installs a variant of deploy/kubernetes as the README says, and stands in for the kubelet of its pods."""

import itertools
import json
import shutil
from dataclasses import dataclass
from pathlib import Path

from kubernetes_cluster import MACHINE, Cluster, Kubectl, Object, name_of
from processes import DEPLOY, run, wait_until
from readme import documented_commands

REPLICAS = 3
STATEFUL_SET = "statefulset/dibs"
HOST = "events.example.com"


@dataclass(frozen=True)
class Variant:
    name: str
    has_load_balancer: bool
    components: tuple[str, ...]
    is_backend: bool = False

    @property
    def folder(self) -> str:
        return "deploy/kubernetes/backend" if self.is_backend else "deploy/kubernetes"

    @property
    def has_tls(self) -> bool:
        return "tls" in self.components

    @property
    def is_aws(self) -> bool:
        return "eks" in self.components

    @property
    def customers_service(self) -> str:
        return "dibs-customers" if self.has_load_balancer else "dibs"


VARIANTS = [
    Variant("backend", has_load_balancer=False, components=(), is_backend=True),
    Variant("ingress", has_load_balancer=False, components=()),
    Variant("generic-tls", has_load_balancer=True, components=("tls",)),
    Variant("aws-tls", has_load_balancer=True, components=("tls", "eks")),
    Variant("aws-acm", has_load_balancer=True, components=("eks",)),
]


def create_certificate(folder: Path) -> None:
    """Writes tls.crt and tls.key."""
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "tls.key"]
    run("openssl", "req", "-x509", *key, "-subj", f"/CN={HOST}", "-out", "tls.crt", cwd=folder)


class Installation:
    """One variant in its own namespace, with its own copy of the manifests."""

    def __init__(self, cluster: Cluster, variant: Variant) -> None:
        self.variant = variant
        self.kubectl = Kubectl(cluster, variant.name)
        self.folder = cluster.folder / variant.name
        self.manifests = self.folder / variant.folder
        self.addresses = (f"10.1.0.{number}" for number in itertools.count(1))

    def follow_readme(self) -> None:
        create_files, create_backend = documented_commands("Kubernetes")
        create_nodes, store_certificate, label_namespace = documented_commands("Publish the event pages on Kubernetes")
        shutil.copytree(DEPLOY / "kubernetes", self.folder / "deploy/kubernetes")

        own_files = "openssl rand -hex 16 > ledger-password; openssl rand -hex 32 > jwt-secret\n"
        self.run_script(create_files + own_files + (create_backend if self.variant.is_backend else create_nodes))

        if self.variant.has_tls:
            create_certificate(self.folder)
            self.run_script(store_certificate)
        if self.variant.is_aws:
            self.run_script(label_namespace.replace(" default ", f" {self.kubectl.namespace} "))
        if self.variant.has_load_balancer:
            self.uncomment("- load-balancer.yaml")
            self.uncomment(f"components: [{', '.join(self.variant.components)}]")

    def run_script(self, script: str) -> None:
        run("bash", "-euc", script, cwd=self.folder, env=self.kubectl.env)

    def uncomment(self, line: str) -> None:
        file = self.manifests / "kustomization.yaml"
        text = file.read_text()
        assert f"#{line}\n" in text, f"{file.name} has no line #{line}"
        file.write_text(text.replace(f"#{line}\n", f"{line}\n"))

    def pod_template(self) -> Object:
        spec: Object = self.kubectl.get(STATEFUL_SET)["spec"]["template"]["spec"]
        return spec

    def customers_service(self) -> Object:
        return self.kubectl.get("service", self.variant.customers_service)

    def pods(self) -> list[Object]:
        """Returns the pods that are not terminating."""
        return [pod for pod in self.kubectl.get("pods")["items"] if "deletionTimestamp" not in pod["metadata"]]

    def report_status(self, pod: Object, *, passes_probe: bool, is_healthy_target: bool) -> None:
        """Does the work of the scheduler, the kubelet and the AWS controller for one pod."""
        name = name_of(pod)
        if "nodeName" not in pod["spec"]:
            self.kubectl.create("v1", "Binding", name, target={"name": MACHINE})

        conditions = {gate["conditionType"]: is_healthy_target for gate in pod["spec"].get("readinessGates", [])}
        conditions["ContainersReady"] = passes_probe
        conditions["Ready"] = all(conditions.values())
        address = pod["status"].get("podIP") or next(self.addresses)
        status = {
            "phase": "Running",
            "podIP": address,
            "podIPs": [{"ip": address}],
            "conditions": [{"type": kind, "status": str(value)} for kind, value in conditions.items()],
        }
        self.kubectl("patch", "pod", name, "--subresource=status", "--type=merge", "-p", json.dumps({"status": status}))

    def start_new_pods(self, *, is_healthy_target: bool) -> None:
        """Lets each new pod pass its readiness probe, until the controller creates no further pod."""
        while True:
            wait_until(self.settle_pods, "the controller has settled")
            pending = [pod for pod in self.pods() if pod["status"]["phase"] == "Pending"]
            if not pending:
                return
            for pod in pending:
                self.report_status(pod, passes_probe=True, is_healthy_target=is_healthy_target)

    def remove_terminating_pods(self) -> None:
        for pod in self.kubectl.get("pods")["items"]:
            if "deletionTimestamp" in pod["metadata"]:
                self.kubectl("delete", "pod", name_of(pod), "--force", "--ignore-not-found")

    def settle_pods(self) -> bool:
        """Runs a pass of the controller. Returns whether it has seen all current pods, and has replaced none."""
        self.remove_terminating_pods()
        pods = self.pods()

        # A change of the spec raises the generation, which the controller acknowledges after its next pass.
        limit = self.kubectl.get(STATEFUL_SET)["spec"]["revisionHistoryLimit"]
        self.kubectl("patch", STATEFUL_SET, "-p", json.dumps({"spec": {"revisionHistoryLimit": limit + 1}}))
        wait_until(self.is_generation_observed, "the controller sees the StatefulSet")

        seen_ready = self.kubectl.get(STATEFUL_SET)["status"].get("readyReplicas", 0)
        is_current = len(pods) == REPLICAS and seen_ready == sum(map(is_ready, pods))
        return is_current and uids_of(self.pods()) == uids_of(pods)

    def is_generation_observed(self) -> bool:
        nodes = self.kubectl.get(STATEFUL_SET)
        return bool(nodes["status"].get("observedGeneration") == nodes["metadata"]["generation"])

    def count_routable(self, service: str, *, serving: int, terminating: int = 0) -> int:
        """Waits until the EndpointSlices show this state of the pods. Returns how many of them get traffic."""
        conditions: list[Object] = []

        def count(condition: str) -> int:
            return sum(1 for endpoint in conditions if endpoint[condition])

        def is_current() -> bool:
            slices = self.kubectl.get("endpointslices", f"--selector=kubernetes.io/service-name={service}")["items"]
            conditions[:] = [endpoint["conditions"] for found in slices for endpoint in found["endpoints"] or []]
            is_complete = len(conditions) == REPLICAS
            return is_complete and count("serving") == serving and count("terminating") == terminating

        wait_until(is_current, f"{service} has {serving} serving and {terminating} terminating endpoints")
        return count("ready")


def uids_of(pods: list[Object]) -> set[str]:
    """A replaced pod keeps its name, but gets a new UID."""
    return {pod["metadata"]["uid"] for pod in pods}


def is_ready(pod: Object) -> bool:
    conditions = pod["status"].get("conditions", [])
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
