// Wraps the theme's search worker, which looks for each word of a query as a prefix. For a question, that is not enough:
// "the" would find "theatre", "crashes" would miss "crash", and 부하테스트를 would miss 부하 테스트.

// The theme's types of messages.
const SETUP = 0;
const QUERY = 2;

const KOREAN_WORD = /[가-힣]+/g;
const KOREAN_STOP_WORD =
  /^(어떻게|어떤|어디.*|무엇.*|뭐.*|뭔가요|왜|언제|얼마.*|몇|수|것|때|안|좀|방법|경우|가능|싶.*|있.*|하나요|하면|하려면|하는|할|한|해야|되나요|되는|됩니까)$/;
const PARTICLES =
  '에서는|에서도|에서|에게|에는|으로|부터|까지|마다|보다|이랑|[인한]가요|입니다|[은는이가을를의에로와과도만]';
// The forms of 하다 and 되다 turn a noun into a verb.
const KOREAN_ENDING = new RegExp(`(?<=[가-힣]{2}|\\w)(${PARTICLES}|[하할해했합되된될돼됐됩].*|한)$`);

const stemKorean = (word) => word.replace(KOREAN_ENDING, '');

// The starts of the manual's Korean words, from two syllables on.
const knownPrefixes = new Set();
let separator;

function setUp({ config, docs }) {
  separator = new RegExp(config.separator);
  // The theme favours the top of a page so much that it beats the section with the answer.
  for (const entry of docs) if (!entry.location.includes('#')) entry.boost *= 0.45;
  for (const word of new Set(docs.flatMap(({ title, text }) => `${title} ${text}`.match(KOREAN_WORD) ?? []))) {
    const stem = stemKorean(word);
    for (let end = 2; end <= stem.length; end++) knownPrefixes.add(stem.slice(0, end));
  }
}

// Spaces in Korean compounds are optional, so this cuts a word into the longest parts that the manual has.
function splitKorean(word) {
  for (let end = word.length; end >= 2; end--) {
    const start = word.slice(0, end);
    if (knownPrefixes.has(start)) return [start, ...splitKorean(word.slice(end))];
  }
  return [];
}

function findPrefixes(word) {
  const parts = splitKorean(word);
  if (parts.length) return parts;
  // The stemmer would take it for the plural of "http".
  if (word === 'https') return [word];
  // A stem is not always a prefix: "retry" and "retries" both give "retri".
  let stem = String(stemEnglish(new lunr.Token(word))).replace(/i$/, '');
  while (!word.startsWith(stem)) stem = stem.slice(0, -1);
  return [stem.length > 3 ? stem : word];
}

// The separator also removes the hyphens of a flag, with which the theme would exclude the word.
function rewriteQuery(query) {
  const words = query.toLowerCase().split(separator).filter(Boolean).map(stemKorean);
  const keywords = words.filter((word) => lunr.stopWordFilter(word) && !KOREAN_STOP_WORD.test(word));
  // A stop word alone may be the start of a longer word.
  const prefixes = (keywords.length ? keywords : words).flatMap(findPrefixes);
  // Quotes around a query require all of its words.
  const isQuoted = /^".*"$/.test(query.trim());
  // A whole word counts more. Otherwise, rare words such as "coupon_table" would decide a search for "coupon".
  return prefixes.map((prefix) => (isQuoted ? `+${prefix}*` : `${prefix} ${prefix}^3`)).join(' ');
}

// This listener must run before the theme's.
addEventListener('message', ({ data: message }) => {
  if (message.type === SETUP) setUp(message.data);
  if (message.type === QUERY) message.data = rewriteQuery(message.data);
});

// hooks.py passes the hash in the name of the theme's file.
self.importScripts(`javascripts/workers/search.${location.search.slice(1)}.min.js`);

const { lunr } = self;
const stemEnglish = lunr.stemmer;
// The index keeps English words whole, so that a half-typed word matches.
lunr.stemmer = (token) => token.update(stemKorean);
lunr.Pipeline.registerFunction(lunr.stemmer, 'stemKorean');
