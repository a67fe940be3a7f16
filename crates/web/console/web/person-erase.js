// Erases a user: the question, the wait while the server pauses, and the result.
import { ask } from './actions.js';
import { api, campaignPath, Problem, serverNow } from './api.js';
import { count, html } from './html.js';
import { enTime, koTime } from './person-answers.js';

// The time between two questions for the result.
export const ERASURE_MS = 500;

const words = {
  ko: {
    question: '이 고객의 개인정보를 삭제하시겠습니까?',
    yes: '영구 삭제',
    again: '다시 삭제',
    effects: [
      '모든 이벤트의 기록에서 고객 ID를 지웁니다. 되돌릴 수 없습니다.',
      '결제 전인 쿠폰과 대기 순서는 취소됩니다. 이미 받은 쿠폰은 번호로 계속 쓸 수 있습니다.',
      '개인 링크는 폐기됩니다. 로그인하거나 새 링크를 받으면 진행 중인 이벤트에 다시 참여할 수 있습니다.',
      '삭제하는 동안 서버가 멈춰 모든 고객과 계산대가 기다립니다. 데이터 1GB에 30초쯤 걸립니다.',
      '이미 만든 백업과 내려받은 파일은 따로 지워야 합니다.',
    ],
    usesLost: (n) =>
      `이 고객의 쿠폰 ${count(n)}장은 쇼핑몰 테이블에서 찾을 수 없게 됩니다. 결과에서 사용 여부를 알 수 없는 쿠폰으로 집계되니, 필요하면 결과를 먼저 내려받아 주세요.`,
    refusals: {
      erasure_running: '다른 삭제가 진행 중입니다. 잠시 뒤에 다시 시도해 주세요.',
      no_such_route: '이 서버는 콘솔에서 삭제할 수 없습니다. 개발팀에 요청해 주세요.',
      lost: '서버의 응답이 없어 삭제가 시작되었는지 알 수 없습니다. 한 번 더 눌러도 안전합니다.',
    },
    running: ['삭제하는 중입니다', () => '서버가 잠시 멈춥니다. 결과가 나올 때까지 이 화면을 열어 두세요.'],
    done: [
      '개인정보를 삭제했습니다',
      ({ erased }) => `기록 ${count(erased)}건에서 고객 ID를 지웠습니다. 이전 백업과 내려받은 파일은 따로 지워 주세요.`,
    ],
    nothing: [
      '지울 기록이 없었습니다',
      () => '이 ID가 들어 있는 기록을 찾지 못했습니다. 이미 삭제했거나 ID가 다를 수 있습니다.',
    ],
    partly: [
      '일부가 지워지지 않았습니다',
      ({ erased, left }) =>
        `${count(erased)}건을 지웠지만 ${count(left)}곳에 고객 ID가 남아 있습니다. 개발팀에 확인을 요청해 주세요.`,
    ],
    opening_soon: ['지금은 삭제할 수 없습니다', () => '10분 안에 오픈하는 이벤트가 있어 서버를 멈출 수 없습니다.'],
    opening: (title, at) => `‘${title}’${at ? `, ${koTime(at)} 오픈` : ''}`,
    afterOpening: '오픈이 끝난 뒤에 다시 시도해 주세요.',
    afterRounds:
      '다음 회차까지 10분 넘게 남았을 때 다시 시도해 주세요. 회차 간격이 그보다 짧으면 마지막 회차 뒤나 이벤트를 종료한 뒤에 삭제할 수 있습니다.',
    rush: [
      '지금은 삭제할 수 없습니다',
      () => '참여하는 고객이 많아 서버를 멈출 수 없습니다. 한가할 때 다시 시도해 주세요.',
    ],
    error: ['삭제를 마치지 못했습니다', () => '다시 시도해 주세요. 또 실패하면 개발팀에 확인을 요청해 주세요.'],
    unknown: ['삭제되었는지 알 수 없습니다', () => '서버가 결과를 알려 주지 못했습니다. 한 번 더 삭제해도 안전합니다.'],
    detail: '개발팀에 전달할 내용',
  },
  en: {
    question: 'Erase this user?',
    yes: 'Erase permanently',
    again: 'Erase again',
    effects: [
      'The user’s ID is removed from all event records. This cannot be undone.',
      'Reservations and places on waitlists are cancelled. Coupon codes remain valid.',
      'Their personal links stop working. With a login or a new link, this person can win again in running events.',
      'The server pauses, so all customers and POS terminals wait. That takes about 30 seconds for each GB of data.',
      'Earlier backups and downloads still contain the ID. Delete them yourself.',
    ],
    usesLost: (n) =>
      `Coupons of this user that can then no longer be found in the shop’s table: ${count(n)}. The results will count their use as unknown, so download them first if you need them.`,
    refusals: {
      erasure_running: 'Another erasure is running. Try again in a moment.',
      no_such_route: 'This server cannot erase from the console. Ask your developers.',
      lost: 'The server has not responded, so the erasure may have begun. It is safe to try again.',
    },
    running: ['Erasing', () => 'The server is paused while erasing. Keep this page open to see the result.'],
    done: [
      'User erased',
      ({ erased }) => `Records changed: ${count(erased)}. Earlier backups and downloads still contain the ID.`,
    ],
    nothing: ['There was nothing to erase', () => 'No records contain this ID. It may be misspelt or already erased.'],
    partly: [
      'The ID was only partly erased',
      ({ erased, left }) =>
        `Records changed: ${count(erased)}. Places that still contain the ID: ${count(left)}. Tell your developers.`,
    ],
    opening_soon: ['Not erased', () => 'An event opens within 10 minutes, so the server cannot pause.'],
    opening: (title, at) => `“${title}”${at ? ` opens at ${enTime(at)}` : ''}`,
    afterOpening: 'Try again after the opening.',
    afterRounds:
      'Try again more than 10 minutes before a round. If rounds are shorter, wait for the last one or close the event.',
    rush: ['Not erased', () => 'Traffic is high, so the server cannot pause. Try again at a quiet time.'],
    error: ['The erasure did not finish', () => 'Try again. If it fails again, tell your developers.'],
    unknown: ['Result unknown', () => 'The server could not confirm the result. It is safe to erase again.'],
    detail: 'Details for developers',
  },
};
const own = () => words[document.documentElement.lang];

