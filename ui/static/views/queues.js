// Task queues and the groups of plain workers: their jobs, workers and dead letters.

import { actionButton } from "../actions.js";
import { path, poll, send } from "../api.js";
import { h } from "../dom.js";
import { groupType } from "../groups.js";
import { duration, number, t } from "../language.js";
import { Table, facts, loading, nameLink, numberColumn, state, wrappable } from "../parts.js";
import { deletedRecords } from "../records/deleted.js";
import {
  DeadJobs, JobSearch, WAITING_OR_FINISHED, argumentsColumn, errorColumn, scrollToSearch, second, taskColumn, timeColumn,
} from "./jobs.js";

const KINDS = ["waiting", "delayed", "dead"];
/** So many characters of an id are enough to search for the job. */
const SHORT_ID = 8;
const PAUSE_MINUTES = [10, 60, 480];
/** What an operator can do with a job in each state. */
const VERBS = {
  waiting: ["cancel"], [WAITING_OR_FINISHED]: ["cancel"], delayed: ["cancel"], retrying: ["retry", "cancel"], dead: ["retry", "cancel"],
};

/** Return the sentences about what needs attention in a queue of /api/queues. */
export function queueWarnings(queue) {
  return [
    queue.is_paused && t("queueIsPaused", queue.name, queue.paused_until_ms && second(queue.paused_until_ms)),
    queue.is_incomplete_copy && t("queueIsIncompleteCopy", queue.name),
    ...queue.outages.map((each) => `${t("queueHasOutage", queue.name, each.workers)}: ${each.reason}`),
    queue.needs_worker && t(queue.is_task_queue ? "queueNeedsWorker" : "groupHasNoMember", queue.name),
    ...queue.failing.map(({ task, error, jobs }) => t("queueHasFailingJobs", queue.name, jobs, task) + (error && `: ${error}`)),
    queue.new_dead > 0 && t("queueHasDeadLetters", queue.name, queue.new_dead, queue.upper_bounds.includes("dead")),
    queue.parked > 0 && t("queueHasParkedJobs", queue.name, queue.parked, queue.upper_bounds.includes("parked")),
  ].filter(Boolean);
}

/** Return a link to the page of a queue. */
export function queueLink(queue, text = queue.name) {
  return nameLink("queues", queue.group_id, text);
}

/** All queues. */
export class QueuesView {
  #app;
  #rows = null;
  #table;

  get title() {
    return t("queues");
  }

