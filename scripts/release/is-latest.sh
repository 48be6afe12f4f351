#!/usr/bin/env bash
#
# Prints false if VERSION is a prerelease or REPOSITORY has the tag of a higher release, and true otherwise.
#
#   scripts/release/is-latest.sh VERSION REPOSITORY

set -euo pipefail
version=${1:?usage: scripts/release/is-latest.sh VERSION REPOSITORY}

tags=$(git ls-remote --tags --refs "$2" | cut -f 2)
highest=$(printf '%s\n' "$tags" "refs/tags/v$version" | sed -En 's|^refs/tags/v([0-9.]+)$|\1|p' | sort -V | tail -n 1)
if [[ $version == "$highest" ]]; then echo true; else echo false; fi
