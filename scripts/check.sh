#!/usr/bin/env bash
#
# Runs the checks that a change must pass. Prints each step with its duration and stops at the
# first failure.
#
#   scripts/check.sh                all the steps that CI runs
#   scripts/check.sh --skip-tests   the same without `go test ./...`
#   scripts/check.sh STEP...        only these steps
#
# Steps that CI runs:
#   tests       go test ./...
#   lint        formatting, golangci-lint, go.mod and merge conflict markers
#   api         api/openapi.json and the public Go packages are compatible with the last release
#   spelling    American spelling in documentation and code
#   generated   generated code and reference pages are up to date
#   release     the binary is static and reproducible, and the module works for other programs
#   race        most concurrent packages under the race detector (needs a C compiler)
#   node        the Node.js SDK
#   python      the Python SDK
#   wheel       the Python SDK's wheel, in the Django and FastAPI examples
#   relay       orrery-relay, without the tests that need a database or broker
#   dashboard   the dashboard in Chromium
#   docs        the examples in the documentation, against real nodes
#   examples    the fleet examples, with real agents
#   demo        the README's demo command
#   cluster     three real nodes and a leader kill
#   chaos       short chaos runs with Go, Python and Node.js agents
#
# Steps of `make test-long`:
#   long-tests  the full-size versions of the Go tests
#   long-race   the slowest packages and the full-size fault tests under the race detector
#   fuzz        every fuzz test, for ORRERY_FUZZ_TIME each (default 5s)
#   long-chaos  a longer chaos run (scripts/chaos.sh --soak runs for as long as you like)
#   long-pages  every page of the dashboard, on states from the simulation
#   long-release every release file for every platform, built twice and compared
#   long-systemd the deb and its units under a real systemd (needs root)
#   long-install the installation guide, word for word, on five systemd containers (needs root)
#   long-node   the Node.js SDK, with every combination of handler kind and compiler
#   long-python the Python SDK, with every combination of test and agent
#   long-relay  orrery-relay and the outbox helpers, with PostgreSQL, Redis and RabbitMQ
#   long-containers  the container image, the Compose file and the Helm chart (needs root)
#   long-crontab  imported crontabs of ten Debian packages, compared with the real cron (needs root)
#   long-tracing one trace through all three SDKs, received by an OpenTelemetry Collector
#   long-prometheus  the alert rules and the Grafana dashboard's queries, with Prometheus and three nodes
#   bench-tools the benchmark programs build and work

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Use the flags of a release build in every step. The steps then share entries in the build cache,
# so each package is compiled only once.
export CGO_ENABLED=0
if [[ " $(go env GOFLAGS) " != *" -trimpath "* ]]; then
	GOFLAGS="$(go env GOFLAGS) -trimpath"
	export GOFLAGS
fi

tmp=$(mktemp -d)
background=
cleanup() {
	if [[ -n $background ]]; then kill -- "-$background" 2>/dev/null || true; fi
	rm -rf "$tmp"
}
trap cleanup EXIT

# run_step NAME runs the function step_NAME under a heading.
run_step() {
	local name=$1 start=$SECONDS status=0
	printf '\n=== %s\n' "$name"
	# Run the step in a subshell with set -e, so that it stops at the first failing command. Check
	# the exit status afterward instead of writing "if (step)", because Bash ignores set -e inside
	# a condition.
	set +e
	(
		set -e
		"step_${name//-/_}"
	) </dev/null
	status=$?
	set -e
	if ((status != 0)); then
		printf -- '--- FAILED: %s (%ds)\n' "$name" $((SECONDS - start)) >&2
		exit 1
	fi
	printf -- '--- ok: %s (%ds)\n' "$name" $((SECONDS - start))
}

# fail MESSAGE prints the message and fails the step.
fail() {
	echo "$1" >&2
	return 1
}

# files PATTERN... prints the names of the matching files, including untracked files. The names are
# separated by NUL bytes.
files() {
	git ls-files -z --cached --others --exclude-standard -- "$@" |
		while IFS= read -r -d '' f; do
			if [[ -e $f ]]; then printf '%s\0' "$f"; fi
		done
}

# use_binary builds the orrery binary if it has not been built yet. It exports the path as
# ORRERY_BINARY, so that the other scripts use the same binary.
use_binary() {
	export ORRERY_BINARY=$tmp/orrery
	[[ -x $ORRERY_BINARY ]] || go build -o "$ORRERY_BINARY" .
}

step_tests() { go test ./...; }

step_lint() {
	local unformatted
	unformatted=$(files '*.go' ':!*_gen.go' ':!*_gen_test.go' | xargs -0 -r go tool -modfile=tools.mod gofumpt -l)
	[[ -z $unformatted ]] || fail "$unformatted"$'\n'"to fix: go tool -modfile=tools.mod gofumpt -w FILE"
	if git grep -nE --untracked '^(<{7}|>{7}) '; then fail "remove the merge conflict markers"; fi
	go mod tidy -diff || fail "to fix: go mod tidy"
	go tool -modfile=tools.mod golangci-lint run
}

