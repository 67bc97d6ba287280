# macOS and Windows, with the oldest and the newest Python. A release does not depend on these jobs.
# To change that for a job that has passed, move it to ci.yml.
name: Other systems

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  macos:
    strategy: &pythons
      fail-fast: false
      matrix:
        python: ["3.14", "3.15"]
    runs-on: macos-latest
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version: ${{ matrix.python }}
      - run: make test-quick
      - run: .venv/bin/pytest tests/hosting/system
      - run: make dist

  windows:
    strategy: *pythons
    runs-on: windows-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version: ${{ matrix.python }}
      - run: python -m venv .venv
      - run: .venv\Scripts\pip install -e '.[dev]'
      - run: .venv\Scripts\Activate.ps1; pytest tests/hosting/system
      - run: .venv\Scripts\Activate.ps1; pytest -m 'not slow' -n 3 --dist loadgroup
        env:
          PYTHONUTF8: "1"
