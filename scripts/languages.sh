#!/usr/bin/env bash
#
# Tests handlers in languages that have no SDK, against a real node.
#
#   scripts/languages.sh [NAME...]           test examples/push/NAME: aspnet, php or ruby (default: all),
#                                            and then worker processes in PHP and Ruby
#   scripts/languages.sh --bench [NAME...]   compare the rate of push delivery with that of wrk
#
#   ORRERY_BINARY   the absolute path of the binary to test (default: build it)
#   ROUNDS          the number of runs of each benchmark (default 2)
#
# Needs curl, jq and openssl. Installs .NET with micromamba, and missing Debian packages if run as root.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

tmp=$(mktemp -d /var/tmp/orrery-languages.XXXXXX) # the benchmark needs a real disk
trap 'rm -rf "$tmp"' EXIT
if [[ -z ${ORRERY_BINARY-} ]]; then
	export ORRERY_BINARY=$tmp/orrery
	CGO_ENABLED=0 go build -trimpath -o "$ORRERY_BINARY" .
fi
concurrency=32
key=$(openssl rand -hex 16) other_key=$(openssl rand -hex 16)

fail() { echo "languages.sh: $1" >&2 && exit 1; }

# expect DESCRIPTION GOT WANT fails unless the two values are equal.
expect() { [[ $2 == "$3" ]] || fail "$1: got $2, want $3"$'\n'"$(tail -n 5 "$FLEET"/logs/*)"; }

# need PACKAGE COMMAND... installs a Debian package unless the command succeeds.
need() { "${@:2}" &>/dev/null || apt-get install -qq --no-install-recommends "$1" >&2 || fail "install $1"; }

# Each prepare_NAME function sets app to the command that serves an example on a free port.

