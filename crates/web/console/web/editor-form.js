// The editor's five groups of questions. A question is in the first view only if the kind of event needs it.
import { serverNow } from './api.js';
import { noPayPage } from './campaign-texts.js';
import { dayWords, zoneWords } from './dates.js';
import { Codes } from './editor-codes.js';
import {
  Add,
  Amount,
  Check,
  Compound,
  Lines,
  Menu,
  More,
  Options,
  Pair,
  Span,
  Text,
  Upload,
  When,
} from './editor-controls.js';
import {
  canLastUntilNext,
  choiceKey,
  definitionOf,
  difference,
  FAIR_START_SECONDS,
  hasOffers,
  hasRounds,
  hasOtherLanguage,
  hasOwnRounds,
  idOf,
  isDivided,
  isDrawn,
  missingTableData,
  offersOwnDays,
  personPeriod,
  sharePeriod,
} from './editor-definition.js';
import { changesAhead, isCommitted, isFixed } from './editor-locks.js';
import { lengthenedFrom } from './editor-periods.js';
import {
  Choices,
  ChoiceTimes,
  Conditions,
  Holidays,
  Limits,
  OwnDays,
  Periods,
  personPeriods,
  roundWord,
  Times,
  Weekdays,
} from './editor-rows.js';
import { count, html, Icon } from './html.js';
import { endsAtMidnight, spanWords } from './rules.js';
import { me } from './ui.js';

// What the colour picker shows while the page has no colour of its own.
const NO_COLOR = '#007a4b';

const hasLogin = () => me.users !== 'body' && !me.links_only;

const Warning = (text) => html`<p class="warning">${Icon('alert')}${text}</p>`;

const NextRound = ({ t, answers }) => html`<p class="hint">${t.fromNextRound[roundWord(answers)]}</p>`;

const Group = ({ t }, name, ...content) => html`
  <section class="group" id="group-${name}" aria-labelledby="group-${name}-title">
    <h2 id="group-${name}-title">${t.groups[name]}</h2>
    <div class="fields">${content}</div>
  </section>`;

function Picture(form, name) {
  const { t, answers } = form;
  const id = answers[name];
  const label = t.questions[name][0];
  const content = html`
    <div class="row">
      ${id && html`<img class="thumb ${name}" src="../dibs-picture-${id}" alt="${label}">`}
      ${Upload(form, `${name}-file`, 'image/*', id ? t.replace[name] : t.upload[name])}
      ${
        id &&
        html`<button type="button" class="plain" data-do="removePicture" data-path="${name}"
          aria-label="${t.removeOf(label)}">${t.remove}</button>`
      }
    </div>`;
  return Compound(form, name, content);
}

// The shop's name, logo and sign-in page are in the first view until they are set. One that has appeared there stays.
function shopFields(form) {
  const { answers, work } = form;
  const fields = {
    shop: Text(form, 'shop'),
    logo: Picture(form, 'logo'),
    sign_in_page: Text(form, 'sign_in_page', { type: 'url' }),
  };
  const hasPages = !me.backend_only;
  work.unsetShopFields ??= Object.keys(fields).filter(
    (name) => hasPages && !answers[name] && (name !== 'sign_in_page' || hasLogin()),
  );

  const pick = (isOpen) =>
    Object.entries(fields).flatMap(([name, field]) => (work.unsetShopFields.includes(name) === isOpen ? [field] : []));
  return { open: pick(true), folded: pick(false) };
}

const EventId = (form) => Text(form, 'id', { placeholder: idOf(form.answers) });

// Earlier releases stored a generated description like a handwritten one, so staff must be able to drop it.
const Description = (form) => html`
  <div class="field">
    ${Text(form, 'description')}
    ${
      form.answers.description &&
      html`<button type="button" class="plain add" data-do="generateDescription">${form.t.generateDescription}</button>`
    }
  </div>`;

