#!/usr/bin/env bash
#
# Measures what the policies of jobs and workflows promise (docs/limits.md, docs/operations.md,
# docs/workflows.md), with a node of its own on this machine, and prints each figure beside its bound:
#
#   scripts/policies.sh            keys, tenants, weights, operations, a foreach of 100,000 items,
#                                  a million runs (about ten minutes)
#   scripts/policies.sh --large    also 10 million waiting jobs with 100,000 keys, and as many that
#                                  have ended (twenty minutes, 10 GB of disk)
#   scripts/policies.sh --only keys,turns,redrive,speed,speed3,items,runs,large,history
#   scripts/policies.sh --only workflows   all that workflows promise: speed,speed3,items,runs
#   scripts/policies.sh --dir DIR  the folder for data (/var/tmp); it must be on a real disk
#
# Nothing else should run on the machine meanwhile. It ends with an error when a bound is
# missed. On Ctrl-C what was started is stopped.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
case "${1-}" in
-h | --help)
	sed -n '3,15s/^# \{0,1\}//p' scripts/policies.sh
	exit 0
	;;
esac
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export CGO_ENABLED=0
unset ORRERY_ADDR ORRERY_TOKEN ORRERY_TOKEN_FILE GOGC GOMEMLIMIT GOMAXPROCS GODEBUG
go build -o "$work/orrery" .
go build -o "$work/policies" scripts/policies/*.go
"$work/policies" --binary "$work/orrery" "$@"
