#!/usr/bin/env bash
#
# Tests the code that depends on the operating system, on this machine. Needs only Go and Bash, such as
# Git Bash on Windows. Windows cannot run a node, so the tests that need one are skipped there.
#
# On Windows in CI, it creates a temporary service. To do so elsewhere, set ORRERY_SMOKE_SERVICE=1 as an
# administrator. ORRERY_BINARY is the binary to test (default: build one).

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
# shellcheck source=scripts/integration/platforms/node.sh
source scripts/integration/platforms/node.sh

tmp=$(mktemp -d)
trap 'stop_node; rm -rf "$tmp"' EXIT
binary=${ORRERY_BINARY:-$tmp/orrery$(go env GOEXE)}
[[ -n ${ORRERY_BINARY-} ]] || go build -o "$binary" .

if [[ $(go env GOOS) == windows ]]; then
	binary=$(cygpath -w "$binary")
	export ORRERY_SMOKE_SERVICE=${ORRERY_SMOKE_SERVICE-${CI-}}
else
	start_node "$tmp/node" "$binary"
fi
ORRERY_SMOKE_BINARY=$binary go test -count 1 -v ./internal/testing/smoke
unset ORRERY_ADDR
go test ./internal/sys/supervise ./internal/shared/atomicfs
go test -run LeaseClock ./sdk/go/agent
