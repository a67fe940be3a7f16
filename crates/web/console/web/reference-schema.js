// Types and members of the OpenAPI document, as markup.
import { html } from './html.js';

/**
 * @typedef {object} Schema
 * @property {string} [$ref]
 * @property {string | string[]} [type]
 * @property {string} [format]
 * @property {string} [description]
 * @property {Schema[]} [oneOf]
 * @property {Schema} [items]
 * @property {Schema | boolean} [additionalProperties]
 * @property {Record<string, Schema>} [properties]
 * @property {string[]} [required]
 */
/** @typedef {{ name: string, schema: Schema, description?: string, required?: boolean, in?: string }} Member */

const CONSTRAINTS = new Map([
  ['enum', 'values'],
  ['x-extensible-enum', 'values'],
  ['x-null-meaning', 'note'],
  ['default', 'default'],
  ['minimum', 'minimum'],
  ['maximum', 'maximum'],
  ['minLength', 'minimum length'],
  ['maxLength', 'maximum length'],
  ['minItems', 'fewest items'],
  ['maxItems', 'most items'],
]);

/** @param {{ $ref?: string }} part */
export const referencedName = ({ $ref }) => $ref?.split('/').pop() ?? '';

export const Prose = (text = '') => text.split('`').map((part, n) => (n % 2 ? html`<code>${part}</code>` : part));

/** @type {(items: unknown[], separator: string) => unknown[]} */
export const joined = (items, separator) => items.map((item, n) => [n > 0 && separator, item]);

/** @param {Schema & { 'x-accepted-types'?: string[] }} schema */
const acceptedTypes = (schema) => schema['x-accepted-types'];

/** @type {(schema: Schema) => unknown} */
export function Type(schema) {
  const name = referencedName(schema);
  if (name) return html`<a href="#type-${name}">${name}</a>`;
  if (schema.oneOf) return joined(schema.oneOf.map(Type), ' or ');
  const { items, additionalProperties: values } = schema;
  const kinds = [acceptedTypes(schema) ?? schema.type ?? 'any'].flat().map((kind) => {
    if (kind === 'array' && items) return ['array of ', Type(items)];
    if (kind === 'object' && typeof values === 'object') return ['map of ', Type(values)];
    return kind === 'string' && schema.format ? `string (${schema.format})` : kind;
  });
  return joined(kinds, ' or ');
}

/** @param {unknown} value */
const asText = (value) => (typeof value === 'string' ? value : JSON.stringify(value));

/** @param {Schema} schema */
function Constraints(schema) {
  const texts = Object.entries({ ...schema.items, ...schema })
    .filter(([name]) => CONSTRAINTS.has(name))
    .map(([name, value]) => `${CONSTRAINTS.get(name)}: ${[value].flat().map(asText).join(', ')}`);
  return texts.length > 0 && html`<small>${texts.join(' · ')}</small>`;
}

/** @param {Member} member */
const Member = ({ name, schema, description, required, in: place }) => html`
  <div>
    <dt><code>${name}</code><small>${Type(schema)}${place && `, in ${place}`}${required && ', required'}</small></dt>
    <dd>${Prose(description)}${Constraints(schema)}</dd>
  </div>`;

/** @param {Member[]} members */
export const Members = (members) => html`<dl class="members">${members.map(Member)}</dl>`;

/** @type {(schema: Schema, prefix?: string) => Member[]} */
const listMembers = ({ properties = {}, required = [] }, prefix = '') =>
  Object.entries(properties)
    .sort(([a], [b]) => Number(required.includes(b)) - Number(required.includes(a)))
    .flatMap(([name, schema]) => [
      { name: prefix + name, schema, description: schema.description, required: required.includes(name) },
      ...listMembers(schema, `${prefix}${name}.`),
      ...listMembers(schema.items ?? {}, `${prefix}${name}[].`),
    ]);

/** @param {Schema} schema */
export const Definition = (schema) => [
  (schema.oneOf || !schema.properties) && html`<p>${Type(schema)} ${Constraints(schema)}</p>`,
  schema.properties && Members(listMembers(schema)),
];
