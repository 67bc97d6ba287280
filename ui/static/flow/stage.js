// The picture of the page Flow. Records move from the top to the bottom:
//
//   producer ──> a column for each partition ──> members, each as wide as its partitions
//
// `button(action, text, options)` returns a button that sends an action to the server.

import { h } from "../dom.js";
import { number, t } from "../language.js";
import { idleMembers, isBlocked, isHeldBack, secondsLeft, sum, waitingIn } from "./story.js";

/** The uncommitted records that fill the width of a column: those of one commit interval, at first. */
const FULL_UNCOMMITTED = 150;
const STRIPE_RECORDS = 100;

/** Draw a run. `nodes` are the buttons of the cluster's nodes. */
export function stage(run, limits, button, nodes) {
  const { partitions, members } = run;
  // The scale changes only in steps of a burst, so that a bar falls when its backlog does.
  const step = limits.burst / partitions.length;
  const top = step * Math.max(Math.ceil(Math.max(...partitions.map(waitingIn)) / step - 0.15), 1);
  const fullOpen = Math.max(FULL_UNCOMMITTED, ...partitions.map(({ position, committed }) => position - committed));
  // The committed offsets come from the coordinator.
  const isOld = run.group_state === null;
  const unassigned = members.filter((each) => !partitions.some(({ member }) => member === each.number));
  return h("div", { class: "machine" },
    producer(run, limits, button),
    partitions.map((each, index) => [
      pipe("in", index, isBlocked(run) || each.leader === null || each.isServing === false ? "blocked" : run.rate > 0 && run.room > 0 && "moving"),
      leaderOf(each, index),
      column(each, index, top, fullOpen, run.second?.[index], isOld),
      pipe("out", index, outflow(run, each)),
    ]),
    h("div", { key: "keys", class: "keys" }, nodes,
      ["waiting", "open", "committed", "stored"].map((name) => h("p", { class: name }, keyOf(name, isOld)))),
    spans(partitions).map(({ member, from, to }) => {
      const style = { "grid-column": `${from + 1} / ${to + 2}` };
      const found = members.find((each) => each.number === member);
      return found
        ? card(found, run, button, style, to === partitions.length - 1)
        : h("p", { key: `vacant ${from}`, class: "vacant", style }, t("flow.noMember"));
    }),
    h("div", { key: "bench", class: "bench" },
      button("add", t("flow.add"), { key: "add", isEnabled: members.length < limits.members }),
      unassigned.map((each) => card(each, run, button))),
    group(run, limits, button));
}

function producer(run, limits, button) {
  return h("section", { key: "producer", class: "strip producer" },
    h("h2", null, t("flow.producer")),
    stepper(button, "rate", limits.rates, run.rate, isHeldBack(run)),
    button("burst", t("flow.burst", limits.burst), { isEnabled: run.room >= limits.burst }));
}

function group(run, limits, button) {
  return h("section", { key: "group", class: "strip" },
    h("h2", null, t("flow.group")),
    stepper(button, "work", limits.work_times_ms, run.work_ms),
    button("second", t(run.second ? "flow.secondReads" : "flow.second"), { isEnabled: !run.second }));
}

/** A setting between two buttons. They send steps and not values, because a click may come before the last one's result. */
function stepper(button, action, choices, value, isLimited = false) {
  const step = (sign, by, label) => {
    const isEnabled = choices.indexOf(value) + by in choices;
    return button(action, sign, { body: { step: by }, isEnabled, repeats: true, label: t(`flow.${action}.${label}`) });
  };
  const text = isLimited ? h("span", { class: "limited" }, t("flow.heldBack", value)) : h("span", null, t(`flow.${action}`, value));
  return h("p", { class: "stepper" }, step("−", -1, "less"), text, step("+", 1, "more"));
}

function outflow({ members, group_state: state }, partition) {
  const member = members.find((each) => each.number === partition.member);
  if (member?.state === "crashed") return "blocked";
  return member?.pace > 0 && state === "Stable" && "moving";
}

