"""Makes the page of findings from `x-findings` of the OpenAPI document."""

from collections.abc import Mapping, Sequence

from markup import page, prose, table

INTRODUCTION = """\
This page lists everything that Dibs can find wrong. [Operations](../operations.md#check-the-server) says where findings
appear, and what their severities mean.

A write or a start that introduces a finding marked *rejected* fails. So does one with a *hazard*, unless
[`accept`](../operations.md#accept-a-hazard) names it. A draft can have both until you publish it."""
SCOPES = {
    "server": ("The server", "They have no `subject`, and appear in the checks of every campaign."),
    "campaign": ("A campaign", "Their `subject` is the campaign's id."),
    "plan": ("A campaign's definition", "A dry run has them too, in `plan.mistakes`."),
}
MARKS = {"passes": "", "acceptable": ", hazard", "rejected": ", rejected"}


def render_row(finding: Mapping[str, str]) -> list[str]:
    severity = finding["severity"] + MARKS[finding["on_write"]]
    return [f"`{finding['name']}`", severity, prose(finding["problem"]), prose(finding["fix"].replace("{id}", "ID"))]


def render_findings(findings: Sequence[Mapping[str, str]]) -> str:
    blocks = [INTRODUCTION]
    for scope, (title, lead) in SCOPES.items():
        rows = [render_row(finding) for finding in findings if finding["scope"] == scope]
        blocks += [f"## {title}", lead, table(["kind", "severity", "what is wrong", "what to do"], rows)]
    return page("Findings", *blocks)
