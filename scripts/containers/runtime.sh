# Builds and unpacks the image, and defines a minimal container runtime for compose.sh and helm.sh.
#
# A container is described by $work/NAME.json, with these fields:
#   argv, env   the command, and a list of NAME=VALUE
#   names       its host names; the first is its own fully qualified name
#   group       its supplementary group
#   mounts      a list of {source, target, mode}, where mode is ro or rw
#
# Each container has its own hosts file in place of DNS. The file always has the container's own address,
# but the addresses of other containers stay stale until publish_names runs, as in a DNS cache.

set -euo pipefail
: "${work:?run scripts/containers.sh instead}"
trap '(($? == 0)) || tail -n 15 "$work"/*.log >&2' EXIT
trap 'exit 1' INT TERM
unset "${!ORRERY_@}"

step() { echo "--- ${SECONDS}s: $1"; }

fail() {
	echo "FAILED: $1" >&2
	exit 1
}

# eventually COMMAND... waits up to two minutes for the command to succeed.
eventually() {
	local deadline=$((SECONDS + 120))
	until "$@" >"$work/eventually.log" 2>&1; do
		((SECONDS < deadline)) || fail "timed out: $*"
		sleep 1
	done
}

# expect FILTER checks that the jq filter is true for the JSON on standard input.
expect() {
	local input
	input=$(cat)
	[[ $(jq "$1" <<<"$input") == true ]] || fail "$1 is not true for $input"
}

mount -t tmpfs tmpfs /run
ip link set lo up
ip link add name bridge0 address 02:00:00:00:00:01 up type bridge
ip addr add 192.0.2.1/24 dev bridge0

step "build and unpack the image"
echo '{"default": [{"type": "insecureAcceptAnything"}]}' >"$work/policy.json" # no image is pulled
# Buildah requires its network helper to exist, although a build without RUN steps never starts it.
ln -s "$(type -P false)" "$work/netavark"
export CONTAINERS_HELPER_BINARY_DIR=$work
cat >"$work/buildah" <<EOF
#!/usr/bin/env bash
exec buildah --root "$work/storage" --runroot /run/storage --storage-driver vfs "\$1" --quiet --signature-policy "$work/policy.json" "\${@:2}"
EOF
chmod +x "$work/buildah"
BUILDAH_ISOLATION=chroot BUILDER=$work/buildah ORRERY_BINARY=$(command -v orrery) scripts/image.sh
"$work/buildah" push localhost/orrery:latest "dir:$work/image"
mkdir -m 755 "$work/rootfs"
for layer in $(jq -r '.layers[].digest[7:]' "$work/image/manifest.json"); do
	tar -xf "$work/image/$layer" --numeric-owner -C "$work/rootfs"
done
image=$(jq .config "$work/image/$(jq -r '.config.digest[7:]' "$work/image/manifest.json")")
user=$(jq -r .User <<<"$image")
chroot --userspec "$user" "$work/rootfs" "$(jq -r '.Entrypoint[0]' <<<"$image")" version

declare -A address parent
last_host=1

# start NAME [ADDRESS] runs a container as PID 1 on a read-only copy of the image. By default, the
# container gets an address that has never been used.
start() {
	local name=$1 spec=$work/$1.json host=$((++last_host))
	local root=$work/root$host source target mode argv env
	address[$name]=${2:-192.0.2.$host}
	ip netns add "$name"
	ip link add name "veth$host" master bridge0 up type veth peer name eth0 netns "$name"
	ip -n "$name" addr add "${address[$name]}/24" dev eth0
	ip -n "$name" link set eth0 up
	ip -n "$name" link set lo up
	ip neigh flush dev bridge0

	cp -al "$work/rootfs" "$root"
	write_hosts "$name"
	mount --bind "$root" "$root"
	mkdir -p "$root/proc"
	while IFS=$'\t' read -r source target mode; do
		if [[ -d $source ]]; then mkdir -p "$root$target"; else install -D /dev/null "$root$target"; fi
		mount --bind -o "$mode" "$source" "$root$target"
	done < <(
		printf '%s\t%s\t%s\n' "$work/$name.hosts" /etc/hosts ro /dev/null /dev/null rw
		jq -r '.mounts[] | [.source, .target, .mode] | @tsv' "$spec"
	)
	mount -o remount,bind,ro "$root"

	mapfile -t argv < <(jq -r '.argv[]' "$spec")
	mapfile -t env < <(jq -r --argjson image "$image" '$image.Env[], .env[]' "$spec")
	nsenter --net="/run/netns/$name" unshare --pid --fork --mount-proc="$root/proc" setpriv --no-new-privs \
		env -i "${env[@]}" "$(command -v chroot)" --userspec "$user" --groups "$(jq -r .group "$spec")" "$root" "${argv[@]}" \
		>>"$work/$name.log" 2>&1 &
	parent[$name]=$!
}

