// Plays the steps of a partition at a speed that people can follow, with pause and steps back.

import { completed, firstStep, hasOffsets, hasSameNodes, isInDoubt, isLate, onlyRecordsMove, stepsBetween } from "./steps.js";

const MAX_STEPS = 500;
/** The most states that are shown one by one; more of them are combined, but not across a change of the nodes. */
const MAX_WAITING = 20;
/** For so long after a node has stopped, its last report may be on the way. */
const REPORT_MS = 1000;
/** After so long, the page has read the states of the nodes again. */
const NODES_MS = 3000;

/** The steps seen so far, and the states that wait to be shown. */
export class Player {
  #steps = [];
  #position = 0;
  #waiting = [];
  #isBehind = false;
  #count = 0;
  /** The number of the latest step that has been on screen. */
  #seen = 0;
  /** The latest state, which may not be shown yet; undefined before the first one. */
  latest;

  /** Add the latest state of the partition. Without a leader, the previous offsets stay. */
  add(found) {
    const state = completed({ ...found, added: Date.now() }, this.latest);
    this.latest = state;
    // Until a leader has reported its offsets, there is nothing to compare with.
    if (!this.#steps.length || !hasOffsets(this.#steps[0].state)) {
      this.#steps = [{ ...firstStep(state), number: 0 }];
      return;
    }
    this.#isBehind = this.#waiting.length > (this.#isBehind ? 0 : MAX_WAITING);
    this.#waiting.push(state);
    if (this.#isBehind) this.#combineWaiting();
  }

  /** Of the states with the same nodes, keep the first and the last. */
  #combineWaiting() {
    const states = [this.#steps.at(-1).state, ...this.#waiting];
    const isInner = (index) => [index - 1, index + 1].every((each) => each in states && hasSameNodes(states[each], states[index]));
    this.#waiting = states
      .map((each, index) => (isInner(index - 1) ? { ...each, is_sampled: true } : each))
      .filter((_, index) => index > 0 && !isInner(index))
      .slice(-MAX_STEPS);
  }

  /** The step on screen; undefined before the first state. */
  get current() {
    return this.#steps[this.#position];
  }

  /** The steps before the one on screen, the latest first. */
  before(count) {
    return this.#steps.slice(Math.max(this.#position - count, 0), this.#position).reverse();
  }

  /** The age in ms of the first state that was not shown yet. */
  get delay() {
    const next = this.#steps[this.#position + 1]?.state ?? this.#waiting[0];
    return next ? Date.now() - next.added : 0;
  }

  /** Whether the next state is so new that a report which is still on its way may belong before it. */
  get #isSettling() {
    const [{ state }, next] = [this.current, this.#waiting[this.#findNext()]];
    const age = Date.now() - this.#waiting[0].added;
    return isInDoubt(state, next) ? age < NODES_MS : next.down.some((node) => !state.down.includes(node)) && age < REPORT_MS;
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

  /** Go one step forward; returns false if nothing has happened since, or with `isPatient`, if its order is not sure yet. */
  forward(isPatient = false) {
    while (this.#position === this.#steps.length - 1 && this.#waiting.length && !(isPatient && this.#isSettling)) this.#readNext();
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

  /** Return the index of the next state to show. Reports that have overtaken each other count as one. */
  #findNext() {
    const [{ state: before }, [first]] = [this.#steps.at(-1), this.#waiting];
    const isSoon = (each, ms) => each.added - first.added <= ms;
    let index = 0;
    for (const [later, each] of this.#waiting.entries()) {
      const next = this.#waiting[index];
      if (!isSoon(each, NODES_MS)) break;
      const settlesDoubt = isInDoubt(before, next) && each.epoch === next.epoch;
      if (settlesDoubt || (isSoon(each, REPORT_MS) && isLate(next, each) && !isLate(before, each))) index = later;
    }
    return index;
  }

  /** Turn the next state into steps. */
  #readNext() {
    const next = this.#waiting.splice(0, this.#findNext() + 1).at(-1);
    // A response may come after the state with its record. Only the response marks the record as the page's.
    const records = next.records.map((each, index) => (
      this.latest.records[index].hasFailed ? each : this.latest.records[index]
    ));
    const { writes } = this.latest;
    const responses = next.records.filter(({ offset }) => offset !== undefined);
    for (const step of stepsBetween(this.#steps.at(-1).state, { ...next, records, responses, writes })) {
      this.#steps.push({ ...step, number: ++this.#count });
    }
    const excess = Math.max(this.#steps.length - MAX_STEPS, 0);
    this.#steps.splice(0, excess);
    this.#position -= excess;
  }
}
