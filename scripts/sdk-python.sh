#!/usr/bin/env bash
#
# Checks the formatting and types of the Python SDK, and runs its tests against real nodes. This
# takes about 30 seconds. scripts/python-env.sh installs the dependencies.
#
#   scripts/sdk-python.sh             run all checks and tests
#   scripts/sdk-python.sh test_agent  run only these tests
#
# ORRERY_BINARY is the binary to test with. It is built if the variable is not set.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

PATH=$(scripts/python-env.sh)/bin:$PATH

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
if [[ -z ${ORRERY_BINARY:-} ]]; then
	CGO_ENABLED=0 go build -trimpath -o "$tmp/orrery" .
	export ORRERY_BINARY=$tmp/orrery
fi

cd sdk/python

format() {
	black --quiet --check . || {
		echo "to fix: cd sdk/python && black ."
		return 1
	}
}
types() { mypy --cache-dir "$tmp/mypy" .; }
run() { PYTHONPATH=$PWD:$PWD/tests python -m pytest -q "tests/$1.py"; }

steps=()
for test in "$@"; do
	steps+=("run $test")
done
if (($# == 0)); then
	steps+=(format types)
	for file in tests/test_*.py; do
		steps+=("run $(basename "$file" .py)")
	done
fi

# Run the steps concurrently, because they spend most of their time waiting.
pids=()
for step in "${steps[@]}"; do
	$step >"$tmp/$step" 2>&1 &
	pids+=($!)
done
status=0
for i in "${!steps[@]}"; do
	if wait "${pids[$i]}"; then
		echo "${steps[$i]}: $(grep -E '^[0-9]+ (passed|skipped)' "$tmp/${steps[$i]}" || echo ok)"
	else
		cat "$tmp/${steps[$i]}"
		status=1
	fi
done
exit $status
