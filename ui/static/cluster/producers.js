// The left side of the picture: the keys that this page has written, and the form that writes them.
//
// A cluster does not list its producers by name. Others appear only as offsets that the page has not written.

import { act } from "../actions.js";
import { get, path, send } from "../api.js";
import { h } from "../dom.js";
import { t } from "../language.js";
import { select, state, wrappable } from "../parts.js";
import { obstacleIn } from "../views/nodes.js";
import { partitionName } from "./wires.js";

const MAX_RECORDS = 1000;
const MAX_UNCONFIRMED = 20;
const MAX_KEYS = 6;
const LATE_MS = 1000;
const COLOURS = 6;

/** The acknowledged records of this page, oldest first. They stay while the reader visits other views. */
const written = [];
/** The records whose write has failed. The cluster may store them nevertheless, even much later. */
const unconfirmed = [];
/** The number of each key's colour. */
const colours = new Map();

/** Return the records that this page has written to a partition. A recreated topic has another id. */
export function ownRecords({ topic, topic_id: id, index }) {
  return written.filter((each) => each.topic === topic && each.topicId === id && each.partition === index);
}

/** Draw a record with the colour and the first letter of its key; `id` identifies it among its siblings. */
export function keyMark(key, id) {
  return h("i", { key: id, class: "mark", style: { "--key": colourOf(key) }, "aria-hidden": "true" }, [...key][0] ?? "·");
}

function colourOf(key) {
  return `var(--key-${colours.get(key) ?? 0})`;
}

/** The producers of the partitions in the picture. `onWrite` gets each acknowledged record. */
export class Producers {
  #onWrite;
  #redraw;
  #pending = 0;
  /** The pending writes that take unusually long. */
  #late = new Set();
  /** The topic in the form. It stays when other topics appear, so that no record goes astray. */
  #topic = null;
  /** The end offset of each partition at the last update. */
  #ends = new Map();
  /** The partitions to which other producers have written since this view was opened. */
  #foreign = new Set();

  constructor(onWrite, redraw) {
    this.#redraw = redraw;
    this.#onWrite = onWrite;
  }

  /** Write a record to the topic of a partition. The producer chooses the partition; "" is no key. */
  async write({ topic, topic_id: topicId }, key, value) {
    const body = { key: key ? { text: key } : null, value: { text: value } };
    this.#pending += 1;
    const timer = setTimeout(() => {
      this.#late.add(body);
      this.#redraw();
    }, LATE_MS);
    const record = { topic, topicId, key, value };
    try {
      this.#note({ ...record, ...await send("POST", path`/api/topics/${topic}/messages`, body) });
    } catch (error) {
      if (unconfirmed.push(record) > MAX_UNCONFIRMED) unconfirmed.shift();
      throw error;
    } finally {
      clearTimeout(timer);
      this.#late.delete(body);
      this.#pending -= 1;
    }
  }

  #note(record) {
    if (!colours.has(record.key)) colours.set(record.key, colours.size % COLOURS);
    if (written.push(record) > MAX_RECORDS) written.shift();
    this.#onWrite(record);
  }

  /** Say what the late writes wait for. */
  waiting(cluster) {
    return h("div", { class: "late-writes", role: "status" },
      this.#late.size > 0 && state("warning", `${t("cluster.writeWaits", this.#late.size)} ${obstacleIn(cluster)}`));
  }

  /** Look for new offsets of other producers. While a write is pending, a new offset may be the page's own. */
  async notice(partitions) {
    if (this.#pending) return;
    for (const each of partitions.filter(({ end }) => end !== null)) {
      const [id, { end }] = [idOf(each), each];
      const before = this.#ends.get(id) ?? end;
      const isOwn = () => ownRecords(each).filter(({ offset }) => offset >= before && offset < end).length >= end - before;
      this.#ends.set(id, end);
      if (isOwn()) continue;
      const isSuspect = unconfirmed.some(({ topicId }) => topicId === each.topic_id);
      // If the records cannot be read, it stays unknown who has written them.
      if (isSuspect && !await this.#claim(each, before).catch(() => false)) continue;
      if (!isOwn()) this.#foreign.add(id);
      this.#redraw();
    }
  }

  /** Read a partition from an offset on, and note the unconfirmed records that it has. */
  async #claim(partition, from) {
    const { topic, topic_id: id, index } = partition;
    const { messages } = await get(path`/api/topics/${topic}/messages?partition=${index}&offset=${from}`);
    for (const { offset, key, value } of messages) {
      const found = unconfirmed.findIndex((each) => each.topicId === id && each.key === (key?.text ?? "") && each.value === value?.text);
      if (found < 0 || ownRecords(partition).some((each) => each.offset === offset)) continue;
      this.#note({ ...unconfirmed.splice(found, 1)[0], partition: index, offset });
    }
    return true;
  }

  render(partitions) {
    const newest = partitions.flatMap((each) => [...new Map(ownRecords(each).map((one) => [one.key, one])).values()]);
    const recent = written.filter((each) => newest.includes(each)).slice(-MAX_KEYS);
    const foreign = partitions.filter((each) => this.#foreign.has(idOf(each)));
    const hasOneTopic = partitions.every((each) => each.topic === partitions[0].topic);
    const names = foreign.map(({ topic, index }) => partitionName(topic, index));
    return h("section", { key: "producers", class: "side producers" },
      h("h3", null, t("producers")),
      h("ul", null,
        newest.filter((each) => recent.includes(each)).map((each) => keyBox(each, hasOneTopic)),
        names.length > 0 && h("li", { key: "others", class: "client others", "data-writes": names.join(" ") },
          h("b", null, t("cluster.others")), h("small", null, t("cluster.othersText", names.length))),
        !recent.length && !names.length && h("li", { class: "vacant" }, t("cluster.noProducers"))));
  }

  form(partitions) {
    const topics = new Map(partitions.filter((each) => !each.is_internal).map((each) => [each.topic, each]));
    const onsubmit = (event) => {
      event.preventDefault();
      const { topic, key, value } = Object.fromEntries(new FormData(event.target));
      act(() => this.write(topics.get(topic), key, value));
    };
    const field = (name, value) => h("label", null, t(name), h("input", { name, value, spellcheck: "false" }));
    const names = [...topics.keys()];
    if (!topics.has(this.#topic)) [this.#topic] = names;
    const onchange = ({ target }) => { this.#topic = target.value; };
    return names.length > 0 && h("form", { key: "write", class: "write", onsubmit },
      h("label", null, t("topic"), select({ key: String(names), name: "topic", onchange },
        names.map((name) => [name, name]), this.#topic)),
      field("key", "alice"),
      field("value", "apples"),
      h("button", { class: "main" }, t("write")));
  }
}

function idOf({ topic, topic_id: id, index }) {
  return `${id} ${partitionName(topic, index)}`;
}

function keyBox({ topic, partition, offset, key }, hasOneTopic) {
  const name = partitionName(topic, partition);
  return h("li", { key: `${name} ${key}`, class: "client", style: { "--key": colourOf(key) }, "data-writes": name },
    h("span", { class: "heading" }, keyMark(key),
      h("span", null, key && h("small", null, t("cluster.key"), " "), h("b", null, key || t("cluster.noKey")))),
    !hasOneTopic && h("small", null, wrappable(topic)),
    h("small", null, "→ ", t("cluster.partition", partition)),
    h("small", null, t("cluster.lastOffset", offset)));
}
