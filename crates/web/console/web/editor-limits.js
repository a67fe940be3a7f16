// The limits that the editor sends for an event that has opened.
/** @import { Limit, Rules } from './rules-limits.js' */
import { choiceKey, definitionOf, hasRounds } from './editor-definition.js';
import { hasKeys, limitsAfter, numbersOf, withNumber, withoutValues } from './rules-limits.js';
import { isSame } from './rules.js';

/** @typedef {{ key?: string, name: string, max: string }} Value */
/** @typedef {{ key?: string, name: string, values: Value[] }} Choice */

/** Takes the first limit with the same keys out of a list. @param {Limit[]} list @param {Limit} like */
function take(list, like) {
  const index = list.findIndex((limit) => hasKeys(limit, like.per) && limit.counts === like.counts);
  return index < 0 ? undefined : list.splice(index, 1)[0];
}

/**
 * The server compares limits by their place and the order of their keys. One that nobody has edited stays as it is stored.
 * @param {Limit[]} stored @param {Limit[]} shown @param {Limit[]} edited
 */
function inStoredForm(stored, shown, edited) {
  const [before, after] = [[...shown], [...edited]];
  const kept = stored.flatMap((limit) => {
    const [old, fresh] = [take(before, limit), take(after, limit)];
    if (!fresh) return [];
    return isSame(old, fresh) ? limit : { ...fresh, per: limit.per };
  });
  return [...kept, ...after];
}

/** The limits of the values that are stored and stay. @param {any} answers @param {Rules} campaign @param {any} saved */
function keptLimits(answers, campaign, saved) {
  const wanted = definitionOf(answers).choices;
  const lists = Object.entries(campaign.choices ?? {}).map(([key, values]) => {
    const [all, staying] = [values.map(String), new Set(wanted[key])];
    return { key, kept: all.filter((one) => staying.has(one)), removed: all.filter((one) => !staying.has(one)) };
  });
  /** @param {Choice} choice */
  const narrow = (choice) => {
    const kept = new Set(lists.find(({ key }) => key === choiceKey(choice))?.kept);
    return { ...choice, values: choice.values.filter(({ key, name }) => kept.has(key ?? name.trim())) };
  };
  const [shown, edited] = [saved, answers].map(
    (form) => definitionOf({ ...form, choices: form.choices.map(narrow) }).limits,
  );
  return inStoredForm(campaign.limits ?? [], shown, edited).map((limit) =>
    lists.reduce((result, { key, removed }) => withoutValues(result, campaign, key, removed), limit),
  );
}

/**
 * Names each new value in `max`. Otherwise it would get the `"*"` of the running round, which the form does not show.
 * @param {any} answers @param {Rules} campaign as it is stored @param {any} saved the answers that describe it
 */
export function correctedLimits(answers, campaign, saved) {
  /** @type {Choice[]} */
  const choices = answers.choices;
  /** @type {(choice: Choice, value: Value) => boolean} */
  const isStored = (choice, { key, name }) =>
    Boolean(campaign.choices?.[choiceKey(choice)]?.map(String).includes(key ?? name.trim()));
  const limits = keptLimits(answers, campaign, saved);
  const ahead = limitsAfter({ ...campaign, limits });
  const share = limits.findIndex((limit) =>
    hasKeys(limit, [...choices.map(choiceKey), ...(hasRounds(answers) ? ['round'] : [])]),
  );
  for (const choice of choices) {
    const key = choiceKey(choice);
    for (const { name, max } of choice.values.filter((value) => value.name.trim() && !isStored(choice, value))) {
      // No limit can take this number, and the server says so.
      if (max !== '' && share < 0) return definitionOf(answers).limits;
      const given = { [key]: name.trim() };
      const typed = choice === choices[0] ? max || answers.share : '';
      limits.forEach((limit, i) => {
        const numbers = new Set(i === share && typed ? [Number(typed)] : numbersOf(ahead[i], campaign, given));
        const [most] = numbers;
        const isGiven = isSame([...new Set(numbersOf(limit, campaign, given))], [most]);
        if (limit.per.includes(key) && numbers.size === 1 && !isGiven)
          limits[i] = withNumber(limit, campaign, given, most);
      });
    }
  }
  return limits;
}
