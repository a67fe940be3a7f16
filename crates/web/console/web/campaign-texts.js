// Texts and links of a campaign, for all screens that show one.

// A text is a string, or has one for each language.
export const textOf = (text, lang = document.documentElement.lang) =>
  typeof text === 'object' ? text[lang] : (text ?? '');

// What people read for the name of a choice, or for one of its values.
export const nameOf = (page, key) => (Object.hasOwn(page?.names ?? {}, key) ? textOf(page.names[key]) : String(key));

// A name in the middle of an English sentence: `Store` becomes `store`, and `VIP` stays.
export const inSentence = (name) => name.replace(/\b[A-Z][a-z]+\b/g, (word) => word.toLowerCase());

const states = {
  ko: { draft: '임시 저장', scheduled: '예정', open: '진행 중', paused: '일시정지', sold_out: '소진', closed: '종료' },
  en: { draft: 'Draft', scheduled: 'Scheduled', open: 'Open', paused: 'Paused', sold_out: 'Sold out', closed: 'Ended' },
};
export const stateWords = (state) => states[document.documentElement.lang][state];

// The API says whether a claim can win now. Staff want to know whether the event goes on.
// So `scheduled` can be a timed pause or the time between rounds, `sold_out` one round, and `paused` only the rest.
/** @param {import('./api-types.js').Campaign} campaign */
export function stateOf({ state, next_opening: next, only_parts_paused: goesOn, reopens_at: reopening }) {
  if (reopening && state === 'scheduled') return 'paused';
  const isBetweenRounds = state === 'scheduled' && Number(next?.round) > 1;
  return isBetweenRounds || (state === 'sold_out' && next) || goesOn ? 'open' : state;
}

// Winners must pay, but the customer's page has no link for it.
export const lacksPayPage = (campaign, page) => campaign.hold_seconds > 0 && !page?.pay;

const payWarnings = {
  ko: '결제 페이지 주소가 없어 고객 페이지에 결제 버튼이 나오지 않습니다. 쇼핑몰에서 따로 안내하지 않는다면 주소를 입력해 주세요.',
  en: 'Without the address of the payment page, customers get no button to pay. Enter it, unless your shop leads them there.',
};
export const noPayPage = () => payWarnings[document.documentElement.lang];

const descriptionNotes = {
  ko: (text) => `메신저에 보이는 설명(${text})은 규칙을 따라 바뀌지 않습니다. 수정 화면에서 고치거나 지울 수 있습니다.`,
  en: (text) =>
    `The description in messengers, “${text}”, does not follow the rules. Correct or clear it in the editor.`,
};
// Up to 0.9.0, a generated description was stored like a handwritten one. So any of those may be outdated.
export const keptDescription = (page) => descriptionNotes[document.documentElement.lang](textOf(page.description));

// The address of a screen of the console for one campaign.
export const linkTo = (screen, id, key = 'campaign') => `${screen}#${new URLSearchParams({ [key]: id })}`;
