#!/usr/bin/env bash
#
# Runs `orrery bench` on new local clusters and prints a summary. With several binaries, it alternates
# between them and compares each with the first. Each binary generates its own load, because one
# build's client can be slower with another build's server.
#
#   scripts/bench.sh BINARY...                  measure the standard workloads
#   scripts/bench.sh BINARY... -- ARGUMENT...   measure `orrery bench ARGUMENT...`
#
#   NODES    the cluster sizes (default "1 3")
#   ROUNDS   the number of runs of each benchmark (default 6)
#
# The data is stored in /var/tmp, which must be on a real disk. Keep the machine otherwise idle.

set -euo pipefail

binaries=()
while (($# > 0)) && [[ $1 != -* ]]; do
	binaries+=("$(realpath "$1")")
	shift
done
((${#binaries[@]} > 0)) || { sed -n '3,/^$/s/^# \{0,1\}//p' "$0" && exit 2; }
workloads=(e2e 'e2e --realistic' 'e2e --batch=1 --connections=64' submit latency 'latency --rate=10' 'idle-agents --agents=10000')
if (($# > 1)); then workloads=("${*:2}"); fi

cd "$(dirname "${BASH_SOURCE[0]}")/.."
unset ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE
work=$(mktemp -d /var/tmp/orrery-bench.XXXXXX)
pids=()

stop_cluster() {
	kill -KILL "${pids[@]}" 2>/dev/null || true
	wait 2>/dev/null
	pids=()
	rm -rf "$work/data"
}
trap 'stop_cluster; rm -rf "$work"' EXIT

# start_cluster BINARY SIZE starts a cluster and sets ORRERY_ADDR.
start_cluster() {
	local node url urls=()
	mkdir "$work/data"
	"$work/cluster-plan" "$1" "$work/data" "$2" >"$work/plan"
	while read -ra node; do
		"$1" "${node[@]:1}" </dev/null >>"$work/data/log" 2>&1 &
		pids+=($!) urls+=("${node[0]}")
	done <"$work/plan"
	for url in "${urls[@]}"; do
		curl -fs --retry 30 --retry-delay 1 --retry-connrefused "$url/readyz" >/dev/null || { tail "$work/data/log" >&2 && exit 1; }
	done
	ORRERY_ADDR=$(IFS=, && echo "${urls[*]}")
	export ORRERY_ADDR
}

# as_benchmark NAME converts a JSON report to the format of Go benchmarks.
as_benchmark() {
	awk -F'[ ":,]+' -v name="Benchmark/${1// /}" '
		$2 == "name" { stage = $3 }
		$2 ~ /_per_|utilization/ && $3 > 0 { print name, 1, $3, $2 }
		$2 ~ /^p(50|99)_ms/ { print name, 1, $3, stage "_" $2 }'
}

go build -o "$work/cluster-plan" scripts/lib/cluster-plan.go
order=("${binaries[@]}")
for ((round = 1; round <= ${ROUNDS:-6}; round++)); do
	for size in ${NODES:-1 3}; do
		for workload in "${workloads[@]}"; do
			for binary in "${order[@]}"; do
				echo "round $round, $size node(s), $binary: $workload" >&2
				start_cluster "$binary" "$size"
				echo "binary: $binary"
				# shellcheck disable=SC2086 # a workload is a list of arguments
				"$binary" bench $workload --json | as_benchmark "$workload/nodes=$size"
				stop_cluster
			done
		done
	done
	order=("${order[@]:1}" "${order[0]}") # a run can leave the disk busy, so vary the order
done >"$work/results"
GOWORK=off go tool -modfile=tools.mod benchstat -col binary "$work/results"
