#!/usr/bin/env bash
#
# Measures an encrypted continuous backup of one node to a directory: its effect on realistic
# throughput, the uploads of an idle node, and the time to restore.
#
#   scripts/bench/backup.sh BINARY
#
#   ROUNDS      the number of runs with and without the backup (default 3)
#   DURATION    the length of each run in seconds; the idle period is twice as long (default 10)
#   MEGABYTES   the amount of payloads, results and logs to restore (default 1000)
#
# The data is stored in /var/tmp, which must be on a real disk. Keep the machine otherwise idle.

set -euo pipefail
[[ -x ${1-} ]] || { sed -n '3,/^$/s/^# \{0,1\}//p' "$0" && exit 2; }
orrery=$(realpath "$1") duration=${DURATION:-10} pid=
unset "${!ORRERY_@}"
work=$(mktemp -d /var/tmp/orrery-bench.XXXXXX)
cd "$work"
export TMPDIR=$work ORRERY_ADDR=127.0.0.1:$((10000 + RANDOM % 10000))

stop_node() {
	[[ -z $pid ]] || { kill -KILL "$pid" && wait "$pid"; } 2>/dev/null || true
	pid=
}
trap 'stop_node; rm -rf "$work"' EXIT
public_key=$("$orrery" backup keygen key)

# new_node with|without replaces the node by an empty one, with or without a continuous backup.
new_node() {
	local args=(server --data data --http "$ORRERY_ADDR")
	[[ $1 == without ]] || args+=(--backup-to offsite --backup-encrypt-to "$public_key")
	stop_node
	rm -rf data offsite
	mkdir offsite
	"$orrery" "${args[@]}" >log 2>&1 &
	pid=$!
	curl -fs --retry 30 --retry-delay 1 --retry-connrefused "$ORRERY_ADDR/readyz" >/dev/null || { tail log >&2 && exit 1; }
}

order=(without with)
for ((round = 0; round < ${ROUNDS:-3}; round++)); do
	for mode in "${order[@]}"; do
		new_node "$mode"
		"$orrery" bench e2e --realistic --keep --duration "${duration}s" --json |
			awk -F'[ ":,]+' -v mode="$mode" '$2 == "jobs_per_second" { printf "%s backup: %d jobs/s\n", mode, $3 }' | tee -a rates
	done
	order=("${order[1]}" "${order[0]}") # a run can leave the disk busy, so vary the order
done
awk '{ sum[$1] += $3 } END { printf "throughput cost: %.1f%%\n", 100 * (1 - sum["with"] / sum["without"]) }' rates

new_node with
sleep 10 # the backup catches up
touch idle
sleep $((2 * duration))
find offsite -type f -newer idle -printf '%s\n' |
	awk -v seconds=$((2 * duration)) '{ sum += $1 } END { printf "idle for %d s: %d objects, %d bytes\n", seconds, NR, sum }'

# Each job stores 10 kB.
"$orrery" bench e2e --realistic --keep --payload 8200B --batch 100 --in-flight 2000 --jobs $((${MEGABYTES:-1000} * 100)) >/dev/null
sleep 10
stop_node
rm -r data
TIMEFORMAT="restore from the continuous backup ($(find offsite -path '*/base/*' -type f | wc -l) bases): %1R s"
time "$orrery" cluster recover --data restored --from-backup offsite --decrypt-with key --yes >log 2>&1 || { tail log >&2 && exit 1; }
du -s --block-size=MB offsite restored
