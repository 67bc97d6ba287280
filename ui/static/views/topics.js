// All topics.

import { actionButton } from "../actions.js";
import { path, poll, send } from "../api.js";
import { required, wholeNumber } from "../dialog.js";
import { h } from "../dom.js";
import { size, t } from "../language.js";
import { Table, checkbox, loading, nameLink, numberColumn, state } from "../parts.js";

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
        this.#app.cluster?.can_write && actionButton(t("createTopic"), () => this.#create(), { class: "main" })),
      !rows && loading(this.#app),
      rows && h("div", { class: "names" }, this.#table.render(rows, (row) => row.name)),
      this.#rows?.some((row) => row.is_internal) && checkbox(t("internalTopics"), (isChecked) => {
        this.#withInternal = isChecked;
        this.#app.redraw();
      }),
    ];
  }

  #create() {
    const nodes = Math.max(this.#app.cluster.nodes.length, 1);
    return {
      question: t("createTopic"),
      action: t("create"),
      fields: [
        { name: "name", label: t("name"), parse: required },
        { name: "partitions", label: t("partitions"), value: 3, parse: wholeNumber(1) },
        { name: "replication_factor", label: t("replicas"), value: Math.min(nodes, 3), hint: t("replicasHint"), parse: wholeNumber(1, nodes) },
      ],
      submit: async (topic) => {
        await send("POST", "/api/topics", topic);
        return { done: t("topicCreated", topic.name, topic.partitions), goTo: path`#/topics/${topic.name}` };
      },
    };
  }
}
