// The console as people use it. Each file has the tests of some screens.
import { browser, finish } from './kit.js';

const SUITES = [
  'editor',
  'editor-days',
  'editor-dates',
  'editor-slips',
  'campaigns',
  'freshness',
  'open-pages',
  'wording',
  'redraws',
  'days',
  'list',
  'history',
  'change-lines',
  'first-steps',
  'intake',
  'brakes',
  'timed-pause',
  'corrections',
  'replanning',
  'hazards',
  'links',
  'results',
  'recipes',
  'person',
  'person-days',
  'grants',
  'till',
  'access',
  'lock-outs',
  'live',
  'pace',
  'choice-times',
  'attention',
  'test-clock',
  'reference',
];

for (const name of process.env.SUITE?.split(',') ?? SUITES) await import(`./${name}.js`);
await browser.close();
finish();
