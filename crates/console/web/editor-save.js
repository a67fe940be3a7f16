// The event that is being edited, and how it gets to the server. Each step is safe to repeat.
import { api, campaignPath, Problem, revisionOf, serverNow } from './api.js';
import { definitionOf, difference, offerOf, stated } from './editor-definition.js';
import { lastRoundEnd } from './rules-rounds.js';
import { isSame } from './rules.js';

// A refusal that the editor finds itself. `name` selects its text.
export const refusal = (field, name = 'invalid', more = {}) => new Problem(422, { type: name, field, ...more });

const post = (path, body, unchangedSince) => api(path, { method: 'POST', body, unchangedSince });
const isUnanswered = ({ status }) => status === 0 || status >= 500;
const differsIn = (fields, a, b) => fields.some((field) => !isSame(a[field], b[field]));

// Each of these moments fixes some settings.
export function passedMoments(campaign) {
  if (!campaign || campaign.draft) return { creation: Boolean(campaign) };
  // An event whose coupons have ended is shown as closed, but can go on if they become valid for longer.
  const hasEnded = campaign.state === 'closed' && !(Date.parse(campaign.valid_until) <= serverNow());
  return { creation: true, opening: hasEnded || Date.parse(campaign.opens_at) <= serverNow(), closing: hasEnded };
}

export class Work {
  /** The campaign as the server last returned it. @type {any} */
  campaign;
  /** The partner's file that is not imported yet. @type {any} */
  file;
  /** The answer of `GET …/codes`. @type {any} */
  storedCodes;
  /** The latest refusal, and the question that it is about.
   * @type {{ question: string, text: (t: any) => string } | undefined} */
  problem;
  /** Ends when the pictures and the file that were chosen have been answered. @type {Promise<unknown>} */
  uploads = Promise.resolve();
  isBusy = false;
  isJustSaved = false;
  openSections = new Set();
  // The rows that the latest paste has left out, by choice.
  skippedRows = new Map();
  preview = { state: 'open', dark: undefined };
  #savedAnswers;
  #savedDefinition;
  #savedOffer = {};
  // A creation without an answer. The draft may exist.
  #attempt;
  // The page as the server last returned it.
  #storedPage = {};
  // After a save without an answer, a change on the server may be this form's own.
  #hasLostAnswer = false;

  constructor(answers, campaign) {
    this.answers = answers;
    this.campaign = campaign;
    this.address = location.hash;
    // An opening while somebody types must not lock an answer that they then cannot take back.
    this.passed = passedMoments(campaign);
    this.#savedAnswers = JSON.stringify(answers);
    if (!campaign) return;
    this.#storedPage = answers.page;
    this.#savedDefinition = definitionOf(answers);
    this.#savedOffer = { ...offerOf(answers), description: answers.page.description };
  }

  get isPublished() {
    return Boolean(this.campaign) && !this.campaign.draft;
  }

  get newFile() {
    return this.answers.codes === 'file' ? this.file : undefined;
  }

  get isUnsaved() {
    return Boolean(this.newFile) || JSON.stringify(this.answers) !== this.#savedAnswers;
  }

  // A new file replaces the codes of a draft, and adds to those of a published event.
  get codeCount() {
    const stored = this.storedCodes?.total ?? 0;
    return this.newFile ? (this.newFile.found?.count ?? 0) + (this.isPublished ? stored : 0) : stored;
  }

  get changes() {
    return difference(this.#savedDefinition ?? {}, definitionOf(this.answers));
  }

  get pageChanges() {
    return difference(this.#savedOffer, offerOf(this.answers));
  }

  // Asks the server about the event, and changes nothing.
  async check() {
    if (this.newFile && !this.newFile.found) throw refusal('file');
    await this.#checkUnchanged();
    this.#checkEnd();
    if (this.campaign || this.#attempt) return;
    const definition = definitionOf(this.answers);
    const body = { ...stated(definition), draft: true };
    // The id becomes a part of the address, where a wrong one would name another route.
    if (!/^\w[\w.-]*$/.test(definition.id)) throw refusal('id');
    const { result } = await post(`${campaignPath(definition.id)}/apply?dry_run=true`, body).catch((problem) => {
      if (![409, 410].includes(problem.status)) throw problem;
      return { result: 'refused' };
    });
    if (result !== 'created') throw refusal('id', 'taken');
  }

  // Codes come last, so they only ever reach a campaign that the server has accepted from this form.
  async save() {
    const answers = JSON.stringify(this.answers);
    await this.#checkUnchanged();
    if (!this.campaign) await this.#create();
    try {
      await this.#change();
      await this.#savePage();
      this.#hasLostAnswer = false;
    } catch (/** @type {any} */ problem) {
      this.#hasLostAnswer ||= isUnanswered(problem);
      throw problem;
    }
    if (this.newFile) await this.#importCodes();
    this.#savedAnswers = JSON.stringify({ ...JSON.parse(answers), id: this.campaign.id });
  }

  async publish() {
    await this.save();
    this.campaign = await post(`${this.#path}/publish`, {}, this.campaign);
  }

  get #path() {
    return campaignPath(this.campaign.id);
  }

  // A save has several steps. This keeps the first from happening when a later one would be refused.
  async #checkUnchanged() {
    if (!this.campaign) return;
    const [campaign, page] = await Promise.all([api(this.#path), api(`${this.#path}/page`)]);
    if (!this.isPublished && !campaign.draft) throw refusal('', 'published_meanwhile');
    if (this.#hasLostAnswer) {
      this.campaign = campaign;
      this.#storedPage = page;
      return;
    }
    // Publishing shows the whole page. Later, colleagues can change different parts of it.
    const parts = Object.keys(this.isPublished ? this.pageChanges : offerOf(this.answers));
    const hasOtherRules = revisionOf(campaign) !== revisionOf(this.campaign);
    if (hasOtherRules || differsIn(parts, page, this.#storedPage)) throw refusal('', 'changed_meanwhile');
    this.#storedPage = page;
  }

  // The server accepts a closing time after the last round, but ends the event with that round.
  #checkEnd() {
    if (!['opens_at', 'closes_at', 'rounds'].some((field) => field in this.changes)) return;
    const definition = definitionOf(this.answers);
    const end = lastRoundEnd(definition);
    if (Date.parse(definition.closes_at ?? '') > end) throw refusal('closes_at', 'after_last_round', { end });
  }

  async #create() {
    const definition = (this.#attempt ??= definitionOf(this.answers));
    try {
      this.campaign = await post('campaigns', { ...stated(definition), draft: true });
    } catch (/** @type {any} */ problem) {
      if (!isUnanswered(problem)) this.#attempt = undefined;
      throw problem.name === 'campaign_conflict' ? refusal('id', 'taken') : problem;
    }
    this.#savedDefinition = definition;
    this.passed = passedMoments(this.campaign);
    // The draft may be that of an earlier attempt, and these settings never change.
    const {
      id,
      imported_codes: isImported,
      code_pattern = '',
      service_confirms,
      claim_again_after_cancel,
    } = definition;
    const wanted = definitionOf(this.answers);
    const codes = isImported ? 'file' : 'auto';
    Object.assign(this.answers, { id, codes, code_pattern, service_confirms, claim_again_after_cancel });
    this.address = `#campaign=${id}`;
    history.replaceState(null, '', this.address);
    if (!isSame(wanted, definitionOf(this.answers))) throw refusal('', 'created_earlier');
  }

  async #change() {
    const [definition, { changes }] = [definitionOf(this.answers), this];
    // The server would derive this one from the others.
    if ('limits' in changes || 'max_quantity' in changes) changes.per_user_limit = definition.per_user_limit;
    if (JSON.stringify(changes) !== '{}') this.campaign = await post(`${this.#path}/change`, changes, this.campaign);
    this.#savedDefinition = definition;
  }

  async #savePage() {
    const [offer, changes] = [offerOf(this.answers), this.pageChanges];
    if (!Object.keys(changes).length) return;
    // The call replaces the whole page, and a colleague may have changed another part.
    const page = revisionOf(this.#storedPage) ? this.#storedPage : await api(`${this.#path}/page`);
    const body = { ...page, ...changes };
    this.#storedPage = await api(`${this.#path}/page`, { method: 'PUT', body, unchangedSince: page });
    this.#savedOffer = offer;
  }

  async #importCodes() {
    const { bytes, query, found } = this.file;
    if (!this.isPublished) {
      // The codes of a published event must stay.
      await this.#checkUnchanged();
      // After an interruption, nobody knows which codes the draft has. Publishing then needs a file.
      this.storedCodes = undefined;
      await post(`${this.#path}/codes/remove?all=true`, '');
    }
    const { total } = await post(`${this.#path}/codes?${new URLSearchParams(query)}`, bytes);
    this.storedCodes = await api(`${this.#path}/codes?limit=1`);
    if (!this.isPublished && total !== found.count) throw refusal('file', 'codes_differ');
    this.file = undefined;
  }
}
