# The long tier of the tests, `make ecosystem`, `make hostile`, `make mutants`, `make sim-liveness`,
# `make test-free-threaded`, and a test of the benchmarks.
name: Long tests

on:
  schedule:
    - cron: "17 3 * * 1" # on Mondays
  workflow_dispatch:
  workflow_call: # release.yml

permissions:
  contents: read

jobs:
  long:
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        # Each of these folders of tests/ has a job, and `rest` runs everything else.
        part: &folders [broker, chaos, cli, client, compat, damage, ecosystem, kafka, queue_sim, sim, stored, tasks, worker]
        include:
          - part: rest
            ignored: *folders
          - part: hostile
          - part: mutants
          - part: liveness
          - part: free-threaded
          - part: benchmarks
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # tests run earlier versions
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version: "3.14"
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
      - name: Allow user namespaces, without which some tests are skipped
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - name: Let strace attach to nodes, without which the tests of disk faults are skipped
        run: sudo sysctl kernel.yama.ptrace_scope=0
      - run: .ci/programs install
      - name: Run the tests
        env:
          PART: ${{ matrix.part }}
          IGNORED: --ignore=tests/${{ join(matrix.ignored, ' --ignore=tests/') }}
        run: |
          case $PART in
            ecosystem | hostile | mutants) make "$PART" ;;
            liveness) make sim-liveness SEEDS=1000 ;;
            free-threaded) make test-free-threaded ;;
            benchmarks) .ci/programs install redis-server && make bench ARGS=--quick ;;
            rest) .ci/programs install firefox && make test-long ARGS="$IGNORED" ;;
            *) make test-long ARGS="tests/$PART" ;;
          esac
