// What must hold in every scene of the walk. `truth` is what the server says about the campaign and the person.

// Runs in the page. Waits until it has all answers, and reads it.
export async function readScene() {
  const element = document.querySelector('dibs-button');
  const root = element.shadowRoot;
  do await new Promise((resolve) => setTimeout(resolve, 10));
  while (globalThis.pending || !root.querySelector('link').sheet || /loading|asking/.test(element.state));
  const all = (selector) => [...root.querySelectorAll(selector)];
  const main = root.querySelector('.dock > .button:last-child');
  return {
    state: element.dataset.state,
    heading: root.querySelector('h2').textContent,
    text: all('.scene *:not(:has(*))')
      .map((part) => part.textContent)
      .join('\n'),
    actions: all('[data-do]').map((part) => part.dataset.do),
    terms: all('.facts dd').flatMap((part) => part.textContent.split(', ')),
    links: all('a').map((part) => part.href),
    choices: all('.choice').map(({ firstChild: { name, value, checked, disabled }, children }) => ({
      note: children[2]?.textContent,
      name,
      value,
      checked,
      disabled,
    })),
    until: Number(root.getElementById('time')?.dataset.until),
    choicesTop: Math.round(root.querySelector('.choice')?.getBoundingClientRect().top ?? 0),
    hasPicture: all('img').length > 0,
    hasQr: all('.qr').length > 0,
    main: main && { tag: main.tagName, bottom: Math.round(main.getBoundingClientRect().bottom) },
  };
}

// Runs in the page. Returns the parts that should need no scrolling and do, with normal and with large text.
export function findHidden() {
  const root = document.querySelector('dibs-button').shadowRoot;
  const page = document.documentElement;
  const isSeen = (part) => {
    const { left, right, top, bottom } = part.getBoundingClientRect();
    return [top + 1, bottom - 1].every((y) => part.contains(root.elementFromPoint((left + right) / 2, y)));
  };
  return Object.entries({ '200%': '.dock .button', '100%': '.dock .button, h2, #time, .qr' }).flatMap(
    ([size, selector]) => {
      page.style.fontSize = size;
      const parts = root.querySelectorAll(`:is(${selector}):not(details:not([open]) > button)`);
      const hidden = [...parts].filter((part) => !isSeen(part));
      const names = hidden.map((part) => part.textContent || part.className);
      if (page.scrollWidth > page.clientWidth) names.push('the right edge');
      return names.map((name) => `not visible at ${size}: ${name}`);
    },
  );
}

export const PERSONAL_KEYS = ['user', 'card', 'address', 'device', 'household'];
// How the terms name the keys of a limit. Other keys appear under their own names.
const KEY_WORDS = {
  ko: {
    user: '1인',
    round: '회차당|하루',
    day: '하루',
    week: '주마다',
    card: '카드당',
    address: '주소당',
    device: '기기당',
    household: '가구당',
    store: '매장마다',
    item: '상품마다',
  },
  en: { user: 'per person', round: 'per round|a day', day: 'a day', week: 'a week' },
};

// Returns the limits of a definition that the terms do not state, with their maximum and all their keys.
export function unstated({ terms }, { limits = [], choices = {}, per_user_limit: perUser }, lang) {
  const isPersonal = (key) => PERSONAL_KEYS.includes(key);
  const isShared = (key) => key === 'round' || key in choices;
  const isPromised = ({ per, max }) => typeof max === 'number' && (per.some(isPersonal) || per.every(isShared));
  const states = (term, { per, max }) =>
    Number(term.replace('1인', '').replace('once', '1').replace(/\D/g, '')) === max &&
    per.every((key) => new RegExp(KEY_WORDS[lang][key] ?? key).test(term));
  return [...limits, { per: ['user'], max: perUser }]
    .filter((limit) => isPromised(limit) && !terms.some((term) => states(term, limit)))
    .map(({ per, max }) => `the terms lack ${max} per ${per}: ${terms.join(' | ')}`);
}

const has = (state) => (truth) => truth.wins.some((win) => win.state === state && !win.has_ended);
const is = (pattern) => (truth) => pattern.test(truth.status.state);
const isLoser = ({ own }) => own.draw_entry && !own.rank && !own.draw;
const isSignedOut = ({ user }) => !user;
const isChosenGone = ({ gone }, { choices }) =>
  gone.some((choice) => choices.every(({ checked, name, value }) => !checked || choice[name] === value));

const timeOf = ({ times }, { name, value }, field) => Date.parse(times?.[name]?.[value]?.[field]);
const hasClosed = (truth, one) => ['closes_at', 'valid_until'].some((field) => timeOf(truth, one, field) <= truth.now);
const opensLater = (truth, one) => timeOf(truth, one, 'opens_at') > truth.now;
// The opening of the chosen values, or else that of the campaign or its next round.
function openingOf(truth, { choices }) {
  const later = choices.filter((one) => one.checked && opensLater(truth, one));
  return Math.max(0, ...later.map((one) => timeOf(truth, one, 'opens_at'))) || truth.opensAt;
}

