# Three brokers, each of which is a controller as well. Clients on this machine use localhost:29092, localhost:39092
# or localhost:49092; containers use kafka-1:19092, kafka-2:19092 or kafka-3:19092.

x-kafka: &kafka
  image: minikafka
  healthcheck: {test: [CMD, /etc/kafka/docker/healthy], interval: 2s, start_period: 30s}

x-environment: &environment
  CLUSTER_ID: 4L6g3nShT-eMCtK--X86sw
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: INTERNAL://:19092,EXTERNAL://:9092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL

services:
  kafka-1:
    <<: *kafka
    ports: ["127.0.0.1:29092:9092"]
    volumes: [kafka-1:/var/lib/kafka/data]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-1:19092,EXTERNAL://localhost:29092

  kafka-2:
    <<: *kafka
    ports: ["127.0.0.1:39092:9092"]
    volumes: [kafka-2:/var/lib/kafka/data]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-2:19092,EXTERNAL://localhost:39092

  kafka-3:
    <<: *kafka
    ports: ["127.0.0.1:49092:9092"]
    volumes: [kafka-3:/var/lib/kafka/data]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-3:19092,EXTERNAL://localhost:49092

volumes:
  kafka-1:
  kafka-2:
  kafka-3:
