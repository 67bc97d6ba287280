// The scene of a queue: the jobs that wait in each partition, the workers, and the lag over time.
//
// A state is a value of /api/workers. The client id of a member is the number of its worker.

import { listen, send } from "./ui/api.js";
import { h, svg } from "./ui/dom.js";
import { number, t } from "./ui/language.js";
import { facts, report, state as sign } from "./ui/parts.js";

/** One minute. */
const CHART_STATES = 120;
const MIN_CHART_LAG = 100;
/** The jobs of a partition that fill its row, until there are more. */
const MIN_ROW_JOBS = 25;
const STILL = {
  running: [1, 2],
  group: {
    members: [1, 2].map((each) => ({ member_id: each, client_id: each })),
    partitions: [14, 17, 9, 12].map((lag, partition) => ({ partition, lag, member_ids: [partition < 2 ? 1 : 2] })),
  },
};

export const workersScene = {
  kind: "workers",
  still: () => queue(STILL),
  createView(app) {
    let latest = null;
    let lags = Array(CHART_STATES).fill(0);
    listen(() => "/api/workers", {
      state(found) {
        latest = found;
        lags = [...lags.slice(1), lagOf(found)];
        app.redraw();
      },
    });
    return { render: () => latest && stage(latest, lags) };
  },
};

function stage(state, lags) {
  const post = (path) => () => report(send("POST", path));
  return h("div", { class: "live" },
    h("section", { class: "stage" },
      h("div", { class: "sentence" }, h("p", { "aria-live": "polite" }, describe(state))),
      queue(state),
      h("div", { class: "bar" },
        h("button", { class: "main", disabled: !state.can_send, onclick: post("/api/jobs") }, t("sendBurst")),
        h("button", { disabled: !state.can_add, onclick: post("/api/workers") }, t("addWorker"))),
      h("ul", { class: "crew" }, state.running.map((worker) => h("li", { key: worker },
        t("worker", worker),
        h("button", {
          "aria-label": `${t("kill")}: ${t("worker", worker)}`,
          onclick: post(`/api/workers/${worker}/kill`),
        }, t("kill")))))),
    h("section", { class: "guide" },
      h("h2", null, t("lagChart")),
      chart(lags),
      facts(
        [t("lag"), number(lagOf(state))],
        [t("jobs.sent"), number(state.sent)],
        [t("jobs.done"), number(state.done)],
        [t("jobs.repeated"), number(state.repeated)],
      ),
      h("p", { class: "quiet" }, t("lagMeaning"))));
}

function lagOf({ group }) {
  return group.partitions.reduce((sum, { lag }) => sum + lag, 0);
}

function describe(state) {
  const { group, running, sent, repeated } = state;
  const members = group.members.map((each) => Number(each.client_id));
  const dead = members.filter((each) => !running.includes(each));
  const idle = group.members.find((each) => !each.assignment.length);
  const lag = lagOf(state);
  if (dead.length) return t("queue.dead", dead[0]);
  if (!running.length) return t("queue.alone");
  if (group.state !== "Stable" || members.length < running.length) return t("queue.rebalancing");
  if (idle) return t("queue.idle", idle.client_id);
  if (lag) return t("queue.working", running.length);
  return sent ? t("queue.done", repeated) : t("queue.begin");
}

/** A row for each partition: a box for each job that is not committed, and the worker. */
function queue({ group, running }) {
  const width = Math.max(MIN_ROW_JOBS, ...group.partitions.map(({ lag }) => lag));
  return h("ol", { class: "queue" }, group.partitions.map(({ partition, lag, member_ids: [id] }) => {
    const worker = Number(group.members.find((each) => each.member_id === id)?.client_id);
    return h("li", { key: partition },
      h("strong", null, `${t("partition")} ${partition}`),
      h("div", {
        class: "jobs",
        role: "img",
        "aria-label": `${t("lag")} ${number(lag)}`,
        style: { "grid-template-columns": `repeat(${width}, 1fr)`, gap: `min(3px, ${25 / width}%)` },
      }, Array.from({ length: lag }, () => h("i"))),
      !worker ? sign("warning", t("noWorker"))
        : sign(running.includes(worker) ? "ok" : "error", t("worker", worker)));
  }));
}

function chart(lags) {
  const top = Math.max(MIN_CHART_LAG, ...lags);
  const end = lags.length - 1;
  const points = lags.map((lag, index) => `${index},${top - lag}`).join(" ");
  return svg("svg", {
    class: "chart", viewBox: `0 0 ${end} ${top}`, preserveAspectRatio: "none", "aria-hidden": "true",
  }, svg("polygon", { points: `0,${top} ${points} ${end},${top}` }), svg("polyline", { points }));
}
