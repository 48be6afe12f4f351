#!/usr/bin/env bash
#
# Benchmarks Orrery and other job systems on this machine with the same load, and prints a table.
# docs/internals/performance.md explains the columns.
#
#   scripts/bench.sh --peers                                       measure every system five times
#   scripts/bench.sh --peers --out docs/internals/performance.md   also write the table to this file
#   scripts/bench.sh --peers --only orrery,river --runs 1 --duration 1s
#   scripts/bench.sh --peers --help                                list all flags
#
# As root, the script installs missing servers with apt-get. Otherwise it lists the packages to
# install and skips the systems that need them. Keep the machine otherwise idle. Ctrl-C stops the
# benchmark's processes.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

say() { printf '%s  %s\n' "$(date +%H:%M:%S)" "$*" >&2; }

work=$(mktemp -d)
policy='' # path of the temporary policy-rc.d file, while it exists
finish() {
	local code=$?
	trap '' INT TERM
	trap - EXIT
	if [[ -n $policy ]]; then rm -f "$policy"; fi
	rm -rf "$work"
	exit "$code"
}
trap finish EXIT
trap 'exit 130' INT TERM

# Unset the variables that would affect the measurements.
unset ORRERY_ADDR ORRERY_TOKEN ORRERY_TOKEN_FILE GOGC GOMEMLIMIT GOMAXPROCS GODEBUG

# install PACKAGE... installs Debian packages without letting Debian start their services. A
# service running in the background would distort the measurements.
install() {
	local rule=/usr/sbin/policy-rc.d
	if [[ ! -e $rule ]]; then
		policy=$rule
		printf '#!/bin/sh\nexit 101\n' >"$rule"
		chmod +x "$rule"
	fi
	DEBIAN_FRONTEND=noninteractive
	export DEBIAN_FRONTEND
	{ apt-get update -qq && apt-get install -y -qq --no-install-recommends "$@"; } </dev/null >"$work/apt.log" 2>&1 || {
		tail -n 5 "$work/apt.log" >&2
		say "some packages could not be installed; skipping the systems that need them"
	}
	if [[ -n $policy ]]; then
		rm -f "$policy"
		policy=''
	fi
}

say "building"
export CGO_ENABLED=0
go -C scripts/peers build -o "$work/peers" .
mapfile -t missing < <("$work/peers" --packages "$@" 2>/dev/null)
if ((${#missing[@]} > 0)); then
	if [[ $(id -u) == 0 ]] && command -v apt-get >/dev/null; then
		say "installing ${missing[*]}"
		install "${missing[@]}"
	else
		say "to measure every system, run: apt-get install ${missing[*]}"
	fi
fi
go build -trimpath -o "$work/orrery" .
go -C scripts/peers build -o "$work/nats-server" github.com/nats-io/nats-server/v2 ||
	say "could not build nats-server; skipping NATS"

"$work/peers" --programs "$work" --revision "$(git describe --always --dirty 2>/dev/null || echo unknown)" "$@"
