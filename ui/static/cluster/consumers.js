// The right side of the picture: groups, their members, and the partitions that each member reads.

import { h } from "../dom.js";
import { groupState } from "../groups.js";
import { t } from "../language.js";
import { nameLink, state, wrappable } from "../parts.js";
import { partitionName } from "./wires.js";

/** Of each group, the most members that read, and the most members without a partition. */
const [MAX_READERS, MAX_IDLE] = [12, 3];

/** Draw the answer of /api/picture/groups, which is a `Polled`. */
export function consumers({ value, error }, partitions) {
  // After the reader has chosen other partitions, the answer is still about the previous ones.
  const names = partitions.map(({ topic, index }) => partitionName(topic, index));
  const groups = (value?.groups ?? [])
    .map((each) => ({ ...each, partitions: each.partitions.filter((row) => names.includes(nameOf(row))) }))
    .map((each) => (error || each.is_old ? asOld(each) : each))
    .filter((each) => each.partitions.length);
  const hasOneTopic = partitions.every((each) => each.topic === partitions[0].topic);
  return h("section", { key: "consumers", class: "side consumers" },
    h("h3", null, t("consumers")),
    h("ul", null, [
      groups.map((each) => groupBox(each, hasOneTopic)),
      error ? h("li", { class: "vacant" }, t("cluster.groupsUnknown"))
        : value?.left_out > 0 ? h("li", { class: "vacant" }, h("a", { href: "#/groups" }, t("cluster.moreGroups", value.left_out)))
        : !groups.length && h("li", { class: "vacant" }, t(value ? "cluster.noGroups" : "loading")),
    ]));
}

/** Members change rarely, so the last known ones stay. An old lag would only mislead. */
function asOld(group) {
  return { ...group, is_old: true, partitions: group.partitions.map((row) => ({ ...row, lag: null })) };
}

function nameOf(row) {
  return partitionName(row.topic, row.partition);
}

function groupBox(group, hasOneTopic) {
  const { group_id: id, members, partitions } = group;
  // In the order of their partitions, so that few lines cross.
  const readers = [...new Set(partitions.flatMap((row) => row.member_ids))].slice(0, MAX_READERS)
    .map((memberId) => members.find((each) => each.member_id === memberId));
  const idle = members.filter((each) => !each.assignment.length).slice(0, readers.length ? MAX_IDLE : MAX_READERS);
  const unassigned = partitions.filter((row) => !row.member_ids.length);
  const more = members.length - readers.length - idle.length;
  return h("li", { key: id, class: "consumer-group" },
    h("h4", null, h("small", null, t("cluster.group")), " ", nameLink("groups", id)),
    group.is_old ? state("warning", t("cluster.oldGroup")) : group.state !== "Stable" && groupState(group.state),
    h("ul", { key: "members" },
      [...readers, ...idle].map((each) => memberBox(each, group, hasOneTopic)),
      unassigned.length > 0 && h("li", { key: "", class: "unassigned" },
        members.length > 0 && h("small", null, t("cluster.unassigned")), lags(unassigned, hasOneTopic)),
      more > 0 && h("li", null, h("small", null, t("cluster.moreMembers", more)))));
}

function memberBox(member, group, hasOneTopic) {
  const rows = group.partitions.filter((row) => row.member_ids.includes(member.member_id));
  const isUnique = group.members.filter((each) => each.client_id === member.client_id).length === 1;
  const name = h("b", null, (isUnique && member.client_id) || member.name);
  const key = member.member_id;
  if (rows.length) {
    const more = member.assignment.length - rows.length;
    return h("li", { key, class: "client member", "data-reads": rows.map(nameOf).join(" ") },
      name, lags(rows, hasOneTopic), more > 0 && h("small", null, t("cluster.morePartitions", more)));
  }
  if (group.state !== "Stable") return h("li", { key, class: "client member waiting" }, name, h("small", null, t("cluster.waiting")));
  const assigned = new Set(group.members.flatMap((each) => each.assignment.map(String))).size;
  const isSurplus = group.type !== "share" && assigned > 0 && group.members.length > assigned;
  return h("li", { key, class: "client member idle" },
    h("span", { class: "heading" }, name, " ", h("span", { class: "duty" }, t("cluster.idle"))),
    h("small", null, isSurplus ? t("cluster.surplus", group.members.length, assigned) : t("cluster.noPartition")));
}

function lags(rows, hasOneTopic) {
  return rows.map(({ topic, partition, lag }, index) => [
    !hasOneTopic && topic !== rows[index - 1]?.topic && h("small", { class: "reads" }, wrappable(topic)),
    h("small", { class: "reads" }, t("cluster.partition", partition), " ",
      h("span", { class: lag > 0 ? "lag late" : "lag" }, t("cluster.lag", lag))),
  ]);
}
