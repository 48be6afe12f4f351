#!/usr/bin/env bash
#
# Runs the examples in the documentation against real nodes. CONTRIBUTING.md describes how to write them.
#
#   scripts/docs.sh                          every page
#   scripts/docs.sh [-v] guides/queues.md    only these pages; -v prints each command's output
#
# A page is named relative to the repository or to docs/. ORRERY_BINARY is the program to test; it is
# built if the variable is not set.

set -euo pipefail
if [[ -n ${ORRERY_BINARY-} ]]; then ORRERY_BINARY=$(realpath "$ORRERY_BINARY"); fi
cd "$(dirname "${BASH_SOURCE[0]}")/.."

export CGO_ENABLED=0
if [[ -z ${ORRERY_BINARY-} ]]; then
	tmp=$(mktemp -d)
	trap 'rm -rf "$tmp"' EXIT
	export ORRERY_BINARY=$tmp/orrery
	go build -trimpath -o "$ORRERY_BINARY" .
fi
go run ./internal/cmd/docexamples "$@"
