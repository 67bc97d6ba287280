// Divides the movements of a partition into steps that a reader can follow.
//
//   append     records arrive at the leader
//   flush      the leader writes them to its disk
//   replicate  a follower has fetched them, and has them on its disk
//   commit     all in-sync replicas have them: the high watermark rises
//   deliver    the producer gets its response, and consumers can read the records
//   abandon    a new leader does not have the last records of the failed one
//   stop, start, cut, restore, elect, leave, join, truncate, leaderless    what happens to nodes and links
//
// A state is one moment of a partition:
//
//   leader         node id of the leader, or null
//   epoch          leader epoch
//   replicas, isr  node ids
//   down           ids of the nodes that do not run
//   links          pairs of node ids that cannot reach each other
//   ends           the end of each replica's log by node id: the offset of the next record; it is
//                  empty until a new leader reports
//   flushed        the end of the records on the leader's disk
//   watermark      the high watermark
//   delivered      the offset up to which producers have their responses
//   abandoned      the end of the records that only a failed leader had
//   time           in ms since 1970

/**
 * Return the steps that lead from one state to the next, each as { kind, values, state }. Their
 * order is the only one that the rules of replication allow, even if both states are far apart.
 */
export function stepsBetween(before, after) {
  const steps = [];
  let state = { ...before, replicas: after.replicas, time: after.time };
  const add = (kind, values, changes) => {
    state = { ...state, ...changes };
    steps.push({ kind, values, state });
  };
  const { leader } = after;
  nodeSteps(before, after, add, () => state);
  if (leader === null) return steps;

  const end = after.ends[leader] ?? state.ends[leader];
  const flushed = Math.min(after.flushed, end);
  const owners = after.replicas.filter((node) => node !== leader && state.ends[node] > end);
  const abandoned = Math.max(...owners.map((node) => state.ends[node]));
  if (after.ends[leader] !== undefined && owners.length && state.abandoned !== abandoned) {
    add("abandon", { nodes: owners, from: end, to: abandoned }, { abandoned });
  }
  const previousEnd = state.ends[leader] ?? end;
  if (end > previousEnd) {
    add("append", { node: leader, from: previousEnd, to: end }, {
      ends: { ...state.ends, [leader]: end },
    });
  }
  if (flushed > state.flushed) {
    const silent = after.isr.filter((node) => node !== leader && after.down.includes(node));
    add("flush", { node: leader, from: state.flushed, to: flushed, silent }, { flushed });
  }
  for (const node of after.replicas) {
    const [from, to] = [state.ends[node], after.ends[node]];
    if (node === leader || to === undefined || to === from) continue;
    const changes = { ends: { ...state.ends, [node]: to } };
    // What a node did just before it stopped would confuse after that.
    const isStep = from !== undefined && !after.down.includes(node);
    const range = { from: Math.min(from, to), to: Math.max(from, to) };
    if (isStep) add(to > from ? "replicate" : "truncate", { node, ...range, leader }, changes);
    else state = { ...state, ...changes };
  }
  for (const node of before.isr.filter((each) => !after.isr.includes(each))) {
    add("leave", { node }, { isr: state.isr.filter((each) => each !== node) });
  }
  for (const node of after.isr.filter((each) => !before.isr.includes(each))) {
    add("join", { node }, { isr: [...state.isr, node].sort((a, b) => a - b) });
  }
  // A new leader learns the high watermark a little later: meanwhile, it does not fall.
  if (after.watermark > state.watermark) {
    const values = { from: state.watermark, to: after.watermark, isr: after.isr };
    add("commit", values, { watermark: after.watermark });
    add("deliver", values, { delivered: after.watermark });
  }
  return steps;
}

function nodeSteps(before, after, add, current) {
  for (const node of after.down.filter((each) => !before.down.includes(each))) {
    add("stop", { node, isLeader: node === before.leader }, { down: [...current().down, node] });
  }
  const leaderEnd = after.down.includes(after.leader) ? 0 : after.ends[after.leader] ?? 0;
  for (const node of before.down.filter((each) => !after.down.includes(each))) {
    const hasMissed = (current().ends[node] ?? 0) < leaderEnd;
    add("start", { node, hasMissed }, { down: current().down.filter((each) => each !== node) });
  }
  for (const link of without(after.links, before.links)) add("cut", { nodes: link }, { links: after.links });
  for (const link of without(before.links, after.links)) add("restore", { nodes: link }, { links: after.links });
  if (after.leader === before.leader && after.epoch === before.epoch) return;
  const { leader, epoch, flushed } = after;
  if (leader === null) {
    add("leaderless", { node: before.leader }, { leader, epoch });
    return;
  }
  // Its log may already have new records: they arrive in a step of their own.
  const end = Math.min(after.ends[leader] ?? Infinity, Math.max(current().ends[leader] ?? 0, before.watermark));
  add("elect", { node: leader, previous: before.leader, watermark: before.watermark }, {
    leader, epoch, ends: { ...current().ends, [leader]: end }, flushed: Math.min(flushed, end),
  });
}

/** Whether nothing happens between two states, except that records move towards the consumers. */
export function onlyRecordsMove(before, after) {
  const nodes = ({ leader, epoch, isr, down, links }) => JSON.stringify([leader, epoch, isr, down, links]);
  const losesRecords = ([node, end]) => end > before.ends[before.leader] || end > after.ends[node];
  return nodes(before) === nodes(after) && !Object.entries(before.ends).some(losesRecords);
}

/** Return the links that are not among the others. */
function without(links, others) {
  return links.filter((link) => !others.some((each) => String(each) === String(link)));
}

/** Whether a leader has reported its offsets. */
export function hasOffsets({ ends }) {
  return Object.keys(ends).length > 0;
}

/** Return the state of a partition before anything was seen to happen. */
export function firstState(state) {
  return { ...state, delivered: state.watermark };
}
