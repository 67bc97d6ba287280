// English, for the page Flow. A text "flow.say.…" says what happens, and why. A third part is advice for a reader
// who can press the buttons.

const format = (value) => value.toLocaleString("en");
const count = (value, noun) => `${format(value)} ${noun}${value === 1 ? "" : "s"}`;
const members = (value) => ["One member", "Two members", "Three members"][value - 1];

export default {
  "flow": "Flow",
  "flow.start": "Start",
  "flow.starting": "Starting …",
  "flow.end": "End",
  "flow.producer": "Producer",
  "flow.rate": (rate) => `${count(rate, "record")} a second`,
  "flow.heldBack": (rate) => `held back from ${rate} a second`,
  "flow.rate.less": "Send fewer records",
  "flow.rate.more": "Send more records",
  "flow.burst": (records) => `Burst of ${format(records)}`,
  "flow.group": "Consumer group",
  "flow.work": (ms) => `${ms} ms a record`,
  "flow.work.less": "Less time for each record",
  "flow.work.more": "More time for each record",
  "flow.second": "Second group",
  "flow.secondReads": "Group 2 reads",
  "flow.secondAt": "group 2:",
  "flow.add": "Add a member",
  "flow.stop": "Stop",
  "flow.crash": "Crash",
  "flow.offset": "offset",
  "flow.noMember": "no member",
  "flow.member": (number) => `Member ${number}`,
  "flow.member.working": (pace) => `does ${pace} a second`,
  "flow.member.idle": "idle: no partition",
  "flow.member.joining": "joins …",
  "flow.member.stopping": "leaves …",
  "flow.member.crashed": "crashed",
  "flow.seconds": (seconds) => `${seconds} s`,
  "flow.nodes": "Kill or start a node",
  "flow.key.waiting": "waiting in the log",
  "flow.key.open": "done, not committed",
  "flow.key.committed": "committed offset",
  "flow.key.oldCommit": "last known commit",
  "flow.key.stored": "done, and still stored",

  "flow.total": "waiting",
  "flow.chart": "The backlog in the last minute",
  "flow.ago": (seconds) => `${seconds} s ago`,
  "flow.now": "now",
  "flow.mark.burst": "burst",
  "flow.mark.add": (member) => `+ member ${member}`,
  "flow.mark.stop": "stop",
  "flow.mark.crash": "crash",
  "flow.sent": "Sent",
  "flow.done": "Done",
  "flow.twice": "Done twice",
  "flow.lost": "Lost",

  "flow.say.intro": [
    "What happens when requests come faster than workers can do them?",
    "Here, a request is a record, and a worker is a member of a group.",
    "Follow the highlighted button.",
  ],
  "flow.say.foreign": ["This page needs a cluster of its own.", "Start one with: minikafka cluster --ui"],
  "flow.say.outdated": ["This picture is out of date.", "The page cannot update it, and shows the last known values."],
  "flow.say.stopped": ["The flow has stopped.", ""],
  "flow.say.ending": ["The flow has ended, and its topic and groups are being deleted.", "If you have stopped nodes, this waits until you start them."],
  "flow.say.resumed": ["The producer was held back, and now continues.", "It pauses when this page has not been visible for a minute."],
  "flow.say.joining": ["The first member joins the group.", "A group divides the partitions of a topic among its members."],
  "flow.say.rebalancing": ["The group divides the partitions again.", "This is a rebalance. It follows every change of the members."],
  "flow.say.alone": ["No member is running.", "The log keeps the records until one starts."],
  "flow.say.quiet": ["Nothing arrives, and nothing waits.", "", "Raise the producer’s rate, or send a burst."],
  "flow.say.keepsUp": (run) => [
    `${members(run.members)} ${run.members === 1 ? "keeps" : "keep"} up.`,
    `${run.rate} records arrive each second, and ${run.members === 1 ? "it" : "they"} can do ${run.capacity}.`,
  ],
  "flow.say.burst": ({ each, seconds }) => [
    "A burst came faster than the member can work, so it waits in the log.",
    `One member does only ${each} records a second. It needs ${seconds} s to catch up.`,
  ],
  "flow.say.draining": ({ each, seconds }) => [
    "The records wait in the log until their turn.",
    `One member does ${each} records a second. It needs ${seconds} s to catch up.`,
  ],
  "flow.say.shared": (run) => [
    `${members(run.members)} share the partitions, so the backlog falls faster.`,
    `Each does ${run.each} records a second. The one with the most work needs ${run.seconds} s to catch up.`,
  ],
  "flow.say.overloaded": ({ rate, capacity }) => [
    "Records come faster than the group can do them, so the backlog grows.",
    `${rate} arrive each second, and the group can do only ${capacity}.`,
  ],
  "flow.say.uneven": ({ share, each }) => [
    "One member has two partitions, and falls behind.",
    `It gets ${share} records a second, and can do only ${each}. The other member cannot help it.`,
  ],
  "flow.say.level": ({ each }) => [
    "The backlog stays, because a member has no time to spare.",
    `It gets ${each} new records a second, which is exactly what it can do.`,
  ],
  "flow.say.full": ({ limit }) => [
    `This page holds the producer back at ${format(limit)} waiting records.`,
    "A real producer would go on, and the log would keep growing.",
    "Help the group, or lower the rate.",
  ],
  "flow.say.idle": ({ member }) => [
    `Member ${member} is idle: a partition has only one reader in a group.`,
    "Three partitions keep three members busy. A fourth can only take over when another one fails.",
  ],
  "flow.say.crashed": ({ member, seconds, open }) => [
    `Member ${member} has crashed. Its records wait until the group notices, in ${seconds} s.`,
    open
      ? `It had done ${count(open, "record")} since its last commit. Only a commit saves a member’s progress.`
      : "It had committed all its work, so the next member will repeat nothing.",
  ],
  "flow.say.crashedIdle": ({ member, seconds }) => [
    `Member ${member} has crashed. The group notices in ${seconds} s.`,
    "It had no partition, so it had no work to lose.",
  ],
  "flow.say.repeated": ({ member, twice, hasOthers }) => [
    `Nothing is lost, but ${count(twice, "record")} ${twice === 1 ? "was" : "were"} done twice.`,
    `A commit saves a member’s place in the log. Member ${member} crashed before its next one, so that work was repeated.`
      + (hasOthers ? " The count includes other failures." : ""),
  ],
  "flow.say.recovered": ({ member }) => [
    `The group goes on without member ${member}, and nothing is lost.`,
    "The members continue at the committed offsets.",
  ],
  "flow.say.second": [
    "Reading deletes nothing: a second group reads the same records.",
    "It starts at the oldest one, has offsets of its own, and works at its own pace.",
  ],
  "flow.say.secondDone": [
    "The second group has caught up. Both groups get every record.",
    "Reading deletes nothing, and each group has offsets of its own.",
  ],
  "flow.say.lost": ({ lost }) => [
    `${count(lost, "record")} ${lost === 1 ? "is" : "are"} lost to this group.`,
    "The committed offset has moved past records that no member has done.",
  ],
  "flow.say.blocked": ({ records, obstacle }) => [`The producer waits: ${count(records, "record")} not yet acknowledged.`, obstacle],
  "flow.say.noMajority": [
    "No majority of the nodes is left, so the cluster stops serving.",
    "Members can only finish what they have fetched, and cannot commit.",
    "Start a node, or restore a link.",
  ],
  "flow.say.noCoordinator": [
    "The node that coordinates the group does not respond.",
    "Until a coordinator does, the members cannot commit, and the committed offsets here may be old.",
  ],
};