function Benefit(form) {
  const { answers } = form;
  const shop = shopFields(form);
  return Group(
    form,
    'benefit',
    hasOtherLanguage(answers) && html`<p class="hint">${form.t.oneLanguage(answers.lang)}</p>`,
    Text(form, 'benefit'),
    Text(form, 'title', { placeholder: answers.benefit }),
    Lines(form, 'conditions'),
    Picture(form, 'picture'),
    Text({ ...form, answers: { color: answers.color || NO_COLOR } }, 'color', { type: 'color' }),
    shop.open,
    shop.open.length > 0 && EventId(form),
    More(form, 'benefit', [
      Lines(form, 'steps'),
      shop.folded,
      shop.open.length === 0 && EventId(form),
      Text(form, 'link', { type: 'url' }),
      Text(form, 'url', { type: 'url', placeholder: answers.urlPrefix && answers.urlPrefix + idOf(answers) }),
      Description(form),
      Pair(Text(form, 'pageTitle', { placeholder: answers.title }), Menu(form, 'language')),
    ]),
  );
}

function Opening(form) {
  const { t, answers } = form;
  const Hour = () => When(form, 'times.0', 'time', { label: t.opensAt(zoneWords()) });
  const First = () => Pair(When(form, 'start', 'date', { label: t.openingDay }), Hour());
  const parts = {
    once: () => [!answers.atOnce && First(), !isDrawn(answers) && Check(form, 'atOnce')],
    daily: () => [
      Pair(When(form, 'start', 'date'), When(form, 'end', 'date')),
      Weekdays(form),
      Holidays(form),
      Times(form, 'times', 'time'),
    ],
    every: () => [First(), Pair(Span(form, 'every'), Amount(form, 'count', t.units.rounds))],
    listed: () => [Times(form, 'listed', 'datetime-local')],
  };
  const asksForEnd = hasRounds(answers) && !Number(answers.openFor.amount) && canLastUntilNext(answers);
  // One element, so that the fields below keep their place and their caret when the checkbox disappears.
  return html`<div class="fields">${parts[answers.repeat]()}${asksForEnd && Check(form, 'untilNext')}</div>`;
}

function Validity(form) {
  const { t, answers } = form;
  const isRoundFixed = isFixed(form, 'valid_for_round');
  const isForRound = answers.validity === 'round';
  const offersRound = isForRound || (hasRounds(answers) && !isRoundFixed);
  const others = isForRound && isRoundFixed ? [] : ['7', '30', 'none', 'other'];
  const labels = { ...t.options.validity, ...(endsAtMidnight(form.work.plan.rules) && { round: t.untilMidnight }) };
  return [
    Options(form, 'validity', { values: offersRound ? ['round', ...others] : others, labels }),
    answers.validity === 'other' &&
      Pair(Amount(form, 'valid_days', t.units.days), When(form, 'valid_until', 'datetime-local')),
    definitionOf(answers).valid_days > 0 && Check(form, 'wholeDays'),
  ];
}

// Offers a short draw to the kinds of events that have none.
function FairStart(form) {
  const { t, answers } = form;
  if (isFixed(form, 'entry') || !me.draws_by_itself) return '';
  const label = t.countTheSame(spanWords(definitionOf(answers).draw_seconds || FAIR_START_SECONDS));
  return Check({ ...form, answers: { fairStart: isDrawn(answers) } }, 'fairStart', label);
}

const ZONES = Intl.supportedValuesOf('timeZone');

// The browser's list lacks some names that a file can have, such as UTC.
function Zone(form) {
  const { repeat, wholeDays, zone, stored } = form.answers;
  const names = new Set([zone, stored.shownZone, 'UTC', ...ZONES]);
  /** @type {[string, string][]} */
  const options = [...names].sort().map((name) => [name, name]);
  return (repeat === 'daily' || wholeDays) && Menu(form, 'zone', options);
}

// Warns of each period whose last date would hold for added days too, so that its limit would not reset in them.
export function lengthenedPeriods(t, { repeat, datedPeriods, end }) {
  return (repeat === 'daily' ? datedPeriods : []).flatMap((period) => {
    const first = lengthenedFrom(period, end);
    return first ? [t.longerPeriod(t.keys[period.name] ?? period.name, dayWords(`${first}T12:00`))] : [];
  });
}

