#!/usr/bin/env bash
#
# Writes the Python wheel and the npm tarball to DIR/sdks, unless SKIP_SDKS is set. If you pass a
# version, both SDKs must declare it. A prerelease suffix such as -rc.1 is ignored.
#
#   scripts/release/sdks.sh DIR [VERSION]

set -euo pipefail
mkdir -p "$1/sdks"
if [[ -n ${SKIP_SDKS-} ]]; then exit; fi
out=$(realpath "$1/sdks")

for file in sdk/python/pyproject.toml sdk/node/package.json; do
	if [[ -n ${2-} ]] && ! grep -qE "^ *\"?version\"? ?[=:] \"${2%%-*}\"" $file; then
		echo "the version in $file differs from the tag; set it to ${2%%-*}" >&2
		exit 1
	fi
done

# Build from a copy of the tracked files, so that stale build output is not packaged.
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
git ls-files -z sdk/python sdk/node | xargs -0 cp --parents --no-preserve=mode -t "$tmp"
for sdk in python node; do install -m 0644 LICENSE "$tmp/sdk/$sdk"; done

"$(scripts/python-env.sh)/bin/python" -m pip wheel --quiet --no-index --no-deps --no-build-isolation --wheel-dir "$out" "$tmp/sdk/python"
cd "$tmp/sdk/node"
npm ci --ignore-scripts --no-audit --no-fund
npm pack --pack-destination "$out"
