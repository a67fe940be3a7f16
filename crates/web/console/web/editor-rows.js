// The questions with any number of rows: times, choices, further limits and conditions.
import { zoneWords } from './dates.js';
import { hasTimes, parseTime, TIME_FIELDS } from './editor-choice-times.js';
import { Add, Amount, Check, Compound, Hint, Lines, Menu, named, Pair, Remove, Text, When } from './editor-controls.js';
import { changesAhead, isFixed } from './editor-locks.js';
import { choiceKey, limitKeys, plainPeriods, timeTargets } from './editor-definition.js';
import { lengthOf } from './editor-periods.js';
import { count, flag, html, Icon, Select } from './html.js';
import { WEEKDAYS } from './dibs-schedule.js';
import { weekdayName } from './dates.js';

// A longer list of values is edited as a text.
const MOST_ROWS = 12;
const MOST_TIME_ROWS = 100;

export function Times(form, name, type) {
  const { t, answers } = form;
  const Row = (_, i) => {
    const label = name === 'times' && i === 0 ? t.opensAt(zoneWords(answers.zone)) : t.nthOpening(i + 1);
    return html`<div class="time-row">
      ${When(form, `${name}.${i}`, type, { label })}${answers[name].length > 1 && Remove(form, `${name}.${i}`, label)}
    </div>`;
  };
  return html`<div class="field">${answers[name].map(Row)}${Add(form, name, t.add[name])}</div>`;
}

export function Holidays(form) {
  const { t, answers } = form;
  const Row = (_, i) => {
    const label = t.nthHoliday(i + 1);
    return html`<div class="time-row">${When(form, `except.${i}`, 'date', { label, hint: '' })}${Remove(form, `except.${i}`, label)}</div>`;
  };
  return Compound(form, 'except', html`${answers.except.map(Row)}${Add(form, 'except', t.add.except)}`);
}

export function OwnDays(form) {
  const { t, answers } = form;
  const days = [...Object.entries(t.options.day), ...WEEKDAYS.map((day) => [day, t.everyWeekday(weekdayName(day))])];
  const Row = ({ day, max }, i) => {
    const path = `ownDays.${i}`;
    const label = t.nthOwnDay(i + 1);
    return html`
      <fieldset class="own-day" ${flag('disabled', isFixed(form, path))}>
        ${Select(`${path}.day`, label, days, day)}
        ${day === 'date' && When(form, `${path}.date`, 'date', { label: t.dateOf(label), hint: '' })}
        <span class="unit">
          <input ${named(form, `${path}.max`, 'ownDays')} type="number" inputmode="numeric" value="${max}"
            aria-label="${t.amountOf(label)}"><span>${t.units.coupons}</span>
        </span>
        ${Remove(form, path, label)}
      </fieldset>`;
  };
  if (!answers.ownDays.length && isFixed(form, 'ownDays')) return '';

  const hasOwnValues = answers.choices[0]?.values.some(({ max }) => max !== '');
  const content = html`${answers.ownDays.map(Row)}${Add(form, 'ownDays', t.add.ownDays)}`;
  return Compound(form, 'ownDays', content, hasOwnValues ? { hint: t.ownValuesStay } : {});
}

// The periods that a file or an earlier release has given to daily rounds.
export function Periods(form) {
  const { t, answers } = form;
  if (answers.repeat !== 'daily' || !answers.datedPeriods.length) return '';

  const Row = (period, i) => {
    const length = lengthOf(period);
    const options = { label: t.periodStarts(t.keys[period.name] ?? period.name), hint: t.afterLastStart(length) };
    return Text(form, `datedPeriods.${i}.starts`, options);
  };
  return Compound(form, 'datedPeriods', html`<div class="fields">${answers.datedPeriods.map(Row)}</div>`);
}

