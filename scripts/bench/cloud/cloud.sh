#!/usr/bin/env bash
#
# Runs a command and its children under the cloud profile, which imitates machines in neighboring
# zones with network-attached disks.
#
#   scripts/bench/cloud/cloud.sh COMMAND [ARGUMENT...]
#
#   CLOUD_FSYNC_US   microseconds added to each fsync, fdatasync and msync (default 3000)
#   CLOUD_RTT_US     microseconds added to each network round trip (default 1000)
#
# The command gets its own network namespace with only a loopback interface, so it must start both
# the servers and their clients. Unix sockets, io_uring and writes with O_SYNC or O_DSYNC are not
# delayed. Bandwidth is not limited. Waking an idle CPU lengthens each delay by 0.1 to 0.4 ms.
#
# Needs root on Linux 5.19 or later, a C compiler, ip and iptables.

set -euo pipefail

if (($# == 0)) || [[ $1 == -h || $1 == --help ]]; then
	sed -n '3,/^$/s/^# \{0,1\}//p' "$0"
	exit $(($# == 0 ? 2 : 0))
fi
fail() { echo "cloud.sh: $*" >&2 && exit 1; }
((EUID == 0)) || fail "creating a network namespace needs root"
for tool in cc ip iptables ip6tables unshare; do
	command -v "$tool" >/dev/null || fail "$tool is not installed"
done
fsync=${CLOUD_FSYNC_US:-3000} rtt=${CLOUD_RTT_US:-1000}
[[ $fsync$rtt =~ ^[0-9]+$ ]] || fail "the delays must be whole microseconds, not $fsync and $rtt"

# Run the program through a descriptor, so that no file remains to be removed.
program=$(mktemp)
cc -std=gnu23 -O2 -Wall -o "$program" "$(dirname "${BASH_SOURCE[0]}")/delay.c"
exec {fd}<"$program"
rm "$program"
exec unshare --net sh -ec '
	ip link set lo up
	iptables -A INPUT -j NFQUEUE
	if [ -e /proc/net/if_inet6 ]; then ip6tables -A INPUT -j NFQUEUE; fi
	exec "$@"' sh "/proc/self/fd/$fd" "$fsync" "$rtt" "$@"
