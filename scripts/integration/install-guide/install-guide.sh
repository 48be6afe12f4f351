#!/usr/bin/env bash
#
# Runs the commands of docs/operations/install.md word for word, checks their effects and counts them.
#
# Three nodes, an agent and a workstation each boot a minimal Debian system under systemd-nspawn, with
# their own network namespace and no route out. SSH, sudo, dpkg and systemd are real. One local HTTP
# server stands in for Slack and the heartbeat service.
#
# Needs root on Debian, iproute2 and Python. ORRERY_BINARY or ORRERY_DEB selects an existing build.
# ORRERY_INSTALL_IMAGE names a directory in which to keep the Debian system between runs.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
if ((EUID != 0)); then
	echo "install-guide.sh: run this script as root" >&2
	exit 1
fi

work=$(mktemp -d)
cgroup=$(findmnt --first-only -n -t cgroup2 -o TARGET)/orrery-install-$$
cleanup() {
	if [[ -d $cgroup ]]; then
		echo 1 >"$cgroup/cgroup.kill"
		while grep -q 'populated 1' "$cgroup/cgroup.events"; do sleep 0.1; done
		find "$cgroup" -depth -type d -delete
	fi
	rm -rf --one-file-system "$work"
}
trap cleanup EXIT

if [[ -z ${ORRERY_DEB-} ]]; then
	if [[ -z ${ORRERY_BINARY-} ]]; then
		ORRERY_BINARY=$work/orrery
		CGO_ENABLED=0 go build -o "$ORRERY_BINARY" .
	fi
	ORRERY_DEB=$(scripts/release/package.sh "$ORRERY_BINARY" "$work/packages")
fi
cp "$ORRERY_DEB" "$work/orrery.deb"

image=$(realpath "${ORRERY_INSTALL_IMAGE:-$work/image}")
if [[ ! -d $image ]]; then
	sources=/etc/apt/sources.list.d/debian.sources
	[[ -f $sources ]] || sources=/etc/apt/sources.list
	(cd "$work" && apt-get -qq download mmdebstrap && dpkg-deb -x mmdebstrap_*.deb tools)
	timeout 15m unshare --mount "$work/tools/usr/bin/mmdebstrap" --variant=apt --dpkgopt=force-unsafe-io \
		--include=systemd,systemd-container,dbus,sudo,openssh-server,jq \
		"$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$image" "$sources"
fi

# The machines, mounts and networks disappear with these namespaces.
mkdir "$cgroup"
timeout --foreground --signal KILL 10m unshare --mount --net --pid --mount-proc --kill-child \
	scripts/integration/install-guide/machines.sh "$work" "$image" "${cgroup##*/}"
