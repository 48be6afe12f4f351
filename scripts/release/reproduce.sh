#!/usr/bin/env bash
#
# Builds every file of a release from two directories, and checks that the results are identical.
# Then installs the wheels and npm packages, and does a dry run of publishing. TARGETS limits the platforms.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
export VERSION=0.0.0-check

# The copy has a different path, and different file modes and times.
mkdir "$tmp/tree"
git ls-files -z --cached --others --exclude-standard | (umask 077 && xargs -0 cp --parents -t "$tmp/tree")
echo "gitdir: $(git rev-parse --absolute-git-dir)" >"$tmp/tree/.git"

DIST=$tmp/one scripts/release/goreleaser.sh release --snapshot --parallelism 1
DIST=$tmp/two "$tmp/tree/scripts/release/goreleaser.sh" release --snapshot --parallelism 1
diff "$tmp"/{one,two}/SHA256SUMS
(cd "$tmp/two" && sha256sum --check --strict SHA256SUMS)
for suffix in tar.gz deb rpm cdx.json whl tgz nupkg; do
	grep -q "\.$suffix\$" "$tmp/one/SHA256SUMS" || { echo "the release has no .$suffix file" >&2 && exit 1; }
done
for sbom in "$tmp"/one/orrery_*.cdx.json; do
	grep -q github.com/hashicorp/raft "$sbom" || { echo "$sbom does not list the dependencies" >&2 && exit 1; }
done
native=("$tmp/one/orrery_$(go env GOHOSTOS)_$(go env GOHOSTARCH)"*/orrery)
"${native[0]}" --version | grep -F "orrery v$VERSION,"
for archive in "$tmp"/one/*.tar.gz; do tar -tzf "$archive" orrery orrery-relay; done

scripts/release/test-packages.sh "$tmp/one"
DIST=$tmp/one scripts/release/publish.sh --dry-run chart pypi npm github # the image needs Buildah
