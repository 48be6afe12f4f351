#!/usr/bin/env bash
#
# Tests examples/ai-agent with three nodes and Chromium. Needs Node.js 26 or later with npm.
#
# ORRERY_BINARY is the absolute path of the binary to test with. It is built if the variable is not set.
# ORRERY_CHROMIUM is the browser's path, if it is not on the PATH.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

ORRERY_CHROMIUM=${ORRERY_CHROMIUM-$(command -v chromium-headless-shell chromium chromium-browser google-chrome | head -n 1 || true)}
export ORRERY_CHROMIUM=${ORRERY_CHROMIUM:?install Chromium, or set this variable to its path}
unset ORRERY_ADDR ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
if [[ -z ${ORRERY_BINARY-} ]]; then
	export ORRERY_BINARY=$tmp/orrery
	CGO_ENABLED=0 go build -trimpath -o "$ORRERY_BINARY" .
fi
export ORRERY_TEST_CLUSTER_PLAN=$tmp/cluster-plan
CGO_ENABLED=0 go build -trimpath -o "$ORRERY_TEST_CLUSTER_PLAN" scripts/lib/cluster-plan.go

# npm writes to both directories, so follow the README in a copy.
tar -c --exclude node_modules --exclude dist sdk/node examples/ai-agent | tar -x -C "$tmp"
cd "$tmp"
(cd sdk/node && npm ci --prefer-offline --no-audit --no-fund)
(cd examples/ai-agent && npm install --ignore-scripts --prefer-offline --no-audit --no-fund)
node --test --test-reporter=spec examples/ai-agent/browser.test.mts
