#!/usr/bin/env bash
#
# Runs the checks that a change must pass, and prints each step with its duration.
#
#   scripts/check.sh [STEP...]          run the steps until one fails (default: the ci group)
#   scripts/check.sh --long [STEP...]   run all the steps and summarize them (default: the long group)
#   scripts/check.sh --list GROUP       print the steps of a group, each of which is a job in GitHub Actions
#
# --long resumes: it skips the steps and tests that have already passed on identical files.
#
# Group ci, for every change:
#   tests            go test work
#   modules          the Go SDK's modules use the same libraries outside the workspace
#   generated        generated code and reference pages are up to date
#   lint             formatting, golangci-lint, ShellCheck, actionlint, go.mod and merge conflict markers
#   spelling         American spelling in documentation and code
#   api              api/openapi.json and the public Go packages are compatible with the last release
#   race             cluster, fsm, scheduler, agentconn and the Go agent under the race detector (needs a C compiler)
#   demo             the README's demo command, and that the binary is static
#   node             the Node.js SDK's types, lint rules, formatting and main tests, and the JavaScript in scripts and examples
#   python           the main tests of the Python SDK
#   dotnet           the .NET SDK builds, and passes the main conformance cases
#   relay            orrery-relay, without the tests that need a database or broker
#   dashboard        the dashboard's types and lint rules, and its main tests in Chromium
#   docs             the examples in the README and the tutorials, against real nodes
#   chaos            a short chaos run
#
# Group long, for `make test-long`:
#   long-tests       the Go tests at full size, except those of the next two steps
#   long-features    server/featuretest at full size, with the disk and recovery tests on real processes
#   long-upgrade     the frozen fixtures, and rolling upgrades from this source and from the previous release
#   long-race        every concurrent package under the race detector, with tests of normal size
#   fuzz             every fuzz test, for ORRERY_FUZZ_TIME each (default 5s)
#   long-chaos       a longer chaos run, and one on a single node
#   long-chaos-sdks  Python and Node.js handlers that block, fork and crash, under every fault
#   long-chaos-trees  interrupted trees of child jobs, on all three SDKs
#   long-chaos-push  push delivery through nginx, with restarts and cut streams
#   long-chaos-backup  the loss of every node under load, and a rebuild from an S3 bucket
#   long-power       100 power cuts under load (needs root)
#   long-drill       a restore drill and a rebuild, from a versioned MinIO bucket that drops connections
#   long-outage      ten-minute jobs in every SDK survive a two-minute outage of all nodes
#   long-node        every test of the Node.js SDK, and its package in an application
#   long-python      every test of the Python SDK, its oldest and newest dependencies, and its installation
#   long-dotnet      every test of the .NET SDK, and its package in the example
#   long-languages   handlers in ASP.NET Core, PHP and Ruby
#   long-openapi     generated requests from Schemathesis, and a Java client from OpenAPI Generator
#   long-relay       orrery-relay and the outbox helpers, with PostgreSQL, Redis, RabbitMQ and Kafka
#   long-keycloak    single sign-on in a browser and in the CLI, with Keycloak
#   long-tenants     examples/multi-tenant on three nodes, with PostgreSQL and Chromium
#   long-ai-agent    examples/ai-agent on three nodes, with reloads in Chromium and a killed leader
#   long-applications  Airflow, Wagtail and NestJS as packages, and Bun and Deno
#   long-dashboard   every test of the dashboard, and every page on states from the simulation
#   long-docs        every example in the documentation, the fleet examples and scripts/cluster.sh
#   long-release     every release file is reproducible, and the binary and the SDKs install from packages and from git
#   long-publish     a release needs a dated changelog and current time zones, and never overwrites an image or a chart (needs root)
#   long-systemd     the deb and its units under a real systemd (needs root)
#   long-install     the installation guide, word for word, on five systemd containers (needs root)
#   long-containers  the image, Compose and the Helm chart on real Docker and Kubernetes, under load (needs root)
#   long-exec-image  commands with an image on real Docker and Podman (needs root)
#   long-crontab     imported crontabs of ten Debian packages, compared with the real cron (needs root)
#   long-tracing     one trace through all three SDKs, received by an OpenTelemetry Collector
#   long-prometheus  the alert rules and the Grafana dashboard's queries, with Prometheus and three nodes
#   long-platforms   the Windows build under Wine, the arm64 build under QEMU, and go vet for macOS
#   bench-tools      the benchmark programs build and work
#
# Group extra, which also gates a release:
#   mutants          the tests detect deliberate bugs (needs root)
#   soak             a 30-minute chaos run
#   vulnerabilities  govulncheck finds no reachable vulnerability (needs the internet)
#   tzdata           the image's time zone data is the newest

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# steps_in GROUP prints the names in one of the lists above. It fails if there are none.
steps_in() { sed -n "/^# Group $1,/,/^#\{0,1\}\$/s/^#   \([^ ]*\) .*/\1/p" scripts/check.sh | grep .; }

