// The dialog that gives one row of the table, or the total, a new quantity. The server chooses the command.
/** @import { Campaign, Schemas } from '../api-types.js' */
/** @import { Problem } from '../api.js' */
/** @import { Row } from '../quantities-texts.js' */
import { ask, say } from '../actions.js';
import { campaignPath, randomKey } from '../api.js';
import { Effects, followEffects } from '../campaign-actions-effects.js';
import { explainRefusal, NumberField, updateDescription } from '../campaign-actions.js';
import { nameOf } from '../campaign-texts.js';
import { acceptingSender, dryRun } from '../hazards.js';
import { html } from '../html.js';
import { openingNames } from '../quantities-texts.js';
import { quantityWords } from '../quantities-words.js';

/** @param {Campaign} campaign @param {Problem} problem @param {boolean} isLower */
function explain(campaign, problem, isLower) {
  const t = quantityWords();
  if (problem.name === 'no_effect' && problem.more.field === 'quantity') return isLower ? t.tooFew : t.tooMany;
  if (isLower && problem.more.field === 'stock') return t.tooFew;
  return problem.name === 'no_effect' ? t.cannotChange : explainRefusal(campaign, problem);
}

/**
 * Asks for the new quantity, shows its dry run, and returns whether it was set.
 * @param {{ campaign: Campaign, page: Schemas['EventPage'], row: Row, by?: string }} subject `by` is the choice of the row's value
 */
export async function askForQuantity({ campaign, page, row, by = '' }) {
  const t = quantityWords();
  const { quantity: before = 0, round, value } = row;
  const names = [round && openingNames(campaign).long(row), value !== undefined && nameOf(page, value)];
  const isTotal = !round && value === undefined;

  const path = `${campaignPath(campaign.id)}/quantity`;
  const body = { quantity: before, per: { round, ...(value !== undefined && { [by]: value }) } };
  // A repeated request has the same key, so it happens once.
  const key = randomKey();
  const post = acceptingSender();

  async function predict() {
    if (body.quantity === before) return { texts: [t.enterQuantity(before)] };

    const { preview } = await dryRun(path, body);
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
      <p class="quote"><b>${campaign.title}</b>${names.filter(Boolean).join(' · ')}</p>
      ${NumberField('quantity', t.newQuantity, before, isTotal ? 1 : 0)}
      ${Effects()}`,
    onInput(form) {
      body.quantity = form.quantity.valueAsNumber;
      form.yes.disabled = body.quantity === before;
      showEffects(form);
    },
    async send() {
      await post(path, { key, body, unchangedSince: campaign });
      await updateDescription(campaign);
    },
    explain: explainProblem,
  });
  if (isDone) say(t.done);
  return isDone;
}
