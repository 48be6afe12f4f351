name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        # Together, these are the steps that `scripts/check.sh --help` lists for CI.
        steps:
          - tests modules
          - generated lint spelling api
          - race
          - node python relay
          - demo dashboard docs
          - chaos
    runs-on: ubuntu-24.04
    # Debian has the packages that .ci/run installs, such as chromium-headless-shell.
    container:
      image: golang:1.26
      options: --init
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Trust the checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache@v4
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
          key: go-${{ strategy.job-index }}-${{ hashFiles('**/go.sum', 'tools.sum', 'scripts/apicheck.sum') }}
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run ${{ matrix.steps }}
