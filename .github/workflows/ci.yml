name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # release.yml

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04 # newer packages of Prometheus lack promtool, which the tests need
    timeout-minutes: 90 # .ci/run ends itself after 80 minutes, with a summary
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # a test upgrades a cluster of an earlier version
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version: | # The last one is the default.
            3.15
            3.14
      - uses: actions/setup-java@be666c2fcd27ec809703dec50e508c2fdc7f6654 # v5.2.0
        with:
          distribution: temurin
          java-version: "25"
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: "26"
          package-manager-cache: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - name: Allow user namespaces, in which Wine runs
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - name: Let strace attach to nodes, without which the tests of disk faults are skipped
        run: sudo sysctl kernel.yama.ptrace_scope=0
      - run: bash .ci/run

  # `run` has the quick tests only with 3.15, and checks the types only for Linux.
  oldest:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version: "3.14"
      - run: make test-quick-uv
      - run: make check-types PLATFORMS="Darwin Windows"

  # `run` has 3.15 only for the quick tests, because lz4 has no build for it. This job adds others.
  newest:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version: "3.15"
      - run: make .venv/.dev
      - run: .ci/programs install postgres mariadbd pgbouncer
      - run: .venv/bin/pytest --long tests/django_backend
      - run: .venv/bin/pytest tests/tasks/outbox tests/hosting/system
      - run: make dist
