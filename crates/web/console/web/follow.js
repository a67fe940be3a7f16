// The one way in which the console asks the server again: in turns while its tab is visible, and when the tab returns.

// Somebody who switches between tabs causes one full read in this time.
const RETURN_MS = 15_000;
// Stands for the parts that no turn has read yet.
const OTHERS = '';

/**
 * Whether this turn must read a part that is too costly for each turn. That is so `ms` after its last successful read,
 * and when the tab has returned.
 * @typedef {(part: string, ms: number) => boolean} IsDue
 */
/**
 * @typedef {object} Task
 * @property {(isDue: IsDue) => unknown} turn
 * @property {() => number} pause the time between two turns, in ms
 * @property {(error: unknown) => void} [onFailure]
 */

/** By the device's clock, which also runs while the device sleeps, and which people can set back. @param {number} at */
const since = (at) => Math.abs(Date.now() - at);

export class Follower {
  #task;
  #timer = 0;
  #isRunning = false;
  // The next regular turn, as `performance.now()`.
  #dueAt = Infinity;
  #hasReturned = false;
  #lastReturnAt = -Infinity;
  #readAt = new Map([[OTHERS, Date.now()]]);

  /** It waits until `askWithin` or a return of the tab. @param {Task} task */
  constructor(task) {
    this.#task = task;
    const noteReturn = () => {
      this.#hasReturned ||= !document.hidden;
      this.#plan();
    };
    document.addEventListener('visibilitychange', noteReturn);
    addEventListener('online', noteReturn);
  }

  /** Brings the next turn forward. @param {number} ms */
  askWithin(ms) {
    this.#dueAt = Math.min(this.#dueAt, performance.now() + ms);
    this.#plan();
  }

  /** Lets the next turn come at once, and read every part. */
  askForAll() {
    this.#setAllRead(-Infinity);
    this.askWithin(0);
  }

  /** Notes that every part has just been read outside a turn. */
  restart() {
    this.#setAllRead(Date.now());
    this.#dueAt = Infinity;
    this.askWithin(this.#task.pause());
  }

  /** @param {number} at */
  #setAllRead(at) {
    this.#readAt = new Map([[OTHERS, at]]);
  }

  get #returnWait() {
    return this.#hasReturned ? RETURN_MS - since(this.#lastReturnAt) : Infinity;
  }

  #plan() {
    clearTimeout(this.#timer);
    const wait = Math.min(this.#dueAt - performance.now(), this.#returnWait);
    if (this.#isRunning || document.hidden || wait === Infinity) return;
    this.#timer = setTimeout(() => void this.#run(), Math.max(0, Math.ceil(wait)));
  }

  async #run() {
    if (this.#returnWait <= 0) {
      this.#hasReturned = false;
      this.#lastReturnAt = Date.now();
      this.#setAllRead(-Infinity);
    }

    const readAt = this.#readAt;
    /** @type {string[]} */
    const parts = [];
    /** @type {IsDue} */
    const isDue = (part, ms) => {
      if (since(readAt.get(part) ?? readAt.get(OTHERS) ?? 0) < ms) return false;
      parts.push(part);
      return true;
    };

    this.#isRunning = true;
    this.#dueAt = Infinity;
    try {
      await this.#task.turn(isDue);
      for (const part of parts) readAt.set(part, Date.now());
    } catch (error) {
      this.#task.onFailure?.(error);
    } finally {
      this.#isRunning = false;
      this.askWithin(this.#task.pause());
    }
  }
}
