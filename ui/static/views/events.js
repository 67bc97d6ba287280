// What the nodes have decided, and why.

import { listen } from "../api.js";
import { h } from "../dom.js";
import { t, time } from "../language.js";
import { chapterLink, sentence, state } from "../parts.js";
import { translate } from "../translation.js";

const MAX_EVENTS = 300;
/** How many runs of events are shown at first, and added with each click. */
const PAGE_RUNS = 50;
/** The most events of one kind that are shown in a row. */
const MAX_RUN = 3;
const KINDS = { warning: "warning", error: "error", critical: "error" };

/** The latest events of all nodes, the newest first. */
export class EventsView {
  #app;
  #events = [];
  /** The events on screen while the view is paused, otherwise null. */
  #paused = null;
  #text = "";
  /** The keys of the long runs of events that the reader has opened. */
  #openRuns = new Set();
  #shownRuns = PAGE_RUNS;
  #isConnected = true;
  #source;

  get title() {
    return t("events");
  }

  constructor(app) {
    this.#app = app;
    this.#source = listen(() => "/api/events", {
      events: ({ events }) => this.#add(events),
    }, (isConnected) => {
      this.#isConnected = isConnected;
      app.redraw();
    });
  }

  /** All events, the newest first. */
  get events() {
    return this.#events;
  }

  close() {
    this.#source.close();
  }

  render() {
    const text = this.#text.toLowerCase();
    const found = (this.#paused ?? this.#events).filter((each) => (
      !text || translate(each.text).toLowerCase().includes(text)
    ));
    const runs = runsOf(found);
    return [
      h("h1", null, t("events")),
      h("p", { class: "lead" }, t("eventsLead")),
      h("div", { class: "bar" },
        h("input", {
          type: "search",
          placeholder: t("search"),
          "aria-label": t("search"),
          oninput: (event) => {
            this.#text = event.target.value;
            this.#app.redraw();
          },
        }),
        h("button", {
          "aria-pressed": String(Boolean(this.#paused)),
          onclick: () => {
            this.#paused = this.#paused ? null : this.#events;
            this.#app.redraw();
          },
        }, t(this.#paused ? "goOn" : "pauseView"))),
      h("div", { role: "status" }, !this.#isConnected && state("warning", t("noEvents"))),
      h("ol", { class: "events" }, runs.slice(0, this.#shownRuns).map((run) => this.#runItems(run))),
      runs.length > this.#shownRuns && h("p", null, h("button", { onclick: () => this.#showMore() }, t("olderEvents"))),
      this.#isConnected && !found.length && h("p", { class: "quiet" }, t("nothingYet")),
    ];
  }

  #showMore() {
    this.#shownRuns += PAGE_RUNS;
    this.#app.redraw();
  }

  /** The events of a run; of a long one, the newest and the others on demand. */
  #runItems(run) {
    if (run.length <= MAX_RUN) return run.map(eventItem);
    const [newest, ...others] = run;
    const key = `run-${keyOf(run.at(-1))}`;
    const open = () => {
      this.#openRuns.add(key);
      this.#app.redraw();
    };
    return [
      eventItem(newest),
      h("li", { key, class: "run" }, h("details", { ontoggle: this.#openRuns.has(key) ? null : open },
        h("summary", null, t("moreEvents", others.length)),
        this.#openRuns.has(key) && h("ol", { class: "events" }, others.map(eventItem)))),
    ];
  }

  /** Add events; after a reconnection, the nodes report some of them again. */
  #add(events) {
    if (!events.length) return;
    const byKey = new Map([...this.#events, ...events].map((event) => [keyOf(event), event]));
    this.#events = [...byKey.values()]
      .sort((a, b) => b.time - a.time || b.sequence - a.sequence)
      .slice(0, MAX_EVENTS);
    this.#app.redraw();
  }
}

/** Divide the events into runs that one line of code has logged, such as many elections at once. */
function runsOf(events) {
  const runs = [];
  let previous = null;
  for (const event of events) {
    const place = `${event.source.file}:${event.source.line}`;
    if (place === previous) runs.at(-1).push(event);
    else runs.push([event]);
    previous = place;
  }
  return runs;
}

function keyOf({ node, sequence }) {
  return `${node}-${sequence}`;
}

/** An event with its time, its node, and links to its source and its tutorial. */
export function eventItem(event) {
  const { file, line, url } = event.source;
  const place = `${file}:${line}`;
  return h("li", { key: keyOf(event), class: KINDS[event.level] ?? null },
    h("time", { class: "quiet" }, time(event.time)),
    h("span", { class: "badge" }, t("node", event.node)),
    h("p", null,
      KINDS[event.level] && [state(KINDS[event.level], ""), " "], sentence(event.text),
      h("small", { class: "quiet" }, " ", url ? h("a", { href: `.${url}` }, place) : place,
        event.chapter && [" · ", chapterLink(event.chapter)])));
}
