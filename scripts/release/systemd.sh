#!/usr/bin/env bash
#
# Installs the deb, verifies its units and runs them under a real systemd. The test runs in private
# namespaces on an overlay of the root file system, so it does not change this machine.
#
#   scripts/release/systemd.sh BINARY
#
# Needs root, dpkg, systemd, iproute2 and cgroup v2.

set -euo pipefail

# await COMMAND... waits up to a minute for the command to succeed.
await() {
	local deadline=$((SECONDS + 60))
	local -
	set +x
	until "$@" &>/dev/null; do
		((SECONDS < deadline)) || { echo "timed out: $*" >&2 && return 1; }
		sleep 0.2
	done
}

# boot DIR runs as process 1 of the new namespaces. It starts a systemd that has no units of the host.
boot() {
	cd "$1"
	mkdir layers root
	mount -t tmpfs tmpfs layers
	mkdir layers/{upper,work}
	mount -t overlay overlay -o lowerdir=/,upperdir=layers/upper,workdir=layers/work root
	cp ./*.deb root/orrery.deb
	cp test.sh root/
	cd root
	mount -t proc proc proc
	mount -o bind,ro proc/sys proc/sys
	mount -t sysfs -o ro sysfs sys
	mount -t cgroup2 cgroup2 sys/fs/cgroup
	mount -t tmpfs tmpfs tmp
	for dir in dev run; do mount -t tmpfs -o mode=755 tmpfs $dir; done
	cp -a /dev/{null,zero,full,random,urandom,tty,fd,ptmx} dev/
	mkdir dev/pts units units/service.d old
	for target in default sysinit basic; do printf '[Unit]\nAllowIsolate=yes\n' >units/$target.target; done
	printf '[Service]\nStandardOutput=append:/run/units.log\n' >units/service.d/log.conf
	ip link set lo up
	pivot_root . old
	umount --lazy /old
	exec env -i container=other SYSTEMD_UNIT_PATH=/units SYSTEMD_GENERATOR_PATH=/none /lib/systemd/systemd
}

property_is() { [[ $(systemctl show --value --property "$2" "$1") == "$3" ]]; }
has_own_cgroup() { [[ $(orrery job submit exec --payload '{"argv":["cat","/proc/self/cgroup"]}' --wait) == *orrery-agent.service/orrery-* ]]; }

# check runs inside the namespaces.
check() {
	trap 'cat /run/units.log' ERR
	set -Ex
	await systemctl is-active default.target
	dpkg --path-include '/usr/share/man/*' --install /orrery.deb
	warnings=$(systemd-analyze verify --man=no /usr/lib/systemd/system/orrery-*.service 2>&1)
	[[ -z $warnings ]]
	zgrep -q 'bootstrap.*expect' /usr/share/man/man1/orrery-server.1.gz
	cp /usr/lib/systemd/system/orrery-*.service /units/
	mkdir /units/orrery-agent.service.d
	printf '[Service]\nTimeoutStopSec=3\n' >/units/orrery-agent.service.d/stop.conf
	systemctl daemon-reload

	: An invalid configuration makes systemctl fail.
	echo 'unknown: 1' >/etc/orrery/server.yaml
	if systemctl start orrery-server; then false; fi
	systemctl stop orrery-server

	orrery cluster key --out /etc/orrery/cluster.key
	chown orrery /etc/orrery/cluster.key
	echo '{data: /var/lib/orrery, cluster: "127.0.0.1:7701", cluster-key-file: /etc/orrery/cluster.key, bootstrap-expect: 1}' >/etc/orrery/server.yaml
	systemctl start orrery-server
	await property_is orrery-server StatusText 'Listening at http://127.0.0.1:7700'

	: The agent runs as another user than the node, so it needs a token.
	await orrery identity grant worker agent
	orrery token create worker | install -m 600 -o orrery-agent /dev/stdin /etc/orrery/agent.token
	echo '{id: worker, exec: true, token-file: /etc/orrery/agent.token}' >/etc/orrery/agent.yaml
	systemctl start orrery-agent

	: A reload and a package upgrade leave the node running.
	pid=$(systemctl show --value --property MainPID orrery-server)
	systemctl reload orrery-server
	dpkg --install /orrery.deb
	orrery backup /tmp/backup
	property_is orrery-server MainPID "$pid"

	: A command can drain for longer than TimeoutStopSec.
	orrery job submit exec --payload '{"argv":["sh","-c","touch ~/started && sleep 6 && touch ~/finished"]}'
	await test -e /var/lib/orrery-agent/started
	systemctl restart orrery-agent
	test -e /var/lib/orrery-agent/finished

	: Kept background work survives a restart.
	home=/var/lib/orrery-agent
	orrery job submit exec --wait --payload '{"argv":["sh","-c","while echo alive; do touch ~/alive; sleep 0.1; done &"],"keep_background":true}'
	systemctl restart orrery-agent
	rm $home/alive
	await test -e $home/alive

	: A running attempt dies even if its supervisor cannot kill it. Kept background work still survives.
	# shellcheck disable=SC2016 # the job's shell expands the variables
	orrery job submit exec --max-attempts 2 --payload '{"argv":["sh","-c","test -e ~/pids && exit; setsid sleep 600 & echo $PPID $! >~/pids; wait"],"keep_background":true}'
	await test -s $home/pids
	read -r supervisor child <$home/pids
	agent=$(systemctl show --value --property MainPID orrery-agent)
	kill -STOP "$agent" "$supervisor"
	kill -KILL "$supervisor" "$agent"
	await property_is orrery-agent NRestarts 1
	test ! -e "/proc/$child"
	rm $home/alive
	await test -e $home/alive

	: Commands get a cgroup, even after the agent has restarted itself.
	has_own_cgroup
	orrery agent restart worker
	has_own_cgroup
	orrery agent shutdown worker
	await property_is orrery-agent ActiveState inactive

	: A killed node is restarted.
	kill -KILL "$pid"
	await property_is orrery-server NRestarts 1
	await orrery job show 1

	: A rescue file outlives the node that saved it.
	rm -r /var/lib/orrery/db
	await property_is orrery-server NRestarts 2
	ls /tmp/orrery-rescue-*/*.db

	: The node recovers from its log.
	systemctl stop orrery-server
	runuser -u orrery -- orrery cluster recover --data /var/lib/orrery --yes
	systemctl start orrery-server
	await orrery job show 1

	: Purging the package stops the node and keeps its data.
	dpkg --purge orrery
	property_is orrery-server ActiveState inactive
	ls /var/lib/orrery/node.json /etc/orrery/cluster.key
}

case ${1:?usage: scripts/release/systemd.sh BINARY} in
--boot) boot "$2" ;;
--check)
	check
	exit
	;;
esac

cgroup=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/orrery-test-$$
mkdir "$cgroup"
tmp=$(mktemp -d)
cleanup() {
	echo 1 >"$cgroup/cgroup.kill"
	await find "$cgroup" -type d -delete
	rm -rf "$tmp"
}
trap cleanup EXIT

"$(dirname "${BASH_SOURCE[0]}")/package.sh" "$1" "$tmp"
cp "${BASH_SOURCE[0]}" "$tmp/test.sh"
(
	echo $BASHPID >"$cgroup/cgroup.procs"
	exec unshare --mount --pid --net --ipc --uts --cgroup --kill-child "$tmp/test.sh" --boot "$tmp"
) &
disown
await grep -q . "$cgroup/init.scope/cgroup.procs"
timeout -k 5 300 nsenter --all --target "$(pgrep --parent $!)" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/tmp /test.sh --check
