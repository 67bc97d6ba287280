// The page as a producer: it writes records, notes the responses, and later looks for the records.

import { get, send } from "../api.js";
import { isReplaced } from "./records.js";
import { hasOffsets } from "./steps.js";

const MAX_READ = 500;
const RETRY_MS = 1000;
const CHECK_RETRIES = 10;

/** The records that this page has written to a partition. Steps keep its values, so it never changes one in place. */
export class Ledger {
  /**
   * All records, in the order in which they were sent:
   *
   *   text           its value
   *   isEarly        it was written with acks=1: the leader responds before the followers have it
   *   offset, epoch  from the response; the epoch is that of the leader that has responded
   *   hasFailed      there was no response in time
   */
  records = [];
  /**
   * The result of the last check:
   *
   *   number      counts the checks
   *   epoch       of the leader that was read
   *   fates       for each record "found", "lost", "deleted", or undefined if the check could not tell
   *   hasFailed   the partition could not be read
   */
  check = { number: 0, fates: [] };
  /** Runs after each change of `records` or `check`. */
  onChange = () => {};
  #path;
  #partition;
  /** The latest state with offsets, which the picture may not show yet. */
  #state = null;
  #checks = 0;

  constructor(topicPath, partition) {
    this.#path = `${topicPath}/messages`;
    this.#partition = partition;
  }

  /** Whether a record waits for its response. */
  get isWaiting() {
    return this.records.some(({ offset, hasFailed }) => offset === undefined && !hasFailed);
  }

  /** The offset after the last acknowledged record. */
  get end() {
    return (this.records.findLast(({ offset }) => offset !== undefined)?.offset ?? -1) + 1;
  }

  /** Write a record, and wait for the response; `acks` is 1 or "all". */
  async write(acks = "all") {
    const index = this.records.length;
    const record = { text: `record ${index + 1} of this page`, isEarly: acks === 1 };
    this.records = [...this.records, record];
    this.onChange();
    const note = (response) => {
      this.records = this.records.with(index, { ...record, ...response });
      this.onChange();
    };
    try {
      const body = { partition: this.#partition, value: { text: record.text }, acks };
      const { offset, leader_epoch: epoch } = await send("POST", this.#path, body);
      note({ offset, epoch });
    } catch (error) {
      note({ hasFailed: true });
      throw error;
    }
  }

  /** Note the latest state of the partition, and look for the records if it has a new leader. */
  notice(state) {
    if (!hasOffsets(state)) return;
    const isElection = this.#state && this.#state.epoch !== state.epoch;
    this.#state = state;
    if (isElection && this.end) this.look(CHECK_RETRIES);
  }

  /** Read the partition, and look for the acknowledged records. A later call replaces this one. */
  async look(retries = 0) {
    const number = ++this.#checks;
    const { records } = this;
    const open = records.filter(({ offset }, index) => offset !== undefined && this.check.fates[index] !== "deleted");
    for (let left = retries; ; left -= 1) {
      const texts = await this.#read(open).catch(() => null);
      if (number !== this.#checks) return;
      const last = [...texts?.keys() ?? []].at(-1);
      const fates = records.map((each, index) => {
        const before = this.check.fates[index];
        return texts ? fateOf(each, before, texts, last, this.#state) : before === "found" ? undefined : before;
      });
      // A new leader may not be ready yet, and learns the high watermark a little later.
      if (!left || (texts && records.every(({ offset }, index) => offset === undefined || fates[index]))) {
        this.check = { number, epoch: this.#state?.epoch, fates, hasFailed: !texts };
        this.onChange();
        return;
      }
      await new Promise((resolve) => { setTimeout(resolve, RETRY_MS); });
    }
  }

  /** Return the texts at the offsets of these records and after them, by offset and in order. */
  async #read(records) {
    const texts = new Map();
    let end = 0;
    for (const offset of records.map((each) => each.offset).sort((a, b) => a - b)) {
      if (offset < end) continue; // Other producers may have written many records in between.
      const fields = new URLSearchParams({ partition: this.#partition, offset, limit: MAX_READ });
      const { messages, next } = await get(`${this.#path}?${fields}`);
      for (const each of messages) texts.set(each.offset, each.value?.text);
      end = next ? (messages.at(-1)?.offset ?? offset) + 1 : Infinity;
    }
    return texts;
  }
}

/** Return what a read says about a record; `before` is its last fate, and `last` the highest offset that was read. */
function fateOf(record, before, texts, last, state) {
  const { offset, text } = record;
  if (offset === undefined || before === "deleted") return before;
  if (texts.get(offset) === text) return "found";
  if (texts.has(offset) || before === "lost" || isReplaced(record, state)) return "lost";
  // Otherwise it is above the high watermark, where no consumer can look.
  return offset < last || offset < state.start ? "deleted" : undefined;
}
