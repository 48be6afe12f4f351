#!/usr/bin/env bash
#
# Maintains the modules in go.work.
#
#   scripts/gomod.sh list           print the directories of the nested modules
#   scripts/gomod.sh tidy [-diff]   run `go mod tidy` in every module
#   scripts/gomod.sh get ARG...     run `go get` in the root module

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export GOWORK=off

module=github.com/orrery-io/orrery
nested=$(sed -n 's|^[[:space:]]*\./||p' go.work)

# in_root COMMAND... runs a go command that edits the root module's requirements. Such commands ignore
# the workspace, and `go install` does not allow replace directives in that go.mod. So the command runs
# on a copy that has them.
in_root() {
	local dir add=() drop=()
	for dir in $nested; do
		add+=("-replace=$module/$dir=./$dir")
		drop+=("-dropreplace=$module/$dir")
	done
	tmp=$(mktemp -d)
	trap 'rm -rf "$tmp"' EXIT
	cp go.mod go.sum "$tmp"
	go mod edit "${add[@]}" "$tmp/go.mod"
	GOFLAGS="$(go env GOFLAGS) -modfile=$tmp/go.mod" "$@"
	go mod edit "${drop[@]}" "$tmp/go.mod"
	cp "$tmp/go.mod" "$tmp/go.sum" .
}

case ${1-} in
list) echo "$nested" ;;
tidy)
	for dir in $nested; do go -C "$dir" mod "$@"; done
	in_root go mod "$@"
	;;
get) in_root go "$@" ;;
*)
	echo "usage: scripts/gomod.sh list | tidy [-diff] | get ARG..." >&2
	exit 2
	;;
esac
