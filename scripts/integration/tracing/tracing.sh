#!/usr/bin/env bash
#
# Checks that an OpenTelemetry Collector receives one connected trace from a Python client, a node, a Go
# agent, a Node.js agent and `orrery agent start`, and that all three SDKs record the spans in
# server/featuretest/testdata/tracing/spans.txt. Needs Python, and Node.js with npm.
#
# ORRERY_BINARY is the binary to test with, and ORRERY_TEST_COLLECTOR is the Collector. Each is built if
# its variable is not set.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
if [[ -z ${ORRERY_BINARY-} ]]; then
	export ORRERY_BINARY=$tmp/orrery
	go build -o "$ORRERY_BINARY" .
fi
if [[ -z ${ORRERY_TEST_COLLECTOR-} ]]; then
	export ORRERY_TEST_COLLECTOR=$tmp/collector
	go -C scripts/integration/tracing/collector build -o "$ORRERY_TEST_COLLECTOR" .
fi
unset ORRERY_ADDR ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE "${!OTEL_@}"

npm_flags=(--ignore-scripts --prefer-offline --no-audit --no-fund)
(cd sdk/node && npm ci "${npm_flags[@]}" && npm pack --loglevel=warn --pack-destination "$tmp")
npm install --prefix "$tmp" "${npm_flags[@]}" "$tmp"/orrery-io-sdk-*.tgz @opentelemetry/{api@1,context-async-hooks@3,sdk-trace@3,exporter-trace-otlp-proto@0}
cp server/featuretest/testdata/tracing/agent.mjs "$tmp"
python=$(scripts/python-env.sh server/featuretest/testdata/tracing/requirements.txt)/bin/python

export ORRERY_TEST_NODE_AGENT=$tmp/agent.mjs ORRERY_TEST_PYTHON=$python PYTHONPATH=$PWD/sdk/python
go test ./server/featuretest -count=1 -v -run '^TestCollectorReceivesOneTrace$'
