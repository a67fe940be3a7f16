"""Prints recorded requests and answers, and reduces them to what is the same in every run."""

import json
import re
from collections.abc import Iterator

from recorder import Example, Json

MAX_ITEMS = 3
MAX_LINES = 6
MAX_TEXT = 160
WIDTH = 110
CUT = "…"
# Members whose values are compared too.
EXACT = {"verdict", "state", "type", "role", "stock", "rank"}
# Members whose presence or content depends on the speed or the state of the machine.
VOLATILE = {"issuance", "answers", "ledger", "reason", "crowd", "presses", "last_coupon", "tasks"}
# Every campaign has this long map.
LONG_MAP = "can_change"


def shorten(value: Json, member_name: str = "") -> Json:
    if member_name == LONG_MAP and isinstance(value, dict):
        return dict([*list(value.items())[:MAX_ITEMS], (CUT, CUT)])
    if isinstance(value, dict):
        return {name: shorten(member, name) for name, member in value.items()}
    if isinstance(value, list):
        return [*map(shorten, value[:MAX_ITEMS]), *([CUT] if len(value) > MAX_ITEMS else [])]
    if isinstance(value, str) and len(value) > MAX_TEXT:
        return value[: MAX_TEXT if " " in value else MAX_TEXT // 2] + CUT
    return value


def format_json(value: Json, indent: str = "") -> str:
    line = json.dumps(value, ensure_ascii=False)
    if len(indent + line) <= WIDTH or not isinstance(value, dict | list):
        return line
    inner = indent + "  "
    if isinstance(value, dict):
        items = [f"{inner}{format_json(name)}: {format_json(member, inner)}" for name, member in value.items()]
    else:
        items = [inner + format_json(item, inner) for item in value]
    return "\n".join([line[0], ",\n".join(items), indent + line[-1]])


def format_message(start: str, headers: dict[str, str], body: Json) -> str:
    lines = [start, *(f"{name}: {value}" for name, value in headers.items())]
    if isinstance(body, bytes):
        lines += ["", f"(a file of {len(body)} bytes)"]
    elif isinstance(body, str):
        text = body.splitlines()
        lines += ["", *text[:MAX_LINES], *([CUT] if len(text) > MAX_LINES else [])]
    elif body is not None:
        lines += ["", format_json(shorten(body))]
    return "\n".join(["```http", *lines, "```"])


def format_example(example: Example, shows_key: bool) -> str:
    answer = example.answer
    if example.target == "/v1/openapi.json":
        answer = {**answer, "paths": CUT, "components": CUT}
    headers = {**({"Authorization": "Bearer $KEY"} if shows_key else {}), **example.headers}
    request = format_message(f"{example.method} {example.target} HTTP/1.1", headers, example.body)
    response = format_message(f"HTTP/1.1 {example.status} {example.reason}", {"Content-Type": example.media}, answer)
    return f"{request}\n\n{response}"


def list_members(value: Json, path: str = "") -> Iterator[str]:
    if isinstance(value, dict):
        for name in value.keys() - VOLATILE:
            yield f"{path}.{name}"
            yield from list_members(value[name], f"{path}.{name}")
    elif isinstance(value, list):
        for item in value:
            if item != CUT:
                yield from list_members(item, f"{path}[]")
    elif path.rpartition(".")[2] in EXACT:
        yield f"{path} = {value}"
    else:
        yield f"{path}: {'number' if type(value) in (int, float) else type(value).__name__}"


def reduce_message(message: re.Match[str]) -> str:
    head, _, body = message[1].partition("\n\n")
    # A path can contain a code or an id. The heading above it has the route.
    head = re.sub(r"^([A-Z]+) /[^? ]*", r"\1 ", head)
    members = set(list_members(json.loads(body))) if head.endswith("json") else set()
    return "\n".join([head, *sorted(members)])


def reduce_to_shape(page: str) -> list[str]:
    """Returns the lines of a page, with the names and types of members in place of each example."""
    return re.sub(r"```http\n(.*?)\n```", reduce_message, page, flags=re.DOTALL).splitlines()
