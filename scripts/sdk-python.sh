#!/usr/bin/env bash
#
# Lints and type-checks the Python SDK, and runs its tests against real nodes. This
# takes a minute or two. scripts/python-env.sh installs the dependencies.
#
#   scripts/sdk-python.sh             run all checks and tests
#   scripts/sdk-python.sh --short     run the checks and the main tests
#   scripts/sdk-python.sh test_agent  run only these tests
#   scripts/sdk-python.sh --runtimes  run the step tests with uvloop and under coverage.py
#   scripts/sdk-python.sh --bounds    test with the lowest and the highest dependencies (needs micromamba)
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
# lint checks every Python file in the repository, except for those in unlinted-python.txt. Add no file to that list.
lint() (
	cd ../..
	git ls-files --cached --others --exclude-standard '*.py' | grep -vxFf scripts/lib/unlinted-python.txt >"$tmp/linted"
	xargs ruff check --quiet --no-cache <"$tmp/linted" || return

	# The types step covers the SDK, and tests need no annotations.
	while read -r file; do
		MYPYPATH=sdk/python mypy --strict --ignore-missing-imports --follow-imports silent --cache-dir "$tmp/mypy" "$file" || return
	done < <(grep -vE '^sdk/python/|(^|/)(test_[^/]*|conftest)\.py$' "$tmp/linted")
)
random_handlers() {
	PYTHONPATH=$PWD CGO_ENABLED=0 go test -trimpath -count 1 -timeout 30m -run TestAgentProcess ../../server/replaytest -args python "$PWD/tests/replay_agent.py"
}
random_handlers_without_node() {
	PYTHONPATH=$PWD CGO_ENABLED=0 go test -trimpath -count 1 -timeout 30m -run TestHelperProcess ../../server/replaytest -args -signals-per-job -cancels-between-attempts python "$PWD/tests/replay_helper.py"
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

# on_runtime asyncio|uvloop|coverage runs the tests of durable steps.
on_runtime() {
	local env
	env=$(../../scripts/python-env.sh sdk/python/requirements-runtimes.txt) || return
	PATH=$env/bin:$PATH ORRERY_TEST_RUNTIME=$1 run test_children,test_discarded_results,test_durable,test_testing
}

# install_bound lowest|highest creates an environment for at_bound.
install_bound() {
	local python uv
	python=$(../../scripts/python-env.sh sdk/python/requirements-runtimes.txt)/bin/python
	uv=$(../../scripts/tool.sh uv)
	../../scripts/lib/python-pins.sh "$python" "$1" >"$tmp/$1.txt"
	echo "$1: $(xargs <"$tmp/$1.txt")"

	"$uv" venv --quiet --python "$python" "$tmp/$1"
	"$uv" pip install --quiet --python "$tmp/$1" --requirement "$tmp/$1.txt" \
		gevent hypothesis msgpack opentelemetry-sdk 'psycopg[binary]' pytest pyyaml sentry-sdk sqlalchemy
}

# at_bound lowest|highest NAME[,NAME...] runs test files with those dependencies.
at_bound() { PATH=$tmp/$1/bin:$PATH run "$2"; }

# Files that finish faster than pytest starts share a process.
unit_tests=test_default_arguments,test_deferred_annotations,test_imports,test_log,test_loops,test_retry_cases,test_sentry_masking,test_submission,test_testing,test_transport,test_units

# Each of these suites runs many processes against deadlines, so they must not overlap.
protocol_suites=("run test_conformance" "connection_faults "{sync,async} random_handlers)
serial_steps=()

# The slowest steps start first.
if [[ ${1-} == --short ]]; then
	serial_steps=("${protocol_suites[@]}")
	steps=(random_handlers_without_node types "run test_"{celery,agent,app,children,client,sagas,saga_cases,tasks,values,steps_and_twins} "run test_declared_options,test_ordering,test_payloads,test_resave,test_resources,test_stopped_work,test_streaming" "run $unit_tests" format lint)
elif [[ ${1-} == --runtimes ]]; then
	steps=("on_runtime "{asyncio,uvloop,coverage})
elif [[ ${1-} == --bounds ]]; then
	install_bound lowest
	install_bound highest
	groups=(test_{celery_faults,celery,agent,task_worker} "test_django,test_django_transactions" "test_client,test_client_sharing,test_transport" "test_tasks,test_tracing,test_values")
	steps=("${groups[@]/#/at_bound lowest }" "${groups[@]/#/at_bound highest }")
elif (($# > 0)); then
	steps=("${@/#/run }")
else
	serial_steps=("${protocol_suites[@]}")
	steps=(random_handlers_without_node types "run test_"{celery_faults,faults,isolation}" "{1,2}" 2")
	steps+=("run test_"{task_worker,leftovers} format lint "run $unit_tests")
	for file in tests/test_*.py; do
		name=$(basename "$file" .py)
		[[ "${serial_steps[*]} ${steps[*]} " == *"$name"[,\ ]* ]] || steps+=("run $name")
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
export -f format lint types random_handlers random_handlers_without_node connection_faults run on_runtime at_bound report

# report_all N STEP... runs the steps, at most N at a time.
report_all() {
	# shellcheck disable=SC2016 # the inner shell expands it
	if (($# > 1)); then printf '%s\0' "${@:2}" | xargs -0 -n 1 -P "$1" bash -c 'report "$0"'; fi
}

report_all 1 "${serial_steps[@]}" &
serial=$!
status=0
# The steps spend much of their time waiting. Running all of them together would starve the agents
# of CPU time, and their short leases would expire.
report_all $((2 * $(getconf _NPROCESSORS_ONLN))) "${steps[@]}" || status=1
wait "$serial" || status=1
((status == 0))
