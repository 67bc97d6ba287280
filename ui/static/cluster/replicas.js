// The middle of the picture: nodes contain topics, topics contain replicas, and replicas contain segments.
//
// `partitions` are those of /api/picture. All nodes share the rows of one grid, so the replicas of a partition
// are side by side.

import { path } from "../api.js";
import { h } from "../dom.js";
import { number, size, t } from "../language.js";
import { nameLink } from "../parts.js";
import { canReach, controllerBadge, hasMajority, nodeActions, nodeState } from "../views/nodes.js";
import { keyMark, ownRecords } from "./producers.js";
import { partitionName } from "./wires.js";

/** Of a segment with more offsets, only the last ones get a cell each. */
const MAX_CELLS = 8;
const SIGNS = { leader: "★ ", follower: "", behind: "▲ ", offline: "✕ ", stalled: "▲ ", readonly: "▲ ", refusing: "✕ " };
/** The legend always explains these roles, and the others while they are in the picture. */
const USUAL_ROLES = ["leader", "follower"];

/** The rows of the grid: a node's heading and its buttons, and one for each topic and each partition. */
export function countRows(partitions) {
  return 2 + byTopic(partitions).size + partitions.length;
}

/** Draw a node with all that it stores of these partitions. */
export function nodeBox(node, partitions, app) {
  return h("article", { key: node.id, class: `node ${node.state}`, "data-node": node.id },
    h("header", null,
      h("h3", null, h("a", { href: path`#/nodes/${node.id}` }, t("node", node.id))),
      controllerBadge(node, app.cluster),
      nodeState(node),
      cutFrom(node, app.cluster)),
    h("div", { key: "tools", class: "tools" }, h("small", { class: "address" }, node.host && `${node.host}:${node.port}`), nodeActions(node, app)),
    topicsOf(node, partitions, app.cluster));
}

function cutFrom({ id }, { links = [] }) {
  const others = links.filter((pair) => pair.includes(id)).map(([from, to]) => (from === id ? to : from));
  return others.length > 0 && h("small", { class: "cut" }, t("cluster.cutFrom", others));
}

/** Draw the topics of a node. A replica that the node lacks leaves its row empty. */
export function topicsOf(node, partitions, cluster) {
  return [...byTopic(partitions)].map(([name, rows]) => {
    const replicas = rows.map((each, index) => replicaBox(node, each, cluster, index + 2));
    return h("section", { key: `topic ${name}`, class: "topic", style: { "--span": rows.length + 1 } },
      replicas.some(Boolean) && [h("h4", null, h("small", null, t("topic")), " ", nameLink("topics", name)), replicas]);
  });
}

function byTopic(partitions) {
  return Map.groupBy(partitions, (each) => each.topic);
}

function replicaBox(node, partition, cluster, row) {
  const replica = partition.replicas.find((each) => each.node === node.id);
  if (!replica) return null;
  const { topic, index } = partition;
  const role = roleOf(node, replica, partition, cluster);
  return h("a", {
    key: index,
    class: `replica ${role}`,
    style: { "--row": row },
    href: cluster.is_minikafka ? path`#/live/${topic}/${index}` : path`#/topics/${topic}/partitions`,
    "data-partition": partitionName(topic, index),
  },
  h("span", { class: "heading" }, h("b", null, t("cluster.partition", index)), " ", roleLabel(role)),
  role !== "offline" && contentOf(replica, partition, cluster));
}

/** An empty box would look like a replica that has lost its records. */
function contentOf(replica, partition, cluster) {
  if (replica.log) return segmentsOf(replica, partition);
  if (partition.leader === replica.node && partition.end !== null) {
    return h("small", null, `${t("offsets")}: ${offsetRange(partition.start, partition.end)}`);
  }
  return cluster.is_minikafka && h("small", null, t("cluster.segmentsUnknown"));
}

function roleOf(node, replica, partition, cluster) {
  if (node.state !== "running") return "offline";
  if (partition.leader === node.id) return leaderRole(partition, cluster);
  return replica.is_in_sync ? "follower" : "behind";
}

