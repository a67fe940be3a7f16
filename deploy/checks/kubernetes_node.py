"""Runs a real Dibs process with the variables and Secrets of a pod."""

import base64
import contextlib
import http.client
import json
import re
import ssl
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from kubernetes_cluster import Object
from kubernetes_installation import (
    Installation,
)
from processes import DEPLOY, DIBS, TIMEOUT_SECONDS, free_ports, serve, wait_until


def mount_secret(folder: Path, secret: Object) -> None:
    """Writes the files as the kubelet does: they are links into `..data`, which an update replaces atomically."""
    folder.mkdir(parents=True, exist_ok=True)
    version = Path(tempfile.mkdtemp(prefix="..", dir=folder))
    for name, content in secret["data"].items():
        (version / name).write_bytes(base64.b64decode(content))
        if not (folder / name).is_symlink():
            (folder / name).symlink_to(f"..data/{name}")
    (folder / "..new").symlink_to(version.name)
    (folder / "..new").replace(folder / "..data")


class Node:
    """The container of a pod. Its paths are below a folder, and its ports are free ports on loopback."""

    def __init__(self, installation: Installation) -> None:
        self.kubectl = installation.kubectl
        self.root = Path(tempfile.mkdtemp(dir=installation.folder))
        self.pod = installation.pod_template()
        (self.container,) = self.pod["containers"]
        self.port_numbers = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        self.local_ports = dict(zip(self.port_numbers.values(), free_ports(len(self.port_numbers)), strict=True))

    def mount_secrets(self) -> None:
        secrets = {volume["name"]: volume["secret"] for volume in self.pod["volumes"] if "secret" in volume}
        for mount in self.container["volumeMounts"]:
            assert "subPath" not in mount, "the kubelet does not update a subPath"
            if source := secrets.get(mount["name"]):
                folder = self.root / mount["mountPath"].lstrip("/")
                mount_secret(folder, self.kubectl.get("secret", source["secretName"]))

    def read_variables(self) -> dict[str, str]:
        """Returns the variables of the image, the ConfigMap and the container."""
        image = re.findall(r"(?m)^ENV (.*)", (DEPLOY / "Dockerfile").read_text())
        variables = dict(re.findall(r"(DIBS_\w+)=(\S+)", " ".join(image)))
        for source in self.container["envFrom"]:
            variables |= self.kubectl.get("configmap", source["configMapRef"]["name"])["data"]
        for variable in self.container["env"]:
            if "value" in variable:
                variables[variable["name"]] = variable["value"]
            else:
                reference = variable["valueFrom"]["secretKeyRef"]
                encoded = self.kubectl.get("secret", reference["name"])["data"][reference["key"]]
                variables[variable["name"]] = base64.b64decode(encoded).decode()
        return variables

    def localize(self, value: str) -> str:
        if value.startswith("/"):
            return f"{self.root}{value}"
        if value.startswith("0.0.0.0:"):
            return f"127.0.0.1:{self.local_ports[int(value.removeprefix('0.0.0.0:'))]}"
        return value

    @contextlib.contextmanager
    def start(self) -> Iterator[subprocess.Popen[bytes]]:
        self.mount_secrets()
        variables = {name: self.localize(value) for name, value in self.read_variables().items()}
        # The embedded log takes the place of the database. deploy/check runs these settings on PostgreSQL.
        del variables["DIBS_LOG"]
        del variables["DIBS_LEDGER_PASSWORD_FILE"]
        # That setting spares a staff port on loopback, so a request would not reveal it.
        assert "DIBS_TLS_CERT" not in variables, "in a pod, DIBS_TLS_CERT also switches the staff port to HTTPS"

        with serve(self.root, DIBS, ["serve"], env=variables) as process:

            def is_node_ready() -> bool:
                assert process.poll() is None, "dibs has exited"
                with contextlib.suppress(OSError, http.client.HTTPException):
                    return self.request("http", "http", "/readyz") == http.HTTPStatus.OK
                return False

            wait_until(is_node_ready, "dibs is ready")
            yield process

    def create_campaign(self, campaign: str) -> None:
        headers = {"Authorization": f"Bearer {self.read_variables()['DIBS_ADMIN_KEY']}"}
        connection = http.client.HTTPConnection("127.0.0.1", self.local_port("http"), timeout=TIMEOUT_SECONDS)
        with contextlib.closing(connection):
            connection.request("POST", "/v1/campaigns", json.dumps({"id": campaign, "stock": 10}), headers)
            response = connection.getresponse()
            assert response.status == http.HTTPStatus.CREATED, response.read()

    def local_port(self, port: str | int) -> int:
        """Takes the name or the number of a container port."""
        return self.local_ports[self.port_numbers.get(port) or int(port)]

    def request(self, scheme: str, port: str | int, path: str) -> int:
        """Returns the status of a GET. Like the kubelet, it sends no server name and accepts any certificate."""
        connection = http.client.HTTPConnection("127.0.0.1", self.local_port(port), timeout=TIMEOUT_SECONDS)
        if scheme.lower() == "https":
            context = ssl.create_default_context()
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
            # A health checker may not have TLS 1.3.
            context.maximum_version = ssl.TLSVersion.TLSv1_2
            connection = http.client.HTTPSConnection(
                connection.host, connection.port, timeout=TIMEOUT_SECONDS, context=context
            )
        with contextlib.closing(connection):
            connection.request("GET", path)
            return connection.getresponse().status

    def served_certificate(self, port: str | int) -> str:
        return ssl.get_server_certificate(("127.0.0.1", self.local_port(port)), timeout=TIMEOUT_SECONDS)
