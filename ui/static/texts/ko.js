// Korean. The terms are those of the tutorials; a text with values is a function.

import { withParticle } from "./particles.js";

const format = (value) => value.toLocaleString("ko");
const nodes = (ids) => `노드 ${ids.join(", ")}`;

const subject = (value) => withParticle(value, "이/가");
const topic = (value) => withParticle(value, "은/는");

/** Name the records from one offset up to another, without a particle. */
const records = ({ from, to }) => (to - from === 1 ? `${from}번 레코드` : `${from}번부터 ${to - 1}번까지의 레코드`);

const atMost = (text, isBound = true) => (isBound ? `최대 ${text}` : text);
const jobsOf = (kind, jobs, isBound = false) => (
  `${{ waiting: "대기 작업", delayed: "지연 작업", dead: "데드 레터" }[kind]} ${jobs === null ? "전부" : atMost(`${format(jobs)}개`, isBound)}`
);

export default {
  // The frame
  sections: "메뉴",
  skip: "본문으로 건너뛰기",
  overview: "개요",
  live: "복제",
  topics: "토픽",
  groups: "그룹",
  events: "이벤트",
  light: "밝게",
  dark: "어둡게",
  loading: "불러오는 중 …",

  // Errors by their code
  errorDetails: "자세히",
  "error.NO_SERVER": (isChange) => (
    isChange
      ? "웹 UI가 응답하지 않아 변경이 적용되었는지 알 수 없습니다. 다시 시도하기 전에 먼저 확인하세요."
      : "웹 UI가 응답하지 않습니다. 종료되었다면 명령을 다시 실행하고, 출력되는 주소를 여세요."
  ),
  "error.NO_RESPONSE": (isChange) => (
    `클러스터가 응답하지 않습니다. 노드가 실행 중인지 확인하세요.${isChange ? " 변경이 적용되었는지는 알 수 없습니다." : ""}`
  ),
  "error.MESSAGE_TOO_LARGE": "레코드가 너무 큽니다. 내용을 줄이세요. 이 페이지에서는 1MB까지 쓸 수 있고, 토픽의 max.message.bytes 설정은 그보다 작을 수 있습니다.",
  "error.NO_TOKEN": "주소에 토큰이 없어서 이 페이지는 읽기 전용입니다. 변경하려면 명령이 출력한 URL 전체를 여세요.",
  "error.OLD_TOKEN": "웹 UI를 시작할 때마다 토큰이 바뀌므로 이 페이지는 읽기 전용입니다. 변경하려면 명령이 마지막으로 출력한 URL을 여세요.",
  "error.READ_ONLY": "이 페이지는 누구에게나 읽기 전용입니다. 변경하려면 “minikafka ui” 명령으로 웹 UI를 직접 시작하세요.",

  // What is wrong with a field
  needsText: "값을 입력하세요.",
  needsNumber: (min, max) => `${min} 이상${max ? ` ${max} 이하` : ""}의 정수를 숫자로만 입력하세요.`,
  needsTime: "1970년 이후의 날짜와 시각을 입력하세요.",
  needsBase64: "Base64 형식이 아닙니다. 예: 바이트 ff 00은 /wA=",
  needsHeader: (line) => `“${line}” 줄이 이름=값 형식이 아닙니다.`,

  // Parts of all views
  search: "검색",
  previous: "이전",
  next: "다음",
  pages: "페이지",
  sortBy: "정렬",
  range: (first, last, total) => `${total}개 중 ${first}–${last}`,
  nothingFound: "검색 결과가 없습니다.",
  nothingYet: "아직 아무것도 없습니다.",
  cancel: "취소",
  close: "닫기",
  continue: "계속",
  create: "만들기",
  change: "변경",
  delete: "삭제",
  name: "이름",
  value: "값",
  errorHeading: "오류",
  source: "출처",
  state: "상태",
  size: "크기",
  date: "날짜",
  time: "시각",

  // Nodes
  nodes: "노드",
  node: (id) => `노드 ${id}`,
  address: "주소",
  leads: "리더인 파티션",
  replicas: "복제본",
  ofInternalTopics: (partitions) => `내부 토픽의 ${format(partitions)}개 포함`,
  controller: "컨트롤러",
  controllerMeaning: "클러스터를 관리하고, 어느 노드가 어느 파티션의 리더가 될지 결정합니다.",
  "state.running": "실행 중",
  "state.paused": "동결됨",
  "state.unavailable": "응답 없음",
  kill: "강제 종료",
  pause: "동결",
  resume: "동결 해제",
  start: "시작",
  nodeIs: (id, state) => `노드 ${id}: ${state}`,
  missingVote: (id) =>
    `노드 ${id}: 데이터 디렉터리가 새것이어서 컨트롤러 선거의 투표권이 없습니다. 메타데이터를 따라잡으면 투표권을 되찾습니다`,
  noController: "현재 컨트롤러가 없습니다. 투표자의 과반수가 컨트롤러를 선출할 때까지 토픽을 바꾸거나 새 리더를 선출할 수 없습니다",
  noMajorityLeft: "과반수가 남아 있지 않습니다. 투표자의 절반 넘게 실행되어 서로 통신할 때까지 컨트롤러가 없고, 파티션을 쓰거나 읽을 수 없습니다",
  lacksMajority: "노드의 과반수가 남아 있지 않습니다. 이 상태에서는 리더가 몇 초 안에 요청 처리를 멈추고, 새 리더도 선출할 수 없습니다.",
  "wait.majority": "노드의 과반수가 남아 있지 않습니다. 절반 넘는 노드가 실행되어 서로 통신할 때까지 쓰기가 기다립니다.",
  "wait.nodes": (ids) => `노드 ${subject(ids.join(", "))} 응답하지 않습니다. 쓰기에는 리더와 충분한 수의 동기화된 복제본이 필요합니다.`,
  "wait.link": (from, to) => (
    `노드 ${withParticle(from, "과/와")} ${subject(to)} 서로 통신하지 못합니다. 쓰기에는 리더와 충분한 수의 동기화된 복제본이 필요합니다.`
  ),
  "wait.replicas": "리더와 동기화된 복제본이 모두 저장해야 쓰기가 확인 응답을 받습니다.",
  internalProblems: (problems) => `내부 토픽에 대한 경고 ${problems}개`,
  linkIsCut: (from, to) => `노드 ${withParticle(from, "과/와")} ${subject(to)} 서로 통신하지 못합니다`,
  addNode: "노드 추가",
  links: "두 노드 사이의 연결을 끊어 보세요. 둘 다 계속 실행되지만 서로 통신하지 못합니다.",
  cutLink: (from, to) => `${from} – ${to} 끊기`,
  restoreLink: (from, to) => `${from} – ${to} 다시 연결`,
  cut: (size) => `앞부분만 표시했습니다. 전체 크기는 ${size}입니다.`,
  recordIsCut: "일부만 표시",
  moreHeaders: (more) => `나머지 헤더 ${format(more)}개는 표시하지 않았습니다`,
  clusterLine: (address, id) => `연결된 주소 ${address} · 클러스터 ID ${id}`,
  liveInvitation: "레코드가 유실되지 않는 이유",
  liveInvitationText: (canKill) => (
    "레코드가 프로듀서에서 모든 복제본까지 가는 과정을 한 단계씩 따라가 보세요."
    + (canKill ? " 그런 다음 리더를 강제 종료하고, 다른 노드가 이어받는 모습을 살펴보세요." : "")
  ),
  singleInvitation: "레코드가 저장되는 과정",
  singleInvitationText: "레코드가 프로듀서에서 디스크를 거쳐 컨슈머까지 가는 과정을 한 단계씩 따라가 보세요.",
  liveOpen: "복제 과정 보기",

  // Configs
  configs: "설정",
  changeConfig: (name) => `${name} 변경`,
  configChanged: (name) => `${name} 설정을 변경했습니다.`,
  configRestored: (name) => `${name} 설정을 기본값으로 되돌렸습니다.`,
  emptyIsDefault: "비워 두면 기본값으로 돌아갑니다.",
  configsDenied: "이 사용자는 설정을 볼 수 없습니다. describe-configs 권한이 필요합니다.",
  noDocumentation: "브로커가 설명을 보내지 않았습니다.",

  // Topics
  topic: "토픽",
  createTopic: "토픽 만들기",
  partition: "파티션",
  partitions: "파티션",
  records: "레코드",
  leader: "리더",
  leaderTitle: "리더",
  noLeader: "리더 없음",
  inSync: "동기화됨",
  notInSync: "동기화되지 않음",
  cutOff: "연결 끊김",
  stopped: "응답 없음",
  underReplicated: (partitions) => `파티션 ${partitions}개가 동기화되지 않음`,
  replicasHint: "파티션마다 서로 다른 노드에 두는 사본의 수입니다.",
  internalTopics: "내부 토픽도 표시",
  offset: "오프셋",
  offsets: "오프셋",
  segments: "세그먼트",
  watch: "복제 과정 보기",
  deleteQuestion: (name) => `${name} 토픽을 삭제할까요? 모든 레코드도 함께 삭제되며, 되돌릴 수 없습니다.`,
  deletesDelayed: (name) => `지연 레코드가 들어 있는 ${name} 토픽도 함께 삭제됩니다.`,
  deletesOffsets: (groups) => `다음 그룹은 이 토픽의 오프셋을 잃습니다: ${groups}. 멤버도 다른 오프셋도 없는 그룹은 이후 만료되어 사라집니다.`,
  topicCreated: (name, partitions) => `파티션이 ${format(partitions)}개인 ${name} 토픽을 만들었습니다.`,
  topicDeleted: (name) => `${name} 토픽을 삭제했습니다.`,
  emptyTopic: "토픽 비우기",
  emptyQuestion: (name) => `${name} 토픽의 레코드를 삭제할까요? 설정은 유지되고, 오프셋은 이어집니다.`,
  recordsOfTopic: (count, name) => `${name} 토픽의 레코드 ${format(count)}개`,
  laterRecordsStay: "지금부터 도착하는 레코드는 삭제되지 않습니다. 삭제는 되돌릴 수 없습니다.",
  topicIsEmpty: (name) => `${name} 토픽에는 레코드가 없습니다.`,
  topicEmptied: (name, count) => `${name} 토픽의 레코드 ${format(count)}개를 삭제했습니다.`,

  // Records
  writeRecord: "레코드 쓰기",
  writeRecordTo: (name) => `${name}에 레코드 쓰기`,
  write: "쓰기",
  key: "키",
  keyHint: "키가 같은 레코드는 같은 파티션에 저장됩니다.",
  keyFormat: "키 형식",
  valueFormat: "값 형식",
  "format.text": "텍스트",
  "format.base64": "바이너리(Base64)",
  "format.null": "null: 컴팩션 토픽에서 키를 삭제합니다",
  recordWritten: (partition, offset) => `파티션 ${partition}의 오프셋 ${format(offset)}에 레코드를 썼습니다.`,
  headers: "헤더",
  headersHint: "한 줄에 헤더 하나씩 이름=값 형식으로 입력하세요.",
  from: "표시할 위치",
  newest: "최신 레코드",
  beginning: "가장 오래된 레코드",
  tail: "새로 도착하는 레코드",
  all: "전체",
  first: "0",
  contains: "포함할 텍스트",
  older: "이전 레코드",
  newer: "다음 레코드",
  searched: (searched, total) => `레코드 ${format(total)}개 중 ${format(searched)}개를 검색했습니다`,
  stopSearch: "중지",
  continueSearch: "계속 검색",
  noMatches: "검색한 레코드에는 이 텍스트가 없습니다.",
  partitionsNotRead: (indexes) => `일부 레코드가 빠져 있습니다. 파티션 ${indexes.join(", ")}의 리더가 응답하지 않습니다.`,
  noRecords: "여기에는 레코드가 없습니다.",
  waiting: "새 레코드를 기다리는 중 …",
  tailing: "새 레코드는 맨 위에 표시됩니다. 트랜잭션이 열려 있으면 끝날 때까지 기다리고, 중단된 레코드는 표시하지 않습니다.",
  refresh: "새로 고침",
  topicHasChanged: "이 목록을 읽은 뒤에 토픽이 바뀌었습니다.",
  "transaction.aborted": "중단됨",
  "transaction.open": "대기 중",
  "transactionMeaning.aborted": "트랜잭션이 중단되었습니다. read_committed 컨슈머는 이 레코드를 건너뜁니다.",
  "transactionMeaning.open": "열린 트랜잭션 안이나 그 뒤에 있는 레코드입니다. read_committed 컨슈머는 트랜잭션이 끝날 때까지 기다립니다.",
  skipped: (skipped) => (
    `너무 빨라서 모두 표시할 수 없습니다. 레코드 ${format(skipped)}개를 건너뛰었습니다. “표시할 위치”에서 다른 항목을 고르면 모두 볼 수 있습니다.`
  ),
  noCopy: "값 없음",
  tombstone: "값 없음: 키를 삭제합니다",

  // Dead letters
  resend: "다시 보내기",
  resendTo: (name) => `${name} 토픽으로 다시 보내기`,
  resendAll: "데드 레터 다시 보내기",
  errorContains: "오류에 포함된 텍스트",
  errorHint: "비워 두면 다른 페이지에 있는 것까지 이 토픽의 모든 데드 레터를 선택합니다.",
  resendQuestion: (letters, topics) => (
    `데드 레터 ${format(letters)}개를 다시 보낼까요? ${topics} 토픽의 모든 그룹이 다시 읽게 됩니다.`
  ),
  wasResent: "다시 보냄",
  wasCancelled: "취소됨",
  resendResult: (resent) => `데드 레터 ${format(resent)}개를 다시 보냈습니다.`,
  nothingResent: "다시 보낼 수 있는 데드 레터가 없습니다.",
  "skipped.already_resent": (letters) => `이미 보낸 ${format(letters)}개는 건너뜁니다.`,
  "skipped.cancelled": (jobs) => `취소된 작업 ${format(jobs)}개는 건너뜁니다.`,
  "skipped.without_original": (letters) => `사본이 없고 원본 레코드도 더 이상 읽을 수 없는 ${format(letters)}개는 건너뜁니다.`,

  // Queues
  queues: "큐",
  queuesLead: "태스크 큐와 그 밖의 토픽을 읽는 컨슈머 그룹입니다. “대기”에는 실행 중인 작업도 포함됩니다.",
  taskQueue: "태스크 큐",
  queueGroup: "그룹",
  "jobs.waiting": "대기",
  "jobs.waiting or finished": "대기 또는 종료",
  "jobs.delayed": "지연",
  "jobs.dead": "데드 레터",
  oldestJob: "최장 대기",
  workers: "워커",
  nextDue: "다음 예정 시각",
  deadLetterTopics: "데드 레터 토픽",
  "jobsTitle.waiting": "대기 중인 작업",
  "jobsTitle.delayed": "지연 작업",
  waitingJobsLead: "실행을 기다리거나 실행 중인 작업의 일부입니다. 파티션마다 가장 오래된 작업 하나를 표시합니다.",
  delayedJobsLead: (shown, all, allText) => (
    `나중에 실행하도록 예약되었거나 재시도를 기다리는 작업입니다.${all > shown ? ` ${allText}개 중 ${format(shown)}개를 표시합니다.` : ""}`
  ),
  "timeTitle.since": "대기 시작",
  "timeTitle.due": "예정 시각",
  "timeTitle.ended": "종료 시각",
  "timeOf.since": (time) => `${time}부터`,
  "timeOf.due": (time) => `${time} 예정`,
  "timeOf.ended": (time) => `${time} 종료`,
  failedAt: "실패 시각",
  task: "태스크",
  arguments: "인수",
  "span.seconds": (value) => `${value}초`,
  "span.minutes": (value) => `${value}분`,
  "span.hours": (value) => `${value}시간`,
  "span.days": (value) => `${value}일`,
  "jobs.retrying": "재시도",
  "jobs.parked": "보류",
  "jobs.cancelled": "취소됨",
  "jobs.done": "완료",
  "jobs.gone": "끝났거나 삭제됨",
  "jobsTitle.dead": "데드 레터 작업",
  deadJobsLead: (shown) => (
    "최종적으로 실패한 작업입니다. 직접 재시도해야 다시 실행됩니다."
    + (shown ? ` 처음 ${format(shown)}개만 표시합니다. 다른 작업은 검색해 보세요.` : "")
  ),
  jobAction: "조치",
  jobDuration: "실행 시간",
  "job.retry": "작업 재시도",
  "job.cancel": "작업 취소",
  keepJob: "돌아가기",
  cancelQuestion: (task, id) => `${task} 태스크의 ${id} 작업을 취소할까요? 되돌릴 수 없습니다. 이미 실행 중인 작업은 중단되지 않습니다.`,
  jobCancelled: (task, id) => `${task} 태스크의 ${id} 작업을 취소했습니다.`,
  cancelMayBeLate: (task, id) => `${task} 태스크의 ${id} 작업은 이미 끝났을 수 있습니다. 그렇다면 취소가 너무 늦었습니다.`,
  jobIsDue: (task, id) => `${task} 태스크의 ${id} 작업을 바로 실행하도록 했습니다.`,
  retriesAreDue: (jobs) => `재시도 ${format(jobs)}개를 바로 실행하도록 했습니다.`,
  noRetries: "재시도를 기다리는 작업이 없습니다.",
  waitsForWorker: "워커를 시작해야 작업이 실행됩니다.",
  waitsForResume: "큐를 재개해야 작업이 실행됩니다.",
  pauseResult: "큐를 일시 정지했습니다.",
  resumeResult: "큐를 재개했습니다.",
  pauseQueue: "큐 일시 정지",
  resumeQueue: "큐 재개",
  pauseQuestion: (name) => `${name} 큐를 일시 정지할까요? 실행 중인 작업은 끝까지 실행되고, 나머지는 대기합니다.`,
  pauseLength: "정지 기간",
  untilResumed: "재개할 때까지",
  queuePaused: "일시 정지됨",
  queueIsIncompleteCopy: (name) => `${name} 큐는 복사가 끝나지 않았습니다. 재개하면 일부 작업이 두 번 실행될 수 있습니다`,
  queueIsPaused: (name, until) => `${name} 큐는 ${until ?? "재개할 때"}까지 일시 정지 상태입니다`,
  queueHasOutage: (name, workers) => `태스크가 ${name} 큐의 워커 ${format(workers)}개를 일시 정지했습니다`,
  findJobs: "작업 찾기",
  jobSearchText: "인수, 오류 또는 ID",
  jobId: "ID",
  nextAttempt: "다음 시도 회차",
  jobAttempts: "시도 횟수",
  lastError: "마지막 오류",
  traceback: "트레이스백",
  retryNow: "재시도 바로 실행",
  schedules: "스케줄",
  timing: "주기",
  lastTick: "마지막으로 큐에 넣은 시각",
  nextTick: "다음 예정 시각",
  scheduleIsOff: "꺼짐",
  noJobFound: "일치하는 작업이 없습니다. 끝난 작업은 keep_done을 설정한 큐에서만 검색되고, 아직 아웃박스(데이터베이스의 테이블)에 있는 작업은 검색되지 않습니다.",
  waitingMayRun: "대기로 표시된 작업은 이미 실행 중이거나 방금 끝났을 수도 있습니다.",
  waitingMayBeFinished: "파티션의 어느 작업이 끝났는지 클러스터가 알려 주지 않았습니다. 이를 조회하려면 웹 UI의 사용자에게 cluster-action 권한이 필요합니다.",
  moreJobs: (shown) => `처음 ${format(shown)}개만 표시합니다. 다른 작업을 보려면 검색 조건을 좁히세요.`,
  tickNotSent: "기한 지남: 작업을 큐에 넣은 워커가 없습니다",
  queueHasFailingJobs: (name, jobs, task) => `${name} 큐에서 ${task} 태스크의 작업 ${format(jobs)}개가 실패하고 있습니다`,
  queueNeedsWorker: (name) => `${name} 큐에 실행할 작업이 있지만 워커가 없습니다`,
  groupHasNoMember: (name) => `${name} 그룹에 읽지 않은 레코드가 있지만 멤버가 없습니다`,
  queueHasDeadLetters: (name, letters, isBound) => `${name} 큐에 최근 24시간 동안 생긴 데드 레터가 ${atMost(format(letters), isBound)}개 있습니다`,
  queueHasParkedJobs: (name, jobs, isBound) => (
    `${name} 큐에 예정 시각이 되었지만 워커가 큐에 넣지 못해 보류된 작업이 ${atMost(format(jobs), isBound)}개 있습니다. 이유는 워커의 로그에 있습니다`
  ),
  moreQueueWarnings: (more) => `큐에 대한 경고가 ${format(more)}개 더 있습니다`,
  queuesUnknown: "큐의 상태를 읽을 수 없습니다",
  "purge.waiting": "대기 작업 비우기",
  "purge.delayed": "지연 작업 비우기",
  "purge.dead": "데드 레터 비우기",
  purgeQuestion: (kind, jobs, isBound) => `${jobsOf(kind, jobs, isBound)}를 삭제할까요?`,
  purgeRetries: (jobs, mayBeMore) => `그중 ${mayBeMore ? "적어도 " : ""}${format(jobs)}개는 실패한 뒤 재시도를 기다리는 작업입니다.`,
  atMost,
  upperBounds: "“최대”가 붙은 수치에는 끝났거나 취소된 작업과 트랜잭션 마커가 포함될 수 있습니다. 모든 레코드를 확인하지는 못했기 때문입니다.",
  purgeScope: "같은 파티션의 이전 레코드는 처리가 끝난 것까지 모두 삭제됩니다. 삭제되는 전체 레코드:",
  purgeResult: (kind, jobs, isBound) => `${jobsOf(kind, jobs, isBound)}를 비웠습니다.`,
  "purgeMissed.waiting": (jobs) => `그사이에 워커가 작업 ${format(jobs)}개를 가져갔습니다.`,
  "purgeMissed.delayed": (jobs) => `그사이에 워커가 작업 ${format(jobs)}개를 옮겼습니다. 다시 비우세요.`,
  "purgeMissed.dead": (letters) => `그사이에 데드 레터 ${format(letters)}개가 다시 보내기 등으로 큐에서 빠졌습니다.`,
  purgeCountsFetched: "이 수에는 워커가 이미 가져간 작업이 포함되며, 그 작업은 그대로 실행됩니다.",
  purgeNeedsPause: "비우는 동안 워커가 작업을 시작하지 않게 하려면 먼저 큐를 일시 정지하세요.",
  behindTransaction: (count) => (
    `“대기”에는 열린 트랜잭션 안이나 그 뒤에 있는 레코드 ${format(count)}개가 포함됩니다. 트랜잭션이 끝날 때까지 목록과 검색에는 나오지 않습니다.`
  ),
  nothingToPurge: "큐에 해당하는 작업이 더 이상 없습니다.",
  purgeOtherGroups: (groups) => `이 토픽을 쓰는 다른 그룹도 레코드를 잃습니다: ${groups}.`,
  purgeSparesFetched: "워커가 이미 작업 수천 개를 가져왔을 수 있습니다. 워커를 다시 시작하지 않으면 그 작업은 실행됩니다.",
  purgeEndangersLetters: "삭제한 뒤에는 원본 레코드의 사본 없이 저장된 데드 레터를 다시 보낼 수 없습니다.",

  // Groups
  internalGroups: "지연 작업용 내부 그룹도 표시",
  topicGroupsLead: "이 토픽에 오프셋이 있는 그룹과, 각 그룹의 이 토픽에 대한 랙입니다.",
  groupsLead: "그룹 ID가 같은 컨슈머는 토픽의 레코드를 나누어 읽습니다.",
  type: "유형",
  "type.classic": "클래식",
  "type.consumer": "컨슈머",
  "type.share": "공유",
  "typeMeaning.classic": "파티션 하나는 멤버 하나가 읽습니다. 그룹 전체가 리밸런싱할 때 멤버 중 하나가 파티션을 할당합니다.",
  "typeMeaning.consumer": "파티션 하나는 멤버 하나가 읽습니다. 코디네이터가 파티션을 하나씩 옮기며, 나머지 파티션은 멈추지 않습니다.",
  "typeMeaning.share": "여러 멤버가 같은 파티션에서 레코드를 가져가고, 레코드마다 확인 응답을 보냅니다.",
  groupEpoch: "그룹 에포크",
  assignmentEpoch: "할당 에포크",
  memberEpoch: (epoch) => `에포크 ${format(epoch)}`,
  memberIsBehind: "새 할당을 아직 확인하지 않음",
  classicMember: "클래식 프로토콜",
  pattern: (pattern) => `구독 패턴 ${pattern}`,
  givesUp: (partition) => `${partition} 반납 중`,
  willGet: (partition) => `${partition} 받을 예정`,
  startOffset: "시작 오프셋",
  inFlight: "처리 중",
  window: "윈도우",
  windows: "처리 중인 레코드",
  windowsLead:
    "브로커는 레코드를 한 번에 한 멤버에게만 잠가 줍니다. 윈도우는 처리가 끝나지 않은 가장 오래된 레코드에서 시작하며, "
    + "다른 멤버가 그보다 얼마나 앞서갈 수 있는지를 제한합니다.",
  windowIsFull: (offset) => `윈도우가 가득 찼습니다. ${format(offset)}번 레코드의 처리가 끝나야 새 레코드를 전달합니다.`,
  "run.committed": "커밋됨",
  "run.uncommitted": "커밋 전",
  "run.finished": "처리 끝남",
  "run.open": (lag) => (lag === null ? "미처리 레코드 있음" : `미처리 ${format(lag)}개`),
  "run.acquired": (member, delivery) => `${member} 처리 중${delivery > 1 ? `, ${delivery}번째 전달` : ""}`,
  "run.back": (deliveries) => `${deliveries}번 전달 후 재전달 대기`,
  "run.acknowledged": "수락됨",
  "run.archiving": "데드 레터 기록 대기 중",
  "run.archived": "포기했거나 건너뜀",
  "run.more": "윈도우의 나머지",
  "run.new": "전달 전",
  readers: "지금 이 파티션을 읽는 그룹",
  readBy: (members, names) => (members > 1 ? `멤버 ${format(members)}개: ${names}` : `멤버: ${names}`),
  noReader: "지금은 읽는 멤버가 없습니다.",
  groupConfigsLead: "그룹을 삭제해도 설정은 남습니다.",
  classicConfigsLead: "클래식 그룹의 타임아웃은 멤버가 정합니다. 이 설정은 group.protocol=consumer일 때 적용됩니다.",
  deleteGroupQuestion: (group) => `${group} 그룹과 그 오프셋을 삭제할까요? 되돌릴 수 없습니다.`,
  groupHasOffsetsIn: (topics) => `오프셋이 있는 토픽: ${topics}`,
  groupDeleted: (group) => `${group} 그룹을 삭제했습니다.`,
  deletedUnread: (count) => `읽기 전에 삭제됨: ${format(count)}개`,
  withoutCommit: (count) => `커밋 없는 레코드 ${format(count)}개`,
  noCommit: "커밋 없음",
  member: "멤버",
  members: "멤버",
  noMembers: "지금 실행 중인 컨슈머가 없습니다.",
  noPartitions: "할당된 파티션 없음",
  committed: "커밋된 오프셋",
  end: "끝 오프셋",
  lag: "랙",
  lagOfGroup: "랙(레코드 수)",
  recordCount: (count) => `레코드 ${format(count)}개`,
  assignor: "할당 방식",
  coordinator: "코디네이터",
  "group.stable": "안정됨",
  "group.empty": "멤버 없음",
  "group.dead": "삭제됨",
  "group.preparingrebalance": "리밸런싱 중",
  "group.completingrebalance": "리밸런싱 중",
  "group.assigning": "할당 계산 중",
  "group.reconciling": "파티션 이동 중",
  resetOffsets: "오프셋 재설정",
  resetQuestion: (group) => `그룹 ${group}의 커밋된 오프셋을 변경할까요?`,
  resetShareQuestion: (group) => `그룹 ${group}의 시작 오프셋을 변경할까요? 확인 응답과 전달 횟수도 지워집니다.`,
  newPosition: "이어서 읽을 위치",
  resetTimeHint: "현재 시간대 기준입니다. 그룹은 이 시각 이후의 첫 레코드부터 읽습니다.",
  resetScope: (partitions, topics) => `다음 토픽의 파티션 ${format(partitions)}개가 바뀝니다: ${topics}`,
  offsetBefore: "현재",
  offsetAfter: "변경 후",
  offsetsReset: (partitions) => `파티션 ${format(partitions)}개의 오프셋을 재설정했습니다.`,

  // Events
  eventsLead: "노드가 내린 결정과 그 이유입니다. 최신 이벤트가 맨 위에 있습니다. 브로커는 레코드를 저장하는 노드입니다.",
  pauseView: "일시 정지",
  goOn: "계속",
  chapter: (number) => `튜토리얼 ${number}장`,
  olderEvents: "이전 이벤트",
  moreEvents: (number) => `같은 종류의 이벤트 ${number}개 더 보기`,
  noEvents: "이 클러스터는 이벤트를 보내지 않거나, 연결이 끊겼습니다.",

  // The live picture
  liveLead:
    "토픽은 파티션으로 나뉩니다. 파티션은 레코드의 목록이며, 여러 노드에 그 사본인 복제본을 둘 수 있습니다. 프로듀서는 그중 하나인 리더에 "
    + "쓰고, 나머지 복제본인 팔로워는 리더에게서 가져옵니다. 리더를 계속 따라잡고 있으면 동기화된 복제본입니다. 상자는 "
    + "레코드이고, 숫자는 오프셋입니다. 디스크에 기록되기 전에는 테두리가 점선입니다.",
  noTopics: "아직 토픽이 없습니다.",
  createExample: "예제 만들기",
  producers: "프로듀서",
  producersRole: "레코드를 씁니다",
  consumers: "컨슈머",
  consumersRole: "읽을 수 있습니다",
  watermark: (offset) => `하이 워터마크 ${offset}`,
  watermarkMeaning: (offset) => `하이 워터마크 ${offset}: 이 앞의 레코드는 동기화된 복제본에 모두 있습니다`,
  history: "이전 단계",
  delayed: (seconds) => `클러스터보다 ${seconds}초 늦은 화면입니다`,
  playback: "재생",
  play: "재생",
  isPaused: "그림이 일시 정지되었습니다",
  earlier: (start) => `… 오프셋 ${format(start)}부터의 이전 레코드`,
  deletedBefore: (start) => `${format(start)}번 앞의 레코드는 삭제되었습니다`,
  hasRecords: (end) => `마지막으로 확인한 레코드는 ${format(end - 1)}번입니다`,
  unknownRecords: "어떤 레코드가 있는지 알 수 없습니다",
  stepBack: "이전 단계",
  stepForward: "다음 단계",
  speed: "속도",
  "speed.slow": "느리게",
  "speed.normal": "보통",
  "speed.fast": "빠르게",
  writeSteadily: "계속 쓰기",
  stopWriting: "쓰기 중지",
  sampled: "변화가 너무 많아 몇 단계를 합쳤습니다",
  notDetailed: "이 클러스터는 하이 워터마크만 알려 줍니다. 나머지 단계는 복제 규칙으로 추정한 것입니다.",
  pictureSummary: (leader, isr, watermark) => (
    `${leader === null ? "리더 없음" : `리더: 노드 ${leader}`}. 동기화된 복제본: ${nodes(isr)}. 하이 워터마크: ${watermark}.`
  ),

  "step.begin": ({ canWrite }) => (
    `파티션의 현재 모습입니다. ${canWrite ? "레코드를 써서 어떤 일이 일어나는지 살펴보세요." : "새 레코드가 도착하면 여기에 표시됩니다."}`
  ),
  "step.unknown": () => "응답하는 리더가 없어서, 복제본에 어떤 레코드가 있는지 알 수 없습니다.",
  "step.send": ({ count }) => `이 페이지가 프로듀서로서 레코드 ${format(count)}개를 보냅니다.`,
  "step.respond": ({ offset }) => `프로듀서가 ${offset}번 레코드의 확인 응답을 받았습니다.`,
  "step.fail": () => "프로듀서가 확인 응답을 받지 못한 채 포기했습니다. 레코드가 저장되었는지는 알 수 없습니다.",
  "step.check": ({ hasFailed, acknowledged, checked, lost }) => (
    hasFailed
      ? "파티션을 읽을 수 없어서, 여기서 쓴 레코드가 남아 있는지 알 수 없습니다."
      : `파티션을 읽어서 여기서 쓴 레코드를 찾아보았습니다. ${lost ? `${format(lost)}개가 유실되었습니다.`
        : checked < acknowledged ? "일부는 아직 읽을 수 없습니다." : "유실된 레코드는 없습니다."}`
  ),
  "step.delete": ({ to }) => (
    `가장 오래된 레코드가 보존 정책이나 요청에 따라 삭제되었습니다. 장애가 아닙니다. 이제 로그는 오프셋 ${format(to)}에서 시작합니다.`
  ),
  "step.majority": ({ lacksMajority }) => `노드의 과반수가 ${lacksMajority ? "더 이상 서로 통신할 수 없습니다" : "다시 서로 통신할 수 있습니다"}.`,
  "step.append": (step) => (
    `${records(step)}가 리더인 노드 ${step.node}에 도착했습니다.${step.acks ? " 프로듀서는 응답을 기다립니다." : ""}`
  ),
  "step.flush": (step) => (
    step.acks === 1
      ? `노드 ${subject(step.node)} ${records(step)}를 디스크에 기록했습니다. acks=1이면 이 사본 하나로 충분하므로 프로듀서가 확인 응답을 받습니다.`
      : step.silent.length
      ? `${records(step)}는 기다립니다. ${topic(nodes(step.silent))} 아직 동기화된 복제본으로 간주되지만 응답하지 않습니다.`
      : `노드 ${subject(step.node)} ${records(step)}를 디스크에 기록했습니다.`
        + (step.hasFollowers ? " acks=all이면 사본 하나로는 부족하므로 리더는 팔로워를 기다립니다." : "")
  ),
  "step.replicate": (step) => (
    step.isFetched
      ? `노드 ${subject(step.node)} 리더에게서 ${records(step)}를 가져와 디스크에 기록했습니다.`
      : `노드 ${subject(step.node)} ${records(step)}가 디스크에 있다고 리더에게 알렸습니다.`
  ),
  "step.commit": (step) => (
    `동기화된 복제본(${nodes(step.isr)})에 모두 ${records(step)}가 있습니다. 하이 워터마크가 ${withParticle(format(step.to), "으로/로")} 올라갑니다.`
  ),
  "step.deliver": (step) => (
    step.acks !== "all" ? `이제 컨슈머가 ${records(step)}를 읽을 수 있습니다.` : `프로듀서가 ${records(step)}의 확인 응답을 받았습니다. 이제 컨슈머가 읽을 수 있습니다.`
  ),
  "step.stop": ({ node, isLeader, hasFollowers, voters }) => (
    !hasFollowers
      ? `노드 ${subject(node)} 더 이상 응답하지 않습니다. 사본이 이 노드에만 있으므로 파티션은 노드가 돌아오기를 기다립니다.`
      : isLeader && !voters.areEnough
      ? `리더인 노드 ${subject(node)} 더 이상 응답하지 않습니다. 새 리더를 뽑으려면 노드의 과반수가 동의해야 하는데, `
        + `${voters.total}개 중 ${voters.running}개만 실행 중입니다. 노드를 하나 더 시작하세요.`
      : isLeader
      ? `리더인 노드 ${subject(node)} 더 이상 응답하지 않습니다. 클러스터를 관리하는 컨트롤러가 이어받을 동기화된 복제본을 찾습니다.`
      : `노드 ${subject(node)} 더 이상 응답하지 않습니다. 동기화된 복제본으로 간주되는 동안 새 레코드는 이 노드를 기다립니다.`
  ),
  "step.start": ({ node, isBehind }) => (
    `노드 ${subject(node)} 다시 실행되었습니다.${isBehind ? " 리더를 따라잡아야 합니다." : ""}`
  ),
  "step.cut": ({ nodes: ids }) => `${nodes(ids)} 사이의 연결이 끊겨 서로 통신할 수 없습니다.`,
  "step.restore": ({ nodes: ids }) => `${nodes(ids)} 사이의 연결이 복구되었습니다.`,
  "step.abandon": (step) => (
    `${records(step)}는 ${nodes(step.nodes)}에 있었지만 새 리더에는 없습니다.`
    + (step.acks === 1 ? " acks=1이어서 프로듀서는 이미 확인 응답을 받았습니다. 레코드는 이렇게 유실됩니다."
      : step.wasCommitted ? "" : " acks=all인 프로듀서는 확인 응답을 받지 못했으므로 다시 보냅니다.")
  ),
  "step.leaderless": () => "파티션에 리더가 없습니다. 동기화된 복제본이 실행될 때까지 기다립니다.",
  "step.elect": ({ node, watermark, isNew, isClean, losesEarly }) => (
    `노드 ${subject(node)} ${isNew ? "새" : "다시"} 리더가 되었습니다.`
    + (isClean ? ` 동기화되어 있었으므로 하이 워터마크(${format(watermark)}) 아래의 레코드가 모두 있습니다.` : "")
    + (isClean && !losesEarly ? " acks=all로 확인 응답을 받은 레코드는 하나도 유실되지 않았습니다." : "")
  ),
  "step.late": ({ node, isNew }) => (
    `마지막 장애 전에 노드 ${subject(node)} 보낸 보고를 이제 그림에 반영했습니다.${isNew ? " 이 노드는 그때 리더로 선출되어 있었습니다." : ""}`
  ),
  "step.leave": ({ node }) => `노드 ${topic(node)} 더 이상 동기화된 복제본이 아닙니다. 리더는 이 노드를 기다리지 않습니다.`,
  "step.join": ({ node }) => `노드 ${subject(node)} 리더를 따라잡아 동기화되었습니다.`,
  "step.truncate": (step) => (
    `노드 ${subject(step.node)} 리더인 노드 ${step.leader}에 없는 ${records(step)}를 잘라 냈습니다.`
    + (step.acks === 1 ? " acks=1이어서 프로듀서는 이미 확인 응답을 받았고, 다시 보내지 않습니다." : "")
  ),

  tryIt: "직접 해 보기",
  "try.do": "할 일",
  "try.watch": "살펴볼 점",
  "try.why": "이유",
  "try.failover": "리더에 장애가 발생하면",
  "try.failover.do": "“계속 쓰기”를 누른 다음 리더 행의 “강제 종료”를 누르세요.",
  "try.failover.watch": "다른 노드가 리더가 되고, 페이지는 확인 응답을 받은 레코드가 모두 있는지 확인합니다.",
  "try.early": "확인 응답이 너무 이르면",
  "try.early.do":
    "이 버튼은 팔로워를 모두 동결하고, 리더가 팔로워를 기다리지 않고 응답하도록 acks=1로 레코드를 씁니다. 그런 다음 리더를 강제 "
    + "종료하고 팔로워의 동결을 해제하세요.",
  "try.early.watch": "프로듀서는 바로 확인 응답을 받지만, 새 리더에는 그 레코드가 없습니다.",
  "try.early.why": () => (
    "acks=1이면 리더는 팔로워가 레코드를 복사하기 전에 응답합니다. 이 레코드는 장애가 발생한 리더에만 있었으므로 유실되었습니다."
  ),
  writeEarly: "동결하고 acks=1로 쓰기",
  "try.behind": "팔로워가 뒤처지면",
  "try.behind.do": (hasLinks) => `팔로워 하나를 ${hasLinks ? "동결하거나, 리더와의 연결을 끊으세요" : "동결하세요"}. 그리고 바로 레코드를 쓰세요.`,
  "try.behind.watch":
    "레코드는 이 팔로워를 기다립니다. 몇 초 뒤 팔로워가 동기화된 복제본에서 빠지면 프로듀서가 확인 응답을 받습니다.",
  "try.behind.why": (isr) => (
    `동기화된 복제본에 모두 있는 레코드는 안전합니다. 현재 그 복제본은 ${nodes(isr)}입니다. `
    + "토픽에 필요한 수(설정 min.insync.replicas)보다 적게 남으면 리더는 새 레코드를 거부합니다."
  ),

  oneCopy: "이 파티션은 사본이 하나뿐입니다",
  oneCopyText: (node) => (
    `레코드는 노드 ${node}에만 저장됩니다. 이 노드가 멈춘 동안에는 읽거나 쓸 수 없고, 디스크가 고장 나면 레코드가 유실됩니다.`
  ),
  oneCopyHint: "복제 과정을 보려면 “minikafka cluster --ui”로 노드 세 개를 시작하고, 복제본이 세 개인 토픽을 여세요.",

  why: "리더에 장애가 발생해도 레코드가 유실되지 않는 이유",
  why1: "프로듀서는 사본이 만들어질 때까지 기다립니다.",
  why1Text: (isr) => (
    `acks=all이면 동기화된 복제본(지금은 ${nodes(isr)})이 모두 레코드를 디스크에 기록해야 확인 응답을 받습니다.`
  ),
  why2: "동기화된 복제본만 리더가 될 수 있습니다.",
  why2Text: (leader, followers, canElect) => {
    if (leader === null) return "실행 중인 복제본이 없으면 파티션은 기다립니다.";
    if (!canElect) return `새 리더는 노드의 과반수가 동의해야 뽑을 수 있습니다. 노드 ${leader}에도 장애가 발생하면 과반수가 안 되어 파티션이 기다립니다.`;
    if (!followers.length) return `지금은 다른 복제본이 없습니다. 노드 ${leader}에도 장애가 발생하면 파티션은 그 노드를 기다립니다.`;
    const heirs = followers.length === 1 ? subject(followers[0]) : `${followers.join(", ")} 중 하나가`;
    return `노드 ${leader}에 장애가 발생하면, 확인 응답을 받은 레코드가 모두 있는 노드 ${heirs} 이어받습니다.`;
  },
  why3: "컨슈머는 안전한 레코드만 읽습니다.",
  why3Text: (watermark) => (
    `하이 워터마크${watermark === null ? "" : `(지금은 ${format(watermark)})`}까지만 읽습니다. acks=all이면 그 뒤의 레코드는 아직 `
    + "확인 응답을 받지 못했으므로, 유실되면 프로듀서가 다시 보냅니다."
  ),
  ledger: (count) => `여기서 쓴 레코드: ${format(count)}개가 확인 응답을 받았습니다.`,
  ledgerWaiting: (count) => `레코드 ${count}개는 아직 응답을 기다립니다.`,
  ledgerFailed: (count) => `레코드 ${count}개는 확인 응답을 받지 못해 저장되었는지 알 수 없습니다.`,
  ledgerAll: (total) => (total === 1 ? "이 레코드는 그대로 남아 있습니다." : `${format(total)}개가 모두 남아 있습니다.`),
  ledgerDeleted: (count) => `그중 오래된 ${format(count)}개는 그 뒤에 삭제되었습니다.`,
  ledgerNone: (checked) => `확인한 ${format(checked)}개 중 유실된 레코드는 없습니다.`,
  ledgerLost: (lost, total) => `확인 응답을 받은 레코드 ${format(total)}개 중 ${format(lost)}개가 유실되었습니다.`,
  checkRecords: "다시 확인",
};