// Each heading needs a line here. The other lines are sentences that people have read at the wrong time.
const SENTENCES = [
  [/오픈까지|곧 열려요|곧 응모가/, (truth, scene) => scene.until === openingOf(truth, scene)],
  [/에 열려요/, openingOf],
  [/고른 쿠폰은 신청이 끝/, (truth, { choices }) => choices.some((one) => one.checked && hasClosed(truth, one))],
  [/확보했어요|차례를 기다리는/, has('queued')],
  [/줄이 잠시 멈춰/, ({ status }) => status.pace_per_minute === 0],
  [/^약 \d|거의 다 왔어요/m, ({ status }) => status.pace_per_minute > 0],
  [/지금 열렸어요/, (truth) => is(/open/)(truth) && !/open|due/.test(truth.status.draw)],
  [/지금 응모할 수 있어요/, ({ status }) => status.draw === 'open' && status.state === 'open'],
  [/^응모했어요/m, ({ own }) => own.draw],
  [/추첨을 기다리고|응모가 마감/, ({ status }) => status.draw === 'due'],
  [/추첨이 끝났어요/, ({ status }) => status.draw === 'drawn'],
  [/선착순 \d|도착|번째로|놓쳤어요/, ({ status }) => !status.draw],
  [/장 남음|받기$/m, ({ status }) => status.draw !== 'open'],
  [/당첨되지 않았어요|예비 순번/, isLoser],
  [/대기 신청했어요|내 대기 순서|대기 취소/, (truth) => truth.hasPlace && !isLoser(truth)],
  [/쿠폰을 받았어요|쓸 수 있어요|이 화면을 보여 주세요/, has('won')],
  [/찜해 (뒀어요|둔 쿠폰$)/m, has('held')],
  [/결제 시간이 지났어요/, has('expired')],
  // A page cannot know who gets a released coupon.
  [/다음 분께/, () => false],
  [/사용한 쿠폰이에요/, has('redeemed')],
  [/사용 기한이 지났어요/, ({ wins }) => wins.some((win) => win.has_ended || (win.state === 'expired' && win.code))],
  [/^(아쉽지만 |이번 회차 |오늘 )?쿠폰이 모두 나갔어요|차이로 놓쳤어요/m, is(/sold_out/)],
  [/고른 쿠폰이 (모두 나갔어요|모자라요)/, isChosenGone],
  [/받을 수 있는 쿠폰이 모두 나갔어요/, ({ gone }) => gone.length > 0],
  [/대기 신청(을 하면|하기)|대기 가능/, ({ status }) => status.waitlist],
  [/^사용$/m, (truth) => truth.opensAt || !is(/sold_out|closed/)(truth) || isSignedOut(truth)],
  [/다시 나올 수 있어요/, ({ status }) => status.units_may_return],
  [/다음 오픈/, ({ opensAt }) => opensAt],
  [/^잠시 멈췄어요/m, is(/paused/)],
  [/이벤트가 끝났어요/, is(/closed/)],
  [/로그인/, isSignedOut],
  [/로그인하기/, ({ status, opensAt }) => !/sold_out|closed/.test(status.state) || status.waitlist || opensAt],
  [/false|undefined|null|NaN|\[object|Invalid Date/, () => false],
];

// Returns the sentences that are not true.
export function untrue(scene, truth) {
  const known = SENTENCES.some(([pattern]) => pattern.test(scene.heading));
  const wrong = SENTENCES.filter(([pattern, holds]) => pattern.test(scene.text) && !holds(truth, scene));
  return [
    ...wrong.map(([pattern]) => `untrue: ${scene.text.match(pattern)[0]}`),
    ...(known ? [] : ['unknown heading']),
  ];
}

// Returns what the person has, or could do, and the page does not offer. `accepts` sends a request for the person. It
// is only called if the page offers none, so a correct page changes nothing.
export async function missing(scene, truth, accepts) {
  const offers = (...actions) => actions.some((action) => scene.actions.includes(action));
  const links = (part) => scene.links.some((link) => link.includes(part));
  if (!truth.user) return links('/sign-in?return_to=') ? [] : ['no sign-in'];
  // Within a minute of an opening, its button takes the place of a press for what is left.
  const isOpening = scene.state === 'scheduled' && truth.opensAt - truth.now <= 60_000;
  const awaitsChoice = scene.choices.some((one) => one.checked && opensLater(truth, one));
  const coupons = truth.wins.filter((win) => win.state === 'won' && !win.has_ended);
  const faults = {
    'no press':
      !offers('claim', 'choose', 'startOver') &&
      !isOpening &&
      !awaitsChoice &&
      !truth.hasPlace &&
      (await accepts('claims')),
    'no way to leave': truth.hasPlace && !offers('leave') && (await accepts('claims/me/cancel')),
    'no way to pay': has('held')(truth) && !links('/pay'),
    'a coupon is out of reach': coupons.some(({ code }) => !scene.text.includes(code)),
    'a queued win is out of sight': has('queued')(truth) && !/확보했어요|차례를 기다리는/.test(scene.text),
    'a closed value does not say so': scene.choices.some(
      (one) => hasClosed(truth, one) && !(one.disabled && one.note === '종료'),
    ),
    'a later value has no time':
      !is(/paused/)(truth) &&
      scene.choices.some((one) => opensLater(truth, one) && (one.disabled || !/오픈$/.test(one.note))),
    'no QR code': scene.state === 'won' && !scene.hasQr,
    'a choice with a waitlist is disabled':
      truth.status.waitlist &&
      /open|waitlist|choice/.test(scene.state) &&
      scene.choices.some((one) => one.disabled && !hasClosed(truth, one)),
  };
  return Object.keys(faults).filter((name) => faults[name]);
}
