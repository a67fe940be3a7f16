"""Makes the pages about the HTTP API from the OpenAPI document and the recorded examples."""

import json
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from exchanges import format_example
from markup import anchor, code_list, page, prose, table
from recorder import Example, GenerationError, Json

TITLES = {"api-keys": "API keys", "events": "Refused events", "console": "Results and sessions"}
FIRST_TAGS = ["claims", "coupons", "campaigns"]
# A parameter of at least this many routes is described once.
SHARED_FROM = 10
BOUNDS = (("minimum", "maximum", ""), ("minLength", "maxLength", "Length: "), ("minItems", "maxItems", "Items: "))
INTRODUCTION = """\
Each route has a request and the response that a real server gave. `…` marks where a long list, map or string is cut.
`$KEY` stands for an API key. A running server shows its routes at `/console/reference`, and serves the OpenAPI document
at `/v1/openapi.json`. In a request body, `null` leaves an optional field unset, unless the field says otherwise.

See also [access](#access), [shared parameters](#shared-parameters), [problems](#problems) and [types](api-types.md)."""


@dataclass(frozen=True)
class Route:
    method: str
    path: str
    operation: Json

    @property
    def name(self) -> str:
        return f"{self.method} {self.path}"

    def matches(self, example: Example) -> bool:
        pattern = re.sub(r"\{\w+\}", "[^/]+", self.path)
        return example.method == self.method and bool(re.fullmatch(pattern, example.target.partition("?")[0]))


def type_name(schema: Json) -> str:
    return str(schema.get("$ref", "")).rpartition("/")[2]


def format_type(schema: Json) -> str:
    if name := type_name(schema):
        return f"[{name}](api-types.md#{anchor(name)})"
    if "oneOf" in schema:
        return " or ".join(map(format_type, schema["oneOf"]))
    kinds = schema.get("x-accepted-types") or schema.get("type", "any")
    words = {"string": "time" if schema.get("format") == "date-time" else "string"}
    if schema.get("items"):
        words["array"] = f"array of {format_type(schema['items'])}"
    if isinstance(values := schema.get("additionalProperties"), dict) and values:
        words["object"] = f"map of {format_type(values)}"
    return " or ".join(words.get(kind, kind) for kind in ([kinds] if isinstance(kinds, str) else kinds))


def describe(text: str, schema: Json) -> str:
    sentences = [prose(text), schema.get("x-null-meaning", "")]
    values = schema.get("enum") or schema.get("x-extensible-enum") or schema.get("items", {}).get("enum")
    if values:
        sentences.append(f"Values: {code_list(value for value in values if value is not None)}.")
    for low, high, label in BOUNDS:
        if high in schema:
            start = f"{schema[low]:,} to" if low in schema else "at most"
            sentences.append(f"{label or 'Range: '}{start} {schema[high]:,}.")
        elif schema.get(low):
            sentences.append(f"{label or 'Range: '}at least {schema[low]:,}.")
    if "default" in schema:
        sentences.append(f"Default: `{json.dumps(schema['default'])}`.")
    return " ".join(filter(None, sentences))


def member_rows(schema: Json, prefix: str = "") -> Iterator[list[str]]:
    required = schema.get("required", [])
    for name, member in sorted(schema.get("properties", {}).items(), key=lambda item: item[0] not in required):
        meaning = describe(member.get("description", ""), member)
        # Every optional field of a request can be `null`, and the introduction says so once.
        kind = format_type(member) if name in required else format_type(member).removesuffix(" or null")
        yield [f"`{prefix}{name}`", kind, "yes" if name in required else "", meaning]
        yield from member_rows(member, f"{prefix}{name}.")
        yield from member_rows(member.get("items", {}), f"{prefix}{name}[].")


def format_members(schema: Json) -> str:
    rows = [] if "oneOf" in schema else member_rows(schema)
    return table(["field", "type", "required", "meaning"], rows) or f"Type: {format_type(schema)}."


def format_parameters(parameters: list[Json]) -> str:
    rows = []
    for parameter in parameters:
        schema = parameter["schema"]
        required = "yes" if parameter.get("required") else ""
        meaning = describe(parameter.get("description", ""), schema)
        rows.append([f"`{parameter['name']}`", parameter["in"], format_type(schema), required, meaning])
    return table(["parameter", "in", "type", "required", "meaning"], rows)


def format_access(security: list[Json]) -> str:
    roles = code_list(role for scheme in security for role in scheme.get("api_key", []))
    if any("user_token" in scheme for scheme in security):
        return f"the [user](api.md#access), or the roles {roles}"
    return roles or "everybody, without a key"


def read_problems(response: Json) -> dict[str, str]:
    """Returns the meaning of each problem type in the description of a response."""
    types = response["content"]["application/problem+json"]["schema"]["x-problem-types"]
    names = "|".join(urn.rpartition(":")[2] for urn in types)
    parts = re.split(f"`({names})`: ", response["description"])
    return dict(zip(parts[1::2], map(prose, parts[2::2]), strict=True))


