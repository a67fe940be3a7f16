// The part of a dialog that says what an action will do. It follows the fields, and can wait for the server's dry run.
/** @import { Campaign, Schemas } from './api-types.js' */
import { Problem } from './api.js';
import { words } from './campaign-actions-words.js';
import { ChangeRows, warningTexts } from './change-preview.js';
import { problemText } from './common-words.js';
import { html } from './html.js';

/** @typedef {{ texts: unknown[], preview?: Schemas['ChangePreview'] }} Outcome */

const own = () => words[document.documentElement.lang === 'ko' ? 'ko' : 'en'];

export const Effects = () => html`<div class="form" id="effects" aria-live="polite"><p>${own().counting}</p></div>`;

/**
 * Returns the `onInput` of a dialog with `Effects`.
 * @param {object} dialog
 * @param {Campaign} dialog.campaign
 * @param {Schemas['EventPage']} [dialog.page]
 * @param {(fields: FormData) => Promise<Outcome>} dialog.predict
 * @param {(problem: Problem) => string | undefined} dialog.explain words a rejected dry run
 * @param {boolean} [dialog.isFixed] whether the effects are the same whatever the fields say
 * @returns {(form: HTMLFormElement) => Promise<void>}
 */
export function followEffects({ campaign, page, predict, explain, isFixed }) {
  let latest = 0;
  return async (form) => {
    if (isFixed && latest > 0) return;

    const number = ++latest;
    const [effects, why] = form.querySelectorAll('#effects, #why');
    /** @type {(outcome: Outcome, rejection?: string) => void} */
    const show = ({ texts, preview }, rejection) => {
      if (number !== latest) return;
      const items = [...warningTexts(preview, campaign), ...texts]
        .filter(Boolean)
        .map((text) => html`<li>${text}</li>`);
      effects.innerHTML = html`${ChangeRows(preview, campaign, page)}<ul class="effects">${items}</ul>`;
      if (rejection) why.textContent = rejection;
    };

    why.textContent = '';
    if (!isFixed && !form.checkValidity()) return show({ texts: [own().incomplete] });

    try {
      return show(await predict(new FormData(form)));
    } catch (problem) {
      if (!(problem instanceof Problem)) throw problem;
      // The text for a lost response speaks of a write, but a dry run has changed nothing.
      const explanation = problem.status === 0 ? undefined : explain(problem);
      return show({ texts: [] }, explanation ?? problemText(problem));
    }
  };
}
