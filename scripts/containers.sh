#!/usr/bin/env bash
#
# Tests the container image, the Compose file and the Helm chart without a container engine. Needs Linux,
# root, iproute2, util-linux, curl, openssl and Node.js.
#
#   scripts/containers.sh [compose] [helm]
#
# Everything runs in private network, mount and PID namespaces, which have no route out and disappear
# on exit. Missing tools are installed in a temporary directory with micromamba.

set -euo pipefail
if [[ -n ${ORRERY_BINARY-} ]]; then ORRERY_BINARY=$(realpath "$ORRERY_BINARY"); fi
cd "$(dirname "${BASH_SOURCE[0]}")/.."
if ((EUID != 0)); then
	echo "containers.sh: run this script as root, because it creates namespaces" >&2
	exit 1
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
PATH=$work/bin:$PATH:$work/tools/bin

packages=()
for tool in buildah docker-compose etcd jq prometheus helm:kubernetes-helm kubectl:kubernetes-client kube-{apiserver,controller-manager}:kubernetes-server; do
	command -v "${tool%:*}" >/dev/null || packages+=("${tool#*:}")
done
if ((${#packages[@]})); then
	micromamba create --quiet --yes --prefix "$work/tools" --channel conda-forge "${packages[@]}"
fi

mkdir "$work/bin"
if [[ -n ${ORRERY_BINARY-} ]]; then
	cp "$ORRERY_BINARY" "$work/bin/orrery"
else
	CGO_ENABLED=0 go build -o "$work/bin/orrery" .
fi

# build_workers DIR builds a worker with each SDK. It needs the network, so it runs outside the namespaces.
build_workers() {
	mkdir -p "$1/app/node"
	cp -r scripts/containers/testdata/worker.{py,mjs} sdk/python/orrery "$1/app"
	cp -r sdk/node/{src,*.json} "$1/app/node"
	(cd "$1/app/node" && npm ci --silent)
	CGO_ENABLED=0 go build -o "$1/app/worker" scripts/containers/testdata/worker.go
	ln -s "$(scripts/python-env.sh)" "$1/python"
	ln -s "$(node -p 'path.resolve(process.execPath, "../..")')" "$1/node"
}

(($#)) || set -- compose helm
for name in "$@"; do
	mkdir "$work/$name"
	if [[ $name == helm ]]; then build_workers "$work/helm/workers"; fi
	work=$work/$name timeout --foreground -s KILL 900 unshare --net --pid --mount-proc --kill-child bash "scripts/containers/$name.sh"
done
