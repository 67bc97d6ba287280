// The picture of the whole cluster.
//
//   producers.js ──> replicas.js ──> consumers.js     its three parts, with the arrows of wires.js
//   selection.js                                      which partitions it shows
//   changes.js                                        the sentences below it
//   experiments.js                                    "Try it"

import { Polled } from "../api.js";
import { h } from "../dom.js";
import { t } from "../language.js";
import { canControl } from "../views/nodes.js";
import { Changes } from "./changes.js";
import { consumers } from "./consumers.js";
import { Experiments } from "./experiments.js";
import { Producers, keyMark } from "./producers.js";
import { countRows, legend, nodeBox } from "./replicas.js";
import { Selection } from "./selection.js";
import { drawWires, measureWires, partitionName } from "./wires.js";

/** With more nodes than this, the picture leaves out details. */
const ROOMY_NODES = 3;

/** A part of a view, with the same methods; see `App`. */
export class ClusterPicture {
  #app;
  #selection;
  #groups;
  #producers;
  #experiments;
  #wires = [];
  #changes = new Changes();

  constructor(app) {
    this.#app = app;
    this.#selection = new Selection(app, () => {
      this.#producers.notice(this.#selection.partitions);
      this.#changes.noticePartitions(this.#selection.partitions);
      app.redraw();
    });
    this.#groups = new Polled(() => {
      this.#changes.noticeGroups(this.#groups.value?.groups ?? []);
      app.redraw();
    });
    this.#producers = new Producers(({ topic, partition, offset, key }) => {
      this.#changes.add("change.write", partitionName(topic, partition), offset, key);
      app.redraw();
      this.load();
    }, app.redraw);
    this.#experiments = new Experiments(app, this.#selection, this.#producers);
    addEventListener("resize", this.#measure);
  }

  /** Return when the partitions are there. The groups follow, because finding them can take much longer. */
  async load() {
    this.#experiments.load();
    await this.#selection.load();
    this.#groups.update(`/api/picture/groups?${this.#selection.query}`);
  }

  close() {
    removeEventListener("resize", this.#measure);
  }

  render() {
    const { cluster } = this.#app;
    const { partitions } = this.#selection;
    const style = { "--nodes": Math.max(cluster.nodes.length, 1), "--rows": countRows(partitions), "--cuts": cluster.links?.length ?? 0 };
    queueMicrotask(this.#measure);
    return h("section", { key: "picture", "aria-label": t("cluster.picture") },
      canControl(cluster) && [this.#experiments.render(), this.#experiments.instructions()],
      h("div", { class: "bar between" }, cluster.can_write && this.#producers.form(partitions), this.#selection.controls()),
      h("figure", { key: "figure", class: cluster.nodes.length > ROOMY_NODES ? "cluster crowded" : "cluster" },
        this.#producers.waiting(cluster),
        this.#selection.notes(),
        h("div", { class: "pan" }, h("div", { class: "grid", style },
          this.#producers.render(partitions),
          h("h3", { key: "title", class: "brace" }, t("cluster.title", cluster.nodes.length)),
          cluster.nodes.map((node) => nodeBox(node, partitions, this.#app)),
          consumers(this.#groups, partitions),
          drawWires(this.#wires))),
        legend(cluster, partitions,
          [h("span", { class: "range" }, "0–3"), "offsets"],
          [keyMark("a"), "own"],
          [h("b", null, t("node", 1)), "node"],
          [h("span", { class: "badge role" }, t("controller")), "controller"],
          [h("span", { class: "lag late" }, t("cluster.lag", 2)), "lag"])),
      this.#changes.render(),
      h("p", { class: "quiet small" }, t(cluster.is_minikafka === false ? "cluster.noSegments" : "cluster.retention")));
  }

  /** Draw the arrows again if their boxes have moved. Arrows take no room, so this ends after one round. */
  #measure = () => {
    const grid = document.querySelector(".cluster .grid");
    const wires = grid ? measureWires(grid, this.#app.cluster.links ?? []) : [];
    if (JSON.stringify(wires) === JSON.stringify(this.#wires)) return;
    this.#wires = wires;
    this.#app.redraw();
  };
}
