#!/usr/bin/env bash
#
# Writes the shell completions to DIR/completions and the man pages to DIR/man.
#
#   scripts/release/manuals.sh DIR
#
# ORRERY_BINARY is the binary that generates them. It is built if the variable is not set.

set -euo pipefail

mkdir -p "$1/completions"
if [[ -z ${ORRERY_BINARY-} ]]; then
	ORRERY_BINARY=$1/orrery
	CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o "$ORRERY_BINARY" .
fi
for shell in bash zsh fish powershell; do
	"$ORRERY_BINARY" completion $shell >"$1/completions/orrery.${shell/powershell/ps1}"
done
"$ORRERY_BINARY" man "$1/man"
gzip -9n "$1"/man/*.1
