// One topic: records, partitions, groups and configs.

import { path, poll, send } from "../api.js";
import { h } from "../dom.js";
import { number, size, t, time } from "../language.js";
import { Table, ask, confirm, numberColumn, report, state, wrappable } from "../parts.js";
import { configTable } from "./configs.js";
import { groupTable } from "./groups.js";
import { RecordsPart } from "./records.js";

const PARTS = ["records", "partitions", "groups", "configs"];

/** A topic, at #/topics/NAME[/PART]. */
export class TopicView {
  #app;
  #name;
  #part;
  #topic = null;
  #records = null;
  #partitions;
  #configs;
  #groups;
  #groupRows = null;

  constructor(app, [name, part = PARTS[0]]) {
    this.#app = app;
    this.#name = name;
    this.#part = part;
    this.title = name;
    this.#partitions = partitionTable(name, app);
    this.#configs = configTable("topic", name, app);
    this.#groups = groupTable(app);
    if (part === "records") this.#records = new RecordsPart(name, app);
  }

  async load() {
    if (this.#part === "groups") {
      this.#topic ??= await poll(path`/api/topics/${this.#name}`);
      this.#groupRows = await poll(path`/api/topics/${this.#name}/groups`);
      return this.#groupRows;
    }
    this.#topic = await poll(path`/api/topics/${this.#name}`);
    return this.#topic;
  }

  close() {
    this.#records?.close();
  }

  render() {
    const topic = this.#topic;
    const mayChange = this.#app.cluster?.can_write && topic && !topic.is_internal;
    return [
      h("p", { class: "path" }, h("a", { href: "#/topics" }, t("topics"))),
      h("div", { class: "title" },
        h("h1", null, wrappable(this.#name)),
        h("div", { class: "buttons" },
          h("a", { class: "button", href: path`#/live/${this.#name}/0` }, t("watch")),
          mayChange && h("button", { onclick: () => this.#produce() }, t("writeRecord")),
          mayChange && h("button", { onclick: () => this.#delete() }, t("delete")))),
      h("nav", { class: "tabs", "aria-label": this.#name }, PARTS.map((part) => (
        h("a", {
          href: path`#/topics/${this.#name}/${part}`,
          "aria-current": part === this.#part ? "page" : null,
        }, t(part))
      ))),
      topic ? this.#content(topic) : h("p", { class: "quiet" }, t("loading")),
    ];
  }

  #content(topic) {
    if (this.#part === "partitions") {
      return this.#partitions.render(topic.partitions, (row) => row.index);
    }
    if (this.#part === "groups") {
      return [
        h("p", { class: "lead" }, t("topicGroupsLead")),
        this.#groupRows ? this.#groups(this.#groupRows) : h("p", { class: "quiet" }, t("loading")),
      ];
    }
    if (this.#part === "configs") return this.#configs(topic.configs);
    return this.#records.render(topic.partitions);
  }

  async #produce() {
    const answer = await ask(t("writeRecordTo", this.#name), t("write"), [
      { name: "key", label: t("key"), hint: t("keyHint") },
      { name: "value", label: t("value"), isLong: true },
      {
        name: "headers",
        label: t("headers"),
        hint: t("headersHint"),
        isLong: true,
        check: (text) => (linesOf(text).every((line) => line.includes("=")) ? "" : t("headersHint")),
      },
    ]);
    if (!answer) return;
    const body = {
      value: { text: answer.value },
      key: answer.key ? { text: answer.key } : null,
      headers: linesOf(answer.headers).map((line) => {
        const [name, ...value] = line.split("=");
        return [name, { text: value.join("=") }];
      }),
    };
    if (!await report(send("POST", path`/api/topics/${this.#name}/messages`, body))) return;
    this.#records?.showNewest();
    this.#app.reload();
  }

  async #delete() {
    if (!await confirm(t("deleteQuestion", this.#name), t("delete"))) return;
    if (await report(send("DELETE", path`/api/topics/${this.#name}`))) location.hash = "#/topics";
  }
}

function linesOf(text) {
  return text.split(/\r?\n/).filter((line) => line.trim());
}

function partitionTable(name, app) {
  return new Table([
    {
      title: "partition",
      value: (row) => row.index,
      cell: (row) => h("a", { href: path`#/live/${name}/${row.index}` }, row.index),
    },
    {
      title: "leaderTitle",
      value: (row) => row.leader,
      cell: (row) => (row.leader === null ? state("error", t("noLeader")) : t("node", row.leader)),
    },
    { title: "replicas", cell: (row) => row.replicas.map((node) => replica(node, row)) },
    numberColumn("offsets", "end_offset", {
      cell: (row) => `${number(row.start_offset)} – ${number(row.end_offset)}`,
    }),
    numberColumn("size", "size_bytes", { isMinor: true, cell: (row) => size(row.size_bytes) }),
    { title: "segments", isMinor: true, cell: (row) => row.segments && segments(row.segments) },
  ], app.redraw);
}

function replica(node, { isr, leader }) {
  const isInSync = isr.includes(node);
  const text = node === leader ? t("leader") : t(isInSync ? "inSync" : "notInSync");
  return h("span", { class: `badge ${isInSync ? "" : "behind"}`, title: text },
    `${node}${isInSync ? "" : ` ${t("notInSync")}`}`);
}

function segments(rows) {
  return h("details", null,
    h("summary", null, number(rows.length)),
    h("ul", { class: "plain" }, rows.map((row) => h("li", { key: row.base_offset },
      h("code", null, `${row.base_offset}–${row.next_offset}`), ` ${size(row.size_bytes)}`,
      row.max_timestamp && h("span", { class: "quiet" }, ` ${time(row.max_timestamp)}`)))));
}
