# Prometheus rules for minikafka; metrics.md describes the metrics, and troubleshooting.md has the remedies.
groups:
  - name: minikafka
    rules:
      - alert: NodeDown
        expr: up{job="minikafka"} == 0
        for: 1m
        annotations:
          summary: "Node {{ $labels.instance }} does not respond. Read its log, and start it."
          runbook: docs/troubleshooting.md#when-a-node-does-not-start
      - alert: WorkerDown
        expr: up{job="minikafka-workers"} == 0
        for: 5m
        annotations:
          summary: "Worker {{ $labels.instance }} does not respond. Read its log, and start it."
          runbook: docs/troubleshooting.md#no-worker-runs
      - alert: PartitionsWithoutLeader
        expr: sum(kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        annotations:
          summary: "{{ $value }} partitions have no leader. Start the brokers that `minikafka doctor` names."
          runbook: docs/troubleshooting.md#partitions-without-a-leader
      - alert: NoActiveController
        expr: sum(kafka_controller_kafkacontroller_activecontrollercount) != 1
        for: 1m
        annotations:
          summary: "The cluster has {{ $value }} active controllers instead of one. Start the voters that are down, or give slow ones more CPU."
          runbook: docs/troubleshooting.md#recover-from-a-lost-majority
      - alert: VoteIsMissing
        expr: sum(kafka_controller_kafkacontroller_missingvotecount) > 0
        for: 1m
        annotations:
          summary: "{{ $value }} voters have no vote, as after the loss of a disk. `minikafka cluster-info` names them. Stop no other node."
          runbook: docs/troubleshooting.md#replace-a-disk
      - alert: UnderReplicatedPartitions
        expr: sum(kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 5m
        annotations:
          summary: "{{ $value }} partitions have a replica that is not in sync. Start or repair the nodes that `minikafka cluster-info` names."
          runbook: docs/troubleshooting.md#replicas-that-are-not-in-sync
      # To keep a topic at one replica on purpose, exclude it with {topic!="NAME"}.
      - alert: TopicHasOneReplica
        expr: min by (topic) (kafka_topic_partition_replicas) == 1 and on () kafka_brokers > 1
        for: 10m
        annotations:
          summary: "Topic {{ $labels.topic }} depends on a single disk. Add replicas with `minikafka topic reassign --min-replicas`."
          runbook: docs/production.md#grow-from-one-node-to-three
      - alert: WritesFail
        expr: sum(kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        annotations:
          summary: "{{ $value }} partitions have too few in-sync replicas for acks=all. Start or repair the nodes that `minikafka cluster-info` names."
          runbook: docs/troubleshooting.md#replicas-that-are-not-in-sync
      - alert: RecordsMayBeLost
        expr: increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m]) > 0
        annotations:
          summary: "Controller {{ $labels.instance }} has elected a leader that may lack records. Start the other replicas, and look for .cut files."
          runbook: docs/troubleshooting.md#after-an-unclean-election
      - alert: ReplicaIsDamaged
        expr: kafka_log_logmanager_damagedreplicacount > 0
        for: 1m
        annotations:
          summary: "Node {{ $labels.instance }} has a damaged replica. Start all other replicas, and keep its disk."
          runbook: docs/troubleshooting.md#damaged-partitions
      - alert: DamageWasRepaired
        expr: kafka_log_logmanager_damageddirectorycount + kafka_log_logmanager_repairedfiles_total + kafka_log_logmanager_replacedreplicas_total > 0
        annotations:
          summary: "Node {{ $labels.instance }} has repaired damaged files, or set them aside. Check its disk."
          runbook: docs/troubleshooting.md#disk-errors
      - alert: DiskIsFull
        expr: kafka_log_logmanager_diskfull > 0
        for: 1m
        annotations:
          summary: "The disk of node {{ $labels.instance }} is full. Enlarge it or make room, but do not limit the retention of a task queue."
          runbook: docs/troubleshooting.md#full-disk
      # DiskIsFull needs replicated partitions. This rule also finds the full disk of a single node.
      - alert: RecordsAreRefused
        expr: rate(kafka_server_brokertopicmetrics_failedproducerequests_total{topic=""}[5m]) > 0
        for: 10m
        annotations:
          summary: "Node {{ $labels.instance }} keeps refusing records. Its log has the reason, such as a full disk."
          runbook: docs/troubleshooting.md#a-client-hangs
      - alert: DiskHangs
        expr: kafka_log_logmanager_diskhangs > 0
        annotations:
          summary: "The disk of node {{ $labels.instance }} does not finish its flushes. Check the kernel log."
          runbook: docs/troubleshooting.md#a-disk-that-hangs
      - alert: ClockIsWrong
        expr: kafka_server_kafkaserver_untrustedclock > 0
        for: 5m
        annotations:
          summary: "Node {{ $labels.instance }} does not trust its clock, and deletes nothing by age. Correct the clock."
          runbook: docs/troubleshooting.md#wrong-clocks
      - alert: CertificateExpiresSoon
        expr: minikafka_certificate_expiry_timestamp_seconds - time() < 30 * 24 * 3600
        annotations:
          summary: "A certificate of node {{ $labels.instance }} has less than 30 days left. Renew it."
          runbook: docs/operations.md#certificates
      - alert: ConsumersAreLate
        expr: max by (consumergroup, topic) (kafka_consumergroup_lag_seconds{consumergroup!~"minikafka-delay[.].+"}) > 300
        for: 5m
        annotations:
          summary: "Group {{ $labels.consumergroup }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}. Check its members, or delete the group if it is abandoned."
          runbook: docs/troubleshooting.md#a-consumer-is-behind
      - alert: ShareGroupIsLate
        expr: max by (group, topic) (kafka_sharegroup_lag_seconds) > 300
        for: 5m
        annotations:
          summary: "Share group {{ $labels.group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}. Start more workers, unless the group is abandoned."
          runbook: docs/troubleshooting.md#jobs-pile-up
      # The second half finds task queues that no worker has read yet: they have no lag.
      - alert: JobsHaveNoWorker
        expr: |
          (
            max by (consumergroup) (
              kafka_consumergroup_lag_seconds{consumergroup!~"minikafka-delay[.].+"}
              or label_replace(kafka_sharegroup_lag_seconds, "consumergroup", "$1", "group", "(.+)")
            ) > 60
            or sum by (consumergroup) (label_replace(
              kafka_topic_partition_current_offset{topic=~"minikafka-queue[.][^.]+"} - kafka_topic_partition_oldest_offset
              unless on (topic, partition) (
                kafka_sharegroup_start_offset{group=~"minikafka-queue[.].+"}
                or kafka_consumergroup_current_offset{consumergroup=~"minikafka-queue[.].+"}
              ),
              "consumergroup", "$1", "topic", "(.+)"
            )) > 0
          )
          unless on (consumergroup) kafka_consumergroup_members > 0
        for: 5m
        annotations:
          summary: "Records wait for group {{ $labels.consumergroup }}, which has no member. Start a worker, unless the group is abandoned."
          runbook: docs/troubleshooting.md#no-worker-runs
      # A delay topic has the name of the group that reads it. Its partition 20 has the parked jobs.
      - alert: DelayedJobsHaveNoWorker
        expr: |
          sum by (topic) (
            kafka_topic_partition_current_offset{topic=~"minikafka-delay[.].+", partition!~"20|21"} - kafka_topic_partition_oldest_offset
          ) > 0
          unless on (topic) label_replace(kafka_consumergroup_members > 0, "topic", "$1", "consumergroup", "(.+)")
        for: 5m
        annotations:
          summary: "Delayed jobs wait in {{ $labels.topic }}, and no worker reads them. Start a worker of that queue."
          runbook: docs/troubleshooting.md#no-worker-runs
      # The partitions 0 to 9 hold a job for 128 s at most.
      - alert: DelayedJobsAreLate
        expr: max by (topic) (kafka_consumergroup_lag_seconds{consumergroup=~"minikafka-delay[.].+", partition=~"[0-9]"}) > 300
        for: 5m
        annotations:
          summary: "Delayed jobs in {{ $labels.topic }} are overdue. Look for a task that blocks its worker."
          runbook: docs/troubleshooting.md#a-worker-is-blocked
      - alert: DelayedJobsAreParked
        expr: max by (topic) (kafka_topic_partition_current_offset{topic=~"minikafka-delay[.].+", partition="20"} - kafka_topic_partition_oldest_offset) > 0
        annotations:
          summary: "{{ $labels.topic }} has {{ $value }} parked jobs, which their topic has refused. The log of the worker has the reason."
          runbook: docs/troubleshooting.md#parked-jobs
      # Not increase(), which would miss the first letter of a new topic.
      - alert: DeadLettersArrive
        expr: |
          sum by (topic) (
            max by (topic, partition) (kafka_topic_partition_current_offset{topic=~"dlq[.].+|.+[.]dead", topic!~".+[.]resend-log"})
            - (
              max by (topic, partition) (max_over_time(kafka_topic_partition_current_offset{topic=~"dlq[.].+|.+[.]dead"}[1h] offset 15m))
              or max by (topic, partition) (kafka_topic_partition_oldest_offset)
            )
          ) > 0
        annotations:
          summary: "{{ $labels.topic }} has new dead letters. Read their errors with `minikafka dead-letters list`."
          runbook: docs/failed-jobs.md#dead-letters
      # This rule needs the metrics of the workers. Its second half finds the first such failure.
      - alert: JobsKeepFailing
        expr: |
          count by (group, task, error) (
            increase(minikafka_worker_task_failures_total{attempt="5+"}[30m]) > 0
            or (minikafka_worker_task_failures_total{attempt="5+"} unless minikafka_worker_task_failures_total offset 30m)
          )
        annotations:
          summary: "Task {{ $labels.task }} of {{ $labels.group }} still fails with {{ $labels.error }} after five attempts. Read the log of its worker."
          runbook: docs/failed-jobs.md#retries
      # This rule needs them too. Its second half finds a table that the workers cannot read.
      - alert: OutboxIsStuck
        expr: |
          max by (outbox, queue) (minikafka_worker_outbox_oldest_age_seconds) > 60
          or max by (outbox) (minikafka_worker_outbox_count_age_seconds) > 60
        for: 5m
        annotations:
          summary: "Outbox {{ $labels.outbox }} is stuck{{ with $labels.queue }} for {{ . }}{{ end }}. The log of the worker has the reason."
          runbook: docs/outbox.md#a-stuck-outbox
      # So does this one. Its second half uses the last values of a queue whose workers are all gone.
      - alert: TicksAreNotSent
        expr: |
          time() - min by (group, schedule) (minikafka_worker_next_tick_timestamp_seconds) > 60
          or time() - max by (group, schedule) (max_over_time(minikafka_worker_next_tick_timestamp_seconds[8d])) > 60
          unless on (group) minikafka_worker_in_flight
        for: 5m
        annotations:
          summary: "Schedule {{ $labels.schedule }} of {{ $labels.group }} is overdue. Start a worker, or read its log."
          runbook: docs/troubleshooting.md#no-worker-runs
      - alert: LocksExpire
        expr: sum by (group) (rate(kafka_server_sharepartitionmetrics_acquisitionlocktimeout_total[5m])) > 0
        for: 15m
        annotations:
          summary: "Locks of {{ $labels.group }} keep expiring, so jobs may run twice. Look for a task that blocks its worker."
          runbook: docs/troubleshooting.md#a-worker-is-blocked
      # The second half finds records that were given up before the first scrape of their group.
      - alert: RecordsAreGivenUp
        expr: |
          sum by (group, topic) (
            increase(kafka_sharegroup_given_up_records_total[10m]) > 0
            or (kafka_sharegroup_given_up_records_total > 0 unless last_over_time(kafka_sharegroup_given_up_records_total[1h] offset 10m))
          )
        annotations:
          summary: "Share group {{ $labels.group }} has given up records of {{ $labels.topic }}. Look at its dead letters."
          runbook: docs/failed-jobs.md#dead-letters
      - alert: DeadLettersFail
        expr: sum by (group) (rate(kafka_sharegroup_failed_dead_letter_writes_total[3m])) > 0
        for: 5m
        annotations:
          summary: "The dead letters of share group {{ $labels.group }} cannot be written. Set up their topic."
          runbook: docs/operations.md#dead-letters-of-a-share-group
      - alert: GroupsDoNotSettle
        expr: sum(kafka_server_groupcoordinatormetrics_group_count{state!="Stable", state!="Empty"}) > 0
        for: 10m
        annotations:
          summary: "Groups keep rebalancing. `minikafka events` names them, with the member that causes it."
          runbook: docs/troubleshooting.md#a-group-keeps-rebalancing
      - alert: EventLoopIsBusy
        expr: kafka_network_socketserver_networkprocessoravgidlepercent < 0.1
        for: 10m
        annotations:
          summary: "Node {{ $labels.instance }} is at the limit of its processor core. Send larger batches, or add a broker."
          runbook: docs/troubleshooting.md#overloaded-nodes