# step_generated checks that the generated files are up to date. It compares their checksums before
# and after regenerating them. It does not use git diff, which would wrongly flag files that are up
# to date but not yet committed.
step_generated() {
	files '*_gen.go' '*_gen_test.go' api/openapi.json api/resources.schema.json docs/reference | xargs -0 -r sha256sum | sort >"$tmp/before"
	go generate -skip 'go test' ./... # same order as `make generate`
	go generate -run 'go test' ./...
	files '*_gen.go' '*_gen_test.go' api/openapi.json api/resources.schema.json docs/reference | xargs -0 -r sha256sum | sort >"$tmp/after"
	diff "$tmp/before" "$tmp/after" || fail "the generated code was out of date and has now been updated"
	scripts/generate-types.sh --check
	echo "$(wc -l <"$tmp/after") generated files are up to date"
}

step_release() {
	use_binary
	if [[ $(go env GOOS) == linux ]]; then go run scripts/static.go "$ORRERY_BINARY"; fi
	"$ORRERY_BINARY" version
	scripts/release/reproduce.sh
	scripts/module.sh
}

# Exclude SQLite, which is C code translated to Go, from race detection. Instrumenting it makes the
# tests three to four times slower.
race_flags=(-race -gcflags=modernc.org/{sqlite/lib,libc}=-race=false)

# These packages start no goroutines, so the race detector has nothing to find in their tests.
single_threaded='/(api/job|fsm/command|server/chaos/mutants|internal/(access|config|due|layering|model|textutil|wire))$'

# These packages' tests take too long under the race detector for CI, so long-race runs them. In CI, the
# detector still reaches their code through cli, cluster/clustertest, server/servertest and server/simulation.
slow_under_race='/orrery/(server|cluster|scheduler/runs|cli/internal/bench|internal/(cron|workflow|workflow/referencetest))$'

# race_test GREP_ARGS... runs the tests of the matching packages under the race detector.
#
# Packages that use testing/synctest run on one CPU to avoid a crash in Go 1.26. When two timers in
# a synctest bubble fire at the same time, their goroutines share one race detector context, which
# causes the crash.
#
# Using one CPU does not hide races. The detector analyzes the happens-before order, so it does not
# need goroutines to run in parallel.
race_test() {
	local all bubbles status=0
	local flags=("${race_flags[@]}" -vet=off -short -parallel 3 -timeout 20m)
	all=$(go list ./... | grep -vE "$single_threaded" | grep -E "$@")
	bubbles=$(git grep -l --untracked '"testing/synctest"' -- '*_test.go' ':!scripts/peers' ':!sdk/relay' | xargs -n1 dirname |
		sort -ru | sed 's|^|./|' | xargs go list | grep -E "$@") # reverse order starts the slowest packages first
	grep -vxF "$bubbles" <<<"$all" | CGO_ENABLED=1 xargs go test "${flags[@]}" || status=1
	CGO_ENABLED=1 xargs go test "${flags[@]}" -cpu 1 <<<"$bubbles" || status=1
	return $status
}

step_race() { race_test -v "$slow_under_race"; }

# step_race_build only fills the build cache for step_race.
step_race_build() { CGO_ENABLED=1 go build "${race_flags[@]}" ./...; }

step_node() { use_binary && scripts/sdk-node.sh; }
step_python() { use_binary && scripts/sdk-python.sh; }
step_wheel() { use_binary && timeout --foreground -k 10 900 scripts/python-wheel.sh; }
step_dashboard() { use_binary && scripts/dashboard.sh; }
step_docs() { use_binary && scripts/docs.sh; }
step_examples() { use_binary && timeout --foreground -k 10 900 scripts/examples.sh; }
step_api() { scripts/apicheck.sh; }
step_spelling() { scripts/spelling.sh; }
step_demo() { timeout --foreground -k 10 300 go run . demo --exit; }
step_cluster() { use_binary && timeout --foreground -k 10 300 scripts/cluster.sh --check --base-port 27700; }
step_chaos() { scripts/chaos.sh --quick --duration 45s && use_binary && scripts/chaos.sh --sdks --program "$ORRERY_BINARY"; }

step_long_tests() {
	local need_idle_machine='^(TestSoak|TestNodeLossExpiresNoLease)$'
	ORRERY_TEST_LONG=1 go test -parallel 2 -timeout 60m -skip "$need_idle_machine" ./...
	ORRERY_TEST_LONG=1 go test -timeout 30m -run "$need_idle_machine" ./server
}
step_long_race() {
	race_test "$slow_under_race"
	ORRERY_TEST_LONG=1 CGO_ENABLED=1 go test "${race_flags[@]}" -vet=off -cpu 1 -parallel 2 -timeout 30m \
		-run 'TestNodeKilled$|TestLossyLinksLoseNoAttempts|TestPartitions|TestConcurrentUniqueSubmissions' ./server ./agentconn/relay ./cluster/clustertest
}
step_long_pages() { use_binary && ORRERY_TEST_LONG=1 scripts/dashboard.sh --simulated; }
step_long_release() { use_binary && scripts/release/reproduce.sh --all; }
step_long_install() { use_binary && scripts/install-guide.sh; }
step_long_systemd() { use_binary && scripts/release/systemd.sh "$ORRERY_BINARY"; }
step_long_node() { use_binary && ORRERY_TEST_LONG=1 scripts/sdk-node.sh; }
step_long_python() { ORRERY_TEST_LONG=1 step_python; }
step_long_chaos() { scripts/chaos.sh --quick && scripts/chaos.sh --sdks-full; }

