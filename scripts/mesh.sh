#!/usr/bin/env bash
#
# Measures what agents promise besides their jobs (docs/calls.md, docs/streams.md, docs/twins.md),
# with nodes of its own on this machine, and prints each figure beside its bound:
#
#   scripts/mesh.sh                 everything (about four minutes)
#   scripts/mesh.sh --only calls,idle,fleet,stream,listeners,twins,bad,peers
#   scripts/mesh.sh --agents 1000   a smaller fleet than 10,000
#   scripts/mesh.sh --dir DIR       the folder for data (/var/tmp); it must be on a real disk
#
# calls      round trips over 100 agents of one node, and how long they take at half of the rate
# idle       what 10,000 agents cost the three nodes that they are connected to
# fleet      the same agents: a job for one of them, a call to all, the death of a node
# stream     1 GB of output that is read at another node than the agent's
# listeners  1,000 readers of one stream
# twins      64 writers on three nodes
# bad        agents that break the rules beside 100 good ones
# peers      calls beside request-reply of NATS
#
# Nothing else should run on the machine meanwhile; where that can't be, nice -n -19 (as root) gives it
# most of the processors. It ends with an error when a bound is missed. On Ctrl-C what was started is
# stopped.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
case "${1-}" in
-h | --help)
	sed -n '3,23s/^# \{0,1\}//p' scripts/mesh.sh
	exit 0
	;;
esac
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export CGO_ENABLED=0
unset ORRERY_ADDR ORRERY_TOKEN ORRERY_TOKEN_FILE GOGC GOMEMLIMIT GOMAXPROCS GODEBUG
go build -trimpath -o "$work/orrery" .
go build -trimpath -o "$work/mesh" scripts/mesh/*.go
if [[ $* != *--only* || $* == *peers* ]]; then
	go -C scripts/peers build -trimpath -o "$work/peers" .
	go -C scripts/peers build -trimpath -o "$work/nats-server" github.com/nats-io/nats-server/v2
fi
"$work/mesh" --programs "$work" "$@"
