// Times and schedules in words, in the time zone of the browser. The event page and the console share them.

/** @typedef {string | number | Date} Time */
// With `now`, the next two days are "today" and "tomorrow".
/** @typedef {{ lang: string, now?: number }} Reader */
// `closes_at` is when the last claim can win. `daily` has the openings of one day, if all days have the same.
/** @typedef {{ opens_at?: Time, closes_at?: Time, daily?: Time[], rounds?: { weekdays?: string[], except?: string[] } }} Schedule */

const DAY = 86_400_000;
export const WEEKDAYS = ['mon', 'tue', 'wed', 'thu', 'fri', 'sat', 'sun'];

/** `오전 10시`, `낮 12시 41분` or `12:41`. @param {Reader} reader @param {Time} time */
export function hourWords({ lang }, time) {
  const at = new Date(time);
  const [hour, minute] = [at.getHours(), at.getMinutes()];
  if (lang !== 'ko') return at.toTimeString().slice(0, 5);
  const half = hour < 12 ? '오전' : hour === 12 ? '낮' : '오후';
  return `${half} ${hour > 12 ? hour - 12 : hour}시${minute ? ` ${minute}분` : ''}`;
}

/** `3월 8일(월)`, with the year if it is another one. @param {Reader} reader @param {Time} time */
export function dayWords({ lang, now = NaN }, time) {
  const [at, isKorean] = [new Date(time), lang === 'ko'];
  const near = [now, now + DAY].findIndex((other) => other && new Date(other).toDateString() === at.toDateString());
  if (near >= 0) return (isKorean ? ['오늘', '내일'] : ['today', 'tomorrow'])[near];
  const year = at.getFullYear() === new Date(now || Date.now()).getFullYear() ? undefined : 'numeric';
  const locale = isKorean ? 'ko-KR' : 'en-GB';
  const date = at.toLocaleDateString(locale, { year, month: 'short', day: 'numeric' });
  const weekday = at.toLocaleDateString(locale, { weekday: 'short' });
  return isKorean ? `${date}(${weekday})` : `${weekday} ${date}`;
}

/** @param {Reader} reader @param {Time} time */
export const timeWords = (reader, time) => `${dayWords(reader, time)} ${hourWords(reader, time)}`;

/** An end at midnight is the whole day before it. @param {Reader} reader @param {Time} end */
export const endWords = (reader, end) =>
  new Date(end).toTimeString().startsWith('00:00') ? dayWords(reader, +new Date(end) - 1) : timeWords(reader, end);

/** @param {Reader} reader @param {string} day */
export const weekdayName = ({ lang }, day) =>
  lang === 'ko' ? '월화수목금토일'[WEEKDAYS.indexOf(day)] : day[0].toUpperCase() + day.slice(1);

/** The days that have rounds, unless all have. @param {Reader} reader @param {Schedule} schedule */
export function weekdayWords(reader, { rounds }) {
  const [days, isKorean] = [WEEKDAYS.filter((day) => rounds?.weekdays?.includes(day)), reader.lang === 'ko'];
  if (days.length % 7 === 0) return undefined;
  if (days[4] === 'fri' && days.length === 5) return isKorean ? '월~금' : 'Monday to Friday';
  const names = days.map((day) => weekdayName(reader, day));
  return isKorean ? `매주 ${names.join('·')}` : `Every ${names.join(', ')}`;
}

/** `5월 5일(일) 제외`. @param {Reader} reader @param {Schedule} schedule */
export function holidayWords({ lang }, { rounds }) {
  const days = rounds?.except?.map((date) => dayWords({ lang }, `${date}T12:00`)).join(', ');
  if (!days) return '';
  return lang === 'ko' ? `${days} 제외` : `not on ${days}`;
}

/** `월~금 오전 10시`. @param {Reader} reader @param {Schedule} schedule */
export function dailyWords(reader, schedule) {
  const [days, hours] = [weekdayWords(reader, schedule), schedule.daily?.map((time) => hourWords(reader, time))];
  if (!hours) return '';
  return reader.lang === 'ko'
    ? `${days ?? '매일'} ${hours.join('·')}`
    : `${days ?? 'Every day'} at ${hours.join(', ')}`;
}

/** From when until when claims can win. @param {Reader} reader @param {Schedule} schedule */
export function periodWords(reader, { opens_at: start, closes_at: end, daily }) {
  const isKorean = reader.lang === 'ko';
  const [from, to] = [start && (daily ? dayWords : timeWords)(reader, start), end && endWords(reader, end)];
  if (from && to) return `${from} ${isKorean ? '~' : '–'} ${to}`;
  if (to) return isKorean ? `${to}까지` : `until ${to}`;
  return from ? (isKorean ? `${from}부터` : `from ${from}`) : '';
}
