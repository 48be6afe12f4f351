#!/usr/bin/env bash
#
# Writes the licenses and notices of the Go modules and browser libraries in the binary to DIR/NOTICES.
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
		GOOS=$os go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' .
	done
} | sort -u | while read -r name dir; do
	for file in "$dir"/{LICENSE,COPYING,NOTICE}*; do
		[[ -f $file ]] || continue
		printf '\n==== %s: %s\n\n' "$name" "${file##*/}"
		cat "$file"
	done
done
