#!/usr/bin/env bash
#
# Runs the checks that a change must pass. Prints each step with its duration and stops at the
# first failure.
#
#   scripts/check.sh           the steps that CI runs
#   scripts/check.sh --long    the steps of `make test-long`
#   scripts/check.sh STEP...   only these steps
#
# Steps that CI runs (also listed in .github/workflows/ci.yml):
#   tests            go test ./...
#   modules          the tests of the Go SDK's modules, with the oldest libraries that they allow
#   generated        generated code and reference pages are up to date
#   lint             formatting, golangci-lint, ShellCheck, actionlint, go.mod and merge conflict markers
#   spelling         American spelling in documentation and code
#   api              api/openapi.json and the public Go packages are compatible with the last release
#   race             every concurrent package under the race detector (needs a C compiler)
#   demo             the README's demo command, and that the binary is static
#   node             the Node.js SDK's types, lint rules and formatting, and its main tests
#   python           the main tests of the Python SDK
#   relay            orrery-relay, without the tests that need a database or broker
#   dashboard        the dashboard's types and lint rules, and its main tests in Chromium
#   docs             the examples in the README and the tutorials, against real nodes
#   chaos            a short chaos run
#
# Steps of `make test-long`:
#   long-tests       the Go tests at full size, and the disk and recovery tests on real processes
#   long-race        the Go tests at their normal size under the race detector
#   fuzz             every fuzz test, for ORRERY_FUZZ_TIME each (default 5s)
#   long-chaos       longer chaos runs, with Go, Python and Node.js agents, push delivery and an S3 backup
#   long-power       100 power cuts under load (needs root)
#   long-drill       a restore drill and a rebuild, from a versioned MinIO bucket that drops connections
#   long-outage      ten-minute jobs in every SDK survive a two-minute outage of all nodes
#   long-node        every test of the Node.js SDK, and its package in an application
#   long-python      every test of the Python SDK, and its wheel in the Django and FastAPI examples
#   long-languages   handlers in ASP.NET Core, PHP and Ruby
#   long-relay       orrery-relay and the outbox helpers, with PostgreSQL, Redis and RabbitMQ
#   long-applications  Wagtail and NestJS, installed as packages, and the Bun and Deno runtimes
#   long-dashboard   every test of the dashboard, and every page on states from the simulation
#   long-docs        every example in the documentation, the fleet examples and scripts/cluster.sh
#   long-release     every release file is reproducible, and the packages install with pip, npm and go
#   long-systemd     the deb and its units under a real systemd (needs root)
#   long-install     the installation guide, word for word, on five systemd containers (needs root)
#   long-containers  the image, Compose and the Helm chart on real Docker and Kubernetes, under load (needs root)
#   long-crontab     imported crontabs of ten Debian packages, compared with the real cron (needs root)
#   long-tracing     one trace through all three SDKs, received by an OpenTelemetry Collector
#   long-prometheus  the alert rules and the Grafana dashboard's queries, with Prometheus and three nodes
#   bench-tools      the benchmark programs build and work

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
trap 'rm -rf "$tmp"' EXIT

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

step_modules() {
	local dir
	for dir in $(scripts/gomod.sh list); do GOWORK=off go -C "$dir" test ./...; done
}

# shell_scripts prints the files whose first line names a shell. ShellCheck reaches the other scripts
# through the files that source them, so that it sees the variables that they share.
shell_scripts() {
	git grep -nIE --untracked '^#(!.*[/ ]| shellcheck shell=)(ba)?sh( |$)' | awk -F: '$2 == 1 { print $1 }'
}

# stale_nolint prints the nolint comments that name no linter, or one that .golangci.yml does not
# enable. The nolintlint linter ignores the latter.
stale_nolint() {
	local enabled
	enabled=$(sed -n '/^  enable:/,/^$/s/^    - //p' .golangci.yml | paste -sd '|' -)
	git grep -nE --untracked -e '// ?nolint' --and --not -e "//nolint:(($enabled),?)+( |\$)" -- '*.go'
}