prepare_aspnet() {
	local dotnet
	dotnet=$(scripts/tool.sh dotnet)
	export DOTNET_CLI_HOME=$tmp DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1 DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 \
		DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=true DOTNET_GENERATE_ASPNET_CERTIFICATE=false
	cp -R examples/push/aspnet "$tmp"
	# The example needs no packages. A local source keeps NuGet off the network.
	"$dotnet" build "$tmp/aspnet" --source "$tmp/aspnet" -c Release -o "$tmp/built" -v quiet -warnaserror --disable-build-servers >&2
	app=("$dotnet" "$tmp/built/Reports.dll" --urls http://127.0.0.1:0)
}

prepare_php() {
	need php-cli php --version
	app=(env "PHP_CLI_SERVER_WORKERS=$concurrency" php -q -S 127.0.0.1:0 "$PWD/examples/push/php/index.php")
}

prepare_ruby() {
	need ruby ruby --version
	need ruby-webrick ruby -rwebrick -e ''
	app=(env PORT=0 ruby "$PWD/examples/push/ruby/app.rb")
}

whsec() { echo "whsec_$(printf %s "$1" | base64)"; }

# start NAME starts a node, an example and an agent, and sets url. They stop when the subshell exits.
start() {
	"prepare_$1"
	export TMPDIR=$tmp
	source examples/fleet.sh
	# timeout passes signals on to PHP's worker processes.
	PUSH_KEY=$(whsec "$key") timeout 1h "${app[@]}" >"$FLEET/logs/app" 2>&1 &
	wait_for '(127.0.0.1:|port=)([1-9][0-9]+)' cat "$FLEET/logs/app"
	url=http://127.0.0.1:${BASH_REMATCH[2]}
	(umask 077 && { whsec "$other_key" && whsec "$key"; } >"$FLEET/keys") # as during a rotation
	start_agent pusher --push "report.build=$url/jobs" --push-key-file "$FLEET/keys" --slots $concurrency
}

# sign KEY AGE BODY sets headers to the arguments for a request that was signed AGE seconds ago.
sign() {
	local sent=$(($(date +%s) - $2))
	headers=(-H 'Content-Type: application/json' -H 'webhook-id: 1' -H "webhook-timestamp: $sent"
		-H "webhook-signature: v1,$(printf %s "1.$sent.$3" | openssl dgst -sha256 -hmac "$1" -binary | base64)")
}

report() { echo "{\"title\":\"Café\",\"pages\":$1}"; }
message() { echo "{\"job\":{\"id\":1,\"payload\":$(report "$1")}}"; }
status() { curl -s -m 60 -o /dev/null -w '%{http_code}' "${headers[@]}" -d "$1" "$url/jobs"; }
await() { curl -fsS "$ORRERY_ADDR/v1/jobs/$1?wait=60s"; }

# outcome PAGES enqueues a job through the example, and prints how it ended.
outcome() {
	await "$(curl -fsS -m 60 "$url/reports" --json "$(report "$1")" | jq .id)" |
		jq -r '"\(.state) after \(.attempts | length): \(.result.file // .error.message)"'
}

test_example() {
	expect "valid job" "$(outcome 3)" "completed after 1: Café.pdf"
	expect "invalid job" "$(outcome 101)" "failed after 1: pages must be from 0 to 100"
	local body headers=()
	body=$(message 1)
	expect "no signature" "$(status "$body")" 401
	sign "$key" 0 "$body" && expect "right signature" "$(status "$body")" 200
	sign "$key" 0 "$body" && expect "changed body" "$(status "$(message 2)")" 401
	sign "$key" 600 "$body" && expect "replayed request" "$(status "$body")" 401
	sign "$other_key" 0 "$body" && expect "wrong key" "$(status "$body")" 401
	echo "ok: $1"
}

# wrk_rate PAGES prints the requests per second of wrk, which repeats one signed request.
wrk_rate() {
	sign "$key" 0 "$(message "$1")"
	echo "wrk.method, wrk.body = 'POST', '$(message "$1")'" >"$tmp/post.lua"
	wrk -t 1 -c $concurrency -d 2s -s "$tmp/post.lua" "${headers[@]}" "$url/jobs" |
		awk '/Non-2xx/ { print >"/dev/stderr"; exit 1 } /^Requests.sec/ { print int($2) }'
}

# push_rate PAGES BATCHES fills the paused queue with batches of 1,000 jobs, and prints the jobs per
# second at which it drains. That includes storing each dispatch and result, but not the submission.
push_rate() {
	local i last start
	orrery queue pause default >/dev/null
	jq -nc "[range(1000) | {type: \"report.build\", payload: $(report "$1")}]" >"$tmp/batch"
	for ((i = 0; i < $2; i++)); do curl -fsS "$ORRERY_ADDR/v1/jobs/batch?atomic=true" --json "@$tmp/batch" >"$tmp/submitted"; done
	last=$(jq -e '.items[-1].id' "$tmp/submitted")
	start=$(date +%s%N)
	curl -fsS -X POST "$ORRERY_ADDR/v1/queues/default/resume" >/dev/null
	await "$last" >/dev/null
	while [[ $(count_jobs pending,dispatched,running) != 0 ]]; do sleep 0.01; done
	echo $(($2 * 1000 * 10 ** 9 / ($(date +%s%N) - start)))
	expect "unsuccessful jobs" "$(count_jobs scheduled,failed,timed_out)" 0
}

count_jobs() { curl -fsS "$ORRERY_ADDR/v1/jobs?state=$1" | grep -c '"id"' || true; }

bench_example() {
	local pages round plain push
	shopt -s inherit_errexit
	need wrk command -v wrk
	{ outcome 0 && wrk_rate 0 && wrk_rate 0 && wrk_rate 0; } >/dev/null # create the queue and warm up .NET's JIT compiler
	for pages in 0 1; do
		for ((round = 0; round < ${ROUNDS:-2}; round++)); do
			plain=$(wrk_rate $pages)
			push=$(push_rate $pages $((plain < 10000 ? plain / 500 + 1 : 20)))
			printf '%-6s  %2d ms of work  %d at a time  wrk %6d/s  push %6d/s  %3d%%\n' \
				"$1" $((10 * pages)) $concurrency "$plain" "$push" $((100 * push / plain))
		done
	done
}

mode='test'
if [[ ${1-} == --bench ]]; then mode=bench && shift; fi
(($#)) || set -- aspnet php ruby
for name; do
	(
		start "$name"
		"${mode}_example" "$name"
	)
done
if [[ $mode == test ]]; then
	ORRERY_TEST_LONG=1 CGO_ENABLED=0 go test -trimpath -count=1 -run WorkerLanguages ./server/builtin
fi
