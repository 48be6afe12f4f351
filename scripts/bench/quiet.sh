#!/usr/bin/env bash
#
# Measures what one lightly loaded node costs: bytes written and CPU time per job at 10 jobs per second,
# CPU usage when idle, and the duration of `orrery version`. It alternates between the binaries, and each
# generates its own load.
#
#   scripts/bench/quiet.sh BINARY...
#
#   ROUNDS   the number of runs of each binary (default 3)
#   JOBS     the number of jobs in each run (default 600)
#
# The bytes are counted until the node has shut down, so they include every deferred write, and the CPU
# time until three seconds after the last job. The script needs Linux, with /var/tmp on a real disk.

set -euo pipefail

(($# > 0)) || { sed -n '3,/^$/s/^# \{0,1\}//p' "$0" && exit 2; }
unset ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE
jobs=${JOBS:-600} pid=
work=$(mktemp -d /var/tmp/orrery-bench.XXXXXX)
trap '[[ -z $pid ]] || kill -KILL "$pid" || true; rm -rf "$work"' EXIT

cpu_ns() { awk '{ sum += $1 } END { printf "%.0f", sum }' /proc/"$pid"/task/*/schedstat; }
written() { awk '$1 == "write_bytes:" { print $2 }' "/proc/$1/io"; }

measure() {
	local start version url idle cpu bytes
	start=$(date +%s%N)
	for _ in {1..20}; do "$1" version >/dev/null; done
	version=$((($(date +%s%N) - start) / 20))

	"$1" server --data "$work/data" --http 127.0.0.1:0 </dev/null >"$work/data.log" 2>&1 &
	pid=$!
	until url=$(grep -som1 'http://127.0.0.1:[0-9]*' "$work/data.log"); do
		kill -0 "$pid" || { cat "$work/data.log" >&2 && exit 1; }
		sleep 0.2
	done
	sleep 4 # let the work that follows startup finish
	start=$(cpu_ns)
	sleep 10
	idle=$(($(cpu_ns) - start))

	start=$(cpu_ns) bytes=$(($(written $$) + $(written "$pid")))
	"$1" bench latency --addr "$url" --rate 10 --jobs "$jobs" --warmup 0s --keep --json >/dev/null
	sleep 3
	cpu=$(($(cpu_ns) - start))
	kill "$pid"
	wait "$pid" # adds the node's writes to this shell's
	pid='' bytes=$(($(written $$) - bytes))
	rm -rf "$work/data" "$work/data.log"
	printf '%8.1f %12.2f %12.2f %12.1f  %s\n' "$((bytes / jobs))e-3" "$((cpu / jobs))e-6" "${idle}e-8" "${version}e-6" "$1"
}

export LC_ALL=C
printf '%8s %12s %12s %12s  %s\n' kB/job 'CPU ms/job' 'idle CPU %' 'version ms' binary
for ((round = 0; round < ${ROUNDS:-3}; round++)); do
	for binary; do measure "$binary"; done
done