step_lint() {
	local unformatted shellcheck
	unformatted=$(files '*.go' ':!*_gen.go' ':!*_gen_test.go' | xargs -0 -r env GOWORK=off go tool -modfile=tools.mod gofumpt -l)
	[[ -z $unformatted ]] || fail "$unformatted"$'\n'"to fix: GOWORK=off go tool -modfile=tools.mod gofumpt -w FILE"
	if git grep -nE --untracked '^(<{7}|>{7}) '; then fail "remove the merge conflict markers"; fi
	scripts/gomod.sh tidy -diff || fail "to fix: scripts/gomod.sh tidy"
	shellcheck=$(scripts/tool.sh shellcheck)
	shell_scripts | xargs "$shellcheck" --check-sourced
	"$(scripts/tool.sh actionlint)" -shellcheck "$shellcheck"
	# The linter caches findings with their absolute paths, and misapplies the exclusions to findings
	# from another checkout. Lint a copy at a fixed path, so that all checkouts can share the cache.
	local linter dir=${XDG_CACHE_HOME:-$HOME/.cache}/orrery/lint
	linter=$(scripts/tool.sh golangci-lint)
	mkdir -p "$dir" && exec 9>"$dir/lock"
	if command -v flock >/dev/null; then flock 9; fi
	rm -rf "$dir/src" && mkdir "$dir/src"
	files | tar -c --null -T - | tar -x -C "$dir/src"
	cd "$dir/src"
	scripts/gomod.sh list | sed 's|.*|./&/...|' | GOLANGCI_LINT_CACHE=$dir/cache xargs "$linter" run ./...
}

# step_generated checks that the generated files are up to date. It compares their checksums before
# and after regenerating them. It does not use git diff, which would wrongly flag files that are up
# to date but not yet committed.
step_generated() {
	files '*_gen.go' '*_gen_test.go' api/openapi.json api/resources.schema.json docs/reference | xargs -0 -r sha256sum | sort >"$tmp/before"
	go generate -skip 'go test' work # same order as `make generate`
	go generate -run 'go test' work
	files '*_gen.go' '*_gen_test.go' api/openapi.json api/resources.schema.json docs/reference | xargs -0 -r sha256sum | sort >"$tmp/after"
	diff "$tmp/before" "$tmp/after" || fail "the generated code was out of date and has now been updated"
	scripts/generate-types.sh --check
	echo "$(wc -l <"$tmp/after") generated files are up to date"
}

# Exclude SQLite, which is C code translated to Go, from race detection. Instrumenting it makes the
# tests three to four times slower.
race_flags=(-race '-gcflags=modernc.org/'{sqlite/lib,libc}'=-race=false')

# These packages start no goroutines, so the race detector has nothing to find in their tests.
single_threaded='/(api/job|deploy|fsm/(backupfile|command|record)|mutants|workflowtest|internal/([a-z]+/)?(access|apigen|channel|config|crontab|due'
single_threaded+='|fdbudget|flagtypes|install|jobcodec|layering|model|pattern|payloads|requestlog|scheduleapi|submission|textutil|window|wire|yamldoc))$'

# race_test FLAG... runs the tests of the concurrent packages under the race detector.
#
# Each package runs on one CPU, because Go 1.26 can crash when two timers of a synctest bubble fire
# at the same time under the detector. That hides no races: the detector analyzes the happens-before
# order, so goroutines need not run in parallel.
race_test() {
	go list work | grep -vE "$single_threaded" | sort -r | # the slowest packages start first
		CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 xargs go test "${race_flags[@]}" -vet=off -cpu 1 -timeout 30m "$@"
}

