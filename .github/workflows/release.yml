# Pushing a tag publishes a release. Starting the workflow by hand is a dry run.
# docs/internals/releasing.md lists the variables and secrets.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:

permissions:
  contents: read

concurrency: release-${{ github.ref }}

env:
  IMAGE: ${{ vars.IMAGE }}
  CHART_REPOSITORY: ${{ vars.CHART_REPOSITORY }}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v5
        with: {go-version: "1.26", check-latest: true, cache: false}
      - uses: mamba-org/setup-micromamba@v2
      - run: scripts/goreleaser.sh release --clean --timeout 80m --snapshot=${{ github.ref_type != 'tag' }}
      - run: scripts/release/test-packages.sh dist
      - run: scripts/release/publish.sh --dry-run
      - name: Remove the unpackaged binaries
        run: rm -r dist/*/
      - uses: actions/upload-artifact@v4
        with: {name: dist, path: dist, compression-level: 0}

  # Each destination is a separate job, so that you can rerun only the one that failed.
  publish:
    if: github.event_name == 'push'
    needs: build
    strategy:
      fail-fast: false
      matrix:
        destination: [image, chart, pypi, npm]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    steps:
      - uses: actions/checkout@v4
        with: {persist-credentials: false}
      - uses: actions/download-artifact@v4
        with: {name: dist, path: dist}
      - uses: mamba-org/setup-micromamba@v2
      - if: matrix.destination == 'image'
        uses: actions/setup-go@v5
        with: {go-version: "1.26", cache: false}
      - name: Log in to the container registry
        if: matrix.destination == 'image' || matrix.destination == 'chart'
        env:
          USERNAME: ${{ vars.REGISTRY_USERNAME }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          buildah login --username "$USERNAME" --password-stdin "${IMAGE%%/*}" <<<"$PASSWORD"
          "$(scripts/tool.sh helm)" registry login --username "$USERNAME" --password-stdin "${CHART_REPOSITORY%%/*}" <<<"$PASSWORD"
      - name: Log in to npm
        if: matrix.destination == 'npm'
        env:
          TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          registry=$(npm config get registry)
          npm config set "${registry#*:}:_authToken" "$TOKEN"
      - run: scripts/release/publish.sh --upload ${{ matrix.destination }}
        env:
          TWINE_PASSWORD: ${{ matrix.destination == 'pypi' && secrets.PYPI_TOKEN || '' }}

  # Only the remaining jobs can write to the repository.
  #
  # The tag has already published the root module, which cannot be installed until the nested modules
  # have their tags. So this job does not wait for the build.
  tag-modules:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - run: scripts/release/tag-modules.sh "$GITHUB_REF_NAME"

  publish-github:
    if: github.event_name == 'push'
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with: {persist-credentials: false}
      - uses: actions/download-artifact@v4
        with: {name: dist, path: dist}
      - run: scripts/release/publish.sh --upload github
        env:
          GH_TOKEN: ${{ github.token }}