export function Weekdays(form) {
  const Day = (day) => html`
    <label class="check">
      <input type="checkbox" id="weekdays-${day}" name="weekdays" value="${day}"
        ${flag('checked', form.answers.weekdays.includes(day))} ${flag('disabled', isFixed(form, 'weekdays'))}>
      ${weekdayName(day)}
    </label>`;
  return Compound(form, 'weekdays', html`<div class="row keys">${WEEKDAYS.map(Day)}</div>`);
}

// The picker lies unseen over its icon. With a keyboard or a screen reader, people type into the cell instead.
function TimeCell(form, { path, times }, field) {
  const name = `${path}.${field}`;
  const Picker = html`
    ${Icon('calendar')}
    <input type="datetime-local" name="${name}" value="${parseTime(times[field])}" data-do="pickTime" tabindex="-1"
      aria-hidden="true">`;
  return html`
    <td>
      <input ${named(form, name, 'choice_times')} value="${times[field]}" aria-label="${form.t.columns[field]}"
        placeholder="${form.t.columns[field]}" autocomplete="off">
      ${!isFixed(form, name) && Picker}
    </td>`;
}

function TimeTable(form) {
  const { t, answers, work } = form;
  const slots = timeTargets(answers).filter((slot) => slot.value || hasTimes(slot));
  const isLong = slots.length > MOST_TIME_ROWS;
  // The values of facts, such as grades, have no list to paste.
  const rows = slots.filter(({ path }) => !isLong || path.startsWith('factTimes'));
  const Row = (slot) =>
    html`<tr><th scope="row">${slot.label}</th>${TIME_FIELDS.map((field) => TimeCell(form, slot, field))}</tr>`;
  const Table = html`
    <div class="scroll slot-times">
      <table>
        <thead><tr>${['name', ...TIME_FIELDS].map((name) => html`<th scope="col">${t.columns[name]}</th>`)}</tr></thead>
        <tbody>${rows.map(Row)}</tbody>
      </table>
    </div>`;
  const question = work.problem?.question;
  return [
    rows.length > 0 && Table,
    (isLong || !slots.length) && html`<p class="hint">${isLong ? t.timesInList : t.namesFirst}</p>`,
    rows.some(({ path }) => question?.startsWith(path)) && Hint(form, question),
  ];
}

export function ChoiceTimes(form) {
  const { t, answers } = form;
  if (!answers.choices.length && !answers.factTimes.length) return '';
  if (form.work.openSections.has('times')) return Compound(form, 'choice_times', TimeTable(form));
  return (
    !isFixed(form, 'choice_times') &&
    html`<button type="button" class="plain add" data-do="showTimes">${Icon('plus')}${t.showTimes}</button>`
  );
}

function ValueRow(form, index, i) {
  const { t, answers } = form;
  const { name, values } = answers.choices[index];
  const path = `choices.${index}.values.${i}`;
  const label = `${name} ${i + 1}`;
  // The name of a value is a text of the page, so it can always change.
  return html`
    <div class="choice-row">
      <input id="${path}.name" name="${path}.name" value="${values[i].name}" aria-label="${t.nameOf(label)}"
        placeholder="${t.nameOf(name)}">
      ${
        index === 0 &&
        html`<span class="unit">
          <input id="${path}.max" name="${path}.max" type="number" value="${values[i].max}"
            placeholder="${answers.share}" aria-label="${t.amountOf(label)}" ${flag('disabled', isFixed(form, path))}>
          <span>${t.units.coupons}</span>
        </span>`
      }
      ${values.length > 1 && Remove(form, path, label)}
    </div>`;
}

