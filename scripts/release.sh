#!/usr/bin/env bash
#
# Builds static binaries for every platform, with checksums, into a folder.
#
#   scripts/release.sh [DIR]     into DIR (./dist)
#   scripts/release.sh --check   builds linux/amd64 twice, from two folders, and compares
#                                the checksums and the version
#
# VERSION says what the binaries call themselves; git describe otherwise.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

version=${VERSION:-$(git describe --tags --always --dirty)}
export CGO_ENABLED=0

# build DIR PLATFORM builds one binary. Neither the folder nor the state of git gets in.
build() {
	local os=${2%/*} arch=${2#*/}
	GOOS=$os GOARCH=$arch go build -trimpath -buildvcs=false \
		-ldflags "-s -w -X github.com/orrery-io/orrery/cli.releaseVersion=$version" \
		-o "$1/orrery-$version-$os-$arch" .
}

case "${1:-}" in
-h | --help)
	sed -n '3,10s/^# \{0,1\}//p' scripts/release.sh
	;;
--check)
	tmp=$(mktemp -d)
	trap 'rm -rf "$tmp"' EXIT
	mkdir "$tmp/tree"
	git ls-files -z --cached --others --exclude-standard | xargs -0 cp --parents -t "$tmp/tree"
	build "$tmp/one" linux/amd64
	(cd "$tmp/tree" && build "$tmp/two" linux/amd64)
	(cd "$tmp/one" && sha256sum -- *) >"$tmp/sums"
	(cd "$tmp/two" && sha256sum --check --strict "$tmp/sums")
	if [[ $(go env GOHOSTOS)/$(go env GOHOSTARCH) == linux/amd64 ]]; then
		"$tmp/one/orrery-$version-linux-amd64" --version | grep -F -- "orrery $version,"
	fi
	;;
-*)
	echo "release.sh: unknown argument $1 (--check)" >&2
	exit 2
	;;
*)
	dir=${1:-dist}
	mkdir -p "$dir"
	for platform in linux/amd64 linux/arm64 darwin/amd64 darwin/arm64; do
		build "$dir" "$platform"
	done
	(cd "$dir" && sha256sum -- "orrery-$version-"* >SHA256SUMS && cat SHA256SUMS)
	;;
esac
