// One topic: records, partitions, groups and configs.

import { actionButton } from "../actions.js";
import { get, path, poll, send } from "../api.js";
import { h } from "../dom.js";
import { number, size, t, time } from "../language.js";
import { Table, loading, numberColumn, state, wrappable } from "../parts.js";
import { deletedRecords } from "../records/deleted.js";
import { recordForm } from "../records/write.js";
import { configTable } from "./configs.js";
import { groupTable } from "./groups.js";
import { withRunningLeader } from "./nodes.js";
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

  constructor(app, [name, part]) {
    this.#app = app;
    this.#name = name;
    this.#part = PARTS.includes(part) ? part : PARTS[0];
    this.title = name;
    this.#partitions = partitionTable(name, app);
    this.#configs = configTable("topic", name, app);
    this.#groups = groupTable(app);
    if (this.#part === "records") this.#records = new RecordsPart(name, app);
  }

  async load() {
    if (this.#part === "groups") {
      this.#topic ??= await poll(path`/api/topics/${this.#name}`);
      this.#groupRows = await poll(path`/api/topics/${this.#name}/groups`);
      return this.#groupRows;
    }
    const previous = this.#topic;
    this.#topic = await poll(path`/api/topics/${this.#name}`);
    if (previous && previous.topic_id !== this.#topic.topic_id) this.#records?.startOver(this.#topic.partitions);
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
        topic && h("div", { class: "buttons" },
          h("a", { class: "button", href: path`#/live/${this.#name}/0` }, t("watch")),
          mayChange && [
            actionButton(t("writeRecord"), () => recordForm(this.#name, () => this.#records?.showNewest())),
            actionButton(t("emptyTopic"), () => this.#empty()),
            actionButton(t("delete"), () => this.#delete(topic)),
          ])),
      (topic || !this.#app.error) && h("nav", { class: "tabs", "aria-label": this.#name }, PARTS.map((part) => (
        h("a", {
          href: path`#/topics/${this.#name}/${part}`,
          "aria-current": part === this.#part ? "page" : null,
        }, t(part))
      ))),
      topic ? this.#content(topic) : loading(this.#app),
    ];
  }

  #content(topic) {
    if (this.#part === "partitions") {
      return this.#partitions.render(topic.partitions.map((row) => withRunningLeader(row, this.#app.cluster)), (row) => row.index);
    }
    if (this.#part === "groups") {
      return [
        h("p", { class: "lead" }, t("topicGroupsLead")),
        this.#groupRows ? this.#groups(this.#groupRows) : loading(this.#app),
      ];
    }
    if (this.#part === "configs") return this.#configs(topic.configs);
    return this.#records.render(topic.partitions);
  }

  /** Delete the records that the question has counted, and no later ones. */
  async #empty() {
    const url = path`/api/topics/${this.#name}/delete-records`;
    const { deletions } = await send("POST", url, { dry_run: true });
    if (!deletions.length) return { warnings: [t("topicIsEmpty", this.#name)] };
    return {
      question: t("emptyQuestion", this.#name),
      notes: deletedRecords(deletions),
      action: t("delete"),
      submit: async () => {
        await send("POST", url, { deletions });
        this.#records?.showNewest();
        return { done: t("topicEmptied", this.#name, deletions[0].records) };
      },
    };
  }

  async #delete({ topic_id: id, delay_topic: delayTopic }) {
    const url = path`/api/topics/${this.#name}`;
    await send("DELETE", url, { dry_run: true });
    const groups = (await get(`${url}/groups`)).map((each) => each.group_id);
    return {
      question: t("deleteQuestion", this.#name),
      notes: [delayTopic && t("deletesDelayed", delayTopic), groups.length > 0 && wrappable(t("deletesOffsets", groups.join(", ")))],
      action: t("delete"),
      submit: async () => {
        await send("DELETE", url, { topic_id: id });
        return { done: t("topicDeleted", this.#name), goTo: "#/topics" };
      },
    };
  }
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
      cell: ({ leader, isServing }) => (
        leader === null ? state("error", t("noLeader")) : [t("node", leader), !isServing && [" ", state("error", t("cluster.refusing"))]]
      ),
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
