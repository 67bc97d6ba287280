// All topics.

import { path, poll, send } from "../api.js";
import { h } from "../dom.js";
import { size, t } from "../language.js";
import { Table, ask, checkbox, nameLink, numberColumn, report, state } from "../parts.js";

/** The list of topics, without internal ones unless the reader wants them. */
export class TopicsView {
  #app;
  #rows = null;
  #withInternal = false;
  #table;

  get title() {
    return t("topics");
  }

  constructor(app) {
    this.#app = app;
    this.#table = new Table([
      { title: "name", value: (row) => row.name, cell: (row) => nameLink("topics", row.name) },
      {
        title: "state",
        value: (row) => row.under_replicated,
        cell: (row) => (row.under_replicated
          ? state("warning", t("underReplicated", row.under_replicated))
          : state("ok", t("inSync"))),
      },
      numberColumn("partitions", "partitions"),
      numberColumn("replicas", "replication_factor", { isMinor: true }),
      numberColumn("records", "records"),
      numberColumn("size", "size_bytes", { isMinor: true, cell: (row) => size(row.size_bytes) }),
    ], app.redraw, (row) => row.name);
  }

  async load() {
    this.#rows = await poll("/api/topics");
    return this.#rows;
  }

  render() {
    const rows = this.#rows?.filter((row) => this.#withInternal || !row.is_internal);
    return [
      h("div", { class: "title" },
        h("h1", null, t("topics")),
        this.#app.cluster?.can_write
          && h("button", { class: "main", onclick: () => this.#create() }, t("createTopic"))),
      !rows && h("p", { class: "quiet" }, t("loading")),
      rows && h("div", { class: "names" }, this.#table.render(rows, (row) => row.name)),
      this.#rows?.some((row) => row.is_internal) && checkbox(t("internalTopics"), (isChecked) => {
        this.#withInternal = isChecked;
        this.#app.redraw();
      }),
    ];
  }

  async #create() {
    const nodes = this.#app.cluster.nodes.length;
    const answer = await ask(t("createTopic"), t("create"), [
      { name: "name", label: t("name"), isRequired: true },
      { name: "partitions", label: t("partitions"), value: 3 },
      { name: "replicas", label: t("replicas"), value: Math.min(nodes, 3), hint: t("replicasHint") },
    ]);
    if (!answer) return;
    const topic = {
      name: answer.name,
      partitions: Number(answer.partitions),
      replication_factor: Number(answer.replicas),
    };
    if (await report(send("POST", "/api/topics", topic))) location.hash = path`#/topics/${answer.name}`;
  }
}
