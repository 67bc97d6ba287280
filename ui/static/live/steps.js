// Divides the movements of a partition into steps that a reader can follow. A step has all that its
// picture and its sentence need, and never changes: it says what was known at its moment.
//
//   append     records arrive at the leader
//   flush      the leader writes them to its disk
//   replicate  a follower has fetched them, and has them on its disk
//   commit     all in-sync replicas have them: the high watermark rises
//   deliver    the producer gets its response, and consumers can read the records
//   delete     retention has deleted the oldest records
//   abandon    a new leader does not have the last records of the failed one
//   send, respond, fail, check                                                 what the page does
//   stop, start, cut, restore, majority, elect, leave, join, truncate, leaderless    nodes and links
//
// A state is one moment of a partition:
//
//   leader         node id of the leader, or null
//   epoch          leader epoch
//   replicas, isr  node ids
//   down           ids of the nodes that do not run
//   links          pairs of node ids that cannot reach each other
//   voters         how many of the nodes that elect the controller run; `lacksMajority` includes the links
//   start          the log start offset
//   ends           the end of each replica's log by node id: the offset of the next record; a replica
//                  is missing until a leader has reported it
//   epochs, logs   the epochs of the leader's log, and those of each replica by node id; see records.js
//   flushed        the end of the records on the leader's disk
//   watermark      the high watermark
//   delivered      the offset up to which producers have their responses
//   abandoned      the end of the records that only a failed leader had
//   records, check the records that the page has written; see ledger.js
//   time           in ms since 1970

import { divergence, isReplaced, ownRecords, tally } from "./records.js";

/**
 * Return the steps that lead from one state to the next, each as { kind, values, state }. Their
 * order is the only one that the rules of replication allow, even if both states are far apart.
 */
export function stepsBetween(before, after) {
  const { replicas, time, voters, lacksMajority, is_sampled } = after;
  const steps = new Steps({ ...before, replicas, time, voters, lacksMajority, is_sampled });
  ownSteps(steps, after);
  nodeSteps(steps, after);
  // Only the report of a new leader tells which records it has.
  if (after.leader !== null && hasOffsets(after)) {
    if (after.epoch !== before.epoch || after.leader !== before.leader) electionSteps(steps, after);
    leaderSteps(steps, after);
    for (const node of after.replicas) followerSteps(steps, after, node);
    commitSteps(steps, after);
  }
  if (after.check !== before.check && !(after.check.epoch > steps.state.epoch)) {
    steps.add("check", { ...tally({ ...steps.state, check: after.check }), hasFailed: after.check.hasFailed }, { check: after.check });
  }
  if (!steps.all.length && lacksMajority !== before.lacksMajority) steps.add("majority", { lacksMajority });
  return steps.all;
}

/** The steps so far, and the state after them. */
class Steps {
  all = [];

  constructor(state) {
    this.state = state;
  }

  /** Change the state without a step: the next one shows it. */
  change(changes) {
    this.state = { ...this.state, ...changes };
  }

  add(kind, values, changes) {
    this.change(changes);
    this.all.push({ kind, values: { hasFollowers: this.state.replicas.length > 1, ...values }, state: this.state });
  }
}

function ownSteps(steps, { records = [] }) {
  const { records: known = [] } = steps.state;
  const [before, after] = [tally(steps.state), tally({ ...steps.state, records })];
  if (records.length > known.length) steps.add("send", { count: records.length - known.length }, { records });
  else if (after.failed > before.failed) steps.add("fail", {}, { records });
  else if (after.acknowledged > before.acknowledged) {
    const { offset } = records.findLast((each, index) => each.offset !== known[index].offset);
    steps.add("respond", { offset }, { records });
  } else steps.change({ records });
}

function nodeSteps(steps, after) {
  const before = steps.state;
  for (const node of without(after.down, before.down)) {
    const values = { node, isLeader: node === before.leader, voters: after.voters };
    steps.add("stop", values, { down: [...steps.state.down, node] });
  }
  const leaderEnd = after.down.includes(after.leader) ? 0 : after.ends[after.leader] ?? 0;
  for (const node of without(before.down, after.down)) {
    steps.add("start", { node, hasMissed: (before.ends[node] ?? 0) < leaderEnd }, { down: without(steps.state.down, [node]) });
  }
  for (const link of without(after.links, before.links)) steps.add("cut", { nodes: link }, { links: after.links });
  for (const link of without(before.links, after.links)) steps.add("restore", { nodes: link }, { links: after.links });
  if (after.leader === null && before.leader !== null) steps.add("leaderless", {}, { leader: null, epoch: after.epoch });
}

