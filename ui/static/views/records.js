// The records of a topic: page by page, or as they arrive.

import { listen, path } from "../api.js";
import { h } from "../dom.js";
import { t } from "../language.js";
import { errorState, select, state } from "../parts.js";
import { RecordList, contains } from "../records/list.js";
import { RecordPage } from "../records/page.js";
import { Resender } from "../records/resend.js";

const MAX_TAIL_ROWS = 200;
const REDRAW_MS = 250;
const POSITIONS = ["newest", "beginning", "offset", "time", "tail"];
const MIDNIGHT = "00:00:00";
/** The choices that the address leaves out; `time` is in ms since 1970. */
const FORM = { position: "newest", partition: "", offset: "", time: "", filter: "" };

/** The tab "records" of a topic. */
export class RecordsPart {
  #app;
  #topic;
  #form = formInAddress();
  #resender;
  #list;
  #page = null;
  #link = null;
  #rows = [];
  #error = null;
  #source = null;
  #tail = [];
  #skipped = 0;
  /** The offset after the last new record of each partition, as in "0:120,1:80". */
  #position = null;
  #timer = null;

  constructor(topic, app) {
    this.#topic = topic;
    this.#app = app;
    this.#resender = new Resender(topic, app, () => this.#refresh());
    this.#list = new RecordList(app.redraw, this.#resender);
    this.#follow(this.#form.position === "tail");
  }