function Schedule(form) {
  const { t, answers } = form;
  const opening = Date.parse(form.work.plan.rules.opens_at ?? '');
  const isNew = !form.work.isPublished || opening !== Date.parse(form.work.campaign.opens_at);
  const isPast = !isFixed(form, 'opens_at') && isNew && opening < serverNow();
  const lacksPayPage = Number(answers.hold.amount) > 0 && !answers.pay.trim();
  const Payment = [
    Span(form, 'hold'),
    Check(form, 'service_confirms'),
    Text(form, 'pay', { type: 'url' }),
    lacksPayPage && Warning(noPayPage()),
  ];
  return Group(
    form,
    'schedule',
    Options(form, 'repeat'),
    Opening(form),
    Periods(form),
    lengthenedPeriods(t, answers).map(Warning),
    changesAhead(form, 'rounds') && NextRound(form),
    isPast && Warning(t.isPast),
    answers.kind === 'draw' ? Span(form, 'entry') : FairStart(form),
    isDrawn(answers) && !me.draws_by_itself && Warning(t.manualDraw),
    answers.kind === 'pay' && Payment,
    Validity(form),
    More(form, 'schedule', [
      Pair(hasRounds(answers) && Span(form, 'openFor'), When(form, 'closes_at', 'datetime-local')),
      Zone(form),
      answers.kind !== 'draw' && me.draws_by_itself && Span(form, 'entry'),
      !me.draws_by_itself && !isDrawn(answers) && !isFixed(form, 'entry') && html`<p class="hint">${t.needsBeacon}</p>`,
      answers.kind !== 'pay' && Payment,
      When(form, 'hold_until', 'datetime-local'),
      hasRounds(answers) && Check(form, 'hold_for_round'),
      When(form, 'valid_from', 'datetime-local'),
      Menu(form, 'unused_coupons'),
      Amount(form, 'remind_days', t.units.days),
    ]),
  );
}

function Stock(form) {
  const { t, answers } = form;
  const { coupons, people } = t.units;
  if (!isDivided(answers)) {
    const countsWinners = answers.kind === 'draw' && Number(answers.max_quantity) <= 1;
    return Amount(form, 'stock', countsWinners ? people : coupons, {
      label: countsWinners ? t.winners : t.stock,
      hint: '',
    });
  }
  const names = answers.choices.map(({ name }) => name).filter(Boolean);
  const label = t.share(
    names.join('·'),
    hasRounds(answers) && (sharePeriod(answers) === 'day' ? 'day' : roundWord(answers)),
  );
  const placeholder = form.work.plan.total ? count(form.work.plan.total) : '';
  return Pair(Amount(form, 'share', coupons, { label }), Amount(form, 'stock', coupons, { placeholder }));
}

// The settings behind each answer to the question about cancelling.
export const CANCELLING = {
  rebook: { service_cancels: false, claim_again_after_cancel: true },
  cancel: { service_cancels: false, claim_again_after_cancel: false },
  shopRebook: { service_cancels: true, claim_again_after_cancel: true },
  shop: { service_cancels: true, claim_again_after_cancel: false },
};

function Cancelling(form) {
  const { t, answers } = form;
  const changedBy = (option) => Object.keys(difference(answers, CANCELLING[option]));
  const cancelling = Object.keys(CANCELLING).find((option) => !changedBy(option).length);
  const options = Object.entries(t.options.cancelling).filter(
    ([option]) => !changedBy(option).some((name) => isFixed(form, name)),
  );
  return [
    Menu({ ...form, answers: { cancelling } }, 'cancelling', options),
    !answers.service_cancels && When(form, 'cancel_until', 'datetime-local'),
  ];
}

function StoreChoice(form) {
  const named = form.answers.choices.filter(({ name }) => name.trim()).map(({ id, name }) => [id, name]);
  return Menu(form, 'store_choice', [['', form.t.storeByName], ...named]);
}

// A stored event can have weeks of its own, whose first days the form shows.
function weekHint({ t, answers }) {
  const isOfCalendar = answers.repeat === 'daily' && !answers.datedPeriods.some(({ name }) => name === 'week');
  return answers.limitPer === 'week' && isOfCalendar ? { hint: t.weeksFromMonday } : {};
}

