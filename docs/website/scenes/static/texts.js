// The texts that only the scenes have. All others are those of the web UI.

import { withParticle } from "./ui/texts/particles.js";

const subject = (value) => withParticle(value, "이/가");

const en = {
  "scene.failover": "Three real nodes, in your browser. Write records, kill the leader, and look for a lost one.",
  "scene.replication": "Follow a record to all three replicas. Then cut off a follower, and see who waits for it.",
  "scene.lost-records": "Write with acks=1, and lose a record that the leader has acknowledged.",
  "scene.controller": "Kill the controller, and watch the other nodes elect a new one. Then kill one more.",
  "scene.workers": "Send a burst that one worker cannot keep up with. Add more, and crash one in the middle of its work.",
  startCluster: "Start the cluster",
  startNote: "Loads 8 MB. Nothing is installed.",
  starting: "Starting Python and three nodes …",
  isSlow: "The start takes unusually long. You can wait, or try again.",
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
  noLinks: "The nodes that run cannot reach each other. So there is no majority, and no controller. Restore a link.",
};

const ko = {
  "scene.failover": "실제 노드 세 개가 브라우저에서 실행됩니다. 레코드를 쓰고, 리더를 강제 종료하고, 유실된 레코드가 있는지 찾아보세요.",
  "scene.replication": "레코드가 세 복제본에 도착하는 과정을 따라가 보세요. 그런 다음 팔로워의 연결을 끊고, 누가 기다리는지 살펴보세요.",
  "scene.lost-records": "acks=1로 써서, 리더가 확인 응답을 보낸 레코드를 잃어 보세요.",
  "scene.controller": "컨트롤러를 강제 종료하고, 나머지 노드가 새 컨트롤러를 선출하는 과정을 보세요. 그런 다음 하나 더 종료해 보세요.",
  "scene.workers": "워커 하나로는 감당할 수 없을 만큼 요청을 보내 보세요. 워커를 추가하고, 작업 도중에 하나를 강제 종료해 보세요.",
  startCluster: "클러스터 시작",
  startNote: "8 MB를 내려받습니다. 설치는 하지 않습니다.",
  starting: "Python과 노드 세 개를 시작하는 중 …",
  isSlow: "시작이 평소보다 오래 걸립니다. 더 기다리거나 다시 시도하세요.",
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
  noLinks: "실행 중인 노드가 서로 통신하지 못합니다. 그래서 과반수가 안 되고 컨트롤러도 없습니다. 연결을 복구하세요.",
};

export default { en, ko };
