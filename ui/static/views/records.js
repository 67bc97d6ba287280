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
  #timer = null;

  constructor(topic, app) {
    this.#topic = topic;
    this.#app = app;
    this.#resender = new Resender(topic, app, () => this.#page && this.#read(this.#link));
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

  render(partitions) {
    const page = this.#page;
    // The previous rows stay until the first answer, and so does the scroll position.
    if (!page) this.#rows = this.#matching(this.#tail);
    else if (page.partitions || !page.isReading) this.#rows = page.rows(this.#form.position === "newest");
    const rows = this.#rows;
    const error = page ? page.error : this.#error;
    const silent = page?.silentOf(partitions.map(({ index }) => index)) ?? [];
    const whyEmpty = !rows.length && this.#whyEmpty(silent);
    return [
      this.#controls(partitions),
      h("div", { role: "status", class: "states" },
        error && !this.#app.error && errorState(error),
        silent.length > 0 && state("warning", t("partitionsNotRead", silent)),
        this.#skipped > 0 && state("warning", t("skipped", this.#skipped))),
      page ? this.#pager(rows) : h("p", { class: "quiet" }, t("tailing")),
      this.#list.render(rows, Boolean(page?.isReading)),
      whyEmpty && h("p", { class: "quiet" }, t(whyEmpty)),
    ];
  }

  #controls(partitions) {
    const form = this.#form;
    const change = (name) => (event) => {
      const { value } = event.target;
      form[name] = name === "time" && value ? String(new Date(value).getTime()) : value;
      putInAddress(form);
      if (name === "position") this.#follow(form.position === "tail");
      else if (!this.#source) this.#read();
      this.#app.redraw();
    };
    return h("form", { class: "bar", onsubmit: (event) => event.preventDefault() },
      h("label", null, t("from"),
        select({ onchange: change("position") }, POSITIONS.map((name) => [name, t(name)]), form.position)),
      form.position === "offset" && h("label", { key: "offset" }, t("offset"),
        h("input", { type: "number", min: 0, class: "short", value: form.offset, onchange: change("offset") })),
      form.position === "time" && h("label", { key: "time" }, t("time"),
        h("input", { type: "datetime-local", step: 1, value: localTime(form.time), onchange: change("time") })),
      h("label", { key: "partition" }, t("partition"), select({ onchange: change("partition") }, [
        ["", t(form.position === "offset" ? "first" : "all")],
        ...partitions.map(({ index }) => [index, index]),
      ], form.partition)),
      h("label", { key: "filter", class: "wide" }, t("contains"),
        h("input", { type: "search", value: form.filter, onchange: change("filter") })));
  }

  #pager(rows) {
    const page = this.#page;
    const turn = (link, name) => (
      h("button", {
        disabled: !link && !page.isReading,
        "aria-disabled": page.isReading && "true",
        onclick: () => this.#turn(link),
      }, t(name))
    );
    return h("div", { class: "bar between" },
      h("nav", { class: "pager", "aria-label": t("pages") },
        turn(page.previous, "older"), turn(page.next, "newer"), page.isSearch && this.#progress()),
      rows.some((row) => row.dead_letter) && this.#resender.allButton());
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

  #follow(isWanted) {
    this.close();
    [this.#page, this.#source, this.#tail, this.#skipped, this.#error] = [null, null, [], 0, null];
    if (!isWanted) {
      this.#read();
      return;
    }
    const tailPath = path`/api/topics/${this.#topic}/tail`;
    let position = null;
    // After an interruption, continue after the last record that has arrived.
    this.#source = listen(() => (position ? `${tailPath}?from=${position}` : tailPath), {
      messages: ({ messages, skipped, problem, next }) => {
        position = next;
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

/** Return ms since 1970 as the value of a field for the local time. */
function localTime(ms) {
  const date = new Date(Number(ms));
  date.setTime(date.getTime() - date.getTimezoneOffset() * 60_000);
  return ms && !Number.isNaN(date.getTime()) ? date.toISOString().slice(0, 19) : "";
}
