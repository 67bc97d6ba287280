// Groups of all types: members, assignment, lag and configs.

import { actionButton } from "../actions.js";
import { path, poll, send } from "../api.js";
import { wholeNumber } from "../dialog.js";
import { h } from "../dom.js";
import { groupState, groupType, isFull, ownersOf, progress } from "../groups.js";
import { number, t } from "../language.js";
import { Table, chapterLink, checkbox, facts, loading, nameLink, numberColumn, state, wrappable } from "../parts.js";
import { configTable } from "./configs.js";

const CHAPTERS = { classic: 7, consumer: 7, share: 13 };
/** The names of the configs that apply to each type; a classic group has them when it changes its protocol. */
const CONFIGS = { classic: /^consumer\./, consumer: /^consumer\./, share: /^(share|errors)\./ };
const MAX_WINDOWS = 10;

/** Return a function that shows groups with their type, state and lag. */
export function groupTable(app) {
  const table = new Table([
    { title: "name", value: (row) => row.group_id, cell: (row) => nameLink("groups", row.group_id) },
    { title: "type", value: (row) => row.type, cell: (row) => groupType(row.type) },
    {
      title: "state",
      value: (row) => row.state,
      cell: (row) => [groupState(row.state), row.is_old && h("small", { class: "aside quiet" }, t("cluster.oldGroup"))],
    },
    numberColumn("lagOfGroup", "lag", { cell: lagOf }),
  ], app.redraw, (row) => row.group_id);
  return (rows) => h("div", { class: "names" }, table.render(rows, (row) => row.group_id));
}

/** All groups, without those that move delayed jobs unless the reader wants them. */
export class GroupsView {
  #app;
  #rows = null;
  #withInternal = false;
  #table;

  get title() {
    return t("groups");
  }

  constructor(app) {
    this.#app = app;
    this.#table = groupTable(app);
  }

  async load() {
    this.#rows = await poll("/api/groups");
    return this.#rows;
  }

  render() {
    const rows = this.#rows?.filter((row) => this.#withInternal || !row.is_internal);
    return [
      h("h1", null, t("groups")),
      h("p", { class: "lead" }, t("groupsLead")),
      rows ? this.#table(rows) : loading(this.#app),
      this.#rows?.some((row) => row.is_internal) && checkbox(t("internalGroups"), (isChecked) => {
        this.#withInternal = isChecked;
        this.#app.redraw();
      }),
    ];
  }
}

/** One group, at #/groups/ID[/configs]. */
export class GroupView {
  #app;
  #id;
  #showsConfigs;
  #group = null;
  #configRows;
  #configs;
  #tables;

