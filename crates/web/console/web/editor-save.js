// The event that is being edited, and how it gets to the server. Each step is safe to repeat.
/** @import { Campaign, Schemas } from './api-types.js' */
/** @import { Hazards } from './hazards.js' */
import { adoptRevision, api, campaignPath, Problem, randomKey, revisionOf } from './api.js';
import { differences, withValues } from './campaign-changes.js';
import { textOf } from './campaign-texts.js';
import {
  canLastUntilNext,
  definitionOf,
  difference,
  offerOf,
  PAGE_LISTS,
  PAGE_TEXTS,
  PAGE_VALUES,
  rulesOf,
  scheduleOf,
  stated,
  unclearList,
} from './editor-definition.js';
import { LivePlan, planDraft } from './editor-plan.js';
import { acceptingSender, dryRun } from './hazards.js';
import { withLastingLimits } from './rules-limits.js';
import { generateDescription, isSame } from './rules.js';

const COUPON_SETTINGS = ['valid_from', 'valid_until', 'valid_days', 'max_redemptions'];
// The answers that fit any rules, so they can be carried over to a colleague's version of the event.
const TEXTS = [...Object.values(PAGE_TEXTS), ...PAGE_LISTS, ...PAGE_VALUES, 'title', 'note', 'labels'];

/** A refusal that the editor finds itself. `name` selects its text. @param {string} field */
export const refusal = (field, name = 'invalid', more = {}) => new Problem(422, { type: name, field, ...more });

/** @type {(fields: string[], a: Record<string, unknown>, b: Record<string, unknown>) => boolean} */
const differsIn = (fields, a, b) => fields.some((field) => !isSame(a[field], b[field]));

/** Points a rejection of the page to its question. The page has a `title` of its own. @param {Problem} problem */
function pageProblem(problem) {
  if (problem.status === 413) return refusal('conditions', 'page_too_large');
  return problem.more.field === 'title' ? refusal('pageTitle') : problem;
}

export class Work {
  /** The campaign as the server last returned it. @type {Campaign | undefined} */
  campaign;
  /** The partner's file that is not imported yet. @type {any} */
  file;
  /** The answer of `GET …/codes`. @type {Schemas['CodePage'] | undefined} */
  storedCodes;
  /** The latest refusal, and the question that it is about.
   * @type {{ question: string, text: (t: any) => string, isConflict: boolean } | undefined} */
  problem;
  /** Ends when the pictures and the file that were chosen have been answered. @type {Promise<unknown>} */
  uploads = Promise.resolve();
  /** The pictures whose latest upload has failed. @type {Set<string>} */
  failedPictures = new Set();
  /** What the server makes of the answers, as of the latest question. @type {Schemas['CampaignPlan'] | undefined} */
  outline;
  /** What a save would change, as of the latest question. @type {NonNullable<Schemas['Trial']['changes']>} */
  trialChanges = [];
  /** The rows that a save would alter, and its warnings. @type {Schemas['ChangePreview'] | undefined} */
  changePreview;
  /** What the user accepts with a yes to the latest question. @type {Hazards | undefined} */
  hazards;
  /** The published event before and after these changes, with its lasting limits. @type {{ before: Campaign, after: Campaign } | undefined} */
  versions;
  // Coupons that customers have, as of the latest check.
  won = 0;
  // Whether the page is in the language of the console, because nobody has chosen one.
  followsLanguage = false;
  /** The validity of a new event, until somebody chooses one. @type {string | undefined} */
  defaultValidity;
  /** The days before the first one was edited. A date field reports each digit, such as the years 2, 20 and 202.
   * @type {{ start: string, end: string } | undefined} */
  daysBeforeTyping;
  isBusy = false;
  isJustSaved = false;
  openSections = new Set();
  /** The fields about the shop that were empty when the form appeared. @type {string[] | undefined} */
  unsetShopFields;
  // The rows that the latest paste has left out, by choice.
  skippedRows = new Map();
  /** @type {{ state: string, dark?: boolean }} */
  preview = { state: 'open', dark: undefined };
  plan = new LivePlan();
  #savedAnswers;
  // Whether the event was loaded with round numbers, which the form shows as dates.
  #hasRoundNumbers = false;
  /** The answers as of the latest save of the page. @type {Record<string, string>} */
  #savedTexts = {};
  /** @type {ReturnType<typeof definitionOf> | undefined} */
  #savedDefinition;
  /** @type {Schemas['EventPage']} */
  #savedOffer = {};
  /** A creation without an answer. The draft may exist. @type {ReturnType<typeof definitionOf> | undefined} */
  #attempt;
  /** The page as the server last returned it. @type {Schemas['EventPage']} */
  #storedPage = {};
  /** Repeats a write that has had no answer, and takes in its result. @type {(() => Promise<void>) | undefined} */
  #unanswered;

