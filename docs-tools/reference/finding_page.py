"""Makes the page of hazards from `x-hazards` of the OpenAPI document."""

from collections.abc import Mapping, Sequence

from markup import page, prose, table

INTRODUCTION = """\
A hazard is a setup that usually costs money or data. Dibs rejects it, unless
[`accept`](../operations.md#accept-a-hazard) names it."""
SCOPES = {
    "server": "They stop a start.",
    "campaign": "They reject the write that introduces them. A plan lists them as mistakes, with the field `hazard`.",
}


def render_row(hazard: Mapping[str, str]) -> list[str]:
    return [f"`{hazard['name']}`", prose(hazard["problem"]), prose(hazard["fix"])]


def render_hazards(hazards: Sequence[Mapping[str, str]]) -> str:
    blocks = [INTRODUCTION]
    for scope, effect in SCOPES.items():
        rows = [render_row(hazard) for hazard in hazards if hazard["scope"] == scope]
        blocks += [f"## Hazards of a {scope}", effect, table(["name", "problem", "fix"], rows)]
    return page("Hazards", *blocks)
