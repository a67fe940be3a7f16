// Saving and publishing: one question, and a refusal at the answer that it is about.
import { ask, find, say } from './actions.js';
import { Problem, serverNow } from './api.js';
import { describePage, describeSettings } from './campaign-changes.js';
import { nameIn, SETTINGS } from './campaign-changes-words.js';
import { lacksFacts, noFacts } from './campaign-facts.js';
import { keptDescription, lacksPayPage, noPayPage } from './campaign-texts.js';
import { ChangeRows, warningTexts } from './change-preview.js';
import { problemText } from './common-words.js';
import { timeWords } from './dates.js';
import { invalidCells } from './editor-choice-times.js';
import { missingCodes, reusesCodes } from './editor-codes.js';
import { gapOf, offerOf, timeTargets } from './editor-definition.js';
import { lengthenedPeriods, questionOf } from './editor-form.js';
import { refusal } from './editor-save.js';
import { findMisfit, missingTimes, untimedSlots } from './editor-slots.js';
import { exitOf, reflect, showProblem } from './editor-view.js';
import { declined, HazardChecks } from './hazards.js';
import { count, html } from './html.js';
import { Plan } from './plan.js';
import { firstOpening } from './rules-rounds.js';
import { choiceTimeWords, details, sentence } from './rules.js';
import { hasLongYear } from './times.js';
import { me } from './ui.js';

function obstacleText({ obstacles, taken }, more) {
  const { obstacle, field, taken: units } = more;
  return obstacles[`${obstacle}.${field}`] ?? (obstacle === 'taken' ? taken(count(units)) : obstacles[obstacle]);
}

const labelOf = (t, setting) => [t.questions[setting] ?? nameIn(SETTINGS, setting)].flat()[0];

// Coupons keep their kind of expiry, so the server names the settings that extend them.
function extensionText(t, settings) {
  const labels = settings.map((setting) => labelOf(t, setting));
  return labels.length ? t.extendWith(labels) : t.cannotExtend;
}

export function explain(t, work, problem) {
  if (!(problem instanceof Problem)) throw problem;
  const { name, more } = problem;
  const field = ['codes_missing', 'codes_in_use'].includes(name) ? 'file' : (more.field ?? '');
  const isInvalid = name.startsWith('invalid') && !more.obstacle && !more.findings;
  const misfit =
    isInvalid && field === 'choice_times' ? findMisfit(timeTargets(work.answers), work.preliminary) : undefined;
  const text = (words) => {
    const { refusals, invalid } = words;
    if (more.extend_with) return extensionText(words, more.extend_with);
    if (more.blocked_by === 'valid_until' && field === 'rounds')
      return words.daysAfterExpiry(labelOf(words, more.blocked_by));
    if (more.blocked_by) return words.blockedBy(labelOf(words, more.blocked_by));
    if (misfit) return `${misfit.slot.label}: ${misfit.expiresFirst ? words.expiresBeforeSlot : invalid.choice_times}`;
    if (name === 'time_missing') return words.timeMissing(more.label, words.columns[String(more.column)]);
    if (name === 'after_last_round') return words.afterLastRound(timeWords(String(more.end)));
    if (name === 'codes_missing' && work.isPublished) return refusals.codes_first;
    const ofField = isInvalid && (invalid[field] ?? invalid[field.replace(/\.\d+/, '')] ?? (field && invalid.other));
    return obstacleText(words, more) || refusals[name] || ofField || problemText(problem);
  };
  const toChange = more.extend_with?.[0] ?? more.blocked_by ?? field;
  const question = misfit?.expiresFirst ? 'validity' : questionOf(toChange, work.answers);
  // Only loading the event brings a removed value back.
  const isConflict = name.endsWith('_meanwhile') || (name === 'too_late' && field === 'choices');
  showProblem(t, work, { question, text, isConflict });
}

