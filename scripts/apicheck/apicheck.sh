#!/usr/bin/env bash
#
# Fails if api/openapi.json or a public Go package is incompatible with the baseline in
# testdata/api-baseline. Compatible changes, such as a new endpoint or function, pass.
#
#   scripts/apicheck/apicheck.sh                    compare with the baseline, using oasdiff and apidiff
#   scripts/apicheck/apicheck.sh --update VERSION   replace the baseline with the current API
#
# Update the baseline for every release, so that it covers what the release added. Run it on Linux.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# -trimpath keeps local paths out of the baseline.
GOFLAGS="$(go env GOFLAGS) -trimpath"
export GOFLAGS CGO_ENABLED=0

baseline=testdata/api-baseline
module=$(GOWORK=off go list -m)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# A workspace does not allow -modfile, but apidiff needs the workspace to load packages.
tool() { "$(GOWORK=off go tool -n -modfile=scripts/apicheck/apicheck.mod "$1")" "${@:2}"; }

update() {
	local packages pkg file
	packages=$(go list ./api/... ./sdk/go/... ./sdk/go/otelorrery ./server{,/builtin,/servertest,/workflowtest} | grep -vE '/internal(/|$)')
	mkdir "$work/new"
	for pkg in $packages; do
		file=${pkg#"$module/"}
		tool apidiff -w "$work/new/${file//\//-}.export" "$pkg"
	done
	cp api/openapi.json "$work/new"
	gzip -9n "$work"/new/*
	echo "$1" >"$work/new/VERSION"
	rm -rf $baseline
	mv "$work/new" $baseline
	echo "recorded the API of $1 in $baseline"
}

check() {
	local file pkg changes status=0
	cp $baseline/*.gz "$work"
	gunzip "$work"/*.gz
	for file in "$work"/*.export; do
		read -r pkg <"$file" # apidiff writes the import path on the first line
		# apidiff exits with 0 even if it finds changes. server.NewSimulated is not a supported API.
		changes=$(tool apidiff -incompatible "$file" "$pkg" | sed '/^- NewSimulated:/d') ||
			changes="- the package was removed or cannot be loaded"
		if [[ -n $changes ]]; then
			printf '%s:\n%s\n' "$pkg" "$changes"
			status=1
		fi
	done
	tool oasdiff breaking "$work/openapi.json" api/openapi.json --fail-on WARN \
		--severity-levels scripts/apicheck/apicheck-levels.txt --format singleline || status=1
	if ((status != 0)); then
		echo "apicheck.sh: the API is incompatible with $(<$baseline/VERSION). Restore the old API, or, if the compatibility" \
			"policy allows the change, describe it in CHANGELOG.md and run: scripts/apicheck/apicheck.sh --update VERSION" >&2
		exit 1
	fi
	echo "the API is compatible with $(<$baseline/VERSION)"
}

if (($# == 0)); then
	check
elif [[ $# == 2 && $1 == --update ]]; then
	update "$2"
else
	echo "usage: scripts/apicheck/apicheck.sh [--update VERSION]" >&2
	exit 2
fi
