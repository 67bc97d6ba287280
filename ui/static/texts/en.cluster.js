// English, for the picture of the cluster.

const format = (value) => value?.toLocaleString("en") ?? "–";
const count = (value, noun) => `${format(value)} ${noun}${value === 1 ? "" : "s"}`;

export default {
  "cluster.picture": "Picture of the cluster",
  "cluster.title": (nodes) => `Cluster of ${count(nodes, "broker")}`,
  "cluster.choice": "Topics in the picture",
  "cluster.allTopics": (topics) => `All ${format(topics)} topics`,
  "cluster.leftOut": (shown, total, page) => (
    `Page ${page} shows ${shown} of ${format(total)} partitions, and leaves out ${format(total - shown)}.`
  ),
  "cluster.outdated": "The picture cannot be updated:",
  "cluster.noReplicas": "This node stores no replica of the chosen topics.",
  "cluster.retention": "Retention deletes whole segments, oldest first. Brokers check it only every few minutes (5 by default).",
  "cluster.noSegments": "This cluster does not report its segments, so the picture ends at the partitions.",
  "cluster.nodeAdded": (id) => `Node ${id} has joined the cluster.`,
  "cluster.configsUnknown": "The node does not respond, so its configs cannot be read.",

  // Replicas
  "cluster.partition": (index) => `Partition ${index}`,
  "cluster.leader": "leader",
  "cluster.follower": "follower",
  "cluster.behind": "out of sync",
  "cluster.offline": "offline",
  "cluster.stalled": "writes wait",
  "cluster.readonly": "reads only",
  "cluster.refusing": "not serving",
  "cluster.cutFrom": (nodes) => `✕ cut from ${nodes.join(", ")}`,
  "cluster.writeWaits": (records) => (records === 1 ? "Your record waits." : `Your ${records} records wait.`),
  "cluster.empty": (next) => (next ? `next: ${format(next)}` : "empty"),
  "cluster.start": (offset) => `readable from offset ${format(offset)}`,
  "cluster.segmentsUnknown": "segments unknown",
  "cluster.moreSegments": (more) => count(more, "more segment"),

  // Producers and consumers
  "cluster.key": "key",
  "cluster.noKey": "no key",
  "cluster.lastOffset": (offset) => `last offset ${format(offset)}`,
  "cluster.others": "Other producers",
  "cluster.othersText": (partitions) => `have written to ${count(partitions, "partition")}`,
  "cluster.noProducers": "New writes appear here.",
  "cluster.group": "Group",
  "cluster.lag": (lag) => `lag ${format(lag)}`,
  "cluster.idle": "idle",
  "cluster.surplus": (members, partitions) => (
    `${format(members)} members, but only ${count(partitions, "partition")}. A partition goes to one member.`
  ),
  "cluster.noPartition": "The group has assigned it no partition.",
  "cluster.waiting": "waits for the rebalance",
  "cluster.unassigned": "Not assigned:",
  "cluster.noGroups": "Groups that read these partitions appear here.",
  "cluster.groupsUnknown": "The groups cannot be read at present.",
  "cluster.oldGroup": "last known state",
  "cluster.moreGroups": (more) => `${count(more, "group")} not shown`,
  "cluster.moreMembers": (more) => `${count(more, "member")} not shown`,
  "cluster.morePartitions": (more) => `${count(more, "partition")} not shown`,

  "cluster.legend": "Legend",
  "legend.leader": "serves writes and reads",
  "legend.follower": "keeps a copy, in sync",
  "legend.behind": "its copy may lack records",
  "legend.offline": "its node does not respond",
  "legend.stalled": "a leader that waits for other nodes",
  "legend.readonly": "a leader with too few replicas in sync",
  "legend.refusing": "the last leader; it takes no requests",
  "legend.compacted": "compaction may have removed records",
  "legend.segment": "segment: a file, with its offsets",
  "legend.active": "active segment: gets new records",
  "legend.own": "a record from this page, by key",
  "legend.offsets": "offsets: positions in a partition",
  "legend.node": "a broker: one server",
  "legend.controller": "chooses the leaders",
  "legend.lag": "records not yet committed as read",

  "change.write": (name, offset, key) => (
    `The record ${key ? `with the key “${key}”` : "without a key"} is in partition ${name}, at offset ${format(offset)}.`
  ),
  "change.roll": (name, offset) => `Partition ${name} has rolled: a new segment begins at offset ${format(offset)}.`,
  "change.delete": (name, offset) => `Partition ${name} has deleted its segments before offset ${format(offset)}.`,
  "change.leader": (name, node) => `Node ${node} is the new leader of partition ${name}.`,
  "change.noLeader": (name) => `Partition ${name} has no leader, so it cannot be written or read.`,
  "change.rebalance": (group, members) => `Group ${group} has rebalanced, and has ${count(members, "member")}.`,

  "try.keys": "Keys choose partitions",
  "try.keys.text":
    "Write the same keys again, and then one of your own. A key's hash chooses its partition, where its records stay in "
    + "order. Here, a segment holds about four records, and retention keeps three segments.",
  "try.flow": "Drain a burst: Flow →",
  "try.writeKeys": (keys) => `Write ${keys.join(", ")}`,
  "try.end": "End, and delete its topic",
};