class ApiPages:
    def __init__(self, examples: list[Example]) -> None:
        self.examples = examples
        self.document = next(example.answer for example in examples if example.target == "/v1/openapi.json")
        self.components = self.document["components"]
        paths = self.document["paths"].items()
        self.routes = [Route(method.upper(), path, item[method]) for path, item in paths for method in item]
        uses = Counter(json.dumps(item) for route in self.routes for item in route.operation["parameters"])
        frequent = [json.loads(parameter) for parameter, count in uses.items() if count >= SHARED_FROM]
        self.shared_parameters = [parameter for parameter in frequent if parameter["in"] != "path"]
        # A type that only one route uses stands with that route.
        references = Counter(re.findall(r'"#/components/schemas/(\w+)"', json.dumps(self.document)))
        parts = [route.operation.get("requestBody", {}) for route in self.routes]
        parts += [response for route in self.routes for response in route.operation["responses"].values()]
        names = {type_name(media.get("schema", {})) for part in parts for media in part.get("content", {}).values()}
        self.own_types = {name for name in names if references[name] == 1}

    def format_content(self, label: str, part: Json) -> Iterator[str]:
        text = prose(part.get("description", "")).removeprefix("The response.")
        for name, header in part.get("headers", {}).items():
            text += f" Header `{name}`: {prose(header['description'])}"
        kinds = []
        tables = []
        for media, content in part.get("content", {}).items():
            schema = content.get("schema", {})
            if type_name(schema) in self.own_types:
                schema = self.components["schemas"][type_name(schema)]
                tables.append(format_members(schema))
            else:
                kinds.append(f"{format_type(schema)}." if media == "application/json" else f"`{media}`.")
            kinds.append(prose(schema.get("description", "")))
        yield " ".join(filter(None, [f"**{label}:**", *kinds, text.strip()]))
        yield from tables

    def list_problems(self, route: Route) -> Iterator[tuple[str, dict[str, str]]]:
        for status, response in route.operation["responses"].items():
            if name := type_name(response):
                yield status, read_problems(self.components["responses"][name])

    def format_route(self, route: Route) -> Iterator[str]:
        operation = route.operation
        yield f"## `{route.name}`"
        yield prose(operation["summary"])
        yield prose(operation.get("description", ""))
        yield f"**Access:** {format_access(operation['security'])}."
        for example in filter(route.matches, self.examples):
            yield format_example(example, shows_key=bool(operation["security"]))
        yield format_parameters([item for item in operation["parameters"] if item not in self.shared_parameters])
        if shared := [item["name"] for item in operation["parameters"] if item in self.shared_parameters]:
            yield f"**[Shared parameters](api.md#shared-parameters):** {code_list(shared)}."
        if body := operation.get("requestBody"):
            yield from self.format_content("Body" if body.get("required") else "Optional body", body)
        for status, response in operation["responses"].items():
            if "$ref" not in response:
                yield from self.format_content(f"Response {status}", response)
        if problems := [f"{status} {code_list(names)}" for status, names in self.list_problems(route)]:
            yield f"**[Problems](api.md#problems):** {'; '.join(problems)}."

    def format_shared(self) -> Iterator[str]:
        schemes = self.components["securitySchemes"]
        yield "## Access"
        yield "Send an API key or the token of a user as `Authorization: Bearer …`."
        yield f"**Roles.** {prose(schemes['api_key']['description'])}"
        yield f"**Users.** {prose(schemes['user_token']['description'])}"
        yield "## Shared parameters"
        yield "Each route names those that it accepts."
        yield format_parameters(self.shared_parameters)
        yield "## Problems"
        yield prose(self.document["info"]["description"])
        yield "The body is a [Problem](api-types.md#problem). Its `type` is `urn:dibs:problem:` and one of these names."
        found = [item for route in self.routes for item in self.list_problems(route)]
        rows = {(status, f"`{name}`", text) for status, problems in found for name, text in problems.items()}
        yield table(["status", "name", "meaning"], sorted(rows))

    def format_types(self) -> Iterator[str]:
        yield "The [routes](api.md) share these types. A *time* is a string in the format of RFC 3339."
        for name, schema in self.components["schemas"].items():
            if name not in self.own_types:
                yield from (f"## {name}", describe(schema.get("description", ""), schema), format_members(schema))

    def render(self) -> dict[str, str]:
        successes = [example for example in self.examples if example.status < 300]
        if missing := [route.name for route in self.routes if not any(map(route.matches, successes))]:
            raise GenerationError(f"Add an example to docs-tools/reference/story.py for: {', '.join(missing)}")
        pages = {"api-types.md": page("HTTP API: Types", *self.format_types())}
        index = []
        for tag in dict.fromkeys([*FIRST_TAGS, *sorted(route.operation["tags"][0] for route in self.routes)]):
            title = TITLES.get(tag, tag.replace("-", " ").capitalize())
            file = f"api-{tag.removeprefix('api-')}.md"
            routes = [route for route in self.routes if route.operation["tags"][0] == tag]
            rows = [[f"[`{r.name}`]({file}#{anchor(r.name)})", prose(r.operation["summary"])] for r in routes]
            index += [f"## {title}", table(["route", "purpose"], rows)]
            blocks = [block for route in routes for block in self.format_route(route)]
            pages[file] = page(f"HTTP API: {title}", f"[List of routes](api.md#{anchor(title)})", *blocks)
        return {**pages, "api.md": page("HTTP API reference", INTRODUCTION, *index, *self.format_shared())}
