// Divides the movements of a partition into steps that a reader can follow. A step has all that its
// picture and its sentence need, and never changes: it says what was known at its moment.
//
// A step reports only what a fact proves. A change of an offset alone proves little: a follower also
// asks for a lower offset to compare its last batch, and skips the records that the leader has deleted.
//
//   step        what has happened                          the fact
//   append      records arrive at the leader               its end has risen
//   flush       it writes them to its disk                 its flushed offset has risen
//   replicate   a follower has them on its disk            it fetches after them, and the leader still has them
//   commit      all in-sync replicas have them             the high watermark has risen
//   deliver     consumers can read them                    the same; "acknowledged" also needs their `acks`
//   delete      the oldest records are deleted             the log start offset has risen
//   elect       another leader epoch begins                its leader has reported its log
//   abandon     that leader lacks records of other nodes   their logs have other epochs at these offsets
//   truncate    such a node has removed them               the same, and the leader has accepted its fetch
//   leave, join, leaderless                                the in-sync replicas and the leader, as reported
//   stop, start, cut, restore, majority                    the nodes and links in /api/cluster
//   send, respond, fail, check                             the page's own requests, and their responses
//   late        all that a late report says                the nodes, as the page has shown them, could not have done it
//
// The nodes and the partition are reported separately, so their order follows from cause and effect: a node
// stops before it loses its role, and after all that needed it.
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
//   confirmed      by node id, the offset from which a follower fetches while that is below its known end
//   epochs, logs   the epochs of the leader's log, and those of each replica by node id; see records.js
//   flushed        the end of the records on the leader's disk
//   watermark      the high watermark
//   delivered      the offset up to which consumers can read, and producers with acks=all have their responses
//   abandoned      the end of the records that only a failed leader had
//   records, check the records that the page has written; see ledger.js
//   responses      those of them whose response had arrived; `records` may also have later ones
//   writes         the latest records that the server has written for any page; see ui/live.py
//   time           in ms since 1970
//   added          when the page has learned it, by its own clock

import { acksOf, divergence, isReplaced, knownWrites, tally } from "./records.js";

/**
 * Return the steps that lead from one state to the next, each as { kind, values, state }. Their
 * order is the only one that the rules of replication allow, even if both states are far apart.
 */
export function stepsBetween(before, after) {
  const { replicas, time, added, voters, is_sampled, writes } = after;
  const lacksMajority = before.lacksMajority && after.lacksMajority;
  const steps = new Steps({ ...before, replicas, time, added, voters, lacksMajority, is_sampled, writes });
  ownSteps(steps, after);
  if (after.down.includes(before.leader)) reportSteps(steps, provenByResponses(steps.state, after));
  const isBusy = hasProgress(steps.state, after);
  stopSteps(steps, after, isBusy ? deposed(before, after) : after.down, isBusy);
  startAndLinkSteps(steps, after, isBusy);
  reportSteps(steps, after);
  stopSteps(steps, after, after.down);
  if (after.leader === null && before.leader !== null) steps.add("leaderless", {}, { leader: null, epoch: after.epoch });
  if (after.check !== before.check && !(after.check.epoch > steps.state.epoch)) {
    steps.add("check", { ...tally({ ...steps.state, check: after.check }), hasFailed: after.check.hasFailed }, { check: after.check });
  }
  if (after.lacksMajority !== (steps.all.at(-1)?.state ?? before).lacksMajority) {
    steps.add("majority", { lacksMajority: after.lacksMajority }, { lacksMajority: after.lacksMajority });
  }
  return steps.all;
}

/** Whether a leader reports an election, other in-sync replicas, or records that have moved. */
function hasProgress(before, after) {
  if (after.leader === null || !hasOffsets(after)) return false;
  const offsets = ({ ends, leader, flushed, watermark }) => [ends[leader], flushed, watermark];
  const known = offsets(before);
  return hasNewRoles(before, after) || offsets(after).some((each, index) => each > known[index])
    || after.isr.some((node) => after.ends[node] > before.ends[node]);
}

function hasNewRoles(before, after) {
  return after.epoch !== before.epoch || after.leader !== before.leader || String(after.isr) !== String(before.isr);
}

/** Return the nodes that no longer lead, or are no longer in sync. */
function deposed(before, after) {
  return before.isr.filter((node) => !after.isr.includes(node) || (node === before.leader && node !== after.leader));
}

/** Whether a report needs a leader, or a majority, that was missing before it and still is. */
export function isLate(before, after) {
  const lacksLeader = before.down.includes(after.leader) && after.down.includes(after.leader);
  const lacksMajority = before.lacksMajority && after.lacksMajority && hasNewRoles(before, after);
  return Boolean(lacksLeader || lacksMajority) && hasProgress(before, after);
}

