# The site of the documents: `make docs` (docs/website/build.py puts the pages together first).
site_name: minikafka
site_description: A message broker in Python that speaks Apache Kafka's protocol
docs_dir: pages  # in build/, where a copy of this file is used
site_dir: site
use_directory_urls: false

theme:
  name: material
  font: false  # nothing is loaded from elsewhere
  features:
    - navigation.sections
    - navigation.footer
    - content.code.copy
    - search.highlight
  palette:
    - media: "(prefers-color-scheme)"
      toggle: {icon: lucide/sun-moon, name: Switch to light mode}
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: lucide/sun, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: lucide/moon, name: Follow the system}

plugins:
  - search:
      # A result must have all words of a query. So the default separator is extended by "?", and by the words that
      # only make a query a question.
      separator: '[\s\-_,:!?=\[\]()\\"`/]+|\.(?!\d)|\b(?:[Ww]h(?:y|at|ere|en|ich)|[Hh]ow|[Dd]o(?:es)?|[Ii]s|[Aa]re|[Cc]an|[Ss]hould|[Mm]y|[Ii]|[Aa]n?|[Tt]he)(?=\s)'

extra_css:
  - site.css
extra_javascript:
  - site.js

markdown_extensions:
  - attr_list
  - md_in_html
  - sane_lists
  - tables
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}  # 한국어 too
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format

validation:
  omitted_files: ignore  # the decisions are listed in internals.md

