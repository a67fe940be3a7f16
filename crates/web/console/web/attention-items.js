// What waits for a decision, as items of one form.
import { api } from './api.js';
import { linkToPlace, placeOf } from './finding-advice.js';
import { wordsOf } from './findings.js';

// How long a retried event may take until its answer is shown.
const ANSWER_MS = 15_000;
const post = (path, body) => api(path, { method: 'POST', body });
const pause = (ms) =>
  new Promise((resolve) => {
    setTimeout(resolve, ms);
  });

// Whether dead letters are requests of customers, from an intake topic.
const areClaims = ({ cause }) => cause === 'dibs.MalformedUser';

// Whether a replay would dead-letter these events again. Their message says how to start their sagas.
const needManualStart = ({ cause }) => ['dibs.ReusedEventId', 'dibs.ReplacedCoupon'].includes(cause);

const PART_ITEMS = {
  refused_events: (t, cause) => eventItem(t, cause),
  stuck_sagas: (t, group) => stuckSagaItem(t, group),
  dead_letters: (t, group) => (areClaims(group) ? claimLetterItem : letterItem)(t, group),
};

// An item says what happened and why, how to try one, how to do the rest, and what else is possible.
// Its `id` stays while its group has members. `subject` is the member that `other` acts on.
export const itemsOf = (t, { open, titles }) =>
  open.map(({ finding, part }, index) => ({
    ...(part ? PART_ITEMS[finding.kind](t, part) : findingItem(t, finding, titles, index)),
    urgent: finding.severity === 'critical',
  }));

function findingItem(t, finding, titles, index) {
  const { kind, subject, value } = finding;
  const { what, fix, cause } = wordsOf(finding);
  return {
    id: `${kind}-${index}`,
    since: value.task && value.at,
    title: subject ? t.about(titles.get(subject) || subject, what) : what,
    cause: fix,
    facts: [...(cause ? [[t.forDevelopers, cause]] : []), [t.finding, kind]],
    ...(subject && { link: linkToPlace(placeOf(finding) ?? 'overview', subject) }),
  };
}

function eventItem(t, { reason, count: total, since, event }) {
  const words = t.events;
  return {
    id: `event-${reason}`,
    subject: event,
    since,
    total,
    title: words.title(total),
    cause: words.cause(reason),
    facts: [[words.example, event]],
    words,
    async tryOne() {
      await post('refused-events', { id: event });
      for (const end = Date.now() + ANSWER_MS; Date.now() < end; await pause(500)) {
        const now = await api(`refused-events/${encodeURIComponent(event)}`);
        if (now.state === 'gone') return undefined;
        if (now.state === 'refused') return t.failed(now.reason);
      }
      return t.slow;
    },
    rest: async () => words.all((await post('refused-events', { reason })).retried),
    ask: words.ask(event),
    other: () => api(`refused-events/${encodeURIComponent(event)}`, { method: 'DELETE' }),
  };
}

function stuckSagaItem(t, sagas) {
  if (sagas[0].unknown_outcome) return unknownOutcomeItem(t, sagas);
  if (sagas[0].win_expired) return expiredWinItem(t, sagas);
  return sagas[0].step ? sagaItem(t, sagas) : stoppedItem(t, sagas, t.lostWin);
}

// A retry would only stop again.
function expiredWinItem(t, sagas) {
  return { ...stoppedItem(t, sagas, { ...t.lostWin, ...t.expiredWin }), tryOne: undefined, rest: undefined };
}

// A saga without a step has stopped, because its win has expired or a restore has lost it.
function stoppedItem(t, sagas, own) {
  const words = { ...t.sagas, ...own };
  const [{ id }] = sagas;
  return {
    ...sagaItem(t, sagas),
    title: words.title(sagas.length),
    cause: words.cause,
    words,
    ask: words.ask(id),
    other: () => post('sagas', { action: 'compensate', id }),
  };
}

