#!/usr/bin/env bash
#
# Starts three nodes and an agent on this machine. Ctrl-C stops them, and the next start reuses
# their data. The leader's PID is in leader.pid in the data directory.
#
#   scripts/cluster.sh                     run until Ctrl-C
#   scripts/cluster.sh --data DIR          store data and logs in DIR (default ./orrery-local)
#   scripts/cluster.sh --base-port N       serve HTTP on ports N, N+10 and N+20 (default 7700);
#                                          each node's cluster port is its HTTP port plus one
#   scripts/cluster.sh --check             run a smoke test in a temporary directory: submit jobs
#                                          to every node, kill the leader while jobs are running,
#                                          and compare the nodes; exits with 1 on failure
#
# The agent runs arbitrary commands (--exec), so use this script only on your own machine.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The caller's settings for other clusters, such as a token, do not apply to this one.
binary=${ORRERY_BINARY-}
unset "${!ORRERY_@}"
curl() { command curl --noproxy '*' "$@"; }

data=orrery-local
base=7700
check=false
while (($# > 0)); do
	case "$1" in
	--data) data=${2:?--data needs a directory} && shift 2 ;;
	--base-port) base=${2:?--base-port needs a number} && shift 2 ;;
	--check) check=true && shift ;;
	-h | --help)
		sed -n '3,/^$/s/^# \{0,1\}//p' scripts/cluster.sh
		exit 0
		;;
	*)
		echo "cluster.sh: unknown argument $1; see scripts/cluster.sh --help" >&2
		exit 2
		;;
	esac
done
if $check; then
	data=$(mktemp -d)
