// What a state of a partition says about its records; steps.js describes the states.
//
// An offset alone does not identify a record: a new leader uses the offsets of lost records again. The
// leader epoch in which a record was written tells them apart. A log has a list of `epochs`, each as
// [epoch, first offset], or as [epoch, first offset, true] if the page had to estimate that offset.

/** Return the epoch of the record that a log has, or will get, at an offset; undefined before its start. */
function epochAt(epochs, offset) {
  return epochs.findLast(([, first]) => first <= offset)?.[0];
}

/** Return the offset from which a replica has records that the leader lacks; Infinity unless the epochs prove that. */
export function divergence({ epochs = [], logs = {}, ends }, node) {
  const own = logs[node] ?? epochs;
  const both = [...own, ...epochs];
  if (both.some(([, , isEstimated]) => isEstimated)) return Infinity;
  return Math.min(...both.map(([, first]) => first).filter((offset) => {
    const [one, other] = [epochAt(own, offset), epochAt(epochs, offset)];
    return offset < ends[node] && one !== other && one !== undefined && other !== undefined;
  }));
}

/** Whether a later leader has given the offset of an acknowledged record to another one, or will do so. */
export function isReplaced({ offset, epoch }, { epochs }) {
  return epochAt(epochs, offset) > epoch;
}

/** Return the writes whose `acks` are known: those of this page, and those that the server has made for any page. */
export function knownWrites({ records = [], writes = [] }) {
  return [...records, ...writes.map((each) => ({ ...each, isEarly: each.is_early }))];
}

/** Return those of `records` that a node has between two offsets; by default, the leader. */
export function storedOn(state, records, { from, to }, node = null) {
  const { epochs, logs } = state;
  return records.filter(({ offset, epoch }) => (
    offset >= from && offset < to && epoch <= state.epoch
    // After a retry, a leader acknowledges a record that an earlier one has written.
    && epochAt(logs[node] ?? epochs, offset) === Math.min(epoch, epochAt(epochs, offset))
  ));
}

/** Return 1 if one of these records was acknowledged with acks=1, "all" if all were with acks=all, and else null. */
export function acksOf(state, range, node = null) {
  const found = storedOn(state, knownWrites(state), range, node);
  if (found.some(({ isEarly }) => isEarly)) return 1;
  return new Set(found.map(({ offset }) => offset)).size === range.to - range.from ? "all" : null;
}

/** Whether the producer has the response in this state. The page gets it before the picture shows it. */
function isAcknowledged({ offset, epoch, isEarly }, state) {
  return epoch < state.epoch || (epoch === state.epoch && offset < (isEarly ? state.flushed : state.delivered));
}

/** Count the records of this page. `found` and `lost` are results of the last check; `checked` includes deleted ones. */
export function tally(state) {
  const { records = [], check = { fates: [] }, start, epoch, leader, down } = state;
  // That a previous leader had a record proves nothing.
  const isValid = check.epoch === epoch && !down.includes(leader);
  const counts = { acknowledged: 0, waiting: 0, failed: 0, deleted: 0, lost: 0, found: 0, checked: 0 };
  for (const [index, record] of records.entries()) {
    if (!isAcknowledged(record, state)) {
      counts[record.hasFailed ? "failed" : "waiting"] += 1;
      continue;
    }
    const fate = check.fates[index];
    counts.acknowledged += 1;
    if (fate && isValid) counts.checked += 1;
    if (fate === "lost") counts.lost += 1;
    else if (fate === "deleted" || record.offset < start) counts.deleted += 1;
    else if (fate && isValid) counts.found += 1;
  }
  return counts;
}