/** Whether a report and the nodes disagree, so that the next news of the nodes may change the steps. */
export function isInDoubt(before, after) {
  const lacksCause = !after.links.length && without(deposed(before, after), after.down).length > 0;
  return lacksCause || isLate(before, after);
}

/** Return the report that a leader would have sent after its last responses, had it not stopped. */
function provenByResponses(state, { responses = [], down, isr }) {
  const own = responses.filter(({ epoch }) => epoch === state.epoch);
  const endOf = (records, known) => Math.max(known, ...records.map(({ offset }) => offset + 1));
  const flushed = endOf(own, state.flushed);
  // A response does not tell whether the leader has waited for a follower that has failed too.
  const isWhole = without(state.isr, [state.leader]).every((node) => isr.includes(node) && !state.down.includes(node));
  const watermark = endOf(own.filter(({ isEarly }) => isWhole && !isEarly), state.watermark);
  const raised = state.isr.map((node) => [node, Math.max(state.ends[node] ?? 0, node === state.leader ? flushed : watermark)]);
  const isNews = flushed > state.flushed || watermark > state.watermark;
  return { ...state, down, flushed, watermark, ends: isNews ? { ...state.ends, ...Object.fromEntries(raised) } : {} };
}

/** Add the steps of a leader's report. Only the report of a new leader tells which records it has. */
function reportSteps(steps, after) {
  if (after.leader === null || !hasOffsets(after)) return;
  const before = steps.state;
  const told = isLate(before, after) ? new Steps(before) : steps;
  if (after.epoch !== before.epoch || after.leader !== before.leader) electionSteps(told, after);
  leaderSteps(told, after);
  for (const node of after.replicas) followerSteps(told, after, node);
  commitSteps(told, after);
  if (told !== steps && told.all.length) steps.add("late", { node: after.leader, isNew: after.epoch !== before.epoch }, told.state);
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
    this.all.push({ kind, values, state: this.state });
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

/** Add a step for those of `nodes` that have stopped. With `isBusy`, later steps still need the majority. */
function stopSteps(steps, after, nodes, isBusy = false) {
  for (const node of without(after.down, steps.state.down).filter((each) => nodes.includes(each))) {
    const down = [...steps.state.down, node];
    const later = without(after.down, down).length;
    const { total = 0, running: last = 0 } = after.voters ?? {};
    const running = Math.min(last + later, total);
    const voters = { total, running, areEnough: !total || running > total / 2 };
    const values = { node, isLeader: node === steps.state.leader, hasFollowers: after.replicas.length > 1, voters };
    steps.add("stop", values, later || isBusy ? { down } : { down, lacksMajority: after.lacksMajority });
  }
}

function startAndLinkSteps(steps, after, isBusy) {
  const before = steps.state;
  const links = isBusy ? { links: after.links } : { links: after.links, lacksMajority: after.lacksMajority };
  for (const node of without(before.down, after.down)) {
    const isBehind = node !== after.leader && !after.down.includes(after.leader) && before.ends[node] < after.ends[after.leader];
    steps.add("start", { node, isBehind }, { down: without(steps.state.down, [node]) });
  }
  for (const link of without(after.links, before.links)) steps.add("cut", { nodes: link }, links);
  for (const link of without(before.links, after.links)) steps.add("restore", { nodes: link }, links);
}

function electionSteps(steps, { leader, epoch, epochs, ends }) {
  const before = steps.state;
  // Its log may already have new records: they arrive in a step of their own.
  const end = Math.min(epochs.at(-1)[1], ends[leader]);
  const forks = new Map(before.replicas.map((node) => [node, divergence({ ...before, epochs }, node)]));
  // Only an unclean election takes records below the high watermark away.
  const watermark = Math.min(before.watermark, end, ...forks.values());
  const values = {
    node: leader,
    watermark,
    isNew: leader !== before.leader,
    isClean: before.isr.includes(leader) && watermark === before.watermark,
    losesEarly: knownWrites(before).some((each) => each.isEarly && isReplaced(each, { epochs }) && !isReplaced(each, before)),
  };
  steps.add("elect", values, {
    leader, epoch, epochs, watermark, flushed: end, delivered: Math.min(before.delivered, watermark),
    isr: withNode(before.isr, leader), ends: { ...before.ends, [leader]: end }, logs: { ...before.logs, [leader]: epochs },
    confirmed: { ...before.confirmed, [leader]: undefined },
  });
  const { state } = steps;
  const forked = state.replicas.filter((node) => divergence(state, node) < divergence(before, node));
  if (!forked.length) return;
  const to = Math.max(...forked.map((node) => state.ends[node]));
  const nodes = forked.filter((node) => state.ends[node] === to);
  const range = { from: Math.max(...nodes.map((node) => divergence(state, node))), to };
  const wasCommitted = range.from < before.watermark;
  steps.add("abandon", { nodes, ...range, wasCommitted, acks: acksOf(state, range, nodes[0]) }, { abandoned: to });
}

function leaderSteps(steps, { leader, ends, flushed, watermark, isr }) {
  const { down } = steps.state;
  const added = { from: steps.state.ends[leader], to: ends[leader] };
  if (added.to > added.from) {
    steps.add("append", { node: leader, ...added, acks: acksOf(steps.state, added) }, { ends: { ...steps.state.ends, [leader]: added.to } });
  }
  const range = { from: steps.state.flushed, to: Math.min(flushed, added.to) };
  if (range.to <= range.from) return;
  const followers = without(isr, [leader]);
  const silent = watermark < range.to ? followers.filter((node) => down.includes(node)) : [];
  const values = { node: leader, ...range, silent, hasFollowers: followers.length > 0, acks: acksOf(steps.state, range) };
  steps.add("flush", values, { flushed: range.to });
}

function followerSteps(steps, { leader, ends, epochs, start = 0 }, node) {
  const { down } = steps.state;
  const [known, to] = [steps.state.ends[node], ends[node]];
  if (node === leader || to === undefined) return;
  const endAt = (end) => ({
    ends: { ...steps.state.ends, [node]: end },
    logs: { ...steps.state.logs, [node]: epochs },
    confirmed: { ...steps.state.confirmed, [node]: to < end ? to : undefined },
  });
  const kept = Math.min(known ?? to, divergence(steps.state, node));
  if (kept < known) {
    if (down.includes(node)) return; // The truncation waits for its start.
    const range = { from: kept, to: known };
    steps.add("truncate", { node, ...range, leader, acks: acksOf(steps.state, range, node) }, endAt(kept));
  }
  const from = Math.max(kept, start);
  // What a node did just before it stopped would confuse after that.
  if (to <= from || down.includes(node)) {
    steps.change(endAt(Math.max(kept, to)));
    return;
  }
  // The records of an earlier epoch may be its own, which it wrote as the leader after its last report.
  steps.add("replicate", { node, from, to, isFetched: from >= epochs.at(-1)[1] }, endAt(to));
}

function commitSteps(steps, { isr, watermark, start }) {
  const before = steps.state;
  for (const node of without(before.isr, isr)) steps.add("leave", { node }, { isr: without(steps.state.isr, [node]) });
  for (const node of without(isr, before.isr)) {
    steps.add("join", { node }, { isr: withNode(steps.state.isr, node) });
  }
  // A new leader learns the high watermark a little later: meanwhile, it does not fall.
  if (watermark > before.watermark) steps.add("commit", { from: before.watermark, to: watermark, isr }, { watermark });
  // The player may derive its steps again from the step "commit", whose records are not delivered yet.
  const range = { from: before.delivered, to: steps.state.watermark };
  if (range.to > range.from) steps.add("deliver", { ...range, acks: acksOf(before, range) }, { delivered: range.to });
  if (start > before.start) steps.add("delete", { from: before.start, to: start }, { start });
}

/** Whether two states have the same nodes, in the same roles. */
export function hasSameNodes(one, other) {
  const nodes = (state) => JSON.stringify([state.down.toSorted(), state.links, state.lacksMajority, hasOffsets(state)]);
  return !hasNewRoles(one, other) && nodes(one) === nodes(other);
}

/** Whether nothing happens between two states, except that records move towards the consumers. */
export function onlyRecordsMove(before, after) {
  const isQuiet = hasSameNodes(before, after) && before.start === after.start && before.check?.number === after.check?.number;
  const losesRecords = ([node, end]) => end > before.ends[before.leader] || end > after.ends[node];
  return isQuiet && !Object.entries(before.ends).some(losesRecords);
}

/** Return the nodes or links that are not among the others. */
function without(values, others) {
  return values.filter((value) => !others.some((each) => String(each) === String(value)));
}

function withNode(nodes, node) {
  return [...without(nodes, [node]), node].sort((a, b) => a - b);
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
  const present = epochs.at(-1)?.[0] === found.epoch ? [] : [[found.epoch, epochs.length ? found.ends[found.leader] : 0, true]];
  return { records: [], start, ...found, epochs: [...epochs, ...present] };
}

/** Return the step that shows a partition before anything was seen to happen. */
export function firstStep(state) {
  const logs = Object.fromEntries(Object.keys(state.ends).map((node) => [node, state.epochs]));
  return { kind: hasOffsets(state) ? "begin" : "unknown", values: {}, state: { ...state, logs, delivered: state.watermark } };
}