function sagaItem(t, sagas) {
  const words = t.sagas;
  const [{ id, saga, step, error, changed_at: since }] = sagas;
  const one = (action) => post('sagas', { action, id });
  return {
    id: `sagas-${JSON.stringify([saga, step, error])}`,
    subject: id,
    since,
    total: sagas.length,
    title: words.title(sagas.length, step ?? saga),
    cause: error ? words.cause(error) : words.noError,
    facts: [
      [words.example, id],
      [words.name, saga],
    ],
    words,
    tryOne: async () => {
      await one('retry');
    },
    async rest() {
      const alike = { state: 'needs_attention', saga, ...(step && { step }), ...(error && { error }) };
      const retried = await post('sagas', { action: 'retry', ...alike, limit: 1000 });
      return words.all(retried.sagas.length);
    },
    ask: words.ask(id, step),
    // A colleague may have resolved this step. The action would then pass over the next one.
    async other() {
      const now = await api(`sagas/${encodeURIComponent(id)}`);
      return now.state === 'needs_attention' && now.step === step ? one('done') : { failed: words.changed };
    },
  };
}

// The step has no compensation, so there is no command to retry.
function unknownOutcomeItem(t, [{ id, saga, step, late_reply: late, changed_at: since }]) {
  const words = t.unknownOutcome;
  const reply = late && [words.replies[late.event], late.reason ?? JSON.stringify(late.reply)];
  return {
    id: `saga-${id}`,
    subject: id,
    since,
    title: words.title(step),
    cause: words.cause,
    facts: [
      [t.sagas.example, id],
      [t.sagas.name, saga],
      [words.late, reply ? reply.filter(Boolean).join(': ') : words.noReply],
    ],
    words,
    ask: words.ask(id),
    other: () => post('sagas', { action: 'done', id }),
  };
}

// A request that is replayed unchanged fails again, and loses its place in the line. So this item has no replay button.
function claimLetterItem(t, { topic, cause, count: total, first, message }) {
  const command = `dibs dead-letter replay --topic ${topic} --transform '…' --execute`;
  return {
    id: `letter-${topic}-${cause}`,
    since: first,
    total,
    title: t.letters.title(total, topic),
    cause: t.letters.cause(cause, message),
    facts: [[t.claimLetters.repair, command]],
    link: { href: 'campaigns', label: t.claimLetters.go },
  };
}

function letterItem(t, { topic, cause, count: total, first, message }) {
  const words = t.letters;
  const path = `dead-letters/${encodeURIComponent(topic)}`;
  // Each call works for some seconds, and says where the next one continues.
  const all = async (action, execute) => {
    const parts = [];
    let after;
    do {
      parts.push(await post(`${path}/${action}`, { cause, execute, ...(after && { after }) }));
      after = parts.at(-1).next;
    } while (after);
    return parts;
  };
  const replayed = (parts) => parts.reduce((sum, part) => sum + part.replayed, 0);
  const item = {
    id: `letter-${topic}-${cause}`,
    subject: total,
    since: first,
    total,
    title: words.title(total, topic),
    cause: words.cause(cause, message),
    facts: [[words.topic, topic]],
    words,
    ask: words.ask(total),
    other: () => all('drop', true),
  };
  if (needManualStart({ cause })) return item;

  return {
    ...item,
    async preview() {
      const parts = await all('replay', false);
      const records = replayed(parts);
      if (records === 0) return { done: words.handled };
      const groups = new Set(parts.flatMap((part) => part.consumer_groups.map(({ group }) => group)));
      const error = parts.map((part) => part.consumer_groups_error).find(Boolean);
      const sentences = [
        words.records(records),
        groups.size > 0 ? words.groups([...groups].join(', ')) : words.noGroups,
        ...(error ? [words.incomplete(error)] : []),
      ];
      return { previewed: sentences.join(' '), total: records };
    },
    tryOne: async () => {
      await post(`${path}/replay`, { cause, limit: 1, execute: true });
    },
    rest: async () => words.all(replayed(await all('replay', true))),
  };
}
