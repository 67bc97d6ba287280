// The search for jobs on the page of a queue, one job with its traceback, and the dead jobs.

import { listen, path } from "../api.js";
import { h } from "../dom.js";
import { number, t, time } from "../language.js";
import { Table, errorState, facts, select, state, wrappable } from "../parts.js";

const STATES = ["retrying", "dead", "parked", "waiting", "delayed", "cancelled", "done"];
/** The state of a job that a search for waiting ones finds if the cluster does not tell more. */
export const WAITING_OR_FINISHED = "waiting or finished";
const FINAL_STATES = ["cancelled", "done", "gone"];
const MAX_CELL_CHARACTERS = 200;
/** The pause before an open job is looked up again, as a multiple of the time that the last search took. */
const PAUSE_PER_DURATION = 5;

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
  #following = null;
  #followAtMs = 0;

  /** `buttonsOf` returns the buttons that change a job. */
  constructor(groupId, redraw, buttonsOf) {
    this.#buttonsOf = buttonsOf;
    this.#groupId = groupId;
    this.#redraw = redraw;
    this.#table = new Table([
      { title: "state", kind: "tight", value: (job) => job.state, cell: stateOf },
      { title: "time", kind: "tight", value: (job) => job.time_ms, cell: explainedTime },
      taskColumn((job) => this.open(job)),
      argumentsColumn(),
      errorColumn(),
    ], redraw);
  }

  /** Search by `state`, `task`, `id` and `search`. */
  start(query) {
    this.close();
    this.#query = query;
    this.#stream = search(this.#groupId, query, (found) => this.#show(found));
    this.#show({ done: 0, total: 0 });
  }

  /** Read the results and the open job again after a change. That job stays open, even if it no longer matches. */
  repeat() {
    this.close();
    this.follow();
    if (!this.#query) return;
    this.#stream = search(this.#groupId, this.#query, (found) => {
      if (found.total !== undefined) return;
      this.#stream.close();
      this.#found = found;
      this.#redraw();
    });
  }

  /** Look up the present state of the open job, unless it is final. */
  follow() {
    const job = this.#opened;
    const startMs = performance.now();
    if (!job || FINAL_STATES.includes(job.state) || this.#following || startMs < this.#followAtMs) return;
    this.#following = search(this.#groupId, job.job_id ? { id: job.job_id } : { state: job.state }, (found) => {
      if (found.total !== undefined) return;
      this.#stopFollowing();
      this.#followAtMs = startMs + (performance.now() - startMs) * (PAUSE_PER_DURATION + 1);
      const isSame = (each) => keyOf(each) === keyOf(job);
      const present = found.jobs?.find(isSame) ?? (found.error || found.has_more ? job : { ...job, state: "gone" });
      this.#opened = present;
      if (this.#found?.jobs) this.#found.jobs = this.#found.jobs.map((each) => (isSame(each) ? present : each));
      this.#redraw();
    });
  }

  #stopFollowing() {
    this.#following?.close();
    [this.#following, this.#followAtMs] = [null, 0];
  }

  close() {
    this.#stream?.close();
    this.#stopFollowing();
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
    this.#stopFollowing();
    this.#opened = job;
    this.#redraw();
    scrollToSearch();
  }

  #result({ done, total, jobs, has_more: hasMore, error }) {
    if (error) return h("div", { role: "alert" }, errorState({ message: error }));
    if (!jobs) {
      return h("p", { class: "pager" },
        h("progress", { value: done, max: total || 1, "aria-label": t("search") }),
        t("searched", done, total),
        h("button", { onclick: () => this.#show(null) }, t("stopSearch")));
    }
    if (!jobs.length) return !this.#opened && h("p", { class: "quiet", role: "status" }, t("noJobFound"));
    return [
      (jobs.length > 1 || !this.#opened || keyOf(jobs[0]) !== keyOf(this.#opened)) && this.#table.render(jobs, () => undefined),
      hasMore && h("p", { class: "quiet" }, t("moreJobs", jobs.length)),
      jobs.some((job) => job.state === "waiting") && h("p", { class: "quiet" }, t("waitingMayRun")),
      jobs.some((job) => job.state === WAITING_OR_FINISHED) && h("p", { class: "quiet" }, t("waitingMayBeFinished")),
    ];
  }
}

/** The dead jobs of a queue, which are read again when their number changes, or another one dies. */
export class DeadJobs {
  #groupId;
  #redraw;
  #table;
  #stream = null;
  #version = null;
  #found = { jobs: [] };

  constructor(groupId, redraw, open, buttonsOf) {
    this.#groupId = groupId;
    this.#redraw = redraw;
    this.#table = new Table([
      timeColumn("failedAt"),
      taskColumn(open),
      argumentsColumn(),
      errorColumn(),
      { title: "jobAction", kind: "tight actions", cell: buttonsOf },
    ], redraw);
  }

  update({ dead, dead_end: end }) {
    const version = dead ? `${dead} ${end}` : null;
    if (this.#stream || version === this.#version) return;
    this.#version = version;
    this.#stream = search(this.#groupId, { state: "dead" }, (found) => {
      if (found.total !== undefined) return;
      this.close();
      this.#found = found;
      this.#redraw();
    });
  }

  close() {
    this.#stream?.close();
    this.#stream = null;
  }

  render() {
    const { jobs, has_more: hasMore, error } = this.#found;
    return (Boolean(error) || jobs.length > 0) && h("section", { key: "dead", class: "jobs dead" },
      h("h2", null, t("jobsTitle.dead")),
      error ? errorState({ message: error }) : h("p", { class: "lead" }, t("deadJobsLead", hasMore && jobs.length)),
      jobs && this.#table.render(jobs, keyOf));
  }
}

