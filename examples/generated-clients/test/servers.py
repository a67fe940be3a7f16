"""The servers that the generated clients call. Both listen on loopback."""

import json
import os
import select
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

ADMIN_KEY = "0123456789abcdef"
PATIENCE_SECONDS = 120

NEW_PROBLEM = {"type": "urn:dibs:problem:from_the_future", "title": "From the future", "new_member": [1]}
NEW_WIN = {
    "verdict": "won",
    "campaign": "new-member",
    "user": "kim",
    "rank": 1,
    "state": "won",
    "code": "GIFT-1",
    "claim": {"partition": 0, "offset": 1, "timestamp": "2026-07-01T12:00:00.123Z", "new_member": 1},
    "receipt": "receipt",
    "new_member": {"nested": True},
}
# Status and body of the answer to a claim, by campaign. The document lists 409 for a claim, but not 402.
NEW_ANSWERS = {
    "new-member": (201, NEW_WIN),
    "new-problem": (409, {**NEW_PROBLEM, "status": 409}),
    "new-status": (402, {**NEW_PROBLEM, "status": 402}),
}


@contextmanager
def serve_dibs() -> Iterator[str]:
    """Starts an empty Dibs, and yields its URL. Each recipe needs its own, because a test clock never goes back."""
    with tempfile.TemporaryDirectory(prefix="dibs-recipe-") as data, tempfile.TemporaryFile("w+") as log:
        command = [os.environ["DIBS"], "serve", "--test-clock", "--data", data, "--listen", "127.0.0.1:0"]
        environment = {**os.environ, "DIBS_ADMIN_KEY": ADMIN_KEY}
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True, env=environment) as server:
            try:
                assert server.stdout
                has_output = select.select([server.stdout], [], [], PATIENCE_SECONDS)[0]
                line = server.stdout.readline() if has_output else ""
                if not line:
                    log.seek(0)
                    raise RuntimeError(f"Dibs did not start: {log.read()}")
                yield line.split()[-1]
            finally:
                server.kill()


class NewerDibs(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        status, answer = NEW_ANSWERS[self.path.removeprefix("/v1/campaigns/").removesuffix("/claims")]
        body = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json" if status < 400 else "application/problem+json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *arguments: object) -> None:
        """Keeps requests out of the test's output."""


@contextmanager
def serve_newer_dibs() -> Iterator[str]:
    """Starts a mock whose answers the OpenAPI document does not know, and yields its URL."""
    with HTTPServer(("127.0.0.1", 0), NewerDibs) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
