"""Tests the generated Python client. `examples/check generated-clients` generates it, and runs this file."""

import io
import json
import unittest
from datetime import datetime
from typing import Any

from dibs_client import AuthenticatedClient
from dibs_client.api.campaigns import create_campaign, draw, show_campaign
from dibs_client.api.claims import claim, confirm, show_claim
from dibs_client.api.coupons import redeem
from dibs_client.api.operations import advance_clock
from dibs_client.models import (
    AdvanceClock,
    Campaign,
    ClaimRequest,
    Confirm,
    CreateCampaign,
    DrawSeed,
    ImportedCodes,
    MovedClock,
    Redeem,
    Waiting,
    Win,
)
from dibs_client.types import File, Response
from recipes import Json, Recipe, read_recipes
from servers import ADMIN_KEY, NEW_PROBLEM, serve_dibs, serve_newer_dibs


def expect[Model](model: type[Model], response: Response[Any]) -> Model:
    assert isinstance(response.parsed, model), f"expected {model.__name__}, got {response.content.decode()}"
    return response.parsed


def claim_from_newer_dibs(campaign: str) -> Response[Any]:
    with serve_newer_dibs() as url, AuthenticatedClient(url, token=ADMIN_KEY) as dibs:
        return claim.sync_detailed(campaign, client=dibs, body=ClaimRequest(user="kim"))


class PythonClient(unittest.TestCase):
    def assert_model_holds(self, model: CreateCampaign | ClaimRequest, fields: Json) -> None:
        """Fails if a field has no attribute or loses its value. `from_dict` accepts unknown fields silently."""
        sent = model.to_dict()
        for name, value in fields.items():
            attribute = getattr(model, name)
            if isinstance(attribute, datetime):
                self.assertEqual(attribute, datetime.fromisoformat(value))
            else:
                self.assertEqual(sent[name], value)

    def walk(self, dibs: AuthenticatedClient, recipe: Recipe) -> None:
        definition = CreateCampaign.from_dict(recipe.definition)
        request = ClaimRequest.from_dict(recipe.claim)
        self.assert_model_holds(definition, recipe.definition)
        self.assert_model_holds(request, recipe.claim)
        id = definition.id

        if recipe.codes:
            # If the generator skips this endpoint, only the recipes that need it fail.
            from dibs_client.api.campaigns import import_codes

            codes = File(io.BytesIO(recipe.codes.encode()))
            expect(ImportedCodes, import_codes.sync_detailed(id, client=dibs, body=codes))
        campaign = expect(Campaign, create_campaign.sync_detailed(client=dibs, body=definition))
        if campaign.state == "scheduled":
            expect(MovedClock, advance_clock.sync_detailed(client=dibs, body=AdvanceClock(to=campaign.opens_at)))

        answer = claim.sync_detailed(id, client=dibs, body=request)
        if definition.draw_seconds:
            entry = expect(Waiting, answer)
            assert entry.draw
            expect(MovedClock, advance_clock.sync_detailed(client=dibs, body=AdvanceClock(to=entry.draw.seed_at)))
            expect(Campaign, draw.sync_detailed(id, client=dibs, body=DrawSeed(seed="0123456789abcdef")))
            answer = show_claim.sync_detailed(id, request.user, client=dibs)
        win = expect(Win, answer)
        if definition.hold_seconds:
            self.assertEqual(win.state, "held")
            win = expect(
                Win, confirm.sync_detailed(id, request.user, client=dibs, body=Confirm(rank=win.rank, order="A-1"))
            )
        self.assertEqual(win.state, "won")
        self.assertEqual(win.to_dict().get("choice"), recipe.claim.get("choice"))

        if win.valid_from:
            expect(MovedClock, advance_clock.sync_detailed(client=dibs, body=AdvanceClock(to=win.valid_from)))
        assert win.code
        coupon = expect(Win, redeem.sync_detailed(win.code, client=dibs, body=Redeem(by="till 7")))
        self.assertEqual(coupon.state, "redeemed")
        campaign = expect(Campaign, show_campaign.sync_detailed(id, client=dibs))
        units = request.quantity or 1
        self.assertEqual((campaign.won, campaign.remaining), (units, definition.stock - units))

    def test_every_recipe_gives_a_coupon(self) -> None:
        for recipe in read_recipes():
            with self.subTest(recipe.name), serve_dibs() as url, AuthenticatedClient(url, token=ADMIN_KEY) as dibs:
                self.walk(dibs, recipe)

    def test_a_win_with_a_new_member_is_parsed(self) -> None:
        self.assertEqual(expect(Win, claim_from_newer_dibs("new-member")).code, "GIFT-1")

    def test_a_new_problem_type_is_parsed(self) -> None:
        problem = claim_from_newer_dibs("new-problem").parsed
        assert problem
        self.assertEqual((problem.status, problem.type_), (409, NEW_PROBLEM["type"]))

    def test_a_problem_with_a_new_status_keeps_its_body(self) -> None:
        response = claim_from_newer_dibs("new-status")
        self.assertEqual((response.status_code, json.loads(response.content)["type"]), (402, NEW_PROBLEM["type"]))


if __name__ == "__main__":
    unittest.main()
