#!/usr/bin/env bash
#
# Adds the wheels, npm packages and NuGet package to GoReleaser's output in DIST: the SDKs, and the
# binary for each platform.
#
#   scripts/release/sdks.sh DIST NOTICES

set -euo pipefail
export LC_ALL=C
dist=$(realpath "$1")
version=$(scripts/release/version.sh)
python=$(scripts/python-env.sh)/bin/python

"$python" scripts/release/binary-packages.py "$dist" "$2" "$version"

scripts/release/nuget.sh "$dist"

# Build from a copy of the tracked files, so that stale build output is not packaged.
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
git ls-files -z sdk/python sdk/node | xargs -0 cp --parents --no-preserve=mode -t "$tmp"
for sdk in python node; do install -m 0644 LICENSE "$tmp/sdk/$sdk"; done

"$python" -m pip wheel --quiet --no-index --no-deps --no-build-isolation --wheel-dir "$dist" "$tmp/sdk/python"
cd "$tmp/sdk/node"
npm ci --ignore-scripts --no-audit --no-fund
npm pack --loglevel=warn --pack-destination "$dist"

cd "$dist"
sha256sum -- *.whl *.tgz *.nupkg >>SHA256SUMS