  /** @param {any} answers @param {Campaign | undefined} campaign @param {Campaign['can_change']} canChange */
  constructor(answers, campaign, canChange = {}) {
    this.answers = answers;
    this.campaign = campaign;
    this.address = location.hash;
    // A win while somebody types must not lock an answer that they then cannot take back.
    this.canChange = canChange;
    this.#savedAnswers = JSON.stringify(answers);
    if (!campaign) return;
    this.#hasRoundNumbers = Boolean(campaign.definition_in_dates);
    this.#storedPage = answers.page;
    this.#savedTexts = { ...answers };
    this.#savedDefinition = definitionOf(answers);
    this.#savedOffer = { ...offerOf(answers), generated_description: answers.page.generated_description };
  }

  get isPublished() {
    return this.campaign !== undefined && !this.campaign.draft;
  }

  get newFile() {
    return this.answers.codes === 'file' ? this.file : undefined;
  }

  get isUnsaved() {
    return Boolean(this.newFile) || JSON.stringify(this.answers) !== this.#savedAnswers;
  }

  get unsavedTexts() {
    const edited = TEXTS.filter((name) => this.answers[name] !== (this.#savedTexts[name] ?? ''));
    return Object.fromEntries(edited.map((name) => [name, this.answers[name]]));
  }

  // A new file replaces the codes of a draft, and adds to those of a published event.
  get codeCount() {
    const stored = this.storedCodes?.total ?? 0;
    return this.newFile ? (this.newFile.found?.count ?? 0) + (this.isPublished ? stored : 0) : stored;
  }

  // The body of the change that a save sends.
  get changes() {
    const definition = definitionOf(this.answers);
    const edited = Object.entries(difference(this.#savedDefinition ?? {}, definition));
    const changes = Object.fromEntries(edited.filter(([, value]) => value !== undefined));
    const unset = edited.filter(([, value]) => value === undefined).map(([name]) => name);
    const hasNewRounds = 'rounds' in changes;

    // The numbers in `max` count the stored periods, so both settings must get their dates at once.
    if (this.#hasRoundNumbers && (hasNewRounds || 'limits' in changes)) {
      Object.assign(changes, { rounds: definition.rounds, limits: definition.limits });
    }

    // The form has no question for an opening beside a list of rounds, so one from a file must not stay.
    const isListed = ['daily', 'listed'].includes(this.answers.repeat);
    const hasOwnOpening = this.campaign?.definition?.opens_at && this.canChange.opens_at === 'freely';
    // Without its list of rounds, an event keeps its opening unless the change names it.
    const opensAtOnce = this.answers.repeat === 'once' && this.answers.atOnce;
    if (((isListed && hasOwnOpening) || opensAtOnce) && hasNewRounds) unset.push('opens_at');
    return unset.length ? { ...changes, unset: [...new Set(unset)] } : changes;
  }

  refreshPlan() {
    return this.plan.refresh(() => ({
      definition: definitionOf(this.answers),
      changes: this.changes,
      campaign: this.campaign,
    }));
  }

  get pageChanges() {
    return difference(this.#savedOffer, offerOf(this.answers));
  }

  get pageDifferences() {
    // A generated description only repeats the rules.
    return differences({ ...this.#savedOffer, generated_description: undefined }, offerOf(this.answers));
  }

  /** Whether the page keeps a description that was there before, and that may name other rules. */
  get keepsDescription() {
    const { description, page, lang } = this.answers;
    return description !== '' && description === textOf(page.description, lang);
  }

  /** Whether a save changes the coupons that customers have. They show the event's current page. */
  get changesCoupons() {
    /** @type {(page: Schemas['EventPage'], title?: string) => Record<string, unknown>} */
    const face = (page, title) => ({
      benefit: page.benefit,
      pageTitle: page.title ?? title,
      conditions: page.conditions,
      steps: page.steps,
      picture: page.picture,
      choices: Object.values(this.campaign?.choices ?? {}).flatMap((all) =>
        all.map((one) => page.names?.[String(one)]),
      ),
    });
    const before = face(this.#savedOffer, this.#savedDefinition?.title);
    const after = face(offerOf(this.answers), definitionOf(this.answers).title);
    return !isSame(before, after) || this.trialChanges.some(({ field }) => COUPON_SETTINGS.includes(field));
  }

  // The definition in the form of a response, with the days, the total and the end of the server's plan.
  get preliminary() {
    const rules = stated({ ...rulesOf(this.answers), ...this.plan.rules });
    const { total, endsAt } = this.plan;
    return { ...rules, stock: rules.stock ?? total, counts: { quantity: total }, ends_at: endsAt };
  }

  /** Until the first save. @param {string} lang @param {(lang: string) => Record<string, string>} choiceNames */
  followLanguage(lang, choiceNames) {
    const { answers, isUnsaved } = this;
    if (!this.followsLanguage || this.campaign || answers.lang === lang) return;
    const [first] = answers.choices;
    const key = ['store', 'item'].find((one) => first?.name === choiceNames(answers.lang)[one]);
    if (key) first.name = choiceNames(lang)[key];
    Object.assign(answers, { lang, language: lang });
    if (!isUnsaved) this.#savedAnswers = JSON.stringify(answers);
  }

  // Asks the server about the event, and changes nothing.
  async check() {
    if (this.newFile && !this.newFile.found) throw refusal('file');
    await this.#checkUnchanged();
    await this.#checkEnd();
    if (this.campaign || this.#attempt) return;
    const definition = definitionOf(this.answers);
    const body = { ...stated(definition), draft: true };
    // The id becomes a part of the address, where a wrong one would name another route.
    if (!/^\w[\w.-]{0,63}$/.test(definition.id)) throw refusal('id');
    const { result } = await api(`${campaignPath(definition.id)}/apply?dry_run=true`, { method: 'POST', body }).catch(
      (problem) => {
        if (![409, 410].includes(problem.status)) throw problem;
        return { result: 'refused' };
      },
    );
    if (result !== 'created') throw refusal('id', 'taken');
  }

  // The question before a change names what the trial run says, so its refusal comes first. For a draft, the save reports it.
  async askOutline() {
    const [path, body] = this.campaign
      ? [`${this.#path}/change`, this.changes]
      : ['campaigns', { ...stated(definitionOf(this.answers)), draft: true }];
    const answer = await dryRun(path, body, this.campaign).catch((problem) => {
      if (this.isPublished && Object.keys(body).length) throw problem;
    });
    await this.refreshPlan();
    this.outline = answer?.plan;
    this.trialChanges = answer?.trial.changes ?? [];

    const outcome = this.isPublished ? answer : await this.#dryRunPublication(path, body);
    this.changePreview = outcome?.preview;
    this.hazards = outcome?.hazards;
    if (!this.campaign || !this.isPublished) return;

    const after = {
      ...withValues(this.campaign, this.trialChanges, 'to'),
      ...(this.answers.stock === '' && { stock: this.plan.total }),
      calendar: answer?.plan?.calendar ?? this.campaign.calendar,
      adjusted: this.changePreview?.adjusted,
    };
    this.versions = { before: withLastingLimits(this.campaign), after: withLastingLimits(after) };
  }

  /** A draft has no hazards or warnings before it is published. Only a mistake of its plan is reported at once.
   * @param {string} path @param {object} body */
  #dryRunPublication(path, body) {
    // The server would miss the codes of a file that is not imported yet.
    const codes = this.newFile && { imported_codes: false };
    return dryRun(path, { ...body, ...codes, draft: false }, this.campaign).catch((problem) => {
      if (problem.name === 'invalid_request' && problem.more.findings) throw problem;
    });
  }

  // Codes come last, so they only ever reach a campaign that the server has accepted from this form.
  async save() {
    const answers = JSON.stringify(this.answers);
    await this.#checkUnchanged();
    // After a part of a save, even the answers that the form began with are a change.
    this.#savedAnswers = '';
    if (!this.campaign) await this.#create();
    await this.#change();
    await this.#savePage();
    this.#savedTexts = { ...this.answers };
    if (this.newFile) await this.#importCodes();
    this.#savedAnswers = JSON.stringify({ ...JSON.parse(answers), id: this.campaign?.id });
  }

  async publish() {
    await this.save();
    // An earlier attempt may have succeeded without a response.
    if (this.isPublished) return;
    const unchangedSince = this.campaign;
    const send = acceptingSender(this.hazards);
    await this.#write(async (key) => {
      this.campaign = await send(`${this.#path}/publish`, { body: {}, key, unchangedSince });
    });
  }

  get #path() {
    return campaignPath(this.campaign?.id ?? '');
  }

  /** Whether a colleague has changed the event. Without unsaved answers, a win that locks some of them counts too. */
  async isOutdated() {
    const [known, knownPage] = [this.campaign ?? {}, this.#storedPage];
    const [campaign, page] = await Promise.all([api(this.#path), api(`${this.#path}/page`)]);
    // The revision can be that of an own write whose response was lost, or has just arrived.
    if (this.#unanswered || knownPage !== this.#storedPage) return false;
    if (revisionOf(campaign) !== revisionOf(known)) return true;
    return !this.isUnsaved && (!isSame(page, knownPage) || !isSame(campaign.can_change, this.campaign?.can_change));
  }

  // A save has several steps. This keeps the first from happening when a later one would be refused.
  async #checkUnchanged() {
    if (!this.campaign) return;
    const list = unclearList(this.answers);
    if (list) throw refusal(list, 'two_languages');
    await this.#unanswered?.();
    const [campaign, page] = await Promise.all([api(this.#path), api(`${this.#path}/page`)]);
    if (!this.isPublished && !campaign.draft) throw refusal('', 'published_meanwhile');
    // Publishing shows the whole page. Later, colleagues can change different parts of it.
    const parts = Object.keys(this.isPublished ? this.pageChanges : offerOf(this.answers));
    const hasOtherRules = revisionOf(campaign) !== revisionOf(this.campaign);
    if (hasOtherRules || differsIn(parts, page, this.#storedPage)) throw refusal('', 'changed_meanwhile');
    this.#storedPage = page;
    this.won = campaign.won;
  }

  /** Sends a write with a key of its own, until it has an answer. So the form always knows what it has changed.
   * @param {(key: string) => Promise<void>} send */
  async #write(send) {
    const key = randomKey();
    const attempt = async () => {
      this.#unanswered = undefined;
      await send(key).catch((problem) => {
        if (problem.isUnanswered) this.#unanswered = attempt;
        throw problem;
      });
    };
    await attempt();
  }

  // The server accepts a closing time after the last round, but ends the event with that round.
  async #checkEnd() {
    const isChanged = ['opens_at', 'closes_at', 'rounds'].some((field) => field in this.changes);
    if (!isChanged || this.answers.repeat === 'once' || !this.answers.closes_at) return;
    if (this.answers.untilNext && canLastUntilNext(this.answers)) return;

    const { closes_at: closing, ends_at: end } = await planDraft({ ...scheduleOf(this.answers), stock: 1 });
    if (closing !== end) throw refusal('closes_at', 'after_last_round', { end });
  }

  async #create() {
    const definition = (this.#attempt ??= definitionOf(this.answers));
    const body = { ...stated(definition), draft: true };
    const campaign = await api('campaigns', { method: 'POST', body }).catch((problem) => {
      if (!problem.isUnanswered) this.#attempt = undefined;
      throw problem.name === 'campaign_conflict' ? refusal('id', 'taken') : problem;
    });
    this.address = `#campaign=${campaign.id}`;
    history.replaceState(null, '', this.address);
    // A new page already has the server's defaults, which must not count as a colleague's change.
    this.#storedPage = await api(`${campaignPath(campaign.id)}/page`);
    // The same definition succeeds again, whatever a colleague has made of the draft since.
    const { changes } = await api(`${campaignPath(campaign.id)}/changes`);
    if (changes.length > 1) throw refusal('', 'changed_meanwhile');
    this.campaign = campaign;
    this.#savedDefinition = definition;
    // The draft may be that of an earlier attempt, and its id never changes.
    const wanted = definitionOf(this.answers).id;
    this.answers.id = definition.id;
    if (wanted !== definition.id) throw refusal('', 'created_earlier');
  }

  async #change() {
    const definition = definitionOf(this.answers);
    const { changes } = this;
    const unchangedSince = this.campaign;
    const send = acceptingSender(this.isPublished ? this.hazards : undefined);
    await this.#write(async (key) => {
      if (Object.keys(changes).length) {
        this.campaign = await send(`${this.#path}/change`, { body: changes, key, unchangedSince });
      }
      this.#savedDefinition = definition;
    });
  }

  async #savePage() {
    const offer = offerOf(this.answers);
    const earlier = this.#storedPage.generated_description;
    offer.generated_description = offer.description ? undefined : generateDescription(this.campaign, offer, earlier);
    const changes = difference(this.#savedOffer, offer);
    if (!Object.keys(changes).length) return;
    // The call replaces the whole page, and a colleague may have changed another part.
    const page = this.#storedPage;
    const body = { ...page, ...changes };
    // The server's public address counts more than that of an earlier event.
    if (this.answers.urlPrefix && !this.answers.url.trim() && !this.#savedOffer.url && page.url) body.url = page.url;
    await this.#write(async (key) => {
      this.#storedPage = await api(`${this.#path}/page`, { method: 'PUT', body, key, unchangedSince: page });
      this.#savedOffer = offer;
    }).catch((problem) => Promise.reject(pageProblem(problem)));
  }

  /** @param {string} path @param {string | Blob} body @param {string} key */
  async #sendCodes(path, body, key) {
    const unchangedSince = this.campaign ?? {};
    adoptRevision(unchangedSince, await api(`${this.#path}/${path}`, { method: 'POST', body, key, unchangedSince }));
    this.storedCodes = await api(`${this.#path}/codes?limit=1`);
  }

  async #importCodes() {
    const { file } = this;
    if (!this.isPublished) await this.#write((key) => this.#sendCodes('codes/remove?all=true', '', key));
    await this.#write(async (key) => {
      // A file that was taken back is sent again only if another one replaces it. If it has arrived, the revision tells.
      if (this.file !== file && (this.isPublished || !this.newFile)) return;
      await this.#sendCodes(`codes?${String(new URLSearchParams(file.query))}`, file.bytes, key);
      if (!this.isPublished && this.storedCodes?.total !== file.found.count) throw refusal('file', 'codes_differ');
      if (this.file === file) this.file = undefined;
    });
  }
}
