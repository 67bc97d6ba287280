// The sentences below the picture: what has happened between the answers of the server.

import { h } from "../dom.js";
import { t } from "../language.js";
import { partitionName } from "./wires.js";

const MAX_CHANGES = 6;

/** Compares each answer with the last known values, because a slow node may be missing from one answer. */
export class Changes {
  #known = new Map();
  /** Newest first, each as { id, text }. */
  #latest = [];

  /** Add a sentence; the arguments are those of `t`. */
  add(...text) {
    this.#latest.unshift({ id: (this.#latest[0]?.id ?? 0) + 1, text });
    this.#latest.splice(MAX_CHANGES);
  }

  /** Look for new leaders, and for segments that were rolled or deleted. */
  noticePartitions(partitions) {
    for (const { topic, topic_id: id, index, leader, replicas } of partitions) {
      const name = partitionName(topic, index);
      if (this.#replace(`leader ${id} ${name}`, leader) !== leader) {
        this.add(leader === null ? "change.noLeader" : "change.leader", name, leader);
      }
      const segments = replicas.find(({ node }) => node === leader)?.log?.segments;
      if (!segments) continue;
      const before = this.#replace(`segments ${id} ${name} ${leader}`, segments);
      if (segments.at(-1).from > before.at(-1).from) this.add("change.roll", name, segments.at(-1).from);
      if (segments[0].from > before[0].from) this.add("change.delete", name, segments[0].from);
    }
  }

  /** Look for rebalances that have ended. */
  noticeGroups(groups) {
    for (const { group_id: id, state, members } of groups) {
      const now = JSON.stringify([state, members.map((each) => [each.member_id, each.assignment])]);
      if (this.#replace(`group ${id}`, now) !== now && state === "Stable") this.add("change.rebalance", id, members.length);
    }
  }

  render() {
    return h("div", { class: "changes", role: "log" }, this.#latest.map(({ id, text }) => h("p", { key: id }, t(...text))));
  }

  /** Store a value, and return the previous one; the first time, the value itself. */
  #replace(key, value) {
    const previous = this.#known.has(key) ? this.#known.get(key) : value;
    this.#known.set(key, value);
    return previous;
  }
}
