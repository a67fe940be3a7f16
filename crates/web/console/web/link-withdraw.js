// The dialog that withdraws the personal link of one customer, or all links of an event.
/** @import { Campaign } from './api-types.js' */
import { ask, say } from './actions.js';
import { api, campaignPath, randomKey } from './api.js';
import { html } from './html.js';
import { linkWords } from './link-words.js';

function UserField() {
  const t = linkWords();
  return html`
    <div class="field">
      <label for="link-user">${t.user}</label>
      <input id="link-user" name="user" pattern=".*\\S.*" required autocomplete="off" autocapitalize="off"
        spellcheck="false" aria-describedby="link-user-hint">
      <p class="hint" id="link-user-hint">${t.userHint}</p>
    </div>`;
}

/**
 * Returns the result in words, or nothing if the answer was no. Without `user` and `all`, it asks for the customer.
 * @param {Campaign} campaign @param {{ user?: string, all?: boolean }} whose
 */
export async function askToWithdraw({ id, title, state }, { user, all = false }) {
  const t = linkWords();
  const effects = [...t.effects, state === 'closed' ? t.obstacles.state : t.canRenew];
  if (all && state !== 'closed') effects.push(`${t.winAgain} ${t.startOver}`);
  // A repetition has the same key, so it leaves a link alone that was made meanwhile.
  const keys = new Map();
  let named = user ?? '';
  const isDone = await ask({
    title: all ? t.askAll : t.askOne,
    yes: all ? t.withdrawAll : t.withdraw,
    isFinal: true,
    body: html`
      <p class="quote"><b>${[user, title].filter(Boolean).join(' · ')}</b></p>
      ${!all && !user && UserField()}
      <ul class="effects">${effects.map((effect) => html`<li>${effect}</li>`)}</ul>`,
    send(fields) {
      named = user ?? String(fields.get('user')).trim();
      if (!keys.has(named)) keys.set(named, randomKey());
      const body = all ? { all } : { link_users: [named] };
      return api(`${campaignPath(id)}/links/withdraw`, { method: 'POST', body, key: keys.get(named) });
    },
    explain: ({ status, more }) => (status === 0 ? t.lost : status === 422 ? t.badUser : t.obstacles[more.field]),
  });
  if (!isDone) return undefined;
  const result = (all ? t.allWithdrawn : t.withdrawn(named)) + (state === 'closed' ? ` ${t.ofEnded}` : '');
  say(result);
  return result;
}
