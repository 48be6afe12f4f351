#!/usr/bin/env bash
#
# Looks for flaky tests. Runs `go test -count=1` repeatedly while two busy loops compete for the CPU,
# and stops its whole process tree for 3 seconds every 30. Exits at the first failed run. Needs procps.
#
#   scripts/stress.sh                                    ten runs of all packages
#   scripts/stress.sh 3 ./server/featuretest -run Kill   three runs with these arguments

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

runs=${1:-10}
if [[ ! $runs =~ ^[1-9][0-9]*$ ]]; then
	echo "usage: scripts/stress.sh [RUNS [go test arguments]]" >&2
	exit 2
fi
(($# > 1)) || set -- "$runs" work

# descendants PID prints the IDs of the processes below PID.
descendants() {
	local child
	for child in $(pgrep -P "$1"); do echo "$child" && descendants "$child"; done
}

# freeze PID stops a process tree for 3 seconds. A process that a test has stopped stays stopped.
freeze() {
	local pids=("$1") frozen=()
	while ((${#pids[@]})); do # one level at a time, so that no parent can start or signal a child meanwhile
		kill -STOP "${pids[@]}" 2>/dev/null || true
		frozen=("${pids[@]}" "${frozen[@]}")
		mapfile -t pids < <(ps -A -o pid=,ppid=,state= | awk -v parents=" ${pids[*]} " 'index(parents, " " $2 " ") && $3 !~ /T/ { print $1 }')
	done
	sleep 3
	kill -CONT "${frozen[@]}" 2>/dev/null || true
}

trap 'disown -a; kill -KILL $(descendants $$) 2>/dev/null || true' EXIT
for _ in 1 2; do while :; do :; done & done

next_freeze=$((RANDOM % 30))
for ((run = 1; run <= runs; run++)); do
	start=$SECONDS
	go test -count=1 "${@:2}" &
	while kill -0 $! 2>/dev/null; do
		sleep 1
		if ((SECONDS >= next_freeze)); then
			next_freeze=$((SECONDS + 30))
			freeze $!
		fi
	done
	wait $! || { echo "--- FAILED: run $run of $runs" >&2 && exit 1; }
	echo "--- ok: run $run of $runs ($((SECONDS - start))s)"
done