function checkAnswers(work) {
  const halfTyped = [...find('#form').elements].find((control) => control.validity.badInput);
  if (halfTyped) throw refusal(halfTyped.id, 'half_typed');
  const tooLate = [...find('#form').querySelectorAll('.when input')].find(({ value }) => hasLongYear(value));
  if (tooLate) throw refusal(tooLate.id, 'long_year');
  // The server names no field for a number of the wrong type.
  const unfit = [...find('#form').querySelectorAll('[type=number]')].find(
    ({ value, step }) => Number(value) < 0 || (step !== 'any' && !Number.isSafeInteger(Number(value))),
  );
  if (unfit) throw refusal(document.getElementById(`${unfit.id}-hint`) ? unfit.id : 'choices', 'not_whole');
  const [cell] = invalidCells(timeTargets(work.answers));
  if (cell) throw refusal(cell, 'not_a_time');
  const [missing] = work.isPublished ? missingTimes(timeTargets(work.answers), work.campaign) : [];
  if (missing) {
    const { slot, field } = missing;
    throw refusal(`${slot.path}.${field}`, 'time_missing', { label: slot.label, column: field });
  }
  const gap = gapOf(work.answers);
  if (gap) throw refusal(gap);
  // A save removes the codes of a draft before it imports the new ones.
  if (reusesCodes(work)) throw refusal('file', 'codes_in_use');
}

// Stops one attempt, so that nobody goes on without a picture unawares.
function reportFailedPicture({ failedPictures }) {
  const [name] = failedPictures;
  if (failedPictures.delete(name)) throw refusal(name, 'picture_missing');
}

// Returns whether the step has succeeded. The form rests meanwhile, so that what is saved is what is shown.
async function attempt(t, work, step) {
  Object.assign(work, { isBusy: true, problem: undefined });
  reflect(t, work);
  try {
    await work.uploads;
    reportFailedPicture(work);
    await step();
    return true;
  } catch (problem) {
    work.isBusy = false;
    explain(t, work, problem);
    return false;
  } finally {
    work.isBusy = false;
    reflect(t, work);
  }
}

export async function saveDraft(t, work) {
  const save = async () => {
    checkAnswers(work);
    await work.check();
    await work.save();
    work.isJustSaved = true;
    say(t.savedDraft);
  };
  if (!work.isBusy) await attempt(t, work, save);
}

function publicationEffects(t, work, campaign) {
  const opening = Date.parse(firstOpening(campaign));
  // An event that the server does not have yet gets no warnings.
  const isWarned = work.changePreview?.warnings.some(({ kind }) => kind === 'opens_now');
  return [
    !isWarned && (opening > serverNow() ? t.effects.opens(timeWords(opening)) : t.effects.opensNow),
    campaign.imported_codes && t.effects.codes(count(work.codeCount)),
    t.effects.fixed,
    campaign.pace_per_minute === 0 && t.holdsAll,
    me.users === 'body' && !me.backend_only && t.noButton,
    me.users !== 'body' && !me.links_only && !campaign.customers_claim && t.effects.backendOnly,
    campaign.draw_seconds && !me.draws_by_itself && t.manualDraw,
  ];
}

// The values whose opening is ahead, and would no longer be after a save.
function openingNow({ answers, campaign, preliminary }) {
  const isAhead = (definition, { key, value }) =>
    [definition, definition.choice_times?.[key]?.[value]].some((times) => Date.parse(times?.opens_at) > serverNow());
  return timeTargets(answers).filter(
    (target) =>
      campaign.choice_times?.[target.key]?.[target.value] && isAhead(campaign, target) && !isAhead(preliminary, target),
  );
}

