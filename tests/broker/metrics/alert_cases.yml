# For `promtool test rules`: all alerts that fire in each case.
rule_files: [../../../docs/alerts.yml]
tests:
  - name: a reminder waits while workers run, and an idle queue needs none
    interval: 1m
    input_series:
      - series: 'kafka_topic_partition_current_offset{topic="minikafka-delay.minikafka-queue.mail", partition="19"}'
        values: 1x60
      - series: 'kafka_topic_partition_oldest_offset{topic="minikafka-delay.minikafka-queue.mail", partition="19"}'
        values: 0x60
      - series: 'kafka_consumergroup_members{consumergroup="minikafka-delay.minikafka-queue.mail"}'
        values: 1x60
      - series: 'kafka_consumergroup_lag_seconds{consumergroup="minikafka-delay.minikafka-queue.mail", topic="minikafka-delay.minikafka-queue.mail", partition="19"}'
        values: 0+60x60
      - series: 'kafka_topic_partition_current_offset{topic="minikafka-queue.mail", partition="0"}'
        values: 30x60
      - series: 'kafka_topic_partition_oldest_offset{topic="minikafka-queue.mail", partition="0"}'
        values: 0x60
      - series: 'kafka_sharegroup_lag_seconds{group="minikafka-queue.mail", topic="minikafka-queue.mail", partition="0"}'
        values: 0x60
      - series: 'kafka_sharegroup_start_offset{group="minikafka-queue.mail", topic="minikafka-queue.mail", partition="0"}'
        values: 30x60
      - series: 'kafka_consumergroup_members{consumergroup="minikafka-queue.mail"}'
        values: 0x60
    promql_expr_test:
      - expr: 'count by (alertname, consumergroup, group, topic) (ALERTS{alertstate="firing"})'
        eval_time: 50m
        exp_samples: []
  - name: no worker has ever read a task queue
    interval: 1m
    input_series:
      - series: 'kafka_topic_partition_current_offset{topic="minikafka-queue.mail", partition="0"}'
        values: 30x60
      - series: 'kafka_topic_partition_oldest_offset{topic="minikafka-queue.mail", partition="0"}'
        values: 0x60
    promql_expr_test:
      - expr: 'count by (alertname, consumergroup, group, topic) (ALERTS{alertstate="firing"})'
        eval_time: 4m
        exp_samples: []
      - expr: 'count by (alertname, consumergroup, group, topic) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="JobsHaveNoWorker", consumergroup="minikafka-queue.mail"}', value: 1}
  - name: the workers of a share group and of a consumer group have stopped
    interval: 1m
    input_series:
      - series: 'kafka_sharegroup_lag_seconds{group="minikafka-queue.mail", topic="minikafka-queue.mail", partition="0"}'
        values: 0+60x60
      - series: 'kafka_sharegroup_start_offset{group="minikafka-queue.mail", topic="minikafka-queue.mail", partition="0"}'
        values: 30x60
      - series: 'kafka_consumergroup_members{consumergroup="minikafka-queue.mail"}'
        values: 0x60
      - series: 'kafka_consumergroup_lag_seconds{consumergroup="billing", topic="orders", partition="0"}'
        values: 0+60x60
      - series: 'kafka_consumergroup_members{consumergroup="billing"}'
        values: 0x60
    promql_expr_test:
      - expr: 'count by (alertname, consumergroup, group, topic) (ALERTS{alertstate="firing"})'
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="JobsHaveNoWorker", consumergroup="minikafka-queue.mail"}', value: 1}
          - {labels: '{alertname="JobsHaveNoWorker", consumergroup="billing"}', value: 1}
  - name: jobs grow old although workers run
    interval: 1m
    input_series:
      - series: 'kafka_sharegroup_lag_seconds{group="minikafka-queue.mail", topic="minikafka-queue.mail", partition="0"}'
        values: 0+60x60
      - series: 'kafka_sharegroup_start_offset{group="minikafka-queue.mail", topic="minikafka-queue.mail", partition="0"}'
        values: 30x60
      - series: 'kafka_consumergroup_members{consumergroup="minikafka-queue.mail"}'
        values: 2x60
      - series: 'kafka_consumergroup_lag_seconds{consumergroup="billing", topic="orders", partition="0"}'
        values: 0+60x60
      - series: 'kafka_consumergroup_members{consumergroup="billing"}'
        values: 1x60
    promql_expr_test:
      - expr: 'count by (alertname, consumergroup, group, topic) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="ShareGroupIsLate", group="minikafka-queue.mail", topic="minikafka-queue.mail"}', value: 1}
          - {labels: '{alertname="ConsumersAreLate", consumergroup="billing", topic="orders"}', value: 1}
  - name: no worker moves a reminder
    interval: 1m
    input_series:
      - series: 'kafka_topic_partition_current_offset{topic="minikafka-delay.minikafka-queue.mail", partition="19"}'
        values: 1x60
      - series: 'kafka_topic_partition_oldest_offset{topic="minikafka-delay.minikafka-queue.mail", partition="19"}'
        values: 0x60
    promql_expr_test:
      - expr: 'count by (alertname, consumergroup, group, topic) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="DelayedJobsHaveNoWorker", topic="minikafka-delay.minikafka-queue.mail"}', value: 1}
  - name: one delayed job is stuck, and one is parked
    interval: 1m
    input_series:
      - series: 'kafka_topic_partition_current_offset{topic="minikafka-delay.minikafka-queue.mail", partition="20"}'
        values: 1x60
      - series: 'kafka_topic_partition_oldest_offset{topic="minikafka-delay.minikafka-queue.mail", partition="20"}'
        values: 0x60
      - series: 'kafka_consumergroup_members{consumergroup="minikafka-delay.minikafka-queue.mail"}'
        values: 1x60
      - series: 'kafka_consumergroup_lag_seconds{consumergroup="minikafka-delay.minikafka-queue.mail", topic="minikafka-delay.minikafka-queue.mail", partition="3"}'
        values: 0+60x60
    promql_expr_test:
      - expr: 'count by (alertname, consumergroup, group, topic) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="DelayedJobsAreLate", topic="minikafka-delay.minikafka-queue.mail"}', value: 1}
          - {labels: '{alertname="DelayedJobsAreParked", topic="minikafka-delay.minikafka-queue.mail"}', value: 1}
  - name: the first dead letter of a new topic, and a later one; a resend log has none
    interval: 1m
    input_series:
      - series: 'kafka_topic_partition_current_offset{topic="orders.dead", partition="0"}'
        values: _x20 1x20 2x20
      - series: 'kafka_topic_partition_oldest_offset{topic="orders.dead", partition="0"}'
        values: _x20 0x41
      - series: 'kafka_topic_partition_current_offset{topic="dlq.mailer.resend-log", partition="0"}'
        values: 0+1x60
      - series: 'kafka_topic_partition_oldest_offset{topic="dlq.mailer.resend-log", partition="0"}'
        values: 0x60
    promql_expr_test:
      - expr: 'count by (alertname, consumergroup, group, topic) (ALERTS{alertstate="firing"})'
        eval_time: 19m
        exp_samples: []
      - expr: 'count by (alertname, consumergroup, group, topic) (ALERTS{alertstate="firing"})'
        eval_time: 21m
        exp_samples:
          - {labels: '{alertname="DeadLettersArrive", topic="orders.dead"}', value: 1}
      - expr: 'count by (alertname, consumergroup, group, topic) (ALERTS{alertstate="firing"})'
        eval_time: 39m
        exp_samples: []
      - expr: 'count by (alertname, consumergroup, group, topic) (ALERTS{alertstate="firing"})'
        eval_time: 43m
        exp_samples:
          - {labels: '{alertname="DeadLettersArrive", topic="orders.dead"}', value: 1}
      - expr: 'count by (alertname, consumergroup, group, topic) (ALERTS{alertstate="firing"})'
        eval_time: 60m
        exp_samples: []
  - name: a task whose jobs keep failing, and one whose first retry succeeds
    interval: 1m
    input_series:
      - series: 'minikafka_worker_task_failures_total{group="mail", task="welcome", error="OSError", attempt="5+"}'
        values: _x10 50x50 51x20
      - series: 'minikafka_worker_task_failures_total{group="mail", task="remind", error="OSError", attempt="1"}'
        values: 0+5x80
    promql_expr_test:
      - expr: 'count by (alertname, task, error) (ALERTS{alertstate="firing"})'
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="JobsKeepFailing", task="welcome", error="OSError"}', value: 1}
      - expr: 'count by (alertname, task, error) (ALERTS{alertstate="firing"})'
        eval_time: 50m
        exp_samples: []
      - expr: 'count by (alertname, task, error) (ALERTS{alertstate="firing"})'
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="JobsKeepFailing", task="welcome", error="OSError"}', value: 1}
  - name: an outbox that is stuck, one that is busy, and one that cannot be read
    interval: 1m
    input_series:
      - series: 'minikafka_worker_outbox_oldest_age_seconds{outbox="stuck", queue=".events"}'
        values: 0+60x10
      - series: 'minikafka_worker_outbox_oldest_age_seconds{outbox="busy", queue="mail"}'
        values: 5x10
      - series: 'minikafka_worker_outbox_count_age_seconds{outbox="unread"}'
        values: 0+60x10
    promql_expr_test:
      - expr: 'count by (alertname, outbox) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="OutboxIsStuck", outbox="stuck"}', value: 1}
          - {labels: '{alertname="OutboxIsStuck", outbox="unread"}', value: 1}
  - name: schedules that tick, that are stuck, that were removed, and whose workers are gone
    interval: 1m
    input_series:
      - series: 'minikafka_worker_in_flight{group="mail"}'
        values: 0x20
      - series: 'minikafka_worker_next_tick_timestamp_seconds{group="mail", schedule="ticks"}'
        values: 60+60x20
      - series: 'minikafka_worker_next_tick_timestamp_seconds{group="mail", schedule="stuck"}'
        values: 300x20
      - series: 'minikafka_worker_next_tick_timestamp_seconds{group="mail", schedule="removed"}'
        values: 300x2
      - series: 'minikafka_worker_next_tick_timestamp_seconds{group="gone", schedule="due"}'
        values: 300x2
      - series: 'minikafka_worker_next_tick_timestamp_seconds{group="gone", schedule="later"}'
        values: 9000x2
    promql_expr_test:
      - expr: 'count by (alertname, schedule) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TicksAreNotSent", schedule="stuck"}', value: 1}
          - {labels: '{alertname="TicksAreNotSent", schedule="due"}', value: 1}
  - name: a single node grows to three after half an hour
    interval: 1m
    input_series:
      - series: kafka_brokers
        values: 1x30 3x30
      - series: 'kafka_topic_partition_replicas{topic="__consumer_offsets", partition="0"}'
        values: 1x60
      - series: 'kafka_topic_partition_replicas{topic="orders", partition="0"}'
        values: 1x35 3x25
    promql_expr_test:
      - expr: 'count by (alertname, topic) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples: []
      - expr: 'count by (alertname, topic) (ALERTS{alertstate="firing"})'
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="TopicHasOneReplica", topic="__consumer_offsets"}', value: 1}
  - name: records are given up before the first scrape of their group
    interval: 1m
    input_series:
      - series: 'kafka_sharegroup_given_up_records_total{group="mailers", topic="mails"}'
        values: _x5 2x30
      - series: 'kafka_sharegroup_given_up_records_total{group="healthy", topic="mails"}'
        values: _x5 0x30
    promql_expr_test:
      - expr: 'count by (alertname, group) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RecordsAreGivenUp", group="mailers"}', value: 1}
      - expr: ALERTS
        eval_time: 20m
        exp_samples: []
  - name: a single node has a full disk, and another one has refused records only once
    interval: 1m
    input_series:
      - series: 'kafka_server_brokertopicmetrics_failedproducerequests_total{instance="full"}'
        values: 0+5x30
      - series: 'kafka_sharegroup_failed_dead_letter_writes_total{group="mailers"}'
        values: 0+5x30
      - series: 'kafka_server_brokertopicmetrics_failedproducerequests_total{instance="healthy"}'
        values: 0x12 9x18
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="RecordsAreRefused", instance="full"}', value: 1}
          - {labels: '{alertname="DeadLettersFail"}', value: 1}