pid_of() { pgrep -P "${parent[$1]}"; }

# stop SIGNAL NAME... stops containers. After TERM, they must exit with status 0.
stop() {
	local signal=$1 name
	shift
	for name; do kill "-$signal" "$(pid_of "$name")"; done
	for name; do
		wait "${parent[$name]}" || [[ $signal == KILL ]] || fail "$name did not exit cleanly"
		ip -n "$name" link del eth0
		ip netns del "$name"
	done
}

# inside NAME COMMAND... runs a command in a container, with the container's environment.
inside() {
	local pid env
	pid=$(pid_of "$1")
	mapfile -d '' env <"/proc/$pid/environ"
	timeout 120 nsenter --target "$pid" --net env -i "${env[@]}" "$(command -v chroot)" \
		--userspec "$user" --groups "$(jq -r .group "$work/$1.json")" "/proc/$pid/root" "${@:2}"
}

declare -A published

write_hosts() {
	local other text
	text="${address[$1]} $(jq -r '.names[0]' "$work/$1.json")"
	for other in "${!published[@]}"; do
		[[ $other == "$1" ]] || text+=$'\n'${published[$other]}
	done
	echo "$text" >"$work/$1.hosts"
}

publish_names() {
	local name
	for name in "${!address[@]}"; do published[$name]="${address[$name]} $(jq -r '.names | join(" ")' "$work/$name.json")"; done
	for name in "${!address[@]}"; do write_hosts "$name"; done
}

# The remaining functions use the caller's array "nodes", and its function "ready NAME".

admin() { inside "${nodes[0]}" orrery "$@"; }

three_ready_nodes() { (admin cluster status --json | expect '[.members[].state] == ["ready", "ready", "ready"]'); }

await_cluster() {
	local name
	for name in "${nodes[@]}"; do eventually ready "$name"; done
	eventually three_ready_nodes
}

form_cluster() {
	local name
	step "form a cluster"
	for name in "${nodes[@]}"; do start "$name"; done
	publish_names
	await_cluster
	(($(ps -o uid= -p "$(pid_of "$name")") != 0)) || fail "$name runs as root"
	curl -sS --noproxy '*' --cacert "$work/orrery-keys/ca.pem" "https://${address[$name]}:7700/v1/jobs" | expect '.status == 401'
}

completed_jobs=0

# check_jobs runs a job, and checks that all earlier jobs exist and that the replicas are identical.
check_jobs() {
	admin job submit echo --wait >"$work/submit.log" 2>&1
	completed_jobs=$((completed_jobs + 1))
	admin job ls --type echo --state completed --json | jq -s . | expect "length == $completed_jobs"
	admin cluster verify | grep '3 verified'
}

# restart_all [ADDRESS...] kills all nodes and starts them at the given or new addresses.
restart_all() {
	local i addresses=("$@")
	stop KILL "${nodes[@]}"
	for i in "${!nodes[@]}"; do start "${nodes[i]}" "${addresses[i]-}"; done
	sleep 10 # the nodes must cope with stale names
	publish_names
	await_cluster
	check_jobs
}
