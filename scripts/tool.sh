#!/usr/bin/env bash
#
# Prints the path of a pinned tool. The first call installs the tool from conda-forge into your cache
# directory. Without micromamba, the tool must be on your PATH.

set -euo pipefail

bin=bin program=${1-} packages=("${1-}")
case ${1-} in
actionlint) version=1.7.12 ;;
dotnet) version=10.0 bin=lib/dotnet packages=(dotnet-sdk dotnet-aspnetcore) ;;
golangci-lint) version=2.12.2 ;;
goreleaser) version=2.11.2 ;;
helm) version=4.2.0 packages=(kubernetes-helm) ;;
minio) version=2025.01.20.14.49.07 packages=(minio-server) ;;
node-newest) version=26.10.0 program=node packages=(nodejs) ;;
node-oldest) version=20.17.0 program=node packages=(nodejs) ;;
shellcheck) version=0.11.0 ;;
syft) version=1.44.0 ;;
twine) version=6.2.0 ;;
uv) version=0.12.21 ;;
weed) version=4.18 packages=(seaweedfs) ;;
*)
	echo "usage: scripts/tool.sh actionlint|dotnet|golangci-lint|goreleaser|helm|minio|node-newest|node-oldest|shellcheck|syft|twine|uv|weed" >&2
	exit 2
	;;
esac

if ! command -v micromamba >/dev/null; then
	command -v "$1" && exit
	echo "tool.sh: $1 is missing; install micromamba or $1 $version" >&2
	exit 1
fi

env=${XDG_CACHE_HOME:-$HOME/.cache}/orrery/$1-$version
mkdir -p "$(dirname "$env")"
exec 9>"$env.lock"
if command -v flock >/dev/null; then flock 9; fi
if [[ ! -e $env/complete ]]; then
	rm -rf "$env"
	micromamba create --quiet --yes --prefix "$env" --channel conda-forge "${packages[@]/%/=$version}" >&2
	touch "$env/complete"
fi
echo "$env/$bin/$program"
