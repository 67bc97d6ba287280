# Prometheus rules for minikafka; metrics.md describes the metrics, and troubleshooting.md has the remedies.
groups:
  - name: minikafka
    rules:
      - alert: NodeDown
        expr: up{job="minikafka"} == 0
        for: 1m
      - alert: WorkerDown
        expr: up{job="minikafka-workers"} == 0
        for: 5m
      - alert: PartitionsWithoutLeader
        expr: sum(kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
      - alert: NoActiveController
        expr: sum(kafka_controller_kafkacontroller_activecontrollercount) != 1
        for: 1m
      - alert: VoteIsMissing
        expr: sum(kafka_controller_kafkacontroller_missingvotecount) > 0
        for: 1m
      - alert: UnderReplicatedPartitions
        expr: sum(kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 5m
      # To keep a topic at one replica on purpose, exclude it with {topic!="NAME"}.
      - alert: TopicHasOneReplica
        expr: min by (topic) (kafka_topic_partition_replicas) == 1 and on () kafka_brokers > 1
        for: 10m
      - alert: WritesFail
        expr: sum(kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
      - alert: RecordsMayBeLost
        expr: increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m]) > 0
      - alert: ReplicaIsDamaged
        expr: kafka_log_logmanager_damagedreplicacount > 0
        for: 1m
      - alert: DamageWasRepaired
        expr: kafka_log_logmanager_damageddirectorycount + kafka_log_logmanager_repairedfiles_total + kafka_log_logmanager_replacedreplicas_total > 0
      - alert: DiskIsFull
        expr: kafka_log_logmanager_diskfull > 0
        for: 1m
      # DiskIsFull needs replicated partitions. This rule also finds the full disk of a single node.
      - alert: RecordsAreRefused
        expr: rate(kafka_server_brokertopicmetrics_failedproducerequests_total{topic=""}[5m]) > 0
        for: 10m
      - alert: DiskHangs
        expr: kafka_log_logmanager_diskhangs > 0
      - alert: ClockIsWrong
        expr: kafka_server_kafkaserver_untrustedclock > 0
        for: 5m
      - alert: CertificateExpiresSoon
        expr: minikafka_certificate_expiry_timestamp_seconds - time() < 30 * 24 * 3600
      - alert: ConsumersAreLate
        expr: max by (consumergroup, topic) (kafka_consumergroup_lag_seconds{consumergroup!~"minikafka-delay[.].+"}) > 300
        for: 5m
      - alert: ShareGroupIsLate
        expr: max by (group, topic) (kafka_sharegroup_lag_seconds) > 300
        for: 5m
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
      # A delay topic has the name of the group that reads it. Its partition 20 has the parked jobs.
      - alert: DelayedJobsHaveNoWorker
        expr: |
          sum by (topic) (
            kafka_topic_partition_current_offset{topic=~"minikafka-delay[.].+", partition!~"20|21"} - kafka_topic_partition_oldest_offset
          ) > 0
          unless on (topic) label_replace(kafka_consumergroup_members > 0, "topic", "$1", "consumergroup", "(.+)")
        for: 5m
      # The partitions 0 to 9 hold a job for 128 s at most.
      - alert: DelayedJobsAreLate
        expr: max by (topic) (kafka_consumergroup_lag_seconds{consumergroup=~"minikafka-delay[.].+", partition=~"[0-9]"}) > 300
        for: 5m
      - alert: DelayedJobsAreParked
        expr: max by (topic) (kafka_topic_partition_current_offset{topic=~"minikafka-delay[.].+", partition="20"} - kafka_topic_partition_oldest_offset) > 0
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
      # This rule needs the metrics of the workers. Its second half finds the first such failure.
      - alert: JobsKeepFailing
        expr: |
          count by (group, task, error) (
            increase(minikafka_worker_task_failures_total{attempt="5+"}[30m]) > 0
            or (minikafka_worker_task_failures_total{attempt="5+"} unless minikafka_worker_task_failures_total offset 30m)
          )
      # This rule needs them too. Its second half finds a table that the workers cannot read.
      - alert: OutboxIsStuck
        expr: |
          max by (outbox, queue) (minikafka_worker_outbox_oldest_age_seconds) > 60
          or max by (outbox) (minikafka_worker_outbox_count_age_seconds) > 60
        for: 5m
      # So does this one. Its second half uses the last values of a queue whose workers are all gone.
      - alert: TicksAreNotSent
        expr: |
          time() - min by (group, schedule) (minikafka_worker_next_tick_timestamp_seconds) > 60
          or time() - max by (group, schedule) (max_over_time(minikafka_worker_next_tick_timestamp_seconds[8d])) > 60
          unless on (group) minikafka_worker_in_flight
        for: 5m
      - alert: LocksExpire
        expr: sum by (group) (rate(kafka_server_sharepartitionmetrics_acquisitionlocktimeout_total[5m])) > 0
        for: 15m
      # The second half finds records that were given up before the first scrape of their group.
      - alert: RecordsAreGivenUp
        expr: |
          sum by (group, topic) (
            increase(kafka_sharegroup_given_up_records_total[10m]) > 0
            or (kafka_sharegroup_given_up_records_total > 0 unless last_over_time(kafka_sharegroup_given_up_records_total[1h] offset 10m))
          )
      - alert: DeadLettersFail
        expr: sum by (group) (rate(kafka_sharegroup_failed_dead_letter_writes_total[3m])) > 0
        for: 5m
      - alert: GroupsDoNotSettle
        expr: sum(kafka_server_groupcoordinatormetrics_group_count{state!="Stable", state!="Empty"}) > 0
        for: 10m
      - alert: EventLoopIsBusy
        expr: kafka_network_socketserver_networkprocessoravgidlepercent < 0.1
        for: 10m