  constructor(app) {
    this.#app = app;
    this.#table = new Table([
      { title: "name", value: (row) => row.name, cell: (row) => [queueLink(row), " ", pauseMark(row)] },
      { title: "type", isMinor: true, value: kindOf, cell: kindOf },
      numberColumn("jobs.waiting", "waiting", { cell: (row) => count(row, "waiting") }),
      numberColumn("oldestJob", "oldest_age_ms", { isMinor: true, cell: (row) => duration(row.oldest_age_ms) }),
      numberColumn("workers", "workers", { cell: workers }),
      numberColumn("jobs.delayed", "delayed", { isMinor: true, cell: (row) => count(row, "delayed") }),
      numberColumn("jobs.retrying", "retrying", { cell: retrying }),
      numberColumn("nextDue", "next_due_ms", { isMinor: true, cell: (row) => second(row.next_due_ms) }),
      numberColumn("jobs.dead", "dead", { cell: dead }),
    ], app.redraw, (row) => row.name);
  }

  async load() {
    this.#rows = await poll("/api/queues");
    return this.#rows;
  }

  render() {
    return [
      h("h1", null, t("queues")),
      h("p", { class: "lead" }, t("queuesLead")),
      this.#rows
        ? h("div", { class: "names queues" }, this.#table.render(this.#rows, (row) => row.group_id))
        : loading(this.#app),
    ];
  }
}

/** One queue, at #/queues/GROUP; a task queue also under its short name. */
export class QueueView {
  #app;
  #id;
  #queue = null;
  #tables = null;
  #search;
  #schedules;
  #dead;

  get title() {
    return this.#queue?.name ?? this.#id;
  }

  constructor(app, [id]) {
    this.#app = app;
    this.#id = id;
    const buttonsOf = (job) => this.#jobButtons(job);
    this.#search = new JobSearch(id, app.redraw, buttonsOf);
    this.#dead = new DeadJobs(id, app.redraw, (job) => this.#search.open(job), buttonsOf);
    this.#schedules = new Table([
      { title: "name", kind: "name", value: (row) => row.name, cell: (row) => wrappable(row.name) },
      { title: "task", kind: "labelled", cell: (row) => wrappable(row.task) },
      { title: "timing", kind: "arguments labelled", cell: (row) => h("code", null, row.timing) },
      timeColumn("lastTick", "last_tick_ms"),
      { ...timeColumn("nextTick", "next_tick_ms"), cell: nextTick },
    ], app.redraw, (row) => row.name);
  }

  close() {
    this.#search.close();
    this.#dead.close();
  }

  async load() {
    this.#queue = await poll(path`/api/queues/${this.#id}`);
    this.#tables ??= { waiting: this.#jobTable("timeTitle.since"), delayed: this.#jobTable("timeTitle.due") };
    this.#dead.update(this.#queue);
    this.#search.follow();
    return this.#queue;
  }

  render() {
    const queue = this.#queue;
    return [
      h("p", { class: "path" }, h("a", { href: "#/queues" }, t("queues"))),
      h("h1", null, wrappable(this.title)),
      queue ? this.#content(queue) : loading(this.#app),
    ];
  }

  #content(queue) {
    const warnings = queueWarnings(queue);
    const purgeable = KINDS.filter((kind) => queue[kind] > 0 || (kind === "delayed" && queue.parked > 0));
    const jobs = (kind, rows, lead) => rows.length > 0 && h("section", { key: kind, class: "jobs" },
      h("h2", null, t(`jobsTitle.${kind}`)),
      h("p", { class: "lead" }, lead),
      this.#tables[kind].render(rows, () => undefined));
    return [
      warnings.length > 0 && h("section", { key: "warnings", class: "health" },
        warnings.map((each) => h("p", null, state("warning", wrappable(each))))),
      facts(
        [t("jobs.waiting"), count(queue, "waiting")],
        [t("oldestJob"), duration(queue.oldest_age_ms)],
        [t("workers"), workers(queue)],
        [t("jobs.delayed"), count(queue, "delayed")],
        [t("jobs.retrying"), retrying(queue)],
        [t("nextDue"), second(queue.next_due_ms)],
        [t("jobs.dead"), dead(queue)],
      ),
      queue.behind_transaction > 0 && h("p", { key: "transaction" }, state("warning", t("behindTransaction", queue.behind_transaction))),
      queue.upper_bounds.length > 0 && h("p", { key: "bounds", class: "quiet" }, t("upperBounds")),
      h("div", { class: "places" }, facts(
        [t("topics"), topicLinks(queue.topics)],
        [t("queueGroup"), queue.group_type
          ? [nameLink("groups", queue.group_id), ` (${groupType(queue.group_type)})`]
          : "–"],
        [t("deadLetterTopics"), topicLinks(queue.dead_letter_topics)],
      )),
      this.#app.cluster?.can_write && h("div", { key: "buttons", class: "buttons" },
        queue.is_task_queue && (queue.is_paused
          ? this.#button("resumeQueue", () => this.#resume(), "main")
          : this.#button("pauseQueue", () => this.#pause())),
        (queue.retrying > 0 || queue.may_have_more_retries) && this.#button("retryNow", () => this.#retryAll(), "main"),
        purgeable.map((kind) => this.#button(`purge.${kind}`, () => this.#purge(kind)))),
      this.#search.render(),
      this.#dead.render(),
      queue.schedules.length > 0 && h("section", { key: "schedules", class: "jobs" },
        h("h2", null, t("schedules")),
        this.#schedules.render(queue.schedules, (row) => row.name)),
      jobs("waiting", queue.oldest_jobs, t("waitingJobsLead")),
      jobs("delayed", queue.delayed_jobs, t("delayedJobsLead", queue.delayed_jobs.length, queue.delayed, count(queue, "delayed"))),
      queue.members.length > 0 && h("section", { key: "workers" },
        h("h2", null, t("workers")),
        h("ul", { class: "members" }, queue.members.map((member) => h("li", { key: member.member_id },
          h("strong", { title: member.member_id }, member.client_id),
          h("span", { class: "quiet" }, ` ${member.host}`))))),
    ];
  }

  #jobTable(timeTitle) {
    const isOfTasks = this.#queue.is_task_queue;
    return new Table([
      timeColumn(timeTitle),
      ...isOfTasks
        ? [taskColumn((job) => this.#open(job), (job) => Boolean(job.job_id)), argumentsColumn(), errorColumn(lastError)]
        : [
          { title: "partition", kind: "name", cell: (row) => wrappable(`${row.topic}-${row.partition}`) },
          { ...argumentsColumn("value"), kind: "labelled" },
        ],
    ], this.#app.redraw, (row) => `${row.task ?? ""} ${row.arguments}`);
  }

  #open(job) {
    this.#search.start({ id: job.job_id });
    scrollToSearch();
  }

  #button(text, change, kind) {
    return actionButton(t(text), change, { key: text, class: kind });
  }

  #jobButtons(job) {
    const verbs = this.#app.cluster?.can_write && job.job_id && VERBS[job.state];
    return verbs && h("div", { class: "buttons" },
      verbs.map((verb) => this.#button(`job.${verb}`, () => (verb === "retry" ? this.#retry(job) : this.#cancel(job)))));
  }

  #send(verb, body) {
    return send("POST", path`/api/queues/${this.#queue.group_id}/${verb}`, body);
  }

  #pause() {
    const options = [["", t("untilResumed")], ...PAUSE_MINUTES.map((each) => [`${each}m`, duration(each * 60_000)])];
    return {
      question: t("pauseQuestion", this.#queue.name),
      action: t("pauseQueue"),
      fields: [{ name: "for", label: t("pauseLength"), options }],
      submit: async (answer) => {
        await this.#send("pause", answer.for ? answer : {});
        return { done: t("pauseResult") };
      },
    };
  }

  async #resume() {
    await this.#send("resume");
    return { done: t("resumeResult") };
  }

  async #retryAll() {
    const { retries } = await this.#send("retry");
    return retries ? this.#due(t("retriesAreDue", retries)) : { warnings: [t("noRetries")] };
  }

  async #retry(job) {
    await this.#send("retry-job", { id: job.job_id });
    this.#search.repeat();
    return this.#due(t("jobIsDue", job.task, job.job_id.slice(0, SHORT_ID)));
  }

  /** The result of a retry, with the reason if nothing is going to run yet. */
  #due(done) {
    const { is_paused: isPaused, workers: workerCount } = this.#queue;
    return { done, warnings: [isPaused && t("waitsForResume"), workerCount === 0 && t("waitsForWorker")].filter(Boolean) };
  }

  #cancel(job) {
    return {
      question: t("cancelQuestion", job.task, job.job_id),
      action: t("job.cancel"),
      refusal: t("keepJob"),
      submit: async () => {
        const { was } = await this.#send("cancel-job", { id: job.job_id }).finally(() => this.#search.repeat());
        const names = [job.task, job.job_id.slice(0, SHORT_ID)];
        return was === WAITING_OR_FINISHED ? { warnings: [t("cancelMayBeLate", ...names)] } : { done: t("jobCancelled", ...names) };
      },
    };
  }

  /** Say what will be deleted, and who else loses it. Then delete exactly that. */
  async #purge(kind) {
    const { counts, deletions, ...plan } = await this.#send("purge", { kind, dry_run: true });
    if (!deletions.length) return { warnings: [t("nothingToPurge")] };
    return {
      question: t("purgeQuestion", kind, counts[kind], plan.upper_bounds.includes(kind)),
      notes: [
        plan.retries > 0 && state("warning", t("purgeRetries", plan.retries, this.#queue.may_have_more_retries)),
        t("purgeScope"),
        ...deletedRecords(deletions),
        ...[
          plan.other_groups.length > 0 && t("purgeOtherGroups", plan.other_groups.join(", ")),
          plan.endangers_letters && t("purgeEndangersLetters"),
          plan.spares_fetched && t("purgeSparesFetched"),
        ].map((text) => text && state("warning", text)),
      ],
      action: t("delete"),
      submit: async () => {
        const result = await this.#send("purge", { deletions });
        this.#search.repeat();
        return this.#purged(kind, counts[kind], result);
      },
    };
  }

  /** The result of a purge, whose question has counted `planned` jobs. */
  #purged(kind, planned, { counts, may_be_fetched: mayBeFetched, upper_bounds: bounds }) {
    const taken = counts[kind] === null ? 0 : planned - counts[kind];
    const needsPause = this.#queue.is_task_queue && !this.#queue.is_paused && kind !== "dead" && (mayBeFetched || taken > 0);
    const warning = [
      taken > 0 && t(`purgeMissed.${kind}`, taken), mayBeFetched && t("purgeCountsFetched"), needsPause && t("purgeNeedsPause"),
    ].filter(Boolean).join(" ");
    return { done: t("purgeResult", kind, counts[kind], bounds.includes(kind)), warnings: warning ? [warning] : [] };
  }
}

