"""Reads the recipes, and derives a winning claim for each of them."""

import json
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = dict[str, Any]


@dataclass(frozen=True)
class Recipe:
    name: str
    definition: Json
    claim: Json
    # Codes to import before the campaign is created, one per line. Empty if Dibs generates them.
    codes: str


def derive_facts(definition: Json) -> Json:
    """Returns facts that meet every condition, with a value for each fact that a limit counts."""
    facts: Json = {}
    for name, condition in definition.get("require", {}).items():
        match condition:
            case {"not": _}:
                pass  # A missing fact meets this condition.
            case {"min": value} | {"max": value} | [value, *_] | value:
                facts[name] = value
    periods = definition.get("rounds", {}).get("periods", {})
    other_keys = {"user", "round", "day", "week", "month", *periods, *definition.get("choices", {})}
    for limit in definition.get("limits", []):
        maximum = limit["max"]
        for key in limit["per"]:
            value = f"{key}-1"
            # A maximum that differs by value lists the values that can win.
            if isinstance(maximum, dict):
                listed, maximum = next(iter(maximum.items()))
                value = value if listed == "*" else listed
            if key not in other_keys:
                facts.setdefault(key, value)
    return facts


def derive_claim(definition: Json) -> Json:
    claim = {
        "user": "kim",
        "choice": {name: values[0] for name, values in definition.get("choices", {}).items()},
        "quantity": definition.get("max_quantity"),
        "facts": derive_facts(definition),
    }
    return {name: value for name, value in claim.items() if value}


def read_recipes() -> list[Recipe]:
    """Reads every JSON file in the folder that the variable RECIPES names."""
    recipes = []
    for file in sorted(Path(os.environ["RECIPES"]).glob("*.json")):
        definition = json.loads(file.read_text(encoding="utf-8"))
        count = definition["stock"] if definition.get("imported_codes") else 0
        codes = "".join(f"{file.stem}-{number:06}\n" for number in range(count))
        recipes.append(Recipe(file.stem, definition, derive_claim(definition), codes))
    assert recipes, f"{os.environ['RECIPES']} has no recipes"
    return recipes
