// What the pages of groups and the live picture both show of a group.
//
// `group` is an answer of /api/groups/ID, and `row` one of its partitions.

import { h } from "./dom.js";
import { number, t } from "./language.js";
import { state } from "./parts.js";

const MAX_RUNS = 12;
const MAX_NAMES = 8;

/** Return the name of a type of group, such as "share". */
export function groupType(type) {
  return type && (t(`type.${type}`) ?? type);
}

/** The state is unknown in the list of a broker before Kafka 2.6, and on the page of a Streams group. */
export function groupState(name) {
  if (!name) return null;
  const kind = { stable: "ok", empty: "warning", dead: "error" }[name.toLowerCase()] ?? "warning";
  return state(kind, t(`group.${name.toLowerCase()}`) ?? name);
}

/** Return the names of the members that read a partition, and the one to which it moves. */
export function ownersOf(group, { member_ids: ids, target_id: target }) {
  const names = ids.slice(0, MAX_NAMES).map((id) => memberName(group, id));
  const text = [...names, ...(ids.length > MAX_NAMES ? ["…"] : [])].join(", ");
  return target && !ids.includes(target) ? `${text} → ${memberName(group, target)}`.trim() : text;
}

/** A member may keep its locks after it has left the group. */
function memberName(group, id) {
  return group.members.find((each) => each.member_id === id)?.name ?? id;
}

/** Whether the window of a share group has no room for new records. */
export function isFull(window) {
  return window.end_offset - window.start_offset >= window.max_size;
}

/** Draw how far a group is in a partition: a box for each run of offsets with the same state. */
export function progress(group, row) {
  const runs = (row.window ? windowRuns(group, row) : plainRuns(group, row)).filter(({ from, to }) => from < to);
  return [
    h("ol", { class: "runs" }, runs.map(({ from, to, kind, text }) => h("li", { key: from, class: kind },
      h("b", null, to - from === 1 ? number(from) : `${number(from)}–${number(to - 1)}`),
      h("small", null, text)))),
    row.window && isFull(row.window) && h("p", null, state("warning", t("windowIsFull", row.window.start_offset))),
  ];
}

function plainRuns(group, { offset, end, lag }) {
  if (offset === null) return [];
  const isShare = group.type === "share";
  return [
    { from: 0, to: offset, kind: "finished", text: t(isShare ? "run.finished" : "run.committed") },
    { from: offset, to: end, text: t(isShare ? "run.open" : "run.uncommitted", lag) },
  ];
}

function windowRuns(group, { window, end }) {
  const runs = window.runs.slice(0, MAX_RUNS).map((run) => ({
    from: run.first_offset,
    to: run.end_offset,
    ...statusOf(group, run),
  }));
  return [
    { from: 0, to: window.start_offset, kind: "finished", text: t("run.finished") },
    ...runs,
    { from: runs.at(-1)?.to ?? window.start_offset, to: window.end_offset, text: t("run.more") },
    { from: window.end_offset, to: end, text: t("run.new") },
  ];
}

function statusOf(group, { state: name, delivery_count: count, member_id: id }) {
  if (name === "acquired") return { kind: "locked", text: t("run.acquired", memberName(group, id), count) };
  if (name === "available") return { text: t(count ? "run.back" : "run.new", count) };
  return { kind: name === "archiving" ? "locked" : "finished", text: t(`run.${name}`) };
}
