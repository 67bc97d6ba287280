// The nodes of the cluster, its problems, and those of its queues.

import { path, poll, send } from "../api.js";
import { h } from "../dom.js";
import { number, t } from "../language.js";
import { facts, report, sentence, state } from "../parts.js";
import { configTable } from "./configs.js";
import { allLinks, canControl, countVoters, nodeActions } from "./nodes.js";
import { queueLink, queueWarnings } from "./queues.js";

const MAX_QUEUE_WARNINGS = 5;

/** The first page. */
export class OverviewView {
  #app;
  #isAdding = false;
  /** The answer of /api/queues, or its error. */
  #queues = [];
  #isReading = false;

  get title() {
    return t("overview");
  }

  constructor(app) {
    this.#app = app;
  }

  /** The page does not wait for the queues: they take long while a node does not answer. */
  async load() {
    if (this.#isReading) return;
    this.#isReading = true;
    poll("/api/queues").catch((error) => error).then((found) => {
      const isNew = found !== this.#queues;
      [this.#queues, this.#isReading] = [found, false];
      if (isNew) this.#app.redraw();
    });
  }

  render() {
    const { cluster } = this.#app;
    if (!cluster) return [h("h1", null, t("overview")), h("p", { class: "quiet" }, t("loading"))];
    const problems = problemsOf(cluster);
    const isSingle = cluster.nodes.length === 1;
    return [
      h("h1", null, t("overview")),
      h("p", { class: "lead" }, t("overviewLead", cluster.nodes.length)),
      h("section", { class: "health" },
        problems.length
          ? problems.map((each) => h("p", null, state("warning", each)))
          : h("p", null, state("ok", t("allWell", cluster.nodes.length))),
        this.#queueProblems(problems.length > 0).map((each) => h("p", null, state("warning", each)))),
      h("section", null,
        h("div", { class: "title" },
          h("h2", null, t("nodes")),
          canControl(cluster) && h("button", { disabled: this.#isAdding, onclick: () => this.#add() },
            t(this.#isAdding ? "addingNode" : "addNode"))),
        h("div", { class: "cards" }, cluster.nodes.map((node) => this.#card(node, cluster))),
        canControl(cluster) && allLinks(this.#app)),
      h("section", { class: "invitation" },
        h("h2", null, t(isSingle ? "singleInvitation" : "liveInvitation")),
        h("p", null, isSingle ? t("singleInvitationText") : t("liveInvitationText", canControl(cluster))),
        h("p", null, h("a", { class: "button main", href: "#/live" }, t("liveOpen")))),
      h("p", { class: "quiet small" }, t("clusterLine", cluster.name, cluster.cluster_id ?? "–"),
        !cluster.can_write && [" · ", t("readOnly")]),
    ];
  }

  /** A problem of the cluster explains why the queues cannot be read. */
  #queueProblems(hasOthers) {
    if (this.#queues instanceof Error) return hasOthers ? [] : [h("a", { href: "#/queues" }, t("queuesUnknown"))];
    const all = this.#queues.flatMap((queue) => queueWarnings(queue).map((text) => queueLink(queue, text)));
    const more = all.length - MAX_QUEUE_WARNINGS;
    return more > 0 ? [...all.slice(0, -more), h("a", { href: "#/queues" }, t("moreQueueWarnings", more))] : all;
  }

  async #add() {
    this.#isAdding = true;
    this.#app.redraw();
    await report(send("POST", "/api/nodes"));
    this.#isAdding = false;
    this.#app.reload();
  }

  #card(node, cluster) {
    return h("article", { class: "card", key: node.id },
      h("h3", null, h("a", { href: path`#/nodes/${node.id}` }, t("node", node.id))),
      h("p", null, nodeState(node), controllerBadge(node, cluster)),
      facts(
        [t("address"), node.host ? `${node.host}:${node.port}` : "–"],
        [t("leads"), withInternal(node.leads, node.internal_leads)],
        [t("replicas"), withInternal(node.replicas, node.internal_replicas)],
      ),
      nodeActions(node, this.#app));
  }
}

/** One node with its configs. */
export class NodeView {
  #app;
  #id;
  #configs;
  #rows;

  get title() {
    return t("node", this.#id);
  }

  constructor(app, [id]) {
    this.#app = app;
    this.#id = id;
    this.#configs = configTable("broker", id, app);
  }

  async load() {
    this.#rows = await poll(path`/api/configs/broker/${this.#id}`);
    return this.#rows ?? "denied";
  }

  render() {
    const node = this.#app.cluster?.nodes.find((each) => String(each.id) === this.#id);
    return [
      h("p", { class: "path" }, h("a", { href: "#/overview" }, t("overview"))),
      h("h1", null, t("node", this.#id)),
      node && h("p", null, nodeState(node)),
      h("h2", null, t("configs")),
      this.#rows !== undefined && this.#configs(this.#rows),
    ];
  }
}

/** A number of partitions. It includes those of internal topics, which the list of topics hides. */
function withInternal(total, internal) {
  return [number(total), internal > 0 && h("small", { class: "quiet" }, ` (${t("ofInternalTopics", internal)})`)];
}

/** The problems that the brokers report, and those that the reader has caused, which they notice later. */
function problemsOf(cluster) {
  const { problems, nodes, links = [] } = cluster;
  const silent = nodes.filter(({ state: found }) => found !== "running");
  return [
    cluster.is_reachable && !hasController(cluster) && t("noController"),
    ...silent.map(({ id, state: found }) => t("nodeIs", id, t(`state.${found}`))),
    ...(cluster.missing_votes ?? []).map((id) => t("missingVote", id)),
    ...problems.map(sentence),
    ...links.map(([from, to]) => t("linkIsCut", from, to)),
  ].filter(Boolean);
}

/** Whether a controller runs. One that is not a broker is not among the nodes. */
export function hasController(cluster) {
  const { nodes, controller_id: controller } = cluster;
  return controller !== null && countVoters(cluster).areEnough
    && !nodes.some(({ id, state: found }) => id === controller && found !== "running");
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
