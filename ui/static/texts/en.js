// English. A text with values is a function.

const format = (value) => value.toLocaleString("en");
const count = (value, noun) => `${format(value)} ${noun}${value === 1 ? "" : "s"}`;

/** "1, 2 and 3" */
const list = (items, word = "and") => (
  items.length < 2 ? items.join("") : `${items.slice(0, -1).join(", ")} ${word} ${items.at(-1)}`
);
const nodes = (ids, word) => `${ids.length === 1 ? "node" : "nodes"} ${list(ids, word)}`;

/** Name the records from one offset up to another. Their number is unknown: compaction leaves gaps. */
const records = ({ from, to }) => (to - from === 1 ? `record ${from}` : `records ${from} to ${to - 1}`);
const atMost = (text, isBound = true) => (isBound ? `at most ${text}` : text);
/** The number of jobs is null if the user may not see the group. */
const jobsOf = (kind, jobs, isBound = false) => {
  const noun = kind === "dead" ? "dead letter" : `${kind} job`;
  return jobs === null ? `the ${noun}s` : atMost(count(jobs, noun), isBound);
};
const capital = (text) => text[0].toUpperCase() + text.slice(1);
const isOne = ({ from, to }) => to - from === 1;

export default {
  // The frame
  sections: "Sections",
  skip: "Skip to the content",
  overview: "Overview",
  live: "Replication",
  topics: "Topics",
  groups: "Groups",
  events: "Events",
  light: "Light",
  dark: "Dark",
  loading: "Loading …",

  // Errors by their code, where the server's sentence is too technical. ko.sentences.js has further codes.
  errorDetails: "Details",
  "error.NO_SERVER": (isChange) => (
    isChange
      ? "The web UI has not answered, so the change may or may not have been made. Check that before you repeat it."
      : "The web UI does not answer. If it has stopped, start the command again, and open the address that it prints."
  ),
  "error.NO_RESPONSE": (isChange) => (
    `The cluster does not respond. Check that its nodes are running.${isChange ? " The change may or may not have been made." : ""}`
  ),
  "error.MESSAGE_TOO_LARGE": "The record is too large. Shorten it: the page writes up to 1 MB, and the topic's config max.message.bytes may allow less.",
  "error.NO_TOKEN": "This page is read-only, because its address had no token. To make changes, open the whole URL that the command has printed.",
  "error.OLD_TOKEN": "This page is read-only, because each start of the web UI has a new token. To make changes, open the URL that the command has printed last.",
  "error.READ_ONLY": "This page is read-only for everyone. To make changes, start a web UI of your own with “minikafka ui”.",

  // What is wrong with a field
  needsText: "Fill in this field.",
  needsNumber: (min, max) => `Enter a whole number${max ? ` from ${min} to ${max}` : `, ${min} or more`}.`,
  needsTime: "Enter a date and a time, in 1970 or later.",
  needsBase64: "This is not Base64. For example, the bytes ff 00 are /wA=",
  needsHeader: (line) => `The line “${line}” does not have the form name=value.`,

  // Parts of all views
  search: "Search",
  previous: "Previous",
  next: "Next",
  pages: "Pages",
  sortBy: "Sort by",
  range: (first, last, total) => `${first}–${last} of ${total}`,
  nothingFound: "Nothing matches the search.",
  nothingYet: "Nothing here yet.",
  cancel: "Cancel",
  close: "Close",
  continue: "Continue",
  create: "Create",
  change: "Change",
  delete: "Delete",
  name: "Name",
  value: "Value",
  errorHeading: "Error",
  source: "Source",
  state: "State",
  size: "Size",
  date: "Date",
  time: "Time",

  // Nodes
  nodes: "Nodes",
  node: (id) => `Node ${id}`,
  address: "Address",
  leads: "Leads partitions",
  replicas: "Replicas",
  ofInternalTopics: (partitions) => `${format(partitions)} in internal topics`,
  controller: "Controller",
  controllerMeaning: "It manages the cluster, and decides which node leads which partition.",
  "state.running": "running",
  "state.paused": "frozen",
  "state.unavailable": "unavailable",
  kill: "Kill",
  pause: "Freeze",
  resume: "Continue",
  start: "Start",
  nodeIs: (id, state) => `node ${id} is ${state}`,
  missingVote: (id) =>
    `node ${id} has no vote in controller elections, because its data directory is new; it can vote once it has caught up`,
  noController:
    "no controller at present: until a majority of the voters elects one, topics cannot change and partitions get no new leader",
  noMajorityLeft: "no majority is left: there is no controller, and the partitions cannot be written or read until more than half of the voters run and reach each other",
  lacksMajority: "No majority of the nodes is left. Without one, a leader stops serving within seconds, and no other can be elected.",
  "wait.majority": "No majority of the nodes is left. Writes wait until more than half of them run and reach each other.",
  "wait.nodes": (ids) => (
    `${capital(nodes(ids))} ${ids.length === 1 ? "does" : "do"} not respond. A write needs a leader, and enough replicas in sync.`
  ),
  "wait.link": (from, to) => `Nodes ${from} and ${to} cannot reach each other. A write needs a leader, and enough replicas in sync.`,
  "wait.replicas": "A write is acknowledged when the leader and all replicas in sync have stored it.",
  internalProblems: (problems) => `${count(problems, "warning")} about internal topics`,
  linkIsCut: (from, to) => `nodes ${from} and ${to} cannot reach each other`,
  addNode: "Add a node",
  links: "Cut the link between two nodes: both keep running, but cannot reach each other.",
  cutLink: (from, to) => `Cut ${from} – ${to}`,
  restoreLink: (from, to) => `Restore ${from} – ${to}`,
  cut: (size) => `Only the beginning is shown. The full size is ${size}.`,
  recordIsCut: "truncated",
  moreHeaders: (more) => `${count(more, "more header")} not shown`,
  clusterLine: (address, id) => `Connected to ${address} · cluster id ${id}`,
  liveInvitation: "See how records survive",
  liveInvitationText: (canKill) => (
    "Follow a record from the producer to all replicas, step by step."
    + (canKill ? " Then stop the leader, and watch another node take over." : "")
  ),
  singleInvitation: "See how a record is stored",
  singleInvitationText: "Follow a record from the producer to the disk, and on to the consumers, step by step.",
  liveOpen: "Watch the replication",

  // Configs
  configs: "Configs",
  changeConfig: (name) => `Change ${name}`,
  configChanged: (name) => `Changed ${name}.`,
  configRestored: (name) => `Restored the default of ${name}.`,
  emptyIsDefault: "Leave it empty to restore the default.",
  configsDenied: "This user may not see the configs: that needs the permission describe-configs.",
  noDocumentation: "The broker sends no description.",

  // Topics
  topic: "Topic",
  createTopic: "Create topic",
  partition: "Partition",
  partitions: "Partitions",
  records: "Records",
  leader: "leader",
  leaderTitle: "Leader",
  noLeader: "no leader",
  inSync: "in sync",
  notInSync: "not in sync",
  cutOff: "link is cut",
  stopped: "no response",
  underReplicated: (partitions) => `${count(partitions, "partition")} not in sync`,
  replicasHint: "Copies of each partition, on different nodes.",
  internalTopics: "Show internal topics",
  offset: "Offset",
  offsets: "Offsets",
  segments: "Segments",
  watch: "Replication",
  deleteQuestion: (name) => `Delete the topic ${name} with all its records? This cannot be undone.`,
  deletesDelayed: (name) => `Its delayed records are deleted too, with the topic ${name}.`,
  deletesOffsets: (groups) => (
    `These groups lose their offsets in it: ${groups}. A group that has no members and no other offsets then expires.`
  ),
  topicCreated: (name, partitions) => `Created the topic ${name} with ${count(partitions, "partition")}.`,
  topicDeleted: (name) => `Deleted the topic ${name}.`,
  emptyTopic: "Empty topic",
  emptyQuestion: (name) => `Delete the records of ${name}? The topic keeps its configs, and its offsets continue.`,
  recordsOfTopic: (records, name) => `${count(records, "record")} of the topic ${name}`,
  laterRecordsStay: "Records that arrive from now on stay. The deletion cannot be undone.",
  topicIsEmpty: (name) => `The topic ${name} has no records.`,
  topicEmptied: (name, records) => `Deleted ${count(records, "record")} of the topic ${name}.`,

  // Records
  writeRecord: "Write a record",
  writeRecordTo: (topic) => `Write a record to ${topic}`,
  write: "Write",
  key: "Key",
  keyHint: "Records with the same key go to the same partition.",
  keyFormat: "Format of the key",
  valueFormat: "Format of the value",
  "format.text": "Text",
  "format.base64": "Binary, as Base64",
  "format.null": "Null: deletes the key in a compacted topic",
  recordWritten: (partition, offset) => `Wrote the record to partition ${partition}, at offset ${format(offset)}.`,
  headers: "Headers",
  headersHint: "One header on each line, as name=value.",
  from: "Show",
  newest: "Newest",
  beginning: "Oldest",
  tail: "New ones as they arrive",
  all: "All",
  first: "0",
  contains: "Contains",
  older: "Older",
  newer: "Newer",
  searched: (searched, total) => `${format(searched)} of ${count(total, "record")} searched`,
  stopSearch: "Stop",
  continueSearch: "Continue the search",
  noMatches: "None of these records contains the text.",
  partitionsNotRead: (indexes) => (
    `Records are missing: no leader responds for ${indexes.length === 1 ? "partition" : "partitions"} ${list(indexes)}.`
  ),
  noRecords: "No records here.",
  waiting: "Waiting for new records …",
  tailing: "New records appear at the top. An open transaction holds them back, and aborted ones are left out.",
  refresh: "Refresh",
  topicHasChanged: "The topic has changed since this list was read.",
  "transaction.aborted": "aborted",
  "transaction.open": "held back",
  "transactionMeaning.aborted": "Its transaction was aborted. Consumers with read_committed skip this record.",
  "transactionMeaning.open": "This record is in or behind an open transaction. Consumers with read_committed wait until that ends.",
  skipped: (skipped) => (
    `Too fast to show everything: ${count(skipped, "record")} left out. To see them all, choose another option under “Show”.`
  ),
  noCopy: "no value",
  tombstone: "no value: deletes the key",

  // Dead letters
  resend: "Resend",
  resendTo: (topic) => `Resend to ${topic}`,
  resendAll: "Resend dead letters",
  errorContains: "Error contains",
  errorHint: "Leave it empty for all dead letters of this topic, also those on other pages.",
  resendQuestion: (letters, topics) => (
    `Resend ${count(letters, "dead letter")}? Every group of ${topics} reads ${letters === 1 ? "it" : "them"} again.`
  ),
  wasResent: "resent",
  wasCancelled: "cancelled",
  resendResult: (resent) => `${count(resent, "dead letter")} resent.`,
  nothingResent: "No dead letter can be resent.",
  "skipped.already_resent": (letters) => `Skipped ${format(letters)} that had already been resent.`,
  "skipped.cancelled": (jobs) => `Skipped ${count(jobs, "cancelled job")}.`,
  "skipped.without_original": (letters) => `Skipped ${count(letters, "letter")} without a copy, whose original record cannot be read any more.`,

  // Queues
  queues: "Queues",
  queuesLead: "Task queues, and the consumer groups of other topics. “Waiting” includes the jobs that are running.",
  taskQueue: "Task queue",
  queueGroup: "Group",
  "jobs.waiting": "Waiting",
  "jobs.waiting or finished": "Waiting or finished",
  "jobs.delayed": "Delayed",
  "jobs.dead": "Dead",
  oldestJob: "Longest wait",
  workers: "Workers",
  nextDue: "Next due",
  deadLetterTopics: "Dead letter topics",
  "jobsTitle.waiting": "Waiting jobs",
  "jobsTitle.delayed": "Delayed jobs",
  waitingJobsLead: "A sample of the jobs that are due or running: the oldest one in each partition.",
  delayedJobsLead: (shown, all, allText) => (
    `Jobs that are planned for later, or are waiting for a retry.${all > shown ? ` Showing ${format(shown)} of ${allText}.` : ""}`
  ),
  "timeTitle.since": "Waiting since",
  "timeTitle.due": "Due",
  "timeTitle.ended": "Ended",
  "timeOf.since": (time) => `since ${time}`,
  "timeOf.due": (time) => `due ${time}`,
  "timeOf.ended": (time) => `ended ${time}`,
  failedAt: "Failed at",
  task: "Task",
  arguments: "Arguments",
  "span.seconds": (value) => `${value} s`,
  "span.minutes": (value) => `${value} min`,
  "span.hours": (value) => `${value} h`,
  "span.days": (value) => `${value} d`,
  "jobs.retrying": "Retrying",
  "jobs.parked": "Parked",
  "jobs.cancelled": "Cancelled",
  "jobs.done": "Done",
  "jobs.gone": "Finished or deleted",
  "jobsTitle.dead": "Dead jobs",
  deadJobsLead: (shown) => (
    "Jobs that have failed for good, also called dead letters. They run again only if you retry them."
    + (shown ? ` These are the first ${format(shown)}; search to see others.` : "")
  ),
  jobAction: "Action",
  jobDuration: "Duration",
  "job.retry": "Retry job",
  "job.cancel": "Cancel job",
  keepJob: "Back",
  cancelQuestion: (task, id) => `Cancel job ${id} of task ${task}? This cannot be undone. If the job is already running, it is not interrupted.`,
  jobCancelled: (task, id) => `Cancelled job ${id} of task ${task}.`,
  cancelMayBeLate: (task, id) => `The cancellation of job ${id} of task ${task} may have come too late: the job may have finished already.`,
  jobIsDue: (task, id) => `Job ${id} of task ${task} is due now.`,
  retriesAreDue: (jobs) => `${format(jobs)} ${jobs === 1 ? "retry is" : "retries are"} due now.`,
  noRetries: "No job is waiting for a retry.",
  waitsForWorker: "No job runs until you start a worker.",
  waitsForResume: "No job runs until the queue is resumed.",
  pauseResult: "Paused the queue.",
  resumeResult: "Resumed the queue.",
  pauseQueue: "Pause queue",
  resumeQueue: "Resume queue",
  pauseQuestion: (name) => `Pause queue ${name}? Running jobs finish, and all others wait.`,
  pauseLength: "Length of the pause",
  untilResumed: "Until it is resumed",
  queuePaused: "Paused",
  queueIsIncompleteCopy: (name) => `queue ${name} is an incomplete copy: if you resume it, some jobs may run twice`,
  queueIsPaused: (name, until) => `queue ${name} is paused until ${until ?? "it is resumed"}`,
  queueHasOutage: (name, workers) => `a task has paused ${count(workers, "worker")} of queue ${name}`,
  findJobs: "Find jobs",
  jobSearchText: "Argument, error or id",
  jobId: "Id",
  nextAttempt: "Next attempt",
  jobAttempts: "Attempts",
  lastError: "Last error",
  traceback: "Traceback",
  retryNow: "Run retries now",
  schedules: "Schedules",
  timing: "Timing",
  lastTick: "Last enqueued",
  nextTick: "Next due",
  scheduleIsOff: "switched off",
  noJobFound:
    "No job matches. Finished jobs are kept only if the queue has the option keep_done. Jobs that are still in an outbox, "
    + "a table in your database, cannot be found here.",
  waitingMayRun: "A job that is listed as waiting may already be running, or may have just finished.",
  waitingMayBeFinished:
    "The cluster has not told which jobs of a partition are finished. To ask that, the web UI's user needs the permission cluster-action.",
  moreJobs: (shown) => `These are the first ${count(shown, "job")}. Narrow the search to see others.`,
  tickNotSent: "overdue: no worker has enqueued it",
  queueHasFailingJobs: (name, jobs, task) => `queue ${name} has ${count(jobs, "failing job")} of task ${task}`,
  queueNeedsWorker: (name) => `queue ${name} has jobs to run, but no worker`,
  groupHasNoMember: (name) => `group ${name} has unread records, but no members`,
  queueHasDeadLetters: (name, letters, isBound) => `queue ${name} has ${jobsOf("dead", letters, isBound)} from the last 24 hours`,
  queueHasParkedJobs: (name, jobs, isBound) => (
    `queue ${name} has ${jobsOf("parked", jobs, isBound)}, which workers could not put into the queue when due; the workers' logs say why`
  ),
  moreQueueWarnings: (more) => `${count(more, "more warning")} about queues`,
  queuesUnknown: "cannot read the state of the queues",
  "purge.waiting": "Purge waiting jobs",
  "purge.delayed": "Purge delayed jobs",
  "purge.dead": "Purge dead letters",
  purgeQuestion: (kind, jobs, isBound) => `Delete ${jobsOf(kind, jobs, isBound)}?`,
  purgeRetries: (jobs, mayBeMore) => (
    `${mayBeMore ? "At least " : ""}${format(jobs)} of them ${jobs === 1 ? "has failed, and waits" : "have failed, and wait"} for a retry.`
  ),
  atMost,
  upperBounds: "A figure with “at most” may include finished or cancelled jobs, and transaction markers: not all records could be checked.",
  purgeScope: "This deletes all earlier records of their partitions too, also finished ones. In total:",
  purgeResult: (kind, jobs, isBound) => `Purged ${jobsOf(kind, jobs, isBound)}.`,
  "purgeMissed.waiting": (jobs) => `Workers took ${count(jobs, "job")} in the meantime.`,
  "purgeMissed.delayed": (jobs) => `Workers moved ${count(jobs, "job")} on in the meantime: purge again.`,
  "purgeMissed.dead": (letters) => `${count(letters, "dead letter")} left the queue in the meantime, as by a resend.`,
  purgeCountsFetched: "The count includes the jobs that workers had already fetched; those still run.",
  purgeNeedsPause: "To keep workers from starting jobs during a purge, pause the queue first.",
  behindTransaction: (records) => (
    `“Waiting” includes ${count(records, "record")} in or behind an open transaction. The lists and the search leave such records out until it ends.`
  ),
  nothingToPurge: "The queue has no such jobs any more.",
  purgeOtherGroups: (groups) => `Other groups use these topics, and lose the records too: ${groups}.`,
  purgeSparesFetched: "Workers may already have fetched thousands of these jobs. They still run those, unless you restart them.",
  purgeEndangersLetters: "Afterwards, you cannot resend dead letters that were stored without a copy of their record.",

  // Groups
  internalGroups: "Show the internal groups for delayed jobs",
  topicGroupsLead: "The groups that have offsets in this topic, with their lag in this topic.",
  groupsLead: "Consumers with the same group id split the records of their topics among themselves.",
  type: "Type",
  "type.classic": "classic",
  "type.consumer": "consumer",
  "type.share": "share",
  "typeMeaning.classic": "Each partition is read by one member. One of the members assigns the partitions, in a rebalance of the whole group.",
  "typeMeaning.consumer": "Each partition is read by one member. The coordinator moves partitions one by one, and the others do not pause.",
  "typeMeaning.share": "Several members take records from the same partition, and acknowledge each one.",
  groupEpoch: "Group epoch",
  assignmentEpoch: "Assignment epoch",
  memberEpoch: (epoch) => `epoch ${format(epoch)}`,
  memberIsBehind: "has not confirmed its new assignment yet",
  classicMember: "classic protocol",
  pattern: (pattern) => `subscribes to ${pattern}`,
  givesUp: (partition) => `gives up ${partition}`,
  willGet: (partition) => `will get ${partition}`,
  startOffset: "Start offset",
  inFlight: "In flight",
  window: "Window",
  windows: "Records in flight",
  windowsLead:
    "The broker locks a record for one member at a time. The window begins at the oldest unfinished record, and limits "
    + "how far the other members get ahead of it.",
  windowIsFull: (offset) => `The window is full: new records wait until record ${format(offset)} is finished.`,
  "run.committed": "committed",
  "run.uncommitted": "not committed",
  "run.finished": "finished",
  "run.open": (lag) => (lag === null ? "not all finished" : `${format(lag)} unfinished`),
  "run.acquired": (member, delivery) => `locked by ${member}${delivery > 1 ? `, delivery ${delivery}` : ""}`,
  "run.back": (deliveries) => `available again after delivery ${deliveries}`,
  "run.acknowledged": "accepted",
  "run.archiving": "becoming a dead letter",
  "run.archived": "given up or skipped",
  "run.more": "rest of the window",
  "run.new": "not delivered yet",
  readers: "Groups that read this partition now",
  readBy: (members, names) => (members > 1 ? `${format(members)} members: ${names}` : `Member: ${names}`),
  noReader: "No member reads it at present.",
  groupConfigsLead: "The configs of a group stay when it is deleted.",
  classicConfigsLead: "A classic group takes its timeouts from its members. These configs apply with group.protocol=consumer.",
  deleteGroupQuestion: (group) => `Delete the group ${group} with its offsets? This cannot be undone.`,
  groupHasOffsetsIn: (topics) => `It has offsets in: ${topics}.`,
  groupDeleted: (group) => `Deleted the group ${group}.`,
  deletedUnread: (records) => `${format(records)} deleted unread`,
  withoutCommit: (records) => `${count(records, "record")} without a commit`,
  noCommit: "no commit",
  member: "Member",
  members: "Members",
  noMembers: "No consumer of this group is running.",
  noPartitions: "no partitions",
  committed: "Committed",
  end: "End",
  lag: "Lag",
  lagOfGroup: "Lag (records)",
  recordCount: (records) => count(records, "record"),
  assignor: "Assignment strategy",
  coordinator: "Coordinator",
  "group.stable": "stable",
  "group.empty": "no members",
  "group.dead": "deleted",
  "group.preparingrebalance": "rebalancing",
  "group.completingrebalance": "rebalancing",
  "group.assigning": "assigning",
  "group.reconciling": "moving partitions",
  resetOffsets: "Reset offsets",
  resetQuestion: (group) => `Change the committed offsets of ${group}?`,
  resetShareQuestion: (group) => `Change the start offsets of ${group}? It also forgets its acknowledgements and delivery counts.`,
  newPosition: "Continue to read at",
  resetTimeHint: "In your time zone. The group continues with the first record from this time on.",
  resetScope: (partitions, topics) => `This changes ${count(partitions, "partition")} of: ${topics}.`,
  offsetBefore: "Now",
  offsetAfter: "New",
  offsetsReset: (partitions) => `Reset the offsets of ${count(partitions, "partition")}.`,

  // Events
  eventsLead: "What the nodes have decided, and why. The newest event is at the top. A broker is a node that stores records.",
  pauseView: "Pause",
  goOn: "Continue",
  chapter: (number) => `tutorial, chapter ${number}`,
  olderEvents: "Older events",
  moreEvents: (number) => `${number} more of this kind`,
  noEvents: "This cluster does not report events, or the connection is lost.",

  // The live picture
  liveLead:
    "A topic is divided into partitions. A partition is a list of records, and several nodes can have a copy of it, called a "
    + "replica. Producers write to one of them, the leader. The others, the followers, fetch from it; those that keep up are "
    + "in sync. A box is a record, and its number is the offset. Its border is dashed until the record is on the disk.",
  noTopics: "There is no topic yet.",
  createExample: "Create an example",
  producers: "Producers",
  producersRole: "write records",
  consumers: "Consumers",
  consumersRole: "can read",
  watermark: (offset) => `high watermark ${offset}`,
  watermarkMeaning: (offset) => `high watermark ${offset}: all in-sync replicas have the records before it`,
  history: "Previous steps",
  delayed: (seconds) => `${seconds} s behind the cluster`,
  playback: "Playback",
  play: "Play",
  isPaused: "The picture is paused",
  earlier: (start) => `… earlier records, from offset ${format(start)}`,
  deletedBefore: (start) => `the records before ${format(start)} are deleted`,
  hasRecords: (end) => `its last known record is ${format(end - 1)}`,
  unknownRecords: "its records are unknown",
  stepBack: "Step back",
  stepForward: "Step forward",
  speed: "Speed",
  "speed.slow": "Slow motion",
  "speed.normal": "Normal",
  "speed.fast": "Fast",
  writeSteadily: "Keep writing",
  stopWriting: "Stop writing",
  sampled: "too many changes to show each: some steps are combined",
  notDetailed: "This cluster reports only the high watermark. The picture infers the other steps from the rules of replication.",
  pictureSummary: (leader, isr, watermark) => (
    `${leader === null ? "No leader" : `Leader: node ${leader}`}. In sync: ${nodes(isr)}. High watermark: ${watermark}.`
  ),

  "step.begin": ({ canWrite }) => (
    `This is the partition now. ${canWrite ? "Write a record to see what happens to it." : "It shows each new record."}`
  ),
  "step.unknown": () => "No leader responds, so the page cannot tell which records the replicas have.",
  "step.send": ({ count: sent }) => `The page, as a producer, sends ${sent === 1 ? "a record" : count(sent, "record")}.`,
  "step.respond": ({ offset }) => `The producer gets its response: record ${offset} is acknowledged.`,
  "step.fail": () => "The producer gives up without an acknowledgement. It cannot know whether its record is stored.",
  "step.check": ({ hasFailed, acknowledged, checked, lost }) => (
    hasFailed
      ? "The page cannot read the partition, so it cannot tell whether your records are there."
      : `The page has read the partition, and looked for your records. ${lost ? `${count(lost, "record")} ${lost === 1 ? "is" : "are"} lost.`
        : checked < acknowledged ? "Some cannot be read yet." : "None is lost."}`
  ),
  "step.delete": ({ to }) => (
    `The oldest records are deleted, by retention or on request. This is no failure: the log now starts at offset ${format(to)}.`
  ),
  "step.majority": ({ lacksMajority }) => `A majority of the nodes can ${lacksMajority ? "no longer reach each other" : "reach each other again"}.`,
  "step.append": (step) => (
    `${capital(records(step))} ${isOne(step) ? "arrives" : "arrive"} at node ${step.node}, the leader.`
    + (step.acks ? " The producer waits for the response." : "")
  ),
  "step.flush": (step) => (
    step.acks === 1
      ? `Node ${step.node} has ${records(step)} on its disk. With acks=1, this copy is enough: the producer gets its response.`
      : step.silent.length
      ? `${capital(records(step))} ${isOne(step) ? "waits" : "wait"}: ${nodes(step.silent)} `
        + `${step.silent.length === 1 ? "is still counted as in sync, but does" : "are still counted as in sync, but do"} not respond.`
      : `Node ${step.node} has ${records(step)} on its disk.`
        + (step.hasFollowers ? " For acks=all, one copy is not enough: the leader waits for its followers." : "")
  ),
  "step.replicate": (step) => (
    step.isFetched
      ? `Node ${step.node} has fetched ${records(step)} from the leader, and has a copy on its disk.`
      : `Node ${step.node} confirms that it has ${records(step)} on its disk.`
  ),
  "step.commit": (step) => (
    `All in-sync replicas (${nodes(step.isr)}) have ${records(step)}. The high watermark rises to ${format(step.to)}.`
  ),
  "step.deliver": (step) => (
    step.acks !== "all"
      ? `Now consumers can read ${records(step)}.`
      : isOne(step)
      ? `The producer gets its response: record ${step.from} is acknowledged. Now consumers can read it.`
      : `The producers get their responses: ${records(step)} are acknowledged. Now consumers can read them.`
  ),
  "step.stop": ({ node, isLeader, hasFollowers, voters }) => (
    !hasFollowers
      ? `Node ${node} does not respond any more. It has the only copy, so the partition waits for it.`
      : isLeader && !voters.areEnough
      ? `Node ${node}, the leader, does not respond any more. More than half of the nodes must agree on a new leader, `
        + `but only ${voters.running} of ${voters.total} ${voters.running === 1 ? "runs" : "run"}. Start another one.`
      : isLeader
      ? `Node ${node}, the leader, does not respond any more. The controller, which manages the cluster, looks for an in-sync replica to take over.`
      : `Node ${node} does not respond any more. New records wait for it as long as it is counted as in sync.`
  ),
  "step.start": ({ node, isBehind }) => `Node ${node} runs again.${isBehind ? " It must catch up with the leader." : ""}`,
  "step.cut": ({ nodes: ids }) => `The link between ${nodes(ids)} is cut: they cannot reach each other.`,
  "step.restore": ({ nodes: ids }) => `${capital(nodes(ids))} can reach each other again.`,
  "step.abandon": (step) => (
    `${capital(nodes(step.nodes))} had ${records(step)}, but the new leader does not.`
    + (step.acks === 1 ? " With acks=1, the producer had a response nevertheless: this is how a record is lost."
      : step.wasCommitted ? "" : ` A producer with acks=all has no response for ${isOne(step) ? "it" : "them"}, and tries again.`)
  ),
  "step.leaderless": () => "The partition has no leader. It waits until an in-sync replica runs.",
  "step.elect": ({ node, watermark, isNew, isClean, losesEarly }) => (
    `Node ${node} is the ${isNew ? "new leader" : "leader again"}.`
    + (isClean ? ` It was in sync, so it has every record below the high watermark (${format(watermark)}).` : "")
    + (isClean && !losesEarly ? " With acks=all, no acknowledged record is lost." : "")
  ),
  "step.late": ({ node, isNew }) => (
    `The picture now shows a report of node ${node} from before the last failure.${isNew ? " It had been elected as the leader." : ""}`
  ),
  "step.leave": ({ node }) => `Node ${node} is no longer in sync, so the leader does not wait for it.`,
  "step.join": ({ node }) => `Node ${node} has caught up with the leader: it is in sync.`,
  "step.truncate": (step) => (
    `Node ${step.node} has removed ${records(step)}, which node ${step.leader}, the leader, does not have.`
    + (step.acks === 1 ? " With acks=1, the producer had a response, and does not send it again." : "")
  ),

  tryIt: "Try it",
  "try.do": "Do",
  "try.watch": "Watch",
  "try.why": "Why",
  "try.failover": "The leader fails",
  "try.failover.do": "Click “Keep writing”, then “Kill” in the row of the leader.",
  "try.failover.watch": "Another node becomes leader, and the page checks that all acknowledged records are still there.",
  "try.early": "A response comes too early",
  "try.early.do":
    "This button freezes the followers, and writes a record with acks=1, so that the leader responds without waiting for "
    + "them. Then kill the leader, and let the followers continue.",
  "try.early.watch": "The producer gets its response at once, but the new leader does not have the record.",
  "try.early.why": () => (
    "With acks=1, the leader responds before the followers have the record. Only the failed leader had it, so it is lost."
  ),
  writeEarly: "Freeze, and write with acks=1",
  "try.behind": "A follower falls behind",
  "try.behind.do": (hasLinks) => `Freeze a follower${hasLinks ? ", or cut its link to the leader" : ""}. Write a record at once.`,
  "try.behind.watch":
    "The record waits for this follower. After some seconds, the follower is no longer in sync, and the producer gets its response.",
  "try.behind.why": (isr) => (
    `A record is safe when all in-sync replicas have it, and these are now ${nodes(isr)}. `
    + "If fewer are left than the topic needs (its config min.insync.replicas), the leader refuses new records."
  ),

  oneCopy: "This partition has one copy",
  oneCopyText: (node) => (
    `Only node ${node} stores its records. While that node is down, they cannot be read or written. If its disk breaks, they are lost.`
  ),
  oneCopyHint: "To watch replication, start three nodes with “minikafka cluster --ui”, and open a topic with three replicas.",

  why: "Why no record is lost when the leader fails",
  why1: "The producer waits for the copies.",
  why1Text: (isr) => (
    `With acks=all, it gets its response when all in-sync replicas have the record on disk, now ${nodes(isr)}.`
  ),
  why2: "Only an in-sync replica can become leader.",
  why2Text: (leader, followers, canElect) => {
    if (leader === null) return "As long as none runs, the partition waits.";
    if (!canElect) return `More than half of the nodes must agree on it: if node ${leader} fails too, there are too few, and the partition waits.`;
    if (!followers.length) return `At present there is no other: if node ${leader} fails too, the partition waits for it.`;
    return `If node ${leader} fails, node ${list(followers, "or")} takes over, with every acknowledged record.`;
  },
  why3: "Consumers read only what is safe.",
  why3Text: (watermark) => (
    `They read up to the high watermark${watermark === null ? "" : `, now ${format(watermark)}`}. A producer with acks=all has no `
    + "response for a later record, and sends it again if it is lost."
  ),
  ledger: (records) => `Records you wrote here: ${format(records)} acknowledged.`,
  ledgerWaiting: (records) => `${count(records, "record")} without a response yet.`,
  ledgerFailed: (records) => (
    `Without an acknowledgement: ${count(records, "record")}, which may be stored or not.`
  ),
  ledgerAll: (total) => (
    total === 1 ? "This record is still there." : `All ${format(total)} are still there.`
  ),
  ledgerDeleted: (records) => `The oldest ${records === 1 ? "has" : `${format(records)} have`} been deleted.`,
  ledgerNone: (checked) => `${count(checked, "record")} checked, none lost.`,
  ledgerLost: (lost, total) => `${format(lost)} of ${count(total, "acknowledged record")} ${lost === 1 ? "is" : "are"} lost.`,
  checkRecords: "Check again",
};
