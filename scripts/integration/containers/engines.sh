#!/usr/bin/env bash
#
# Starts a one-machine Kubernetes cluster and a Docker engine, runs a command, and removes them.
# Needs root on Debian 12, and micromamba. The first run downloads the engines into your cache directory.
#
#   scripts/integration/containers/engines.sh [--podman] DIRECTORY COMMAND...
#
# With --podman, it provides Podman instead of Kubernetes, and does not need micromamba.
#
# The engines and the command run in their own user, network, mount and PID namespaces. They have no
# route out, and no privileges on the host. DIRECTORY is given to their root user, and the command starts
# there, with KUBECONFIG, DOCKER_HOST and LOAD_IMAGE set. The engines' logs are in DIRECTORY/engines.
#
# The cluster has local volumes, and enforces neither resource limits nor NetworkPolicy.

set -euo pipefail

conda=(kubernetes-{server,node,client}'=1.34' kubernetes-helm=4.2.0 etcd coredns docker-compose jq minio-server prometheus)
debian=(busybox-static catatonit conntrack containerd containernetworking-plugins docker.io haproxy iptables nginx runc tini)
mode=--kubernetes
if [[ ${1-} == --podman || ${1-} == --kubernetes ]]; then mode=$1 && shift; fi
if [[ $mode == --podman ]]; then
	conda=()
	debian=(busybox-static catatonit conmon containerd crun docker.io iptables jq podman procps runc tini)
fi
first_id=1900000000 # of the 131,072 user and group IDs that the namespace uses on the host
node=192.0.2.1 pods=10.244.0.0/24 services=10.96.0.0/24

fail() {
	echo "engines.sh: $1" >&2
	exit 1
}

# await COMMAND... waits up to three minutes for the command to succeed.
await() {
	local deadline=$((SECONDS + 180))
	until "$@" >await.log 2>&1; do
		((SECONDS < deadline)) || fail "timed out: $*"$'\n'"$(tail -n 5 ./*.log)"
		sleep 0.5
	done
}

# daemon COMMAND... starts a command in the background.
daemon() { "$@" >"$1.log" 2>&1 </dev/null & }

