// The search for jobs on the page of a queue, one job with its traceback, and the dead jobs.

import { listen, path } from "../api.js";
import { h } from "../dom.js";
import { number, t, time } from "../language.js";
import { Table, facts, select, sentence, state } from "../parts.js";

const STATES = ["retrying", "dead", "parked", "waiting", "delayed", "cancelled", "done"];
const MAX_CELL_CHARACTERS = 200;

/** A search reads all jobs of the queue, so it runs only when the reader asks. */
export class JobSearch {
  #groupId;
  #redraw;
  #buttonsOf;
  #table;
  #query = null;
  #stream = null;
  /** The last event of the server: { done, total }, { jobs, has_more } or { error }. */
  #found = null;
  #opened = null;

  /** `buttonsOf` returns the buttons that change a job. */
  constructor(groupId, redraw, buttonsOf) {
    this.#buttonsOf = buttonsOf;
    this.#groupId = groupId;
    this.#redraw = redraw;
    this.#table = new Table([
      { title: "state", value: (job) => job.state, cell: stateOf },
      { title: "task", value: (job) => job.task ?? "", cell: (job) => jobButton(job, () => this.open(job)) },
      { title: "arguments", cell: (job) => h("code", null, cut(job.arguments)) },
      { title: "time", isMinor: true, value: (job) => job.time_ms, cell: (job) => second(job.time_ms) },
      { title: "lastError", isMinor: true, cell: (job) => cut(job.error) || "–" },
    ], redraw);
  }

  /** Search by `state`, `task`, `id` and `search`; without a query, repeat the last search, if any. */
  start(query = this.#query) {
    this.#opened = null;
    if (!query) return;
    this.close();
    this.#query = query;
    this.#stream = search(this.#groupId, query, (found) => this.#show(found));
    this.#show({ done: 0, total: 0 });
  }

  close() {
    this.#stream?.close();
  }

  render() {
    const submit = (event) => {
      event.preventDefault();
      this.start(Object.fromEntries(new FormData(event.target)));
    };
    return h("section", { key: "search", class: "jobs search" },
      h("h2", null, t("findJobs")),
      h("form", { class: "bar", role: "search", onsubmit: submit },
        h("label", { class: "wide" }, t("jobSearchText"), h("input", { type: "search", name: "search" })),
        h("label", null, t("task"), h("input", { name: "task", class: "short", spellcheck: "false" })),
        h("label", null, t("state"),
          select({ name: "state" }, [["", t("all")], ...STATES.map((each) => [each, t(`jobs.${each}`)])], "")),
        h("button", null, t("search"))),
      this.#opened && details(this.#opened, this.#buttonsOf(this.#opened)),
      this.#found && this.#result(this.#found));
  }

  #show(found) {
    if (found?.total === undefined) this.close();
    this.#found = found;
    this.#opened = found?.jobs?.length === 1 ? found.jobs[0] : null;
    this.#redraw();
  }

  /** Show a job that this or another search has found. */
  open(job) {
    this.#opened = job;
    this.#redraw();
    scrollToSearch();
  }

  #result({ done, total, jobs, has_more: hasMore, error }) {
    if (error) return h("p", { role: "alert" }, state("error", sentence(error)));
    if (!jobs) {
      return h("p", { class: "pager" },
        h("progress", { value: done, max: total || 1, "aria-label": t("search") }),
        t("searched", done, total),
        h("button", { onclick: () => this.#show(null) }, t("stopSearch")));
    }
    if (!jobs.length) return h("p", { class: "quiet", role: "status" }, t("noJobFound"));
    return [
      jobs.length > 1 && this.#table.render(jobs, () => undefined),
      hasMore && h("p", { class: "quiet" }, t("moreJobs", jobs.length)),
      jobs.some((job) => job.state === "waiting") && h("p", { class: "quiet" }, t("waitingMayRun")),
    ];
  }
}

/** The dead jobs of a queue, which are read again when their number changes. */
export class DeadJobs {
  #groupId;
  #redraw;
  #table;
  #stream = null;
  #count = 0;
  #found = { jobs: [] };

  constructor(groupId, redraw, open, buttonsOf) {
    this.#groupId = groupId;
    this.#redraw = redraw;
    this.#table = new Table([
      { title: "time", isMinor: true, value: (job) => job.time_ms, cell: (job) => second(job.time_ms) },
      { title: "task", value: (job) => job.task ?? "", cell: (job) => jobButton(job, () => open(job)) },
      { title: "arguments", cell: (job) => h("code", null, cut(job.arguments)) },
      { title: "lastError", isMinor: true, cell: (job) => cut(job.error) || "–" },
      { title: "jobAction", cell: (job) => buttonsOf(job) || "–" },
    ], redraw);
  }

  update(count) {
    if (this.#stream || count === this.#count) return;
    this.#count = count;
    this.#stream = search(this.#groupId, { state: "dead" }, (found) => {
      if (found.total !== undefined) return;
      this.close();
      this.#found = found;
      this.#redraw();
    });
  }

  /** Let the next update read the jobs: one that was retried may have died again. */
  expire() {
    this.#count = undefined;
  }

  close() {
    this.#stream?.close();
    this.#stream = null;
  }

  render() {
    const { jobs, has_more: hasMore, error } = this.#found;
    return (Boolean(error) || jobs.length > 0) && h("section", { key: "dead", class: "jobs dead" },
      h("h2", null, t("jobsTitle.dead")),
      h("p", { class: "lead" }, error ? sentence(error) : t("deadJobsLead", hasMore && jobs.length)),
      jobs && this.#table.render(jobs, () => undefined));
  }
}

