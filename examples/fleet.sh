# shellcheck shell=bash
#
# Shared by the demos in deploy/, collect/ and firmware/. Sourcing this file changes to the demo's
# directory, and starts a node in the temporary directory $FLEET. When the demo exits or is
# interrupted, its processes are stopped and $FLEET is deleted.
#
# The demos use $ORRERY_BINARY or the orrery on your PATH. Without either, they build it with Go.

set -euo pipefail

binary=${ORRERY_BINARY:-$(command -v orrery || true)}
[[ -z $binary || $binary == /* ]] || binary=$PWD/$binary
cd "$(dirname "${BASH_SOURCE[1]}")"
unset "${!ORRERY_@}" XDG_CACHE_HOME # never use your own cluster, token or cache

FLEET=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$FLEET"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP PIPE

mkdir "$FLEET/bin" "$FLEET/logs"
if [[ -n $binary ]]; then
	ln -s "$binary" "$FLEET/bin/orrery"
else
	echo "Building orrery..."
	CGO_ENABLED=0 go build -o "$FLEET/bin/orrery" ../..
fi
PATH=$FLEET/bin:$PWD:$PATH # the agents find the example's own commands here

# wait_for PATTERN COMMAND... repeats a command until its output matches, for up to three minutes.
wait_for() {
	local deadline=$((SECONDS + 180))
	until [[ $("${@:2}" 2>/dev/null) =~ $1 ]]; do
		if ((SECONDS > deadline)); then
			echo "timed out waiting for \"$1\" in the output of: ${*:2}" >&2
			tail -n 5 "$FLEET"/logs/* >&2
			exit 1
		fi
		sleep 0.1
	done
}

# start_agent ID [FLAG...] starts an agent and waits until it has connected. The directory $FLEET/ID
# represents the agent's machine. It is the agent's home and working directory.
start_agent() {
	mkdir -p "$FLEET/$1"
	(cd "$FLEET/$1" && HOME=$PWD TMPDIR=$FLEET exec orrery agent start --exec --drain-timeout 1s --id "$@") >>"$FLEET/logs/$1" 2>&1 &
	wait_for ready orrery agent ls --selector "id=$1"
}

# stop_agent ID stops an agent. It stays registered, like a machine that is switched off.
stop_agent() {
	orrery agent shutdown "$1" >/dev/null
	wait_for left orrery agent ls --selector "id=$1"
}

orrery server --http 127.0.0.1:0 --data "$FLEET/data" >"$FLEET/logs/node" 2>&1 &
wait_for 'node ready[^:]*(http://[0-9.:]+)[, ]' cat "$FLEET/logs/node"
export ORRERY_ADDR=${BASH_REMATCH[1]}
