#!/usr/bin/env bash
#
# Checks the Node.js SDK (sdk/node). Installs its dependencies, checks its types, runs its tests
# against real nodes, and runs the agent protocol conformance suite. It then tests the packed SDK in
# a copy of examples/express. Needs Node.js 20 or later with npm.
#
# ORRERY_BINARY is the binary to test with. It is built if the variable is not set.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if ! command -v npm >/dev/null || (($(node -p 'process.versions.node.split(".")[0]') < 20)); then
	echo "sdk-node.sh: install Node.js 20 or later, with npm" >&2
	exit 1
fi

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
if [[ -z ${ORRERY_BINARY-} ]]; then
	export ORRERY_BINARY=$tmp/orrery
	CGO_ENABLED=0 go build -trimpath -o "$ORRERY_BINARY" .
fi
unset ORRERY_ADDR ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE

cd sdk/node
npm ci --ignore-scripts --no-audit --no-fund
rm -rf dist test/dist # tsc does not remove the output of deleted files
npm run --silent check
# Run the conformance suite in the background while the SDK's tests run. This saves time, because
# both spend most of their time waiting.
for handlers in functions modules; do
	"$ORRERY_BINARY" agent conformance -- node test/dist/conformance-agent.js $handlers || exit
done >"$tmp/conformance" 2>&1 &
conformance=$!
npm test --silent || {
	wait "$conformance" || true
	exit 1
}
wait "$conformance" || {
	cat "$tmp/conformance"
	exit 1
}
if grep '^skip' "$tmp/conformance" | grep -v messagepack; then
	echo "sdk-node.sh: the SDK must support every optional feature except MessagePack" >&2
	exit 1
fi
echo "$(grep -c '^ok' "$tmp/conformance") agent protocol conformance cases passed"

# This runs last, because packing rebuilds the files that the tests load.
tarball=$(npm pack --silent --pack-destination "$tmp")
test/consumer/check.sh "$tmp/$tarball" "$tmp/consumer"