function pipe(end, index, kind) {
  return h("i", { key: `${end} ${index}`, class: `pipe ${end} ${kind || "still"}`, style: { "grid-column": index + 1 }, "aria-hidden": "true" });
}

/** The node that takes the records of a partition; undefined until the cluster has named it. */
function leaderOf({ leader, isServing }, index) {
  const problem = leader === null ? t("noLeader") : !isServing && t("cluster.refusing");
  const [role, node] = problem ? ["", problem] : [t("leader"), t("node", leader)];
  return leader !== undefined && h("p", { key: `leader ${index}`, class: problem ? "leads none" : "leads", style: { "grid-column": index + 1 } },
    h("span", null, role), " ", h("b", null, node));
}

function keyOf(name, isOld) {
  return t(isOld && name === "committed" ? "flow.key.oldCommit" : `flow.key.${name}`);
}

/** A partition. The next record to do is always at the same height, so the backlog is a bar above it. */
function column(partition, index, top, fullOpen, second, isOld) {
  const { end, position, committed } = partition;
  const [waiting, open] = [waitingIn(partition), position - committed];
  const figure = (name, value) => h("b", null, h("span", { class: "unseen" }, `${keyOf(name, isOld)}: `), h("data", { value }, number(value)));
  const style = {
    "grid-column": index + 1,
    "--waiting": waiting / top,
    "--open": open / fullOpen,
    // The stripes belong to offsets, so they sink as records are done.
    "--stripe": STRIPE_RECORDS / top,
    "--sunk": position / top,
  };
  return h("section", { key: `log ${index}`, class: isOld ? "log old" : "log", style },
    h("h3", null, t("cluster.partition", index)),
    h("div", { class: "waiting" }, h("i"), figure("waiting", waiting)),
    h("div", { class: "open" }, figure("open", open)),
    h("div", { class: "committed" }, h("span", { class: "unit", "aria-hidden": "true" }, t("flow.offset"), " "), figure("committed", committed)),
    second !== undefined && h("p", { class: "second", style: { "--read": second / Math.max(end, 1) } },
      t("flow.secondAt"), " ", h("data", { value: second }, number(second))));
}

/** Return the runs of neighbouring partitions with the same member, as { member, from, to }. */
function spans(partitions) {
  const found = [];
  for (const [index, { member }] of partitions.entries()) {
    if (found.at(-1)?.member === member) found.at(-1).to = index;
    else found.push({ member, from: index, to: index });
  }
  return found;
}

/** A member. The story crashes the one with the last partition, so the idle one beside it takes over. */
function card(member, run, button, style = null, isSuggested = false) {
  const name = t("flow.member", member.number);
  const isIdle = idleMembers(run).includes(member);
  const kind = member.state !== "running" ? member.state : isIdle ? "idle" : style ? "working" : "joining";
  const action = (each) => button(each, t(`flow.${each}`), {
    body: { member: member.number }, label: `${t(`flow.${each}`)}: ${name}`, isSuggested,
  });
  return h("article", { key: `member ${member.number}`, class: `worker ${kind}`, style, "data-member": member.number },
    h("h3", null, name),
    h("p", null, t(`flow.member.${kind}`, member.pace)),
    kind === "crashed" && h("strong", null, t("flow.seconds", secondsLeft(member))),
    (kind === "working" || kind === "idle") && h("div", { class: "buttons" }, action("stop"), action("crash")));
}

/** The backlog, its chart, and the counts. */
export function figures(run, chart) {
  const waiting = sum(run.partitions.map(waitingIn));
  return h("section", { class: "figures" },
    h("p", { class: "total" }, h("data", { value: waiting }, number(waiting)), " ", t("flow.total")),
    chart,
    h("dl", null, ["sent", "done", "twice", "lost"].map((name) => (
      h("div", { class: run[name] ? `${name} some` : name },
        h("dt", null, t(`flow.${name}`)), h("dd", null, h("data", { value: run[name] }, number(run[name]))))
    ))));
}
