// A shop's own frontend. deploy/package-check compiles it, and runs it with the address of a server and a user's token.
import 'dibs-client/button';
import { Dibs, type Answer } from 'dibs-client';

declare const process: { argv: string[] };
const [url, token] = process.argv.slice(2) as [string, string];

const summer = new Dibs('summer', { url, token: () => token });
let changes = 0;
summer.addEventListener('change', () => changes++);
const answer: Answer = await summer.claim();
if (!('rank' in answer) || answer.rank !== 1 || summer.state !== 'won' || !changes) throw new Error(JSON.stringify(answer));

// The types list exactly the members that exist. The compiler compares them with this list.
const typed: Record<Exclude<keyof Dibs, keyof EventTarget>, true> = {
  campaign: true, answer: true, lost: true, retryAt: true, state: true, canClaim: true, now: true, start: true, stop: true,
  status: true, claim: true, win: true, nextRoundAt: true, choose: true, choices: true, wins: true, confirm: true, cancel: true,
  token: true, stateOf: true, symbols: true, leave: true, startOver: true, mustAsk: true, timelessToken: true,
  waitOf: true, choiceOpensAt: true, isUnreachable: true, isOutOfDate: true, couponInterval: true, pressed: true, returns: true,
};
const existing = [...Object.keys(summer), ...Object.getOwnPropertyNames(Dibs.prototype)].filter((name) => name !== 'constructor');
if (existing.sort().join() !== Object.keys(typed).sort().join()) throw new Error(`the members are ${existing}`);

// Frameworks also compile this for their server, where it does not run.
export function addButton() {
  const button = document.createElement('dibs-button');
  button.setAttribute('campaign', 'summer');
  button.setAttribute('url', url);
  button.choice = { store: 'gangnam' };
  button.addEventListener('dibs', ({ detail }) => console.log(detail.state, button.client.answer));
  document.body.append(button);
}