/** The task of a job, as a button that shows the job. */
export function jobButton(job, onclick) {
  return h("button", { class: "plain opens", onclick }, cut(job.task ?? `${job.topic}-${job.partition}`));
}

/** Bring the place into view at which a single job appears. */
export function scrollToSearch() {
  document.querySelector(".jobs.search").scrollIntoView();
}

/** A time without its milliseconds. */
export function second(ms) {
  return time(ms).replace(/\.\d+$/, "");
}

function search(groupId, query, onEvent) {
  const url = `${path`/api/queues/${groupId}/jobs`}?${new URLSearchParams(query)}`;
  return listen(() => url, { search: onEvent });
}

function details(job, buttons) {
  const hasEnded = job.state === "dead" || job.duration_ms !== null;
  const timeTitle = { waiting: "waitingSince", cancelled: "time" }[job.state] ?? (hasEnded ? "time" : "due");
  const texts = [["arguments", job.arguments], ["lastError", job.error], ["traceback", job.traceback]];
  return h("article", { key: "job", class: "job" },
    facts(
      [t("state"), stateOf(job)],
      [t("task"), job.task ?? "–"],
      ...job.state === "cancelled" ? [] : [[t(hasEnded ? "jobAttempts" : "nextAttempt"), number(job.attempt)]],
      [t(timeTitle), second(job.time_ms)],
      ...job.state === "done" ? [[t("jobDuration"), `${number(Math.round(job.duration_ms))} ms`]] : [],
      [t("jobId"), h("code", null, job.job_id ?? "–")],
    ),
    buttons,
    h("dl", { class: "record" }, texts.map(([name, text]) => text !== "" && [
      h("dt", null, t(name)), h("dd", null, h("pre", { tabindex: 0 }, text)),
    ])));
}

function stateOf(job) {
  const kind = { retrying: "warning", parked: "warning", dead: "error", done: "ok" }[job.state];
  return kind ? state(kind, t(`jobs.${job.state}`)) : t(`jobs.${job.state}`);
}

function cut(text) {
  return text.length > MAX_CELL_CHARACTERS ? `${text.slice(0, MAX_CELL_CHARACTERS - 1)}…` : text;
}
