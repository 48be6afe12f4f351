#!/usr/bin/env bash
#
# Prints the version that the packages declare. Fails if they differ from each other or from VERSION.
# Only a release passes VERSION, so the changelog must then start with that version and its date.
#
#   scripts/release/version.sh [VERSION]

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
version=${1:-$(sed -n 's/^version = "\(.*\)"/\1/p' sdk/python/pyproject.toml)}

while read -r file text; do
	grep -qwF "$text" "$file" || { echo "$file has the wrong version; it must contain: $text" >&2 && exit 1; }
done <<EOF
sdk/python/pyproject.toml version = "$version"
sdk/python/pyproject.toml "orrery-io-bin==$version"
sdk/python/orrery/__init__.py __version__ = "$version"
sdk/python/orrery/agent.py "orrery-python/$version"
sdk/python/orrery/_client/config.py "orrery-python/$version"
sdk/node/package.json "version": "$version"
sdk/dotnet/src/OrreryIO.Sdk.csproj <Version>$version</Version>
examples/dotnet/Gpu.cs OrreryIO.Sdk@$version
examples/dotnet/Reports.csproj Version="$version"
deploy/helm/orrery/Chart.yaml version: $version
deploy/helm/orrery/Chart.yaml appVersion: $version
internal/telemetry/buildinfo/buildinfo.go sourceVersion = "v$version"
EOF
if git grep -E 'orrery-io/orrery/[^ ]+ v' -- go.work '*go.mod' | grep -vE " v$version( |\$)" >&2; then
	echo "the Go modules above have the wrong version; it must be v$version" >&2
	exit 1
fi

if [[ -n ${1-} ]]; then
	heading=$(grep -m 1 '^## ' CHANGELOG.md || true)
	if [[ ! $heading =~ ^"## $version - "[0-9]{4}-[0-9]{2}-[0-9]{2}$ ]]; then
		echo "CHANGELOG.md starts with \"$heading\"; a release needs \"## $version - YYYY-MM-DD\"" >&2
		exit 1
	fi
fi
echo "$version"
