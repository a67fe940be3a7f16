// Calls of the API, and the server's clock.
/** @import { Answer, Method, Schemas } from './api-types.js' */
import { parseResponse } from './exact-json.js';

// A request that hangs is given up. The server ends its slowest read after 20 s, and its slowest write after 5 minutes.
const READ_MS = 25_000;
const WRITE_MS = 330_000;

// What the address says after the `#`. Servers and their logs never see it.
export const params = () => new URLSearchParams(location.hash.slice(1));

// A refusal of the server. The status is 0 if there was no answer.
export class Problem extends Error {
  /** @param {number} status @param {Partial<Schemas['Problem']> & Record<string, unknown>} [body] */
  constructor(status, { type = '', title = '', detail = '', ...more } = {}) {
    super(detail || title);
    this.status = status;
    this.name = type.split(':').pop() ?? '';
    this.more = more;
  }

  /** Whether the same request can succeed later. A command may have been done or not. */
  get isUnanswered() {
    return [0, 408, 429].includes(this.status) || this.status >= 500;
  }
}

/** @param {string} path */
export const apiUrl = (path) => new URL(`../v1/${path}`, import.meta.url);
/** Its type is the name of the route, so that `api` knows the type of the answer. @param {string} id */
export const campaignPath = (id) => /** @type {'campaigns/{id}'} */ (`campaigns/${encodeURIComponent(id)}`);

/** The `ETag` of each answer that has one. @type {WeakMap<object, string | null>} */
const revisions = new WeakMap();
/** @param {object} answer */
export const revisionOf = (answer) => revisions.get(answer)?.replace('W/', '');
/** Notes that a write of one's own has changed the revision. @param {object} subject @param {object} answer */
export const adoptRevision = (subject, answer) => revisions.set(subject, revisions.get(answer) ?? null);

/**
 * A text or a file is sent as it is, and another body as JSON. `key` makes a command safe to repeat. With `unchangedSince`, an
 * earlier answer, the server refuses the command if somebody has changed its subject since.
 * @template {string} Path
 * @template {Method} [M='GET']
 * @param {Path} path @param {{ method?: M, body?: any, key?: string, unchangedSince?: object }} [options]
 * @returns {Promise<Answer<Path, M>>}
 */
export async function api(path, { method, body, key, unchangedSince } = {}) {
  const [pass, revision] = [params().get('pass'), unchangedSince && revisionOf(unchangedSince)];
  const headers = {
    // Without it, the session's cookie would count as a customer on the routes that customers call.
    'dibs-console': 'true',
    ...(pass && { authorization: `Wall ${pass}` }),
    ...(key && { 'idempotency-key': key }),
    ...(revision && { 'if-match': revision }),
  };
  const isJson = body !== undefined && typeof body !== 'string' && !(body instanceof Blob);
  const abort = new AbortController();
  const timer = setTimeout(() => abort.abort(), method ? WRITE_MS : READ_MS);
  const request = fetch(apiUrl(path), {
    method,
    headers,
    // With its cache, a browser lets a request wait for an earlier one to the same address, even if that hangs.
    cache: 'no-store',
    signal: abort.signal,
    body: isJson ? JSON.stringify(body) : body,
  });
  const response = await request.catch(() => undefined);
  const answer = await response
    ?.text()
    .then(parseResponse)
    .catch(() => undefined);
  clearTimeout(timer);
  // A hotel's network answers 200 with a page of its own.
  if (!response || (response.ok && !answer)) throw new Problem(0);
  if (!response.ok) throw new Problem(response.status, answer);
  if (response.headers.has('etag')) revisions.set(answer, response.headers.get('etag'));
  return answer;
}

/** The answer, or nothing if the server does not have it or this role may not read it. @template {string} Path @param {Path} path */
export const optional = (path) =>
  api(path).catch((problem) => {
    if ([401, 403, 404].includes(problem.status)) return undefined;
    throw problem;
  });

export const randomKey = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(12)), (byte) => byte.toString(16).padStart(2, '0')).join('');

// The difference between the server's clock and this one, from the answer that came back fastest.
const clock = { offset: 0, error: Infinity, ahead: 0 };
/** @param {string} now @param {number} sent @param {number} received */
export function setClock(now, sent, received) {
  const error = (received - sent) / 2;
  if (error < clock.error) Object.assign(clock, { offset: Date.parse(now) - (sent + received) / 2, error });
}
/** A test clock has moved, so earlier answers no longer tell the difference. @param {number} ahead */
export const setAhead = (ahead) => Object.assign(clock, { offset: ahead, error: Infinity, ahead });
export const serverNow = () => Date.now() + clock.offset;
export const clockOffset = () => (clock.error < 1000 ? clock.offset - clock.ahead : undefined);