/** A column with the time in a field of the row. */
export function timeColumn(title, field = "time_ms") {
  return { title, kind: "tight labelled", value: (row) => row[field], cell: (row) => second(row[field]) };
}

/** A column with the task of each job, as a button that calls `open` with the job if `canOpen` allows it. */
export function taskColumn(open, canOpen = () => true) {
  const button = (job) => h("button", { class: "plain opens", onclick: () => open(job) },
    wrappable(cut(job.task ?? `${job.topic}-${job.partition}`)));
  return { title: "task", kind: "name", value: (job) => job.task ?? "", cell: (job) => canOpen(job) && button(job) };
}

/** A column with the arguments of each job. */
export function argumentsColumn(title = "arguments") {
  return { title, kind: "arguments labelled", cell: (job) => h("code", null, wrappable(cut(job.arguments))) };
}

/** A column with the last error of each job, or with what `cell` makes of it. */
export function errorColumn(cell = (job) => Boolean(job.error) && wrappable(cut(job.error))) {
  return { title: "lastError", kind: "failure", cell };
}

/** Bring the place into view at which a single job appears. */
export function scrollToSearch() {
  document.querySelector(".jobs.search").scrollIntoView();
}

/** A time without its milliseconds. */
export function second(ms) {
  return time(ms).replace(/\.\d+$/, "");
}

/** What identifies a job while it moves between topics; as in tasks/admin/search.py. */
function keyOf(job) {
  return JSON.stringify(job.job_id ? [job.job_id, job.task, job.arguments] : [job.topic, job.partition, job.offset]);
}

function search(groupId, query, onEvent) {
  const url = `${path`/api/queues/${groupId}/jobs`}?${new URLSearchParams(query)}`;
  return listen(() => url, { search: onEvent });
}

/** What the time of a job means: "ended", "since" or "due"; null if it is gone, or cancelled but still stored. */
function timeMeaning(job) {
  if (job.state === "gone") return null;
  if (job.state === "dead" || job.duration_ms !== null) return "ended";
  if (job.state === "cancelled") return null;
  return ["waiting", WAITING_OR_FINISHED].includes(job.state) ? "since" : "due";
}

/** The results of a search have jobs in all states, so each row says what its time means. */
function explainedTime(job) {
  const meaning = timeMeaning(job);
  return meaning && t(`timeOf.${meaning}`, second(job.time_ms));
}

function details(job, buttons) {
  const meaning = timeMeaning(job);
  const texts = (...pairs) => h("dl", { class: "record" }, pairs.map(([name, text]) => text !== "" && [
    h("dt", null, t(name)), h("dd", null, h("pre", { class: name, tabindex: 0 }, wrappable(text))),
  ]));
  return h("article", { key: "job", class: "job" },
    facts(
      [t("state"), stateOf(job)],
      [t("task"), wrappable(job.task ?? "–")],
      ...["cancelled", "gone"].includes(job.state) ? [] : [[t(meaning === "ended" ? "jobAttempts" : "nextAttempt"), number(job.attempt)]],
      ...meaning ? [[t(`timeTitle.${meaning}`), second(job.time_ms)]] : [],
      ...job.state === "done" ? [[t("jobDuration"), `${number(Math.round(job.duration_ms))} ms`]] : [],
      [t("jobId"), h("code", null, job.job_id ?? "–")],
    ),
    texts(["arguments", job.arguments], ["lastError", job.error]),
    buttons,
    texts(["traceback", job.traceback]));
}

function stateOf(job) {
  const kind = { retrying: "warning", parked: "warning", dead: "error", done: "ok" }[job.state];
  return kind ? state(kind, t(`jobs.${job.state}`)) : t(`jobs.${job.state}`);
}

function cut(text) {
  return text.length > MAX_CELL_CHARACTERS ? `${text.slice(0, MAX_CELL_CHARACTERS - 1)}…` : text;
}
