#!/usr/bin/env bash
#
# Checks that, with default settings, jobs that have run for ten minutes survive a two-minute outage of all
# nodes, in every SDK. It also checks that a short job whose handler cannot be stopped does not end the
# application that hosts it. Needs curl, jq, Node.js and Python.
#
#   scripts/integration/outage/outage.sh [RUN OUTAGE]   in seconds (default 600 120)
#
# ORRERY_BINARY is the binary to test with. It is built if the variable is not set.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
run=${1:-600}
outage=${2:-120}

tmp=$(mktemp -d)
nodes=() agents=()
trap 'kill -KILL "${nodes[@]}" "${agents[@]}" 2>/dev/null || true; rm -rf "$tmp"' EXIT
orrery=${ORRERY_BINARY:-$tmp/orrery}
[[ -x $orrery ]] || CGO_ENABLED=0 go build -trimpath -o "$orrery" .
python=$(scripts/python-env.sh)/bin/python
if [[ ! -d sdk/node/dist ]]; then (cd sdk/node && npm ci --ignore-scripts --no-audit --no-fund && npm run build); fi

unset ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE
export ORRERY_ADDR=http://127.0.0.1:27810,http://127.0.0.1:27820,http://127.0.0.1:27830
head -c 32 /dev/urandom | base64 >"$tmp/cluster.key"
chmod 600 "$tmp/cluster.key"

start_nodes() {
	local i
	nodes=()
	for i in 1 2 3; do
		"$orrery" server --data "$tmp/n$i" --http "127.0.0.1:278${i}0" --cluster "127.0.0.1:278${i}1" --cluster-key-file "$tmp/cluster.key" \
			--bootstrap-expect 3 --join 127.0.0.1:27811,127.0.0.1:27821,127.0.0.1:27831 >>"$tmp/n$i.log" 2>&1 &
		nodes+=($!)
		disown
	done
	curl -fs -o /dev/null --retry 60 --retry-delay 1 --retry-all-errors http://127.0.0.1:27810/readyz
}

start_agent() {
	"$@" >>"$tmp/agents.log" 2>&1 &
	agents+=($!)
	disown
}

# submit TYPE SECONDS prints the ID of a job whose first attempt lasts that long.
submit() { "$orrery" job submit "$1" --payload "{\"for\": \"$2s\"}" --json | jq -r .id; }

# expect JOB FILTER checks a finished job with a jq filter.
expect() {
	timeout $((outage + 60)) "$orrery" job wait "$1" >/dev/null 2>&1 || true
	"$orrery" job show "$1" --json >"$tmp/job"
	jq -r '"\(.type): \(.state), attempts: \([.attempts[] | {outcome, lease, kept_running}] | tojson)"' "$tmp/job"
	jq -e ".state == \"completed\" and ($2)" "$tmp/job" >/dev/null || {
		tail -n 40 "$tmp/agents.log"
		echo "outage.sh: job $1 does not satisfy: $2" >&2
		exit 1
	}
}

start_nodes
start_agent "$orrery" agent start --id go
start_agent env PYTHONPATH="$PWD/sdk/python" "$python" scripts/integration/outage/agent.py isolated
start_agent env PYTHONPATH="$PWD/sdk/python" "$python" scripts/integration/outage/agent.py embedded
start_agent node scripts/integration/outage/agent.mjs

long=()
for type in sleep python.isolated.{sync,async} python.embedded.{sync,async} node.{function,module}; do
	long+=("$(submit "$type" $((run + outage + 20)))")
done
echo "the jobs run for $run seconds"
sleep $((run - 5))
# The short job in the isolated Python agent shares its worker process with a long one.
short=("$(submit python.isolated.async 60)")
stuck=("$(submit python.embedded.sync 25)" "$(submit node.function 25)")
sleep 5

echo "all nodes are down for $outage seconds"
kill -KILL "${nodes[@]}"
sleep "$outage"
start_nodes

for id in "${long[@]}"; do expect "$id" '.attempts | length == 1'; done
for id in "${short[@]}"; do expect "$id" '.attempts[0] | .outcome == "lost" and (.kept_running | not)'; done
for id in "${stuck[@]}"; do expect "$id" '.attempts[0].kept_running'; done
echo "ok"
