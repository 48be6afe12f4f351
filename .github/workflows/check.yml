# Runs one group of scripts/check.sh, with a job for each step.
name: Check

on:
  workflow_call:
    inputs:
      group: {type: string, required: true}

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - id: list
        shell: bash
        env:
          GROUP: ${{ inputs.group }}
        run: scripts/check.sh --list "$GROUP" | jq -Rnr '"steps=\([inputs])"' >>"$GITHUB_OUTPUT"

  step:
    name: ${{ matrix.step }}
    needs: [list]
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    runs-on: ubuntu-24.04
    # The scripts install packages of Debian 12. The long tests create namespaces and mount file
    # systems, including overlays, whose directories cannot be on the container's own overlay.
    container:
      image: golang:1.27-bookworm
      options: >-
        --init --shm-size 1g --sysctl net.ipv4.ip_unprivileged_port_start=1024
        ${{ inputs.group != 'ci' && '--privileged --volume /tmp --volume /var/tmp --volume /lib/modules:/lib/modules:ro' || '' }}
    timeout-minutes: ${{ inputs.group == 'ci' && 45 || 360 }}
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0, persist-credentials: false}
      - name: Trust the checkout
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - name: Let iptables filter the traffic between pods
        if: matrix.step == 'long-containers'
        run: apt-get update -qq && apt-get install -qq kmod && modprobe br_netfilter
      - if: inputs.group == 'ci'
        uses: actions/cache@v5
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
          key: go-${{ matrix.step }}-${{ hashFiles('**/go.sum', 'tools.sum', 'scripts/apicheck/apicheck.sum') }}
      - uses: mamba-org/setup-micromamba@v3
      - run: .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failure-${{ matrix.step }}-${{ github.run_attempt }}
          path: |
            chaos-history
            **/testdata/fuzz
          if-no-files-found: ignore
