// Times as people read them. All of them are in the time zone of the browser.
const root = document.documentElement;
const two = (n) => String(n).padStart(2, '0');
const locale = () => (root.lang === 'ko' ? 'ko-KR' : 'en-GB');

// `10:00:00.412`
export function clockTime(text, digits = 3) {
  const at = new Date(text);
  const rest = digits ? `.${String(at.getMilliseconds()).padStart(3, '0').slice(0, digits)}` : '';
  return `${two(at.getHours())}:${two(at.getMinutes())}:${two(at.getSeconds())}${rest}`;
}
export const day = (text, lang = locale()) =>
  new Date(text).toLocaleDateString(lang, {
    month: 'long',
    day: 'numeric',
    ...(new Date(text).getFullYear() !== new Date().getFullYear() && { year: 'numeric' }),
  });

// As the input of a form needs it: `2026-08-03T10:00:00`.
export function inputTime(text) {
  const at = new Date(text);
  return `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())}T${clockTime(text, 0)}`;
}

// The `max` of an input, by its type. Without it, browsers take years of six digits, which `Date` cannot read.
export const LATEST = { date: '9999-12-31', 'datetime-local': '9999-12-31T23:59' };
export const hasLongYear = (value) => /^\d{5}/.test(value);

// `00:42`, `03:07:00` or `12` and its unit: nobody counts seconds for days.
export function countdown(ms) {
  const s = Math.max(0, Math.ceil(ms / 1000)),
    hours = Math.floor(s / 3600);
  if (hours >= 48) return [Math.floor(hours / 24).toLocaleString('en-US'), units[root.lang].d];
  return [`${hours ? `${two(hours)}:` : ''}${two(Math.floor(s / 60) % 60)}:${two(s % 60)}`, ''];
}
export const countdownText = (ms) =>
  countdown(ms)
    .join(root.lang === 'ko' ? '' : ' ')
    .trim();

const units = {
  ko: { ms: 'ms', s: '초', m: '분', h: '시간', d: '일' },
  en: { ms: 'ms', s: 's', m: 'min', h: 'h', d: 'days' },
};
// A length of time as a number and its unit, as exact as it is interesting.
export function span(ms, lang = root.lang) {
  const t = units[lang];
  if (ms < 10_000) return [(ms / 1000).toFixed(ms > 0 && ms < 0.1 ? 6 : ms > 0 && ms < 1 ? 4 : 3), t.s];
  if (ms < 60_000) return [(ms / 1000).toFixed(1), t.s];
  if (ms < 3_600_000) return [(ms / 60_000).toFixed(1), t.m];
  if (ms < 172_800_000) return [(ms / 3_600_000).toFixed(1), t.h];
  return [Math.round(ms / 86_400_000).toString(), t.d];
}
export const spanText = (ms, lang = root.lang) => span(ms, lang).join(lang === 'ko' ? '' : ' ');
// The same in whole numbers, for what lasts.
export function age(ms) {
  const t = units[root.lang],
    [value, unit] =
      ms < 3_600_000 ? [ms / 60_000, t.m] : ms < 172_800_000 ? [ms / 3_600_000, t.h] : [ms / 86_400_000, t.d];
  return `${Math.max(1, Math.floor(value))}${root.lang === 'ko' ? '' : ' '}${unit}`;
}
export const seconds = (ms) => `${(ms / 1000).toFixed(1)}${root.lang === 'ko' ? '초' : ' s'}`;
// `4`, `0.3` or `1240`, in ms.
export const millis = (us) => (us < 1000 ? (us / 1000).toFixed(1) : Math.round(us / 1000).toLocaleString('en-US'));
