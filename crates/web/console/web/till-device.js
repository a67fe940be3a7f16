// What this browser remembers as a till.
import { randomKey } from './api.js';

const MAX_UNCONFIRMED = 100;

export const stored = (name) => localStorage.getItem(`dibs.till.${name}`) ?? '';
export const store = (name, value) => localStorage.setItem(`dibs.till.${name}`, value);

// Two tills can have the same name, so the `order` of each redemption names the device.
if (!stored('device')) store('device', randomKey());
const prefix = `till-${stored('device')}-`;
export const newOrder = () => prefix + randomKey();
export const isOwn = ({ order }) => Boolean(order?.startsWith(prefix));

// Orders that were sent, and whose success the cashier has not seen. They outlive a reload and a sign-in.
const unconfirmed = () => stored('unconfirmed').split(' ').filter(Boolean);
const keep = (orders) => store('unconfirmed', orders.slice(-MAX_UNCONFIRMED).join(' '));
export const isUnconfirmed = (order) => unconfirmed().includes(order);
export const markSent = (order) => keep([...unconfirmed(), order]);
export const markConfirmed = (order) => keep(unconfirmed().filter((other) => other !== order));
