// Sentences of the nodes and of the server in Korean, by their English form.
//
//   {}       a value, such as the id of a broker
//   {text}   a phrase that this list has too
//   {list}   values or phrases with commas between them
//   {error}  a message that stays English
//
// "{2}" in the Korean sentence is the second of them. Of "이/가" and similar particles, the one that
// fits the value before it is shown. A sentence that is not here stays English.

export default {
  // Several phrases
  "{}: {text}": "{1}: {2}",
  "{text}, and {text}": "{1}. {2}",
  "{text}; {text}": "{1}. {2}",
  "{text}; in-sync replicas: {}": "{1}. 동기화된 복제본: {2}",
  "{text}; options: {list}": "{1}. 설정: {2}",

  // What a broker or a member of a group has done
  "has started again": "다시 시작되었습니다",
  "is shutting down": "종료하는 중입니다",
  "is fenced": "펜싱되었습니다",
  "was unregistered": "등록 해제되었습니다",
  "has handed over its partitions": "파티션을 모두 넘겨주었습니다",
  "has not sent a heartbeat for {} s": "{1}초 동안 하트비트를 보내지 않았습니다",
  "has no replica any more": "더 이상 복제본을 맡지 않습니다",
  "has joined": "참여했습니다",
  "has not given up its partitions in time": "제때 파티션을 반납하지 않았습니다",
  "has left": "나갔습니다",
  "has joined again with other partitions": "다른 파티션을 맡은 채 다시 참여했습니다",
  "has not joined again in time": "제때 다시 참여하지 않았습니다",
  "has not requested its partitions in time": "제때 파티션을 요청하지 않았습니다",
  "has requested it as the leader of the group": "그룹 리더로서 리밸런싱을 요청했습니다",
  "has subscribed to other topics": "다른 토픽을 구독했습니다",

  // The controller and the brokers
  "node {} is the active controller": "노드 {1}이/가 활성 컨트롤러가 되었습니다",
  "node {} is the active controller; before, it was node {}": "활성 컨트롤러가 노드 {2}에서 노드 {1}으로/로 바뀌었습니다",
  "node {} asks for an election, because the controller, node {}, is unreachable":
    "컨트롤러인 노드 {2}에 연결할 수 없습니다. 그래서 노드 {1}이/가 컨트롤러 선출을 요청합니다",
  "node {} is down or cut off": "노드 {1}이/가 멈췄거나 연결이 끊겼습니다",
  "node {} has been down or cut off for {} min": "노드 {1}이/가 {2}분째 멈춰 있거나 연결이 끊겨 있습니다",
  "node {} is back after {} s": "노드 {1}이/가 {2}초 만에 돌아왔습니다",
  "node {} has caught up: all its replicas are in sync": "노드 {1}이/가 따라잡았습니다. 이 노드의 모든 복제본이 동기화되었습니다",
  "there is no controller: {} of {} voters {} reachable, and a majority needs {}: {text}":
    "컨트롤러가 없습니다. 투표자 {2}개 중 {1}개에만 연결할 수 있는데 과반수는 {4}개입니다. {5}",
  "start {error}": "다음 노드를 시작하세요: {1}",
  "check whether {error} may be off, cut off or overloaded": "다음 노드가 꺼졌거나 연결이 끊겼거나 과부하 상태인지 확인하세요: {1}",
  "a majority of the voters is reachable again": "투표자의 과반수에 다시 연결할 수 있습니다",
  "node {} votes with directory {}": "노드 {1}이/가 {2} 디렉터리로 투표합니다",
  "node {} has a new directory: the old one has no vote": "노드 {1}의 디렉터리가 바뀌었습니다. 이전 디렉터리에는 투표권이 없습니다",
  "all nodes support storage format {}: from now on, earlier releases refuse their data directories":
    "모든 노드가 저장 형식 {1}을/를 지원합니다. 이제 이전 버전은 이 데이터 디렉터리를 열지 않습니다",
  "log recovery is reading {}, at offset {}": "로그 복구: {1}의 레코드를 읽는 중입니다(오프셋 {2})",
  "broker {} {text}": "브로커 {1}이/가 {2}",
  "broker {} registered at {}": "브로커 {1}이/가 {2} 주소로 등록되었습니다",
  "broker {} is unfenced: it can lead partitions": "브로커 {1}의 펜싱이 해제되었습니다. 이제 파티션의 리더가 될 수 있습니다",
  "broker {} is fenced: it leads no partitions and leaves the in-sync replicas":
    "브로커 {1}이/가 펜싱되었습니다. 어떤 파티션의 리더도 될 수 없고, 동기화된 복제본에서 빠집니다",
  "broker {} is fenced, because it {text}: it leads no partitions and leaves the in-sync replicas":
    "브로커 {1}이/가 {2}. 그래서 펜싱되었습니다. 어떤 파티션의 리더도 될 수 없고, 동기화된 복제본에서 빠집니다",
  "broker {} is shutting down: other brokers take over its partitions":
    "브로커 {1}이/가 종료하는 중입니다. 다른 브로커가 파티션을 이어받습니다",
  "broker {} has new options: {list}": "브로커 {1}의 설정이 바뀌었습니다: {2}",
  "group {} has new options: {list}": "{1} 그룹의 설정이 바뀌었습니다: {2}",
  "every broker has new options: {list}": "모든 브로커의 설정이 바뀌었습니다: {1}",
  "{} is reset": "{1}=기본값",
  "no controller answers; this broker keeps leading while its followers fetch":
    "컨트롤러가 응답하지 않습니다. 팔로워가 레코드를 가져가는 동안에는 이 브로커가 리더를 계속 맡습니다",
  "this broker stops leading {} partitions, because it has exchanged no heartbeats with the controller for too long; it leads them again after the next one, unless they have new leaders by then":
    "컨트롤러와 오랫동안 하트비트를 주고받지 못했습니다. 그래서 이 브로커는 파티션 {1}개의 리더 역할을 멈춥니다. 다시 주고받으면 리더를 다시 맡습니다. 단, 그동안 새 리더가 정해진 파티션은 맡지 않습니다",

  // Topics
  "topic {} was created with {} partition and replication factor {}":
    "{1} 토픽이 만들어졌습니다. 파티션 {2}개, 파티션마다 복제본 {3}개",
  "topic {} was created with {} partitions and replication factor {}":
    "{1} 토픽이 만들어졌습니다. 파티션 {2}개, 파티션마다 복제본 {3}개",
  "topic {} was deleted": "{1} 토픽이 삭제되었습니다",
  "topic {} has new options: {list}": "{1} 토픽의 설정이 바뀌었습니다: {2}",
  "{} was created on brokers {}": "{1} 파티션이 브로커 {2}에 만들어졌습니다",

  // The leader and the replicas of a partition
  "broker {} is the new leader in epoch {}": "브로커 {1}이/가 에포크 {2}의 새 리더가 되었습니다",
  "broker {} is the new leader in epoch {}, because broker {} {text}":
    "브로커 {3}이/가 {4}. 그래서 브로커 {1}이/가 에포크 {2}의 새 리더가 되었습니다",
  "broker {} is the new leader in epoch {}, because it is available again":
    "브로커 {1}을/를 다시 사용할 수 있습니다. 그래서 에포크 {2}의 리더가 되었습니다",
  "broker {} is the new leader in epoch {}, because its log is longer than those of the eligible replicas":
    "브로커 {1}의 로그가 리더 자격이 있는 복제본의 로그보다 깁니다. 그래서 에포크 {2}의 새 리더가 되었습니다",
  "broker {} is the new leader in epoch {}, because it is the preferred leader":
    "복제본 목록의 첫 번째인 브로커 {1}이/가 에포크 {2}의 리더가 되었습니다",
  "broker {} is the new leader in epoch {}, although it was not in sync: acknowledged records may be lost":
    "동기화되지 않은 브로커 {1}이/가 에포크 {2}의 새 리더가 되었습니다. 확인 응답을 받은 레코드가 유실될 수 있습니다",
  "broker {} is the new leader in epoch {}, with the longest log, because no replica was in sync: acknowledged records may be lost":
    "동기화된 복제본이 없어서 로그가 가장 긴 브로커 {1}이/가 에포크 {2}의 새 리더가 되었습니다. 확인 응답을 받은 레코드가 유실될 수 있습니다",
  "there is no leader; it needs all replicas, to elect the longest log":
    "리더가 없습니다. 가장 긴 로그를 선출하려고 모든 복제본을 기다립니다",
  "there is no leader, because broker {} {text}; it needs all replicas, to elect the longest log":
    "브로커 {1}이/가 {2}. 그래서 리더가 없습니다. 가장 긴 로그를 선출하려고 모든 복제본을 기다립니다",
  "there is no leader; it needs broker {} with its data": "리더가 없습니다. 데이터를 가진 브로커 {1}을/를 기다립니다",
  "there is no leader; it needs broker {} or {} with its data":
    "리더가 없습니다. 데이터를 가진 브로커 {1} 또는 {2}을/를 기다립니다",
  "there is no leader, because broker {} {text}; it needs broker {} with its data":
    "브로커 {1}이/가 {2}. 그래서 리더가 없습니다. 데이터를 가진 브로커 {3}을/를 기다립니다",
  "there is no leader, because broker {} {text}; it needs broker {} or {} with its data":
    "브로커 {1}이/가 {2}. 그래서 리더가 없습니다. 데이터를 가진 브로커 {3} 또는 {4}을/를 기다립니다",
  "{text}, or an unclean election, which may lose records":
    "{1}. 언클린 리더 선출로도 리더를 정할 수 있지만, 그러면 레코드가 유실될 수 있습니다",
  "in-sync replicas: {}": "동기화된 복제본: {1}",
  "in-sync replicas: {}, because broker {} has caught up": "브로커 {2}이/가 리더를 따라잡았습니다. 동기화된 복제본: {1}",
  "in-sync replicas: {}, because broker {} has fallen behind": "브로커 {2}이/가 리더보다 뒤처졌습니다. 동기화된 복제본: {1}",
  "in-sync replicas: {}, because broker {} {text}": "브로커 {2}이/가 {3}. 동기화된 복제본: {1}",
  "broker {} leaves the in-sync replicas, because it has not caught up for {} s: its log ends at offset {}, the leader's log at offset {}":
    "브로커 {1}이/가 {2}초 동안 리더를 따라잡지 못했습니다. 그래서 동기화된 복제본에서 빠집니다. 로그의 끝은 오프셋 {3}, 리더의 로그는 오프셋 {4}입니다",
  "the reassignment to replicas {} has begun": "복제본을 브로커 {1}으로/로 옮기기 시작했습니다",
  "the reassignment to replicas {} is complete": "복제본을 브로커 {1}으로/로 모두 옮겼습니다",
  "this follower removed its records from offset {} to {}, because the leader, broker {}, does not have them":
    "리더인 브로커 {3}에 오프셋 {1}부터 {2}까지의 레코드가 없습니다. 그래서 이 팔로워는 자기 로그에서 이 레코드를 잘라 냈습니다",
  "the log restarts at offset {}, because the leader, broker {}, has deleted the records from offset {} to {}":
    "리더인 브로커 {2}이/가 오프셋 {3}부터 {4}까지의 레코드를 삭제했습니다. 그래서 로그가 오프셋 {1}부터 다시 시작됩니다",
  "cannot fetch from broker {}, retrying: {error}": "브로커 {1}에서 레코드를 가져올 수 없어 다시 시도합니다: {2}",

  // Disks and clocks
  "the disk has room again": "디스크에 다시 여유 공간이 생겼습니다",
  "the disk finishes its flushes again": "디스크가 다시 플러시를 완료합니다",
  "the clock of this node agrees with the cluster again": "이 노드의 시계가 다시 클러스터와 일치합니다",

  // Retention and compaction
  "retention deleted the records from offset {} to {} ({} bytes)":
    "보존 정책에 따라 오프셋 {1}부터 {2}까지의 레코드를 삭제했습니다({3}바이트)",
  "freed the space of offsets {} to {} ({} bytes), which a client had deleted":
    "클라이언트가 삭제한 오프셋 {1}부터 {2}까지의 공간을 확보했습니다({3}바이트)",
  "freed the space of offsets {} to {} ({} bytes), which had expired or been deleted":
    "만료되었거나 삭제된 오프셋 {1}부터 {2}까지의 공간을 확보했습니다({3}바이트)",
  "deleted partitions whose topics no longer exist: {} ({})": "삭제된 토픽의 파티션 {1}개를 지웠습니다({2})",
  "compacted the log up to offset {}, which freed {} bytes": "오프셋 {1}까지 로그를 컴팩션하여 {2}바이트를 확보했습니다",

  // Share partitions
  "share group {}: {text} of {} came back after delivery {}, because {text}":
    "공유 그룹 {1}: {5}. 그래서 {4}번 전달한 {3}의 {2}을/를 다시 전달합니다",
  "share group {}: gave up {text} of {} after delivery {}, because {text}":
    "공유 그룹 {1}: {5}. 그래서 {4}번 전달한 {3}의 {2}을/를 더 이상 전달하지 않습니다",
  "share group {}: gave up {text} of {}, because delivery {} has reached the limit, and {text}":
    "공유 그룹 {1}: {5}. 전달 횟수가 한도인 {4}번에 이르러 {3}의 {2}을/를 더 이상 전달하지 않습니다",
  "offset {}": "오프셋 {1}",
  "offsets {} to {}": "오프셋 {1}~{2}",
  "member {} has released it": "{1} 멤버가 레코드를 반납했습니다",
  "member {} has released them": "{1} 멤버가 레코드를 반납했습니다",
  "member {} has rejected it": "{1} 멤버가 레코드를 거부했습니다",
  "member {} has rejected them": "{1} 멤버가 레코드를 거부했습니다",
  "the lock of member {} has expired": "{1} 멤버의 잠금이 만료되었습니다",
  "the share session of member {} has ended": "{1} 멤버의 공유 세션이 끝났습니다",
  "share group {}: {} unfinished offsets of {} are deleted; the log starts at offset {}":
    "공유 그룹 {1}: {3}에서 처리가 끝나지 않은 오프셋 {2}개가 삭제되었습니다. 로그는 오프셋 {4}에서 시작합니다",
  "share group {}: starts at offset {} of {}, because share.auto.offset.reset is {}":
    "공유 그룹 {1}: share.auto.offset.reset={4} 설정에 따라 {3}의 오프셋 {2}부터 읽기 시작합니다",
  "share group {}: this broker delivers {} from offset {} in leader epoch {}; any records that an earlier leader had locked come back":
    "공유 그룹 {1}: 이 브로커가 리더 에포크 {4}에서 {2}의 레코드를 오프셋 {3}부터 전달합니다. 이전 리더가 잠가 둔 레코드가 있으면 다시 전달합니다",

  // Groups and transactions
  "group {}: {text}": "그룹 {1}: {2}",
  "rebalance to generation {} with {text}": "리밸런싱으로 세대 {1}이/가 시작되었습니다. {2}",
  "rebalance to generation {} with {text}, because {text}": "{3}. 그래서 리밸런싱으로 세대 {1}이/가 시작되었습니다. {2}",
  "assignment for epoch {} with {text}": "에포크 {1}의 할당을 계산했습니다. {2}",
  "assignment for epoch {} with {text}, because {text}": "{3}. 그래서 에포크 {1}의 할당을 계산했습니다. {2}",
  "assignment for epoch {} with {text}, because {text}; {text}": "{3}. 그래서 에포크 {1}의 할당을 계산했습니다. {2}. {4}",
  "member {} gets {}": "{1} 멤버가 받는 파티션: {2}",
  "{text}; ...": "{1} 등",
  "changes to the consumer protocol": "컨슈머 프로토콜로 바뀝니다",
  "changes to the classic protocol": "클래식 프로토콜로 바뀝니다",
  "the group has only classic members": "그룹에 클래식 멤버만 남았습니다",
  "the subscribed topics have changed": "구독한 토픽이 바뀌었습니다",
  "other topics match {}": "{1}에 일치하는 토픽이 바뀌었습니다",
  "topic {} has 1 partition": "{1} 토픽의 파티션이 1개가 되었습니다",
  "topic {} has {} partitions": "{1} 토픽의 파티션이 {2}개가 되었습니다",
  "the state of {list} is initialized": "{1}의 상태가 초기화되었습니다",
  "the state of {list} is deleted": "{1}의 상태를 삭제했습니다",
  "the start offset of {list} is reset": "{1}의 시작 오프셋을 재설정했습니다",
  "no members": "멤버 없음",
  "1 member": "멤버 1개",
  "{} members": "멤버 {1}개",
  "member {} {text}": "{1} 멤버가 {2}",
  "member {} could not be stored ({})": "{1} 멤버를 저장하지 못했습니다({2})",
  "the assignment could not be stored ({})": "할당 결과를 저장하지 못했습니다({1})",
  "aborting the transaction of transactional id {}: it exceeded its timeout of {} ms":
    "트랜잭션 ID {1}의 트랜잭션이 타임아웃 {2}ms를 넘겼습니다. 그래서 트랜잭션을 중단합니다",

  // Queues
  "queue {} has no job with the id {}; it may have finished": "{1} 큐에 ID가 {2}인 작업이 없습니다. 이미 끝났을 수 있습니다",
  "job {} cannot be retried: its dead letter or its record is gone": "{1} 작업의 데드 레터나 원본 레코드가 없어서 재시도할 수 없습니다",
  "job {} is {}, so there is nothing to cancel": "{1} 작업은 {2} 상태여서 취소할 수 없습니다",
  "job {} is {}: only a retrying or dead job can be retried": "{1} 작업은 {2} 상태입니다. 재시도 중이거나 데드 레터가 된 작업만 재시도할 수 있습니다",
  "this user may not write to partition {} of topic {}, or create it; to allow it: {}":
    "이 사용자에게는 {2} 토픽의 {1}번 파티션에 쓰거나 이를 만들 권한이 없습니다. 다음 명령으로 허용할 수 있습니다: {3}",

  // Connections
  "connection {} closed after {} s: idle": "{2}초 동안 사용되지 않은 연결 {1}을/를 닫았습니다",
  "connection {} closed after {} s: the client does not read its responses":
    "클라이언트가 {2}초 동안 응답을 읽지 않았습니다. 그래서 연결 {1}을/를 닫았습니다",
  "node {} does not report its events: {error}": "노드 {1}이/가 이벤트를 보내지 않습니다: {2}",

  // Sources of configs
  "default config": "기본값",
  "static broker config": "노드의 시작 옵션",
  "dynamic topic config": "토픽에서 변경됨",
  "dynamic group config": "그룹에서 변경됨",
  "dynamic broker config": "노드에서 변경됨",
  "dynamic default broker config": "모든 노드에서 변경됨",

  // Errors by their code, for sentences that are not in this list. The first one stands for all other codes.
  // A text must fit every cause of its code.
  "UNKNOWN_SERVER_ERROR": "요청을 처리하지 못했습니다. 원인은 “자세히”에 영어로 나와 있습니다.",
  "INVALID_TOPIC_EXCEPTION": "쓸 수 없는 토픽 이름입니다. 이유는 “자세히”에 영어로 나와 있습니다.",
  "TOPIC_ALREADY_EXISTS": "같은 이름의 토픽이 이미 있습니다. 다른 이름을 쓰세요.",
  "UNKNOWN_TOPIC_OR_PARTITION": "클러스터에 이 토픽이나 파티션이 없습니다.",
  "INVALID_PARTITIONS": "클러스터가 허용하지 않는 파티션 수입니다. 더 작은 수를 입력하세요.",
  "INVALID_REPLICATION_FACTOR": "복제본 수는 실행 중인 노드 수보다 많을 수 없습니다.",
  "INVALID_CONFIG": "이 설정에 쓸 수 없는 값입니다. 허용되는 값은 “자세히”를 참고하세요.",
  "INVALID_RECORD": "토픽이 이 레코드를 받지 않습니다. 컴팩션 토픽이라면 키가 있어야 합니다.",
  "POLICY_VIOLATION": "클러스터의 한도나 정책이 이 변경을 허용하지 않습니다. 이유는 “자세히”에 영어로 나와 있습니다.",
  "NOT_ENOUGH_REPLICAS": "동기화된 복제본이 부족합니다. 멈춘 노드를 시작하세요.",
  "LEADER_NOT_AVAILABLE": "리더가 없는 파티션이 있습니다. 멈춘 노드를 시작하세요.",
  "BROKER_NOT_AVAILABLE": "클러스터에 이 노드가 없거나, 노드가 실행 중이 아닙니다.",
  "GROUP_ID_NOT_FOUND": "클러스터에 이 그룹이나 큐가 없습니다.",
  "NON_EMPTY_GROUP": "그룹에 멤버가 있습니다. 먼저 컨슈머를 모두 종료하세요.",
  "UNKNOWN_MEMBER_ID": "그룹에 멤버가 있습니다. 먼저 컨슈머를 모두 종료하세요.",
  "SASL_AUTHENTICATION_FAILED": "클러스터에 로그인하지 못했습니다. 웹 UI의 클라이언트 설정을 확인하세요.",
  "{}_AUTHORIZATION_FAILED": "웹 UI의 사용자에게 필요한 권한이 없습니다({1}).",

  // Refusals of a new topic
  "invalid topic name '{}': use only ASCII letters, digits, '.', '_' and '-'":
    "쓸 수 없는 토픽 이름입니다: {1}. 영문자, 숫자, '.', '_', '-'만 쓸 수 있습니다",
  "a topic name can have at most {} characters, not {}": "토픽 이름은 {1}자까지 쓸 수 있습니다",
  "topic '{}' collides with '{}': '.' and '_' count as the same character":
    "{1} 토픽은 기존 {2} 토픽과 이름이 충돌합니다. '.'과 '_'는 같은 문자로 취급됩니다",
  "topic '{}' collides with '{}': file names on this disk ignore case, so both would have the same directory":
    "{1} 토픽은 기존 {2} 토픽과 이름이 충돌합니다. 이 디스크는 파일 이름의 대소문자를 구분하지 않습니다",
  "a topic can have at most {} partitions, not {}": "토픽 하나에는 파티션을 {1}개까지만 만들 수 있습니다",
  "broker {} would have {} replicas, but its limit of open files allows only {}: raise that limit (ulimit -n) and restart the broker, or use fewer partitions":
    "브로커 {1}의 복제본이 {2}개가 되는데, 열 수 있는 파일 수의 한도로는 {3}개까지만 가능합니다. 한도(ulimit -n)를 높이고 브로커를 다시 시작하거나, 파티션 수를 줄이세요",
  "'{}' is an internal topic, which the cluster creates when it needs it":
    "{1}은/는 내부 토픽입니다. 필요할 때 클러스터가 직접 만듭니다",

  // Refusals of the web UI
  "topic '{}' is only compacted: to delete its records, add delete to its cleanup.policy":
    "{1} 토픽은 컴팩션만 합니다. 레코드를 삭제하려면 cleanup.policy에 delete를 추가하세요",
  "the offsets of group '{}' have changed in the meantime, so it was not deleted":
    "{1} 그룹의 오프셋이 그사이에 바뀌었습니다. 그래서 그룹을 삭제하지 않았습니다",
  "without the records of '{}', dead letters could be resent twice; delete the topic '{}' first":
    "{1} 토픽의 레코드가 없으면 데드 레터를 두 번 보낼 수 있습니다. 먼저 {2} 토픽을 삭제하세요",
  "reading needs the token: open the URL that the command printed": "읽으려면 토큰이 필요합니다. 명령이 마지막으로 출력한 URL 전체를 여세요",
  "topic '{}' has no partition {}": "{1} 토픽에는 파티션 {2}이/가 없습니다",
  "topic '{}' was deleted and created again, so nothing was changed":
    "{1} 토픽이 그사이에 삭제되었다가 다시 만들어졌습니다. 그래서 아무것도 변경하지 않았습니다",
  "the offsets of group '{}' have changed in the meantime, so none was reset":
    "{1} 그룹의 오프셋이 그사이에 바뀌었습니다. 그래서 아무것도 재설정하지 않았습니다",
  "found no offsets of group '{}' to reset: to set new ones, run `minikafka group reset-offsets` with --topic":
    "{1} 그룹에는 재설정할 오프셋이 없습니다. 새로 정하려면 `minikafka group reset-offsets` 명령을 --topic 옵션과 함께 실행하세요",
  "workers keep their jobs or their state in '{}'; to delete a queue's {} jobs, use `minikafka queue purge QUEUE --{}`":
    "{1} 토픽에는 워커의 작업이나 상태가 저장됩니다. 작업을 삭제하려면 큐 페이지에서 비우세요",
  "workers keep their jobs or their state in '{}'; to delete the whole queue, use `minikafka queue delete {}`":
    "{1} 토픽에는 워커의 작업이나 상태가 저장됩니다. 큐 전체를 삭제하려면 `minikafka queue delete {2}` 명령을 실행하세요",
  "topic '{}' needs {}={} to keep its records: {error}": "{1} 토픽의 레코드를 유지하려면 {2}={3} 설정이 필요합니다",
  "without the group '{}', finished jobs could run again; to delete the whole queue, use `minikafka queue delete {}`":
    "{1} 그룹이 없으면 끝난 작업이 다시 실행될 수 있습니다. 큐 전체를 삭제하려면 `minikafka queue delete {2}` 명령을 실행하세요",
  "without the group '{}', delayed records could be delivered again; delete the topic of that name first":
    "{1} 그룹이 없으면 지연된 레코드가 다시 전달될 수 있습니다. 먼저 같은 이름의 토픽을 삭제하세요",
  "a reset of the group '{}' could repeat finished jobs or skip waiting ones; to drop jobs, use `minikafka queue purge {}` or `minikafka queue cancel`, and to run a failed job again, `minikafka queue retry`":
    "{1} 그룹을 재설정하면 끝난 작업을 다시 실행하거나 대기 중인 작업을 건너뛸 수 있습니다. 작업을 비우거나 취소하거나 재시도하려면 {2} 큐의 페이지를 사용하세요",
  "the Schema Registry needs '{}'; delete schemas through its REST API":
    "{1} 토픽은 스키마 레지스트리에 필요합니다. 스키마는 REST API로 삭제하세요",
  "without the records of '{}', dead letters could be resent twice": "{1} 토픽의 레코드가 없으면 데드 레터를 두 번 보낼 수 있습니다",
  "the flow has stopped: start it again": "흐름이 멈췄습니다. 다시 시작하세요",
  "the flow is not running: start it first": "흐름이 실행 중이 아닙니다. 먼저 시작하세요",
  "the group of the flow has at most {} members": "흐름의 그룹에는 멤버를 {1}개까지만 둘 수 있습니다",
  "the second group is already reading": "두 번째 그룹이 이미 읽고 있습니다",
  "at most {} records may wait: let the members catch up": "레코드는 {1}개까지만 대기할 수 있습니다. 멤버가 따라잡을 때까지 기다리세요",

  // Problems of the cluster
  "the cluster has no group '{}'": "클러스터에 {1} 그룹이 없습니다",
  "the cluster has no node {}": "클러스터에 노드 {1}이/가 없습니다",
  "cannot tell which records were aborted: {error}": "어떤 레코드의 트랜잭션이 중단되었는지 알 수 없습니다: {1}",
  "the cluster has no topic '{}'": "클러스터에 {1} 토픽이 없습니다",
  "reading topic '{}' timed out after {} s": "{1} 토픽을 {2}초 안에 읽지 못했습니다",
  "cannot read topic '{}': no leader of the selected partitions responds":
    "{1} 토픽을 읽을 수 없습니다. 선택한 파티션의 리더가 응답하지 않습니다",
  "cannot tell which dead letters were resent: {error}": "어떤 데드 레터를 다시 보냈는지 알 수 없습니다: {1}",
  "cannot resend the dead letter at offset {} of partition {}: {error}":
    "파티션 {2}의 오프셋 {1}에 있는 데드 레터를 다시 보낼 수 없습니다: {3}",
  "node {} did not start: its log lines in the terminal show the reason":
    "노드 {1}이/가 시작되지 않았습니다. 터미널에 출력된 로그에서 원인을 확인하세요",
  "the cluster has not acknowledged the record: {error}":
    "클러스터가 레코드의 확인 응답을 보내지 않았습니다. 레코드가 저장되었는지는 알 수 없습니다",
  "the topic of the flow was deleted": "흐름의 토픽이 삭제되었습니다",
  "the flow was ended, but its topic is not deleted yet": "흐름을 끝냈지만 토픽은 아직 삭제되지 않았습니다",
  "no broker answers: {error}": "응답하는 브로커가 없습니다: {1}",
  "partitions without a leader: {} ({})": "리더가 없는 파티션 {1}개({2})",
  "partitions with replicas that are not in sync: {} ({})": "동기화되지 않은 복제본이 있는 파티션 {1}개({2})",
  "topics with only one replica: {} ({}); to add replicas, run `minikafka topic reassign --all --min-replicas {}`":
    "복제본이 하나뿐인 토픽 {1}개({2}). 복제본을 늘리려면 `minikafka topic reassign --all --min-replicas {3}` 명령을 실행하세요",
  "listener {} uses renewed certificates": "리스너 {1}이/가 갱신된 인증서를 사용합니다",
  "created the first user, {}": "첫 사용자 {1}을/를 만들었습니다",
  "replaying the whole metadata log, because {} is unusable": "{1} 파일을 사용할 수 없어 메타데이터 로그 전체를 다시 읽습니다",
};
