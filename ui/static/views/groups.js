// Groups of all types: members, assignment, lag and configs.

import { path, poll, send } from "../api.js";
import { h } from "../dom.js";
import { groupState, groupType, isFull, ownersOf, progress } from "../groups.js";
import { number, t } from "../language.js";
import { Table, ask, chapterLink, checkbox, confirm, facts, nameLink, numberColumn, report, state, wrappable } from "../parts.js";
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
    { title: "state", value: (row) => row.state, cell: (row) => groupState(row.state) },
    numberColumn("lagOfGroup", "lag"),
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
      rows ? this.#table(rows) : h("p", { class: "quiet" }, t("loading")),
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
      numberColumn("lag", "lag"),
    ], app.redraw, (row) => row.topic);
    this.#tables = {
      committed: table(
        { title: "member", isMinor: true, cell: (row) => ownersOf(this.#group, row) || "–" },
        numberColumn("committed", "offset", { isMinor: true }),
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
          h("button", { onclick: () => this.#reset() }, t("resetOffsets")),
          h("button", { onclick: () => this.#delete() }, t("delete")))),
      h("nav", { class: "tabs", "aria-label": this.#id },
        tab("state", path`#/groups/${this.#id}`, !this.#showsConfigs),
        tab("configs", path`#/groups/${this.#id}/configs`, this.#showsConfigs)),
      (this.#showsConfigs ? this.#configPart() : group && this.#statePart(group))
        ?? h("p", { class: "quiet" }, t("loading")),
    ];
  }

  #configPart() {
    if (!this.#configRows) return this.#configRows === null ? this.#configs(null) : null;
    const type = this.#group?.type;
    const rows = this.#configRows.filter((row) => row.source === "dynamic group config" || (CONFIGS[type]?.test(row.name) ?? true));
    return [h("p", { class: "lead" }, t(type === "classic" ? "classicConfigsLead" : "groupConfigsLead")), this.#configs(rows)];
  }

  #statePart(group) {
    const lags = group.partitions.map((row) => row.lag).filter((lag) => lag !== null);
    const windows = group.partitions.filter((row) => row.window?.runs.length).slice(0, MAX_WINDOWS);
    return [
      group.type && h("p", { class: "lead" },
        t(`typeMeaning.${group.type}`), " (", chapterLink(CHAPTERS[group.type]), ")"),
      h("p", null, groupState(group.state)),
      facts(
        [t("type"), groupType(group.type) ?? "–"],
        [t("lag"), lags.length ? t("recordCount", lags.reduce((sum, lag) => sum + lag)) : "–"],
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

  async #delete() {
    if (!await confirm(t("deleteGroupQuestion", this.#id), t("delete"))) return;
    if (await report(send("DELETE", path`/api/groups/${this.#id}`))) location.hash = "#/groups";
  }

  /** Show the new offsets before they change. */
  async #reset() {
    const answer = await ask(t("resetOffsets"), t("continue"), [
      {
        name: "to",
        label: t("newPosition"),
        options: [["beginning", t("beginning")], ["end", t("newest")], ["offset", t("offset")]],
      },
      { name: "value", label: t("offset"), hint: t("onlyForOffset") },
    ]);
    if (!answer) return;
    const body = { to: answer.to };
    if (answer.to === "offset") body.value = Number(answer.value);
    const url = path`/api/groups/${this.#id}/offsets`;
    const plan = await report(send("POST", url, { ...body, dry_run: true }));
    if (!plan) return;
    const lines = plan.partitions.map((row) => (
      `${row.topic}-${row.partition}: ${number(row.before)} → ${number(row.after)}`
    ));
    const shown = [...lines.slice(0, 10), ...(lines.length > 10 ? ["…"] : [])].join("\n");
    const question = t(this.#group.type === "share" ? "resetShareQuestion" : "resetQuestion", this.#id);
    if (!await confirm(`${question}\n${shown}`, t("resetOffsets"))) return;
    await report(send("POST", url, body).then(this.#app.reload));
  }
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