group=ci
case ${1-} in
-h | --help) exec sed -n '3,/^$/s/^# \{0,1\}//p' scripts/check.sh ;;
--list)
	steps_in "${2?--list needs a group}"
	exit
	;;
--long) group=long && shift ;;
esac

# Use the flags of a release build in every step. The steps then share entries in the build cache,
# so each package is compiled only once.
export CGO_ENABLED=0
if [[ " $(go env GOFLAGS) " != *" -trimpath "* ]]; then
	GOFLAGS="$(go env GOFLAGS) -trimpath"
	export GOFLAGS
fi

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 130' INT

# fingerprint prints a hash of the working tree, the toolchain and the settings that limit a step.
fingerprint() {
	cp -p "$(git rev-parse --git-path index)" "$tmp/index"
	GIT_INDEX_FILE=$tmp/index git add --all || return
	{
		GIT_INDEX_FILE=$tmp/index git write-tree
		go env GOVERSION GOFLAGS
		echo "$EUID,${TARGETS-},${CHECKS-},${ORRERY_FUZZ_TIME-}"
	} | git hash-object --stdin
}

# With --long, this file lists the steps and parts that have passed.
record=/dev/null
if [[ $group == long ]]; then
	record=${XDG_CACHE_HOME:-$HOME/.cache}/orrery/passed/$(fingerprint)
	mkdir -p "${record%/*}"
fi

has_passed() { grep -qsxF "$1" "$record"; }

# record_pass NAME records nothing if the files have changed since the script started.
record_pass() { if [[ $group == long && $record == */"$(fingerprint)" ]]; then echo "$1" >>"$record"; fi; }

# part NAME COMMAND... runs a part of a step, which is recorded separately. If the command fails, the
# step continues and fails at its end.
part() {
	if has_passed "$1"; then return; fi
	if "${@:2}"; then record_pass "$1"; else echo "      $1" >>"$tmp/failed-parts"; fi
}

