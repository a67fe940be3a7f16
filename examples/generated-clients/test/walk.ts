// The steps that all recipes share. test_typescript.py writes the calls that differ into recipes.ts.
import assert from 'node:assert/strict';
import createClient from 'openapi-fetch';
import type { components, paths } from '../dibs.js';

export type Schemas = components['schemas'];
type Answer<Data> = { data?: Data; error?: unknown };

export interface Recipe {
  id: string;
  codes: string;
  choice?: Record<string, string>;
  units: number;
  create(): Promise<Answer<Schemas['Campaign']>>;
  claim(): Promise<Answer<Schemas['ClaimOfUser']>>;
}

const { DIBS_URL, DIBS_ADMIN_KEY } = process.env;
export const dibs = createClient<paths>({ baseUrl: DIBS_URL, headers: { Authorization: `Bearer ${DIBS_ADMIN_KEY}` } });

function expectData<Data>({ data, error }: Answer<Data>): Data {
  assert(data, JSON.stringify(error));
  return data;
}

export async function walk(recipe: Recipe): Promise<void> {
  const params = { path: { id: recipe.id } };
  if (recipe.codes) {
    const file = { body: recipe.codes, bodySerializer: () => recipe.codes };
    expectData(await dibs.POST('/v1/campaigns/{id}/codes', { params, ...file }));
  }
  const created = expectData(await recipe.create());
  if (created.state === 'scheduled') {
    expectData(await dibs.POST('/v1/clock/advance', { body: { to: created.opens_at } }));
  }

  let claim = expectData(await recipe.claim());
  const ofUser = { params: { path: { id: recipe.id, user: claim.user } } };
  if (created.draw) {
    assert(claim.verdict === 'waitlisted' && claim.draw);
    expectData(await dibs.POST('/v1/clock/advance', { body: { to: claim.draw.seed_at } }));
    expectData(await dibs.POST('/v1/campaigns/{id}/draw', { params, body: { seed: '0123456789abcdef' } }));
    claim = expectData(await dibs.GET('/v1/campaigns/{id}/claims/{user}', ofUser));
  }
  assert(claim.verdict !== 'waitlisted');
  let win: Schemas['Win'] = claim;
  if (created.hold_seconds) {
    assert.equal(win.state, 'held');
    const body = { rank: win.rank, order: 'A-1' };
    win = expectData(await dibs.POST('/v1/campaigns/{id}/claims/{user}/confirm', { ...ofUser, body }));
  }
  assert.equal(win.state, 'won');
  assert.deepEqual(win.choice, recipe.choice);

  if (win.valid_from) expectData(await dibs.POST('/v1/clock/advance', { body: { to: win.valid_from } }));
  assert(win.code);
  const ofCode = { params: { path: { code: win.code } } };
  const coupon = expectData(await dibs.POST('/v1/coupons/{code}/redeem', { ...ofCode, body: { by: 'till 7' } }));
  assert.equal(coupon.state, 'redeemed');
  const campaign = expectData(await dibs.GET('/v1/campaigns/{id}', { params }));
  assert.deepEqual([campaign.won, campaign.remaining], [recipe.units, created.stock - recipe.units]);
}