function Quantities(form) {
  const { t, answers } = form;
  const [first] = answers.choices;
  const chosen = first ? (['store', 'item'].find((key) => key === choiceKey(first)) ?? 'other') : 'none';
  const Person = Pair(
    hasRounds(answers) && Menu(form, 'limitPer', personPeriods(form), weekHint(form)),
    Amount(form, 'limit', t.units.coupons),
  );
  return Group(
    form,
    'limits',
    Options(form, 'choose', { chosen }),
    first && [Choices(form), ChoiceTimes(form)],
    answers.repeat === 'daily' && answers.times.length > 1 && Menu(form, 'sharePer'),
    Stock(form),
    offersOwnDays(answers) && OwnDays(form),
    (hasOwnRounds(answers) || form.work.campaign?.adjusted) && html`<p class="hint">${t.keepsOwnQuantities}</p>`,
    hasRounds(answers) && changesAhead(form, 'share') && NextRound(form),
    Person,
    answers.pace_per_minute === '0' && Warning(t.holdsAll),
    More(form, 'limits', [
      first && !changesAhead(form, 'choices') && Add(form, 'choices', t.add.choices),
      first && StoreChoice(form),
      personPeriod(answers) !== 'event' && Amount(form, 'limitInAll', t.units.coupons),
      Amount(form, 'max_quantity', t.units.coupons),
      Amount(form, 'pace_per_minute', t.units.people),
      Pair(Amount(form, 'waitlist', t.units.people), Amount(form, 'max_redemptions', t.units.coupons)),
      hasOffers(answers) && Span(form, 'offer'),
      Cancelling(form),
      Limits(form),
    ]),
  );
}

const Audience = (form) =>
  Group(
    form,
    'audience',
    hasLogin() && Options(form, 'claimant'),
    Options(form, 'audience'),
    form.answers.audience === 'grade' && Text(form, 'grade'),
    (form.answers.require.length > 0 || !isFixed(form, 'require')) && More(form, 'audience', Conditions(form)),
    !form.answers.choices.length && ChoiceTimes(form),
  );

const TableData = (form) =>
  form.answers.tableData.map(({ name }, i) => Text(form, `tableData.${i}.text`, { label: form.t.tableField(name) }));

const Coupons = (form) =>
  Group(
    form,
    'codes',
    Options(form, 'codes'),
    form.answers.codes === 'file' && Codes(form),
    TableData(form),
    More(form, 'codes', [
      form.answers.codes === 'auto' && Text(form, 'code_pattern', { placeholder: '####-####-####' }),
      Pair(Text(form, 'labels'), Text(form, 'note')),
      Text(form, 'data', { placeholder: '{"channel":"app"}' }),
    ]),
  );

export function Form(t, work) {
  const form = { t, work, answers: work.answers, canChange: work.canChange };
  const [hasOpened, hasEnded] = [isCommitted(work.canChange), isFixed(form, 'closes_at')];
  return html`
    <div class="warnings">
      ${hasOpened && html`<p class="warning">${Icon('lock')}${hasEnded ? t.hasEnded : t.hasOpened}</p>`}
      ${me.users === 'body' && !me.backend_only && Warning(t.noButton)}
    </div>
    ${[Benefit, Schedule, Quantities, Audience, Coupons].map((Part) => Part(form))}`;
}

// The question that sets a field of the API.
export function questionOf(field, answers) {
  const { repeat } = answers;
  const opening = repeat === 'listed' ? 'listed.0' : repeat === 'once' && answers.atOnce ? 'atOnce' : 'start';
  const isOther = answers.validity === 'other';
  const questions = {
    opens_at: opening,
    rounds: answers.openFor.amount ? 'openFor.amount' : opening,
    draw_seconds: 'entry.amount',
    hold_seconds: 'hold.amount',
    offer_seconds: 'offer.amount',
    per_user_limit: 'limit',
    limits: answers.limits.length ? 'limits' : isDivided(answers) ? 'share' : 'limit',
    require: answers.require.length ? 'require' : 'grade',
    names: 'choices',
    customers_claim: 'claimant',
    service_cancels: 'cancelling',
    claim_again_after_cancel: 'cancelling',
    valid_for_round: 'validity',
    valid_days: isOther ? 'valid_days' : 'validity',
    valid_until: isOther ? 'valid_until' : 'validity',
    valid_zone: 'wholeDays',
    imported_codes: 'codes',
    data: missingTableData(answers) ?? (answers.tableData.length && !answers.data ? 'tableData.0.text' : 'data'),
  };
  return questions[field] ?? field;
}
