"""Makes the pages about commands, flags and variables from `--help`."""

import re
import textwrap
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from markup import anchor, code_list, page, prose, table
from recorder import GenerationError, run_dibs
from variables import OTHER_VARIABLES

# An option of at least this many commands is described once.
SHARED_FROM = 8
# Title and commands of each page. `operations` gets all other commands.
GROUPS = {
    "server": ("Server", ["serve", "status", "broker"]),
    "campaigns": ("Campaigns and coupons", ["campaign", "claim", "coupon", "receipt"]),
    "operations": ("Operations", []),
    "kafka": ("Kafka tools", ["topic", "produce", "consume", "group", "dead-letter", "perf"]),
}


@dataclass(frozen=True)
class Option:
    syntax: str
    meaning: str
    default: str
    variable: str

    @property
    def name(self) -> str:
        return re.sub(r"^-\w, ", "", self.syntax).split()[0].rstrip(".")


@dataclass
class Command:
    words: tuple[str, ...]
    about: list[str]
    usage: str
    examples: str
    sections: dict[str, list[Option]] = field(default_factory=dict)

    @property
    def name(self) -> str:
        return " ".join(["dibs", *self.words])

    @property
    def group(self) -> str:
        return next((group for group, (_, names) in GROUPS.items() if self.words[0] in names), "operations")

    @property
    def link(self) -> str:
        return f"[`{self.name}`](commands-{self.group}.md#{anchor(self.name)})"

    @property
    def options(self) -> list[Option]:
        return [option for section in self.sections.values() for option in section]


def parse_option(entry: str) -> Option:
    syntax, *lines = re.split(r"\s{2,}", entry.strip())
    note = r" ?\[(default|env|possible values|alias|aliases): ((?:[^\[\]]|\[[^\]]*\])*)\]"
    text = " ".join(lines)
    notes = dict(re.findall(note, text))
    text = re.sub(r"\.? Possible values: - (\S+):", r". `\1`:", re.sub(note, "", text))
    meaning = prose(re.sub(r"\.? - (\S+):", r". `\1`:", text))
    for name, label in (("possible values", "Values"), ("alias", "Alias"), ("aliases", "Aliases")):
        if name in notes:
            meaning += f" {label}: {code_list(notes[name].split(', '))}."
    if syntax == "-h, --help":
        meaning = "Print help."
    return Option(syntax, meaning, notes.get("default", ""), notes.get("env", "").rstrip("="))


def read_commands(binary: Path, words: tuple[str, ...] = ()) -> Iterator[Command]:
    """Returns a command, and then all commands below it."""
    about, _, rest = run_dibs(binary, *words, "--help").partition("\nUsage: ")
    rest, _, examples = rest.partition("\n\nExamples:\n")
    usage, *sections = re.split(r"\n\n(?=\S)", rest)
    usage = re.sub(r"(?m)^ *\S+", "dibs", usage)
    command = Command(words, about.strip().split("\n\n"), usage, textwrap.dedent(examples).strip())
    for section in sections:
        # The title of a part.
        if section.isupper():
            continue
        heading, separator, entries = section.partition(":\n")
        if not separator:
            raise GenerationError(f"The help of {command.name} has an unknown section. Extend command_pages.py.")
        command.sections[heading] = [parse_option(entry) for entry in re.split(r"\n(?= {2}\S| {6}--)", entries)]
    lists = [heading for heading in command.sections if heading.lower().endswith("commands")]
    children = [child for heading in lists for child in command.sections.pop(heading)]
    yield command
    for child in children:
        if child.name != "help":
            yield from read_commands(binary, (*words, child.name))


def format_options(options: Iterable[Option]) -> str:
    rows = [
        [f"`{item.syntax}`", item.meaning, prose(item.default).removesuffix("."), code_list(item.variable.split())]
        for item in options
    ]
    return table(["argument", "meaning", "default", "variable"], rows)


def format_command(command: Command, shared: list[Option], everywhere: list[Option]) -> Iterator[str]:
    yield f"## `{command.name}`"
    yield from map(prose, command.about)
    yield f"```text\n{command.usage}\n```"
    yield f"```console\n{command.examples}\n```"
    sections = dict(command.sections)
    plain = sections.pop("Arguments", []) + sections.pop("Options", [])
    for heading, options in {"": plain, **sections}.items():
        if own := [option for option in options if option not in shared]:
            yield heading and f"### {heading}"
            yield format_options(own)
    if names := [option.name for option in command.options if option in shared and option not in everywhere]:
        yield f"[Shared options](commands.md#shared-options): {code_list(names)}."


def format_variables(commands: list[Command], shared: list[Option]) -> Iterator[str]:
    places: dict[tuple[str, str], list[str]] = defaultdict(list)
    for command in commands:
        for option in command.options:
            if option.variable:
                place = "[shared option](#shared-options)" if option in shared else command.link
                places[option.variable, option.name].append(place)
    yield "## Variables"
    yield (
        "A flag overrides its variable. An empty variable counts as not set. Dibs rejects an empty variable if the\n"
        "default would weaken security or use another place for the data.\n"
        "Each secret can come [from a variable or a file](configuration.md#secrets-from-variables-and-files)."
    )
    rows = [[f"`{name}`", f"`{flag}`", ", ".join(dict.fromkeys(links))] for (name, flag), links in places.items()]
    yield table(["variable", "flag", "described at"], sorted(rows))
    yield "### Variables without a flag"
    yield table(["variable", "meaning"], [[code_list(names.split()), text] for names, text in OTHER_VARIABLES.items()])
    yield "Each `OTEL_EXPORTER_OTLP_…` also exists as `OTEL_EXPORTER_OTLP_TRACES_…`, which overrides it."


def render_commands(binary: Path) -> dict[str, str]:
    root, *commands = read_commands(binary)
    uses = Counter(option for command in commands for option in command.options)
    shared = [option for option, count in uses.items() if count >= SHARED_FROM and option.name.startswith("-")]
    pages = {}
    index = [
        "Every command as `--help` describes it, with [shared options](#shared-options) and [variables](#variables)."
    ]
    index += map(prose, root.about[1:])
    for group, (title, _) in GROUPS.items():
        members = [command for command in commands if command.group == group]
        index += [f"## {title}", table(["command", "purpose"], [[item.link, prose(item.about[0])] for item in members])]
        blocks = [block for command in members for block in format_command(command, shared, root.options)]
        back = f"[List of commands](commands.md#{anchor(title)})"
        pages[f"commands-{group}.md"] = page(f"Commands: {title}", back, *blocks)
    index += ["## Shared options", "Every command has these options. Only `dibs` itself has `--version`."]
    index += [format_options(root.options), "A command has the following options if its section names them."]
    index += [format_options(option for option in shared if option not in root.options)]
    return {**pages, "commands.md": page("Command reference", *index, *format_variables(commands, shared))}
