"""Tests the generated TypeScript client. `examples/check generated-clients` generates it, and runs this file."""

import json
import os
import subprocess
import unittest
from pathlib import Path

from recipes import Recipe, read_recipes
from servers import ADMIN_KEY, NEW_PROBLEM, PATIENCE_SECONDS, serve_dibs, serve_newer_dibs

HERE = Path(__file__).resolve().parent


def render_recipe(recipe: Recipe) -> str:
    """Returns the calls of a recipe with literal bodies. `satisfies` also refuses fields that the type lacks."""
    id = json.dumps(recipe.definition["id"])
    return f"""
  {json.dumps(recipe.name)}: {{
    id: {id},
    codes: {json.dumps(recipe.codes)},
    choice: {json.dumps(recipe.claim["choice"]) if "choice" in recipe.claim else "undefined"},
    units: {recipe.claim.get("quantity", 1)},
    create: () => dibs.POST('/v1/campaigns', {{
      body: {json.dumps(recipe.definition)} satisfies Schemas['CreateCampaign'],
    }}),
    claim: () => dibs.POST('/v1/campaigns/{{id}}/claims', {{
      params: {{ path: {{ id: {id} }} }},
      body: {json.dumps(recipe.claim)} satisfies Schemas['ClaimRequest'],
    }}),
  }},"""


def render_program(recipes: list[Recipe]) -> str:
    return f"""import {{ dibs, walk, type Recipe, type Schemas }} from './walk.js';

const recipes: Record<string, Recipe> = {{{"".join(map(render_recipe, recipes))}
}};
await walk(recipes[process.argv[2]]);
"""


def run(*command: str, url: str = "") -> str:
    environment = {**os.environ, "DIBS_URL": url, "DIBS_ADMIN_KEY": ADMIN_KEY}
    result = subprocess.run(
        command, cwd=HERE, env=environment, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout.strip()


def claim_from_newer_dibs(campaign: str) -> str:
    with serve_newer_dibs() as url:
        return run("node", "claim.js", campaign, url=url)


class TypeScriptClient(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        (HERE / "recipes.ts").write_text(render_program(read_recipes()))
        run("../node_modules/.bin/tsc", "--strict", "--project", ".")

    def test_every_recipe_gives_a_coupon(self) -> None:
        for recipe in read_recipes():
            with self.subTest(recipe.name), serve_dibs() as url:
                run("node", "recipes.js", recipe.name, url=url)

    def test_a_win_with_a_new_member_is_parsed(self) -> None:
        self.assertEqual(claim_from_newer_dibs("new-member"), "GIFT-1")

    def test_a_new_problem_type_is_parsed(self) -> None:
        self.assertEqual(claim_from_newer_dibs("new-problem"), f"409 {NEW_PROBLEM['type']}")

    def test_a_problem_with_a_new_status_is_parsed(self) -> None:
        self.assertEqual(claim_from_newer_dibs("new-status"), f"402 {NEW_PROBLEM['type']}")


if __name__ == "__main__":
    unittest.main()
