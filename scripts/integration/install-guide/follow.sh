#!/usr/bin/env bash
#
# Runs each command in the sh blocks of install.md once, as an ordinary user of the workstation. After a
# block, it calls the check that is named after the block's heading.

set -Eeuo pipefail
trap 'echo "FAIL: $BASH_COMMAND" >&2' ERR

# expect WANT COMMAND... compares a command's output.
expect() {
	local got
	got=$("${@:2}" 2>&1) || true
	[[ $got =~ $1 ]] && return
	echo "${*:2}: got '$got', want /$1/" >&2
	return 1
}

eventually() {
	local deadline=$((SECONDS + 150))
	until "$@" &>/dev/null; do
		if ((SECONDS > deadline)); then
			"$@"
			return
		fi
		sleep 1
	done
}

members() { orrery cluster status --json | jq -r "[.members[] | select($1).address] | sort | join(\" \")"; }
all_nodes='^10.0.0.1:7701 10.0.0.2:7701 10.0.0.3:7701$'

check_install_the_package() { expect '^inactive$' ssh 10.0.0.1 systemctl is-active orrery-server; }

# Keep this check local and fast, so that the next command runs while the cluster is still forming.
check_start_the_nodes() { expect '^700 600 600 $' stat --printf '%a ' orrery-cluster{,/setup.json,/admin.token}; }

check_log_in() {
	expect alice orrery whoami
	expect 'unknown certificate authority' orrery job ls --addr https://10.0.0.1:7700
	expect '^orrery: .*token' orrery job ls --addr https://10.0.0.1:7700 --ca-file orrery-cluster/ca.pem
}

check_enroll_an_agent() { eventually expect 'worker +approved' orrery agent enrollment ls; }

check_turn_on_alerts() {
	summary="$count commands and $SECONDS seconds to install"
	eventually grep ^/heartbeat received.log
}

check_test_the_installation() {
	expect '\(orrery-agent\)' orrery job logs "$(orrery job ls --type exec | awk 'NR == 2 { print $1 }')"
	expect /slack cat received.log
	expect "$all_nodes" members '.voter and .alive'

	local rows path owner mode host
	rows=$(grep '^| `/' install.md | tr -d '|`,') # the table of files
	while read -r path owner mode _; do
		if [[ $path == *agent* ]]; then host=10.0.0.4; else host=10.0.0.1; fi
		expect "^$owner:$mode$" ssh -n $host stat -c %U:%G:%a "$path"
	done <<<"$rows"
	expect 'Permission denied' ssh 10.0.0.1 sudo -u orrery-agent cat /etc/orrery/cluster.key
	expect 'up to date' ssh 10.0.0.1 sudo orrery init node 10.0.0.1 <orrery-cluster/setup.json
	expect 'use sudo' ssh 10.0.0.1 orrery init node 10.0.0.1 <orrery-cluster/setup.json
	expect 'resolves to a loopback' ssh 10.0.0.4 sudo orrery init node worker --add <orrery-cluster/setup.json
}

# shellcheck disable=SC2154 # the guide sets leader
check_kill_the_leader() {
	expect 'status=9/KILL' ssh "$leader" sudo journalctl -u orrery-server
	expect "^10.0.0.[^${leader##*.}]:7701$" members .leader
	eventually grep "^/slack.*$leader:7701 is not responding" received.log
}

check_restart_the_node() { eventually expect "$all_nodes" members '.voter and .alive'; }

job_types() { orrery job ls | awk 'NR > 1 { print $2 }' | sort | xargs; }

check_restore_a_backup() {
	expect '^echo exec$' job_types
	orrery job submit echo --wait
	orrery cluster verify
	orrery channel test ops
	eventually orrery doctor
}

count=0 command='' previous='' in_block=false
mapfile -t lines <install.md
for line in "${lines[@]}"; do
	if ! $in_block; then
		if [[ $line == '#'* ]]; then heading=${line#* }; fi
		if [[ $line == '```sh' && $previous != '<!-- not run'* ]]; then in_block=true; fi
		previous=$line
	elif [[ $line == '```' ]]; then
		expect '^$' printf %s "$command" # no incomplete command
		in_block=false check=check_${heading// /_}
		"${check,,}"
		unset -f "${check,,}"
	else
		command+=$line$'\n'
		if [[ $line != *\\ ]] && bash -n <<<"$command" 2>/dev/null; then
			printf '[%ds] $ %s' $SECONDS "$command"
			eval "$command"
			count=$((count + 1)) command=''
		fi
	fi
done
expect '^$' compgen -A function check_ # every check has run
echo "PASS: $summary, $count commands with the tests (a loop or pipeline counts as one)"
