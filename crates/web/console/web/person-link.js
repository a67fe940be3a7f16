// The personal link of one customer: whether it exists, and the buttons that copy and withdraw it.
/** @import { Campaign, Schemas } from './api-types.js' */
import { copy, find, say } from './actions.js';
import { api, campaignPath, Problem } from './api.js';
import { timeWords } from './dates.js';
import { html, Icon } from './html.js';
import { askToWithdraw } from './link-withdraw.js';
import { linkWords } from './link-words.js';

/** @typedef {{ campaign: Campaign, user: string, link?: Schemas['PersonLink'] }} Person */

const ko = {
  none: '이 고객에게 만든 링크가 없습니다. 이벤트의 공유 탭에서 명단을 올려 만들 수 있습니다.',
  exists: '이 고객에게 만든 링크가 있습니다. 링크를 가진 사람은 누구나 이 고객으로 참여하니 본인에게만 보내 주세요.',
  withdrawn: (/** @type {string} */ time) => `${time}에 링크를 폐기했습니다. 그 뒤에 만든 새 링크만 열립니다.`,
  copy: '링크 복사',
  copyNew: '새 링크 복사',
};

/** @type {typeof ko} */
const en = {
  none: 'This customer has no link. To create one, upload a list on the event’s Share tab.',
  exists: 'This customer has a link. Anyone who has it can take part as this customer, so send it only to them.',
  withdrawn: (time) => `The link was withdrawn on ${time}. Only links created after that work.`,
  copy: 'Copy link',
  copyNew: 'Copy new link',
};

/** @param {Person} person @param {boolean} mayChange */
export function Link({ link }, mayChange) {
  if (!link) return '';
  const t = document.documentElement.lang === 'ko' ? ko : en;
  const { exists, withdrawn_at: withdrawnAt } = link;
  const state = withdrawnAt ? t.withdrawn(timeWords(withdrawnAt)) : t[exists ? 'exists' : 'none'];
  const Buttons = html`
    <div class="row">
      <button class="button quiet" data-do="copyLink">${Icon('copy')}<span>${withdrawnAt ? t.copyNew : t.copy}</span></button>
      <button class="button quiet" data-do="withdrawLink">${linkWords().withdraw}</button>
    </div>`;
  return html`
    <section class="erase">
      <div><h2>${linkWords().title}</h2><p class="soft">${state}</p><p id="personal-link" data-keep role="status"></p></div>
      ${exists && mayChange && Buttons}
    </section>`;
}

/** @type {Record<string, (button: HTMLElement, t: unknown, page: { data: Person, load(): unknown }) => unknown>} */
export const linkActions = {
  // The page also shows the link, because Safari denies clipboard access after a request.
  async copyLink(button, t, { data: { campaign, user } }) {
    const output = find('#personal-link');
    /** @type {Record<string, string>} */
    const obstacles = linkWords().obstacles;
    try {
      const body = { link_users: [user] };
      const [{ url }] = (await api(`${campaignPath(campaign.id)}/links`, { method: 'POST', body })).links;
      output.textContent = url ?? obstacles.url;
      if (url) await copy(button, url);
    } catch (problem) {
      if (!(problem instanceof Problem && obstacles[problem.more.field ?? ''])) throw problem;
      output.textContent = obstacles[problem.more.field ?? ''];
    }
  },
  async withdrawLink(button, t, page) {
    const { data } = page;
    const result = await askToWithdraw(data.campaign, { user: data.user });
    if (!result || page.data !== data) return;
    await page.load();
    say(result);
    find('[data-do=withdrawLink]')?.focus();
  },
};
