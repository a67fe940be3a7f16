// What an event has read from its Kafka topic.
/** @import { Campaign, Schemas } from './api-types.js' */
import { count, Figure, html } from './html.js';

/** @typedef {Schemas['IntakeStatus']} Status */

const COUNTS = /** @type {const} */ (['read', 'accepted', 'skipped', 'dead_lettered', 'lag']);

const ko = {
  title: 'Kafka 접수 토픽',
  counts: { read: '읽음', accepted: '접수', skipped: '건너뜀', dead_lettered: '데드 레터', lag: '대기(랙)' },
  lastError: '마지막 오류',
  /** @param {Status} status */
  states: ({ overlaps_with: other, similar_topic: similar, problem }) => ({
    ok: '정상',
    ended: '종료',
    unreadable: `토픽을 읽을 수 없음, 개발팀에 전달: ${problem}`,
    overlap: `${other} 이벤트도 같은 요청을 접수함. intake_filter로 구분하거나 한쪽을 종료하세요`,
    no_topic: similar ? `토픽 없음. ${similar}의 오타인지 확인하세요` : '토픽이 아직 없음',
    all_invalid: '형식 오류로 접수된 요청이 없음. 마지막 오류를 개발팀에 전달하세요',
    latest_invalid: '최근 요청이 계속 형식 오류로 접수되지 않음. 마지막 오류를 개발팀에 전달하세요',
    some_invalid: '일부 요청에 형식 오류가 있음',
    no_match: '지금까지의 요청을 모두 건너뜀. intake_filter를 확인하세요',
  }),
};

/** @type {typeof ko} */
const en = {
  title: 'Kafka intake topic',
  counts: { read: 'Read', accepted: 'Accepted', skipped: 'Skipped', dead_lettered: 'Dead-lettered', lag: 'Lag' },
  lastError: 'Last error',
  states: ({ overlaps_with: other, similar_topic: similar, problem }) => ({
    ok: 'OK',
    ended: 'ended',
    unreadable: `${problem}`,
    overlap: `${other} takes the same requests. Give each an intake_filter, or end one`,
    no_topic: similar ? `does not exist. Did you mean ${similar}?` : 'does not exist yet',
    all_invalid: 'no request was valid. Show the last error to your developers',
    latest_invalid: 'the latest requests were invalid. Show the last error to your developers',
    some_invalid: 'some requests were invalid',
    no_match: 'all requests so far were skipped. Check intake_filter',
  }),
};

const words = () => (document.documentElement.lang === 'ko' ? ko : en);

/** @param {Campaign} campaign */
export function Intake({ intake, intake_topic: topic }) {
  if (!intake) return false;
  const t = words();
  const figures = COUNTS.map((name) => {
    const records = intake[name];
    return records !== undefined && Figure({ label: t.counts[name], value: count(records) });
  });
  return html`
    <section class="intake" aria-labelledby="intake-title">
      <h2 id="intake-title">${t.title} <code>${topic}</code></h2>
      <p>${t.states(intake)[intake.state]}</p>
      <dl class="figures">${figures}</dl>
      ${intake.last_error && html`<p class="soft">${t.lastError}: <span lang="en">${intake.last_error}</span></p>`}
    </section>`;
}