fi
mkdir -p "$data"
if [[ $data != /* ]]; then data=./${data#./}; fi

http() { echo "127.0.0.1:$((base + 10 * ($1 - 1)))"; }
port() { echo "127.0.0.1:$((base + 10 * ($1 - 1) + 1))"; }
addrs="http://$(http 1),http://$(http 2),http://$(http 3)"
join="$(port 1),$(port 2),$(port 3)"

say() { printf '%s\n' "$*"; }
fail() {
	printf 'cluster.sh: %s\n' "$*" >&2
	exit 1
}

# Track each started process by its PID, so that cleanup never stops an unrelated process. Each
# process also gets its own process group. Ctrl-C therefore reaches only this script, which stops
# the agent first and then the nodes.
pids=(0 0 0 0) # the agent, then the nodes

node() {
	set -m
	"$data/orrery" server --data "$data/n$1" --http "$(http "$1")" --cluster "$(port "$1")" \
		--cluster-key-file "$data/cluster.key" --secrets-key-file "$data/secrets.key" --bootstrap-expect 3 --join "$join" \
		</dev/null >>"$data/n$1.log" 2>&1 &
	pids[$1]=$!
	set +m
}

agent() {
	set -m
	"$data/orrery" agent start --addr "$addrs" --exec --id agent-1 </dev/null >>"$data/agent.log" 2>&1 &
	pids[0]=$!
	set +m
}

alive() { ((pids[$1] > 0)) && kill -0 "${pids[$1]}" 2>/dev/null; }

# stop NUMBER... stops processes with SIGTERM and waits for them.
stop() {
	local i
	for i in "$@"; do
		if alive "$i"; then kill -TERM "${pids[$i]}" 2>/dev/null || true; fi
	done
	for i in "$@"; do
		if ((pids[i] > 0)); then wait "${pids[$i]}" 2>/dev/null || true; fi
		pids[i]=0
	done
}

finish() {
	local code=$?
	# The terminal may be gone, so a failed write must not end the cleanup.
	set +e
	trap '' INT TERM HUP PIPE
	trap - EXIT
	if ((pids[0] > 0)); then rm -f "$data/leader.pid"; fi
	if ((pids[0] + pids[1] + pids[2] + pids[3] > 0)); then
		say "stopping the agent and the nodes"
		stop 0
		stop 1 2 3
	fi
	if $check; then
		if ((code == 0)); then rm -rf "$data"; else say "the logs and the data are in $data"; fi
	fi
	exit "$code"
}
trap finish EXIT
trap 'exit 0' INT TERM HUP PIPE

# ready NUMBER waits until the node is ready.
ready() {
	local deadline=$((SECONDS + 60))
	until curl -fs -o /dev/null "http://$(http "$1")/readyz"; do
		if ! alive "$1"; then
			tail -n 5 "$data/n$1.log" >&2
			fail "node $1 has exited; its log is $data/n$1.log"
		fi
		if ((SECONDS > deadline)); then
			tail -n 5 "$data/n$1.log" >&2
			fail "node $1 is not ready after a minute; its log is $data/n$1.log"
		fi
		sleep 0.1
	done
}

orrery() { "$data/orrery" --addr "$addrs" "$@"; }

# leader prints the number of the node that is the leader. It fails during an election.
leader() {
	local i
	for i in 1 2 3; do
		if [[ $(curl -fs --max-time 2 "http://$(http "$i")/v1/cluster") == *'"state":"leader"'* ]]; then
			echo $i
			return
		fi
	done
	return 1
}

# await_leader is like leader, but waits for an election to finish.
await_leader() {
	local deadline=$((SECONDS + 60))
	until leader; do
		if ((SECONDS > deadline)); then fail "the cluster has no leader after a minute"; fi
		sleep 0.2
	done
}

# record_leader NUMBER writes the node's PID to leader.pid. It deletes the file if NUMBER is empty,
# or if this script did not start the node.
record_leader() {
	if [[ -n $1 ]] && alive "$1"; then
		echo "${pids[$1]}" >"$data/leader.tmp"
		mv "$data/leader.tmp" "$data/leader.pid"
	else
		rm -f "$data/leader.pid"
	fi
}

for i in 1 2 3; do
	if curl -s -o /dev/null "http://$(http "$i")/healthz"; then
		fail "another server is listening at http://$(http "$i"); stop it, or choose another --base-port and --data"
	fi
done
if [[ -n $binary ]]; then
	cp "$binary" "$data/orrery"
else
	# Without flags, this reuses the packages that `go run . demo` has compiled.
	go build -o "$data/orrery" . || fail "cannot build orrery"
fi
if [[ ! -e $data/cluster.key ]]; then
	"$data/orrery" cluster key --out "$data/cluster.key" >/dev/null
fi
if [[ ! -s $data/secrets.key ]]; then
	(umask 077 && "$data/orrery" secret keygen >"$data/secrets.key")
fi
for i in 1 2 3; do node $i; done
for i in 1 2 3; do ready $i; done
agent

if ! $check; then
	# Clients connect to the first node by default, so it should survive when the user kills the leader.
	if [[ $(await_leader) == 1 ]]; then orrery cluster transfer >/dev/null || true; fi
	current=$(await_leader)
	record_leader "$current"
	follower=$((current == 1 ? 2 : 1))

	say "Three nodes and an agent are ready, and node $current is the leader:"
	say
	for i in 1 2 3; do say "  node $i   http://$(http "$i")   log in $data/n$i.log"; done
	say
	say "In another terminal, submit a job to any node and wait for its result:"
	say
	say "  curl http://$(http $follower)/v1/jobs -H 'Content-Type: application/json' \\"
	say "    -H 'Prefer: wait=30' -d '{\"type\": \"echo\", \"payload\": \"hello\"}'"
	say
	say "Kill the leader, and see which node takes over:"
	say
	say "  kill -9 ${pids[$current]}   # node $current"
	say "  $data/orrery --addr http://$(http $follower) cluster status"
	say
	say "Press Ctrl-C to stop. The data stays in $data."
	# Report each node that exits, and leave the other nodes running. The 2>/dev/null at the end of
	# the loop hides the message that Bash prints when a process is killed.
	while :; do
		for i in 1 2 3; do
			if ((pids[i] > 0)) && ! alive "$i"; then
				code=0
				wait "${pids[$i]}" || code=$?
				pids[i]=0
				say "node $i exited with code $code; restart it in another terminal with:"
				say "  $data/orrery server --data $data/n$i --http $(http "$i") --cluster $(port "$i") --cluster-key-file $data/cluster.key --secrets-key-file $data/secrets.key"
			fi
		done
		record_leader "$(leader)"
		sleep 1
	done 2>/dev/null
fi

# The rest of the script implements --check.

# status prints the cluster's status once there is a leader. On a busy machine, an election
# can start at any time, and "orrery cluster status" fails until it has finished.
status() {
	local out deadline=$((SECONDS + 60))
	until out=$(orrery cluster status); do
		if ((SECONDS > deadline)); then fail "the cluster has no leader after a minute: $out"; fi
		sleep 0.2
	done
	say "$out"
}

submitted=0
# submit TEXT ADDRS submits a job and fails unless it completes.
submit() {
	"$data/orrery" --addr "$2" job submit echo --secret PASSWORD --payload "{\"from\":\"$1\"}" --wait >"$data/out" 2>&1 || {
		cat "$data/out" >&2
		fail "the test job ($1) did not complete"
	}
	submitted=$((submitted + 1))
}

say "1. store a secret, and submit a job through each node"
echo "correct horse" | orrery secret set PASSWORD >/dev/null
for i in 1 2 3; do submit "node $i" "http://$(http "$i")"; done

victim=$(await_leader)
say "2. kill the leader (node $victim) with SIGKILL while jobs are running"
for i in 1 2 3 4; do
	orrery job submit exec --max-attempts 5 --payload '{"argv":["sh","-c","sleep 0.5; echo done"]}' >"$data/out" 2>&1 || fail "$(cat "$data/out")"
	submitted=$((submitted + 1))
done
began=$(date +%s%N)
kill -9 "${pids[$victim]}"
wait "${pids[$victim]}" 2>/dev/null || true
pids[victim]=0
submit "after failover" "$addrs"
say "   the next job completed $((($(date +%s%N) - began) / 1000000)) ms after the kill"
for i in $(seq 5); do submit "job $i" "$addrs"; done

say "3. restart node $victim"
node "$victim"
ready "$victim"

say "4. check that every node reports all jobs as completed"
for i in 1 2 3; do
	deadline=$((SECONDS + 60))
	until [[ $(curl -fs "http://$(http "$i")/v1/queues/default" | sed -n 's/^[^[]*"counts":{"completed":\([0-9]*\)}.*/\1/p') == "$submitted" ]]; do
		if ((SECONDS > deadline)); then
			curl -s "http://$(http "$i")/v1/queues/default" >&2
			fail "node $i should have exactly $submitted jobs, all completed"
		fi
		sleep 0.2
	done
done
say "5. verify that all nodes have identical data"
orrery cluster verify
status
say "all checks passed with $submitted jobs"
