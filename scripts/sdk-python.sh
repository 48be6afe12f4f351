#!/usr/bin/env bash
#
# Checks the formatting and types of the Python SDK, and runs its tests against real nodes. This
# takes a minute or two. scripts/python-env.sh installs the dependencies.
#
#   scripts/sdk-python.sh             run all checks and tests
#   scripts/sdk-python.sh --short     run the checks and the main tests
#   scripts/sdk-python.sh test_agent  run only these tests
#   scripts/sdk-python.sh --runtimes  run the step tests on the oldest and newest Python, with uvloop
#                                     and under coverage.py (needs micromamba)
#
# ORRERY_BINARY is the binary to test with. It is built if the variable is not set.
# ORRERY_TEST_LONG=1 adds the combinations that mostly repeat other tests.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

PATH=$(scripts/python-env.sh)/bin:$PATH

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
if [[ -z ${ORRERY_BINARY:-} ]]; then
	CGO_ENABLED=0 go build -trimpath -o "$tmp/orrery" .
	export ORRERY_BINARY=$tmp/orrery
fi
export ORRERY_TEST_CLUSTER_PLAN=$tmp/cluster-plan
CGO_ENABLED=0 go build -trimpath -o "$ORRERY_TEST_CLUSTER_PLAN" scripts/lib/cluster-plan.go
export ORRERY_TEST_CONFORMANCE=$tmp/conformance
CGO_ENABLED=0 go build -trimpath -o "$ORRERY_TEST_CONFORMANCE" ./internal/cmd/conformance

cd sdk/python
# The tests start hundreds of interpreters. Without cached bytecode, each one compiles the SDK.
unset PYTHONDONTWRITEBYTECODE

format() {
	black --quiet --check . || {
		echo "to fix: cd sdk/python && black ."
		return 1
	}
}
types() { mypy --cache-dir "${XDG_CACHE_HOME:-$HOME/.cache}/orrery/mypy-$(git hash-object --stdin <<<"$PWD")" .; }
random_handlers() {
	PYTHONPATH=$PWD CGO_ENABLED=0 go test -trimpath -count 1 -timeout 30m -run TestAgentProcess ../../server/replaytest -args python "$PWD/tests/replay_agent.py"
}
# connection_faults sync|async tests one of the clients. The agent is tested with the first.
connection_faults() {
	local skip=^$
	[[ $1 == sync ]] || skip=/^agent
	PYTHONPATH=$PWD CGO_ENABLED=0 go test -trimpath -count 1 -run TestDriverProcess -skip "$skip" ../../server/connectiontest -args python "$PWD/tests/connection_driver.py" "$1"
}

# run NAME[,NAME...] [I N] runs test files in one process, or only shard I of N.
run() {
	local names
	IFS=, read -ra names <<<"$1"
	names=("${names[@]/#/tests/}")
	PYTHONPATH=$PWD:$PWD/tests python -m pytest -q --shard="${2:-1}/${3:-1}" "${names[@]/%/.py}"
}

# on_runtime VERSION asyncio|uvloop|coverage runs the tests of durable steps.
on_runtime() {
	local env
	env=$(../../scripts/python-env.sh sdk/python/requirements-runtimes.txt "$1") || return
	PATH=$env/bin:$PATH ORRERY_TEST_RUNTIME=$2 run test_children,test_discarded_results,test_durable,test_testing
}

# Files that finish faster than pytest starts share a process.
unit_tests=test_imports,test_log,test_loops,test_submission,test_testing,test_transport,test_units

# The slowest steps start first.
if [[ ${1-} == --short ]]; then
	steps=("run test_conformance "{1,2}" 2" random_handlers "connection_faults "{sync,async} types "run test_"{celery,agent,app,children,client,tasks,values,steps_and_twins} "run $unit_tests" format)
elif [[ ${1-} == --runtimes ]]; then
	steps=("on_runtime "{3.10,3.14}" "{asyncio,uvloop,coverage})
elif (($# > 0)); then
	steps=("${@/#/run }")
else
	steps=("run test_conformance "{1,2}" 2" random_handlers "connection_faults "{sync,async} types "run test_"{celery_faults,faults,isolation}" "{1,2}" 2")
	steps+=("run test_"{task_worker,leftovers} format "run $unit_tests")
	for file in tests/test_*.py; do
		name=$(basename "$file" .py)
		[[ "${steps[*]} " == *"$name"[,\ ]* ]] || steps+=("run $name")
	done
fi

# report runs a step, and prints its output only if it fails.
report() {
	if $1 >"$tmp/$1" 2>&1; then
		echo "$1: $(grep -E '^[0-9]+ (passed|skipped)' "$tmp/$1" || echo ok)"
	else
		cat "$tmp/$1"
		return 1
	fi
}
export tmp
export -f format types random_handlers connection_faults run on_runtime report

# The steps spend much of their time waiting. Running all of them together would starve the agents
# of CPU time, and their short leases would expire.
# shellcheck disable=SC2016 # the inner shell expands it
printf '%s\0' "${steps[@]}" | xargs -0 -n 1 -P $((3 * $(getconf _NPROCESSORS_ONLN))) bash -c 'report "$0"'
