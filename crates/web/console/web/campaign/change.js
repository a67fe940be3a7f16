// The dialogs that give one row of the table, or the total, a new quantity.
/** @import { Campaign, Schemas } from '../api-types.js' */
/** @import { Problem } from '../api.js' */
/** @import { Row } from '../quantities-texts.js' */
import { ask, say } from '../actions.js';
import { campaignPath, randomKey } from '../api.js';
import { Effects, followEffects } from '../campaign-actions-effects.js';
import { explainRefusal, NumberField, updateDescription } from '../campaign-actions.js';
import { keptDescription, nameOf } from '../campaign-texts.js';
import { acceptingSender, dryRun } from '../hazards.js';
import { html } from '../html.js';
import { openingNames } from '../quantities-texts.js';
import { quantityWords } from '../quantities-words.js';

/** @param {Campaign} campaign @param {Problem} problem @param {boolean} isLower */
function explain(campaign, problem, isLower) {
  const t = quantityWords();
  if (problem.name === 'no_effect' && problem.more.field === 'quantity') return isLower ? t.tooFew : t.tooMany;
  return problem.name === 'no_effect' || problem.more.field === 'per'
    ? t.cannotChange
    : explainRefusal(campaign, problem);
}

/** The `per` that names a row. @param {Row} row @param {string} by */
const keysOf = ({ round, value }, by) => ({ round, ...(value !== undefined && { [by]: value }) });

/** @param {Campaign} campaign @param {Schemas['EventPage']} page @param {Row} row */
function RowName(campaign, page, row) {
  const names = [row.round && openingNames(campaign).long(row), row.value !== undefined && nameOf(page, row.value)];
  return html`<p class="quote"><b>${campaign.title}</b>${names.filter(Boolean).join(' · ')}</p>`;
}

/**
 * Shows what a row would get from its limit, and returns whether it follows that limit now.
 * @param {{ campaign: Campaign, page: Schemas['EventPage'], row: Row, by?: string }} subject
 */
export async function askToFollowLimit({ campaign, page, row, by = '' }) {
  const t = quantityWords();
  const path = `${campaignPath(campaign.id)}/quantity`;
  const body = { follow_limit: true, per: keysOf(row, by) };
  const key = randomKey();
  const post = acceptingSender();

  async function predict() {
    /** @type {{ preview?: Schemas['ChangePreview'] }} */
    const { preview } = await dryRun(path, body);
    return { texts: [t.followsLimit], preview };
  }
  /** @param {Problem} problem */
  const explainProblem = (problem) =>
    problem.more.field === 'follow_limit' ? t.limitTooLow : explain(campaign, problem, false);

  const isDone = await ask({
    title: t.followQuestion,
    yes: t.follow,
    no: t.no,
    body: html`${RowName(campaign, page, row)}${Effects()}`,
    onInput: followEffects({ campaign, page, predict, explain: explainProblem, isFixed: true }),
    async send() {
      await post(path, { key, body, unchangedSince: campaign });
      await updateDescription(campaign.id);
    },
    explain: explainProblem,
  });
  if (isDone) say(t.followed);
  return isDone;
}

/**
 * Asks for the new quantity, shows its dry run, and returns whether it was set.
 * @param {{ campaign: Campaign, page: Schemas['EventPage'], row: Row, by?: string, first?: number }} subject
 * `by` is the choice of the row's value, and `first` the quantity that the dialog proposes
 */
export async function askForQuantity({ campaign, page, row, by = '', first = row.quantity ?? 0 }) {
  const t = quantityWords();
  const { quantity: before = 0, round, value } = row;
  const isTotal = !round && value === undefined;

  const path = `${campaignPath(campaign.id)}/quantity`;
  const body = { quantity: first, per: keysOf(row, by) };
  // A repeated request has the same key, so it happens once.
  const key = randomKey();
  const totalKey = randomKey();
  const post = acceptingSender();
  /** The stock with the added units, if it would hold them back. @type {number | undefined} */
  let raised;
  /** The event after the row was set. @type {Campaign | undefined} */
  let changed;

  async function predict() {
    if (body.quantity <= before) raised = undefined;
    if (body.quantity === before) return { texts: [t.enterQuantity(before)] };

    const { quantity } = body;
    /** @type {{ preview?: Schemas['ChangePreview'] }} */
    const { preview } = await dryRun(path, body);
    const isRaised = !isTotal && quantity > before && quantity === body.quantity;
    const wanted = preview?.warnings.find(({ kind }) => kind === 'stock_holds_back')?.units;
    if (isRaised) raised = wanted && Math.min(wanted, campaign.stock + quantity - before);
    const isServed = body.quantity > before && campaign.waitlisted > 0 && !campaign.draw;
    return { texts: [body.quantity === 0 && t.staysShut, isServed && t.waitlistFirst], preview };
  }
  /** @param {Problem} problem */
  const explainProblem = (problem) => explain(campaign, problem, body.quantity < before);
  const showEffects = followEffects({ campaign, page, predict, explain: explainProblem });

  const isDone = await ask({
    title: t.question,
    yes: t.yes,
    no: t.no,
    body: html`
      ${RowName(campaign, page, row)}
      ${NumberField('quantity', t.newQuantity, first, isTotal ? 1 : 0)}
      ${Effects()}
      ${page.description && html`<p class="hint">${keptDescription(page)}</p>`}
      <div id="raise" hidden><label class="check"><input type="checkbox" name="raisesTotal"><span></span></label></div>`,
    async onInput(form) {
      body.quantity = form.quantity.valueAsNumber;
      form.yes.disabled = body.quantity === before;
      await showEffects(form);

      const [offer, text] = form.querySelectorAll('#raise, #raise span');
      offer.toggleAttribute('hidden', !raised);
      if (raised) text.textContent = t.raiseTotal(raised);
    },
    async send(fields) {
      const total = fields.has('raisesTotal') && raised;
      changed = await post(path, { key, body, unchangedSince: changed ?? campaign });
      if (total) await post(path, { key: totalKey, body: { quantity: total }, unchangedSince: changed });
      await updateDescription(campaign.id);
    },
    explain: explainProblem,
  });
  if (isDone) say(t.done);
  return isDone;
}