step_race() { race_test -short; }
step_api() { scripts/apicheck.sh; }
step_spelling() { scripts/spelling.sh; }
step_node() { use_binary && scripts/sdk-node.sh --short; }
step_python() { use_binary && scripts/sdk-python.sh --short; }
step_dashboard() { use_binary && scripts/dashboard.sh --static && scripts/dashboard.sh --run '^(all|overview|workflows):'; }
step_docs() { use_binary && scripts/docs.sh README.md docs/getting-started/{quickstart,tutorial-*}.md; }
step_chaos() { scripts/chaos.sh --quick --duration 20s; }
step_demo() {
	use_binary
	if [[ $(go env GOOS) == linux ]]; then go run scripts/static.go "$ORRERY_BINARY"; fi
	timeout --foreground -k 10 300 go run . demo --exit
}

step_long_tests() { ORRERY_TEST_LONG=1 go test -tags long -p 1 -count 1 -timeout 90m work; }
step_long_race() { race_test; }
step_long_dashboard() { use_binary && scripts/dashboard.sh && ORRERY_TEST_LONG=1 scripts/dashboard.sh --simulated; }
step_long_release() { scripts/release/reproduce.sh && scripts/module.sh; }
step_long_install() { use_binary && scripts/install-guide.sh; }
step_long_systemd() { use_binary && scripts/release/systemd.sh "$ORRERY_BINARY"; }
step_long_outage() { use_binary && scripts/outage.sh; }
step_long_node() { use_binary && ORRERY_TEST_LONG=1 scripts/sdk-node.sh; }
step_long_chaos() { scripts/chaos.sh --quick && scripts/chaos.sh --sdks-full && scripts/chaos.sh --trees && scripts/chaos.sh --push && scripts/chaos.sh --backup; }
step_long_power() { ORRERY_BINARY='' scripts/chaos.sh --power; } # a chaos build truncates its log more often
step_long_drill() { use_binary && scripts/drill.sh; }
step_long_python() {
	use_binary
	ORRERY_TEST_LONG=1 scripts/sdk-python.sh
	timeout --foreground -k 10 900 scripts/python-wheel.sh
}
step_long_docs() {
	use_binary
	scripts/docs.sh
	timeout --foreground -k 10 900 scripts/examples.sh
	timeout --foreground -k 10 300 scripts/cluster.sh --check --base-port 27700
}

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
step_long_applications() { use_binary && scripts/applications.sh; }
step_long_languages() { use_binary && scripts/languages.sh; }
step_long_containers() { use_binary && scripts/containers.sh; }
step_long_crontab() { use_binary && scripts/crontab.sh; }
step_long_tracing() { use_binary && scripts/tracing.sh; }
step_long_prometheus() { use_binary && scripts/prometheus.sh; }

step_bench_tools() {
	go -C scripts/peers mod tidy -diff || fail "to fix: cd scripts/peers && go mod tidy"
	go -C scripts/peers vet ./...
	go -C scripts/peers test ./...
	use_binary
	ROUNDS=1 timeout --foreground -k 10 300 scripts/bench.sh "$ORRERY_BINARY" -- e2e --realistic --duration=1s
}

# steps_under HEADING prints the names in one of the lists at the top of this file, on one line.
steps_under() { sed -n "/^# $1/,/^#\{0,1\}\$/s/^#   \([a-z-]*\) .*/\1/p" scripts/check.sh | paste -s -; }

steps=("$@")
case "${1-}" in
-h | --help)
	sed -n '3,/^$/s/^# \{0,1\}//p' scripts/check.sh
	exit 0
	;;
"") read -ra steps < <(steps_under "Steps that CI") ;;
--long) read -ra steps < <(steps_under "Steps of") ;;
esac
((${#steps[@]} > 0)) || fail "check.sh: found no steps"
for name in "${steps[@]}"; do
	if ! declare -F "step_${name//-/_}" >/dev/null; then
		echo "check.sh: unknown step $name; see scripts/check.sh --help" >&2
		exit 2
	fi
done
for name in "${steps[@]}"; do run_step "$name"; done
printf '\nall checks passed (%ds)\n' "$SECONDS"
