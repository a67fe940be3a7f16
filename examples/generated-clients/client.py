"""Runs a small event with a client that is generated from the OpenAPI document."""

import os

from dibs_client import AuthenticatedClient
from dibs_client.api.campaigns import create_campaign
from dibs_client.api.claims import claim
from dibs_client.api.coupons import redeem
from dibs_client.models import ClaimRequest, CreateCampaign, Redeem, Waiting, Win

dibs = AuthenticatedClient(os.environ["DIBS_URL"], token=os.environ["DIBS_ADMIN_KEY"])

create_campaign.sync(client=dibs, body=CreateCampaign(id="python", stock=1))
win = claim.sync("python", client=dibs, body=ClaimRequest(user="kim"))
if not isinstance(win, Win) or not win.code:
    raise SystemExit(f"kim has no coupon: {win}")
print(f"{win.user} has won {win.code}")

coupon = redeem.sync(win.code, client=dibs, body=Redeem(by="till 7"))
if isinstance(coupon, Win):
    print(f"redeemed by {coupon.redeemed_by}")

problem = claim.sync("python", client=dibs, body=ClaimRequest(user="lee"))
if problem and not isinstance(problem, Win | Waiting):
    print(f"lee: {problem.status} {problem.type_}")
