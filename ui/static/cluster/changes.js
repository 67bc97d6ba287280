// What has happened between two answers of the server. A change is the name of a text and its values.

import { partitionName } from "./wires.js";

/** Return the new leaders, and the segments that were rolled or deleted. */
export function partitionChanges(before, after) {
  return after.flatMap((now) => {
    const old = before.find((each) => each.topic === now.topic && each.topic_id === now.topic_id && each.index === now.index);
    if (!old) return [];
    const name = partitionName(now.topic, now.index);
    if (old.leader !== now.leader) return [[now.leader === null ? "change.noLeader" : "change.leader", name, now.leader]];
    const [was, is] = [old, now].map((each) => each.replicas.find(({ node }) => node === each.leader)?.log?.segments);
    if (!was || !is) return [];
    return [
      is.at(-1).from > was.at(-1).from && ["change.roll", name, is.at(-1).from],
      is[0].from > was[0].from && ["change.delete", name, is[0].from],
    ].filter(Boolean);
  });
}

/** Return the rebalances that have ended. */
export function groupChanges(before, after) {
  const assignment = ({ state, members }) => JSON.stringify([state, members.map((each) => [each.member_id, each.assignment])]);
  return after.filter((now) => {
    const old = before.find((each) => each.group_id === now.group_id);
    return old && now.state === "Stable" && assignment(old) !== assignment(now);
  }).map((now) => ["change.rebalance", now.group_id, now.members.length]);
}
