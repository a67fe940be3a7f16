// Asks for the address at which customers open an event. That of the console is often one that only staff can reach.
import { ask, say } from './actions.js';
import { api, campaignPath, Problem } from './api.js';
import { html } from './html.js';

/** @type {Record<string, Record<string, string>>} */
const words = {
  ko: {
    title: '고객이 접속하는 주소를 알려 주세요',
    label: '이벤트 페이지 주소',
    hint: '링크와 QR 코드에 씁니다. 도메인만 입력하면 이벤트 경로를 붙입니다. 모르면 서버를 설치한 담당자에게 물어봐 주세요.',
    yes: '주소 저장',
    done: '주소를 저장했습니다',
    invalid: 'https://로 시작하는 주소를 입력해 주세요.',
    changed: '그사이 다른 곳에서 페이지를 바꿨습니다. 한 번 더 눌러 주세요.',
  },
  en: {
    title: 'Where do customers open this event?',
    label: 'Address of the event page',
    hint: 'Links and the QR code use it. After a domain alone, the event’s path is added. If you are not sure, ask who runs the server.',
    yes: 'Save address',
    done: 'The address was saved',
    invalid: 'Enter an address that begins with https://.',
    changed: 'The page was changed elsewhere meanwhile. Press again.',
  },
};

/** @param {string} text @param {string} id */
function pageAddress(text, id) {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (!url?.protocol.startsWith('http')) throw new Problem(422, { type: 'invalid_request' });
  if (url.pathname === '/') url.pathname = `/e/${encodeURIComponent(id)}`;
  // A personal link has its token there.
  url.hash = '';
  return url.href;
}

/** Returns whether the address was saved. @param {string} id */
export async function askForAddress(id) {
  const t = words[document.documentElement.lang];
  const path = /** @type {const} */ (`${campaignPath(id)}/page`);
  const isSaved = await ask({
    title: t.title,
    yes: t.yes,
    body: html`
      <div class="field">
        <label for="address">${t.label}</label>
        <input id="address" name="address" inputmode="url" placeholder="https://events.example.com/e/${id}" required
          autocomplete="off" autocapitalize="off" spellcheck="false" aria-describedby="address-hint">
        <p class="hint" id="address-hint">${t.hint}</p>
      </div>`,
    async send(fields) {
      const url = pageAddress(String(fields.get('address')).trim(), id);
      const page = await api(path);
      await api(path, { method: 'PUT', body: { ...page, url }, unchangedSince: page });
    },
    explain: ({ status }) => (status === 422 ? t.invalid : status === 412 ? t.changed : undefined),
  });
  if (isSaved) say(t.done);
  return isSaved;
}