  close() {
    this.#page?.stop();
    this.#source?.close();
    clearTimeout(this.#timer);
    this.#timer = null;
  }

  /** Read the records again, after some were written or deleted. */
  showNewest() {
    if (!this.#source) this.#read();
  }

  /** Drop all that was read, because the topic was deleted and created again with these partitions. */
  startOver(partitions) {
    this.#rows = [];
    this.#follow(this.#form.position === "tail", partitions.map(({ index }) => `${index}:0`).join());
  }

  render(partitions) {
    const page = this.#page;
    // The previous rows stay until the first answer, and so does the scroll position.
    if (!page) this.#rows = this.#matching(this.#tail);
    else if (page.partitions || !page.isReading) this.#rows = page.rows(this.#form.position === "newest");
    // Retention or a client may have deleted records since they were read.
    const rows = this.#rows.filter((row) => row.offset >= (partitions[row.partition]?.start_offset ?? 0));
    const error = page ? page.error : this.#error;
    const silent = page?.silentOf(partitions.map(({ index }) => index)) ?? [];
    const whyEmpty = !rows.length && this.#whyEmpty(silent);
    return [
      this.#controls(partitions),
      h("div", { role: "status", class: "states" },
        error && !this.#app.error && errorState(error),
        silent.length > 0 && state("warning", t("partitionsNotRead", silent)),
        this.#skipped > 0 && state("warning", t("skipped", this.#skipped))),
      h("div", { class: "bar between" },
        h("div", { class: "pager" },
          page && this.#pager(),
          h("button", { key: "refresh", onclick: () => this.#refresh() }, t("refresh")),
          h("span", { key: "age", role: "status", class: !page && "quiet" },
            page ? page.isBehind(partitions) && state("warning", t("topicHasChanged")) : t("tailing"))),
        page && rows.some((row) => row.dead_letter) && this.#resender.allButton()),
      this.#list.render(rows, Boolean(page?.isReading)),
      whyEmpty && h("p", { class: "quiet" }, t(whyEmpty)),
    ];
  }

  #controls(partitions) {
    const form = this.#form;
    const change = (name) => (event) => {
      form[name] = name === "time" ? timeIn(event.target.form.elements) ?? form.time : event.target.value;
      putInAddress(form);
      if (name === "position") this.#follow(form.position === "tail");
      else if (!this.#source) this.#read();
      this.#app.redraw();
    };
    const [day, clock] = localTime(form.time).split("T");
    return h("form", { class: "bar", onsubmit: (event) => event.preventDefault() },
      h("label", null, t("from"),
        select({ onchange: change("position") }, POSITIONS.map((name) => [name, t(name)]), form.position)),
      form.position === "offset" && h("label", { key: "offset" }, t("offset"),
        h("input", { type: "number", min: 0, class: "short", value: form.offset, onchange: change("offset") })),
      // Two fields, because one for both has no value until its last part is filled in.
      form.position === "time" && [
        h("label", { key: "day" }, t("date"), h("input", { type: "date", name: "day", value: day, onchange: change("time") })),
        h("label", { key: "clock" }, t("time"),
          h("input", { type: "time", name: "clock", step: 1, value: clock ?? MIDNIGHT, onchange: change("time") })),
      ],
      h("label", { key: "partition" }, t("partition"), select({ onchange: change("partition") }, [
        ["", t(form.position === "offset" ? "first" : "all")],
        ...partitions.map(({ index }) => [index, index]),
      ], form.partition)),
      h("label", { key: "filter", class: "wide" }, t("contains"),
        h("input", { type: "search", value: form.filter, onchange: change("filter") })));
  }

  #pager() {
    const page = this.#page;
    const turn = (link, name) => (
      h("button", {
        disabled: !link && !page.isReading,
        "aria-disabled": page.isReading && "true",
        onclick: () => this.#turn(link),
      }, t(name))
    );
    return h("nav", { key: "pages", class: "pager", "aria-label": t("pages") },
      turn(page.previous, "older"), turn(page.next, "newer"), page.isSearch && this.#progress());
  }

  #progress() {
    const page = this.#page;
    const total = page.searched + page.unread;
    return [
      // One element for both, so that it keeps the focus.
      !page.isComplete && h("button", { key: "stop", onclick: () => this.#stopOrContinue() },
        t(page.isReading ? "stopSearch" : "continueSearch")),
      page.isReading && h("progress", { max: total || 1, value: total ? page.searched : null, "aria-label": t("search") }),
      page.partitions && h("span", { key: "searched", class: "quiet" }, t("searched", page.searched, total)),
    ];
  }

  #stopOrContinue() {
    if (this.#page.isReading) this.#page.stop();
    else this.#page.read();
    this.#app.redraw();
  }

  /** While a page is read, the buttons do nothing: disabled ones would lose the focus. */
  #turn(link) {
    if (this.#page.isReading) return;
    this.#read(link);
    this.#app.redraw();
  }

  /** Return the name of the text for a page without records. */
  #whyEmpty(silent) {
    const page = this.#page;
    if (!page) return "waiting";
    if (!page.isComplete || page.error || silent.length) return null;
    return page.isSearch ? "noMatches" : "noRecords";
  }

  /** Read the same page again, or the new records from the oldest one that is shown. */
  #refresh() {
    if (this.#page) this.#read(this.#link);
    // The newest row is first, and the server takes the last offset that is given for a partition.
    else this.#follow(true, [this.#position, ...this.#tail.map((row) => `${row.partition}:${row.offset}`)].filter(Boolean).join());
    this.#app.redraw();
  }

  /** Read a page: `link` is the `previous` or `next` of another one. */
  #read(link = this.#begin()) {
    const { partition, filter } = this.#form;
    this.#page?.stop();
    this.#link = link;
    const fields = { ...(partition === "" ? {} : { partition }), ...link };
    this.#page = new RecordPage(this.#topic, fields, filter, this.#app.redraw);
    this.#page.read();
  }

  /** Return the parameters for the position that the form names. */
  #begin() {
    const { position, partition, offset, time } = this.#form;
    if (position === "offset" && offset !== "") return { partition: partition || 0, offset };
    if (position === "time" && time) return { timestamp: time };
    // The server starts the other partitions at their first record too. A time would skip records without one.
    if (position === "beginning") return { from: "0:0" };
    return {};
  }

  #follow(isWanted, position = null) {
    this.close();
    [this.#page, this.#source, this.#tail, this.#skipped, this.#error] = [null, null, [], 0, null];
    if (!isWanted) {
      this.#read();
      return;
    }
    const tailPath = path`/api/topics/${this.#topic}/tail`;
    this.#position = position;
    // After an interruption, continue after the last record that has arrived.
    this.#source = listen(() => (this.#position ? `${tailPath}?from=${this.#position}` : tailPath), {
      messages: ({ messages, skipped, problem, next }) => {
        this.#position = next;
        this.#tail = [...messages.reverse(), ...this.#tail].slice(0, MAX_TAIL_ROWS);
        this.#skipped += skipped;
        if (problem) this.#error = new Error(problem);
        this.#timer ??= setTimeout(() => {
          this.#timer = null;
          this.#app.redraw();
        }, REDRAW_MS);
      },
    });
  }

  #matching(rows) {
    const { partition, filter } = this.#form;
    return rows.filter((row) => (
      (partition === "" || String(row.partition) === partition)
      && (!filter || contains(row, filter.toLowerCase()))
    ));
  }
}

/** Return the choices of the form from an address such as #/topics/orders?filter=pear. */
function formInAddress() {
  const fields = new URLSearchParams(location.hash.match(/\?(.*)/)?.[1]);
  const form = Object.fromEntries(Object.entries(FORM).map(([name, empty]) => [name, fields.get(name) ?? empty]));
  return POSITIONS.includes(form.position) ? form : { ...form, position: FORM.position };
}

function putInAddress(form) {
  const query = String(new URLSearchParams(Object.entries(form).filter(([name, value]) => value !== FORM[name])));
  history.replaceState(null, "", `${location.hash.split("?")[0]}${query && `?${query}`}`);
}

/** Return the ms since 1970 for the fields with a local date and time; null while the date or its year is incomplete. */
function timeIn({ day, clock }) {
  const ms = new Date(`${day.value}T${clock.value || MIDNIGHT}`).getTime();
  return ms >= 0 ? String(ms) : null;
}

/** Return ms since 1970 as the value of a field for the local time. */
function localTime(ms) {
  const date = new Date(Number(ms));
  date.setTime(date.getTime() - date.getTimezoneOffset() * 60_000);
  return ms && !Number.isNaN(date.getTime()) ? date.toISOString().slice(0, 19) : "";
}
