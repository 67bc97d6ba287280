// Plays the steps of a partition at a speed that people can follow, with pause and steps back.

import { completed, firstStep, hasOffsets, onlyRecordsMove, stepsBetween } from "./steps.js";

const MAX_STEPS = 500;
/** The most states that are shown one by one; more of them are combined. */
const MAX_WAITING = 20;

/** The steps seen so far, and the states that wait to be shown. */
export class Player {
  #steps = [];
  #position = 0;
  #waiting = [];
  #count = 0;
  /** The number of the latest step that has been on screen. */
  #seen = 0;
  /** The latest state, which may not be shown yet; undefined before the first one. */
  latest;

  /** Add the latest state of the partition. Without a leader, the previous offsets stay. */
  add(found) {
    const state = completed(found, this.latest);
    this.latest = state;
    // Until a leader has reported its offsets, there is nothing to compare with.
    if (!this.#steps.length || !hasOffsets(this.#steps[0].state)) {
      this.#steps = [{ ...firstStep(state), number: 0 }];
      return;
    }
    if (this.#waiting.length > MAX_WAITING) this.#waiting.pop();
    this.#waiting.push(state);
  }

  /** The step on screen; undefined before the first state. */
  get current() {
    return this.#steps[this.#position];
  }

  /** The steps before the one on screen, the latest first. */
  before(count) {
    return this.#steps.slice(Math.max(this.#position - count, 0), this.#position).reverse();
  }

  /** The time in ms from the first state that was not shown yet to the latest one. */
  get delay() {
    const next = this.#steps[this.#position + 1]?.state ?? this.#waiting[0];
    return next ? this.latest.time - next.time : 0;
  }

  /** Whether the reader sees the latest step, and no state waits. */
  get isAtEnd() {
    return this.#position === this.#steps.length - 1 && !this.#waiting.length;
  }

  get canGoBack() {
    return this.#position > 0;
  }

  /** Go some steps back. */
  back(count = 1) {
    this.#position = Math.max(this.#position - count, 0);
  }

  /** Return to the newest step that has been on screen. */
  toNewest() {
    this.#position = Math.max(this.#steps.findIndex(({ number }) => number === this.#seen), this.#position);
  }

  /** Go one step forward; returns false if nothing has happened since. */
  forward() {
    while (this.#position === this.#steps.length - 1 && this.#waiting.length) this.#readNext();
    if (this.#position >= this.#steps.length - 1) return false;
    this.#position += 1;
    this.#seen = Math.max(this.#seen, this.current.number);
    return true;
  }

  /**
   * Let the waiting records below the offset `end` travel together, so that three of them take about as
   * long as one. No step about a node is left out, and steps that the reader has seen stay as they are.
   */
  combineRecords(end) {
    if (this.current?.number !== this.#seen) return;
    const { state } = this.current;
    const canJoin = (each) => onlyRecordsMove(state, each) && each.ends[each.leader] <= end;
    if (!this.#steps.slice(this.#position + 1).every((step) => canJoin(step.state))) return;
    let last = null;
    while (this.#waiting.length && canJoin(this.#waiting[0])) last = this.#waiting.shift();
    if (!last) return;
    this.#steps.length = this.#position + 1;
    this.#waiting.unshift(last);
  }

  /** Turn the next state into steps; if many wait, the steps lead directly to the last one. */
  #readNext() {
    const isBehind = this.#waiting.length > MAX_WAITING;
    const next = isBehind ? this.#waiting.at(-1) : this.#waiting[0];
    // A response may come after the state with its record. Only the response marks the record as the page's.
    const records = next.records.map((each, index) => (
      this.latest.records[index].hasFailed ? each : this.latest.records[index]
    ));
    const { writes } = this.latest;
    this.#waiting = isBehind ? [] : this.#waiting.slice(1);
    for (const step of stepsBetween(this.#steps.at(-1).state, { ...next, records, writes, is_sampled: isBehind || next.is_sampled })) {
      this.#steps.push({ ...step, number: ++this.#count });
    }
    const excess = Math.max(this.#steps.length - MAX_STEPS, 0);
    this.#steps.splice(0, excess);
    this.#position -= excess;
  }
}
