// The texts that only the scenes have. All others are those of the web UI.

import { withParticle } from "./ui/texts/particles.js";

const subject = (value) => withParticle(value, "이/가");

const en = {
  "scene.failover": "Three real nodes, in your browser. Write records, kill the leader, and look for a lost one.",
  "scene.replication": "Follow a record to all three replicas. Then cut off a follower, and see who waits for it.",
  "scene.lost-records": "Write with acks=1, and lose a record that the leader has acknowledged.",
  "scene.controller": "Kill the controller, and watch the other nodes elect a new one. Then kill one more.",
  "scene.workers": "Send more jobs than a worker can do at once. Add workers, and kill one in the middle of a job.",
  startCluster: "Start the cluster",
  startNote: "Loads 8 MB. Nothing is installed.",
  starting: "Starting Python and three nodes …",
  cannotRun: "This browser cannot run the cluster: it needs WebAssembly, web workers and DecompressionStream.",
  hasFailed: (reason) => `The cluster cannot run: ${reason}`,
  reload: "Reload",

  isController: (node, { running, total }) => (
    `Node ${node} is the controller: it decides which node leads a partition. ${running} of ${total} nodes run, which is a majority.`
  ),
  electing: "The controller does not respond. The other nodes hold an election, and the winner needs two of the three votes.",
  noMajority: ({ running, total }) => (
    `${running} of ${total} nodes ${running === 1 ? "runs" : "run"}, which is not a majority. So there is no controller, `
    + "and no partition can get a new leader. Start a node, or let one continue."
  ),

  worker: (number) => `Worker ${number}`,
  noWorker: "no worker",
  sendBurst: "Send 100 jobs",
  addWorker: "Add a worker",
  "jobs.sent": "Sent",
  "jobs.done": "Done",
  "jobs.repeated": "Repeated",
  lagChart: "Lag in the last minute",
  lagMeaning: "The lag is the number of jobs that the group has not committed as done. Each box is one of them.",
  "queue.begin": "A worker does five jobs a second. Send a burst: the topic accepts it at once, and keeps the jobs until their turn.",
  "queue.working": (workers) => (
    workers === 1
      ? "The jobs wait in the topic, and the worker takes them at its own pace. Add another one."
      : `${workers} workers share the partitions, so the lag falls faster. Kill one of them.`
  ),
  "queue.rebalancing": "The members of the group have changed, so it divides the partitions again: a rebalance.",
  "queue.dead": (worker) => (
    `Worker ${worker} is dead, but the group does not know yet. Its partitions wait until its session ends, after 6 s without a heartbeat.`
  ),
  "queue.alone": "No worker runs. The topic keeps the jobs until one starts.",
  "queue.idle": (worker) => `Worker ${worker} has nothing to do: a partition has only one worker, and there are only four partitions.`,
  "queue.done": (repeated) => (
    `All jobs are done, and none is lost.${repeated
      ? ` ${repeated} ran again: a killed worker had done ${repeated === 1 ? "it" : "them"}, but not committed yet.` : ""}`
  ),
};

const ko = {
  "scene.failover": "실제 노드 세 개가 브라우저에서 실행됩니다. 레코드를 쓰고, 리더를 강제 종료하고, 유실된 레코드가 있는지 찾아보세요.",
  "scene.replication": "레코드가 세 복제본에 도착하는 과정을 따라가 보세요. 그런 다음 팔로워의 연결을 끊고, 누가 기다리는지 살펴보세요.",
  "scene.lost-records": "acks=1로 써서, 리더가 확인 응답을 보낸 레코드를 잃어 보세요.",
  "scene.controller": "컨트롤러를 강제 종료하고, 나머지 노드가 새 컨트롤러를 선출하는 과정을 보세요. 그런 다음 하나 더 종료해 보세요.",
  "scene.workers": "워커가 한 번에 처리할 수 없을 만큼 작업을 보내 보세요. 워커를 추가하고, 작업 도중에 하나를 강제 종료해 보세요.",
  startCluster: "클러스터 시작",
  startNote: "8 MB를 내려받습니다. 설치는 하지 않습니다.",
  starting: "Python과 노드 세 개를 시작하는 중 …",
  cannotRun: "이 브라우저에서는 클러스터를 실행할 수 없습니다. WebAssembly, 웹 워커, DecompressionStream이 필요합니다.",
  hasFailed: (reason) => `클러스터를 실행할 수 없습니다: ${reason}`,
  reload: "새로 고침",

  isController: (node, { running, total }) => (
    `노드 ${subject(node)} 컨트롤러입니다. 컨트롤러는 파티션의 리더를 정합니다. 노드 ${total}개 중 ${running}개가 실행 중이므로 과반수입니다.`
  ),
  electing: "컨트롤러가 응답하지 않습니다. 나머지 노드가 선거를 치르며, 당선되려면 세 표 중 두 표가 필요합니다.",
  noMajority: ({ running, total }) => (
    `노드 ${total}개 중 ${running}개가 실행 중이므로 과반수가 안 됩니다. 그래서 컨트롤러가 없고, 파티션의 새 리더도 뽑을 수 없습니다. `
    + "노드를 시작하거나 동결을 해제하세요."
  ),

  worker: (number) => `워커 ${number}`,
  noWorker: "워커 없음",
  sendBurst: "작업 100개 보내기",
  addWorker: "워커 추가",
  "jobs.sent": "보냄",
  "jobs.done": "완료",
  "jobs.repeated": "반복",
  lagChart: "최근 1분의 랙",
  lagMeaning: "랙은 그룹이 아직 완료로 커밋하지 않은 작업의 수입니다. 상자 하나가 작업 하나입니다.",
  "queue.begin": "워커는 1초에 작업 다섯 개를 처리합니다. 작업을 한꺼번에 보내 보세요. 토픽은 바로 받아 두고, 차례가 올 때까지 보관합니다.",
  "queue.working": (workers) => (
    workers === 1
      ? "작업은 토픽에서 기다리고, 워커는 자기 속도대로 가져갑니다. 워커를 하나 더 추가해 보세요."
      : `워커 ${workers}개가 파티션을 나누어 맡으므로 랙이 더 빨리 줄어듭니다. 하나를 강제 종료해 보세요.`
  ),
  "queue.rebalancing": "그룹의 멤버가 바뀌어 파티션을 다시 나눕니다. 이것이 리밸런싱입니다.",
  "queue.dead": (worker) => (
    `워커 ${subject(worker)} 죽었지만 그룹은 아직 모릅니다. 하트비트 없이 6초가 지나 세션이 끝날 때까지 그 파티션은 기다립니다.`
  ),
  "queue.alone": "실행 중인 워커가 없습니다. 워커가 시작될 때까지 토픽이 작업을 보관합니다.",
  "queue.idle": (worker) => `워커 ${withParticle(worker, "은/는")} 할 일이 없습니다. 파티션 하나는 워커 하나만 맡는데, 파티션이 네 개뿐이기 때문입니다.`,
  "queue.done": (repeated) => (
    `작업이 모두 끝났고, 유실된 작업은 없습니다.${repeated
      ? ` ${repeated}개는 다시 실행되었습니다. 강제 종료된 워커가 처리했지만 아직 커밋하지 않았기 때문입니다.` : ""}`
  ),
};

export default { en, ko };
