// What the page Flow says about a state of /api/flow, and which button it suggests next.
//
// Both follow from the measured state, so the learner can press the buttons in any order.

/** A record that waits for longer than this has a reason other than a busy machine. */
const LONG_WAIT_S = 2;
/** A backlog of less than this many seconds of arrivals is the normal traffic. */
const NORMAL_BACKLOG_S = 1.5;
const MIN_BACKLOG = 20;
/** A second group that is this close to the end of the log has caught up. */
const NEAR_END = 100;
/** For this long after a pause, the sentence explains it. */
const RESUMED_S = 10;

export function sum(values) {
  return values.reduce((total, each) => total + each, 0);
}

export function waitingIn({ end, position }) {
  return end - position;
}

/** Return the members that the last rebalance has left without a partition. */
export function idleMembers({ members, partitions }) {
  return members.filter((each) => each.has_joined && !partitions.some(({ member }) => member === each.number));
}

/** Whether the producer has waited for the cluster for unusually long. */
export function isBlocked(run) {
  return run.waited_s >= LONG_WAIT_S;
}

/** Whether so many records wait that the page lets the producer send fewer than its rate. */
export function isHeldBack({ room, rate, error }) {
  return room < rate && !error;
}

/** Return the sentence as [name of its text, values, tone]. `obstacle` says why a write would wait. */
export function describe(run, limits, obstacle, hasMajority = true) {
  if (!run) return ["intro"];
  if (run.is_ending) return ["ending"];
  if (run.error) return ["stopped", {}, "bad"];
  if (run.lost) return ["lost", run, "bad"];
  if (isBlocked(run)) return ["blocked", { records: run.unacknowledged, obstacle }, "bad"];
  if (!hasMajority) return ["noMajority", {}, "bad"];
  if (run.group_state === null) return ["noCoordinator", {}, "bad"];
  return describeChange(run) ?? describeProducer(run, limits) ?? describeLastStep(run) ?? describeLoad(run, limits);
}

/** The producer does not send at its rate, or has not until a moment ago. */
function describeProducer(run, limits) {
  if (isHeldBack(run)) return ["full", { limit: limits.backlog }, "bad"];
  return run.events.at(-1)?.kind === "resume" && run.time_s < run.events.at(-1).time_s + RESUMED_S ? ["resumed"] : null;
}

/** The group is changing, or has no members. */
function describeChange(run) {
  const { members, partitions } = run;
  const crashed = members.find((each) => each.state === "crashed");
  if (crashed) {
    const own = partitions.filter(({ member }) => member === crashed.number);
    const open = sum(own.map(({ position, committed }) => position - committed));
    return [own.length ? "crashed" : "crashedIdle", { member: crashed.number, seconds: secondsLeft(crashed), open }, "bad"];
  }
  if (!members.length) return ["alone"];
  if (run.group_state === "Stable" && members.every((each) => each.has_joined && each.state === "running")) return null;
  return [run.tried.length ? "rebalancing" : "joining"];
}

/** The result of the learner's last step stays until the next one, so that a teacher can talk about it. */
function describeLastStep(run) {
  const last = run.events.at(-1);
  const [idle] = idleMembers(run);
  if (last?.kind === "crash") {
    // Other faults repeat records too, such as a commit that fails.
    const own = Math.min(run.twice - last.twice, last.uncommitted);
    return [own ? "repeated" : "recovered", { member: last.member, twice: run.twice, hasOthers: run.twice > own }, "good"];
  }
  if (last?.kind === "second") {
    const left = sum(run.partitions.map(({ end }, index) => end - run.second[index]));
    return [left > NEAR_END ? "second" : "secondDone"];
  }
  if (last?.kind === "add" && idle) return ["idle", { member: idle.number }];
  return null;
}

function describeLoad(run, limits) {
  const { rate, partitions } = run;
  const readers = Map.groupBy(partitions, ({ member }) => member);
  const each = 1000 / run.work_ms;
  const waiting = sum(partitions.map(waitingIn));
  // The group is as late as its busiest member: the others cannot take over its partitions.
  const spare = (own) => each - rate * own.length / partitions.length;
  const busiest = [...readers.values()].reduce((a, b) => (b.length > a.length ? b : a));
  const values = { rate, each, waiting, members: readers.size, capacity: each * readers.size };
  if (spare(busiest) < 0) return [rate > values.capacity ? "overloaded" : "uneven", { ...values, share: Math.round(each - spare(busiest)) }];
  if (waiting < Math.max(MIN_BACKLOG, rate * NORMAL_BACKLOG_S)) return [rate ? "keepsUp" : "quiet", values];
  if (spare(busiest) === 0) return ["level", values];
  const seconds = Math.ceil(Math.max(...[...readers.values()].map((own) => sum(own.map(waitingIn)) / spare(own))));
  if (readers.size > 1) return ["shared", { ...values, seconds }];
  return [run.events.at(-1)?.kind === "burst" ? "burst" : "draining", { ...values, seconds }];
}

/** The whole seconds until the group removes a crashed member. */
export function secondsLeft(member) {
  return Math.max(Math.ceil(member.session_left_s), 1);
}

/** Return the action that continues the story, or null. */
export function nextAction(run, limits) {
  if (!run || run.error) return "start";
  const { members, tried } = run;
  if (members.some((each) => each.state === "crashed")) return null;
  if (!members.length) return "add";
  if (!tried.includes("burst")) return "burst";
  if (!tried.includes("crash")) return members.length < limits.members ? "add" : "crash";
  return tried.includes("second") ? null : "second";
}
