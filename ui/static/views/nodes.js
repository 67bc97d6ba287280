// The states of nodes, and buttons for clusters that `minikafka cluster` has started: they stop, pause and
// start nodes, and cut the links between them.

import { actionButton } from "../actions.js";
import { path, send } from "../api.js";
import { h } from "../dom.js";
import { t } from "../language.js";
import { state } from "../parts.js";

const MAX_LINKS = 10;
const ACTIONS = { running: ["kill", "pause"], paused: ["resume", "kill"], unavailable: ["start"] };
const RESULTS = { kill: "unavailable", pause: "paused", resume: "running", start: "running" };

/**
 * Return the buttons for a node; nothing if the server cannot control it. `onChange` runs when the
 * page shows the new state of the node.
 */
export function nodeActions(node, app, onChange) {
  if (!node.is_ours || !app.cluster.can_write) return null;
  return h("div", { class: "buttons" }, (ACTIONS[node.state] ?? []).map((action) => (
    actionButton(t(action), () => changeNode(node, action, app).then(onChange), {
      key: action, "aria-label": `${t(action)}: ${t("node", node.id)}`,
    })
  )));
}

/** Return buttons that cut or restore the links between these pairs of nodes. */
export function linkButtons(pairs, app) {
  const cut = new Set((app.cluster.links ?? []).map(String));
  return h("div", { class: "buttons" }, pairs.map(([from, to]) => {
    const isCut = cut.has(String([from, to]));
    const change = async () => { await send("POST", "/api/links", { from, to, is_cut: !isCut }); };
    return actionButton(t(isCut ? "restoreLink" : "cutLink", from, to), change, { key: `${from}-${to}`, "aria-pressed": isCut && "true" });
  }));
}

/** Return the buttons for the links between all pairs of nodes, unless there are too many. */
export function allLinks(app) {
  const { nodes } = app.cluster;
  const pairs = nodes.flatMap(({ id }) => (
    nodes.filter((other) => other.id > id).map((other) => [id, other.id])
  ));
  return pairs.length > 0 && pairs.length <= MAX_LINKS && h("div", { key: "links", class: "links", title: t("links") },
    h("p", { class: "quiet" }, t("links")), linkButtons(pairs, app));
}

/** Whether the reader may control the nodes of this cluster. */
export function canControl(cluster) {
  return Boolean(cluster?.can_write && cluster.nodes.some((node) => node.is_ours));
}

/**
 * Return the number of voters, of those that run, and whether these are enough to elect a controller.
 * The node `failing` counts as stopped.
 */
export function countVoters(cluster, failing = null) {
  // Clusters without KRaft have no voters. Controllers that are not brokers are not among the nodes.
  const { nodes, voters, missing_votes: missing = [] } = cluster ?? { nodes: [], voters: [] };
  const total = voters.length;
  const running = voters.filter((id) => (
    id !== failing && !missing.includes(id)
    && !nodes.some((node) => node.id === id && node.state !== "running")
  )).length;
  return { total, running, areEnough: !total || running > total / 2 };
}

/** Kill, pause, resume or start a node. */
export async function changeNode(node, action, app) {
  await send("POST", path`/api/nodes/${node.id}/${action}`);
  // The answer of /api/cluster takes seconds if other nodes are frozen.
  const nodes = app.cluster.nodes.map((each) => (
    each.id === node.id ? { ...each, state: RESULTS[action] } : each
  ));
  app.cluster = { ...app.cluster, nodes };
  app.redraw();
}

/** Whether two nodes run, and the link between them is not cut. A node that is not among the nodes counts as running. */
export function canReach({ nodes, links = [] }, one, other) {
  const pair = [one, other];
  return !nodes.some(({ id, state: found }) => pair.includes(id) && found !== "running")
    && !links.some(([from, to]) => pair.includes(from) && pair.includes(to));
}

/** Whether a node reaches a majority of the voters, counting itself. Only such a node can be the controller. */
function reachesMajority(cluster, id) {
  const { voters, missing_votes: missing = [] } = cluster;
  return voters.filter((each) => !missing.includes(each) && canReach(cluster, id, each)).length > voters.length / 2;
}

/** Whether the voters could elect a controller. Without one, leaders stop serving after a few seconds. */
export function hasMajority(cluster) {
  return !cluster.voters.length || cluster.voters.some((id) => reachesMajority(cluster, id));
}

/** Whether a controller runs. One that is not a broker is not among the nodes. */
export function hasController(cluster) {
  const { controller_id: id, voters } = cluster;
  return id !== null && canReach(cluster, id, id) && (!voters.length || reachesMajority(cluster, id));
}

/** Return a sentence about what a write waits for. */
export function obstacleIn(cluster) {
  const down = cluster.nodes.filter((each) => each.state !== "running").map((each) => each.id);
  if (!hasMajority(cluster)) return t("wait.majority");
  if (down.length) return t("wait.nodes", down);
  return cluster.links?.length ? t("wait.link", ...cluster.links[0]) : t("wait.replicas");
}

/**
 * Return a partition without its leader if that does not run, and whether a leader `isServing`. The metadata
 * name the last one until a controller replaces it.
 */
export function withRunningLeader(partition, cluster) {
  const isDown = cluster?.nodes.some(({ id, state: found }) => id === partition.leader && found !== "running");
  return { ...partition, leader: isDown ? null : partition.leader, isServing: !cluster || hasMajority(cluster) };
}

/** Return a badge if the node is the controller. */
export function controllerBadge(node, cluster) {
  return node.id === cluster.controller_id && hasController(cluster)
    && h("span", { class: "badge role", title: t("controllerMeaning") }, t("controller"));
}

/** Return whether the node runs, with a sign. */
export function nodeState(node) {
  const kind = node.state === "running" ? "ok" : node.state === "paused" ? "warning" : "error";
  return state(kind, t(`state.${node.state}`) ?? node.state);
}
