#!/usr/bin/env bash
#
# Runs unmodified third-party applications and runtimes with the SDKs.
#
#   scripts/integration/applications/applications.sh           run every check
#   scripts/integration/applications/applications.sh NAME...   run scripts/integration/applications/NAME.sh

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

if [[ -z ${ORRERY_BINARY-} ]]; then
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	export ORRERY_BINARY=$work/orrery
	CGO_ENABLED=0 go build -o "$ORRERY_BINARY" .
fi

if (($# == 0)); then set -- scripts/integration/applications/*.sh; fi
for name; do
	name=$(basename "$name" .sh)
	if [[ $name != applications ]]; then "scripts/integration/applications/$name.sh"; fi
done
