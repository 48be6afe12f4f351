#!/usr/bin/env bash
#
# Runs the fleet examples with real agents, and checks the files that the agents wrote.
#
#   scripts/integration/examples.sh [NAME...]    deploy, collect, firmware or interrupt (default: all)
#
# ORRERY_BINARY is the absolute path of the binary to test with. It is built if the variable is not set.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
if [[ -z ${ORRERY_BINARY-} ]]; then
	export ORRERY_BINARY=$tmp/orrery
	CGO_ENABLED=0 go build -trimpath -o "$ORRERY_BINARY" .
fi
export TMPDIR=$tmp/fleets
mkdir "$TMPDIR"

# expect DESCRIPTION GOT WANT fails unless the two values have the same words.
expect() {
	[[ $(xargs <<<"$2") == "$(xargs <<<"$3")" ]] && return
	printf 'examples.sh: wrong %s\ngot:\n%s\nwant:\n%s\n' "$1" "$2" "$3" >&2
	exit 1
}

# Each test runs in a subshell. It sources a demo, so the demo's files exist until the test ends.

test_deploy() {
	source examples/deploy/demo.sh
	cd "$FLEET"
	expect "running versions" "$(cat web-*/running)" "2.0 2.0 2.0 2.0 2.0 2.0 2.0 2.0 2.0 2.0"
	expect "installed versions" "$(sort -u web-*/installed)" 2.0
	local id good="health stop save app 2.0 install 2.0 start health"
	local bad="health stop save app 3.0 install 3.0 start health stop install 2.0 start"
	for id in web-0{1..6}; do expect "commands on $id" "$(sed -n "s/^$id //p" history)" "$good $bad"; done
	for id in web-0{7..9} web-10; do expect "commands on $id" "$(sed -n "s/^$id //p" history)" "$good"; done
	# The servers form pairs. Each pair must finish before the next one starts, also in the rollback.
	expect "order of batches" "$(awk '{ print int((substr($1, 5) + 1) / 2) }' history | uniq)" "1 2 3 4 5  1 2 3 2 1"
}

test_collect() {
	source examples/collect/demo.sh
	cd "$FLEET"
	local id
	for id in web-1 web-2 db-1; do
		expect "result for $id" "$(jq -r ".agents[\"$id\"] | .version, .errors" report.json)" "$(cat $id/version && grep -c ERROR $id/app.log)"
	done
	expect zones "$(jq -r '.agents | to_entries[] | .key, .value.zone' report.json)" "db-1 east web-1 east web-2 west"
	expect "total of errors" "$(jq .total_errors report.json)" 3
	expect "missing agents" "$(jq -r '.missing | to_entries[] | .key, .value' report.json)" "db-2 unreachable"
}

test_firmware() {
	source examples/firmware/demo.sh
	cd "$FLEET"
	expect "image size" "$(wc -c <firmware.bin)" 20000000
	local id
	for id in sensor-0{1..9} sensor-1{0..2}; do cmp firmware.bin "$id/firmware.bin"; done
	expect "files on the camera" "$(ls -A camera-01)" ""
	# Ten sensors finish before the eleventh starts. The sensor that was offline comes last.
	expect "first batch" "$(head -n 20 history | cut -d ' ' -f 1 | sort -u)" "$(echo sensor-0{1,2} sensor-0{4..9} sensor-1{0,1})"
	expect "later batches" "$(tail -n +21 history)" "sensor-12 begin sensor-12 end sensor-03 begin sensor-03 end"
}

# test_interrupt stops a demo with a signal, while its node and agents are running. It uses SIGTERM,
# because Bash cannot trap SIGINT if the test runs in the background.
test_interrupt() {
	local status=0 pid
	bash -c 'source examples/collect/demo.sh; jobs -pr >"$1"; kill $$' demo "$tmp/pids" || status=$?
	expect "exit code" $status 143
	test -s "$tmp/pids"
	for pid in $(<"$tmp/pids"); do expect "running process" "$(kill -0 "$pid" 2>/dev/null && echo "$pid")" ""; done
}

(($# > 0)) || set -- deploy collect firmware interrupt
for name; do
	("test_$name")
	expect "files left behind by $name" "$(ls -A "$TMPDIR")" ""
	echo "ok: $name"
done
