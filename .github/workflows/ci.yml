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
    timeout-minutes: 70 # .ci/run ends itself after an hour, with a summary
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # a test upgrades a cluster of an earlier version
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version: "3.11"
      - uses: actions/setup-java@be666c2fcd27ec809703dec50e508c2fdc7f6654 # v5.2.0
        with:
          distribution: temurin
          java-version: "17"
      - run: bash .ci/run

  # The oldest and the newest Python on both systems. `run` has the oldest on Linux.
  quick:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-24.04, python: "3.15" }
          - { os: macos-latest, python: "3.11" }
          - { os: macos-latest, python: "3.15" }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version: ${{ matrix.python }}
      - run: make test-quick
      - run: make dist # unlike the quick tests, this starts real processes
