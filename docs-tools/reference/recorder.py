"""Starts servers, and records requests with their answers."""

import json
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPResponse
from pathlib import Path
from typing import Any

Json = Any

ADMIN_KEY = "example-admin-key-0123"
# Only ends a run that hangs.
TIMEOUT_SECONDS = 120
POLL_SECONDS = 0.02


class GenerationError(Exception):
    """The reference cannot be made. The message says what to change."""


@dataclass(frozen=True)
class Example:
    method: str
    target: str
    headers: dict[str, str]
    body: Json
    status: int
    reason: str
    media: str
    answer: Json


def run_dibs(binary: Path, *arguments: str | Path, stdin: str = "") -> str:
    # Variables of the caller would change settings, and appear in the help.
    result = subprocess.run(
        [binary, *arguments], input=stdin, env={}, capture_output=True, encoding="utf-8", check=False
    )
    if result.returncode:
        raise GenerationError(f"dibs {' '.join(map(str, arguments))} has failed: {result.stderr}")
    return result.stdout


def read_answer(response: HTTPResponse) -> Json:
    media = response.headers.get_content_type()
    if media == "text/event-stream":
        lines = []
        for line in response:
            lines.append(line.decode())
            if line.startswith(b"data:"):
                break
        return "".join(lines)
    content = response.read()
    if media.endswith("json"):
        return json.loads(content)
    return content.decode() if media.startswith("text/") else content


@dataclass
class Server:
    address: str
    kafka_address: str
    examples: list[Example]

    def send(self, method: str, target: str, body: Json = None, key: str = "") -> Example:
        headers = {"Idempotency-Key": key} if key else {}
        content = json.dumps(body) if isinstance(body, dict) else body
        if body is not None:
            headers["Content-Type"] = "application/json" if isinstance(body, dict) else "application/octet-stream"
        with closing(HTTPConnection(self.address, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request(method, target, content, {**headers, "Authorization": f"Bearer {ADMIN_KEY}"})
            response = connection.getresponse()
            media = response.headers.get_content_type()
            return Example(
                method, target, headers, body, response.status, response.reason, media, read_answer(response)
            )

    def send_until_served(self, method: str, target: str, body: Json = None, key: str = "", status: int = 0) -> Example:
        """Retries while the server is busy. Fails unless the answer is a success, or has the given status."""
        example = poll(lambda: self.send(method, target, body, key), lambda sent: sent.status not in (429, 503))
        is_expected = example.status == status if status else example.status < 300
        if not is_expected:
            raise GenerationError(f"{method} {target} answers {example.status} {example.answer}. Correct story.py.")
        return example

    def prepare(self, target: str, body: Json = None) -> Json:
        """Sends a POST that the reference does not show."""
        return self.send_until_served("POST", target, body).answer

    def record(self, method: str, target: str, body: Json = None, key: str = "", status: int = 0) -> Json:
        # The ledger, events and sagas catch up first, so the answer does not depend on their speed.
        self.prepare("/v1/clock/advance", {"seconds": 0})
        self.examples.append(self.send_until_served(method, target, body, key, status))
        return self.examples[-1].answer

    def wait_for(self, target: str, is_ready: Callable[[Json], object]) -> None:
        poll(lambda: self.send_until_served("GET", target), lambda sent: is_ready(sent.answer))


def poll(send: Callable[[], Example], is_ready: Callable[[Example], object]) -> Example:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not is_ready(example := send()):
        if time.monotonic() > deadline:
            raise GenerationError(f"{example.target} still answers {example.status} {example.answer}")
        time.sleep(POLL_SECONDS)
    return example


@contextmanager
def serve(binary: Path, folder: Path, examples: list[Example], *flags: str) -> Iterator[Server]:
    """Runs a server in `folder`. Its data directory has a relative path, because answers can name it."""
    command = [str(binary), "serve", "--test-clock", "--admin-key", ADMIN_KEY, *flags]
    command += ["--listen", "127.0.0.1:0", "--kafka-listen", "127.0.0.1:0"]
    log = folder / "server.log"
    with (
        log.open("w") as errors,
        subprocess.Popen(command, cwd=folder, env={}, stdout=subprocess.PIPE, stderr=errors, text=True) as process,
    ):
        try:
            assert process.stdout
            addresses = re.findall(r"://(\S+)", process.stdout.readline() + process.stdout.readline())
            if len(addresses) != 2:
                raise GenerationError(f"The server has not started: {log.read_text()}")
            server = Server(addresses[0], addresses[1], examples)
            server.send_until_served("GET", "/readyz")
            yield server
        finally:
            process.kill()
