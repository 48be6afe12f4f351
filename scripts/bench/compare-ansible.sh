#!/usr/bin/env bash
#
# Times a trivial command on many machines with Orrery and with Ansible, in alternating runs. All
# processes run on this machine: Orrery uses one node and an agent process per machine, and Ansible
# uses local connections, so it pays nothing for SSH. Orrery's agents are started before the timing.
#
#   scripts/bench/compare-ansible.sh [MACHINES [ROUNDS]]    the defaults are 50 and 5
#
# Needs ansible (Debian: apt-get install ansible-core).

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
machines=${1:-50} rounds=${2:-5}
command -v ansible >/dev/null || { echo "compare-ansible.sh: ansible is not installed" >&2 && exit 1; }

tmp=$(mktemp -d)
pids=()
cleanup() {
	if ((${#pids[@]})); then kill "${pids[@]}" 2>/dev/null || true; fi
	wait
	rm -rf "$tmp"
}
trap cleanup EXIT
orrery=${ORRERY_BINARY:-$tmp/orrery}
[[ -x $orrery ]] || go build -o "$orrery" .

address=127.0.0.1:$((20000 + RANDOM % 10000))
export ORRERY_ADDR=http://$address
"$orrery" server --data "$tmp/data" --http "$address" 2>"$tmp/node.log" &
pids+=($!)
for i in $(seq "$machines"); do
	"$orrery" agent start --exec --id "m$i" 2>>"$tmp/agents.log" &
	pids+=($!)
	echo "m$i ansible_connection=local ansible_python_interpreter=$(command -v python3)" >>"$tmp/inventory"
done
until [[ $("$orrery" exec --on 'id=*' -- echo connected 2>/dev/null | grep -c connected) == "$machines" ]]; do
	((SECONDS < 300)) || { cat "$tmp/node.log" "$tmp/agents.log" >&2 && exit 1; }
	sleep 0.5
done

# measure NAME COMMAND... appends the command's duration in seconds to the file NAME.
measure() {
	local name=$1 TIMEFORMAT=%R
	shift
	{ time "$@" </dev/null >"$tmp/output" 2>&1; } 2>>"$tmp/$name" || { cat "$tmp/output" >&2 && exit 1; }
}

export ANSIBLE_PIPELINING=1 ANSIBLE_HOME=$tmp/ansible ANSIBLE_REMOTE_TMP=$tmp/ansible/remote LC_ALL=C.UTF-8
for _ in $(seq "$rounds"); do
	measure orrery-rollout "$orrery" rollout start --on 'id=*' --batch 100% -- /bin/true
	measure orrery-exec "$orrery" exec --on 'id=*' -- /bin/true
	measure ansible-command ansible all -i "$tmp/inventory" -f "$machines" -m command -a /bin/true
	# The raw module is Ansible's fastest, because it starts no Python interpreter on the machine.
	measure ansible-raw ansible all -i "$tmp/inventory" -f "$machines" -m raw -a /bin/true
done

ansible --version </dev/null 2>&1 | sed -n 1p
echo "$machines machines; seconds over $rounds rounds"
for name in orrery-rollout orrery-exec ansible-command ansible-raw; do
	sort -n "$tmp/$name" | awk -v name="$name" '{ t[NR] = $1 } END { printf "%-16s median %s (%s to %s)\n", name, t[int((NR + 1) / 2)], t[1], t[NR] }'
done