# download DIRECTORY unpacks the packages without installing them, so that no service starts on the host.
download() {
	local file
	rm -rf "$1"
	mkdir -p "$1"/{archives/partial,debian}
	((${#conda[@]} == 0)) || micromamba create --yes --prefix "$1/conda" --channel conda-forge "${conda[@]}" >/dev/null
	apt-get install -qq --download-only --reinstall --no-install-recommends -o "Dir::Cache::archives=$1/archives" "${debian[@]}"
	for file in "$1"/archives/*.deb; do dpkg-deb --extract "$file" "$1/debian"; done
	for file in {iptables,ip6tables}{,-save,-restore}; do ln -s xtables-nft-multi "$1/debian/usr/sbin/$file"; done
	rm -r "$1/archives"
	touch "$1/complete"
}

# confine DIRECTORY COMMAND... runs this script again, in new namespaces.
confine() {
	local dir cache
	((EUID == 0)) || fail "run this script as root, because it maps user IDs"
	dir=$(realpath "$1")
	cache=${XDG_CACHE_HOME:-$HOME/.cache}/orrery/engines-$(echo "${conda[@]}" "${debian[@]}" | sha256sum | cut -c1-12)
	umask 022
	mkdir -p "${cache%/*}" "$dir/engines"
	{
		flock 9
		[[ -e $cache/complete ]] || download "$cache"
	} 9>"$cache.lock"
	cp "${BASH_SOURCE[0]}" "$dir/engines/"
	chown -hR "$first_id:$first_id" "$dir"

	# Only a process outside a user namespace can map more than one ID. The descriptor keeps the namespace alive.
	coproc unshare --user bash -c 'echo && read -r'
	read -r <&"${COPROC[0]}"
	echo "0 $first_id 131072" | tee "/proc/$COPROC_PID/"{uid,gid}_map >/dev/null
	exec 8<"/proc/$COPROC_PID/ns/user"
	echo >&"${COPROC[1]}"

	# The namespace's root may be unable to reach the cache by its path, so it inherits the directory.
	cd "$cache"
	exec env -i HOME="$dir" nsenter --user=/proc/self/fd/8 \
		unshare --net --mount --pid --uts --ipc --cgroup --mount-proc --kill-child \
		debian/usr/bin/tini-static -- /bin/bash "$dir/engines/engines.sh" "$mode" --confined "${@:2}"
}

prepare_machine() {
	local path
	for path in /proc/sys/vm/overcommit_memory /proc/sys/kernel/panic /sys/fs/cgroup/{,*/}cgroup.procs; do
		[[ ! -w $path ]] || fail "the namespace can change the host's $path"
	done
	export PATH=/opt/conda/bin:/opt/debian/usr/bin:/opt/debian/usr/sbin:/opt/debian/bin:/usr/sbin:/usr/bin:/sbin:/bin
	mount --no-canonicalize --bind . /opt
	LD_LIBRARY_PATH=$(echo /opt/debian/usr/lib/*-linux-gnu)
	export LD_LIBRARY_PATH XTABLES_LIBDIR=$LD_LIBRARY_PATH/xtables
	cd "$HOME/engines"
	for path in /run /var/lib /var/log; do mount -t tmpfs -o mode=755 tmpfs "$path"; done
	mount --make-rshared /
	hostname machine

	ip link set lo up
	ip link add name uplink up type bridge # has no ports, so the default route leads nowhere
	ip address add "$node/24" dev uplink
	ip route add default dev uplink
	echo 1 >/proc/sys/net/ipv4/ip_forward
	# Pods can reach a node's API only through a Service.
	iptables -t mangle -A FORWARD -s "$pods" -d "$pods" -p tcp --dport 7700 -m conntrack ! --ctstate DNAT -j DROP
	export OPEN_FIREWALL="iptables -t mangle -F FORWARD"
}

start_containerd() {
	mkdir cni
	cat >cni/pods.conflist <<-END
		{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isDefaultGateway": true,
		  "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "$pods"}}]}
	END
	cat >containerd.toml <<-END
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt"]
		[plugins."io.containerd.grpc.v1.cri"]
		disable_cgroup = true
		disable_apparmor = true
		disable_hugetlb_controller = true
		restrict_oom_score_adj = true
		sandbox_image = "localhost/pause:1"
		cni = {bin_dir = "/opt/debian/usr/lib/cni", conf_dir = "$PWD/cni"}
	END
	daemon containerd --config containerd.toml
	await ctr version
	export LOAD_IMAGE="ctr --namespace k8s.io images import -"
}

start_docker() {
	export DOCKER_HOST=unix:///run/docker.sock DOCKER_API_VERSION=1.41
	echo "{\"deprecated-key-path\": \"$PWD/docker.key\"}" >docker.json
	XDG_RUNTIME_DIR=/run daemon dockerd --rootless --config-file docker.json --host "$DOCKER_HOST" --data-root /var/lib/docker \
		--containerd /run/containerd/containerd.sock --init-path "$(command -v tini-static)" --userland-proxy-path "$(command -v docker-proxy)"
	await docker info
	tar -c -C /opt/debian/usr/bin catatonit | docker import --change 'ENTRYPOINT ["/catatonit", "-P"]' - localhost/pause:1 >/dev/null
	docker save localhost/pause:1 | $LOAD_IMAGE >/dev/null
}

# Podman has no daemon. Its containers get no cgroups, and share the namespace's network.
prepare_podman() {
	local path
	for path in /var/cache /dev/shm; do mount -t tmpfs tmpfs "$path"; done
	# crun rejects a mix of cgroup versions.
	if [[ -d /sys/fs/cgroup/unified ]]; then mount -t tmpfs tmpfs /sys/fs/cgroup/unified; fi
	mkdir -p /run/etc/{upper/containers,work}
	mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
	mount -t tmpfs tmpfs /etc/containers # hides the host's files, which this user cannot replace
	echo '{"default": [{"type": "insecureAcceptAnything"}]}' >/etc/containers/policy.json
	printf '[storage]\ndriver = "vfs"\nrunroot = "/run/containers"\ngraphroot = "/var/lib/containers"\n' >/etc/containers/storage.conf
	# Podman clears LD_LIBRARY_PATH for the programs that it starts.
	echo "$LD_LIBRARY_PATH" >/run/ld.so.conf
	ldconfig -X -f /run/ld.so.conf -C /run/ld.so.cache
	mount --bind /run/ld.so.cache /etc/ld.so.cache
	cat >/etc/containers/containers.conf <<-END
		[containers]
		cgroups = "disabled"
		netns = "host"
		default_ulimits = []
		init_path = "/opt/debian/usr/bin/catatonit"
		[network]
		network_backend = "cni"
		network_config_dir = "/dev/shm/networks"
		[engine]
		cgroup_manager = "cgroupfs"
		events_logger = "none"
		conmon_path = ["/opt/debian/usr/bin/conmon"]
		helper_binaries_dir = ["/opt/debian/usr/bin"]
		runtime = "crun"
		runtimes = {crun = ["/opt/debian/usr/bin/crun"]}
	END
}

start_control_plane() {
	local token
	export KUBECONFIG=$PWD/kubeconfig
	token=$(openssl rand -hex 16)
	echo "$token,admin,admin,system:masters" >tokens.csv
	openssl genrsa -out accounts.key 2048 2>/dev/null
	install -m 600 /dev/stdin "$KUBECONFIG" <<-END
		clusters: [{name: test, cluster: {server: "https://$node:6443", certificate-authority: "$PWD/apiserver.crt"}}]
		users: [{name: test, user: {token: "$token"}}]
		contexts: [{name: test, context: {cluster: test, user: test}}]
		current-context: test
	END
	daemon etcd --data-dir /var/lib/etcd
	daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir "$PWD" --token-auth-file tokens.csv \
		--advertise-address "$node" --service-cluster-ip-range "$services" --kubelet-preferred-address-types InternalIP \
		--service-account-issuer "https://$node" --service-account-{,signing-}key-file=accounts.key
}

start_kubernetes() {
	await curl -fsSk --oauth2-bearer "$(cut -d, -f1 tokens.csv)" "https://$node:6443/readyz"
	daemon kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 --flex-volume-plugin-dir /var/lib/plugins
	daemon kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
	cat >kubelet.yaml <<-END
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		featureGates: {KubeletInUserNamespace: true}
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
		authorization: {mode: AlwaysAllow}
		containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
		cgroupsPerQOS: false
		enforceNodeAllocatable: []
		failSwapOn: false
		localStorageCapacityIsolation: false
		evictionHard: {memory.available: "0%"}
		imageGCHighThresholdPercent: 100
		volumePluginDir: /var/lib/plugins
		resolvConf: ""
		clusterDNS: [$node]
		clusterDomain: cluster.local
	END
	daemon kubelet --kubeconfig "$KUBECONFIG" --config kubelet.yaml --node-ip "$node"
	daemon kube-proxy --kubeconfig "$KUBECONFIG" --masquerade-all --conntrack-max-per-core 0 --conntrack-tcp-timeout-{established,close-wait}=0
	cat >Corefile <<-END
		. {
		  bind $node
		  kubernetes cluster.local {
		    kubeconfig $KUBECONFIG test
		    ttl 30
		  }
		  cache 30
		}
	END
	daemon coredns
	volumes | kubectl create -f - >/dev/null
	await kubectl wait node/machine --for condition=Ready
}

volumes() {
	local name
	for name in volume-{1..24}; do
		mkdir "/var/lib/$name"
		cat <<-END
			---
			apiVersion: v1
			kind: PersistentVolume
			metadata: {name: $name}
			spec:
			  capacity: {storage: 20Gi}
			  accessModes: [ReadWriteOnce]
			  local: {path: /var/lib/$name}
			  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
		END
	done
}

(($# >= 2)) || fail "usage: engines.sh [--podman] DIRECTORY COMMAND..."
[[ $1 == --confined ]] || confine "$@"
exec 8<&-
prepare_machine
if [[ $mode == --podman ]]; then
	start_containerd
	start_docker
	prepare_podman
else
	start_control_plane
	start_containerd
	start_docker
	start_kubernetes
fi
echo "the engines started in ${SECONDS}s"
cd
# When the command exits, so does PID 1, and the kernel kills everything else in the namespace.
exec "${@:2}"