export async function askToErase(button, _, page) {
  const t = own();
  const { user } = page.data;
  // The real request shows why a dry run has failed.
  const preview = await api('erasures?dry_run=true', { method: 'POST', body: { user } }).catch(() => undefined);
  const effects = [...t.effects, ...(preview?.uses_lost ? [t.usesLost(preview.uses_lost)] : [])];
  let erasure;
  await ask({
    title: t.question,
    yes: t.yes,
    isFinal: true,
    body: html`
      <p class="quote"><b>${user}</b></p>
      <ul class="effects">${effects.map((effect) => html`<li>${effect}</li>`)}</ul>`,
    send: async () => (erasure = await api('erasures', { method: 'POST', body: { user } })),
    explain: ({ status, name }) => t.refusals[status === 0 ? 'lost' : name],
  });
  if (!erasure) return;
  // The address has the id too.
  history.replaceState(null, '', location.pathname + location.search);
  page.data = { user, erasure };
  page.draw(true);
}

function outcomeOf({ state, reason, erased, left }) {
  if (state === 'done') return left > 0 ? 'partly' : erased > 0 ? 'done' : 'nothing';
  return reason ?? state;
}

// The event that prevents an erasure. The server names it only in the sentence for developers.
async function openingEvent({ reason, detail }) {
  const id = reason === 'opening_soon' && detail.match(/(\S+) opens within/)?.[1];
  return id ? api(campaignPath(id)).catch(() => undefined) : undefined;
}

function Opening(t, { id, title, opens_at: opensAt, round, rounds }) {
  const at = [opensAt, round?.opens_at, round?.next_opens_at].find((time) => Date.parse(time) > serverNow());
  return html`
    <p class="row"><a href="campaigns#${new URLSearchParams({ campaign: id })}">${t.opening(title || id, at)}</a></p>
    <p class="row">${rounds ? t.afterRounds : t.afterOpening}</p>`;
}

export function Erasure({ user, erasure, event }) {
  const t = own();
  const outcome = outcomeOf(erasure);
  const [title, text] = t[outcome];
  const Detail = html`<details><summary>${t.detail}</summary><p lang="en">${erasure.detail}</p></details>`;
  const canRepeat = ['failed', 'unknown'].includes(erasure.state);
  return html`
    <div class="verdict" ${outcome === 'running' && html`data-unsaved`}>
      <p class="soft">${user}</p>
      <h1 tabindex="-1">${title}</h1>
      <p>${text(erasure)}</p>
      ${event ? Opening(t, event) : outcome === 'opening_soon' && html`<p class="row">${t.afterOpening}</p>`}
      ${!event && ['partly', 'error', 'opening_soon'].includes(outcome) && Detail}
      ${canRepeat && html`<p class="row"><button class="button" data-do="erase">${t.again}</button></p>`}
    </div>`;
}

// Asks for the result until there is one. While the server pauses, it answers nothing or 503.
export async function refreshErasure(data, page) {
  if (data.erasure.state !== 'running') return;

  const erasure = await api(`erasures/${data.erasure.id}`).catch((problem) => {
    if (!(problem instanceof Problem)) throw problem;
    return { state: problem.isUnanswered ? 'running' : 'unknown' };
  });
  const event = await openingEvent(erasure);
  if (erasure.state !== 'running' && page.data === data) {
    page.data = { user: data.user, erasure, event };
    page.draw(true);
  }
}
