#!/usr/bin/env bash
#
# Tests the builds for other platforms on Linux amd64.
#
#   scripts/integration/platforms/platforms.sh [PART...]
#
# Parts (default: all), and the Debian packages that they need:
#   windows  the CLI and the agent under Wine (wine, wine64, binutils-mingw-w64-x86-64)
#   arm64    a node and its built-in agent under emulation (qemu-user)
#   darwin   go vet of all code and tests for macOS
#
# ORRERY_BINARY is the native binary (default: build one).

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
# shellcheck source=scripts/integration/platforms/node.sh
source scripts/integration/platforms/node.sh

tmp=$(mktemp -d)
export CGO_ENABLED=0 WINEPREFIX=$tmp/wine WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml,winemenubuilder.exe='

cleanup() {
	stop_node
	if [[ -d $WINEPREFIX ]] && wineserver -k; then wineserver -w; fi # affects only this prefix
	rm -rf "$tmp"
}
trap cleanup EXIT

use_native_binary() {
	[[ -n ${ORRERY_BINARY-} ]] || go build -o "$tmp/orrery" .
	ORRERY_BINARY=${ORRERY_BINARY:-$tmp/orrery}
}

create_wine_prefix() {
	wineboot --init
	# Go needs ProcessPrng, which Wine 8 lacks.
	local dll=$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll
	if [[ ! -e $dll ]]; then
		printf 'EXPORTS\nProcessPrng = advapi32.SystemFunction036\n' >"$tmp/prng.def"
		x86_64-w64-mingw32-as -o "$tmp/empty.o" /dev/null
		x86_64-w64-mingw32-ld --shared --entry 0 -o "$dll" "$tmp/empty.o" "$tmp/prng.def"
	fi
}

part_windows() {
	local drive=$WINEPREFIX/drive_c suite
	use_native_binary
	umask 077 # Wine derives access control lists from file modes, and a Windows profile is private
	create_wine_prefix
	GOOS=windows go build -o "$drive/orrery.exe" .
	GOOS=windows go test -c -vet=off -o "$drive" ./internal/sys/supervise ./internal/testing/smoke
	start_node "$tmp/windows" "$ORRERY_BINARY"
	for suite in supervise smoke; do
		(cd "$drive" && ORRERY_SMOKE_BINARY='C:\orrery.exe' ORRERY_SMOKE_SERVICE=1 wine "$suite.test.exe" -test.v -test.timeout 15m)
	done
	stop_node
}

# An emulated process cannot start another one without binfmt_misc, so commands run on native agents.
part_arm64() {
	use_native_binary
	GOARCH=arm64 go build -o "$tmp/orrery-arm64" .
	start_node "$tmp/arm64" qemu-aarch64 "$tmp/orrery-arm64"
	timeout 120 qemu-aarch64 "$tmp/orrery-arm64" job submit echo --wait
	ORRERY_SMOKE_BINARY=$ORRERY_BINARY go test -count 1 ./internal/testing/smoke
	stop_node
}

part_darwin() { GOOS=darwin GOARCH=arm64 go vet -tags long work; }

(($# > 0)) || set -- windows arm64 darwin
for part; do
	case $part in
	windows) part_windows ;;
	arm64) part_arm64 ;;
	darwin) part_darwin ;;
	*) echo "platforms.sh: unknown part $part; use windows, arm64 or darwin" >&2 && exit 2 ;;
	esac
done