function electionSteps(steps, { leader, epoch, epochs, ends }) {
  const before = steps.state;
  // Its log may already have new records: they arrive in a step of their own.
  const end = Math.min(epochs.at(-1)[1], ends[leader]);
  const isEarly = before.records.some((each) => each.isEarly && isReplaced(each, { epochs }) && !isReplaced(each, before));
  steps.add("elect", { node: leader, watermark: before.watermark, isEarly }, {
    leader, epoch, epochs, flushed: end, ends: { ...before.ends, [leader]: end }, logs: { ...before.logs, [leader]: epochs },
  });
  const { state } = steps;
  const nodes = state.replicas.filter((node) => divergence(state, node) < divergence(before, node));
  if (!nodes.length) return;
  const from = Math.min(...nodes.map((node) => divergence(state, node)));
  const to = Math.max(...nodes.map((node) => state.ends[node]));
  steps.add("abandon", { nodes, from, to, isEarly }, { abandoned: to });
}

function leaderSteps(steps, { leader, ends, flushed, isr, down }) {
  const [from, to] = [steps.state.ends[leader], ends[leader]];
  if (to > from) steps.add("append", { node: leader, from, to }, { ends: { ...steps.state.ends, [leader]: to } });
  const range = { from: steps.state.flushed, to: Math.min(flushed, to) };
  if (range.to <= range.from) return;
  const silent = isr.filter((node) => node !== leader && down.includes(node));
  steps.add("flush", { node: leader, ...range, silent, isEarly: hasEarly(steps.state, range) }, { flushed: range.to });
}

function followerSteps(steps, { leader, ends, down, epochs }, node) {
  const [known, to] = [steps.state.ends[node], ends[node]];
  if (node === leader || to === undefined) return;
  const endAt = (end) => ({ ends: { ...steps.state.ends, [node]: end }, logs: { ...steps.state.logs, [node]: epochs } });
  const from = Math.min(known, to, divergence(steps.state, node));
  // What a node did just before it stopped would confuse after that. A truncation waits for its start.
  if (known === undefined || down.includes(node)) {
    if (!(from < known)) steps.change(endAt(to));
    return;
  }
  if (from < known) {
    const range = { from, to: known };
    steps.add("truncate", { node, ...range, leader, isEarly: hasEarly(steps.state, range, node) }, endAt(from));
  }
  if (to > from) steps.add("replicate", { node, from, to }, endAt(to));
}

function commitSteps(steps, { isr, watermark, start }) {
  const before = steps.state;
  for (const node of without(before.isr, isr)) steps.add("leave", { node }, { isr: without(steps.state.isr, [node]) });
  for (const node of without(isr, before.isr)) {
    steps.add("join", { node }, { isr: [...steps.state.isr, node].sort((a, b) => a - b) });
  }
  // A new leader learns the high watermark a little later: meanwhile, it does not fall.
  if (watermark > before.watermark) steps.add("commit", { from: before.watermark, to: watermark, isr }, { watermark });
  // The player may derive its steps again from the step "commit", whose records are not delivered yet.
  const range = { from: before.delivered, to: steps.state.watermark };
  if (range.to > range.from) steps.add("deliver", { ...range, isEarly: hasEarly(before, range) }, { delivered: range.to });
  if (start > before.start) steps.add("delete", { from: before.start, to: start }, { start });
}

/** Whether the page has written one of these records with acks=1. */
function hasEarly(state, range, node) {
  return ownRecords(state, range, node).some(({ isEarly }) => isEarly);
}

/** Whether nothing happens between two states, except that records move towards the consumers. */
export function onlyRecordsMove(before, after) {
  const others = ({ leader, epoch, isr, down, links, start, check }) => (
    JSON.stringify([leader, epoch, isr, down, links, start, check?.number])
  );
  const losesRecords = ([node, end]) => end > before.ends[before.leader] || end > after.ends[node];
  return others(before) === others(after) && !Object.entries(before.ends).some(losesRecords);
}

/** Return the nodes or links that are not among the others. */
function without(values, others) {
  return values.filter((value) => !others.some((each) => String(each) === String(value)));
}

/** Whether a leader has reported its offsets. */
export function hasOffsets({ ends }) {
  return Object.keys(ends).length > 0;
}

/** Return a reported state with what its report lacks; `previous` is the one before it, if there is one. */
export function completed(found, previous) {
  const { flushed = 0, watermark = 0, start = 0, epochs: known = [] } = previous ?? {};
  if (!hasOffsets(found)) return { records: [], ...found, flushed, watermark, start, epochs: known };
  // Apache Kafka does not report epochs. There, one begins where the page sees it first.
  const epochs = found.epochs?.length ? found.epochs : known;
  const present = epochs.at(-1)?.[0] === found.epoch ? [] : [[found.epoch, epochs.length ? found.ends[found.leader] : 0]];
  return { records: [], start, ...found, epochs: [...epochs, ...present] };
}

/** Return the step that shows a partition before anything was seen to happen. */
export function firstStep(state) {
  const logs = Object.fromEntries(Object.keys(state.ends).map((node) => [node, state.epochs]));
  return { kind: hasOffsets(state) ? "begin" : "unknown", values: {}, state: { ...state, logs, delivered: state.watermark } };
}
