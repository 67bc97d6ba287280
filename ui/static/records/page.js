// One page of records. The server reads only a part of a topic for each request, so a search sends
// requests until the page is full, the topic ends, or the reader stops it.

import { get, path } from "../api.js";

const FULL_ROWS = 50;

/** The records from one position on, or before it. */
export class RecordPage {
  /** The parameters for the pages before and after this one; null if there is none. */
  previous = null;
  next = null;
  /** The partitions that all answers have covered; null before the first one. */
  partitions = null;
  /** The numbers of offsets that this page covers, and that remain beyond it. */
  searched = 0;
  unread = 0;
  error = null;
  isComplete = false;
  #path;
  #fields;
  #filter;
  #onChange;
  #rows = new Map();
  #reading = null;
  /** The high watermark of each partition when the newest part of the page was read. */
  #ends = {};

  /** `fields` are the position and the partition, as parameters of the request. */
  constructor(topic, fields, filter, onChange) {
    this.#path = path`/api/topics/${topic}/messages`;
    this.#fields = fields;
    this.#filter = filter;
    this.#onChange = onChange;
  }

  get isSearch() {
    return this.#filter !== "";
  }

  get isReading() {
    return this.#reading !== null;
  }

  /** Read the page; after `stop` or an error, continue it. */
  async read() {
    const reading = new AbortController();
    [this.#reading, this.error] = [reading, null];
    while (this.#reading === reading) {
      try {
        const query = new URLSearchParams({ ...this.#fields, filter: this.#filter });
        this.#add(await get(`${this.#path}?${query}`, reading.signal));
        if (this.isComplete) this.#reading = null;
      } catch (error) {
        if (reading.signal.aborted) return;
        [this.#reading, this.error] = [null, error];
      }
      this.#onChange();
    }
  }

  stop() {
    this.#reading?.abort();
    this.#reading = null;
  }

  /** Return the records found so far. */
  rows(isNewestFirst) {
    const rows = [...this.#rows.values()];
    return isNewestFirst ? rows.reverse() : rows;
  }

  /** Whether the page was read to the end of the topic, and one of these partitions has grown since. */
  isBehind(partitions) {
    return !this.next && partitions.some(({ index, end_offset: end }) => end > this.#ends[index]);
  }

  /** Return those of the topic's partitions that the page should cover, but does not. */
  silentOf(indexes) {
    if (!this.partitions || "partition" in this.#fields) return [];
    return indexes.filter((index) => !this.partitions.includes(index));
  }

  #add({ messages, previous, next, partitions, ends = {}, searched, unread, problem }) {
    const isForward = ["from", "offset", "timestamp"].some((name) => name in this.#fields);
    const found = messages.map((row) => [`${row.partition}:${row.offset}`, row]);
    this.#rows = new Map(isForward ? [...this.#rows, ...found] : [...found, ...this.#rows]);
    if (!this.partitions || !isForward) this.previous = previous;
    if (!this.partitions || isForward) [this.next, this.#ends] = [next, ends];
    this.partitions = this.partitions?.filter((index) => partitions.includes(index)) ?? partitions;
    this.searched += searched;
    this.unread = unread;
    if (problem) this.error = new Error(problem);
    const rest = isForward ? next : previous;
    this.isComplete = !this.isSearch || !rest || this.#rows.size >= FULL_ROWS;
    if (!this.isComplete) this.#fields = rest;
  }
}