function Choice(form, index) {
  const { t, answers } = form;
  const choice = answers.choices[index];
  const { name, values } = choice;
  const path = `choices.${index}`;
  const skipped = form.work.skippedRows.get(choice) ?? [];
  const isLong = values.length > MOST_ROWS;
  const hasOwnName = index > 0 || !['store', 'item'].includes(choiceKey(choice));
  const Name = html`<div class="time-row">
    ${Text({ ...form, canChange: {} }, `${path}.name`)}${index > 0 && !changesAhead(form, path) && Remove(form, path, name)}
  </div>`;
  return html`
    <div class="field">
      ${hasOwnName && Name}
      ${
        isLong
          ? html`<p class="quote">${t.longList(values[0].name, values.at(-1).name, count(values.length))}</p>`
          : values.map((_, i) => ValueRow(form, index, i))
      }
      ${skipped.length > 0 && html`<p class="hint">${t.skippedRows(skipped)}</p>`}
      <div class="row buttons">
        ${!isLong && Add(form, `${path}.values`, t.addOf(name))}
        ${
          !isFixed(form, path) &&
          html`<button type="button" class="plain add" id="${path}-paste" data-do="paste" data-row="${index}">
            ${Icon('copy')}${isLong ? t.editList(name) : t.pasteList(name)}
          </button>`
        }
      </div>
    </div>`;
}

export function Choices(form) {
  const rows = form.answers.choices.map((_, index) => Choice(form, index));
  return Compound(
    form,
    'choices',
    html`<div class="fields">${rows}</div>`,
    changesAhead(form, 'choices') ? { hint: form.t.valuesAfterWin } : {},
  );
}

// What people call a round of this event.
export const roundWord = ({ repeat, times }) => (repeat === 'daily' && times.length === 1 ? 'day' : 'round');

/** The periods that a limit per person can have. @returns {[string, string][]} */
export function personPeriods({ t, answers }) {
  const hasDays = roundWord(answers) !== 'day' || answers.limitPer === 'day';
  const periods = ['round', ...plainPeriods(answers).filter((key) => key !== 'day' || hasDays), 'event'];
  return periods.map((key) => [key, t.options.limitPer[key === 'round' && !hasDays ? 'day' : key]]);
}

function Limit(form, row, i) {
  const { t, answers } = form;
  const path = `limits.${i}`;
  const Key = ([id, key]) => html`
    <label class="check">
      <input type="checkbox" id="${path}.keys-${id}" name="${path}.keys" value="${id}"
        ${flag('checked', row.keys.includes(id))} ${flag('disabled', isFixed(form, path))}>
      ${answers.choices.find((choice) => choice.id === id)?.name ?? t.keys[key] ?? key}
    </label>`;
  return html`
    <div class="card" role="group" aria-label="${t.nthLimit(i + 1)}">
      <div class="card-title"><b>${t.nthLimit(i + 1)}</b>${Remove(form, path, t.nthLimit(i + 1))}</div>
      ${Compound(form, `${path}.keys`, html`<div class="row keys">${[...limitKeys(answers)].map(Key)}</div>`)}
      ${Text(form, `${path}.facts`)}
      ${
        row.nested
          ? html`<p class="hint">${t.nested}</p>`
          : Pair(Amount(form, `${path}.max`, t.units.coupons), Lines(form, `${path}.own`))
      }
      ${Check(form, `${path}.countsWins`)}
    </div>`;
}

export function Limits(form) {
  const rows = form.answers.limits.map((row, i) => Limit(form, row, i));
  if (!rows.length && isFixed(form, 'limits')) return '';
  return Compound(form, 'limits', html`${rows}${Add(form, 'limits', form.t.add.limits)}`);
}

function Condition(form, row, i) {
  const [path, title] = [`require.${i}`, form.t.nthCondition(i + 1)];
  const Fields = {
    range: () => Pair(Amount(form, `${path}.min`, ''), Amount(form, `${path}.max`, '')),
    email: () => '',
    phone: () => Amount(form, `${path}.callingCode`, ''),
  }[row.test];
  return html`
    <div class="card" role="group" aria-label="${title}">
      <div class="card-title"><b>${title}</b>${Remove(form, path, title)}</div>
      ${Pair(Text(form, `${path}.fact`), Menu(form, `${path}.test`))}
      ${Fields ? Fields() : Text(form, `${path}.values`)}
    </div>`;
}

export function Conditions(form) {
  const rows = form.answers.require.map((row, i) => Condition(form, row, i));
  return Compound(form, 'require', html`${rows}${Add(form, 'require', form.t.add.require)}`);
}
