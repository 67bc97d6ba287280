// Korean, for the picture of the cluster.

const format = (value) => value?.toLocaleString("ko") ?? "–";

export default {
  "cluster.picture": "클러스터 그림",
  "cluster.title": (nodes) => `브로커 ${nodes}대로 이루어진 클러스터`,
  "cluster.choice": "그림에 표시할 토픽",
  "cluster.allTopics": (topics) => `토픽 ${format(topics)}개 모두`,
  "cluster.leftOut": (shown, total, page) => (
    `${page}페이지: 파티션 ${format(total)}개 중 ${shown}개를 표시하고 ${format(total - shown)}개는 생략했습니다.`
  ),
  "cluster.outdated": "그림을 갱신할 수 없습니다:",
  "cluster.noReplicas": "이 노드에는 선택한 토픽의 복제본이 없습니다.",
  "cluster.retention": "보존 정책은 오래된 세그먼트부터 통째로 삭제합니다. 브로커는 이를 몇 분에 한 번만 검사합니다(기본값 5분).",
  "cluster.noSegments": "이 클러스터는 세그먼트 정보를 제공하지 않으므로 파티션까지만 표시합니다.",
  "cluster.nodeAdded": (id) => `클러스터에 노드를 추가했습니다: 노드 ${id}`,
  "cluster.configsUnknown": "노드가 응답하지 않아 설정을 읽을 수 없습니다.",

  // Replicas
  "cluster.partition": (index) => `파티션 ${index}`,
  "cluster.leader": "리더",
  "cluster.follower": "팔로워",
  "cluster.behind": "동기화 안 됨",
  "cluster.offline": "오프라인",
  "cluster.stalled": "쓰기 대기",
  "cluster.readonly": "읽기만 가능",
  "cluster.refusing": "처리 불가",
  "cluster.cutFrom": (nodes) => `✕ 연결 끊김: ${nodes.join(", ")}`,
  "cluster.writeWaits": (records) => `레코드 ${records}개가 기다리고 있습니다.`,
  "cluster.empty": (next) => (next ? `다음: ${format(next)}` : "비어 있음"),
  "cluster.start": (offset) => `오프셋 ${format(offset)}부터 읽을 수 있음`,
  "cluster.segmentsUnknown": "세그먼트를 알 수 없음",
  "cluster.moreSegments": (more) => `세그먼트 ${format(more)}개 생략`,

  // Producers and consumers
  "cluster.key": "키",
  "cluster.noKey": "키 없음",
  "cluster.lastOffset": (offset) => `마지막 오프셋 ${format(offset)}`,
  "cluster.others": "다른 프로듀서",
  "cluster.othersText": (partitions) => `파티션 ${format(partitions)}개에 썼습니다`,
  "cluster.noProducers": "레코드를 쓰면 여기에 표시됩니다.",
  "cluster.group": "그룹",
  "cluster.lag": (lag) => `랙 ${format(lag)}`,
  "cluster.idle": "유휴",
  "cluster.surplus": (members, partitions) => (
    `멤버는 ${format(members)}개인데 파티션은 ${format(partitions)}개뿐입니다. 한 파티션은 한 멤버만 읽습니다.`
  ),
  "cluster.noPartition": "할당받은 파티션이 없습니다.",
  "cluster.waiting": "리밸런싱을 기다리는 중",
  "cluster.unassigned": "할당되지 않음:",
  "cluster.noGroups": "이 파티션을 읽는 그룹이 여기에 표시됩니다.",
  "cluster.groupsUnknown": "지금은 그룹 정보를 읽을 수 없습니다.",
  "cluster.oldGroup": "마지막으로 확인한 상태",
  "cluster.moreGroups": (more) => `그룹 ${format(more)}개 생략`,
  "cluster.moreMembers": (more) => `멤버 ${format(more)}개 생략`,
  "cluster.morePartitions": (more) => `파티션 ${format(more)}개 생략`,

  "cluster.legend": "범례",
  "legend.leader": "쓰기와 읽기를 처리",
  "legend.follower": "동기화된 사본을 보관",
  "legend.behind": "레코드가 빠져 있을 수 있음",
  "legend.offline": "노드가 응답하지 않음",
  "legend.stalled": "다른 노드를 기다리는 리더",
  "legend.readonly": "동기화된 복제본이 모자란 리더",
  "legend.refusing": "마지막 리더. 요청을 처리하지 않음",
  "legend.compacted": "컴팩션으로 레코드가 지워졌을 수 있음",
  "legend.segment": "세그먼트: 파일 하나와 그 오프셋 범위",
  "legend.active": "활성 세그먼트: 새 레코드가 추가됨",
  "legend.own": "이 페이지에서 쓴 레코드(키의 첫 글자)",
  "legend.offsets": "오프셋: 파티션 안에서의 위치",
  "legend.node": "브로커: 서버 한 대",
  "legend.controller": "리더를 정하는 노드",
  "legend.lag": "그룹이 아직 커밋하지 않은 레코드 수",

  "change.write": (name, offset, key) => (
    `${key ? `키가 “${key}”인` : "키가 없는"} 레코드가 ${name} 파티션의 오프셋 ${format(offset)}에 저장되었습니다.`
  ),
  "change.roll": (name, offset) => `${name} 파티션의 새 세그먼트가 오프셋 ${format(offset)}에서 시작합니다.`,
  "change.delete": (name, offset) => `${name} 파티션에서 오프셋 ${format(offset)} 이전의 세그먼트가 삭제되었습니다.`,
  "change.leader": (name, node) => `${name} 파티션의 새 리더는 노드 ${node}입니다.`,
  "change.noLeader": (name) => `${name} 파티션에 리더가 없어서 쓰거나 읽을 수 없습니다.`,
  "change.rebalance": (group, members) => `${group} 그룹의 리밸런싱이 끝났습니다. 멤버는 ${format(members)}개입니다.`,

  "try.keys": "키가 파티션을 정합니다",
  "try.keys.text":
    "같은 키를 여러 번 쓰고, 원하는 키도 직접 써 보세요. 키의 해시가 파티션을 고르므로 같은 키는 같은 파티션에 순서대로 "
    + "저장됩니다. 여기서는 세그먼트 하나에 레코드가 네 개쯤 들어가고, 보존 정책은 세그먼트를 세 개까지 남깁니다.",
  "try.flow": "그룹이 몰린 요청을 처리하는 모습: 흐름 →",
  "try.writeKeys": (keys) => `${keys.join(", ")} 쓰기`,
  "try.end": "끝내고 실험 토픽 삭제",
};
