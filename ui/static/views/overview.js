// The first page, with the picture of the cluster and its problems, and the page of a node.

import { actionButton } from "../actions.js";
import { Polled, path, poll, send } from "../api.js";
import { ClusterPicture } from "../cluster/picture.js";
import { legend, topicsOf } from "../cluster/replicas.js";
import { Selection } from "../cluster/selection.js";
import { h } from "../dom.js";
import { number, t } from "../language.js";
import { facts, loading, sentence, state } from "../parts.js";
import { configTable } from "./configs.js";
import { canControl, controllerBadge, hasController, hasMajority, nodeState } from "./nodes.js";
import { queueLink, queueWarnings } from "./queues.js";

const MAX_QUEUE_WARNINGS = 5;
/** The nodes answer several requests for each queue or group, so many of them are read less often. */
const [PAUSE_PER_QUEUE_MS, MAX_PAUSE_MS] = [100, 60_000];

/** The first page. */
export class OverviewView {
  #app;
  #picture;
  #queues;
  #queuesReadMs = 0;

  get title() {
    return t("overview");
  }

  constructor(app) {
    this.#app = app;
    this.#picture = new ClusterPicture(app);
    this.#queues = new Polled(app.redraw);
  }

  async load() {
    // The queues come second, because hundreds of them would delay the picture.
    this.#picture.load().then(() => this.#loadQueues());
  }

  #loadQueues() {
    const pauseMs = Math.min((this.#queues.value?.length ?? 0) * PAUSE_PER_QUEUE_MS, MAX_PAUSE_MS);
    if (performance.now() < this.#queuesReadMs + pauseMs) return;
    this.#queuesReadMs = performance.now();
    this.#queues.update("/api/queues");
  }

  close() {
    this.#picture.close();
  }

  render() {
    const { cluster } = this.#app;
    if (!cluster) return [h("h1", { class: "unseen" }, t("overview")), loading(this.#app)];
    const problems = problemsOf(cluster);
    const warnings = [...problems, ...this.#queueProblems(cluster.problems.length + problems.length > 0)];
    const internal = cluster.internal_problems;
    const isSingle = cluster.nodes.length === 1;
    return [
      h("h1", { class: "unseen" }, t("overview")),
      h("section", { class: "health" },
        warnings.map((each) => h("p", null, state("warning", each))),
        internal.length > 0 && h("details", { key: "internal" }, h("summary", null, t("internalProblems", internal.length)),
          internal.map((each) => h("p", null, state("warning", sentence(each)))))),
      this.#picture.render(),
      canControl(cluster) && h("p", { key: "add" }, actionButton(t("addNode"), addNode)),
      h("section", { class: "invitation" },
        h("h2", null, t(isSingle ? "singleInvitation" : "liveInvitation")),
        h("p", null, isSingle ? t("singleInvitationText") : t("liveInvitationText", canControl(cluster))),
        h("p", null, h("a", { class: "button main", href: "#/live" }, t("liveOpen")))),
      h("p", { class: "quiet small" }, t("clusterLine", cluster.name, cluster.cluster_id ?? "–")),
    ];
  }

  /** A problem of the cluster explains why the queues cannot be read. */
  #queueProblems(hasOthers) {
    if (this.#queues.error) return hasOthers ? [] : [h("a", { href: "#/queues" }, t("queuesUnknown"))];
    const all = (this.#queues.value ?? []).flatMap((queue) => queueWarnings(queue).map((text) => queueLink(queue, text)));
    const more = all.length - MAX_QUEUE_WARNINGS;
    return more > 0 ? [...all.slice(0, -more), h("a", { href: "#/queues" }, t("moreQueueWarnings", more))] : all;
  }
}

async function addNode() {
  const { id } = await send("POST", "/api/nodes");
  return { done: t("cluster.nodeAdded", id) };
}

/** One node with its replicas and its configs. */
export class NodeView {
  #app;
  #id;
  #configs;
  #rows;
  #selection;

  get title() {
    return t("node", this.#id);
  }

  constructor(app, [id]) {
    this.#app = app;
    this.#id = id;
    this.#configs = configTable("broker", id, app);
    this.#selection = new Selection(app, app.redraw, id);
  }

  async load() {
    this.#selection.load();
    // Only the node itself has its configs, and the page already says if it does not run.
    const { nodes } = await poll("/api/cluster");
    if (this.#isDown(nodes)) return "down";
    this.#rows = await poll(path`/api/configs/broker/${this.#id}`);
    return this.#rows ?? "denied";
  }

  #isDown(nodes) {
    return nodes.some((each) => String(each.id) === this.#id && each.state !== "running");
  }

  render() {
    const { cluster } = this.#app;
    const node = cluster?.nodes.find((each) => String(each.id) === this.#id);
    const isDown = this.#isDown(cluster?.nodes ?? []);
    return [
      h("p", { class: "path" }, h("a", { href: "#/overview" }, t("overview"))),
      h("h1", null, t("node", this.#id)),
      node && h("section", { key: "replicas" },
        h("p", null, nodeState(node), controllerBadge(node, cluster)),
        facts(
          [t("address"), node.host ? `${node.host}:${node.port}` : "–"],
          // Without a controller, the metadata name the last leader for ever.
          [t("leads"), isDown ? number(0) : withInternal(node.leads, node.internal_leads)],
          [t("replicas"), withInternal(node.replicas, node.internal_replicas)],
        ),
        h("div", { class: "title" }, h("h2", null, t("replicas")), this.#selection.controls()),
        h("figure", { class: "cluster of-node" },
          this.#selection.notes(),
          topicsOf(node, this.#selection.partitions, cluster),
          legend(cluster, this.#selection.partitions))),
      node && h("h2", null, t("configs")),
      isDown ? h("p", { class: "quiet" }, t("cluster.configsUnknown")) : this.#rows !== undefined && this.#configs(this.#rows),
    ];
  }
}

/** A number of partitions. It includes those of internal topics, which the list of topics hides. */
function withInternal(total, internal) {
  return [number(total), internal > 0 && h("small", { class: "quiet" }, ` (${t("ofInternalTopics", internal)})`)];
}

/** The problems that the brokers report, and those that the reader has caused, which they notice later. */
function problemsOf(cluster) {
  const { ordinary_problems: problems, nodes, links = [] } = cluster;
  const silent = nodes.filter(({ state: found }) => found !== "running");
  return [
    cluster.is_reachable && !hasController(cluster) && t(hasMajority(cluster) ? "noController" : "noMajorityLeft"),
    ...silent.map(({ id, state: found }) => t("nodeIs", id, t(`state.${found}`))),
    ...(cluster.missing_votes ?? []).map((id) => t("missingVote", id)),
    ...problems.map(sentence),
    ...links.map(([from, to]) => t("linkIsCut", from, to)),
  ].filter(Boolean);
}
