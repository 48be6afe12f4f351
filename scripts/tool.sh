#!/usr/bin/env bash
#
# Prints the path of a pinned tool. The first call installs the tool into your cache directory. Without
# micromamba, a tool from conda-forge must be on your PATH.

set -euo pipefail

bin=bin program=${1-} packages=("${1-}") module=
case ${1-} in
actionlint) version=1.7.12 ;;
dotnet) version=10.0 bin=lib/dotnet packages=(dotnet-sdk dotnet-aspnetcore) ;;
golangci-lint) version=2.16.0 module=github.com/golangci/golangci-lint/v2/cmd/golangci-lint ;; # conda-forge's build rejects Go 1.27
goreleaser) version=2.11.2 ;;
helm) version=4.2.0 packages=(kubernetes-helm) ;;
java) version=25 packages=(openjdk) ;;
minio) version=2025.01.20.14.49.07 packages=(minio-server) ;;
node) version=26.10.0 packages=(nodejs) ;;
shellcheck) version=0.11.0 ;;
syft) version=1.44.0 ;;
twine) version=6.2.0 ;;
uv) version=0.12.21 ;;
weed) version=4.18 packages=(seaweedfs) ;;
*)
	echo "usage: scripts/tool.sh actionlint|dotnet|golangci-lint|goreleaser|helm|java|minio|node|shellcheck|syft|twine|uv|weed" >&2
	exit 2
	;;
esac

if [[ -z $module ]] && ! command -v micromamba >/dev/null; then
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
	if [[ -n $module ]]; then
		GOBIN=$env/bin go install "$module@v$version"
	else
		micromamba create --yes --prefix "$env" --channel conda-forge "${packages[@]/%/=$version}" >/dev/null
	fi
	touch "$env/complete"
fi
echo "$env/$bin/$program"