# fuzz_one PACKAGE NAME runs one fuzz test from the binary $tmp/fuzz.test. If an input fails, the
# input is saved in testdata/fuzz and its file name is printed.
fuzz_one() {
	local try
	for try in 1 2 3; do
		(cd "$1" && timeout --foreground -k 10 900 "$tmp/fuzz.test" -test.run '^$' -test.fuzz "^$2\$" -test.parallel 2 \
			-test.fuzztime "${ORRERY_FUZZ_TIME:-5s}" -test.fuzzcachedir "$(go env GOCACHE)/fuzz/$(go list)") \
			</dev/null 2>&1 | tee "$tmp/fuzz" && return
		# The fuzzing engine sometimes fails with "context deadline exceeded" when its time runs
		# out, although no input has failed. Retry in that case, and fail on any other error.
		if grep -q 'Failing input written' "$tmp/fuzz" || ! grep -q 'context deadline exceeded' "$tmp/fuzz"; then
			return 1
		fi
		echo "attempt $try hit the fuzzing deadline; no input failed"
	done
	return 1
}

# step_fuzz runs every fuzz test. It builds one test binary per package and reuses that binary for
# all of the package's fuzz tests. This saves time, because linking takes longer than a short fuzz
# test.
step_fuzz() {
	local pkg name count=0
	while IFS= read -r pkg; do
		go test -c -vet=off -ldflags=-w -fuzz . -o "$tmp/fuzz.test" "$pkg"
		while IFS= read -r name; do
			echo "$pkg $name"
			fuzz_one "$pkg" "$name"
			count=$((count + 1))
		done < <(cd "$pkg" && "$tmp/fuzz.test" -test.list '^Fuzz' | grep '^Fuzz')
	done < <(git grep -l --untracked '^func Fuzz' -- '*_test.go' ':!scripts/peers' ':!sdk/relay' | xargs -r -n1 dirname | sort -u | sed 's|^|./|')
	((count > 0)) || fail "found no fuzz tests"
	echo "$count fuzz tests"
}

step_relay() {
	use_binary
	go -C sdk/relay mod tidy -diff || fail "to fix: cd sdk/relay && go mod tidy"
	go -C sdk/relay vet
	go -C sdk/relay test
}
step_long_relay() { use_binary && scripts/relay.sh; }
step_long_containers() { use_binary && scripts/containers.sh; }
step_long_crontab() { use_binary && scripts/crontab.sh; }
step_long_tracing() { use_binary && scripts/tracing.sh; }
step_long_prometheus() { use_binary && scripts/prometheus.sh; }

step_bench_tools() {
	go vet -modfile=tools.mod scripts/perf/*.go
	go test -modfile=tools.mod scripts/perf/*.go
	go -C scripts/peers mod tidy -diff || fail "to fix: cd scripts/peers && go mod tidy"
	go -C scripts/peers vet ./...
	go -C scripts/peers test ./...
	timeout --foreground -k 10 300 scripts/bench.sh --quick
	timeout --foreground -k 10 300 scripts/bench.sh --quick --access 1
	timeout --foreground -k 10 300 scripts/bench.sh --quick --tracing 1
	timeout --foreground -k 10 300 scripts/bench.sh --quick --workloads --only noop,realistic
}

# run_all runs all CI steps except "tests". The integration tests spend most of their time waiting.
# To use that idle CPU time, the linters and the build for the "race" step run in the background at
# the lowest priority.
run_all() {
	local name status=0
	run_step generated # this step rewrites files, so it must finish before any other step starts
	set -m             # starts the background job in its own process group, so that cleanup can stop the whole group
	nice -n 19 scripts/check.sh race-build lint spelling api >"$tmp/background" 2>&1 &
	background=$!
	set +m
	for name in release demo examples cluster node python wheel relay docs dashboard chaos; do run_step "$name"; done
	wait "$background" || status=$?
	background=
	cat "$tmp/background"
	((status == 0)) || exit 1
	run_step race
}

case "${1-}" in
-h | --help)
	sed -n '3,/^$/s/^# \{0,1\}//p' scripts/check.sh
	exit 0
	;;
"")
	run_step tests
	run_all
	;;
--skip-tests) run_all ;;
*)
	for name in "$@"; do
		if ! declare -F "step_${name//-/_}" >/dev/null; then
			echo "check.sh: unknown step $name; see scripts/check.sh --help" >&2
			exit 2
		fi
	done
	for name in "$@"; do run_step "$name"; done
	;;
esac
printf '\nall checks passed (%ds)\n' "$SECONDS"