/** The number of a queue's jobs of one kind, marked if it is only an upper bound. */
function count(queue, kind) {
  return queue[kind] && queue.upper_bounds.includes(kind) ? t("atMost", number(queue[kind])) : number(queue[kind]);
}

function pauseMark(queue) {
  return (queue.is_paused || queue.outages.length > 0) && state("warning", t("queuePaused"));
}

function kindOf(queue) {
  return t(queue.is_task_queue ? "taskQueue" : "queueGroup");
}

function workers(queue) {
  return queue.needs_worker ? state("warning", number(queue.workers)) : number(queue.workers);
}

function retrying(queue) {
  const text = number(queue.retrying) + (queue.may_have_more_retries ? "+" : "");
  return queue.retrying > 0 ? state("warning", text) : text;
}

function lastError(job) {
  return job.is_retry && state("warning", wrappable(job.error || t("jobs.retrying")));
}

function nextTick(schedule) {
  if (schedule.is_switched_off) return t("scheduleIsOff");
  const text = second(schedule.next_tick_ms);
  return schedule.is_overdue ? [text, h("div", { class: "overdue" }, state("warning", t("tickNotSent")))] : text;
}

function dead(queue) {
  return queue.new_dead > 0 ? state("warning", count(queue, "dead")) : count(queue, "dead");
}

function topicLinks(names) {
  return names.length ? names.map((name, index) => [index > 0 && ", ", nameLink("topics", name)]) : "–";
}
