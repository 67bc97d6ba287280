// The page as a producer: it writes records, notes the responses, and later looks for the records.

import { get, send } from "../api.js";
import { h } from "../dom.js";
import { t } from "../language.js";
import { sentence, state } from "../parts.js";

const MAX_READ = 500;
const RETRY_MS = 1000;
const CHECK_RETRIES = 10;
const MAX_REPETITIONS = 3;

/** The records that this page has written to a partition. */
export class Ledger {
  #path;
  #partition;
  #app;
  /**
   * All records:
   *
   *   text       its value
   *   isEarly    it was written with acks=1: the leader responds before the followers have it
   *   offset     from the response
   *   hasFailed  there was no response in time
   *   isLost     whether the last check missed it; undefined before a check. A new record may get its offset
   */
  #records = [];
  #error = null;
  /** The epoch of the latest leader, which the picture may not show yet. */
  #epoch = -1;

  constructor(topicPath, partition, app) {
    this.#path = topicPath;
    this.#partition = partition;
    this.#app = app;
  }

  get #acknowledged() {
    return this.#records.filter(({ offset }) => offset !== undefined);
  }

  /** The acknowledged records that `check` looks for. */
  get #recent() {
    return this.#acknowledged.slice(-MAX_READ);
  }

  /** Whether a record waits for its response. */
  get isWaiting() {
    return this.#records.some(({ offset, hasFailed }) => offset === undefined && !hasFailed);
  }

  /** The offset after the last acknowledged record. */
  get end() {
    return (this.#acknowledged.at(-1)?.offset ?? -1) + 1;
  }

  /** Whether this page wrote the record at an offset. Another record may take the offset of a lost one. */
  isOwn(offset, { epoch, ends, leader }) {
    const isTaken = epoch >= this.#epoch && offset < ends[leader];
    return this.#records.some((each) => each.offset === offset && !(each.isLost && isTaken));
  }

  /** Whether the leader alone has acknowledged a record between these offsets. It may be lost now. */
  hasRisked({ from, to }) {
    return this.#records.some(({ offset, isEarly }) => isEarly && offset >= from && offset < to);
  }

  /** Whether such a record is still in the log. */
  hasEarly({ from, to }) {
    return this.#records.some(({ offset, isEarly, isLost }) => isEarly && !isLost && offset >= from && offset < to);
  }

  /** Write a record, and wait for the response; `acks` is 1 or "all". */
  async write(acks = "all") {
    const record = { text: `record ${this.#records.length + 1} of this page`, isEarly: acks === 1 };
    this.#records.push(record);
    this.#error = null;
    this.#app.redraw();
    try {
      const body = { partition: this.#partition, value: { text: record.text }, acks };
      const { offset } = await send("POST", `${this.#path}/messages`, body);
      // A new leader uses the offset of a lost record again.
      for (const each of this.#acknowledged) if (each.offset === offset) each.isLost = true;
      record.offset = offset;
    } catch {
      record.hasFailed = true;
    }
    this.#app.redraw();
  }

  /** Look for the records on a new leader. That the previous one had them proves nothing. */
  noticeLeader(epoch) {
    this.#epoch = epoch;
    for (const each of this.#records) each.isLost ||= undefined;
    return this.check(CHECK_RETRIES);
  }

  /** Read the partition, and look for the acknowledged records. */
  async check(retries = 0) {
    const wanted = this.#recent;
    const texts = new Map();
    try {
      let end = 0;
      for (const { offset } of [...wanted].sort((a, b) => a.offset - b.offset)) {
        if (offset < end) continue; // Other producers may have written many records in between.
        const fields = new URLSearchParams({ partition: this.#partition, offset, limit: MAX_READ });
        const { messages, next } = await get(`${this.#path}/messages?${fields}`);
        for (const each of messages) texts.set(each.offset, each.value?.text);
        end = next ? (messages.at(-1)?.offset ?? offset) + 1 : Infinity;
      }
      this.#error = null;
    } catch (error) {
      // A new leader may not be ready yet.
      if (retries) setTimeout(() => this.check(retries - 1), RETRY_MS);
      else this.#error = error;
      this.#app.redraw();
      return;
    }
    const isLost = ({ offset, text }) => texts.get(offset) !== text;
    if (retries && wanted.some(isLost)) {
      // A new leader learns the high watermark a little later.
      setTimeout(() => this.check(Math.min(retries, MAX_REPETITIONS) - 1), RETRY_MS);
      return;
    }
    for (const each of wanted) each.isLost = isLost(each);
    this.#app.redraw();
  }

  /** Return the counts; `moment` is the state on screen, which may be older than the responses. */
  render(moment) {
    const total = this.#records.length;
    if (!total) return null;
    const failed = this.#records.filter(({ hasFailed }) => hasFailed).length;
    const shown = this.#acknowledged.filter((each) => isShown(each, moment)).length;
    const waiting = total - failed - shown;
    // The result of a failover waits until the picture shows the new leader.
    const isFailingOver = moment.epoch < this.#epoch || moment.leader === null || moment.down.includes(moment.leader);
    const result = this.#result(isFailingOver);
    return h("div", { class: "ledger" },
      h("p", null, h("i", { class: "own" }), t("ledger", shown),
        waiting > 0 && [" ", t("ledgerWaiting", waiting)],
        failed > 0 && [" ", t("ledgerFailed", failed)]),
      result && h("p", null, result),
      h("button", { onclick: () => this.check() }, t("checkRecords")));
  }

  #result(isFailingOver) {
    const acknowledged = this.#acknowledged;
    const lost = acknowledged.filter(({ isLost }) => isLost).length;
    if (lost && !isFailingOver) return state("error", t("ledgerLost", lost, acknowledged.length));
    if (this.#error) {
      return state("warning", this.#error instanceof TypeError ? t("serverGone") : sentence(this.#error.message));
    }
    const recent = this.#recent;
    // A record that was written after the last check has no `isLost`.
    const areFound = recent.length > 0 && recent.every(({ isLost }) => isLost === false);
    return areFound && !isFailingOver && state("ok", t("ledgerAll", recent.length));
  }
}

/**
 * Whether the producer has its response at this moment. An early one comes when the leader has the record on
 * disk; after a failover, that was the previous leader.
 */
function isShown({ offset, isEarly, isLost }, { delivered, flushed, leader, ends }) {
  const others = Object.entries(ends).filter(([node]) => Number(node) !== leader).map(([, end]) => end);
  return offset < delivered || isLost || (isEarly && offset < Math.max(flushed, ...others));
}