  constructor(app, [id, part]) {
    this.#app = app;
    this.#id = id;
    this.#showsConfigs = part === "configs";
    this.title = id;
    this.#configs = configTable("group", id, app);
    const table = (...columns) => new Table([
      { title: "partition", value: nameOf, cell: (row) => nameLink("topics", row.topic, nameOf(row)) },
      ...columns,
      numberColumn("end", "end", { isMinor: true }),
      numberColumn("lag", "lag", { cell: lagOf }),
    ], app.redraw, (row) => row.topic);
    this.#tables = {
      committed: table(
        { title: "member", isMinor: true, cell: (row) => ownersOf(this.#group, row) || "–" },
        numberColumn("committed", "offset", { cell: (row) => (row.offset === null ? t("noCommit") : number(row.offset)) }),
      ),
      share: table(
        { title: "members", isNumber: true, isMinor: true, cell: (row) => number(row.member_ids.length) },
        { title: "inFlight", isNumber: true, isMinor: true, cell: (row) => number(row.window?.in_flight) },
        { title: "window", isNumber: true, isMinor: true, cell: (row) => windowSize(row.window) },
        numberColumn("startOffset", "offset"),
      ),
    };
  }

  async load() {
    const url = path`/api/groups/${this.#id}`;
    if (!this.#showsConfigs) {
      this.#group = await poll(url);
      return this.#group;
    }
    this.#group ??= await poll(url).catch(() => null); // A group can have configs before it exists.
    this.#configRows = await poll(path`/api/configs/group/${this.#id}`);
    return this.#configRows ?? "denied";
  }

  render() {
    const group = this.#group;
    const mayChange = this.#app.cluster?.can_write && group && !group.members.length && !this.#showsConfigs;
    const tab = (name, href, isCurrent) => h("a", { href, "aria-current": isCurrent ? "page" : null }, t(name));
    return [
      h("p", { class: "path" }, h("a", { href: "#/groups" }, t("groups"))),
      h("div", { class: "title" },
        h("h1", null, wrappable(this.#id)),
        mayChange && h("div", { class: "buttons" },
          actionButton(t("resetOffsets"), () => this.#reset(group)),
          actionButton(t("delete"), () => this.#delete(group)))),
      h("nav", { class: "tabs", "aria-label": this.#id },
        tab("state", path`#/groups/${this.#id}`, !this.#showsConfigs),
        tab("configs", path`#/groups/${this.#id}/configs`, this.#showsConfigs)),
      (this.#showsConfigs ? this.#configPart() : group && this.#statePart(group)) ?? loading(this.#app),
    ];
  }

  #configPart() {
    if (!this.#configRows) return this.#configRows === null ? this.#configs(null) : null;
    const type = this.#group?.type;
    const rows = this.#configRows.filter((row) => row.source === "dynamic group config" || (CONFIGS[type]?.test(row.name) ?? true));
    return [h("p", { class: "lead" }, t(type === "classic" ? "classicConfigsLead" : "groupConfigsLead")), this.#configs(rows)];
  }

  #statePart(group) {
    const windows = group.partitions.filter((row) => row.window?.runs.length).slice(0, MAX_WINDOWS);
    return [
      group.type && h("p", { class: "lead" },
        t(`typeMeaning.${group.type}`), " (", chapterLink(CHAPTERS[group.type]), ")"),
      h("p", null, groupState(group.state)),
      facts(
        [t("type"), groupType(group.type) ?? "–"],
        [t("lag"), lagOf(group, (lag) => t("recordCount", lag))],
        [t("members"), number(group.state && group.members.length)],
        [t("assignor"), group.assignor || "–"],
        ...(group.epoch === null ? [] : [
          [t("groupEpoch"), number(group.epoch)],
          [t("assignmentEpoch"), number(group.assignment_epoch)],
        ]),
        [t("coordinator"), group.coordinator_id === null ? "–" : t("node", group.coordinator_id)],
      ),
      h("h2", null, t("partitions")),
      this.#tables[group.type === "share" ? "share" : "committed"].render(group.partitions, nameOf),
      windows.length > 0 && h("section", { key: "windows" },
        h("h2", null, t("windows")),
        h("p", { class: "lead" }, t("windowsLead")),
        h("ul", { class: "members" }, windows.map((row) => (
          h("li", { key: nameOf(row) }, h("strong", null, nameOf(row)), progress(group, row))
        )))),
      group.state && h("section", { key: "members" },
        h("h2", null, t("members")),
        group.members.length
          ? h("ul", { class: "members" }, group.members.map((member) => memberItem(member, group)))
          : h("p", { class: "quiet" }, t("noMembers"))),
    ];
  }

  #delete(group) {
    const partitions = group.partitions.filter((row) => row.offset !== null)
      .map(({ topic, partition, offset }) => ({ topic, partition, before: offset }));
    const topics = topicsOf({ partitions });
    return {
      question: t("deleteGroupQuestion", this.#id),
      notes: [topics.length > 0 && wrappable(t("groupHasOffsetsIn", topics.join(", ")))],
      action: t("delete"),
      submit: async () => {
        await send("DELETE", path`/api/groups/${this.#id}`, { partitions });
        return { done: t("groupDeleted", this.#id), goTo: "#/groups" };
      },
    };
  }

  #reset(group) {
    const positions = [["beginning", t("beginning")], ["end", t("newest")], ["offset", t("offset")], ["timestamp", t("time")]];
    return {
      question: t("resetOffsets"),
      action: t("continue"),
      fields: [
        { name: "topic", label: t("topic"), options: [["", t("all")], ...topicsOf(group).map((name) => [name, name])] },
        { name: "to", label: t("newPosition"), options: positions },
        { name: "offset", label: t("offset"), when: ({ to }) => to === "offset", parse: wholeNumber(0) },
        { name: "time", label: t("time"), hint: t("resetTimeHint"), type: "datetime-local", when: ({ to }) => to === "timestamp", parse: timeIn },
      ],
      submit: ({ topic, to, offset, time }) => this.#planReset(group, { topic: topic || null, to, value: offset ?? time }),
    };
  }

  /** Show all new offsets, and then set exactly these. */
  async #planReset(group, choice) {
    const url = path`/api/groups/${this.#id}/offsets`;
    const { partitions } = await send("POST", url, { ...choice, dry_run: true });
    const cells = (name, first, ...others) => h("tr", null, h(name, null, first), others.map((each) => h(name, { class: "number" }, each)));
    return {
      question: t(group.type === "share" ? "resetShareQuestion" : "resetQuestion", this.#id),
      notes: [
        wrappable(t("resetScope", partitions.length, topicsOf({ partitions }).join(", "))),
        h("div", { class: "scroll" }, h("table", null,
          cells("th", t("partition"), t("offsetBefore"), t("offsetAfter")),
          partitions.map((row) => cells("td", wrappable(nameOf(row)), number(row.before), number(row.after))))),
      ],
      action: t("resetOffsets"),
      submit: async () => {
        await send("POST", url, { partitions });
        return { done: t("offsetsReset", partitions.length) };
      },
    };
  }
}

/** The lag of a group or of one of its partitions, above the records that it leaves out. */
function lagOf({ lag, deleted, without_commit: withoutCommit }, format = number) {
  const aside = (name, records) => records > 0 && h("small", { class: "aside quiet" }, t(name, records));
  return [lag === null ? "–" : format(lag), aside("deletedUnread", deleted), aside("withoutCommit", withoutCommit)];
}

function topicsOf({ partitions }) {
  return [...new Set(partitions.map((row) => row.topic))];
}

/** Return the ms since 1970 for the text of a field with a local time. */
function timeIn(text) {
  const ms = new Date(text).getTime();
  if (!(ms >= 0)) throw new Error(t("needsTime"));
  return ms;
}

function nameOf({ topic, partition }) {
  return `${topic}-${partition}`;
}

function windowSize(window) {
  if (!window) return "–";
  const text = `${number(window.end_offset - window.start_offset)} / ${number(window.max_size)}`;
  return isFull(window) ? state("warning", text) : text;
}

/** A member with its partitions, and those that it must give up or will get. */
function memberItem(member, group) {
  const names = (pairs) => new Set(pairs.map(([topic, partition]) => nameOf({ topic, partition })));
  const [assigned, target] = [names(member.assignment), names(member.target ?? member.assignment)];
  const badge = (name) => (assigned.has(name) && target.has(name)
    ? h("span", { class: "badge" }, name)
    : h("span", { class: "badge behind" }, t(target.has(name) ? "willGet" : "givesUp", name)));
  const badges = [...new Set([...assigned, ...target])].map(badge);
  const details = [
    member.host,
    member.epoch !== null && t("memberEpoch", member.epoch),
    // Brokers omit the partitions that a member is giving up at present.
    member.target && member.epoch >= 0 && member.epoch < group.assignment_epoch && t("memberIsBehind"),
    member.type !== group.type && t("classicMember"),
    member.pattern && t("pattern", member.pattern),
  ];
  return h("li", { key: member.member_id },
    h("strong", { title: member.member_id }, member.name),
    h("span", { class: "quiet" }, ` ${details.filter(Boolean).join(" · ")}`),
    h("div", null, badges.length ? badges : h("span", { class: "quiet" }, t("noPartitions"))));
}
