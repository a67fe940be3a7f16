// The dialog that issues a coupon to one customer, optionally in place of an existing one.
/** @import { Campaign, Schemas } from './api-types.js' */
import { ask, find, say } from './actions.js';
import { api, campaignPath, optional, randomKey } from './api.js';
import { NumberField, valuesOf } from './campaign-actions.js';
import { nameOf } from './campaign-texts.js';
import { grantWords } from './coupon-grant-words.js';
import { count, flag, html, Select } from './html.js';
import { keyName } from './rules.js';

/** @typedef {{ rank: number, code?: string }} Replaced */

/** The choices of a campaign, and the facts whose values its limits list. @param {Campaign} campaign */
function keysOf(campaign) {
  const choice = Object.keys(campaign.choices ?? {});
  const { limits = [], rounds } = /** @type {{ limits?: { per: string[] }[], rounds?: { periods?: object } }} */ (
    campaign
  );
  const known = ['round', ...choice, ...Object.keys(rounds?.periods ?? {})];
  const others = [...new Set(limits.flatMap(({ per }) => per))].filter((key) => !known.includes(key));
  return { choice, facts: others.filter((key) => valuesOf(campaign, key).length > 0) };
}

/** @type {(name: string, label: string, isChecked?: boolean) => unknown} */
const Check = (name, label, isChecked = false) =>
  html`<label class="check"><input type="checkbox" name="${name}" ${flag('checked', isChecked)}>${label}</label>`;

/** The fields of a coupon that replaces none. @param {Campaign} campaign @param {unknown} page */
function NewUnits(campaign, page) {
  const t = grantWords();
  /** @type {(key: string) => unknown} */
  const Values = (key) => {
    const values = valuesOf(campaign, key).map((/** @type {string} */ value) => [value, nameOf(page, value)]);
    return html`
      <div class="field">
        <span class="label">${keyName(key, page)}</span>
        ${Select(`key-${key}`, keyName(key, page), [['', t.choose], ...values], '', html`required`)}
      </div>`;
  };
  const { max_quantity: most = 1, waitlisted } = campaign;
  // `counts.left` is 0 after the end, when a grant can still take an unclaimed coupon.
  const isSoldOut = campaign.state === 'sold_out' || campaign.all_taken;
  return [
    Object.values(keysOf(campaign)).flat().map(Values),
    most > 1 && NumberField('quantity', t.quantity, 1, 1, most),
    Check('add_unit', t.addUnit, isSoldOut),
    waitlisted > 0 && Check('skip_waitlist', t.skipWaitlist),
  ];
}

/** @param {Campaign} campaign @param {FormData} fields */
function readNewUnits(campaign, fields) {
  /** @type {(keys: string[]) => object | undefined} */
  const read = (keys) =>
    keys.length > 0 ? Object.fromEntries(keys.map((key) => [key, fields.get(`key-${key}`)])) : undefined;
  const { choice, facts } = keysOf(campaign);
  return {
    choice: read(choice),
    facts: read(facts),
    quantity: Number(fields.get('quantity') ?? 1),
    add_unit: fields.has('add_unit'),
    skip_waitlist: fields.has('skip_waitlist'),
  };
}

/** For a missing row, it also shows the box that confirms it. @param {{ status: number, name: string, more?: { row_missing?: boolean } }} problem */
function explain({ status, name, more }) {
  const { refusals } = grantWords();
  if (!more?.row_missing) return refusals[status === 0 ? 'lost' : name];
  find('#gone')?.removeAttribute('hidden');
  return refusals.row_missing;
}

/**
 * Returns the new coupon, if one was issued.
 * @param {string} id of the campaign @param {string} user @param {Replaced} [replaced]
 */
export async function askToGrant(id, user = '', replaced = undefined) {
  const t = grantWords();
  const path = campaignPath(id);
  const [campaign, page] = await Promise.all([api(path), optional(`${path}/page`)]);
  const question = replaced ? t.replace : t.grant;
  const isBeforeOpening = campaign.state === 'scheduled' && campaign.can_change?.rounds === 'freely';
  const grants = /** @type {const} */ (`${path}/grants`);
  /** @type {Record<string, unknown>} */
  let body = {};
  /** @type {Schemas['GrantResult']} */
  let result = {};
  // A leaked code and a transfer are equally usual, so a replacement has no default.
  const reasons = [...(replaced ? [['', t.choose]] : []), ...Object.entries(t.reasons)];
  const isPossible = await ask({
    title: question.title,
    yes: t.next,
    body: html`
      <p class="quote"><b>${campaign.title}</b>${replaced?.code}</p>
      <div class="field">
        <label for="user">${question.user}</label>
        <input id="user" name="user" value="${user}" pattern=".*\\S.*" autocomplete="off" autocapitalize="off" required>
        ${replaced && html`<p class="hint">${t.transfer}</p>`}
        ${isBeforeOpening && html`<p class="hint">${t.fixesPlan}</p>`}
      </div>
      <div class="field">
        <span class="label">${t.reason}</span>
        ${Select('reason', t.reason, reasons, replaced ? '' : 'complaint', html`required`)}
      </div>
      ${replaced ? html`<div id="gone" hidden>${Check('is_gone', t.isGone)}</div>` : NewUnits(campaign, page)}`,
    async send(fields) {
      const units = replaced
        ? { replaces_rank: replaced.rank, ...(fields.has('is_gone') && { old_coupon_is_gone: true }) }
        : readNewUnits(campaign, fields);
      body = { user: fields.get('user'), grant_reason: fields.get('reason'), ...units };
      result = await api(/** @type {const} */ (`${grants}?dry_run=true`), { method: 'POST', body });
    },
    explain,
  });
  if (!isPossible) return undefined;
  const values = Object.entries({ ...Object(body.choice), ...Object(body.facts) });
  const effects = [
    ...values.map(([name, value]) => html`${keyName(name, page)}: <b>${nameOf(page, value)}</b>`),
    Number(body.quantity) > 1 && `${t.quantity}: ${count(body.quantity)}`,
    body.add_unit && t.addUnit,
    `${t.reason}: ${t.reasons[String(body.grant_reason)]}`,
    t.expiry(result.valid_until),
    replaced && t.replacedExpiry(result.replaced_valid_until),
    ...question.effects(campaign),
  ];
  // A repeated request has the same key, so it issues one coupon.
  const key = randomKey();
  await ask({
    title: question.title,
    yes: question.yes,
    body: html`
      <p class="quote"><b>${campaign.title}</b>${question.user}: ${body.user}</p>
      <ul class="effects">${effects.map((effect) => effect && html`<li>${effect}</li>`)}</ul>`,
    async send() {
      result = await api(grants, { method: 'POST', key, body });
    },
    explain,
  });
  if (result.coupon) say(t.done);
  return result.coupon;
}
