#!/usr/bin/env bash
#
# Writes the licenses and notices of the Go modules and browser libraries in orrery and
# orrery-relay to DIR/NOTICES.
#
#   scripts/release/notices.sh DIR

set -euo pipefail
export LC_ALL=C CGO_ENABLED=0
exec >"$1/NOTICES"
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

{
	echo "Go $(go env GOROOT)"
	echo "dashboard httpapi/dashboard/web/vendor"
	for os in linux darwin windows; do
		for module in . sdk/relay; do
			GOOS=$os go -C $module list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' .
		done
	done
} | sort -u | while read -r name dir; do
	for file in "$dir"/{LICENSE,COPYING,NOTICE}*; do
		[[ -f $file ]] || continue
		printf '\n==== %s: %s\n\n' "$name" "${file##*/}"
		cat "$file"
	done
done