function changeEffects(t, work, offer) {
  const changes = work.trialChanges;
  const { before, after } = work.changePreview?.total ?? {};
  const isInTable = ({ field, from, to }) => field === 'stock' && from === before?.quantity && to === after?.quantity;
  const listed = changes.filter((change) => !isInTable(change));

  const effects = [
    before?.is_past && !after.is_past && html`<b>${t.effects.reopens(count(after.left))}</b>`,
    ...openingNow(work).map(({ label }) => html`<b>${t.effects.valueOpensNow(label)}</b>`),
    ...describeSettings(listed, { ...work.versions, page: offer, at: new Date(serverNow()).toISOString() }),
    ...describePage(work.pageDifferences),
    changes.some(({ field }) => field === 'pace_per_minute') && work.answers.pace_per_minute === '' && t.admitsAll,
    work.newFile && t.effects.addsCodes(count(work.newFile.found.count)),
  ].filter(Boolean);
  return effects.length || listed.length < changes.length ? effects : [t.effects.nothing];
}

// A hazard has a box to tick, or was accepted earlier.
function planWithoutHazards({ outline, hazards }) {
  const isHazard = ({ kind, accepted }) => accepted || hazards?.names.includes(kind);
  return outline && { ...outline, mistakes: outline.mistakes.filter((finding) => !isHazard(finding)) };
}

function confirm(t, work) {
  const [campaign, offer] = [work.preliminary, offerOf(work.answers)];
  const effects = work.isPublished ? changeEffects(t, work, offer) : publicationEffects(t, work, campaign);
  if (!work.isPublished) effects.push(...choiceTimeWords(campaign, offer));
  if (lacksPayPage(campaign, offer)) effects.push(noPayPage());
  const untimed = untimedSlots(timeTargets(work.answers), work.isPublished ? work.campaign : undefined);
  if (untimed.length) effects.push(html`<b>${t.untimed(untimed[0].label, untimed.length - 1)}</b>`);
  const changesCoupons = work.won > 0 && work.changesCoupons;
  const warnings = warningTexts(work.changePreview, work.versions?.before ?? campaign);
  warnings.push(...lengthenedPeriods(t, work.answers));
  effects.unshift(...warnings.map((text) => html`<b>${text}</b>`));
  const mayBeOutdated = work.keepsDescription && (!work.isPublished || work.trialChanges.length > 0);

  const Rules = html`${sentence(campaign, offer)}<small class="soft">${details(campaign, offer).join(' · ')}</small>`;
  return ask({
    title: changesCoupons ? t.askWon(count(work.won)) : work.isPublished ? t.askSave : t.askPublish,
    yes: work.isPublished ? t.save : t.publish,
    no: t.keepEditing,
    body: html`
      ${lacksFacts(campaign) && html`<p class="hint problem">${noFacts()}</p>`}
      ${changesCoupons && html`<p>${t.keepWon}</p>`}
      <p class="quote"><b>${work.answers.benefit || campaign.title}</b>${!work.isPublished && Rules}</p>
      <ul class="effects">${effects.filter(Boolean).map((effect) => html`<li>${effect}</li>`)}</ul>
      ${work.isPublished && ChangeRows(work.changePreview, work.versions.after, offer)}
      ${mayBeOutdated && html`<p class="hint">${keptDescription(offer)}</p>`}
      ${HazardChecks(work.hazards)}
      ${Plan(planWithoutHazards(work), offer, campaign)}`,
  });
}

// Publishes a draft, or saves the changes of a published event.
export async function finish(t, work) {
  const { isPublished } = work;
  const check = async () => {
    if (!work.campaign && !work.answers.benefit.trim()) throw refusal('benefit');
    checkAnswers(work);
    await work.check();
    if (!isPublished && missingCodes(work)) throw refusal('file', 'codes_missing');
    await work.askOutline();
  };
  if (work.isBusy || !(await attempt(t, work, check))) return;
  const isUnchanged = isPublished && !work.isUnsaved;
  if (!isUnchanged) {
    if (!(await confirm(t, work))) {
      if (work.hazards) explain(t, work, declined(work.hazards));
      return;
    }
    if (!(await attempt(t, work, () => (isPublished ? work.save() : work.publish())))) return;
  }
  location.href = isPublished ? exitOf(work) : `${exitOf(work)}&published`;
}
