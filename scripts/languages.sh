#!/usr/bin/env bash
#
# Tests handlers in languages that have no SDK, against a real node.
#
#   scripts/languages.sh [NAME...]           test examples/push/NAME behind nginx: aspnet, rails or php. The name
#                                            "workers" tests worker processes in four languages. (default: all)
#   scripts/languages.sh --bench [NAME...]   compare the rate of push delivery with that of wrk
#
#   ORRERY_BINARY   the absolute path of the binary to test (default: build it)
#   CHECKS          the checks in languages/checks.sh to run, such as "restart bad_key" (default: all)
#   ROUNDS          the number of runs of each benchmark (default 2)
#
# Needs curl, jq, openssl, Python and Node.js. Installs .NET with micromamba, and missing Debian packages if run as root.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

tmp=$(mktemp -d /var/tmp/orrery-languages.XXXXXX) # the benchmark needs a real disk
trap 'rm -rf "$tmp"' EXIT
if [[ -z ${ORRERY_BINARY-} ]]; then
	export ORRERY_BINARY=$tmp/orrery
	CGO_ENABLED=0 go build -trimpath -o "$ORRERY_BINARY" .
fi
PATH=$PATH:/usr/sbin
concurrency=32
key=$(openssl rand -hex 16) other_key=$(openssl rand -hex 16)

fail() { echo "languages.sh: $1" >&2 && exit 1; }

# expect DESCRIPTION GOT WANT fails unless the two values are equal.
expect() { [[ $2 == "$3" ]] || fail "$1: got $2, want $3"$'\n'"$(tail -n 5 "$FLEET"/logs/*)"; }

# within SECONDS DESCRIPTION COMMAND... repeats a command until it succeeds, and sets waited in milliseconds.
within() {
	local start=${EPOCHREALTIME/[.,]/}
	until "${@:3}" &>/dev/null; do
		((${EPOCHREALTIME/[.,]/} - start < $1 * 10 ** 6)) || expect "$2" "a timeout" "success within $1 s"
		sleep 0.2
	done
	waited=$(((${EPOCHREALTIME/[.,]/} - start) / 1000))
}

source scripts/integration/languages/servers.sh
source scripts/integration/languages/checks.sh

# sign KEY AGE BODY sets headers to the arguments for a request that was signed AGE seconds ago.
sign() {
	local sent=$(($(date +%s) - $2))
	headers=(-H 'Content-Type: application/json' -H 'webhook-id: 1' -H "webhook-timestamp: $sent"
		-H "webhook-signature: v1,$(printf %s "1.$sent.$3" | openssl dgst -sha256 -hmac "$1" -binary | base64)")
}

report() { echo "{\"title\":\"Café\",\"pages\":$1}"; }
message() { echo "{\"job\":{\"id\":1,\"type\":\"report.build\",\"deadline\":\"2100-01-01T00:00:00Z\",\"payload\":$(report "$1")}}"; }
await() { curl -fsS "$ORRERY_ADDR/v1/jobs/$1?wait=60s"; }

# enqueue PAGES enqueues a job through the example, and prints its ID.
enqueue() { curl -fsS -m 60 "$url/reports" --json "$(report "$1")" | jq .id; }

# outcome ID waits for a job, and prints how it ended.
outcome() { await "$1" | jq -r '"\(.state) after \(.attempts | length): \(.result.file // .error.message)"'; }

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
	{ outcome "$(enqueue 0)" && wrk_rate 0 && wrk_rate 0 && wrk_rate 0; } >/dev/null # create the queue and warm up .NET's JIT compiler
	for pages in 0 1; do
		for ((round = 0; round < ${ROUNDS:-2}; round++)); do
			plain=$(wrk_rate $pages)
			push=$(push_rate $pages $((plain < 10000 ? plain / 500 + 1 : 20)))
			printf '%-6s  %2d ms of work  %d at a time  wrk %6d/s  push %6d/s  %3d%%\n' \
				"$1" $((10 * pages)) $concurrency "$plain" "$push" $((100 * push / plain))
		done
	done
}

mode='test' names=(aspnet rails php workers)
if [[ ${1-} == --bench ]]; then mode=bench names=(aspnet rails php) && shift; fi
(($#)) || set -- "${names[@]}"
for name; do
	[[ " ${names[*]} " == *" $name "* ]] || fail "unknown name $name; choose from: ${names[*]}"
	if [[ $name == workers ]]; then
		need php-cli php --version
		need ruby ruby --version
		test_worker_examples
		ORRERY_TEST_LONG=1 CGO_ENABLED=0 go test -trimpath -count=1 -run WorkerLanguages ./server/builtin
		continue
	fi
	(
		start "$name"
		"${mode}_example" "$name"
	)
done
