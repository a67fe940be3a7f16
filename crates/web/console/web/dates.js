// Days and hours as people say them, in the time zone of the browser. A time is a text in RFC 3339, or a number of ms.
const locale = () => (document.documentElement.lang === 'ko' ? 'ko-KR' : 'en-GB');
const isKorean = () => locale() === 'ko-KR';

// `3월 8일(월)`, with the year if it is another one.
export function dayWords(time) {
  const at = new Date(time);
  const year = at.getFullYear() === new Date().getFullYear() ? undefined : 'numeric';
  const date = at.toLocaleDateString(locale(), { year, month: isKorean() ? 'long' : 'short', day: 'numeric' });
  const weekday = at.toLocaleDateString(locale(), { weekday: 'short' });
  return isKorean() ? `${date}(${weekday})` : `${weekday} ${date}`;
}

// `오전 10시`, `낮 12시 41분` or `12:41`.
export function hourWords(time) {
  const at = new Date(time);
  const [hour, minute] = [at.getHours(), at.getMinutes()];
  if (!isKorean()) return at.toTimeString().slice(0, 5);
  const half = hour < 12 ? '오전' : hour === 12 ? '낮' : '오후';
  return `${half} ${hour > 12 ? hour - 12 : hour}시${minute ? ` ${minute}분` : ''}`;
}

export const timeWords = (time) => `${dayWords(time)} ${hourWords(time)}`;

// The last moment before an end. An end at midnight is the whole day before it.
export const endWords = (end) =>
  new Date(end).toTimeString().startsWith('00:00') ? dayWords(new Date(end).getTime() - 1) : timeWords(end);

// `한국 표준시`, and not `Asia/Seoul`.
export const zoneWords = (timeZone) =>
  new Intl.DateTimeFormat(locale(), { timeZone, timeZoneName: 'longGeneric' })
    .formatToParts()
    .find(({ type }) => type === 'timeZoneName')?.value;
export const zone = () => Intl.DateTimeFormat().resolvedOptions().timeZone;
