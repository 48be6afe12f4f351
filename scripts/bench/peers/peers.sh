#!/usr/bin/env bash
#
# Compares Orrery with other job systems. Updates the tables in docs/internals/performance.md and
# comparison.md, which explains the method. Keep the machine otherwise idle.
#
#   scripts/bench/peers/peers.sh                  install, build and measure
#   scripts/bench/peers/peers.sh --prepare        only install and build
#   scripts/bench/peers/peers.sh --no-build ...   measure with the programs from the last build
#   scripts/bench/peers/peers.sh --help           list the other flags
#
# Needs Linux, Go, micromamba, ip, and root or user namespaces. The cloud profile has the requirements of scripts/bench/cloud/cloud.sh.
# ORRERY_BINARY is the server to measure. It is built if the variable is not set.

set -euo pipefail
[[ -z ${ORRERY_BINARY-} ]] || ORRERY_BINARY=$(realpath "$ORRERY_BINARY")
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

conda_packages=(python=3.15 redis-server postgresql nodejs=26 pip)
pip_packages=('celery[redis]' hiredis 'httpcore2[asyncio]' pydantic watchfiles websockets)
npm_packages=(bullmq@6.9.14 ioredis@6.2.0 @restatedev/restate-server@1.8.1 @restatedev/restate-sdk@1.18.4 @dbos-inc/dbos-sdk@5.3.0)

# PostgreSQL may run as another user, who cannot read your home directory.
cache=/var/tmp/orrery-peers-$UID
mkdir -p "$cache"
[[ -O $cache && ! -L $cache ]] || { echo "peers.sh: $cache is not your own directory; remove it" >&2 && exit 1; }

export PATH=$cache/bin:$cache/conda/bin:$PATH PYTHONPATH=$PWD/sdk/python CGO_ENABLED=0
export PEERS_APPS=$cache/apps PEERS_NPM_PACKAGES=${npm_packages[*]}
export DO_NOT_TRACK=1 SCARF_ANALYTICS=false
unset ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE
ulimit -Sn hard # some servers need a connection for each slot

prepare() {
	local packages="${conda_packages[*]} ${pip_packages[*]} ${npm_packages[*]}"
	if [[ $(cat "$cache/installed" 2>/dev/null) != "$packages" ]]; then
		echo "installing the other systems in $cache"
		rm -rf "$cache/installed" "$cache/conda" "$PEERS_APPS"
		micromamba create --yes --prefix "$cache/conda" --channel conda-forge "${conda_packages[@]}" >/dev/null
		"$cache/conda/bin/python" -m pip install --quiet "${pip_packages[@]}"
		npm install --prefix "$PEERS_APPS" --ignore-scripts --no-audit --no-fund --omit=peer "${npm_packages[@]}"
		echo "$packages" >"$cache/installed"
	fi
	go -C scripts/bench/peers build -o "$cache/bin/" . github.com/nats-io/nats-server/v2
	[[ -n ${ORRERY_BINARY-} ]] || go build -trimpath -o "$cache/bin/orrery" .
	[[ -d sdk/node/node_modules ]] || npm --prefix sdk/node ci --silent --ignore-scripts --no-audit
	npm --prefix sdk/node run --silent build
	cp scripts/bench/peers/apps/*.{mjs,py} "$PEERS_APPS"
	mkdir -p "$PEERS_APPS/node_modules/@orrery-io"
	ln -sfn "$PWD/sdk/node" "$PEERS_APPS/node_modules/@orrery-io/sdk"
	ln -sf "$PEERS_APPS"/node_modules/@restatedev/restate-server-*/bin/restate-server "$cache/bin/"
	git describe --always --dirty >"$cache/revision"
}

if [[ ${1-} == --no-build ]]; then shift; else prepare; fi
[[ ${1-} != --prepare ]] || exit 0
PEERS_REVISION=$(<"$cache/revision")
export PEERS_REVISION ORRERY_BINARY=${ORRERY_BINARY:-$cache/bin/orrery}

# Restate looks for a newer release at every start, so the servers get a network with only a loopback interface.
isolate=(unshare --net)
((EUID == 0)) || isolate+=(--map-current-user --keep-caps)
exec "${isolate[@]}" sh -ec 'ip link set lo up && exec peers "$@"' sh "$@"
