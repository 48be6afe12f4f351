#!/usr/bin/env bash
#
# Runs the pinned GoReleaser with the given arguments. It publishes nothing.
#
#   scripts/release/goreleaser.sh release --clean              build the tagged commit
#   scripts/release/goreleaser.sh release --clean --snapshot   build the working tree
#
# Environment variables:
#   DIST      the output directory (default: dist), which --clean deletes first
#   TARGETS   the platforms, such as linux_amd64,darwin_arm64 (default: all)
#   VERSION   the version of a snapshot, such as 0.1.0
#   SKIP_SDKS if set, no wheels or npm packages are built

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
umask 022

goreleaser=$(scripts/tool.sh goreleaser)
if [[ ${1-} == release && $* != *--skip*sbom* ]]; then SYFT=$(scripts/tool.sh syft); fi
dist=${DIST:-dist}

# ASSETS holds the generated files. GoReleaser's patterns must be relative to the repository.
ASSETS=$(mktemp -d .release.XXXXXX)
trap 'rm -rf "$ASSETS"' EXIT
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
VERSION=${VERSION:-$(scripts/release/version.sh)-dev.$SOURCE_DATE_EPOCH}
export ASSETS SOURCE_DATE_EPOCH SYFT VERSION TZ=UTC

# GoReleaser does not read the commit or the tag of a repository that has no remote.
if [[ -z $(git remote) ]]; then
	export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=remote.origin.url GIT_CONFIG_VALUE_0=https://github.com/orrery-io/orrery
fi

# GoReleaser could otherwise choose the tag of a nested module, such as api/v0.1.0.
if tag=$(git describe --tags --abbrev=0 --match 'v*' 2>/dev/null); then export GORELEASER_CURRENT_TAG=$tag; fi

# GoReleaser has no flags or templates for these two settings.
sed "${TARGETS:+s/targets: .*/targets: [$TARGETS]/}" .goreleaser.yaml >"$ASSETS/config.yaml"
echo "dist: '$dist'" >>"$ASSETS/config.yaml"

"$goreleaser" "$@" --config "$ASSETS/config.yaml"
if [[ ${1-} == release && -z ${SKIP_SDKS-} ]]; then scripts/release/sdks.sh "$dist" "$ASSETS/NOTICES"; fi
