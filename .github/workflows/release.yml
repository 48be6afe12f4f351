# Runs every check, then pushes the tags, and then publishes the release. A dry run stops after the checks.
# docs/internals/releasing.md lists the variables and secrets.
name: Release
run-name: Release ${{ inputs.version }}${{ inputs.dry-run && ' (dry run)' || '' }}

on:
  workflow_dispatch:
    inputs:
      version: {description: "The version, such as 0.1.0", type: string, required: true}
      dry-run: {description: "Dry run: push no tags and publish nothing", type: boolean, default: true}

permissions:
  contents: read

# Concurrent releases could move `latest` backward.
concurrency: release

env:
  RELEASE_VERSION: ${{ inputs.version }}
  IMAGE: ${{ vars.IMAGE }}
  CHART_REPOSITORY: ${{ vars.CHART_REPOSITORY }}
  REGISTRY_USERNAME: ${{ vars.REGISTRY_USERNAME }}
  NUGET_SOURCE: ${{ vars.NUGET_SOURCE }}

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  long:
    uses: ./.github/workflows/long.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - name: Check the repository variables
        run: echo "${IMAGE:?} ${CHART_REPOSITORY:?} ${REGISTRY_USERNAME:?} ${NUGET_SOURCE:?}"
      - uses: actions/checkout@v6
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v6
        with: {go-version: "1.27", check-latest: true, cache: false}
      - uses: mamba-org/setup-micromamba@v3
      - name: Tag this clone only, for GoReleaser
        run: scripts/release/tag.sh "$RELEASE_VERSION"
      - run: scripts/release/goreleaser.sh release --clean --timeout 80m
      - run: scripts/release/test-packages.sh dist
      - run: scripts/release/publish.sh --dry-run
      - name: Remove the unpackaged binaries
        run: rm -r dist/*/
      - uses: actions/upload-artifact@v7
        with: {name: dist, path: dist, compression-level: 0, overwrite: true}

  # Every later job waits for this one. It runs no code from the repository or its dependencies.
  attest:
    if: ${{ !inputs.dry-run }}
    needs: [ci, long, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v7
        with: {name: dist, path: dist}
      - uses: actions/attest-build-provenance@v3
        with: {subject-checksums: dist/SHA256SUMS}

  # Go's module proxy caches a tag permanently, so the tags wait for every check. Only this job and
  # publish-github can write to the repository.
  tag:
    needs: [attest]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0}
      - run: scripts/release/tag.sh "$RELEASE_VERSION" origin

  # Each destination is a separate job, so that you can rerun only the one that failed.
  publish:
    needs: [tag]
    strategy:
      fail-fast: false
      matrix:
        destination: [image, chart, pypi, nuget]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: read
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - uses: actions/download-artifact@v7
        with: {name: dist, path: dist}
      - uses: mamba-org/setup-micromamba@v3
      - if: matrix.destination == 'image'
        uses: actions/setup-go@v6
        with: {go-version: "1.27", cache: false}
      - name: Log in to the container registry
        if: matrix.destination == 'image' || matrix.destination == 'chart'
        env:
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          buildah login --username "$REGISTRY_USERNAME" --password-stdin "${IMAGE%%/*}" <<<"$PASSWORD"
          "$(scripts/tool.sh helm)" registry login --username "$REGISTRY_USERNAME" --password-stdin "${CHART_REPOSITORY%%/*}" <<<"$PASSWORD"
      - run: scripts/release/publish.sh --upload ${{ matrix.destination }}
        env:
          TWINE_PASSWORD: ${{ matrix.destination == 'pypi' && secrets.PYPI_TOKEN || '' }}
          NUGET_API_KEY: ${{ matrix.destination == 'nuget' && secrets.NUGET_API_KEY || '' }}
      - if: matrix.destination == 'image' || matrix.destination == 'chart'
        uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: dist/${{ matrix.destination }}.sha256

  # npm authenticates the job itself (trusted publishing), which needs npm 11.5.1 or later. No other job may use
  # this environment, because npm would accept its identity token too.
  publish-npm:
    needs: [tag]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: npm
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - uses: actions/download-artifact@v7
        with: {name: dist, path: dist}
      - uses: actions/setup-node@v6
        with: {node-version: 26, check-latest: true}
      - run: scripts/release/publish.sh --upload npm

  publish-github:
    needs: [tag]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - uses: actions/download-artifact@v7
        with: {name: dist, path: dist}
      - run: scripts/release/publish.sh --upload github
        env:
          GH_TOKEN: ${{ github.token }}
