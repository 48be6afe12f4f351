#!/usr/bin/env bash
#
# Checks the Node.js SDK (sdk/node). Installs its dependencies, checks its types, lint rules and
# formatting, runs its tests against real nodes, and runs the agent protocol conformance suite. It also
# tests the packed SDK in a copy of examples/express. Needs Node.js 26 or later with npm.
#
# With --short, it runs only the static checks, the main tests, one conformance suite and the connection faults.
#
# ORRERY_BINARY is the binary to test with. It is built if the variable is not set.
# ORRERY_TEST_LONG=1 repeats every conformance case with module handlers, and checks the types with
# every combination of compiler and module system.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if ! command -v npm >/dev/null || (($(node -p 'process.versions.node.split(".")[0]') < 26)); then
	echo "sdk-node.sh: install Node.js 26 or later, with npm" >&2
	exit 1
fi

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
if [[ -z ${ORRERY_BINARY-} ]]; then
	export ORRERY_BINARY=$tmp/orrery
	CGO_ENABLED=0 go build -trimpath -o "$ORRERY_BINARY" .
fi
unset ORRERY_ADDR ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE

# These cases test only the connection, which is the same for both kinds of handlers.
connection_cases=(
	another-node-is-tried configured-address-first dispatch-twice fatal-error hello log-resend log-without-ack messagepack no-welcome node-shuts-down
	nodes-are-learnt older-fence other-cluster-checkpoints other-cluster-logs other-errors pings reconnects-with-jitter results-are-forgotten
	results-are-kept silent-node twin twin-reconnect unknown-is-skipped unknown-type-is-rejected unready-node-is-skipped
)

# conformance HANDLERS [FLAG...] runs the conformance suite with "functions" or "modules".
conformance() { "$tmp/conformance" "${@:2}" -- node test/dist/conformance-agent.js "$1"; }

random_handlers() {
	CGO_ENABLED=0 go test -trimpath -count 1 -timeout 30m -run TestAgentProcess ../../server/replaytest -args node "$PWD/test/dist/replay-agent.js" &&
		CGO_ENABLED=0 go test -trimpath -count 1 -timeout 30m -run TestHelperProcess ../../server/replaytest -args node "$PWD/test/dist/replay-helper.js"
}

connection_faults() {
	CGO_ENABLED=0 go test -trimpath -count 1 -run TestDriverProcess ../../server/connectiontest -args node "$PWD/test/dist/connection-driver.js"
}

check_conformance() {
	local name flags=()
	for name in $("$tmp/conformance" --list | grep '^[a-z]'); do
		if [[ -n ${ORRERY_TEST_LONG-} || " ${connection_cases[*]} " != *" $name "* ]]; then flags+=(--case "$name"); fi
	done
	if ! { conformance functions && conformance modules "${flags[@]}"; } >"$tmp/cases"; then
		cat "$tmp/cases"
		return 1
	fi
	if grep '^skip' "$tmp/cases" | grep -v messagepack; then
		echo "sdk-node.sh: the SDK must support every optional feature except MessagePack" >&2
		return 1
	fi
	echo "$(grep -c '^ok' "$tmp/cases") agent protocol conformance cases passed after ${SECONDS}s"
}

export ORRERY_TEST_CLUSTER_PLAN=$tmp/cluster-plan
CGO_ENABLED=0 go build -trimpath -o "$ORRERY_TEST_CLUSTER_PLAN" scripts/lib/cluster-plan.go
CGO_ENABLED=0 go build -trimpath -o "$tmp/conformance" ./internal/cmd/conformance

cd sdk/node
npm ci --ignore-scripts --prefer-offline --no-audit --no-fund
rm -rf dist test/dist                                  # tsc does not remove the output of deleted files
npm pack --loglevel=warn --pack-destination "$tmp" >&2 # this also compiles the SDK
node_modules/.bin/tsc -p test
test/openapi/check.sh
npm run --silent lint
../../scripts/lint-javascript.sh
if [[ ${1-} == --short ]]; then
	node --test --test-concurrency=2 --test-reporter=spec test/dist/{agent,browser,children,client,client-arguments,durable,imports,json,names,options,outside-input,overrun,probe,record-jobs,resources,retry-cases,safety,sagas,steps,streaming,task,testing,values}.test.js
	conformance functions
	random_handlers
	connection_faults
	exit
fi

# The three groups run concurrently, because they spend much of their time waiting.
check_conformance >"$tmp/conformance.log" 2>&1 &
pids=($!)
nice test/consumer/check.sh "$tmp"/orrery-io-sdk-*.tgz "$tmp/consumer" >"$tmp/consumer.log" 2>&1 &
pids+=($!)
status=0
npm test --silent || status=1
random_handlers || status=1
connection_faults || status=1
for pid in "${pids[@]}"; do wait "$pid" || status=1; done
cat "$tmp"/*.log
exit $status
