#!/usr/bin/env bash
#
# Generates the API types of the Python SDK, the Node.js SDK and the dashboard from
# api/openapi.json. After changing the API, run `make generate`, which updates that document first.
# Also generates the synchronous Python client from the asynchronous one.
#
#   scripts/typegen/generate-types.sh           rewrite the *_gen.* files
#   scripts/typegen/generate-types.sh --check   change nothing, and fail if a file is out of date
#   scripts/typegen/generate-types.sh --client  print the types that openapi-typescript generates by default
#
# Needs Node.js 26 or later with npm. Installs the generators that scripts/typegen/package.json pins.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

if (($# > 1)) || [[ ${1---check} != --check && $1 != --client ]]; then
	echo "usage: scripts/typegen/generate-types.sh [--check | --client]" >&2
	exit 2
fi
if ! command -v npm >/dev/null || (($(node -p 'process.versions.node.split(".")[0]') < 26)); then
	echo "generate-types.sh: install Node.js 26 or later, with npm" >&2
	exit 1
fi
if ! cmp -s package-lock.json node_modules/.installed; then
	npm ci --ignore-scripts --no-audit --no-fund >&2
	cp package-lock.json node_modules/.installed
fi
if [[ ${1-} == --client ]]; then exec node_modules/.bin/openapi-typescript ../../api/openapi.json; fi
exec node main.js "$@"