# run_step NAME runs the function step_NAME under a heading, and adds its outcome to the summary.
run_step() {
	local name=$1 start=$SECONDS status outcome=ok
	if has_passed "$name"; then
		echo "--- passed earlier: $name" | tee -a "$tmp/summary"
		return
	fi
	printf '\n=== %s\n' "$name"
	: >"$tmp/failed-parts"
	# Run the step in a subshell with set -e, so that it stops at the first failing command. Check
	# the exit status afterward instead of writing "if (step)", because Bash ignores set -e inside
	# a condition.
	set +e
	(
		set -e
		trap 'exit 130' INT
		"step_${name//-/_}"
	) </dev/null
	status=$?
	set -e
	if [[ $status == 0 && ! -s $tmp/failed-parts ]]; then
		record_pass "$name"
	else
		outcome=FAILED
		failures=$((failures + 1))
	fi
	echo "--- $outcome: $name ($((SECONDS - start))s)" | cat - "$tmp/failed-parts" | tee -a "$tmp/summary"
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

step_tests() { go test work; }

# libraries DIR prints the versions of the other projects' modules that a module and its tests import.
libraries() {
	go -C "$1" list -deps -test -f '{{with .Module}}{{.Path}} {{.Version}}{{end}}' ./... | sed '\|^github.com/orrery-io/|d' | sort -u
}

# Outside the workspace, each module builds with the versions in its own go.mod. If those are the
# workspace's versions, the tests step has already built and tested the same code.
step_modules() {
	local dir
	for dir in $(scripts/gomod.sh list); do
		libraries "$dir" >"$tmp/inside"
		GOWORK=off libraries "$dir" >"$tmp/outside"
		diff "$tmp/inside" "$tmp/outside" || fail "to fix: in $dir/go.mod, require the versions that are marked with <"
	done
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
	if stale_nolint; then fail "each nolint comment must name an enabled linter"; fi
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
	scripts/typegen/generate-types.sh --check
	echo "$(wc -l <"$tmp/after") generated files are up to date"
}

# Exclude SQLite, which is C code translated to Go, from race detection. Instrumenting it makes the
# tests three to four times slower.
race_flags=(-race '-gcflags=modernc.org/'{sqlite/lib,libc}'=-race=false')

# These packages start no goroutines, so the race detector has nothing to find in their tests.
single_threaded='/(api/job|deploy|fsm/(backupfile|command|record)|mutants|workflowtest|internal/([a-z]+/)?(access|apigen|channel|config|crontab|due'
single_threaded+='|fdbudget|flagtypes|install|jobcodec|layering|model|pattern|payloads|requestlog|scheduleapi|submission|textutil|window|wire|yamldoc))$'

# race_test PATTERNS FLAG... runs the tests of the concurrent packages that match PATTERNS under the race detector.
race_test() {
	xargs go list <<<"$1" | grep -vE "$single_threaded" | sort -r | # the slowest packages start first
		CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 xargs go test "${race_flags[@]}" -vet=off -timeout 30m "${@:2}"
}

step_race() { race_test './cluster/... ./fsm/... ./scheduler/... ./agentconn/... ./sdk/go/agent/... ./sdk/go/internal/...' -short; }
step_api() { scripts/apicheck/apicheck.sh; }
step_spelling() { scripts/spelling.sh; }
step_node() { use_binary && scripts/sdk-node.sh --short; }
step_python() { use_binary && scripts/sdk-python.sh --short; }
step_dotnet() { use_binary && scripts/sdk-dotnet.sh --short; }
step_dashboard() { use_binary && scripts/dashboard.sh --static && scripts/dashboard.sh --run '^(all|overview|workflows):'; }
step_docs() { use_binary && scripts/docs.sh README.md docs/getting-started/{quickstart,tutorial-*}.md; }
step_chaos() { scripts/chaos.sh --quick --duration 20s; }
step_demo() {
	use_binary
	if [[ $(go env GOOS) == linux ]]; then go run scripts/lib/static.go "$ORRERY_BINARY"; fi
	timeout --foreground -k 10 900 go run . demo | tee "$tmp/demo"
	# The numbers vary, so compare only the first word of each line with the README.
	sed -n '/^files  /,/^An agent/s/ .*//p' README.md | diff - <(sed -n 's/ .*//p' "$tmp/demo" | grep .) ||
		fail "the README shows other steps than the demo prints"
}

long_test() { ORRERY_TEST_LONG=1 go test -tags long -count 1 -timeout 90m "$@"; }

step_long_tests() {
	local pkg packages
	packages=$(go list -tags long -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' work |
		grep -vE '/(server/featuretest|internal/testing/compat)$')
	for pkg in $packages; do part "$pkg" long_test "$pkg"; done
}

feature_test() { (cd server/featuretest && ORRERY_TEST_LONG=1 "$tmp/feature.test" -test.timeout 45m "$@"); }

step_long_features() {
	local name names
	go test -tags long -c -o "$tmp/feature.test" ./server/featuretest
	names=$(feature_test -test.list . | grep -E '^(Test|Fuzz|Example)')
	for name in $names; do
		echo "$name"
		part "$name" feature_test -test.run "^$name\$"
	done
}

step_long_upgrade() {
	local previous=8049d8aed # version 0.3.0
	long_test ./internal/testing/compat
	git archive --prefix previous/ "$previous" | tar -x -C "$tmp"
	go -C "$tmp/previous" build -o orrery .
	long_test ./internal/testing/compat -run '^TestRollingUpgrade$' -from "$tmp/previous/orrery"
}

step_long_race() { race_test work; }
step_long_dashboard() { use_binary && scripts/dashboard.sh && ORRERY_TEST_LONG=1 scripts/dashboard.sh --simulated; }
step_long_release() { scripts/release/reproduce.sh && scripts/release/module.sh && scripts/release/from-git.sh; }
step_long_publish() { scripts/release/test-guards.sh; }
step_long_install() { use_binary && scripts/integration/install-guide/install-guide.sh; }
step_long_systemd() { use_binary && scripts/release/systemd.sh "$ORRERY_BINARY"; }
step_long_outage() { use_binary && scripts/integration/outage/outage.sh; }
step_long_node() { use_binary && ORRERY_TEST_LONG=1 scripts/sdk-node.sh; }
step_long_chaos() { scripts/chaos.sh --quick && scripts/chaos.sh --single; }
step_long_chaos_sdks() { scripts/chaos.sh --sdks-full; }
step_long_chaos_trees() { scripts/chaos.sh --trees; }
step_long_chaos_push() { scripts/chaos.sh --push; }
step_long_chaos_backup() { scripts/chaos.sh --backup; }
step_long_power() { ORRERY_BINARY='' scripts/chaos.sh --power; } # a chaos build truncates its log more often
step_long_drill() { use_binary && scripts/integration/drill/drill.sh; }
step_long_python() {
	use_binary
	ORRERY_TEST_LONG=1 scripts/sdk-python.sh
	scripts/sdk-python.sh --runtimes
	scripts/sdk-python.sh --bounds
	timeout --foreground -k 10 1800 scripts/release/python-wheel.sh
}
step_long_docs() {
	use_binary
	scripts/docs.sh
	timeout --foreground -k 10 900 scripts/integration/examples.sh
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
			part "$pkg $name" fuzz_one "$pkg" "$name"
			count=$((count + 1))
		done < <(cd "$pkg" && "$tmp/fuzz.test" -test.list '^Fuzz' | grep '^Fuzz')
	done < <(git grep -l --untracked '^func Fuzz' -- '*_test.go' ':!scripts/bench/peers' ':!sdk/relay' | xargs -r -n1 dirname | sort -u | sed 's|^|./|')
	((count > 0)) || fail "found no fuzz tests"
	echo "$count fuzz tests"
}

step_relay() {
	use_binary
	go -C sdk/relay mod tidy -diff || fail "to fix: cd sdk/relay && go mod tidy"
	go -C sdk/relay vet
	go -C sdk/relay test
}
step_long_relay() { use_binary && scripts/integration/relay.sh; }
step_long_keycloak() { use_binary && scripts/integration/keycloak.sh; }
step_long_tenants() { use_binary && scripts/integration/multi-tenant.sh; }
step_long_ai_agent() { use_binary && scripts/integration/ai-agent.sh; }
step_long_applications() { use_binary && scripts/integration/applications/applications.sh; }
step_long_dotnet() { use_binary && scripts/sdk-dotnet.sh; }
step_long_languages() { use_binary && scripts/languages.sh; }
step_long_openapi() { use_binary && scripts/integration/openapi/openapi.sh; }
step_long_containers() { use_binary && scripts/integration/containers/containers.sh; }
step_long_exec_image() { use_binary && scripts/integration/containers/exec.sh; }
step_long_crontab() { use_binary && scripts/integration/crontab.sh; }
step_long_tracing() { use_binary && scripts/integration/tracing/tracing.sh; }
step_long_prometheus() { use_binary && scripts/integration/prometheus.sh; }
step_long_platforms() { use_binary && scripts/integration/platforms/platforms.sh; }

step_bench_tools() {
	go -C scripts/bench/peers mod tidy -diff || fail "to fix: cd scripts/bench/peers && go mod tidy"
	go -C scripts/bench/peers vet ./...
	go -C scripts/bench/peers test ./...
	use_binary
	ROUNDS=1 timeout --foreground -k 10 300 scripts/bench.sh "$ORRERY_BINARY" -- e2e --realistic --duration=1s
	timeout --foreground -k 10 900 scripts/bench/features.sh "$ORRERY_BINARY" --smoke
}

step_mutants() { scripts/mutants.sh; }
step_soak() { scripts/chaos.sh --soak 30m; }
step_tzdata() { scripts/release/tzdata.sh --check; }
step_vulnerabilities() {
	local dir
	GOBIN=$tmp go install golang.org/x/vuln/cmd/govulncheck@v1.11.0
	for dir in . $(scripts/gomod.sh list) sdk/relay; do "$tmp/govulncheck" -C "$dir" ./...; done
}

steps=("$@")
(($# > 0)) || read -ra steps < <(steps_in "$group" | paste -s -)
((${#steps[@]} > 0)) || fail "check.sh: found no steps"
for name in "${steps[@]}"; do
	if ! declare -F "step_${name//-/_}" >/dev/null; then
		echo "check.sh: unknown step $name; see scripts/check.sh --help" >&2
		exit 2
	fi
done
failures=0
for name in "${steps[@]}"; do
	run_step "$name"
	[[ $failures == 0 || $group == long ]] || exit 1
done
if [[ $group == long ]]; then
	printf '\n=== summary (to start over, delete %s)\n' "$record"
	cat "$tmp/summary"
fi
((failures == 0)) || fail "$failures of ${#steps[@]} steps failed"
printf '\nall checks passed (%ds)\n' "$SECONDS"
