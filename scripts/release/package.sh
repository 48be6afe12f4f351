#!/usr/bin/env bash
#
# Packages an existing Linux binary for this machine's architecture, with the same definition as a
# release. Writes a deb and an rpm to DIR, and prints the path of the deb.
#
#   scripts/release/package.sh BINARY DIR
#
# VERSION sets the version of the packages.

set -euo pipefail
if [[ $# != 2 || ! -f $1 || ! -x $1 ]]; then
	echo "usage: scripts/release/package.sh BINARY DIR, where BINARY is an orrery executable" >&2
	exit 2
fi

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# GoReleaser cannot import a binary, so give it a build tool that copies one.
cat >"$tmp/copy" <<'SCRIPT'
#!/bin/sh -e
while [ "$1" != -o ]; do shift; done
install -D "$ORRERY_BINARY" "$2"
SCRIPT
chmod +x "$tmp/copy"

ORRERY_BINARY=$(realpath "$1") BUILD_TOOL=$tmp/copy SKIP_SDKS=1 DIST=$tmp/dist TARGETS=linux_$(go env GOHOSTARCH) \
	"$(dirname "${BASH_SOURCE[0]}")/goreleaser.sh" release --snapshot --skip archive,sbom >&2
mkdir -p "$2"
cp "$tmp"/dist/*.{deb,rpm} "$2"
echo "$2/$(basename "$tmp"/dist/*.deb)"
