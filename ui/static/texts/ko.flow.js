// Korean, for the page Flow. A text "flow.say.…" has two parts: what happens, and why.

import { withParticle } from "./particles.js";

const format = (value) => value.toLocaleString("ko");
const subject = (value) => withParticle(value, "이/가");
const members = (value) => ["멤버 하나", "멤버 둘", "멤버 셋"][value - 1];

export default {
  "flow": "흐름",
  "flow.start": "시작",
  "flow.starting": "시작하는 중 …",
  "flow.end": "끝내기",
  "flow.producer": "프로듀서",
  "flow.rate": (rate) => `초당 레코드 ${rate}개`,
  "flow.heldBack": (rate) => `초당 ${rate}개보다 늦추는 중`,
  "flow.rate.less": "더 적게 보내기",
  "flow.rate.more": "더 많이 보내기",
  "flow.burst": (records) => `${format(records)}개 한꺼번에`,
  "flow.group": "컨슈머 그룹",
  "flow.work": (ms) => `레코드당 ${ms} ms`,
  "flow.work.less": "처리 시간 줄이기",
  "flow.work.more": "처리 시간 늘리기",
  "flow.second": "두 번째 그룹",
  "flow.secondReads": "그룹 2 읽는 중",
  "flow.secondAt": "그룹 2:",
  "flow.add": "멤버 추가",
  "flow.stop": "중지",
  "flow.crash": "강제 종료",
  "flow.offset": "오프셋",
  "flow.noMember": "멤버 없음",
  "flow.member": (number) => `멤버 ${number}`,
  "flow.member.working": (pace) => `초당 ${pace}개 처리`,
  "flow.member.idle": "유휴: 파티션 없음",
  "flow.member.joining": "참여하는 중 …",
  "flow.member.stopping": "떠나는 중 …",
  "flow.member.crashed": "강제 종료됨",
  "flow.seconds": (seconds) => `${seconds}초`,
  "flow.nodes": "노드 강제 종료·시작",
  "flow.key.waiting": "로그에서 대기 중",
  "flow.key.open": "처리했지만 커밋 전",
  "flow.key.committed": "커밋된 오프셋",
  "flow.key.oldCommit": "마지막으로 확인한 커밋",
  "flow.key.stored": "처리 후에도 보관",

  "flow.total": "대기 중",
  "flow.chart": "최근 1분 동안 밀린 레코드 수",
  "flow.ago": (seconds) => `${seconds}초 전`,
  "flow.now": "지금",
  "flow.mark.burst": "폭주",
  "flow.mark.add": (member) => `+ 멤버 ${member}`,
  "flow.mark.stop": "중지",
  "flow.mark.crash": "강제 종료",
  "flow.sent": "전송",
  "flow.done": "처리",
  "flow.twice": "두 번 처리",
  "flow.lost": "유실",

  "flow.say.intro": [
    "요청이 워커가 처리하는 속도보다 빨리 들어오면 어떻게 될까요?",
    "여기서 요청은 레코드이고, 워커는 그룹의 멤버입니다.",
    "강조된 버튼을 차례로 눌러 보세요.",
  ],
  "flow.say.foreign": ["이 페이지에는 전용 클러스터가 필요합니다.", "다음 명령으로 시작하세요: minikafka cluster --ui"],
  "flow.say.outdated": ["이 그림은 최신 상태가 아닙니다.", "그림을 갱신할 수 없어 마지막으로 확인한 값을 표시합니다."],
  "flow.say.stopped": ["흐름이 멈췄습니다.", ""],
  "flow.say.ending": ["흐름이 끝나서 토픽과 그룹을 삭제하는 중입니다.", "멈춘 노드가 있으면 노드를 시작할 때까지 기다립니다."],
  "flow.say.resumed": ["프로듀서가 멈춰 있다가 다시 보내기 시작했습니다.", "이 페이지가 1분 동안 보이지 않으면 프로듀서를 멈춥니다."],
  "flow.say.joining": ["첫 멤버가 그룹에 참여합니다.", "그룹은 토픽의 파티션을 멤버들에게 나눠 줍니다."],
  "flow.say.rebalancing": ["그룹이 파티션을 다시 나눕니다.", "이것이 리밸런싱입니다. 멤버가 바뀔 때마다 일어납니다."],
  "flow.say.alone": ["실행 중인 멤버가 없습니다.", "멤버가 시작될 때까지 로그가 레코드를 보관합니다."],
  "flow.say.quiet": ["들어오는 레코드도, 기다리는 레코드도 없습니다.", "", "프로듀서의 속도를 높이거나 한꺼번에 보내 보세요."],
  "flow.say.keepsUp": (run) => [
    `${withParticle(members(run.members), "으로/로")} 충분합니다.`,
    `초당 ${run.rate}개가 들어오고, ${run.capacity}개까지 처리할 수 있습니다.`,
  ],
  "flow.say.burst": ({ each, seconds }) => [
    "처리 속도보다 빠르게 요청이 몰려서, 레코드가 로그에서 기다립니다.",
    `멤버 하나는 초당 ${each}개만 처리합니다. 따라잡는 데 ${seconds}초가 걸립니다.`,
  ],
  "flow.say.draining": ({ each, seconds }) => [
    "레코드는 차례가 올 때까지 로그에서 기다립니다.",
    `멤버 하나가 초당 ${each}개를 처리합니다. 따라잡는 데 ${seconds}초가 걸립니다.`,
  ],
  "flow.say.shared": (run) => [
    `${subject(members(run.members))} 파티션을 나눠 맡아서, 밀린 레코드가 더 빨리 줄어듭니다.`,
    `각각 초당 ${run.each}개를 처리합니다. 일이 가장 많은 멤버가 따라잡는 데 ${run.seconds}초가 걸립니다.`,
  ],
  "flow.say.overloaded": ({ rate, capacity }) => [
    "그룹이 처리하는 것보다 빨리 들어와서, 밀린 레코드가 늘어납니다.",
    `초당 ${rate}개가 들어오는데, 그룹은 ${capacity}개만 처리할 수 있습니다.`,
  ],
  "flow.say.uneven": ({ share, each }) => [
    "파티션 두 개를 맡은 멤버가 뒤처집니다.",
    `초당 ${share}개를 받는데 ${each}개만 처리할 수 있습니다. 다른 멤버는 이를 도울 수 없습니다.`,
  ],
  "flow.say.level": ({ each }) => [
    "멤버에게 여유가 없어서, 밀린 레코드가 줄지 않습니다.",
    `초당 ${each}개가 새로 들어오는데, 처리할 수 있는 양도 딱 그만큼입니다.`,
  ],
  "flow.say.full": ({ limit }) => [
    `대기 중인 레코드가 ${format(limit)}개가 되어 이 페이지가 프로듀서를 늦춥니다.`,
    "실제 프로듀서는 계속 보내고 로그도 계속 커집니다.",
    "그룹을 보강하거나 속도를 낮추세요.",
  ],
  "flow.say.idle": ({ member }) => [
    `멤버 ${withParticle(member, "은/는")} 할 일이 없습니다. 그룹에서 한 파티션은 한 멤버만 읽습니다.`,
    "파티션이 세 개이므로 세 멤버만 일합니다. 네 번째 멤버는 다른 멤버가 빠져야 일을 넘겨받습니다.",
  ],
  "flow.say.crashed": ({ member, seconds, open }) => [
    `멤버 ${subject(member)} 죽었습니다. 그룹이 알아차릴 때까지 ${seconds}초 동안 레코드가 기다립니다.`,
    open
      ? `마지막 커밋 뒤에 레코드 ${format(open)}개를 처리했습니다. 진행 위치는 커밋해야만 저장됩니다.`
      : "처리한 레코드를 모두 커밋했으므로, 다음 멤버가 반복할 레코드는 없습니다.",
  ],
  "flow.say.crashedIdle": ({ member, seconds }) => [
    `멤버 ${subject(member)} 죽었습니다. 그룹은 ${seconds}초 뒤에 알아차립니다.`,
    "맡은 파티션이 없었으므로 잃을 작업도 없습니다.",
  ],
  "flow.say.repeated": ({ member, twice, hasOthers }) => [
    `유실은 없지만, 레코드 ${format(twice)}개가 두 번 처리되었습니다.`,
    `커밋은 로그에서의 위치를 저장합니다. 멤버 ${subject(member)} 다음 커밋 전에 죽어서, 그사이의 작업이 반복되었습니다.`
      + (hasOthers ? " 이 수에는 다른 장애로 반복된 것도 들어 있습니다." : ""),
  ],
  "flow.say.recovered": ({ member }) => [
    `그룹은 멤버 ${member} 없이 계속하고, 유실은 없습니다.`,
    "멤버들은 커밋된 오프셋에서 이어서 처리합니다.",
  ],
  "flow.say.second": [
    "읽어도 지워지지 않습니다. 두 번째 그룹이 같은 레코드를 읽습니다.",
    "가장 오래된 레코드부터, 자기만의 오프셋으로, 자기 속도대로 읽습니다.",
  ],
  "flow.say.secondDone": [
    "두 번째 그룹이 따라잡았습니다. 두 그룹 모두 모든 레코드를 받습니다.",
    "읽어도 지워지지 않으며, 오프셋은 그룹마다 따로 있습니다.",
  ],
  "flow.say.lost": ({ lost }) => [
    `이 그룹은 레코드 ${format(lost)}개를 놓쳤습니다.`,
    "어떤 멤버도 처리하지 않은 레코드를 커밋된 오프셋이 지나갔습니다.",
  ],
  "flow.say.blocked": ({ records, obstacle }) => [`프로듀서가 레코드 ${format(records)}개의 확인 응답을 기다립니다.`, obstacle],
  "flow.say.noMajority": [
    "노드의 과반수가 남아 있지 않아 클러스터가 요청을 처리하지 못합니다.",
    "멤버는 이미 가져온 레코드만 처리할 수 있고, 커밋은 할 수 없습니다.",
    "노드를 시작하거나 연결을 복구하세요.",
  ],
  "flow.say.noCoordinator": [
    "그룹의 코디네이터인 노드가 응답하지 않습니다.",
    "코디네이터가 응답할 때까지 멤버는 커밋할 수 없고, 여기 표시된 커밋된 오프셋은 예전 값일 수 있습니다.",
  ],
};
