"""A Kubernetes control plane on loopback: etcd, the API server and its controllers."""

import contextlib
import json
import os
import secrets
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from processes import TARGET, CheckError, free_ports, run, serve, wait_until

PROGRAMS = TARGET / "kubernetes/bin"

GATE = "target-health.elbv2.k8s.aws/dibs"
MACHINE = "machine"

# An object of the Kubernetes API, or a part of one.
Object = dict[str, Any]


@dataclass(frozen=True)
class Cluster:
    folder: Path
    url: str
    token: str


class Kubectl:
    """Runs kubectl in one namespace. It cannot reach the clusters of the user's own configuration."""

    def __init__(self, cluster: Cluster, namespace: str) -> None:
        self.namespace = namespace
        server = {"server": cluster.url, "certificate-authority": str(cluster.folder / "certs/apiserver.crt")}
        config = {
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"token": cluster.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": namespace}}],
            "current-context": "test",
        }
        self.config = cluster.folder / f"{namespace}.kubeconfig"
        self.config.write_text(json.dumps(config))
        self.env = {
            "PATH": f"{PROGRAMS}{os.pathsep}{os.environ['PATH']}",
            "HOME": str(cluster.folder),
            "KUBECONFIG": str(self.config),
        }

    def __call__(self, *arguments: str, stdin: str = "") -> str:
        return run(PROGRAMS / "kubectl", *arguments, stdin=stdin, env=self.env)

    def succeeds(self, *arguments: str) -> bool:
        try:
            self(*arguments)
        except CheckError:
            return False
        return True

    def get(self, *arguments: str) -> Object:
        found: Object = json.loads(self("get", *arguments, "--output=json"))
        return found

    def create(self, version: str, kind: str, name: str, **fields: object) -> None:
        manifest = {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}
        self("create", "--filename=-", stdin=json.dumps(manifest))


@contextlib.contextmanager
def start_cluster(folder: Path) -> Iterator[Cluster]:
    etcd_port, peer_port, api_port = free_ports(3)
    etcd_url = f"http://127.0.0.1:{etcd_port}"
    cluster = Cluster(folder, f"https://127.0.0.1:{api_port}", secrets.token_hex(16))
    kubectl = Kubectl(cluster, "default")
    (folder / "tokens.csv").write_text(f"{cluster.token},admin,1,system:masters\n")
    run("openssl", "genrsa", "-out", "accounts.key", "2048", cwd=folder)

    etcd = [
        f"--listen-client-urls={etcd_url}",
        f"--advertise-client-urls={etcd_url}",
        f"--listen-peer-urls=http://127.0.0.1:{peer_port}",
        "--unsafe-no-fsync",
    ]
    api_server = [
        f"--etcd-servers={etcd_url}",
        "--bind-address=127.0.0.1",
        "--advertise-address=127.0.0.1",
        f"--secure-port={api_port}",
        "--endpoint-reconciler-type=none",
        "--cert-dir=certs",
        "--token-auth-file=tokens.csv",
        "--authorization-mode=RBAC",
        "--service-account-key-file=accounts.key",
        "--service-account-signing-key-file=accounts.key",
        "--service-account-issuer=https://dibs.test",
        "--service-cluster-ip-range=10.96.0.0/24",
        "--feature-gates=MutatingAdmissionPolicy=true",
        "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
    ]
    controllers = [
        f"--kubeconfig={kubectl.config}",
        "--leader-elect=false",
        "--secure-port=0",
        "--controllers=statefulset,endpointslice,serviceaccount",
    ]

    with serve(folder, PROGRAMS / "etcd", etcd), serve(folder, PROGRAMS / "kube-apiserver", api_server):
        wait_until(lambda: kubectl.succeeds("get", "--raw=/readyz"), "the API server is ready")
        with serve(folder, PROGRAMS / "kube-controller-manager", controllers):
            kubectl.create("v1", "Node", MACHINE)
            install_gate_injector(kubectl)
            yield cluster


def install_gate_injector(kubectl: Kubectl) -> None:
    """Adds a readiness gate to new pods, in namespaces with the label that the AWS controller's webhook selects."""
    version = "admissionregistration.k8s.io/v1beta1"
    label = "elbv2.k8s.aws/pod-readiness-gate-inject"
    patch = f'[JSONPatch{{op: "add", path: "/spec/readinessGates", value: [{{"conditionType": "{GATE}"}}]}}]'
    new_pods = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}
    policy = {
        "matchConstraints": {"namespaceSelector": {"matchLabels": {label: "enabled"}}, "resourceRules": [new_pods]},
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}],
        "reinvocationPolicy": "Never",
    }
    kubectl.create(version, "MutatingAdmissionPolicy", "gate", spec=policy)
    kubectl.create(version, "MutatingAdmissionPolicyBinding", "gate", spec={"policyName": "gate"})

    # The API server loads a policy in the background.
    kubectl("label", "namespace", "default", f"{label}=enabled")
    dry_run = ["run", "probe", "--image=none", "--dry-run=server", "--output=json"]
    wait_until(lambda: kubectl.succeeds(*dry_run) and GATE in kubectl(*dry_run), "the policy is active")


def name_of(found: Object) -> str:
    return str(found["metadata"]["name"])