nav:
  - minikafka: index.md
  - Overview and installation: overview.md
  - Learn:
      - Course:
          - The course: tutorials/index.md
          - 0 Use it: tutorials/00_use_it.md
          - 1 A log is a file: tutorials/01_a_log_is_a_file.md
          - 2 Segments and indexes: tutorials/02_segments_and_indexes.md
          - 3 A record batch, byte by byte: tutorials/03_a_batch_byte_by_byte.md
          - 4 Kafka's protocol on the wire: tutorials/04_the_protocol_on_the_wire.md
          - 5 Producing: tutorials/05_producing.md
          - 6 Consuming: tutorials/06_consuming.md
          - 7 Consumer groups: tutorials/07_groups.md
          - 8 Replication: tutorials/08_replication.md
          - 9 Electing a controller: tutorials/09_controller.md
          - 10 Failover: tutorials/10_failover.md
          - 11 Queues and thread pools: tutorials/11_two_labs.md
          - 12 Transactions (optional): tutorials/12_transactions.md
          - 13 Share groups (optional): tutorials/13_share_groups.md
          - 14 Operating a cluster (optional): tutorials/14_operating_a_cluster.md
          - 15 Changing a schema (optional): tutorials/15_changing_a_schema.md
          - 16 Everyday problems (optional): tutorials/16_everyday_problems.md
          - Interview questions: tutorials/interview_questions.md
          - The small broker: tutorials/small_broker.md
          - Which value to choose: tutorials/choosing_values.md
          - Demos: tutorials/demos.md
          - Lab 1, load levelling: labs/load-levelling.md
          - Lab 2, workers: labs/workers.md
          - Lab 3, a cluster: labs/cluster.md
          - A cluster in your browser: browser.md
      - Follow a book or course: books.md
      - Tour of the code:
          - Architecture: architecture.md
          - From the small broker to the full one: small-to-full.md
      - How it works:
          - Contents: internals.md
          - The protocol: protocol.md
          - Differences in the protocol: protocol-differences.md
          - The log: log.md
          - Replication: replication.md
          - Consumer groups: groups.md
          - Share groups: share-groups.md
          - Transactions: transactions.md
          - Controller: controller.md
          - Raft by example: raft-scripts.md
          - Control plane: control-plane.md
          - How jobs reach workers: task-delivery.md
      - Glossary:
          - Terms: glossary.md
          - KIPs and papers: references.md
  - Use:
      - Test with minikafka:
          - Throwaway brokers: testing-with-minikafka.md
          - Container image: container.md
      - Client library: client.md
      - Tasks:
          - Tasks and queues: tasks.md
          - Periodic jobs: schedules.md
      - Jobs in a transaction:
          - The outbox: outbox.md
          - FastAPI and SQLAlchemy: fastapi.md
      - Django: django.md
      - When jobs fail: failed-jobs.md
      - A worker for any topic: worker.md
  - Run:
      - Production:
          - Set up and back up: production.md
          - Network faults: network.md
          - Security: security.md
      - Operations:
          - Routine work: operations.md
          - Metrics: metrics.md
          - Web UI: ui.md
      - Something is broken: troubleshooting.md
      - Upgrading: upgrading.md
  - Kafka:
      - Differences from Kafka: not-implemented.md
      - Moving to Kafka: moving-to-kafka.md
  - More:
      - Reference:
          - Contents: reference.md
          - Commands: commands.md
          - Configuration: configuration.md
          - Limits: limits.md
          - Tasks: tasks-reference.md
          - Producer: producer-reference.md
          - Consumers: consumer-reference.md
          - Administration: admin-reference.md
          - Worker: worker-reference.md
          - All clients: client-reference.md
          - Test kit: testing-reference.md
          - Schema Registry: registry.md
          - Checking histories: history.md
          - How clients behave when brokers fail: client-behaviour.md
          - Windows, macOS and WSL: systems.md
          - Compatibility: compatibility.md
          - Performance: performance.md
          - Changes: changes.md
      - Contribute:
          - Contributing: contributing.md
          - How it is tested: testing.md
          - Benchmarks: benchmarks.md
  - 한국어:
      - 처음: index.ko.md
      - 소개와 설치: overview.ko.md
      - Windows와 설치 옵션: systems.ko.md
      - 책이나 강의 따라 하기: books.ko.md
      - 브라우저에서 실행하는 클러스터: browser.ko.md
      - 튜토리얼: tutorials/ko/index.md
      - 0 먼저 써 보기: tutorials/ko/00_use_it.md
      - 1 로그는 파일이다: tutorials/ko/01_a_log_is_a_file.md
      - 2 세그먼트와 인덱스: tutorials/ko/02_segments_and_indexes.md
      - 3 레코드 배치를 바이트 단위로 읽기: tutorials/ko/03_a_batch_byte_by_byte.md
      - 4 네트워크로 오가는 Kafka 프로토콜: tutorials/ko/04_the_protocol_on_the_wire.md
      - 5 레코드 쓰기: tutorials/ko/05_producing.md
      - 6 레코드 읽기: tutorials/ko/06_consuming.md
      - 7 컨슈머 그룹과 리밸런싱: tutorials/ko/07_groups.md
      - 8 복제: tutorials/ko/08_replication.md
      - 9 컨트롤러 선출: tutorials/ko/09_controller.md
      - 10 페일오버: tutorials/ko/10_failover.md
      - 11 큐와 스레드 풀: tutorials/ko/11_two_labs.md
      - 12 트랜잭션 (선택): tutorials/ko/12_transactions.md
      - 13 공유 그룹 (선택): tutorials/ko/13_share_groups.md
      - 14 클러스터 운영하기 (선택): tutorials/ko/14_operating_a_cluster.md
      - 15 스키마 바꾸기 (선택): tutorials/ko/15_changing_a_schema.md
      - 16 자주 겪는 문제 (선택): tutorials/ko/16_everyday_problems.md
      - 용어집: glossary.ko.md
      - 면접 질문: tutorials/ko/interview_questions.md
      - 어떤 값을 고를까: tutorials/ko/choosing_values.md
      - 작은 브로커에서 정식 브로커로: small-to-full.ko.md
      - 데모: tutorials/demos.ko.md
      - 실습 1, 부하 평준화: labs/load-levelling.ko.md
      - 실습 2, 워커: labs/workers.ko.md
      - 실습 3, 클러스터: labs/cluster.ko.md
