// What the server makes of the form's answers: the days, the total, the end, and the times of the next win.
/** @import { Campaign, Schemas } from './api-types.js' */
import { api, campaignPath, Problem, randomKey } from './api.js';
import { withValues } from './campaign-changes.js';
import { stated } from './editor-definition.js';
import { dryRun } from './hazards.js';
import { limitsAfter } from './rules-limits.js';

/** The settings that a plan's sums and times depend on. */
const PLANNED = [
  ...['zone', 'opens_at', 'closes_at', 'rounds', 'choices', 'choice_times', 'limits', 'stock', 'require'],
  ...['per_user_limit', 'max_quantity', 'draw_seconds', 'draw_beacon', 'hold_seconds', 'hold_until', 'hold_for_round'],
  ...['valid_from', 'valid_until', 'valid_days', 'valid_zone', 'valid_for_round'],
];

/** @param {Record<string, any>} settings */
const plannedPart = (settings) =>
  Object.fromEntries(Object.entries(settings).filter(([name]) => PLANNED.includes(name)));

/** What the server would make of a new draft with these settings. Without `data`, it does not read the shop's table. */
export const planDraft = (settings = {}) =>
  api('campaigns?dry_run=true', { method: 'POST', body: { ...stated(settings), id: randomKey(), draft: true } });

const SCHEDULE = ['zone', 'opens_at', 'closes_at', 'rounds'];

/** The days of a response. Only a list of rounds has an opening that was not written. @param {any} campaign */
const daysOf = ({ rounds, calendar, opens_at: opening }) => ({
  rounds,
  calendar,
  ...(rounds?.at && { opens_at: opening }),
});

/** The days and the limits of the event after a write. @param {any} response of its dry run */
function rulesAfter(response) {
  const after = { ...withValues(response, response.trial.changes ?? [], 'to'), calendar: response.plan.calendar };
  // A closed event has no rounds ahead, so its sentence tells what was written.
  return { ...daysOf(after), ...(after.state !== 'closed' && { limits: limitsAfter(after) }) };
}

/**
 * The days of answers that the server rejects, such as those with an unnamed store.
 * @param {Record<string, any>} definition @param {object} changes @param {Campaign} [campaign]
 */
async function planDays(definition, changes, campaign) {
  const { rounds, zone, opens_at, closes_at } = definition;
  if (!rounds.daily && !rounds.at && !rounds.every_seconds) return {};
  if (campaign && !SCHEDULE.some((name) => name in changes)) return daysOf(campaign);
  return planDraft({ rounds, zone, opens_at, closes_at, stock: 1 }).then(daysOf, ignoreRejection);
}

export class LivePlan {
  /** The settings that must agree with each other, as of the latest response. They have the form of a response.
   * @type {Record<string, any>} */
  rules = {};
  /** Absent while the server rejects the answers. @type {Schemas['CampaignPlan'] | undefined} */
  #plan;
  /** The settings that were asked about last. */
  #asked = '';
  /** Ends with the response to that question. @type {Promise<void> | undefined} */
  #pending;

  get isOutdated() {
    return this.#pending !== undefined;
  }

  get total() {
    return this.#term('units')?.units;
  }

  /** The sum of all rounds and values. */
  get sumOfRows() {
    return this.#term('units')?.limits_total;
  }

  get endsAt() {
    return this.#term('closes')?.at;
  }

  get nextWin() {
    return this.#plan?.next_win;
  }

  /** @param {string} kind */
  #term(kind) {
    return this.#plan?.terms.find((term) => term.kind === kind)?.value;
  }

  /**
   * Asks until the plan is that of the latest answers, with one request at a time.
   * @param {() => { definition: object, changes: object, campaign?: Campaign }} read
   */
  async refresh(read) {
    this.#pending ??= this.#catchUp(read).finally(() => (this.#pending = undefined));
    await this.#pending;
  }

  /** @param {() => { definition: object, changes: object, campaign?: Campaign }} read */
  async #catchUp(read) {
    for (;;) {
      const { definition, changes, campaign } = read();
      const settings = plannedPart(definition);
      if (JSON.stringify(settings) === this.#asked) return;
      this.#asked = JSON.stringify(settings);

      // The title keeps a change from being empty.
      const response = campaign
        ? dryRun(
            /** @type {const} */ (`${campaignPath(campaign.id)}/change`),
            { title: campaign.title, ...changes },
            campaign,
          )
        : planDraft(settings);
      const accepted = await response.catch(ignoreRejection);
      const planned = accepted ? rulesAfter(accepted) : await planDays(settings, changes, campaign);

      const { opens_at, rounds, limits, choices } = settings;
      this.rules = { opens_at, rounds: stated(rounds), limits, choices, definition: settings, ...planned };
      this.#plan = accepted?.plan;
    }
  }
}

/** Saving reports it, at its question. @param {unknown} problem */
function ignoreRejection(problem) {
  if (!(problem instanceof Problem)) throw problem;
  return undefined;
}
