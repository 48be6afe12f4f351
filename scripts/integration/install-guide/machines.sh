#!/usr/bin/env bash
#
# Boots the machines, and runs follow.sh on the workstation. scripts/integration/install-guide/install-guide.sh calls this script in
# new mount, network and PID namespaces.

set -euo pipefail
if (($$ != 1)); then
	echo "machines.sh: run scripts/integration/install-guide/install-guide.sh instead" >&2
	exit 2
fi
work=$1 image=$2 cgroup=/sys/fs/cgroup/$3
machines=(node1 node2 node3 worker workstation) # 10.0.0.1 to 10.0.0.5
# Nodes send notifications only to public addresses by default. This one exists only on the bridge.
receiver=11.0.0.1

mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /sys/fs/cgroup
mount -t cgroup2 cgroup2 /sys/fs/cgroup
ip link add lan up type bridge
ip addr add 10.0.0.254/24 dev lan
ip addr add $receiver/32 dev lan

# overlay NAME LOWER mounts a writable copy of LOWER at $work/NAME.
overlay() {
	mkdir "$work/$1"{,.upper,.work}
	mount -t overlay overlay -o "lowerdir=$2,upperdir=$work/$1.upper,workdir=$work/$1.work" "$work/$1"
}

overlay base "$image"
chroot "$work/base" sh -e <<'SETUP'
useradd --create-home --shell /bin/bash alice
echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/alice
mkdir /home/alice/.ssh
cd /home/alice/.ssh
ssh-keygen -q -t ed25519 -N '' -f id_ed25519
cp id_ed25519.pub authorized_keys
echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >known_hosts
chown -R alice: .
echo >/etc/resolv.conf
systemctl --quiet mask console-getty.service timers.target
SETUP
umount "$work/base"

# boot NAME ADDRESS
boot() {
	overlay "$1" "$work/base.upper:$image"
	echo "$1" >"$work/$1/etc/hostname"
	printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$1" >"$work/$1/etc/hosts"
	ip netns add "$1"
	ip link add "$1" up master lan type veth peer eth0 netns "$1"
	ip -n "$1" addr add "$2/24" dev eth0
	ip -n "$1" link set eth0 up
	ip -n "$1" route add $receiver dev eth0
	mkdir "$cgroup/$1"
	(
		echo 0 >"$cgroup/$1/cgroup.procs"
		libraries=("$image"/usr/lib/*-linux-*/systemd)
		LD_LIBRARY_PATH=${libraries[0]}:${libraries[0]%/*} exec "$image/usr/bin/systemd-nspawn" --boot --directory "$work/$1" \
			--register no --keep-unit --link-journal no --resolv-conf off --console read-only --network-namespace-path "/run/netns/$1"
	) >"$work/$1.log" 2>&1 &
}

# on NAME COMMAND... runs a command as root on a machine.
on() {
	local pid
	pid=$(sort -n "$cgroup/$1/payload/init.scope/cgroup.procs" | sed -n 1p) &&
		nsenter --all --target "$pid" env -i PATH=/usr/sbin:/usr/bin "${@:2}"
}

for i in "${!machines[@]}"; do boot "${machines[i]}" "10.0.0.$((i + 1))"; done
for name in "${machines[@]}"; do
	until on "$name" systemctl is-active multi-user.target &>/dev/null; do
		if ((SECONDS > 120)); then
			cat "$work/$name.log"
			echo "FAIL: $name did not boot"
			exit 1
		fi
		sleep 1
	done
done

home=$work/workstation/home/alice
install -m 644 "$work/orrery.deb" docs/operations/install.md scripts/integration/install-guide/follow.sh "$home"
echo "http://$receiver/slack" >"$home/slack-url.txt"
echo "http://$receiver/heartbeat" >"$home/heartbeat-url.txt"
python3 -u - $receiver >"$home/received.log" <<'RECEIVER' &
import http.server, socketserver, sys

class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.path, self.rfile.read(int(self.headers.get("Content-Length", 0))).decode())
        self.send_response_only(200)
        self.end_headers()

    do_GET = do_POST

socketserver.ThreadingTCPServer((sys.argv[1], 80), Receiver).serve_forever()
RECEIVER

if ! on workstation runuser --login alice --command 'bash follow.sh' </dev/null; then
	for name in "${machines[@]::4}"; do on "$name" journalctl --no-pager -n 25 -u 'orrery-*' || true; done
	cat "$home/received.log"
	echo "FAIL: the installation guide"
	exit 1
fi