/** Return what a write with acks=all and a read would meet at the node that the metadata names as the leader. */
function leaderRole({ leader, replicas, end, min_in_sync: minimum }, cluster) {
  const inSync = replicas.filter((each) => each.is_in_sync);
  if (end === null) return "refusing";
  // A write waits for each replica in sync, and only a controller can remove one that has failed.
  if (!hasMajority(cluster) || !inSync.every(({ node }) => canReach(cluster, leader, node))) return "stalled";
  return inSync.length < Math.min(minimum, replicas.length) ? "readonly" : "leader";
}

function roleLabel(role) {
  return h("span", { class: "duty" }, h("span", { "aria-hidden": "true" }, SIGNS[role]), t(`cluster.${role}`));
}

function segmentsOf({ log, is_in_sync: isInSync }, partition) {
  // A replica that is out of sync may have other records at the offsets that the page has written.
  const own = isInSync ? ownRecords(partition) : [];
  const [oldest, ...newest] = log.segments.map((each) => {
    const isActive = each === log.segments.at(-1);
    // Compaction leaves gaps in all but the active segment, and no broker reports where.
    return segmentBox(each, isActive, own, isActive || partition.is_compacted === false);
  });
  const gap = log.left_out > 0
    && h("small", { key: "gap", title: t("cluster.moreSegments", log.left_out) }, `+${number(log.left_out)}`);
  // DeleteRecords moves the start of a log, but only whole segments leave the disk.
  const deleted = partition.start > log.segments[0].from && h("small", null, t("cluster.start", partition.start));
  return [h("span", { class: "segments" }, oldest, gap, newest), deleted];
}

function segmentBox({ from, to, name, size_bytes: bytes }, isActive, own, isWhole) {
  const cell = (offset) => {
    const record = own.find((each) => each.offset === offset);
    return record ? keyMark(record.key, `own ${offset}`) : h("i", { key: offset });
  };
  const isLong = to - from > MAX_CELLS;
  const first = isLong ? to - MAX_CELLS / 2 : from;
  return h("span", { key: from, class: isActive ? "segment active" : "segment", title: `${name} · ${size(bytes)}` },
    !isWhole ? h("span", { class: "solid", "aria-hidden": "true" }) : h("span", { class: "cells", "aria-hidden": "true" },
      isLong && h("i", { key: "many", class: "many" }),
      Array.from({ length: to - first }, (_, index) => cell(first + index))),
    h("span", { class: "range" }, offsetRange(from, to)));
}

function offsetRange(from, to) {
  if (from === to) return t("cluster.empty", from);
  return to - from === 1 ? number(from) : `${number(from)}–${number(to - 1)}`;
}

/** Explain the shapes; `more` are further pairs of a sample and the name of its text. */
export function legend(cluster, partitions, ...more) {
  const drawn = partitions.flatMap((partition) => partition.replicas.flatMap((replica) => (
    cluster.nodes.filter(({ id }) => id === replica.node).map((node) => roleOf(node, replica, partition, cluster))
  )));
  const roles = Object.keys(SIGNS).filter((role) => USUAL_ROLES.includes(role) || drawn.includes(role));
  const hasBars = partitions.some((each) => each.is_compacted && each.replicas.some(({ log }) => log?.segments.length > 1));
  const segment = (kind) => h("span", { class: kind }, h("span", { class: "cells" }, h("i"), h("i")));
  const entries = [
    ...roles.map((role) => [h("span", { class: `sample ${role}` }, roleLabel(role)), role]),
    ...(cluster.is_minikafka ? [[segment("segment"), "segment"], [segment("segment active"), "active"]] : []),
    ...(hasBars ? [[h("span", { class: "segment" }, h("span", { class: "solid" })), "compacted"]] : []),
    ...more,
  ];
  return h("figcaption", { key: "legend" }, h("ul", { class: "legend", "aria-label": t("cluster.legend") },
    entries.map(([sample, name]) => h("li", null, sample, t(`legend.${name}`)))));
}
