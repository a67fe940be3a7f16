// Which choice of an event is that of its stores. docs/reference/http-details.md has the rule, which the server applies to coupons.
/** @import { Schemas } from './api-types.js' */

const STORE_NAMES = ['store', 'shop', 'branch', '매장', '지점', '점포'];

/** @param {{ choices?: object, store_choice?: string }} campaign @param {Schemas['EventPage'] | undefined} page */
export function storeChoice({ choices = {}, store_choice: declared }, page) {
  if (declared) return declared;

  /** @param {string} key @returns {unknown[]} */
  const spellings = (key) => {
    const name = page?.names?.[key] ?? key;
    return [key, ...(typeof name === 'object' ? Object.values(name) : [name])];
  };
  return Object.keys(choices).find((key) =>
    spellings(key).some((text) => STORE_NAMES.includes(String(text).toLowerCase().replace(/\s/g, ''))),
  );
}
